"""Alerts: results are lost, late or wrong."""

from __future__ import annotations

from surecount.engine.decoding import flows
from surecount.model.config import Pipeline
from surecount.operate.doctor.flow_rules import CLOCKS_MS, JUMP_SHARE, STILL_MS
from surecount.operate.monitor import catalog
from surecount.operate.monitor.alerts.alert import (
    JOB,
    KIND,
    MINUTE_MS,
    SEEN_MS,
    SHARE,
    SHARES,
    TIME,
    VALUE,
    Alert,
    check,
    new,
    seconds,
    select,
)

_MOVES_WITHIN = "5m"
"""A watermark that did not change for this long stands still."""


def alerts(pipeline: Pipeline) -> list[Alert]:
    """Results are late or wrong."""
    name, source = pipeline.name, pipeline.source
    # While input is quiet, the clock advances the watermark of the aggregate job, but not that of ingest.
    watermark = select(pipeline, catalog.WATERMARK, job="aggregate")
    quiet_ms = source.idle_after + (2 * pipeline.checkpoint.interval if pipeline.has_ingest else 0)
    in_future = f"{select(pipeline, catalog.WATERMARK)} - time() > {seconds(source.clock_slack + CLOCKS_MS)}"
    # Events that arrive on several pathways are duplicates.
    unusual = "rejected|late" if len(pipeline.pathways) > 1 else f"rejected|late|{flows.DUPLICATES}"
    pending, differences = select(pipeline, catalog.PENDING), select(pipeline, catalog.AUDIT_DIFFERENCES)
    return [
        Alert(
            "SurecountResultsStale",
            "page",
            f"time() - ({watermark} and changes({watermark}[{_MOVES_WITHIN}]) == 0)\n"
            f"unless {select(pipeline, catalog.JOB_EXPECTED)} == 0",
            quiet_ms + STILL_MS,
            f"{name}: no window closes, because the watermark stands still, {TIME} behind the clock",
        ),
        Alert(
            "SurecountWindowsWait",
            "page",
            f"{check(pipeline, 'watermarks')}\nunless on (pipeline) {in_future}",
            SEEN_MS,
            f"{name}: windows have records, but do not close",
        ),
        Alert(
            "SurecountWatermarkInFuture",
            "page",
            in_future,
            MINUTE_MS,
            f"{name}: the watermark of {JOB} is {TIME} in the future, so all records are late",
        ),
        Alert(
            "SurecountSharesJump",
            "page",
            f"{select(pipeline, SHARES, kind=f'=~{unusual}')} >= {JUMP_SHARE}\n"
            f"and on (pipeline) {check(pipeline, 'shares')}",
            SEEN_MS,
            f"{name}: {SHARE} of the records that {JOB} read in the last 5 minutes are {KIND}",
        ),
        Alert(
            "SurecountRejectsOpen",
            "ticket",
            f"{select(pipeline, catalog.OPEN_REJECTS)} > 0",
            60 * MINUTE_MS,
            f"{name}: {VALUE} rejects are open, so their periods cannot be closed",
        ),
        Alert(
            "SurecountFallsBehind",
            "ticket",
            f"{pending} > ignoring (kind) {select(pipeline, catalog.RECENT, kind=flows.RECORDS)}\n"
            f"and deriv({pending}[30m]) > 0",
            30 * MINUTE_MS,
            f"{name}: {VALUE} records wait for {JOB}, and their number grows",
        ),
        Alert(
            "SurecountBooksDoNotBalance",
            "page",
            new(differences),
            0,
            f"{name}: the books do not balance: the audit has found {VALUE} differences",
        ),
    ]
