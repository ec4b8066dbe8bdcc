"""Find a consistent cut: input and output offsets of the same checkpoint.

At a checkpoint the job first commits its transactions, then the offsets of its consumer group. So the group's offsets
and the last stable offsets (LSO) of the outputs describe one state, unless they are read between the two commits.
Or unless the open transaction of a command holds an LSO back, and hides what the job has committed since.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping
from contextlib import closing
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, NamedTuple

from confluent_kafka import TopicPartition as ClientPartition
from confluent_kafka.admin import OffsetSpec  # type: ignore[attr-defined]

from surecount import clock
from surecount.errors import SurecountError
from surecount.history.log import Bounds, Offsets, open_transactions
from surecount.journal.marks import entry_of
from surecount.kafka.admin import Admin, NoBrokerError
from surecount.kafka.consumer_groups import committed
from surecount.kafka.partition import TopicPartition, named
from surecount.kafka.patterns import with_matching
from surecount.kafka.reader import NoAnswerError, TopicReader, open_consumer, partition_of
from surecount.kafka.refusals import RefusedError
from surecount.waiting import wait_until

if TYPE_CHECKING:
    from surecount.config import Kafka
    from surecount.history.cuts.stages import Stage

_LATEST: OffsetSpec = OffsetSpec.latest()  # type: ignore[no-untyped-call]
_EARLIEST: OffsetSpec = OffsetSpec.earliest()  # type: ignore[no-untyped-call]
_READ_S = 15.0
_STABLE_S = 1.0
_UNCOMMITTED = {"isolation.level": "read_uncommitted", "max.partition.fetch.bytes": 16 << 10}


class Unread(NamedTuple):
    """Offsets of a partition that were deleted before the job had read them: from ``begin`` to before ``end``.

    ``rest`` is the number of offsets that remain after them.
    """

    begin: int
    end: int
    rest: int


@dataclass(frozen=True)
class Sample:
    """The offsets of a job at about one moment. ``committed`` has only partitions for which the group has an offset."""

    committed: Offsets
    sources: Bounds
    outputs: Bounds

    def read_through(self) -> Offsets:
        """For each source partition, the offset up to which the group has read: at least the log start offset."""
        return {
            topic_partition: max(begin, self.committed.get(topic_partition, begin))
            for topic_partition, begin in self.sources.begin.items()
        }

    def unread(self) -> Mapping[TopicPartition, Unread]:
        """The offsets that were deleted before the group had read them."""
        begin, end = self.sources.begin, self.sources.end
        behind = {
            topic_partition: at
            for topic_partition, at in sorted(self.committed.items())
            if at < begin.get(topic_partition, 0)
        }
        return {
            topic_partition: Unread(at, begin[topic_partition], end[topic_partition] - begin[topic_partition])
            for topic_partition, at in behind.items()
        }


@dataclass(frozen=True)
class Cut:
    """The offsets that an audit reads: the first of each partition, and the one after the last.

    - ``quiet``: no offset was moving, so another cut would be the same.
    - ``notes``: notes for people
    - ``unread``: source offsets that were deleted before the job had read them
    - ``at_ms``: the time of the cut, ms since 1970
    - ``has_group``: whether the job's consumer group has offsets; if not, the whole input is counted
    """

    sources: Mapping[TopicPartition, tuple[int, int]]
    outputs: Mapping[TopicPartition, tuple[int, int]]
    quiet: bool
    notes: tuple[str, ...]
    unread: Mapping[TopicPartition, Unread] = field(default_factory=dict)
    at_ms: int = field(default=0, compare=False)
    has_group: bool = True


def find_cut(stage: Stage, *, bounded: bool, timeout_s: float) -> Cut:
    """Wait up to ``timeout_s`` seconds for a consistent cut.

    Raises SurecountError if topics are missing, or if something stays pending; it says what.
    """

    def cut_of_all_topics() -> Cut | None:
        sources = _sources(stage)
        job = _Job(replace(stage, sources=sources))
        cut = _bounded_cut(job, timeout_s) if bounded else _running_cut(job, stage, timeout_s)
        # The outputs may have records of a topic that was created meanwhile.
        return cut if _sources(stage) == sources else None

    found = wait_until(cut_of_all_topics, timeout_s, f"a moment without new topics that match {stage.pattern}")
    assert found is not None
    return found


def bounds_of(kafka: Kafka, topics: Iterable[str]) -> Bounds:
    """The offsets of some topics. Raises SurecountError if one is missing."""
    return _Topics(kafka, topics).bounds()


def _sources(stage: Stage) -> list[str]:
    try:
        sources = with_matching(stage.source_kafka, stage.sources, stage.pattern)
    except NoBrokerError as error:
        raise NoAnswerError(error.message) from error
    if not sources:
        raise SurecountError(f"no topic at {stage.source_kafka.bootstrap_servers} matches {stage.pattern}")
    return sources


def _bounded_cut(job: _Job, timeout_s: float) -> Cut:
    """Cut at the present end of the input, once all transactions are committed or aborted."""
    first = job.sample()
    latest = [first]

    def pending() -> list[str]:
        return [*latest[0].outputs.undecided(), *open_transactions(latest[0].sources.stable, first.sources.end)]

    def decided() -> bool:
        latest[0] = job.sample()
        return not pending()

    what = "all transactions on input and output topics to be committed or aborted"
    wait_until(decided, timeout_s, what, seen=lambda: "; ".join(pending()))
    # A finished bounded run may have read more than its group has committed.
    return replace(_cut(latest[0], first.sources.end, quiet=True, notes=[]), unread={})


def _running_cut(job: _Job, stage: Stage, timeout_s: float) -> Cut:
    first = job.sample()
    samples: list[Sample] = []
    unchanged_since = clock.monotonic()
    # The offsets of a job with a checkpoint every second never stay the same for a whole second.
    poll_s = min(_STABLE_S, max(0.1, stage.checkpoint_ms / 3_000))

    # Deleted offsets may have been read since the last checkpoint. The next one will tell.
    patience_s = min(2 * stage.checkpoint_ms / 1_000 + 1, timeout_s / 2)

    def settle() -> Cut | None:
        nonlocal unchanged_since
        now = job.sample()
        samples.append(now)
        last = samples[-2] if len(samples) > 1 else None
        if last is None or (now.committed, now.outputs.stable) != (last.committed, last.outputs.stable):
            unchanged_since = clock.monotonic()
            return None
        if now.unread():
            # The offsets no longer move: the job is not running, or has nothing to read.
            is_stopped = clock.monotonic() - unchanged_since > patience_s and not now.outputs.undecided()
            return _cut(now, now.read_through(), quiet=True, notes=[]) if is_stopped else None
        if not now.committed:
            # Without offsets and outputs, the job has not completed its first checkpoint yet.
            if now.outputs.undecided() or (now.outputs.empty() and not now.sources.empty()):
                return None
            note = f"group {stage.group} has no offsets: the whole input is counted"
            return replace(_cut(now, now.sources.stable, quiet=False, notes=[note]), has_group=False)
        if now.sources.end != first.sources.end:
            return None if job.is_held(now) else _cut(now, now.read_through(), quiet=False, notes=[])
        if now.sources.end != last.sources.end or now.outputs.undecided() or job.lag(now):
            return None
        return _cut(now, now.read_through(), quiet=True, notes=[])

    def seen() -> str:
        now = samples[-1]
        if not now.committed and now.outputs.empty():
            return "no offsets and no outputs: the job has not completed a checkpoint; see `surecount status`"
        gone = [f"{t}-{p}: offsets {u.begin} to {u.end - 1} were deleted unread" for (t, p), u in now.unread().items()]
        return "; ".join([*gone, *now.outputs.undecided(), *job.lag(now)]) or "offsets keep moving"

    what = f"the offsets of group {stage.group} and its outputs to stop moving"
    found = wait_until(settle, timeout_s, what, poll_s, seen=seen)
    assert found is not None
    return found


def _cut(sample: Sample, source_end: Offsets, *, quiet: bool, notes: list[str]) -> Cut:
    begin = sample.sources.begin
    notes = [*notes, *_deleted({**begin, **sample.outputs.begin})]
    for topic_partition, end in sorted(source_end.items()):
        if end > sample.sources.end[topic_partition]:
            raise SurecountError(
                f"{named(topic_partition)} was read up to offset {end} and ends at "
                f"{sample.sources.end[topic_partition]}",
                "the topic was recreated, or lost records: its pipeline has to begin from nothing, too",
                exit_code=1,
            )
    return Cut(
        {
            topic_partition: (begin[topic_partition], max(end, begin[topic_partition]))
            for topic_partition, end in source_end.items()
        },
        {
            topic_partition: (sample.outputs.begin[topic_partition], end)
            for topic_partition, end in sample.outputs.stable.items()
        },
        quiet,
        tuple(notes),
        sample.unread(),
        clock.now_ms(),
    )


def _deleted(begin: Offsets) -> list[str]:
    """One note for each topic that has lost its beginning."""
    topics: dict[str, list[str]] = defaultdict(list)
    for (topic, partition), first in sorted(begin.items()):
        if first > 0:
            topics[topic].append(f"{first:,} in partition {partition}")
    return [f"{topic} begins at offset {', '.join(at)}: earlier records are deleted" for topic, at in topics.items()]


class _Job:
    """Asks Kafka for the offsets of a job's consumer group and topics."""

    def __init__(self, stage: Stage) -> None:
        self._group = stage.group
        self._kafka = stage.source_kafka
        self._output_kafka, self._adjusted = stage.output_kafka, stage.adjusted
        self._sources = _Topics(stage.source_kafka, stage.sources)
        self._outputs = _Topics(stage.output_kafka, stage.outputs)
        # (partition, from, to) → whether the range has no record. Each range is read once.
        self._only_markers: dict[tuple[TopicPartition, int, int], bool] = {}

    def sample(self) -> Sample:
        """Get all offsets, those of the group first."""
        return Sample(self._sources.committed(self._group), self._sources.bounds(), self._outputs.bounds())

    def is_held(self, sample: Sample) -> bool:
        """Whether the transaction of a command was the oldest open one in a partition of the outputs."""
        stable, end = sample.outputs.stable, sample.outputs.end
        undecided = {one: at for one, at in stable.items() if one[0] == self._adjusted and at < end[one]}
        return bool(undecided) and held_by_commands(self._output_kafka, undecided, _READ_S)

    def lag(self, sample: Sample) -> list[str]:
        """The source partitions that the group has not read to the end, for people."""
        lags = sample.sources.undecided()
        for topic_partition, offset in sample.read_through().items():
            end = sample.sources.stable[topic_partition]
            if offset < end and not self._holds_no_record(topic_partition, offset, end):
                lags.append(f"{named(topic_partition)} is read up to {offset} of {end}: lag {end - offset}")
        return lags

    def _holds_no_record(self, topic_partition: TopicPartition, begin: int, end: int) -> bool:
        """Whether a range has only transaction markers and aborted records. The group's offset may stay before them."""
        asked = (topic_partition, begin, end)
        if asked not in self._only_markers:
            with TopicReader(self._kafka, {topic_partition: (begin, end)}, spread_ms=0, timeout_s=_READ_S) as reader:
                found = False
                while not (reader.done or found):
                    found = bool(reader.poll())
                self._only_markers[asked] = not found
        return self._only_markers[asked]


class _Topics:
    """Asks Kafka for the offsets of topics on one cluster."""

    def __init__(self, kafka: Kafka, topics: Iterable[str]) -> None:
        self._kafka, self._admin = kafka, Admin(kafka)
        self._topic_partitions = self._partitions(topics)

    def _partitions(self, topics: Iterable[str]) -> list[TopicPartition]:
        topics = list(topics)
        try:
            known = self._admin.metadata(topics).topics
        except NoBrokerError as error:
            raise NoAnswerError(error.message) from error
        if missing := [topic for topic in topics if topic not in known]:
            raise SurecountError(
                f"there is no topic {', '.join(missing)} at {self._kafka.bootstrap_servers}",
                "create the source topics and submit the pipeline first: its jobs create the topics that they write",
            )
        return [(topic, partition) for topic in topics for partition in sorted(known[topic].partitions)]

    def bounds(self) -> Bounds:
        return Bounds(
            stable=self._offsets(_LATEST, committed=True), end=self._offsets(_LATEST), begin=self._offsets(_EARLIEST)
        )

    def committed(self, group: str) -> Offsets:
        """The offsets that a consumer group has committed."""
        try:
            return committed(self._kafka, group, self._topic_partitions)
        except RefusedError:
            raise
        except SurecountError as error:
            raise NoAnswerError(f"Kafka at {self._kafka.bootstrap_servers}: {error.message}") from error

    def _offsets(self, which: OffsetSpec, *, committed: bool = False) -> Offsets:
        partitions = [ClientPartition(*topic_partition) for topic_partition in self._topic_partitions]
        try:
            return self._admin.offsets(partitions, which, committed=committed)
        except RefusedError:
            raise
        except SurecountError as error:  # a broker that has just started may not know a topic yet
            raise NoAnswerError(error.message) from error


def held_by_commands(kafka: Kafka, stable: Mapping[TopicPartition, int], timeout_s: float) -> bool:
    """Whether one of the records at these last stable offsets is an adjustment, or cannot be read in time.

    The record at such an offset is the first one of the oldest open transaction.
    """
    unseen, deadline = set(stable), clock.monotonic() + timeout_s
    with closing(open_consumer(kafka, **_UNCOMMITTED)) as consumer:
        consumer.assign([ClientPartition(*topic_partition, offset) for topic_partition, offset in stable.items()])
        while unseen and clock.monotonic() < deadline:
            if (message := consumer.poll(0.1)) is None or message.topic() is None:
                continue
            if (topic_partition := (message.topic() or "", partition_of(message))) in unseen:
                if not message.error() and entry_of(message.value()) is not None:
                    return True
                unseen.discard(topic_partition)
                consumer.pause([ClientPartition(*topic_partition)])
    return bool(unseen)
