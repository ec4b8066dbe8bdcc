"""The metrics of Flink's Prometheus reporter that dashboards use, each once.

Alerts use none of them, so they work without the reporter. Flink's documentation lists its metrics ("Metrics", "System
metrics"). The reporter adds ``flink_`` and the scope, such as ``taskmanager_job_task``, and turns other characters into
underscores. Counters are reported as gauges, and begin at 0 after each restart of a job.
"""

from __future__ import annotations

from surecount.engine.decoding import flows

_JOB = "flink_jobmanager_job"
_TASK = "flink_taskmanager_job_task"
_OPERATOR = f"{_TASK}_operator"
_STATUS = "flink_taskmanager_Status"

CHECKPOINT_DURATION = f"{_JOB}_lastCheckpointDuration"
"""In ms."""
CHECKPOINT_SIZE = f"{_JOB}_lastCheckpointFullSize"
"""The size of all state, in bytes."""
COMPLETED_CHECKPOINTS = f"{_JOB}_numberOfCompletedCheckpoints"
FAILED_CHECKPOINTS = f"{_JOB}_numberOfFailedCheckpoints"
RESTARTS = f"{_JOB}_numRestarts"

BUSY = f"{_TASK}_busyTimeMsPerSecond"
BACK_PRESSURED = f"{_TASK}_backPressuredTimeMsPerSecond"

RECORDS_SENT = f"{_OPERATOR}_numRecordsSend"
"""Records that a sink has written. With the name of the sink's writer in the label ``operator_name``."""
COMMITTED = f"{_OPERATOR}_successfulCommittables"
PENDING_COMMITS = f"{_OPERATOR}_pendingCommittables"

HEAP = f"{_STATUS}_JVM_Memory_Heap_Used"
HEAP_MAX = f"{_STATUS}_JVM_Memory_Heap_Max"
DIRECT_MEMORY = f"{_STATUS}_JVM_Memory_Direct_MemoryUsed"
MANAGED_MEMORY = f"{_STATUS}_Flink_Memory_Managed_Used"
GARBAGE_COLLECTION = f"{_STATUS}_JVM_GarbageCollector_All_TimeMsPerSecond"


def _recent(kind: str) -> str:
    """The rate of events that have a label, of those that ``udfs/metrics.py`` reports."""
    metric, _ = flows.metric_of(kind)
    return f"{_OPERATOR}_{flows.FLOWS}_recent_{flows.LABELS[kind]}_{metric}"


REJECTED = _recent(flows.REJECTED)
"""Rejects a second by ``reason``, on average of the last 5 minutes."""
LATE = _recent(flows.LATE)
"""Late records a second by ``aggregate``."""
FILTERED = _recent(flows.FILTERED)
"""Filtered records a second by ``aggregate``."""
