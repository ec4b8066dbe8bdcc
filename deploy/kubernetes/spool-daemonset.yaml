# A spool on each node, for all pods there. They send to http://$(NODE_IP):9880/events with a token.
# NODE_IP comes from `fieldRef: { fieldPath: status.hostIP }`, and the token from the Secret `spool`:
#   kubectl create secret generic spool --from-literal=tokens="$(openssl rand -hex 32)"
# shop.toml needs `token_file = "/secrets/tokens"` in [spool].
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: surecount-spool
spec:
  selector:
    matchLabels: &labels
      app: surecount-spool
  template:
    metadata:
      labels: *labels
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 9999
        runAsGroup: 9999
        fsGroup: 9999
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: spool
          image: surecount:local
          imagePullPolicy: IfNotPresent
          args: [surecount, spool, /pipelines/shop.toml, --dir, /spool, --listen, "0.0.0.0:9880"]
          ports:
            - containerPort: 9880
              hostPort: 9880
          readinessProbe:
            httpGet: { path: /healthz, port: 9880 }
          startupProbe:
            httpGet: { path: /healthz, port: 9880 }
            failureThreshold: 180 # it reads its folder first
          livenessProbe:
            httpGet: { path: /healthz, port: 9880 }
            periodSeconds: 15
            timeoutSeconds: 10
            failureThreshold: 8
          resources:
            requests: { cpu: 100m, memory: 256Mi }
            limits: { cpu: "1", memory: 512Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: spool
              mountPath: /spool
            - name: secrets
              mountPath: /secrets
              readOnly: true
            - name: work
              mountPath: /var/lib/surecount
            - name: tmp
              mountPath: /tmp
            - name: pipelines
              mountPath: /pipelines
      volumes:
        # It stays on the node. User 9999 has to own it:
        #   install --directory --owner 9999 --mode 0700 /var/lib/surecount-spool
        - name: spool
          hostPath:
            path: /var/lib/surecount-spool
            type: Directory
        - name: secrets
          secret:
            secretName: spool
        - name: work
          emptyDir: {}
        - name: tmp
          emptyDir: {}
        - name: pipelines
          configMap:
            name: pipelines
