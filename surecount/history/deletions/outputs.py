"""Find the windows of which Kafka may have deleted results, corrections or adjustments."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from confluent_kafka import Message

from surecount.config import Kafka, Pipeline
from surecount.engine.spec import DAY_MS
from surecount.flink.run_ledger import now_ms
from surecount.history.deletions.retention import MAX_CLOCK_SKEW_MS
from surecount.history.versions import History
from surecount.journal.entries import Cut, offsets
from surecount.journal.log import Journal
from surecount.kafka import topics
from surecount.kafka.admin import Admin
from surecount.kafka.partition import TopicPartition
from surecount.kafka.reader import TopicReader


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
    appended = dict.fromkeys(ranges, now)
    appended |= {at: first[0].timestamp()[1] for at, first in first_records(pipeline.kafka, ranges, 1)}
    for entry in journal.entries:
        seen = offsets(entry.cut.outputs)
        for at, (low, _) in ranges.items():
            if seen.get(at, 0) >= low and entry.cut.topic_ids.get(at[0]) == cut.topic_ids.get(at[0]):
                appended[at] = min(appended[at], entry.at)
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


def _expired(pipeline: Pipeline, history: History | None, now: int) -> dict[str, int]:
    """For the topics that may get no record for days, the time up to which retention has deleted their records.

    Their first remaining record tells little. Only a pipeline that is older than the retention can have lost any to it.
    """
    past = (history or {}).get(pipeline.aggregate_job.short_name)
    if past is None or not past.versions or (began := past.versions[0].started_ms) is None:
        return {}
    is_sparse = all(aggregate.windows.length_ms >= DAY_MS for aggregate in pipeline.aggregate)
    names = [pipeline.topics.corrections, *([pipeline.topics.results] if is_sparse else [])]
    return {
        topic: now - kept_ms
        for topic, config in Admin(pipeline.kafka).configs(names).items()
        if config.get("retention.bytes", "-1") == "-1"
        and DAY_MS <= (kept_ms := int(config["retention.ms"])) < now - began
    }


def first_records(
    kafka: Kafka, ranges: Mapping[TopicPartition, tuple[int, int]], most: int
) -> Iterator[tuple[TopicPartition, list[Message]]]:
    """Yield up to ``most`` committed records from the beginning of each range that has any."""
    step = max(most, 100)
    while ranges := {at: (begin, end) for at, (begin, end) in ranges.items() if begin < end}:
        found: dict[TopicPartition, list[Message]] = {}
        parts = {at: (begin, min(end, begin + step)) for at, (begin, end) in ranges.items()}
        with TopicReader(kafka, parts, spread_ms=0, timeout_s=60.0) as reader:
            while not reader.done:
                for run in reader.poll():
                    kept = found.setdefault(run.topic_partition, [])
                    kept += run.messages[: most - len(kept)]
        yield from found.items()
        ranges, step = {at: (parts[at][1], end) for at, (_, end) in ranges.items() if at not in found}, 10 * step
