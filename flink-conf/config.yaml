# Flink's settings, the same on a laptop and in production.
#
# One flat `key: value` a line, as surecount and Flink's scripts read it. Addresses, directories, python.executable and
# most ports are not here: the local stack and the files in deploy/ add them.

# State may be larger than memory, and a checkpoint uploads only what changed.
state.backend.type: rocksdb
execution.checkpointing.incremental: true
# A cancelled job can be restored from its last checkpoint. `surecount snapshots prune` removes snapshots that no
# restore needs. Several are kept, in case the newest is unreadable.
execution.checkpointing.externalized-checkpoint-retention: RETAIN_ON_CANCELLATION
execution.checkpointing.num-retained: 3
execution.checkpointing.mode: EXACTLY_ONCE
# Keep it below the sink's transaction timeout (15 min at the broker): a transaction stays open from one checkpoint to
# the commit after the next. If Kafka aborts it, the job restarts to write its records again.
execution.checkpointing.timeout: 5 min
# With Flink's default, 0, one slow upload restarts a healthy job.
execution.checkpointing.tolerable-failed-checkpoints: 3

# Wait 0.25, 0.5, 1 … 10 s between restarts. A job never gives up, which is this strategy's default.
restart-strategy.type: exponential-delay
restart-strategy.exponential-delay.initial-backoff: 250 ms
restart-strategy.exponential-delay.backoff-multiplier: 2.0
restart-strategy.exponential-delay.max-backoff: 10 s
restart-strategy.exponential-delay.jitter-factor: 0.1
restart-strategy.exponential-delay.reset-backoff-threshold: 2 min
# A TaskManager that hangs is given up after 10 s (Flink's default: 50 s). One whose process has ended refuses
# connections, and is given up after two heartbeats, 1 s.
heartbeat.interval: 500 ms
heartbeat.timeout: 10 s
heartbeat.rpc-failure-threshold: 2
# For a TaskManager that starts before its JobManager. By default it waits 10 s after a refused connection, and up to 30
# s between attempts.
cluster.registration.error-delay: 500 ms
cluster.registration.max-timeout: 5 s
# A JVM is unreliable after an OutOfMemoryError: exit, and be restarted from outside.
taskmanager.jvm-exit-on-oom: true

# Used only if high-availability.type is zookeeper. See docs/guides/deployment.md.
#
# A dead JobManager stays leader until its ZooKeeper session ends. Flink's default is 60 s, of which a default ZooKeeper
# grants 40 s. Same as heartbeat.timeout, so that ZooKeeper and TaskManagers give up a silent JobManager at the same
# time.
high-availability.zookeeper.client.session-timeout: 10 s
high-availability.zookeeper.client.connection-timeout: 10 s
# If ZooKeeper is back within the session, no job restarts. By default, every lost connection ends the leadership, and
# all jobs return to their last checkpoint.
high-availability.zookeeper.client.tolerate-suspended-connections: true
# A checkpoint counts only once ZooKeeper knows it. By default, the first attempt after a lost connection waits 5 s, and
# a JobManager that takes over in between misses the newest checkpoint. Retry for at least one session; Curator allows
# at most 29 attempts.
high-availability.zookeeper.client.retry-wait: 400 ms
high-availability.zookeeper.client.max-retry-wait: 500 ms
high-availability.zookeeper.client.max-retry-attempts: 29
# Remember the ids of ended jobs, so that a slow command cannot start one again.
job-result-store.delete-on-commit: false
application-result-store.delete-on-commit: false

# Commands wait for a job's state and checkpoints through the REST API. By default, its answers are up to 3 s old.
rest.cache.execution-graph.timeout: 100 ms
rest.cache.checkpoint-statistics.timeout: 100 ms
# A request makes the JobManager fetch metrics, but by default only every 10 s. After a job's start, `status` and
# `doctor` would wait that long for its first ones.
metrics.fetcher.update-interval: 2 s
# If a TaskManager dies while the JobManager fetches its metrics, all metrics of the REST API stay as they are until that
# request times out: by default, for 10 min. Savepoints are not limited by this.
web.timeout: 30 s
# Refuse jar uploads: `flink run`, which surecount uses, submits jobs without them.
web.submit.enable: false
# Flink always sends this header. Its default allows every web page to read the answers; no page has this origin.
web.access-control-allow-origin: none

# Each process serves its metrics to Prometheus, at the first free port of the range. Flink has no setting for the
# address. A local stack keeps it on loopback, and leaves these lines out without --monitoring.
metrics.reporter.prom.factory.class: org.apache.flink.metrics.prometheus.PrometheusReporterFactory
metrics.reporter.prom.port: 9249-9260
# Keep the dots of names such as shop.aggregate in labels.
metrics.reporter.prom.filterLabelValueCharacters: false

# Broker, JobManager, one TaskManager with two jobs, its Python workers and a client fit into 6 GiB. In production,
# raise taskmanager.memory.process.size first.
jobmanager.memory.process.size: 1 gb
taskmanager.memory.process.size: 3 gb
# RocksDB and the Python workers share managed memory. Python's part is only reserved: the JVM does not use it, but a
# worker can take more, up to performance.worker_memory. `surecount size` says what a pipeline needs.
taskmanager.memory.managed.fraction: 0.3
taskmanager.memory.managed.consumer-weights: OPERATOR:60,STATE_BACKEND:60,PYTHON:40
# For batches that wait for Python: up to some 100 MB a slot, besides the 128 MB that Flink always adds.
taskmanager.memory.task.off-heap.size: 128 mb

# Thread mode silently falls back to processes for some operators, and hung in two of three programs.
python.execution-mode: process
# One worker process a slot, shared by its operators. With false, each operator has its own.
python.fn-execution.memory.managed: true

# Chained operators pass rows without copying them, which is safe because our functions keep no input row.
pipeline.object-reuse: true

# Batches for Python and Kafka's fetches are several MB each. With a small heap, G1's regions have 1 MB, and objects of
# half a region or more are humongous: they trigger one marking cycle after the other.
# The optimizing compiler gets only code that has run ten times as often as by default. Otherwise it slows each
# recovery, for code that runs once a batch.
env.java.opts.taskmanager: -XX:G1HeapRegionSize=8m -XX:Tier4InvocationThreshold=50000 -XX:Tier4MinInvocationThreshold=6000 -XX:Tier4CompileThreshold=150000 -XX:Tier4BackEdgeThreshold=400000
# The JDK packages that Flink's own distribution opens since Java 17.
env.java.opts.all: --add-exports=java.rmi/sun.rmi.registry=ALL-UNNAMED --add-exports=jdk.compiler/com.sun.tools.javac.api=ALL-UNNAMED --add-exports=jdk.compiler/com.sun.tools.javac.file=ALL-UNNAMED --add-exports=jdk.compiler/com.sun.tools.javac.parser=ALL-UNNAMED --add-exports=jdk.compiler/com.sun.tools.javac.tree=ALL-UNNAMED --add-exports=jdk.compiler/com.sun.tools.javac.util=ALL-UNNAMED --add-exports=java.security.jgss/sun.security.krb5=ALL-UNNAMED --add-opens=java.base/java.lang=ALL-UNNAMED --add-opens=java.base/java.net=ALL-UNNAMED --add-opens=java.base/java.io=ALL-UNNAMED --add-opens=java.base/java.nio=ALL-UNNAMED --add-opens=java.base/sun.nio.ch=ALL-UNNAMED --add-opens=java.base/java.lang.reflect=ALL-UNNAMED --add-opens=java.base/java.text=ALL-UNNAMED --add-opens=java.base/java.time=ALL-UNNAMED --add-opens=java.base/java.util=ALL-UNNAMED --add-opens=java.base/java.util.concurrent=ALL-UNNAMED --add-opens=java.base/java.util.concurrent.atomic=ALL-UNNAMED --add-opens=java.base/java.util.concurrent.locks=ALL-UNNAMED --sun-misc-unsafe-memory-access=allow --enable-native-access=ALL-UNNAMED -Dio.netty.tryReflectionSetAccessible=true
