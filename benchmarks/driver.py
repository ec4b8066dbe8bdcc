"""Run a program on given work, measure it from outside, and check its results."""

from __future__ import annotations

import shutil
import time
import uuid
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field, replace

from confluent_kafka import TopicPartition as ClientPartition
from confluent_kafka.admin import AdminClient, OffsetSpec  # type: ignore[attr-defined]
from confluent_kafka.cimpl import NewTopic

from benchmarks.cases import PARTITIONS, Case
from benchmarks.events import RESULTS_TOPIC, Filled, fill
from benchmarks.fairness import Trial
from benchmarks.peers.floor.peer import FLOOR, read
from benchmarks.peers.on_flink import FlinkPeer
from benchmarks.peers.peer import Peer, Running
from benchmarks.peers.work import Work
from benchmarks.sampling import Usage
from benchmarks.stage import Stage
from benchmarks.threads import Profile
from benchmarks.truth import Results
from surecount.cli.console import err
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.reader import TopicReader
from surecount.errors import SurecountError
from surecount.model.config import Kafka

_POLL_S = 0.2
_CHECK_S = 2.0


@dataclass(frozen=True)
class Run(Trial):
    """The measurements of a run.

    - ``seconds``: from the start of the job until Kafka has its last result, by the broker's timestamps. A Flink job
      starts when the JobManager receives it, another program with its process.
    - ``cpu_s``: CPU seconds of all its processes in that time. Brokers and Flink's client do not count.
    - ``peak_bytes``: the peak memory of those processes, as the sum of their proportional set sizes.
    - ``wrong``: errors in its results. Then there are no seconds.
    - ``rounded``: the number of float sums that are close to the exact sum, but not the nearest double.
    - ``threads``: CPU seconds by group of threads, if a profile was asked for.
    """

    case: str
    peer: str
    count: int
    seconds: float | None
    cpu_s: float = 0.0
    peak_bytes: int = 0
    wrong: str = ""
    rounded: int = 0
    threads: Mapping[str, float] = field(default_factory=dict)

    @property
    def cost(self) -> float | None:
        """Its seconds."""
        return self.seconds

    def line(self) -> str:
        """Return a line of text."""
        took = self.wrong if self.seconds is None else f"{self.seconds:.1f} s, {self.cpu_s:.1f} CPU s"
        return f"{self.case} {self.peer} {self.count:,}: {took}"


class Driver:
    """Runs programs on one case.

    It creates the topics with events once. A run that takes longer than ``limit_s`` is cancelled. With ``profile``,
    runs have the CPU time of the stack's threads.
    """

    def __init__(self, on: Stage, case: Case, limit_s: float, *, profile: bool = False) -> None:
        self._on, self._case, self._limit_s, self._profile = on, case, limit_s, profile
        self._kafka = Kafka(bootstrap_servers=on.stack.bootstrap_servers)
        self._admin = AdminClient({"bootstrap.servers": on.stack.bootstrap_servers})
        self._filled: dict[int, Filled] = {}

    def run(self, name: str, peer: Peer, count: int) -> Run:
        """Run a program once, and delete its topics and files."""
        source = self._source(count)
        results = Results(replace(self._case.events, count=count), source.start_ms)
        try:
            with self._work(peer, source) as work, err.status(f"{self._case.name}: {name}, {count:,} events"):
                return self._measure(Run(self._case.name, name, count, None), peer, work, results)
        except SurecountError as error:
            err.print(error.message, markup=False, highlight=False, soft_wrap=True)
            return Run(self._case.name, name, count, None, wrong=error.message.splitlines()[0])

    def floor(self, count: int) -> Run:
        """Measure a Java consumer that only reads the events."""
        source = self._source(count)
        with err.status(f"{self._case.name}: {FLOOR}, {count:,} events"):
            seconds, cpu_s = read(self._kafka.bootstrap_servers, source.topic, source.records)
        return Run(self._case.name, FLOOR, count, seconds, cpu_s)

    def clear(self) -> None:
        """Delete the topics with events."""
        if self._filled:
            self._on.delete(filled.topic for filled in self._filled.values())
        self._filled.clear()

    def _source(self, count: int) -> Filled:
        if count not in self._filled:
            topic, events = f"{self._case.topic}-{uuid.uuid4().hex[:8]}", replace(self._case.events, count=count)
            with err.status(f"generating {count:,} events"):
                self._filled[count] = fill(self._kafka.bootstrap_servers, topic, PARTITIONS, events)
        return self._filled[count]

    @contextmanager
    def _work(self, peer: Peer, source: Filled) -> Iterator[Work]:
        results, events = f"results-{uuid.uuid4().hex[:8]}", self._case.events
        self._admin.create_topics([NewTopic(results, PARTITIONS, config=RESULTS_TOPIC)])[results].result(timeout=10)
        work = Work(
            self._kafka.bootstrap_servers, source.topic, results, self._on.folder / results, slots=self._case.slots,
            window_ms=events.window_ms, event_time=self._case.event_time, aggregates=events.aggregates,
            shape=events.shape,
        )  # fmt: skip
        work.folder.mkdir()
        try:
            yield work
        finally:
            there = Admin(self._kafka).metadata().topics
            self._on.delete([results, *(topic for topic in peer.leftovers(work) if topic in there)])
            shutil.rmtree(work.folder)

    def _measure(self, run: Run, peer: Peer, work: Work, results: Results) -> Run:
        pids = list(peer.cluster())
        profile = Profile(peer.host if isinstance(peer, FlinkPeer) else self._on) if self._profile else None
        output = _Output(self._kafka, peer, work, results)
        # A job does part of its work before its start returns, so sampling begins first. It ends before the job stops.
        with ExitStack() as stopping, Usage(lambda: pids) as usage:
            running = peer.start(work)
            stopping.callback(running.stop)
            pids.extend(running.processes())
            began = running.began()
            self._wait(running, began, lambda: sum(output.ends(committed=False).values()) >= results.expected)
            if profile:
                profile.sample()
            self._wait(running, began, lambda: output.is_complete(running))
        # Results that came twice may follow the last missing one.
        output.read()
        if wrong := results.wrong():
            return replace(run, wrong=f"{wrong} after {self._limit_s:g} s" if results.missing else wrong)
        return replace(
            run, seconds=output.written - began, cpu_s=usage.cpu_between(began, output.written),
            peak_bytes=usage.peak_bytes, rounded=results.rounded, threads=profile.groups() if profile else {},
        )  # fmt: skip

    def _wait(self, running: Running, began: float, condition: Callable[[], bool]) -> None:
        """Wait for a condition, up to the time limit. Raises SurecountError if the program fails."""
        checked = time.time()
        while not condition() and time.time() - began < self._limit_s:
            if time.time() - checked > _CHECK_S:
                running.check()
                checked = time.time()
            time.sleep(_POLL_S)


class _Output:
    """The results topic of a run. ``written`` is the time of the last result that was read, in seconds since 1970.

    Until all results are written, only offsets are queried, since reading would take CPU time from the program.
    """

    def __init__(self, kafka: Kafka, peer: Peer, work: Work, results: Results) -> None:
        self._kafka, self._admin, self._peer, self._results = kafka, Admin(kafka), peer, results
        self._positions: dict[TopicPartition, int] = {(work.results, p): 0 for p in range(PARTITIONS)}
        self.written = 0.0

    def ends(self, *, committed: bool) -> dict[TopicPartition, int]:
        """Return the end offset of each partition."""
        partitions = [ClientPartition(*partition) for partition in self._positions]
        return self._admin.offsets(partitions, OffsetSpec.latest(), committed=committed)  # type: ignore[no-untyped-call]

    def is_complete(self, running: Running) -> bool:
        """Read the committed results, and return whether none is missing. If one is, ask the program to commit."""
        self.read()
        if self._results.missing and self.ends(committed=False) != self.ends(committed=True):
            running.commit()
        return not self._results.missing

    def read(self) -> None:
        """Read the results that were committed since the last call."""
        ends = self.ends(committed=True)
        ranges = {partition: (first, ends[partition]) for partition, first in self._positions.items()}
        if all(first == end for first, end in ranges.values()):
            return
        with TopicReader(self._kafka, ranges, spread_ms=1 << 60, timeout_s=60) as reader:
            while not reader.done:
                for message in (message for found in reader.poll() for message in found.messages):
                    if self._results.add(*self._peer.parse(message.value() or b"")):
                        self.written = max(self.written, message.timestamp()[1] / 1000)
        self._positions.update(ends)
