"""The metrics of ``surecount monitor``: names, help texts and labels, each once.

The exporter, the alert rules and the dashboards take names from here, so that none of them can name a metric that does
not exist.
"""

from __future__ import annotations

from dataclasses import dataclass

from surecount.feed.spool import metrics as spool


@dataclass(frozen=True)
class Metric:
    """A gauge. Prometheus stores it under ``name``; times are in seconds since 1970."""

    name: str
    help: str
    labels: tuple[str, ...] = ("pipeline",)


_JOB = ("pipeline", "job")
_TOPIC = ("pipeline", "cluster", "topic")

CHECK_STATE = Metric(
    "surecount_check_state",
    "State of a check of surecount doctor: 0 ok, 1 warning, 2 failed, 3 unknown",
    ("pipeline", "check"),
)
CHECK_BROKEN = Metric(
    "surecount_check_broken",
    "Whether an error keeps a check from looking, and no outage explains it",
    CHECK_STATE.labels,
)
CLUSTER_UP = Metric(
    "surecount_cluster_up", "Whether a cluster answered at the last collection", ("pipeline", "cluster")
)
COLLECTED = Metric("surecount_collected_timestamp_seconds", "When the facts of a pipeline were last collected")
COLLECTION_SECONDS = Metric("surecount_collection_seconds", "How long the last collection took")

JOB_RUNNING = Metric("surecount_job_running", "Whether a job runs", _JOB)
JOB_EXPECTED = Metric("surecount_job_expected", "Whether a job was started and not stopped, by the run ledger", _JOB)
JOB_RESTARTS = Metric("surecount_job_restarts", "Restarts of a job since it was submitted", _JOB)
CHECKPOINT_TIME = Metric("surecount_checkpoint_timestamp_seconds", "When a job last completed a checkpoint", _JOB)
FAILED_CHECKPOINTS = Metric(
    "surecount_failed_checkpoints_in_a_row", "Checkpoints that failed since the last completed one", _JOB
)
WATERMARK = Metric("surecount_watermark_timestamp_seconds", "Event time up to which a job has closed windows", _JOB)
PENDING = Metric("surecount_pending_records", "Records that wait to be read by a job", _JOB)
RECENT = Metric(
    "surecount_recent_records",
    "Records of the last 5 minutes by kind: records, rejected, duplicates, differing, late",
    ("pipeline", "job", "kind"),
)
SNAPSHOT_TIME = Metric("surecount_snapshot_timestamp_seconds", "When the newest snapshot of a job was taken", _JOB)

UNDER_REPLICATED = Metric(
    "surecount_under_replicated_partitions", "Partitions of a topic with fewer replicas in sync than replicas", _TOPIC
)
WITHOUT_LEADER = Metric("surecount_partitions_without_leader", "Partitions of a topic that have no leader", _TOPIC)
READERS_BEHIND = Metric(
    "surecount_last_stable_offset_lag",
    "Offsets between last stable offset and high watermark, which readers of committed records cannot see",
    _TOPIC,
)
OLDEST_TRANSACTION = Metric(
    "surecount_oldest_transaction_seconds", "Age of the oldest open transaction of a pipeline", ("pipeline", "cluster")
)
RETENTION_HEADROOM = Metric(
    "surecount_retention_headroom_seconds",
    "Time until Kafka deletes records that a job has not read yet; absent if it has read all",
    ("pipeline", "job", "topic"),
)
BACKUP_TIME = Metric("surecount_backup_timestamp_seconds", "When the newest backup of a pipeline was taken")

AUDIT_WINDOWS = Metric("surecount_audit_windows_judged", "Windows of keys that the continuous audit has judged")
AUDIT_DIFFERENCES = Metric(
    "surecount_audit_differences", "Windows, rejects and other outputs that the continuous audit has found to differ"
)
AUDIT_FILTERED = Metric(
    "surecount_audit_records_filtered",
    "Records that the continuous audit has found filtered, counted once for each aggregate",
)
AUDIT_BEHIND = Metric(
    "surecount_audit_records_behind",
    "Records that the aggregate job has read or written, and the continuous audit has not read",
)
AUDIT_VERDICT = Metric("surecount_audit_verdict_timestamp_seconds", "When the continuous audit last judged all windows")

OPEN_REJECTS = Metric("surecount_open_rejects", "Rejects that are in no number, and that nobody has dismissed")

_KIND, _AGGREGATE = ("pipeline", "kind"), ("pipeline", "aggregate")
JOURNAL_ENTRIES = Metric("surecount_journal_entries", "Entries of the journal by kind, such as recount or close", _KIND)
JOURNAL_TIME = Metric("surecount_journal_timestamp_seconds", "When the last entry of the journal was written")
ADJUSTMENTS = Metric("surecount_adjustments", "Adjustments by the kind of their entry: recount, void", _KIND)
ADJUSTED = Metric(
    "surecount_adjusted_records", "Sum of the counts of all adjustments, which may be negative", _AGGREGATE
)
VOIDED = Metric("surecount_voided_records", "Counted records that voids have taken out")
CLOSED_PERIODS = Metric("surecount_closed_periods", "Periods that were closed")
UNSETTLED = Metric(
    "surecount_unsettled_windows", "Closed windows whose min, max, latest or distinct may have void events", _AGGREGATE
)
LEFT_OPEN = Metric(
    "surecount_left_open_windows", "Windows that were too young for a recount, and have closed since", _AGGREGATE
)

_STORE = ("pipeline", "store")
VIEW_UP = Metric(
    "surecount_view_store_up", "Whether a view can write to a database: its circuit breaker is closed", _STORE
)
VIEW_COMPLETE = Metric(
    "surecount_view_complete_timestamp_seconds", "When a view's database last had all results of that moment", _STORE
)
VIEW_PENDING = Metric("surecount_view_pending_records", "Records that wait to be written to a view's database", _STORE)

# `surecount spool` serves these itself.
SPOOL_BYTES, SPOOL_LIMIT, SPOOL_OLDEST = Metric(*spool.BYTES), Metric(*spool.LIMIT), Metric(*spool.OLDEST)
SPOOL_WAITING, SPOOL_ACCEPTED, SPOOL_SENT = Metric(*spool.WAITING), Metric(*spool.ACCEPTED), Metric(*spool.SENT)
SPOOL_ASIDE, SPOOL_LOST, SPOOL_REFUSED = Metric(*spool.ASIDE), Metric(*spool.LOST), Metric(*spool.REFUSED)
SPOOL_STALLED_FILES = Metric(*spool.STALLED_FILES)
SPOOL_SYNCS, SPOOL_PATHWAY_UP = Metric(*spool.SYNCS), Metric(*spool.PATHWAY_UP)

METRICS: tuple[Metric, ...] = tuple(value for value in list(globals().values()) if isinstance(value, Metric))
"""All metrics, in the order above."""
