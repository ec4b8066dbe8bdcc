# More views beside that of serve.yaml. They share the partitions, and take over from one that ends.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: surecount-view
spec:
  replicas: 2
  selector:
    matchLabels: &labels
      app: surecount-view
  template:
    metadata:
      labels: *labels
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 9999
        runAsGroup: 9999
        fsGroup: 9999
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: view
          image: surecount:local
          imagePullPolicy: IfNotPresent
          args: [surecount, view, /pipelines/shop.toml]
          env:
            # kubectl create secret generic surecount-view --from-literal=password="$(cat FILE)"
            - name: VIEW_PASSWORD
              valueFrom:
                secretKeyRef: { name: surecount-view, key: password }
          resources:
            requests: { cpu: 100m, memory: 256Mi }
            limits: { cpu: "1", memory: 1Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: work
              mountPath: /var/lib/surecount
            - name: tmp
              mountPath: /tmp
            - name: pipelines
              mountPath: /pipelines
      volumes:
        - name: work
          emptyDir: {}
        - name: tmp
          emptyDir: {}
        - name: pipelines
          configMap:
            name: pipelines
