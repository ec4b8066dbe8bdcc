"""When the batches of a live job end. ``BatchSchedule.java`` applies it (decision 0087)."""

from __future__ import annotations

from math import gcd
from typing import NamedTuple

from surecount.model.config import Job, Pipeline
from surecount.model.spec import Window

_LONGEST_MS = 10_000
"""Longer batches save little more, and a checkpoint waits for the work on them."""
_DAY_MS = 86_400_000
_ZONE_STEP_MS = 900_000
"""Today's time zones differ from UTC by multiples of this."""


class Schedule(NamedTuple):
    """The arguments of ``BatchSchedule.java``."""

    shortest_ms: int
    beat_ms: int
    lead_ms: int
    closing_ms: int
    checkpoint_ms: int = 0


def shortest_ms(pipeline: Pipeline, batch_time_ms: int) -> int:
    """Return how long a batch may wait although somebody waits for it."""
    shortest: int = max(batch_time_ms, min(pipeline.performance.kafka_batch_time, pipeline.source.idle_after // 8))
    return shortest


def of_job(pipeline: Pipeline, job: Job, batch_time_ms: int, checkpoint_ms: int = 0) -> Schedule:
    """Return the schedule of the ingest job or the aggregate job. ``checkpoint_ms`` is its interval, if it is known."""
    shortest = shortest_ms(pipeline, batch_time_ms)
    # A partition must not count as idle while its records wait in a batch.
    beat = max(shortest, min(pipeline.source.idle_after // 4, _LONGEST_MS))
    # Beats between checkpoints that come so often would only cut their batches in two.
    awaited = checkpoint_ms if 0 < checkpoint_ms <= min(pipeline.source.idle_after // 3, _LONGEST_MS) else 0
    if job.kind != "aggregate":
        return Schedule(shortest, beat, 0, 0, awaited)
    closing = closing_ms(pipeline)
    if not pipeline.has_running:
        return Schedule(shortest, beat, 0, closing, awaited)
    # Rounds of running totals begin at multiples of their intervals. A batch ends in time to reach each.
    rounds = gcd(*(aggregate.running or 0 for aggregate in pipeline.aggregate))
    beat = next((ms for ms in range(beat, shortest, -1) if rounds % ms == 0), shortest)
    keyed_steps = 2 if pipeline.is_inline else 1
    lead = keyed_steps * pipeline.performance.bundle_time + pipeline.performance.batch_time
    return Schedule(shortest, beat, lead, closing)


def closing_ms(pipeline: Pipeline) -> int:
    """Return a time of which each window's end is a multiple."""
    return gcd(*(_closing_ms(aggregate.windows) for aggregate in pipeline.aggregate))


def _closing_ms(window: Window) -> int:
    length_ms = _DAY_MS if window.months else window.length_ms
    return gcd(length_ms, window.anchor_ms, _ZONE_STEP_MS if window.zone else 0)
