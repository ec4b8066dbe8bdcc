"""Alerts: jobs do not run, or do not complete checkpoints."""

from __future__ import annotations

from surecount.model.config import Pipeline, format_duration
from surecount.operate.doctor.job_rules import stalled_after_ms
from surecount.operate.monitor import catalog
from surecount.operate.monitor.alerts.alert import (
    CLUSTER,
    JOB,
    RESTART_MS,
    SEEN_MS,
    TIME,
    VALUE,
    Alert,
    check,
    seconds,
    select,
)

_LOOP, _LOOP_WITHIN = 5, "15m"
"""So many restarts in this time are a loop. Flink never gives a job up."""


def alerts(pipeline: Pipeline) -> list[Alert]:
    """Jobs do not run, or do not complete checkpoints."""
    name, checkpoint = pipeline.name, pipeline.checkpoint
    expected, runs = select(pipeline, catalog.JOB_EXPECTED), select(pipeline, catalog.JOB_RUNNING)
    restarts = select(pipeline, catalog.JOB_RESTARTS)
    age = f"time() - {select(pipeline, catalog.CHECKPOINT_TIME)}"
    longest_ms = checkpoint.interval + checkpoint.timeout
    # More grace than `status` gives: a planned restart or one failed checkpoint must wake nobody.
    stalled_ms = stalled_after_ms(checkpoint.interval, checkpoint.timeout, grace_ms=RESTART_MS)
    transaction = select(pipeline, catalog.OLDEST_TRANSACTION)
    return [
        Alert(
            "SurecountJobDown",
            "page",
            f"{expected} == 1 and {runs} == 0",
            RESTART_MS,
            f"{name}: {JOB} has not run for {format_duration(RESTART_MS)}; it must be back before the retention of "
            "its inputs and outputs ends",
        ),
        Alert(
            "SurecountJobRunsTwice",
            "page",
            # The check also fails for a job that Flink does not have. Two jobs keep restarting each other.
            f"{check(pipeline, 'running')}\nunless on (pipeline) ({expected} == 1 unless {restarts})",
            SEEN_MS,
            f"{name}: a job runs more than once, so results are doubled",
        ),
        Alert(
            "SurecountRestartLoop",
            "page",
            f"{restarts} - min_over_time({restarts}[{_LOOP_WITHIN}]) >= {_LOOP}",
            0,
            f"{name}: {JOB} restarted {VALUE} times in {_LOOP_WITHIN}",
        ),
        Alert(
            "SurecountNoCheckpoint",
            "page",
            f"{runs} == 1\nunless {age} < {seconds(checkpoint.interval + SEEN_MS)}\nunless {expected} == 0",
            stalled_ms,
            f"{name}: {JOB} has completed no checkpoint for {format_duration(stalled_ms)}, so new results cannot be "
            "read",
        ),
        Alert(
            "SurecountReadersBlocked",
            "page",
            f"{transaction} > {seconds(longest_ms)}\n"
            f"and on (pipeline, cluster) {select(pipeline, catalog.READERS_BEHIND)} > 0",
            0,
            f"{name}: a transaction at {CLUSTER} has been open for {TIME}, and readers of committed records see "
            "nothing after it",
        ),
    ]
