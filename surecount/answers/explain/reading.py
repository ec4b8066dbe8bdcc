"""Look at the state of a pipeline's topics, and read chosen offsets of them with progress."""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from confluent_kafka import Message

from surecount._util import clock
from surecount.answers.explain.search import Interval, Intervals, Probe, merged, size, split, turns, within, without
from surecount.cluster.kafka.alignment import Run
from surecount.cluster.kafka.needles import Needle, Needles, sift
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.reader import offset_of
from surecount.cluster.kafka.sifter import Sifter
from surecount.errors import SurecountError
from surecount.fates.records.topics import Topics
from surecount.history.journal.entries import Cut, offsets
from surecount.history.journal.log import Journal
from surecount.history.journal.reading import read_journal
from surecount.history.kept import CommittedFates
from surecount.history.log import KafkaLog, Offsets
from surecount.model.config import Pipeline

_POLL_S = 0.1
_GATHERED = 4_000
_MOST_GATHERED = 16_000
"""Of all partitions together."""
_WORTH_A_PROCESS = 200_000
_WORTH_SHARING = 8_000
_WORTH_SENDING = 0.25
"""If a larger share of the records has a needle, to pass them between processes costs more than to read them."""
_PART = 500_000
"""At most so many offsets are sifted by the second process before it answers."""


class Gap(NamedTuple):
    """Kafka has deleted the offsets of a partition before ``end``."""

    topic: str
    partition: int
    end: int

    def __str__(self) -> str:
        return f"the offsets of {self.topic}-{self.partition} before {self.end}"


@dataclass(frozen=True)
class Moment:
    """The offsets of all topics, and the journal. The jobs have committed ``counted`` and ``ingested``."""

    topics: Topics
    journal: Journal
    bounds: Mapping[TopicPartition, Interval]
    counted: Offsets
    ingested: Offsets
    fates: CommittedFates | None = None

    def gap_in_list(self) -> Gap:
        """What is missing of the list of dropped records."""
        assert self.fates is not None
        return Gap(self.topics.pipeline.dropped_topic, 0, self.fates.list.bounds[0])

    def of(self, topics: Collection[str]) -> dict[TopicPartition, Interval]:
        """The bounds of some topics."""
        return {partition: bounds for partition, bounds in self.bounds.items() if partition[0] in topics}

    def whole(self, topics: Collection[str]) -> Intervals:
        """All offsets of some topics."""
        return {partition: [bounds] for partition, bounds in self.of(topics).items()}


class Reading:
    """Reads for one trail. With a ``cut``, the topics end there."""

    def __init__(
        self,
        pipeline: Pipeline,
        journal: Journal | None,
        cut: Cut | None,
        on_progress: Callable[[int, int], object] | None,
        log: KafkaLog | None,
    ) -> None:
        self._pipeline, self._journal, self.cut, self._on_progress = pipeline, journal, cut, on_progress
        self._done = self._planned = 0
        self._written = [*pipeline.topics.all, *([pipeline.dropped_topic] if pipeline.is_inline else [])]
        needed = [*pipeline.ingested_topics, *pipeline.aggregated_topics, *self._written]
        self.log = log or KafkaLog(pipeline.kafka, needed, self._report)
        self._sifter: Sifter | None = None

    def close(self) -> None:
        """End the second process, and close the clients."""
        if self._sifter is not None:
            self._sifter.close()
        self.log.close()

    def _report(self) -> None:
        if self._on_progress is not None:
            self._on_progress(self._done, self._planned)

    def look(self) -> Moment:
        """The present state. Jobs commit outputs first, so these are not older than the jobs' offsets."""
        counts = self.log.partitions()
        pipeline = self._pipeline.with_found(counts)
        topics = Topics(pipeline)
        if missing := [name for name in (*topics.inputs, *self._written) if name not in counts]:
            raise SurecountError(
                f"no such topic at {pipeline.kafka.bootstrap_servers}: {', '.join(missing)}",
                "`surecount deploy` creates the topics of a pipeline",
            )

        def partitions(names: Collection[str]) -> list[TopicPartition]:
            return [(name, number) for name in sorted(names) for number in range(counts.get(name, 0))]

        journal = self._journal or read_journal(pipeline, if_allowed=True)
        counted: Offsets
        ingested: Offsets
        if self.cut is not None:
            counted, ingested = offsets(self.cut.inputs), offsets(self.cut.raw)
        else:
            counted = self.log.committed(pipeline.aggregate_job.group_id, partitions(topics.inputs))
            ingested = self.log.committed(pipeline.ingest_job.group_id, partitions(topics.raw if topics.clean else ()))
        bounds = self.log.bounds(partitions({*topics.inputs, *topics.raw, *pipeline.topics.all}))
        if self.cut is not None:
            ends = {**ingested, **counted, **offsets(self.cut.outputs)}
            bounds = {
                one: (begin, end if one[0] == topics.rejects else max(begin, ends.get(one, 0)))
                for one, (begin, end) in bounds.items()
            }
        fates = CommittedFates(self.log, pipeline, counted) if pipeline.is_inline else None
        return Moment(topics, journal, bounds, counted, ingested, fates)

    def await_commits(self, now: Moment, topics: Collection[str], timeout_s: float) -> bool:
        """Wait for the end of the open transactions in some topics, which hide later records. Whether they ended."""
        listed = [(self._pipeline.dropped_topic, 0)] if now.fates else []
        ends, deadline = self.log.ends([*now.of(topics), *listed]), clock.monotonic() + timeout_s
        while any(stable < ends[partition] for partition, (_, stable) in self.log.bounds(ends).items()):
            if clock.monotonic() > deadline:
                return False
            self._report()
            clock.sleep(_POLL_S)
        return True

    def read(
        self,
        now: Moment,
        wanted: Intervals,
        take: Callable[[Run], object],
        done: Intervals | None = None,
        needles: Needles = None,
    ) -> None:
        """Pass on the records of some offsets. Those in ``done`` are left out, and the others are added to it.

        Records that have one of the ``needles`` are gathered first, since each call of ``take`` has a fixed cost.
        """
        gathered: dict[TopicPartition, list[Message]] = {}
        done = {} if done is None else done
        left = {one: without(within(some, now.bounds[one]), done.get(one, ())) for one, some in wanted.items()}
        self._planned += size(left)
        for run in self._runs(left, None) if needles is None else self._shared(left, needles):
            some = gathered.setdefault(run.topic_partition, [])
            some += run.messages
            if needles is None or len(some) >= _GATHERED:
                take(Run(run.topic_partition, gathered.pop(run.topic_partition)))
            elif sum(map(len, gathered.values())) >= _MOST_GATHERED:
                fullest = max(gathered, key=lambda partition: len(gathered[partition]))
                take(Run(fullest, gathered.pop(fullest)))
        for partition, messages in gathered.items():
            take(Run(partition, messages))
        for partition, intervals in left.items():
            done[partition] = merged([*done.get(partition, ()), *intervals])
        self._report()

    def expect(self, wanted: Intervals, needles: Needles) -> None:
        """Start a second process, if some offsets are so many that it would help to sift them."""
        if self._sifter is None and needles is not None and size(wanted) >= _WORTH_A_PROCESS:
            self._sifter = self.log.sifter()

    def _shared(self, wanted: Intervals, needles: frozenset[Needle]) -> Iterator[Run]:
        """Sift every other part in the second process. The records of a partition stay in order."""
        self.expect(wanted, needles)
        if (sifter := self._sifter) is None or size(wanted) < _WORTH_SHARING:
            yield from self._runs(wanted, needles)
            return
        parts = split(wanted, 2 * math.ceil(size(wanted) / _PART / 2))
        is_worth_it = True
        for own, other in zip(parts[::2], parts[1::2], strict=True):
            if is_worth_it:
                sifter.ask(turns(other), needles)
            yield from self._runs(own, needles)
            if not is_worth_it or (found := sifter.answer(self._report)) is None:
                yield from self._runs(other, needles)
            else:
                self._done += size(other)
                is_worth_it = sum(len(run.messages) for run in found) < size(other) * _WORTH_SENDING
                yield from found

    def _runs(self, wanted: Intervals, needles: Needles) -> Iterator[Run]:
        for ranges in turns(wanted):
            reached = {partition: begin for partition, (begin, _) in ranges.items()}
            for partition, messages in self.log.read(ranges):
                if passed := sift(messages, needles):
                    yield Run(partition, passed)
                after = offset_of(messages[-1]) + 1
                self._done += after - reached[partition]
                reached[partition] = after
            self._done += sum(end - reached[partition] for partition, (_, end) in ranges.items())

    def probe(self, now: Moment, clock: Callable[[Sequence[Message]], int | None]) -> Probe:
        """Make a probe that asks ``clock`` for the time of a sample."""

        def probe(places: Mapping[TopicPartition, int]) -> dict[TopicPartition, int | None]:
            samples = self.log.sample({one: (offset, now.bounds[one][1]) for one, offset in places.items()})
            return {one: clock(samples[one]) if one in samples else None for one in places}

        return probe
