"""A topic with a backlog of the reference meter."""

from __future__ import annotations

import time
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

import pyarrow as pa

from benchmarks.events import SLICE, producing
from benchmarks.live import reference
from benchmarks.meter.records import Records, draw
from benchmarks.stage import Stage
from surecount.cli.console import err
from tests.support.reference_meter import PARTITIONS


@dataclass(frozen=True)
class Backlog:
    """A topic, the number of its records, and the right results."""

    topic: str
    records: int
    results: pa.Table


@contextmanager
def filled(on: Stage, records: Records, span_ms: int) -> Iterator[Backlog]:
    """Fill a topic with what the reference meter has got in ``span_ms``, until a minute ago."""
    topic = f"backlog-{uuid.uuid4().hex[:8]}"
    drawn = draw(records, span_ms)
    start_ms = time.time_ns() // 1_000_000 - 60_000 - span_ms
    times = drawn.ms + start_ms
    with (
        err.status(f"generating {records.events:,} events"),
        producing(on.stack.bootstrap_servers, topic, PARTITIONS) as send,
    ):
        for first in range(0, len(drawn.event), SLICE):
            values = reference.values(drawn, drawn.event[first : first + SLICE], times)
            stamps = (drawn.arrival_ms[first : first + SLICE] + start_ms).tolist()
            for partition in range(PARTITIONS):
                send(partition, stamps[partition::PARTITIONS], values[partition::PARTITIONS])
    try:
        yield Backlog(topic, records.count, reference.truth(drawn, times))
    finally:
        on.delete([topic])
