# Which pods accept connections from which. Works only if the cluster's network enforces NetworkPolicies.
#
# Flink's ports are open between its pods, its REST API also to surecount and to the operator, and its metrics to
# Prometheus. PyFlink listens for its Python workers on random ports of all interfaces. The workers are in the same pod,
# so no other pod needs these ports. A job that starts asks the REST API of its predecessor whether that still runs.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: surecount-jobmanager
spec:
  podSelector:
    matchLabels: { type: flink-native-kubernetes, component: jobmanager }
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: { type: flink-native-kubernetes }
      ports:
        - { port: 6123, protocol: TCP } # RPC
        - { port: 6124, protocol: TCP } # blobs
        - { port: 6125, protocol: TCP } # metric queries of the other JobManager
        - { port: 8081, protocol: TCP }
    - from:
        - podSelector:
            matchLabels: { app: surecount-commands }
        - podSelector:
            matchLabels: { app: surecount-serve }
        - namespaceSelector:
            matchLabels: { kubernetes.io/metadata.name: flink-operator } # change to the operator's namespace
      ports:
        - { port: 8081, protocol: TCP }
    - from:
        - namespaceSelector:
            matchLabels: { kubernetes.io/metadata.name: monitoring } # change to the namespace of Prometheus
      ports:
        - { port: 9249, protocol: TCP } # metrics
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: surecount-taskmanager
spec:
  podSelector:
    matchLabels: { type: flink-native-kubernetes, component: taskmanager }
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: { type: flink-native-kubernetes }
      ports:
        - { port: 6121, protocol: TCP } # data
        - { port: 6122, protocol: TCP } # RPC
        - { port: 6125, protocol: TCP } # metric queries: without them, the REST API shows no watermarks
    - from:
        - namespaceSelector:
            matchLabels: { kubernetes.io/metadata.name: monitoring } # change to the namespace of Prometheus
      ports:
        - { port: 9249, protocol: TCP } # metrics
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: surecount-commands
spec:
  podSelector:
    matchLabels: { app: surecount-commands }
  policyTypes: [Ingress]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: surecount-view
spec:
  podSelector:
    matchLabels: { app: surecount-view }
  policyTypes: [Ingress]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: surecount-serve
spec:
  podSelector:
    matchLabels: { app: surecount-serve }
  policyTypes: [Ingress]
  ingress:
    - from:
        - namespaceSelector:
            matchLabels: { kubernetes.io/metadata.name: monitoring } # change to the namespace of Prometheus
      ports:
        - { port: 9464, protocol: TCP } # metrics
