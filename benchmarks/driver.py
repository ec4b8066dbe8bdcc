"""Run a program on given work, measure it from outside, and check its results."""

from __future__ import annotations

import re
import shutil
import time
import uuid
from collections.abc import Mapping
from contextlib import ExitStack
from dataclasses import dataclass, replace

from confluent_kafka import TopicPartition as ClientPartition
from confluent_kafka.admin import AdminClient, OffsetSpec  # type: ignore[attr-defined]
from confluent_kafka.cimpl import NewTopic

from benchmarks.events import RESULTS_TOPIC, Events, Results, fill
from benchmarks.peers.peer import Peer, Running
from benchmarks.peers.work import Work
from benchmarks.sampling import Usage, own_cpu_s
from benchmarks.stage import PARTITIONS, Stage
from surecount.cli.console import err
from surecount.config import Kafka
from surecount.errors import SurecountError
from surecount.kafka.admin import Admin
from surecount.kafka.partition import TopicPartition
from surecount.kafka.reader import TopicReader

_POLL_S = 0.1
_CHECK_S = 1.0


@dataclass(frozen=True)
class Case:
    """A workload, and the numbers of events to run it with.

    A program runs the ``sizes`` from the smallest, as long as the next one is likely to finish within the time limit.
    Its figures come from the last two.
    """

    name: str
    events: Events
    sizes: tuple[int, ...]
    slots: int = 1
    event_time: str = "field"
    partitions: int = PARTITIONS

    @property
    def topic(self) -> str:
        """The prefix of the topics with its events."""
        return f"events-{re.sub('[^A-Za-z0-9._-]', '-', self.name)}"

    @property
    def needs(self) -> set[str]:
        """What a program has to support, in terms of :class:`About`."""
        varied = {"slots": self.slots > 1, "event_time": self.event_time != "field"}
        return {name for name, is_so in {**varied, "aggregates": self.events.aggregates > 1}.items() if is_so}


@dataclass(frozen=True)
class Run:
    """The measurements of a run.

    - ``elapsed_s``: seconds from the start until the last result was readable.
    - ``written_s``: the same until it was written, by the broker's timestamps. A transaction may hide it until a
      checkpoint.
    - ``cpu_s``, ``peak_bytes``: CPU seconds and peak memory of all its processes. The CPU seconds include the
      client that submits a job.
    - ``wrong``: errors in its results. Then there are no times.
    - ``started_s``: seconds until all tasks of a Flink job ran; about 0 for other programs.
    """

    case: str
    peer: str
    count: int
    elapsed_s: float | None
    written_s: float | None
    cpu_s: float
    peak_bytes: int
    wrong: str
    started_s: float = 0.0

    def line(self) -> str:
        """Return a line of text."""
        took = self.wrong if self.elapsed_s is None else f"{self.elapsed_s:.1f} s, written after {self.written_s:.1f} s"
        return (
            f"{self.case} {self.peer} {self.count:,}: {took}; {self.cpu_s:.1f} CPU s, {self.peak_bytes / 1e6:,.0f} MB"
        )


class Driver:
    """Runs programs on one case.

    It creates the topics with events once. A run that takes longer than ``limit_s`` is cancelled.
    """

    def __init__(self, on: Stage, case: Case, limit_s: float) -> None:
        self._on, self._case, self.limit_s = on, case, limit_s
        self._kafka = Kafka(bootstrap_servers=on.stack.bootstrap_servers)
        self._admin = AdminClient({"bootstrap.servers": on.stack.bootstrap_servers})
        self._filled: dict[tuple[int, bool], tuple[str, int]] = {}

    def run(self, name: str, peer: Peer, count: int) -> Run:
        """Run a program once, and delete its topics and files."""
        events = replace(self._case.events, count=count)
        source, start_ms = self._source(events, sentinel_per_key=peer.sentinel_per_key)
        results = f"results-{uuid.uuid4().hex[:8]}"
        self._admin.create_topics([NewTopic(results, PARTITIONS, config=RESULTS_TOPIC)])[results].result(timeout=10)
        folder = self._on.folder / results
        folder.mkdir()
        work = Work(
            self._kafka.bootstrap_servers, source, results, folder, slots=self._case.slots, window_ms=events.window_ms,
            event_time=self._case.event_time, aggregates=events.aggregates,
        )  # fmt: skip
        try:
            with err.status(f"{self._case.name}: {name}, {count:,} events"):
                return self._measure(name, peer, work, Results(events, start_ms), count)
        except SurecountError as error:
            return Run(self._case.name, name, count, None, None, 0.0, 0, error.message.splitlines()[0])
        finally:
            there = Admin(self._kafka).metadata().topics
            self._on.delete([results, *(topic for topic in peer.leftovers(work) if topic in there)])
            shutil.rmtree(folder)

    def _source(self, events: Events, *, sentinel_per_key: bool) -> tuple[str, int]:
        wanted = events.count, sentinel_per_key
        if wanted not in self._filled:
            topic = f"{self._case.topic}-{events.count}{'-each' if sentinel_per_key else ''}"
            with err.status(f"generating {events.count:,} events"):
                servers = self._kafka.bootstrap_servers
                start_ms = fill(servers, topic, self._case.partitions, events, sentinel_per_key=sentinel_per_key)
            self._filled[wanted] = topic, start_ms
        return self._filled[wanted]

    def _measure(self, name: str, peer: Peer, work: Work, results: Results, count: int) -> Run:
        pids = list(peer.cluster())
        # A job does part of its work before its start returns, so sampling begins first. It ends before the job stops.
        with ExitStack() as stopping, Usage(lambda: pids) as usage:
            began, before_s = time.monotonic(), own_cpu_s()
            running = peer.start(work)
            stopping.callback(running.stop)
            started_s, client_s = time.monotonic() - began, own_cpu_s() - before_s
            pids.extend(running.processes())
            readable_s, written_s, wrong = self._watch(peer, running, work, results, began)
        times: tuple[float | None, float | None] = (None, None) if wrong else (readable_s, written_s)
        return Run(self._case.name, name, count, *times, usage.cpu_s + client_s, usage.peak_bytes, wrong, started_s)

    def _watch(
        self, peer: Peer, running: Running, work: Work, results: Results, began: float
    ) -> tuple[float, float, str]:
        """Wait until all results are readable.

        Returns the seconds until the last one was readable, the seconds until it was written, and errors in the
        results.

        During the run, only offsets are queried, since reading results would take CPU time from the program.
        """
        topic_partitions = [ClientPartition(work.results, partition) for partition in range(PARTITIONS)]
        admin = Admin(self._kafka)
        seen: list[tuple[float, dict[TopicPartition, int]]] = []
        needed: dict[TopicPartition, tuple[int, int]] = {}
        read: dict[TopicPartition, int] = dict.fromkeys(((work.results, p) for p in range(PARTITIONS)), 0)
        checked = changed = began
        stable_s = work.checkpoint_ms / 1000 + 1
        while True:
            now = time.monotonic()
            stable = admin.offsets(topic_partitions, OffsetSpec.latest(), committed=True)  # type: ignore[no-untyped-call]
            if not seen or seen[-1][1] != stable:
                seen.append((now, stable))
                changed = now
            timed_out = now - began > self.limit_s
            enough = sum(stable.values()) - sum(read.values()) >= results.missing and now - changed > stable_s
            if timed_out or enough:
                self._read(peer, read, stable, results, needed)
                if not results.missing or timed_out:
                    break
            if now - checked > _CHECK_S:
                running.check()
                checked = now
            time.sleep(_POLL_S)
        wrong = results.wrong()
        if results.missing:
            return 0.0, 0.0, f"{wrong} after {self.limit_s:g} s"
        at = next(
            at
            for at, stable in seen
            if all(stable[topic_partition] > offset for topic_partition, (offset, _) in needed.items())
        )
        written_ago_s = time.time() - max(written_ms for _, written_ms in needed.values()) / 1000
        return at - began, time.monotonic() - written_ago_s - began, wrong

    def _read(
        self,
        peer: Peer,
        read: dict[TopicPartition, int],
        stable: Mapping[TopicPartition, int],
        results: Results,
        needed: dict[TopicPartition, tuple[int, int]],
    ) -> None:
        """Read results after the offsets in ``read``.

        ``needed`` gets the last offset of a result that was missing, per partition, and its time in the broker, in ms
        since 1970.
        """
        ranges = {
            topic_partition: (first, stable[topic_partition])
            for topic_partition, first in read.items()
            if stable[topic_partition] > first
        }
        with TopicReader(self._kafka, ranges, spread_ms=1 << 60, timeout_s=60) as reader:
            while not reader.done:
                for found in reader.poll():
                    for message in found.messages:
                        missing = results.missing
                        results.add(*peer.parse(message.value() or b""))
                        if results.missing < missing:
                            needed[found.topic_partition] = message.offset() or 0, message.timestamp()[1]
        read.update(stable)
