"""Run ingest on many ids in one bucket, with old copies, and kill its TaskManager near the end."""

from __future__ import annotations

import os
import signal
import time
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, field

import numpy as np
import psutil
from confluent_kafka import Message, TopicPartition
from confluent_kafka.admin import OffsetSpec  # type: ignore[attr-defined]

from benchmarks.events import SLICE, Ints, producing
from benchmarks.stage import Stage, stage
from benchmarks.tables import MarkdownTable
from surecount.cli.console import err, out
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.reader import TopicReader
from surecount.cluster.kafka.topics import offsets
from surecount.errors import SurecountError
from surecount.model.config import Pipeline
from surecount.operate.lifecycle import sizing

_PIPELINE = """
[source]
topics = ["ids.raw"]
event_time = {{ field = "t", unit = "ms" }}
event_id = "i"
deduplicate = "ingest"
horizon = "{horizon}"
remember = "{remember}"

[[aggregate]]
name = "totals"
key = []
window = "1 month"

[state]
buckets = 1

[checkpoint]
interval = "5 s"

[performance]
worker_memory = "1 GiB"
"""
_VALUE = np.frombuffer(b'{"i":"0000000000","t":0000000000000}', np.uint8)
_ID, _TIME = slice(6, 16), slice(22, 35)
_SPAN_MS = 30 * 86_400_000
_OLD_COPIES = 0.002
_AFTER_KILL = 500_000
"""Further events, so that there are some to count after the kill."""
_MARKERS = 1_000
"""More offsets than the markers of transactions take."""
_TASKMANAGER = "taskmanager-1"


@dataclass
class _Watched:
    """Samples of a run: the time and the records in the clean topic until the kill, and the highest figures."""

    progress: list[tuple[float, int]] = field(default_factory=list)
    recovery_s: float | None = None
    worker_bytes: int = 0
    state_bytes: int = 0
    checkpoint_ms: int = 0


def run(ids: int, horizon: str, remember: str | None, limit: int) -> None:
    """Print speed, memory, state and recovery. Raises SurecountError unless each event is in the clean topic once.

    The events span 30 days. Each copy is of any earlier event, so ``horizon`` or ``remember`` must be longer.
    """
    events = ids + _AFTER_KILL
    with stage(slots=1) as on:
        with err.status(f"generating {events:,} events"):
            copies = _fill(on, events)
        pipeline, file = on.pipeline("ids", _PIPELINE.format(horizon=horizon, remember=remember or horizon))
        watched = _watch(on, pipeline, on.start(pipeline, file, pipeline.ingest_job, bounded=True), ids, limit)
        with err.status("reading the clean topic"):
            _check(pipeline, events)
    times, written = np.array(watched.progress).T
    rates = np.diff(bounds := np.linspace(written[0], ids, 11)) / np.diff(np.interp(bounds, written, times))
    load = sizing.Load(events * 1000 / _SPAN_MS, 1, len(_VALUE), slots=1)
    within = min(events, sizing.ids(pipeline, load))
    table = MarkdownTable("what", "measured", "model")
    for row in (
        ("events; old copies", f"{events:,}; {copies:,}", ""),
        ("1,000 events/s, by tenth", " ".join(f"{rate / 1000:.0f}" for rate in rates), ""),
        ("last tenth / first tenth", f"{rates[-1] / rates[0]:.2f}", ""),
        ("kill to next commit", f"{watched.recovery_s:.1f} s", ""),
        ("longest checkpoint", f"{watched.checkpoint_ms / 1000:.1f} s", ""),
        ("worker, peak", _mb(watched.worker_bytes), _mb(sizing.worker_bytes(pipeline, load, within))),
        ("state, peak", _mb(watched.state_bytes), _mb(sizing.id_state_bytes(within, events - within))),
    ):
        table.add_row(*row)
    out.print(table)


def _mb(size: float) -> str:
    return f"{size / 1e6:,.0f} MB"


def _fill(on: Stage, events: int) -> int:
    """Create the raw topic, and return the number of its copies. It has one partition, so each follows its event."""
    rng, start_ms, records = np.random.default_rng(1), time.time_ns() // 1_000_000 - _SPAN_MS, 0
    with producing(on.stack.bootstrap_servers, "ids.raw", 1, stamped=False) as send:
        for first in range(0, events, SLICE):
            numbers = np.arange(first, min(first + SLICE, events))
            places = np.flatnonzero(rng.random(len(numbers)) < _OLD_COPIES)
            numbers = np.insert(numbers, places + 1, rng.integers(0, numbers[places] + 1))
            values = np.tile(_VALUE, (len(numbers), 1))
            for digits, column in ((_ID, numbers), (_TIME, start_ms + numbers * _SPAN_MS // events)):
                values[:, digits] += (column[:, None] // _powers(digits) % 10).astype(np.uint8)
            records += send(0, [], values.view(f"S{len(_VALUE)}").ravel().tolist())
    return records - events


def _powers(digits: slice) -> Ints:
    powers: Ints = 10 ** np.arange(digits.stop - digits.start)[::-1]
    return powers


def _watch(on: Stage, pipeline: Pipeline, job: str, kill_at: int, limit: int) -> _Watched:
    """Follow a job to its end, and kill its TaskManager when it has written ``kill_at`` records."""
    admin, watched, deadline = Admin(pipeline.kafka), _Watched(), time.monotonic() + limit
    partitions = [TopicPartition(*partition) for partition in offsets(pipeline.kafka, [pipeline.topics.clean])]

    def written(*, committed: bool = False) -> int:
        ends = admin.offsets(partitions, OffsetSpec.latest(), committed=committed)  # type: ignore[no-untyped-call]
        return sum(ends.values())

    killed, before_restart = 0.0, 0
    while True:
        state, now = on.flink.state(job), time.monotonic()
        if state in ("FAILED", "CANCELED") or (state == "RESTARTING" and not killed) or now > deadline:
            raise SurecountError(f"the job is {state} after {written():,} records: {on.flink.cause(job)}", exit_code=1)
        if not killed and (records := written()):
            watched.progress.append((now, records))
            if records >= kill_at:
                os.kill(on.stack.taskmanagers()[_TASKMANAGER], signal.SIGKILL)
                killed = time.monotonic()
        elif killed and not before_restart:
            before_restart = written()
        elif killed and watched.recovery_s is None and written(committed=True) > before_restart + _MARKERS:
            watched.recovery_s = time.monotonic() - killed
        _sample(on, job, watched)
        if state == "FINISHED":
            if watched.recovery_s is None:
                raise SurecountError("the job had no records left to count after the kill", exit_code=1)
            return watched
        time.sleep(0.5)


def _sample(on: Stage, job: str, watched: _Watched) -> None:
    for checkpoint in on.flink.checkpoints(job)["history"]:
        if checkpoint["status"] == "COMPLETED":
            watched.state_bytes = max(watched.state_bytes, checkpoint["state_size"])
            watched.checkpoint_ms = max(watched.checkpoint_ms, checkpoint["end_to_end_duration"])
    with suppress(psutil.NoSuchProcess, SurecountError):  # the TaskManager is down
        for worker in on.stack.workers(_TASKMANAGER):
            watched.worker_bytes = max(watched.worker_bytes, worker.process.memory_info().rss)


def _check(pipeline: Pipeline, events: int) -> None:
    """Raise SurecountError unless the clean topic has each event once, and no record was rejected."""
    is_clean, records = np.zeros(events, bool), 0
    for messages in _read(pipeline, pipeline.topics.clean):
        values = np.frombuffer(b"".join(map(Message.value, messages)), np.uint8).reshape(-1, len(_VALUE))  # type: ignore[arg-type]
        is_clean[(values[:, _ID] - _VALUE[_ID]) @ _powers(_ID)] = True
        records += len(messages)
    rejects = sum(map(len, _read(pipeline, pipeline.topics.rejects)))
    if records != events or not is_clean.all() or rejects:
        raise SurecountError(
            f"expected each of {events:,} events once, but found {is_clean.sum():,} events in {records:,} clean "
            f"records, and {rejects:,} rejects",
            exit_code=1,
        )


def _read(pipeline: Pipeline, topic: str) -> Iterator[list[Message]]:
    with TopicReader(pipeline.kafka, offsets(pipeline.kafka, [topic]), spread_ms=1 << 60, timeout_s=60) as reader:
        while not reader.done:
            yield from (polled.messages for polled in reader.poll())
