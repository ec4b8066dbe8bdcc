"""Measure how long results stop after operations and kills under load, and audit the job."""

from __future__ import annotations

import os
import signal
import threading
import time
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from itertools import pairwise
from pathlib import Path
from statistics import median
from typing import Self

import orjson
from confluent_kafka import Consumer, KafkaException, TopicPartition

from benchmarks.recovery import STEPS, recovery
from benchmarks.stage import PARTITIONS, Stage, feeding, stage
from benchmarks.tables import MarkdownTable
from surecount import config
from surecount.audit import audit
from surecount.cli.console import err, out
from surecount.config import Pipeline
from surecount.engine import times
from surecount.errors import SurecountError
from surecount.generator.options import Options
from surecount.history.ledger import history
from surecount.kafka import clients, topics
from surecount.kafka.admin import Admin
from surecount.ops.life import Life
from surecount.ops.upgrade import Upgrade
from surecount.waiting import wait_until

_WINDOW_MS = 1_000
_OUT_OF_ORDERNESS_MS = 1_000
_KEYS = 100
_HOURS = 10
_JOBMANAGER = "the JobManager that leads"
_TIMEOUT_S = 180
_WARM_UP_S = 90
# Results are at least as old as a window, the out-of-orderness and a checkpoint interval.
_RECENT_S = 8

_PIPELINE = f"""
[source]
topics = ["life.events"]
event_time = {{ field = "ts", unit = "ms" }}
out_of_orderness = "{_OUT_OF_ORDERNESS_MS} ms"

[[aggregate]]
name = "totals"
key = ["key"]
sum = ["amount"]
window = "{_WINDOW_MS} ms"

[checkpoint]
interval = "2 s"
"""
_ADDED = """
[[aggregate]]
name = "all"
key = ["key"]
sum = ["amount"]
window = "5 s"
"""


def run(rate: int, rounds: int) -> None:
    """Print how long results stopped after each operation and kill. Raises SurecountError if the audit fails."""
    with stage(slots=2, brokers=3, taskmanagers=2, ha=True) as on:
        pipeline, file = on.pipeline("life", _PIPELINE)
        stop = threading.Event()
        options = Options(
            events=rate * 3_600 * _HOURS, keys=_KEYS, rate=rate, partitions=PARTITIONS,
            late=0.001, bad=0.001, duplicates=0.001, disorder_ms=_OUT_OF_ORDERNESS_MS // 2, seed=17,
        )  # fmt: skip
        with feeding(pipeline, options, stop), _Results(pipeline) as results:
            job_life = _Run(on, pipeline, file, results)
            try:
                job_life.live(rounds)
            finally:
                stop.set()
        with err.status("auditing"):
            last = config.load(file)
            report = audit(last, timeout_s=600, history=history(last, on.flink))
    report.print(out)
    out.print(_table(job_life.measured, rate))
    out.print(_recoveries(job_life.measured))
    if not report.balanced:
        raise SurecountError("the books do not balance", exit_code=1)


def _table(measured: dict[str, list[_Gap]], rate: int) -> MarkdownTable:
    title = f"{rate:,} events/s, windows of {_WINDOW_MS / 1000:g} s, checkpoints every 2 s"
    table = MarkdownTable("event", "count", "median gap s", "gaps s", "median next s", "next s", title=title)
    for what, found in measured.items():
        columns = []
        for figures in ([one.gap_s for one in found], [one.next_s for one in found if one.next_s is not None]):
            columns += [f"{median(figures):.1f}" if figures else "", " ".join(f"{figure:.1f}" for figure in figures)]
        table.add_row(what, str(len(found)), *columns)
    return table


def _recoveries(measured: dict[str, list[_Gap]]) -> MarkdownTable:
    table = MarkdownTable("s after the kill", *STEPS, "next result", title="Recoveries with a restart of the job")
    for what, found in measured.items():
        for one in found:
            if one.steps and one.next_s is not None:
                reached = [f"{one.steps[step]:.1f}" if step in one.steps else "" for step in STEPS]
                table.add_row(what, *reached, f"{one.next_s:.1f}")
    return table


@dataclass(frozen=True)
class _Gap:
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
                    end_ms = times.from_rfc3339(orjson.loads(message.value() or b"")["end"])
                    self.latest_end_ms = max(self.latest_end_ms, end_ms)
                    came = True
                elif not error.retriable():  # the client retries if a broker is away
                    raise KafkaException(error)
            if came:
                self._came.append(time.monotonic())

    def longest_gap(self, since: float) -> float:
        """Return the longest time between two results in seconds, if the later one came after ``since``."""
        came = list(self._came)
        return max((b - a for a, b in pairwise(came) if b > since), default=0.0)


@dataclass
class _Run:
    """Runs all operations and kills. ``measured`` has their results by name."""

    on: Stage
    pipeline: Pipeline
    file: Path
    results: _Results
    measured: dict[str, list[_Gap]] = field(default_factory=lambda: defaultdict(list))

    def live(self, rounds: int) -> None:
        """Start the job, operate it, and kill processes."""
        environment = self.on.stack.flink_env()
        life = Life(self.pipeline, self.file, self.on.flink, environment)
        life.start(self.pipeline.jobs)
        with err.status(f"warming up for {_WARM_UP_S} s"):
            # A fixed time, since nothing tells when the JVMs have compiled the hot code.
            time.sleep(_WARM_UP_S)
        self._wait_until_recovered()
        with self._measure("stop, then start"):
            life.stop(self.pipeline.jobs)
            life.start(self.pipeline.jobs)
        for parallelism in (4, 2):
            with self._measure(f"rescale to {parallelism}"):
                life.rescale(self.pipeline.jobs, parallelism)
        self.file.write_text(self.file.read_text() + _ADDED)
        upgrade = Upgrade(config.load(self.file), self.file, self.on.flink, environment)
        with self._measure("upgrade that adds an aggregate"):
            upgrade.run(upgrade.plans(upgrade.pipeline.jobs), within_s=_TIMEOUT_S)
        for _ in range(rounds):
            for what, pid in self._victims().items():
                self._kill(what, pid())

    def _victims(self) -> dict[str, Callable[[], int | None]]:
        stack = self.on.stack
        brokers = [name for name in stack.processes() if name.startswith("kafka-")]
        broker = brokers[len(self.measured.get("a broker of three", ())) % len(brokers)]
        return {
            "nothing": lambda: None,
            "a TaskManager": lambda: stack.taskmanagers()[self._worker()[0]],
            "a Python worker": lambda: self._worker()[1],
            _JOBMANAGER: lambda: stack.processes()[stack.status().leader or ""],
            "a broker of three": lambda: stack.processes()[broker],
            "ZooKeeper": lambda: stack.processes()["zookeeper"],
        }

    def _worker(self) -> tuple[str, int]:
        """Return the name of a TaskManager that runs the job, and the pid of a Python worker on it."""
        stack = self.on.stack
        return next((name, worker.pid) for name in stack.taskmanagers() for worker in stack.workers(name))

    def _kill(self, what: str, pid: int | None) -> None:
        began, now_ms = time.monotonic(), time.time_ns() // 1_000_000
        if pid is not None:
            os.kill(pid, signal.SIGKILL)
        with err.status(f"{what}: waiting for the next result"):
            later = lambda: self.results.latest_end_ms > now_ms  # noqa: E731
            wait_until(later, _TIMEOUT_S, f"a result after the kill ({what})", poll_s=0.02)
        next_s = time.monotonic() - began
        self._wait_until_recovered()
        # A new JobManager does not know how the job was restarted.
        steps = recovery(self.on.flink, self._job_id(), now_ms) if what != _JOBMANAGER else {}
        self.measured[what].append(_Gap(self.results.longest_gap(began), next_s, steps))
        err.print(f"{what}: {next_s:.1f} s", highlight=False)

    @contextmanager
    def _measure(self, what: str) -> Iterator[None]:
        began = time.monotonic()
        with err.status(what):
            yield
        self._wait_until_recovered()
        self.measured[what].append(_Gap(self.results.longest_gap(began)))
        err.print(f"{what}: no result for {self.measured[what][-1].gap_s:.1f} s", highlight=False)

    def _wait_until_recovered(self) -> None:
        """Wait until all processes run, replicas are in sync, results are recent, and checkpoints complete."""
        stack, flink = self.on.stack, self.on.flink
        with err.status("waiting until the stack has recovered"):
            wait_until(
                lambda: stack.status().ok, _TIMEOUT_S, "all processes of the stack", poll_s=0.5, seen=stack.status
            )
            wait_until(self._in_sync, _TIMEOUT_S, "all replicas to be in sync", poll_s=0.5)
            wait_until(lambda: self._result_age_s() < _RECENT_S, _TIMEOUT_S, "recent results", seen=self._result_age_s)
            job_id = self._job_id()
            before = flink.checkpoints(job_id)["counts"]["completed"]
            done = lambda: flink.checkpoints(job_id)["counts"]["completed"] > before + 1  # noqa: E731
            wait_until(done, _TIMEOUT_S, "two checkpoints", poll_s=0.2)

    def _job_id(self) -> str:
        job = self.on.flink.running(self.pipeline.aggregate_job.name)
        assert job is not None
        return job.id

    def _result_age_s(self) -> float:
        return time.time() - self.results.latest_end_ms / 1000

    def _in_sync(self) -> bool:
        found = Admin(self.pipeline.kafka).metadata().topics.values()
        return all(len(p.isrs) == len(p.replicas) for topic in found for p in topic.partitions.values())
