"""Measure how long a job's results stop under load, after an operation or a kill."""

from __future__ import annotations

import os
import signal
import threading
import time
from collections import defaultdict
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from itertools import pairwise
from statistics import median
from typing import Self

import orjson
from confluent_kafka import Consumer, KafkaException, TopicPartition

from benchmarks.recovery import STEPS, recovery
from benchmarks.stage import PARTITIONS, Stage
from benchmarks.tables import MarkdownTable
from surecount._util.waiting import wait_until
from surecount.cli.console import err, out
from surecount.cluster.kafka import clients, topics
from surecount.cluster.kafka.admin import Admin
from surecount.engine.fields import times
from surecount.feed.generator.options import Options
from surecount.model.config import Pipeline
from tests.support.workspace import feeding

WINDOW_MS = 1_000
OUT_OF_ORDERNESS_MS = 1_000
CHECKPOINT_MS = 2_000
_KEYS = 100
_HOURS = 10
TIMEOUT_S = 180
# Results are at least as old as a window, the out-of-orderness and a checkpoint interval.
_RECENT_S = 8

PIPELINE = f"""
[source]
topics = ["life.events"]
event_time = {{ field = "ts", unit = "ms" }}
out_of_orderness = "{OUT_OF_ORDERNESS_MS} ms"

[[aggregate]]
name = "totals"
key = ["key"]
sum = ["amount"]
window = "{WINDOW_MS} ms"

[checkpoint]
interval = "{CHECKPOINT_MS} ms"
"""


@contextmanager
def under_load(on: Stage, pipeline: Pipeline, job_name: str, rate: int, *, bad: float = 0.001) -> Iterator[Gaps]:
    """Send events to a :data:`PIPELINE`, and watch the results of the job that is started in the block."""
    stop = threading.Event()
    options = Options(
        events=rate * 3_600 * _HOURS, keys=_KEYS, rate=rate, partitions=PARTITIONS,
        late=0.001, bad=bad, duplicates=0.001, disorder_ms=OUT_OF_ORDERNESS_MS // 2, seed=17,
    )  # fmt: skip
    with feeding(pipeline, options, stop), _Results(pipeline) as results:
        yield Gaps(on, pipeline, job_name, results)
        stop.set()


def print_tables(measured: dict[str, list[Gap]], rate: int) -> None:
    """Print the gaps, and the steps of recoveries."""
    out.print(_table(measured, rate))
    out.print(_recoveries(measured))


def _table(measured: dict[str, list[Gap]], rate: int) -> MarkdownTable:
    title = f"{rate:,} events/s, windows of {WINDOW_MS / 1000:g} s, checkpoints every 2 s"
    table = MarkdownTable("event", "count", "median gap s", "gaps s", "median next s", "next s", title=title)
    for what, found in measured.items():
        columns = []
        for figures in ([one.gap_s for one in found], [one.next_s for one in found if one.next_s is not None]):
            columns += [f"{median(figures):.1f}" if figures else "", " ".join(f"{figure:.1f}" for figure in figures)]
        table.add_row(what, str(len(found)), *columns)
    return table


def _recoveries(measured: dict[str, list[Gap]]) -> MarkdownTable:
    table = MarkdownTable("median s after the kill", *STEPS, "next result", title="Recoveries with a restart")
    for what, found in measured.items():
        if restarts := [one for one in found if one.steps]:
            columns = [[one.steps[step] for one in restarts if step in one.steps] for step in STEPS]
            columns.append([one.next_s for one in restarts if one.next_s is not None])
            table.add_row(what, *(f"{median(column):.1f}" if column else "" for column in columns))
    return table


@dataclass(frozen=True)
class Gap:
    """How long results stopped after an operation or a kill.

    - ``gap_s``: the longest time without a result.
    - ``next_s``: for kills, the time until the first result of a window that ended after the kill.
    - ``steps``: for kills that restarted the job, the time until each step of the recovery.
    """

    gap_s: float
    next_s: float | None = None
    steps: Mapping[str, float] = field(default_factory=dict)


class _Results:
    """Reads committed results in a thread while its context is open."""

    def __init__(self, pipeline: Pipeline) -> None:
        self.latest_end_ms = 0
        self._came: list[float] = []
        self._failure: Exception | None = None
        self._ended = threading.Event()
        settings = {"group.id": "life", "enable.auto.commit": False, "isolation.level": "read_committed"}
        self._consumer = Consumer({**clients.properties(pipeline.kafka), **settings}, logger=clients.log)
        found = topics.offsets(pipeline.kafka, [pipeline.topics.results])
        self._consumer.assign([TopicPartition(topic, partition, 0) for topic, partition in found])
        self._reader = threading.Thread(target=self._read, daemon=True)

    def __enter__(self) -> Self:
        self._reader.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._ended.set()
        self._reader.join()
        self._consumer.close()
        if self._failure is not None:
            raise self._failure

    def _read(self) -> None:
        try:
            self._consume()
        except Exception as error:  # noqa: BLE001  # a thread's error is the caller's to raise
            self._failure = error

    def _consume(self) -> None:
        while not self._ended.is_set():
            came = False
            for message in self._consumer.consume(10_000, 0.1):
                if (error := message.error()) is None:
                    start = orjson.loads(message.value() or b"")["start"]  # Flink SQL's is a number
                    end_ms = (start if isinstance(start, int) else times.from_rfc3339(start)) + WINDOW_MS
                    self.latest_end_ms = max(self.latest_end_ms, end_ms)
                    came = True
                elif not error.retriable():  # the client retries if a broker is down
                    raise KafkaException(error)
            if came:
                self._came.append(time.monotonic())

    def longest_gap(self, since: float) -> float:
        """Return the longest time between two results in seconds, if the later one came after ``since``."""
        came = list(self._came)
        return max((b - a for a, b in pairwise(came) if b > since), default=0.0)


@dataclass
class Gaps:
    """Measures the job ``job_name``. ``measured`` has the results by the name of the operation or kill."""

    on: Stage
    pipeline: Pipeline
    job_name: str
    results: _Results
    measured: dict[str, list[Gap]] = field(default_factory=lambda: defaultdict(list))

    def warm_up(self, seconds: int) -> None:
        """Wait for a fixed time, since nothing tells when the JVMs have compiled the hot code."""
        with err.status(f"warming up for {seconds} s"):
            time.sleep(seconds)
        self._wait_until_recovered()

    def busy_taskmanager(self) -> str:
        """Return the name of a TaskManager that runs the job."""
        flink, job_id = self.on.flink, self._job_id()
        vertex = flink.get(f"/jobs/{job_id}/vertices/{flink.vertices(job_id)[0]['id']}")
        return str(vertex["subtasks"][0]["taskmanager-id"])

    def kill(self, what: str, pid: int) -> None:
        """Kill a process, and wait for the recovery."""
        wait_until(lambda: self._result_age_s() < _RECENT_S, TIMEOUT_S, "recent results", seen=self._result_age_s)
        began, now_ms = time.monotonic(), time.time_ns() // 1_000_000
        os.kill(pid, signal.SIGKILL)
        with err.status(f"{what}: waiting for the next result"):
            later = lambda: self.results.latest_end_ms > now_ms  # noqa: E731
            wait_until(later, TIMEOUT_S, f"a result after the kill ({what})", poll_s=0.02)
        next_s = time.monotonic() - began
        self._wait_until_recovered()
        steps = recovery(self.on.flink, self._job_id(), now_ms)
        self.measured[what].append(Gap(self.results.longest_gap(began), next_s, steps))
        err.print(f"{what}: {next_s:.1f} s", highlight=False)

    @contextmanager
    def measure(self, what: str) -> Iterator[None]:
        """Measure an operation, and wait for the recovery."""
        began = time.monotonic()
        with err.status(what):
            yield
        ended_ms = time.time_ns() // 1_000_000
        wait_until(lambda: self.results.latest_end_ms > ended_ms, TIMEOUT_S, f"a result after {what}")
        # With more subtasks than cores, results stay older.
        self._wait_until_recovered(3 * _RECENT_S)
        self.measured[what].append(Gap(self.results.longest_gap(began)))
        err.print(f"{what}: no result for {self.measured[what][-1].gap_s:.1f} s", highlight=False)

    def _wait_until_recovered(self, recent_s: int = _RECENT_S) -> None:
        """Wait until all processes run, replicas are in sync, results are recent, and checkpoints complete."""
        stack, flink = self.on.stack, self.on.flink
        with err.status("waiting until the stack has recovered"):
            wait_until(
                lambda: stack.status().ok, TIMEOUT_S, "all processes of the stack", poll_s=0.5, seen=stack.status
            )
            wait_until(self._in_sync, TIMEOUT_S, "all replicas to be in sync", poll_s=0.5)
            wait_until(lambda: self._result_age_s() < recent_s, TIMEOUT_S, "recent results", seen=self._result_age_s)
            job_id = self._job_id()
            before = flink.checkpoints(job_id)["counts"]["completed"]
            done = lambda: flink.checkpoints(job_id)["counts"]["completed"] > before + 1  # noqa: E731
            wait_until(done, TIMEOUT_S, "two checkpoints", poll_s=0.2)

    def _job_id(self) -> str:
        job = self.on.flink.running(self.job_name)
        assert job is not None
        return job.id

    def _result_age_s(self) -> float:
        return time.time() - self.results.latest_end_ms / 1000

    def _in_sync(self) -> bool:
        found = Admin(self.pipeline.kafka).metadata().topics.values()
        return all(len(p.isrs) == len(p.replicas) for topic in found for p in topic.partitions.values())
