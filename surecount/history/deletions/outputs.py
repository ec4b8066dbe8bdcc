"""Find the windows of which Kafka may have deleted results, corrections or adjustments."""

from __future__ import annotations

from dataclasses import dataclass

from surecount.config import Pipeline
from surecount.engine.spec import DAY_MS
from surecount.flink.run_ledger import now_ms
from surecount.history.deletions.retention import MAX_CLOCK_SKEW_MS, expired_until, first_timestamps, passed_at
from surecount.history.log import Offsets
from surecount.history.versions import History, Moment
from surecount.journal.entries import Cut, offsets
from surecount.journal.log import Journal
from surecount.kafka import topics
from surecount.kafka.admin import Admin
from surecount.kafka.partition import TopicPartition


@dataclass(frozen=True)
class DeletedOutputs:
    """What deletions in ``partitions`` may concern.

    - ``until``: the windows that end by then. With ``is_early``, those that start by then: the job has ended, and so
      has written windows before their end.
    - ``voided``: the windows with these event times. A void may have adjusted them while they were open.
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
    names = pipeline.topics.results, pipeline.topics.corrections
    ends = offsets(cut.outputs)
    ranges = {at: both for at, both in topics.offsets(pipeline.kafka, names).items() if both[0] and ends.get(at)}
    if not ranges:
        return DeletedOutputs()
    now = now_ms()
    # Deleted outputs were appended before the first that remains, and before each cut that is past them.
    firsts = first_timestamps(pipeline.kafka, ranges)
    seen = [Moment(entry.at, _in_same_topics(entry.cut, cut)) for entry in journal.entries]
    appended = {at: passed_at(seen, at, low, firsts.get(at, now)) for at, (low, _) in ranges.items()}
    expired = _expired(pipeline, history, now)
    until = max(min(at_ms, expired.get(topic, now)) for (topic, _), at_ms in appended.items()) + MAX_CLOCK_SKEW_MS
    voided = frozenset(
        taken.event_time
        for void in journal.voids
        if void.at <= until
        and any(at[0] == names[1] and offsets(void.cut.outputs).get(at, 0) < low for at, (low, _) in ranges.items())
        for taken in void.taken
    )
    return DeletedOutputs(tuple(sorted(ranges)), until, cut.closed_until > now + DAY_MS, voided)


def _in_same_topics(earlier: Cut, cut: Cut) -> Offsets:
    """The output offsets of an earlier cut, without topics that were recreated since."""
    same = {topic for topic in earlier.outputs if earlier.topic_ids.get(topic) == cut.topic_ids.get(topic)}
    return {at: end for at, end in offsets(earlier.outputs).items() if at[0] in same}


def _expired(pipeline: Pipeline, history: History | None, now: int) -> dict[str, int]:
    """For the topics that may get no record for days, the time up to which retention has deleted their records.

    Their first remaining record tells little. Only a pipeline that is older than the retention can have lost any to it.
    """
    past = (history or {}).get(pipeline.aggregate_job.short_name)
    if past is None or not past.versions or (began := past.versions[0].started_ms) is None:
        return {}
    is_sparse = all(aggregate.windows.length_ms >= DAY_MS for aggregate in pipeline.aggregate)
    names = [pipeline.topics.corrections, *([pipeline.topics.results] if is_sparse else [])]
    until = {topic: expired_until(config, began, now) for topic, config in Admin(pipeline.kafka).configs(names).items()}
    return {topic: at_ms for topic, at_ms in until.items() if at_ms is not None and at_ms <= now - DAY_MS}
