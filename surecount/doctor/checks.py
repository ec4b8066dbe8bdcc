"""The table of checks, in the order in which they are shown."""

from __future__ import annotations

from surecount.doctor import (
    flink_rules,
    flow_rules,
    job_rules,
    kafka_rules,
    reading_rules,
    spool_rules,
    storage_rules,
    topic_ids,
    view_rules,
    window_rules,
)
from surecount.doctor.findings import Check

CHECKS: tuple[Check, ...] = (
    Check(
        "transaction_max_timeout",
        "`sink.transaction_timeout` against each broker's `transaction.max.timeout.ms`",
        "a broker refuses a longer timeout, so the job fails at every start",
        "lower sink.transaction_timeout, or raise transaction.max.timeout.ms on every broker",
        kafka_rules.transaction_max_timeout,
        before_start=True,
    ),
    Check(
        "rights",
        "the rights that `surecount acls` lists for jobs and operators, if clients log in",
        "without them a job fails at its start, or cannot commit its offsets",
        "grant the rights that `surecount acls PIPELINE` prints",
        kafka_rules.rights,
        before_start=True,
        costly=True,
    ),
    Check(
        "request_size",
        "each broker's `socket.request.max.bytes` against the largest record that the jobs may write",
        "a broker closes the connection on a larger request, so a job that starts lowers its limit, and rejects more",
        "raise socket.request.max.bytes on every broker to its default, 104857600, or lower sink.max_record",
        kafka_rules.request_size,
        before_start=True,
    ),
    Check(
        "outage",
        "the time that `sink.transaction_timeout` leaves for an outage, after `checkpoint.timeout` and "
        "`checkpoint.interval`",
        "a broker aborts a transaction at its timeout, even if a checkpoint needs it: its records are lost",
        "raise sink.transaction_timeout (and the brokers' transaction.max.timeout.ms), or lower checkpoint.timeout",
        kafka_rules.outage,
        before_start=True,
    ),
    Check(
        "transactional_ids",
        "the prefixes of the sinks' transactional ids",
        "a sink aborts open transactions whose ids begin with its prefix",
        "name jobs and pathways so that no prefix begins with another",
        reading_rules.transactional_ids,
        before_start=True,
    ),
    Check(
        "replication",
        "replication factor and `min.insync.replicas` of the pipeline's topics, `__transaction_state` and "
        "`__consumer_offsets`, if there are three brokers, running or not, or their default asks for replicas",
        "records, transactions and offsets that are on one broker only are lost with it",
        "add replicas with kafka-reassign-partitions.sh; `surecount topics PIPELINE --apply --alter-sources` then sets "
        "min.insync.replicas=2, except on Kafka's own topics, which take it from the brokers' settings",
        kafka_rules.replication,
        before_start=True,
    ),
    Check(
        "in_sync",
        "leaders and in-sync replicas of the same topics",
        "a partition without a leader, or with fewer replicas in sync than `min.insync.replicas`, stops the job",
        "bring the missing brokers back",
        kafka_rules.in_sync,
        before_start=True,
    ),
    Check(
        "outputs",
        "timestamps, clean-up policy, size limits, replicas and retention of output topics",
        "retention by event time deletes old results at once, and compaction loses records; a record that exceeds a "
        "limit of the topic stops the job for ever",
        "run `surecount topics PIPELINE --apply`",
        kafka_rules.outputs,
    ),
    Check(
        "raw_topics",
        "whether raw topics exist, their clean-up policy and timestamp type",
        "compaction removes records before they are counted; LogAppendTime replaces Kafka's event time",
        "`surecount topics PIPELINE --apply --alter-sources` creates missing topics, and sets cleanup.policy=delete "
        "and message.timestamp.type=CreateTime",
        kafka_rules.raw_topics,
        before_start=True,
    ),
    Check(
        "timestamp_limit",
        "`message.timestamp.after.max.ms` of raw topics with CreateTime",
        "`source.max_ahead` limits event times relative to Kafka's timestamps; if those have no limit, records from "
        "the future keep their windows open until then",
        "`surecount topics PIPELINE --apply --alter-sources` sets message.timestamp.after.max.ms=3600000, Kafka's "
        "default since 4.0",
        kafka_rules.timestamp_limit,
    ),
    Check(
        "unread_records",
        "each job's committed offsets, against the log's start and its retention",
        "Kafka deletes old records, read or not; a job whose next record is deleted fails, and starts again only if "
        "you accept the loss",
        "raise the topic's retention.ms now, and let the job catch up; the next start names records that are already "
        "deleted",
        reading_rules.unread_records,
    ),
    Check(
        "window_retention",
        "`retention.ms` of raw topics, against the longest window",
        "a month outlives Kafka's default retention of 7 days; its result is exact, but cannot be recounted afterwards",
        "keep `surecount audit PIPELINE --follow` running, or raise retention.ms",
        window_rules.retention,
    ),
    Check(
        "time_zones",
        "the time zone rules of the aggregate job, against the installed tzdata",
        "a job keeps the rules that it was started with, also if a country has changed them since",
        "`surecount upgrade PIPELINE` applies the new rules to the windows after the open ones",
        window_rules.time_zones,
    ),
    Check(
        "same_topics",
        "the ids of the topics that running jobs read and write, against those at their start",
        "if an input topic is deleted and recreated, the job fails, or it would skip the records before its old "
        "offset; if it is an output topic, its records are lost",
        "cancel the job; restore the topic from a mirror (`surecount recover`), or rename the pipeline so that it "
        "begins from nothing; `surecount audit` finds the missing records",
        topic_ids.same_topics,
    ),
    Check(
        "last_stable_offset",
        "the last stable offset of each partition against its high watermark, and the transaction that holds it back",
        "readers of committed records, jobs and audit included, see nothing after the oldest open transaction",
        "let its producer commit or abort it; if the producer is gone, the broker aborts it at its timeout, and "
        "kafka-transactions.sh abort does so at once",
        reading_rules.last_stable_offset,
        costly=True,
    ),
    Check(
        "open_transactions",
        "open transactions by prefix and age: the pipeline's own, and others' on its topics",
        "a transaction that a job left open blocks readers, and its records are lost if the broker aborts it before "
        "the job is back",
        "start the job before that: it commits or aborts its transactions; never abort this pipeline's by hand",
        reading_rules.open_transactions,
        costly=True,
    ),
    Check(
        "spools",
        "the heartbeat or clean stop of each `surecount spool`, and the events that it has left or put aside",
        "events that a spool has accepted are in no topic before it sends them",
        "start the spool again with its folder, or run `surecount spool drain PIPELINE --dir FOLDER` there; if "
        "the folder is lost, `surecount spool abandon PIPELINE ID`",
        spool_rules.spools,
        costly=True,
    ),
    Check(
        "snapshot_folders",
        "`execution.checkpointing.dir` and `execution.checkpointing.savepoint-dir`",
        "without a folder, every checkpoint of more than 5 MB of state fails, and nothing can be restored",
        "set both in Flink's config.yaml, to folders that outlive its machines",
        flink_rules.folders,
        before_start=True,
    ),
    Check(
        "entropy",
        "`s3.entropy.key` in the paths of checkpoints and savepoints",
        "a savepoint with entropy has its files in random folders, so it cannot be found or backed up",
        "use the key in execution.checkpointing.dir only",
        storage_rules.entropy,
        before_start=True,
    ),
    Check(
        "checkpoints_found",
        "whether this machine can list the snapshot folders, and finds the checkpoints of running jobs there",
        "commands can start a failed job only from a checkpoint that they find",
        "mount Flink's folders at the same paths, or set the variables for its object store",
        storage_rules.checkpoints_found,
        costly=True,
    ),
    Check(
        "checkpoint_retention",
        "`execution.checkpointing.externalized-checkpoint-retention`",
        "otherwise Flink removes the checkpoints of a job that ends, and a failed job cannot be restored",
        "remove it from the config.yaml here: jobs bring RETAIN_ON_CANCELLATION",
        flink_rules.retention,
        before_start=True,
    ),
    Check(
        "checkpoint_mode",
        "`execution.checkpointing.mode`",
        "with AT_LEAST_ONCE, records count twice after a failure",
        "remove it from the config.yaml here: jobs bring EXACTLY_ONCE",
        flink_rules.mode,
        before_start=True,
    ),
    Check(
        "tolerable_failures",
        "`execution.checkpointing.tolerable-failed-checkpoints`",
        "with Flink's default, 0, one slow upload restarts a healthy job",
        "remove it from the cluster's config.yaml, or set it to 3 in that of FLINK_CONF_DIR",
        flink_rules.tolerable,
        before_start=True,
    ),
    Check(
        "state_backend",
        "`state.backend.type`",
        "hashmap keeps all state in the JVM's heap, and uploads all of it at every checkpoint",
        "remove it from the cluster's config.yaml, or set it to rocksdb in that of FLINK_CONF_DIR",
        flink_rules.backend,
        before_start=True,
    ),
    Check(
        "restart_strategy",
        "`restart-strategy.type`",
        "without restarts, the first failure ends the job, even a broker's restart",
        "remove it from the config.yaml here: jobs bring exponential-delay",
        flink_rules.restart_strategy,
        before_start=True,
    ),
    Check(
        "python_mode",
        "`python.execution-mode`",
        "thread mode silently falls back for some operators, and hung in two of three programs",
        "remove it from the config.yaml here: jobs bring process",
        flink_rules.python_mode,
        before_start=True,
    ),
    Check(
        "cluster_settings",
        "the settings that no job can bring: retained checkpoints, memory, heartbeats and the REST API",
        "with Flink's defaults, results are exact, but failures cost more time, and the REST API is more open",
        "ask the cluster's operator to set them as in flink-conf/config.yaml",
        flink_rules.cluster_settings,
        costly=True,
    ),
    Check(
        "jars",
        "the jars of the Kafka connector, surecount, zstd and Python at the JobManager and at each TaskManager",
        "a job restarts forever if it lacks a class, or if a connector in Flink's lib folder hides its own",
        "give all Flink processes the same lib folder, and restart Flink",
        flink_rules.jars,
        before_start=True,
        costly=True,
    ),
    Check(
        "slots",
        "free slots, against those that stopped jobs need",
        "a job without slots waits for them, and fails after 5 minutes",
        "add TaskManagers or slots, or stop other jobs; some clusters start TaskManagers on demand",
        job_rules.slots,
        before_start=True,
    ),
    Check(
        "parallelism",
        "each job's parallelism, against the number of partitions that it reads",
        "a source subtask without a partition takes a slot and reads nothing",
        "`surecount rescale`, or add partitions",
        job_rules.parallelism,
    ),
    Check(
        "idle_partitions",
        "empty partitions, against `source.idle_after`",
        "no window closes until an empty partition counts as idle",
        "lower source.idle_after",
        job_rules.idle_partitions,
    ),
    Check(
        "running",
        "whether jobs run that were started and not stopped",
        "a job that is down counts nothing, and loses the output of its last checkpoint at sink.transaction_timeout",
        "`surecount start`",
        job_rules.running,
    ),
    Check(
        "restarts",
        "restarts of running jobs, with their cause: a failure for 10 minutes, and until a checkpoint completes",
        "a restarted job repeats work, and its results come late; one that keeps restarting never completes a "
        "checkpoint",
        "mend the cause; see the TaskManager's log",
        job_rules.restarts,
    ),
    Check(
        "checkpoints",
        "outcome and age of the last checkpoint",
        "results become readable only at checkpoints, and a restart returns to the last one",
        "see the JobManager's log for the cause; slow checkpoints need faster storage, more memory, or a longer "
        "checkpoint.timeout",
        job_rules.checkpoints,
    ),
    Check(
        "failed_commits",
        "failed commits of each sink: in Flink's metric `failedCommittables`, which a restart resets, and in the run "
        "ledger",
        "the job runs on after a failed commit, but its records are lost. After a restart, a failed commit of an "
        "aborted checkpoint may be harmless",
        "`surecount audit` finds the missing results once later windows can be read; then note the loss as known with "
        "`surecount doctor PIPELINE --accept lost_commits`",
        job_rules.failed_commits,
    ),
    Check(
        "watermarks",
        "the watermark of each running job and partition, against the clock and the records read",
        "if a watermark is in the future, all records are late; if it stands still, no window closes",
        "check the records' timestamps",
        flow_rules.watermarks,
    ),
    Check(
        "shares",
        "the share of rejected, duplicate and late records in the last 5 minutes, against the 6 hours before",
        "the books balance even if a pipeline rejects records that it used to count",
        "`surecount rejects count` shows the reasons; correct the producer or the pipeline file, then run `surecount "
        "rejects replay`",
        flow_rules.shares,
    ),
    Check(
        "view",
        "what `surecount view` reports about its databases, against the clock and the retention of results",
        "queries answer as of the time up to which a database is filled; Kafka keeps results for it only until their "
        "retention ends",
        "see the log of `surecount view`; mend the database, and the view fills it from where it was",
        view_rules.views,
    ),
    Check(
        "flink_versions",
        "Flink's version here, at the JobManager and at each TaskManager",
        "snapshots and REST answers differ between versions",
        "install the same version everywhere",
        flink_rules.flink_versions,
        before_start=True,
        costly=True,
    ),
    Check(
        "connector_versions",
        "the jars of the Kafka connector, surecount, zstd and Python here, at the JobManager and at each TaskManager",
        "the sinks' state and transactions differ between versions, and so may the format of record batches",
        "remove surecount's jar and the connector from every lib folder: jobs then bring their own",
        flink_rules.connector_versions,
        before_start=True,
        costly=True,
    ),
    Check(
        "java_versions",
        "the Java version of the JobManager and of each TaskManager",
        "surecount's jar needs Java 17: with an older one, the job restarts for ever",
        "install Java 17 or later there",
        flink_rules.java_versions,
        before_start=True,
        costly=True,
    ),
    Check(
        "logging_versions",
        "the log4j jars here, at the JobManager and at each TaskManager",
        "Flink's distribution has an older log4j than surecount, and uses it if a lib folder has both",
        "replace the log4j jars in every lib folder with the version here",
        flink_rules.logging_versions,
        costly=True,
    ),
    Check(
        "worker_versions",
        "Python, apache-flink, pyarrow and numpy of the Python workers, against those here",
        "code is pickled here and run there",
        "install requirements.lock on the workers",
        flink_rules.worker_versions,
        costly=True,
    ),
    Check(
        "run_versions",
        "the surecount version that submitted each running job",
        "a job keeps the code with which it was submitted",
        "stop and start the job to run this version",
        flink_rules.run_versions,
    ),
    Check(
        "broker_versions",
        "the cluster's feature levels; brokers do not report their software's version",
        "the levels decide how transactions work",
        "run kafka-features.sh upgrade",
        flink_rules.broker_versions,
        costly=True,
    ),
)

BEFORE_START = tuple(check for check in CHECKS if check.before_start)
