"""The benchmark ``large-meter``: Python's CPU time for an event, with all subtasks of a live job in one process."""

from __future__ import annotations

import gc
import json
from collections.abc import Sequence

import numpy as np

from benchmarks.tables import MarkdownTable
from surecount._workers import pyflink_patches
from surecount.cli.console import out
from surecount.datastream import schedule
from surecount.errors import SurecountError
from tests.support.meter_events import START_MS, draw, pipeline
from tests.support.meter_subtasks import STEPS, Subtasks

_CUSTOMERS = 1_000_000
_OUT_OF_ORDERNESS_MS = 5_000
_NEXT_MONTH_MS = START_MS + 32 * 86_400_000


def run(rate: int, parallelisms: Sequence[int], seconds: int) -> None:
    """Print a table. Raises SurecountError if the totals of a run are wrong."""
    pyflink_patches._keep_freed_memory()  # as in a worker
    table = MarkdownTable("subtasks", "events", *(f"{step} µs" for step in STEPS), "all µs", "busiest", "results")
    for parallelism in parallelisms:
        table.add_row(*_row(rate, parallelism, seconds))
    out.print(table)


def _row(rate: int, parallelism: int, seconds: int) -> list[str]:
    meter = pipeline()
    beat_ms = schedule.of_job(meter, meter.aggregate_job, meter.performance.batch_time).beat_ms
    tick_ms = min(beat_ms, 950 * meter.performance.batch_records * parallelism // rate)  # or a batch is full
    size = rate * tick_ms // 1_000 // parallelism
    job = Subtasks(meter, parallelism)
    chance = np.random.default_rng(1)
    events = tokens = warm_up = 0
    gc.collect()
    gc.freeze()  # as in a worker
    for begin_ms in range(START_MS, START_MS + 1_000 * seconds + tick_ms, tick_ms):
        drawn = [draw(chance, size, _CUSTOMERS, begin_ms, tick_ms) for _ in range(parallelism)]
        job.tick([records for _, records in drawn], begin_ms + tick_ms - _OUT_OF_ORDERNESS_MS)
        events += size * parallelism
        tokens += sum(int(columns["tokens"].sum()) for columns, _ in drawn)
        if not warm_up:
            warm_up = events
            job.cpu_s.clear()
    each_us = [1e6 * job.cpu_s[step] / (events - warm_up) for step in STEPS]
    busiest = max(job.received.values()) * parallelism / job.received.total()
    _check(job, parallelism, events, tokens)
    figures = (f"{us:.1f}" for us in (*each_us, sum(each_us)))
    return [str(parallelism), f"{events - warm_up:,}", *figures, f"{busiest:.2f} ×", "exact"]


def _check(job: Subtasks, parallelism: int, events: int, tokens: int) -> None:
    job.tick([None] * parallelism, _NEXT_MONTH_MS)
    for _, record in job.records:
        result = json.loads(record.value)
        events -= result["count"]
        tokens -= result["sum"]["data.tokens"]
    if events or tokens:
        raise SurecountError(
            f"on {parallelism} subtasks, {events:,} events and {tokens:,} tokens are missing", exit_code=1
        )
