"""Take cuts of the new generation, whose watermark may not yet be where the old one was."""

from __future__ import annotations

from collections.abc import Sequence

from surecount._util import clock
from surecount.errors import SurecountError
from surecount.history.cuts.aligned_cut import take_cut
from surecount.history.journal.entries import Cut, Span
from surecount.history.journal.log import Journal
from surecount.history.ledger import history
from surecount.history.periods.bounds import shown
from surecount.operate.amend.weights import Weights
from surecount.operate.rebuild.jobs import Jobs
from surecount.operate.rebuild.restating import comparable

AGAIN = "nothing was switched; run the same command again, which continues"


def after_periods(jobs: Jobs, journal: Journal, timeout_s: float) -> Cut:
    """A cut of all closed windows, among which are those of all closed periods. Raises SurecountError."""
    pipeline = jobs.pipeline
    ends = ((close.end, close.zone) for close in journal.periods.values() if comparable(pipeline, close))
    end, zone = max(ends, default=(0, "UTC"))
    if (cut := after_time(jobs, end, (), timeout_s)).closed_until < end:
        raise SurecountError(
            f"a closed period ends at {shown(end, zone)}, but generation {pipeline.generation} still has its last "
            "windows open",
            f"they close when a later record comes; if the raw topics are a mirror, let it catch up; {AGAIN}",
            exit_code=1,
        )
    return cut


def after_time(jobs: Jobs, time_ms: int, spans: Sequence[Span], timeout_s: float) -> Cut:
    """A cut at which windows are closed up to a time, or else the last one of a limited wait.

    It is exact for the closed windows of ``spans``, or without any for all. Raises SurecountError.
    """
    pipeline = jobs.pipeline
    # With a silent partition, the watermark begins to move only when that counts as idle.
    deadline = clock.monotonic() + (4 * pipeline.source.idle_after + 6 * pipeline.checkpoint.interval) / 1000
    while True:
        jobs.observer.step("waiting for a checkpoint")
        cut = take_cut(
            pipeline,
            Weights,
            flink=jobs.flink,
            history=history(pipeline, jobs.flink),
            spans=spans,
            timeout_s=timeout_s,
            on_note=jobs.observer.note,
        )
        if time_ms <= cut.closed_until or clock.monotonic() > deadline:
            return cut
        clock.sleep(pipeline.checkpoint.interval / 1000)
