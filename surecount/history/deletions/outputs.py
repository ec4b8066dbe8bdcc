"""Find the windows of which Kafka may have deleted results, corrections or adjustments."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from contextlib import closing
from dataclasses import dataclass, replace

from surecount._util.clock import now_ms
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.ranges import Ranges
from surecount.history.deletions.retention import MAX_CLOCK_SKEW_MS, expired_until, passed_at
from surecount.history.journal.entries import Cut, Entry, Recount, Void, offsets
from surecount.history.journal.log import Journal
from surecount.history.log import KafkaLog, Offsets
from surecount.history.versions import NO_PAST, History, Moment
from surecount.model.config import Pipeline
from surecount.model.spec import DAY_MS


@dataclass(frozen=True)
class DeletedOutputs:
    """What deletions in ``partitions`` may concern.

    - ``until``: the windows that end by then. With ``is_early``, those that start by then: the job has ended, and so
      has written windows before their end.
    - ``voided``: the windows with these event times. An entry may have adjusted them while they were open.
    """

    partitions: tuple[TopicPartition, ...] = ()
    until: int = 0
    is_early: bool = False
    voided: frozenset[int] = frozenset()

    def is_whole(self, start: int, end: int) -> bool:
        """Whether Kafka has all outputs of a window."""
        is_old = (start if self.is_early else end) <= self.until
        return not (self.partitions and (is_old or any(start <= at < end for at in self.voided)))


def deleted_outputs(pipeline: Pipeline, cut: Cut, journal: Journal, history: History | None = None) -> DeletedOutputs:
    """Ask Kafka. Call it after the outputs are read. Raises SurecountError."""
    ends = offsets(cut.outputs)
    kept = topics.offsets(pipeline.kafka, (pipeline.topics.results, pipeline.topics.corrections))
    with closing(KafkaLog(pipeline.kafka)) as log:
        found = deleted_from(pipeline, log, {at: both for at, both in kept.items() if ends.get(at)}, journal, history)
    return replace(found, is_early=bool(found.partitions) and cut.closed_until > now_ms() + DAY_MS)


def deleted_from(
    pipeline: Pipeline, log: KafkaLog, kept: Ranges, journal: Journal, history: History | None = None
) -> DeletedOutputs:
    """What deletions may concern, if Kafka has ``kept`` these ranges of some of the output topics."""
    if not (ranges := {at: both for at, both in kept.items() if both[0]}):
        return DeletedOutputs()
    names, now = {topic for topic, _ in ranges}, now_ms()
    # Deleted outputs were appended before the first that remains, and before each cut that is past them.
    firsts = {at: first.timestamp()[1] for at, (first, *_) in log.sample(ranges).items()}
    ids = log.ids(names) if journal.own else {}
    seen = [Moment(entry.at, entry.cut.still_valid(entry.cut.outputs, ids)) for entry in journal.own]
    appended = {at: passed_at(seen, at, low, firsts.get(at, now)) for at, (low, _) in ranges.items()}
    began = [*(entry.at for entry in journal.own[:1]), *(ms - DAY_MS for ms in firsts.values())]
    expired = _expired(pipeline, log, names, _began_ms(history, min(began, default=now)), now)
    until = max(min(at_ms, expired.get(topic, now)) for (topic, _), at_ms in appended.items()) + MAX_CLOCK_SKEW_MS
    lows = {at: low for at, (low, _) in ranges.items() if at[0] == pipeline.topics.corrections}
    voided = voided_times((entry for entry in journal.own if entry.at <= until), lows)
    return DeletedOutputs(tuple(sorted(ranges)), until, voided=voided)


def voided_times(entries: Iterable[Entry], lows: Offsets) -> frozenset[int]:
    """Times in the windows that may have lost adjustments from before their end, if corrections begin at ``lows``."""
    times: set[int] = set()
    for entry in entries:
        if not any(offsets(entry.cut.outputs).get(at, 0) < low for at, low in lows.items()):
            continue
        if isinstance(entry, Void):
            times.update(taken.event_time for taken in entry.taken)
        elif isinstance(entry, Recount):
            times.update(entry.open_starts)
    return frozenset(times)


def _began_ms(history: History | None, otherwise: int) -> int:
    """When the pipeline began. Without the run ledger, its oldest traces tell."""
    versions = (history or {}).get("aggregate", NO_PAST).versions
    if not (versions and versions[0].is_recorded):
        return otherwise
    return now_ms() if versions[0].started_ms is None else versions[0].started_ms  # a recovery has copied the topics


def _expired(pipeline: Pipeline, log: KafkaLog, names: Collection[str], began: int, now: int) -> dict[str, int]:
    """For the topics that may get no record for days, the time up to which retention has deleted their records.

    Their first remaining record tells little. Only a pipeline that is older than the retention can have lost any to it.
    """
    is_sparse = all(aggregate.windows.length_ms >= DAY_MS for aggregate in pipeline.aggregate)
    sparse = [name for name in names if is_sparse or name != pipeline.topics.results]
    settings = log.settings(sparse) if sparse and began <= now - DAY_MS else {}
    until = {topic: expired_until(config, began, now) for topic, config in settings.items()}
    return {topic: at_ms for topic, at_ms in until.items() if at_ms is not None and at_ms <= now - DAY_MS}
