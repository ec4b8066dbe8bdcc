# The view with its page, the continuous audit and the monitor: kubectl port-forward deploy/surecount-serve 8080
apiVersion: apps/v1
kind: Deployment
metadata:
  name: surecount-serve
spec:
  replicas: 1
  strategy:
    type: Recreate # only one audit can use its state
  selector:
    matchLabels: &labels
      app: surecount-serve
  template:
    metadata:
      labels: *labels
    spec:
      automountServiceAccountToken: false
      shareProcessNamespace: true # the pod's first process then reaps the children of a part that was killed
      securityContext:
        runAsNonRoot: true
        runAsUser: 9999
        runAsGroup: 9999
        fsGroup: 9999
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: serve
          image: surecount:local
          imagePullPolicy: IfNotPresent
          args:
            - surecount
            - serve
            - /pipelines/shop.toml
            - --metrics=0.0.0.0:9464
            - --state=/audit
            - --flink=http://shop-aggregate-rest:8081 # with session.yaml: http://surecount-rest:8081
          ports:
            - { name: metrics, containerPort: 9464 }
          livenessProbe:
            httpGet: { path: /livez, port: metrics }
            periodSeconds: 30
            timeoutSeconds: 10
            failureThreshold: 6 # longer than the pause before a part starts again
          env:
            # kubectl create secret generic surecount-view --from-literal=password="$(cat FILE)"
            - name: VIEW_PASSWORD
              valueFrom:
                secretKeyRef: { name: surecount-view, key: password }
          resources:
            requests: { cpu: 500m, memory: 1Gi }
            limits: { cpu: "2", memory: 3Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: state # the run ledger
              mountPath: /state
            - name: audit
              mountPath: /audit
            - name: work
              mountPath: /var/lib/surecount
            - name: tmp
              mountPath: /tmp
            - name: pipelines
              mountPath: /pipelines
      volumes:
        - name: state
          persistentVolumeClaim:
            claimName: surecount-state
        - name: audit
          persistentVolumeClaim:
            claimName: surecount-audit
        - name: work
          emptyDir: {}
        - name: tmp
          emptyDir: {}
        - name: pipelines
          configMap:
            name: pipelines
