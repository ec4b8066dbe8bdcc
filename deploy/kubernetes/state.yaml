# For checkpoints, savepoints, the run ledger, and JobManager failover. Several nodes write to it.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: surecount-state
spec:
  accessModes: [ReadWriteMany]
  storageClassName: shared # change to a storage class that several nodes can mount
  resources:
    requests:
      storage: 100Gi
---
# For the state of the continuous audit.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: surecount-audit
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests:
      storage: 20Gi
