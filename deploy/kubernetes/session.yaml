# A cluster for many jobs: `surecount deploy`, `stop` and `start` run them, and keep the run ledger.
apiVersion: flink.apache.org/v1beta1
kind: FlinkDeployment
metadata:
  name: surecount
spec:
  image: surecount:local
  imagePullPolicy: IfNotPresent
  flinkVersion: v2_4
  serviceAccount: surecount-flink # account.yaml
  # As jobmanager.memory.process.size and taskmanager.memory.process.size in flink-conf/config.yaml.
  jobManager:
    replicas: 2
    resource:
      memory: 1g
      cpu: 1
    # Restart a JobManager that is alive, but out of service. Flink itself replaces such a TaskManager.
    podTemplate:
      spec:
        containers:
          - name: flink-main-container
            startupProbe:
              httpGet: { path: /config, port: 8081 }
              periodSeconds: 2
              timeoutSeconds: 2
              failureThreshold: 900
            livenessProbe:
              httpGet: { path: /taskmanagers, port: 8081 } # only a leader can answer it, and a standby asks the leader
              periodSeconds: 15
              timeoutSeconds: 10
              failureThreshold: 8 # longer than a change of the leader
  taskManager:
    resource:
      memory: 3g
      cpu: 2
  podTemplate:
    spec:
      securityContext:
        runAsNonRoot: true
        runAsUser: 9999
        runAsGroup: 9999
        fsGroup: 9999
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: flink-main-container
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: state
              mountPath: /state
            # For the entrypoint, RocksDB and unpacked libraries; /tmp is for everything else.
            - name: work
              mountPath: /var/lib/surecount
            - name: tmp
              mountPath: /tmp
      volumes:
        - name: state
          persistentVolumeClaim:
            claimName: surecount-state
        - name: work
          emptyDir: {}
        - name: tmp
          emptyDir: {}
  flinkConfiguration:
    # Settings of this cluster.
    kubernetes.entry.path: /opt/surecount/deploy/entrypoint.sh
    python.executable: /opt/surecount/.venv/bin/python
    python.client.executable: /opt/surecount/.venv/bin/python
    execution.checkpointing.dir: file:///state/checkpoints
    execution.checkpointing.savepoint-dir: file:///state/savepoints
    high-availability.type: kubernetes
    high-availability.storageDir: file:///state/high-availability
    taskmanager.numberOfTaskSlots: "2"
    # network.yaml opens these ports between pods. PyFlink listens on random ports of all interfaces, which stay closed.
    taskmanager.rpc.port: "6122"
    taskmanager.data.port: "6121"
    metrics.internal.query-service.port: "6125"
    # Keep this many slots ready, since `surecount rescale` looks for free ones.
    slotmanager.number-of-slots.min: "4"
    # The settings of flink-conf/config.yaml.
    state.backend.type: "rocksdb"
    execution.checkpointing.incremental: "true"
    execution.checkpointing.externalized-checkpoint-retention: "RETAIN_ON_CANCELLATION"
    execution.checkpointing.num-retained: "3"
    execution.checkpointing.mode: "EXACTLY_ONCE"
    execution.checkpointing.timeout: "5 min"
    execution.checkpointing.tolerable-failed-checkpoints: "3"
    restart-strategy.type: "exponential-delay"
    restart-strategy.exponential-delay.initial-backoff: "250 ms"
    restart-strategy.exponential-delay.backoff-multiplier: "2.0"
    restart-strategy.exponential-delay.max-backoff: "10 s"
    restart-strategy.exponential-delay.jitter-factor: "0.1"
    restart-strategy.exponential-delay.reset-backoff-threshold: "2 min"
    job-result-store.delete-on-commit: "false"
    application-result-store.delete-on-commit: "false"
    heartbeat.interval: "500 ms"
    heartbeat.timeout: "10 s"
    heartbeat.rpc-failure-threshold: "2"
    cluster.registration.error-delay: "500 ms"
    cluster.registration.max-timeout: "5 s"
    taskmanager.jvm-exit-on-oom: "true"
    rest.cache.execution-graph.timeout: "100 ms"
    rest.cache.checkpoint-statistics.timeout: "100 ms"
    metrics.fetcher.update-interval: "2 s"
    web.timeout: "30 s"
    web.submit.enable: "false"
    web.access-control-allow-origin: "none"
    metrics.reporter.prom.factory.class: "org.apache.flink.metrics.prometheus.PrometheusReporterFactory"
    metrics.reporter.prom.port: "9249-9260"
    metrics.reporter.prom.filterLabelValueCharacters: "false"
    taskmanager.memory.managed.fraction: "0.3"
    taskmanager.memory.managed.consumer-weights: "OPERATOR:60,STATE_BACKEND:60,PYTHON:40"
    taskmanager.memory.task.off-heap.size: "128 mb"
    python.execution-mode: "process"
    python.fn-execution.memory.managed: "true"
    pipeline.object-reuse: "true"
    env.java.opts.taskmanager: "-XX:G1HeapRegionSize=8m -XX:Tier4InvocationThreshold=50000 -XX:Tier4MinInvocationThreshold=6000 -XX:Tier4CompileThreshold=150000 -XX:Tier4BackEdgeThreshold=400000"
    env.java.opts.all: "--add-exports=java.rmi/sun.rmi.registry=ALL-UNNAMED --add-exports=jdk.compiler/com.sun.tools.javac.api=ALL-UNNAMED --add-exports=jdk.compiler/com.sun.tools.javac.file=ALL-UNNAMED --add-exports=jdk.compiler/com.sun.tools.javac.parser=ALL-UNNAMED --add-exports=jdk.compiler/com.sun.tools.javac.tree=ALL-UNNAMED --add-exports=jdk.compiler/com.sun.tools.javac.util=ALL-UNNAMED --add-exports=java.security.jgss/sun.security.krb5=ALL-UNNAMED --add-opens=java.base/java.lang=ALL-UNNAMED --add-opens=java.base/java.net=ALL-UNNAMED --add-opens=java.base/java.io=ALL-UNNAMED --add-opens=java.base/java.nio=ALL-UNNAMED --add-opens=java.base/sun.nio.ch=ALL-UNNAMED --add-opens=java.base/java.lang.reflect=ALL-UNNAMED --add-opens=java.base/java.text=ALL-UNNAMED --add-opens=java.base/java.time=ALL-UNNAMED --add-opens=java.base/java.util=ALL-UNNAMED --add-opens=java.base/java.util.concurrent=ALL-UNNAMED --add-opens=java.base/java.util.concurrent.atomic=ALL-UNNAMED --add-opens=java.base/java.util.concurrent.locks=ALL-UNNAMED --sun-misc-unsafe-memory-access=allow --enable-native-access=ALL-UNNAMED -Dio.netty.tryReflectionSetAccessible=true"
