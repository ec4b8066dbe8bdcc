"""Find a consistent cut: input and output offsets of the same checkpoint.

At a checkpoint the job first commits its transactions, then the offsets of its consumer group. So the group's offsets
and the last stable offsets (LSO) of the outputs describe one state, unless they are read between the two commits.
Or unless the open transaction of a command holds an LSO back, and hides what the job has committed since.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, NamedTuple

from surecount._util import clock
from surecount._util.waiting import wait_until
from surecount.cluster.kafka.consumer_groups import committed
from surecount.cluster.kafka.partition import TopicPartition, named
from surecount.cluster.kafka.patterns import with_matching
from surecount.cluster.kafka.reader import NoAnswerError
from surecount.cluster.kafka.refusals import NoBrokerError, RefusedError
from surecount.errors import SurecountError
from surecount.history.journal.marks import entry_of
from surecount.history.log import KafkaLog, Offsets
from surecount.history.partitions import Bounds, Partitions, open_transactions
from surecount.model.config.generations import REBUILD

if TYPE_CHECKING:
    from surecount.history.cuts.stages import Stage
    from surecount.model.config import Kafka

_READ_S = 15.0
_STABLE_S = 1.0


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
    running: Offsets = field(default_factory=dict)

    @property
    def written(self) -> tuple[Offsets, ...]:
        """All that a checkpoint moves."""
        return self.committed, self.outputs.stable, self.running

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
    - ``skipped``: the partitions that begin later than in Kafka, since their earlier records are of no concern
    - ``running``: the ends of the running totals, if the stage has named their topic
    """

    sources: Mapping[TopicPartition, tuple[int, int]]
    outputs: Mapping[TopicPartition, tuple[int, int]]
    quiet: bool
    notes: tuple[str, ...]
    unread: Mapping[TopicPartition, Unread] = field(default_factory=dict)
    at_ms: int = field(default=0, compare=False)
    has_group: bool = True
    skipped: frozenset[TopicPartition] = frozenset()
    running: Offsets = field(default_factory=dict)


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
    if stage.dropped is not None:
        # The list of a checkpoint is written before the group's offsets, but may be committed after them.
        listed = _partitions(stage.output_kafka, [stage.dropped])
        with _as_no_answer():
            listed.await_stable(listed.ends(), timeout_s, "the list of dropped records to be committed")
    return found


def bounds_of(kafka: Kafka, topics: Iterable[str]) -> Bounds:
    """The offsets of some topics. Raises SurecountError if one is missing."""
    partitions = _partitions(kafka, topics)
    with _as_no_answer():
        return partitions.bounds()


def _sources(stage: Stage) -> list[str]:
    with _as_no_answer(errors=NoBrokerError):
        sources = with_matching(stage.source_kafka, stage.sources, stage.pattern)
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
        if last is None or now.written != last.written:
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
                f"the topic was recreated, or has lost records: {REBUILD}",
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
        running=sample.running,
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
        self._group, self._abandoned = stage.group, {stage.abandoned, *stage.retired}
        self._kafka = stage.source_kafka
        self._output_kafka, self._adjusted = stage.output_kafka, stage.adjusted
        self._sources = _partitions(stage.source_kafka, stage.sources)
        self._outputs = _partitions(stage.output_kafka, stage.outputs)
        self._running = _partitions(stage.output_kafka, [stage.running]) if stage.running else None

    def sample(self) -> Sample:
        """Get all offsets: those of running totals, which must not be ahead, then those of the group."""
        with _as_no_answer():
            running = self._running.stable() if self._running else {}
        with _as_no_answer(f"Kafka at {self._kafka.bootstrap_servers}: "):
            read = committed(self._kafka, self._group, self._sources.all)
        with _as_no_answer():
            return Sample(read, self._sources.bounds(), self._outputs.bounds(), running)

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
            is_behind = offset < end and topic_partition[0] not in self._abandoned
            if is_behind and self._sources.has_record(topic_partition, offset, end):
                lags.append(f"{named(topic_partition)} is read up to {offset} of {end}: lag {end - offset}")
        return lags


def _partitions(kafka: Kafka, topics: Iterable[str]) -> Partitions:
    with _as_no_answer(errors=NoBrokerError):
        return Partitions(kafka, topics)


@contextmanager
def _as_no_answer(where: str = "", errors: type[SurecountError] = SurecountError) -> Iterator[None]:
    """Take an error that is no refusal for an outage: a broker that has just started may not know a topic yet."""
    try:
        yield
    except RefusedError:
        raise
    except errors as error:
        raise NoAnswerError(where + error.message) from error


def held_by_commands(kafka: Kafka, stable: Mapping[TopicPartition, int], timeout_s: float) -> bool:
    """Whether one of the records at these last stable offsets is an adjustment, or cannot be read in time.

    The record at such an offset is the first one of the oldest open transaction.
    """
    log = KafkaLog(kafka, timeout_s=timeout_s, settings={"isolation.level": "read_uncommitted"})
    with closing(log), suppress(NoAnswerError):
        firsts = log.sample({partition: (offset, offset + 1) for partition, offset in stable.items()})
        return any(entry_of(first.value()) is not None for first, *_ in firsts.values())
    return True
