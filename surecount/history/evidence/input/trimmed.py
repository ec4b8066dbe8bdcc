"""Find the windows of which Kafka may have deleted raw records.

The event times of deleted records are unknown. There are two limits for them:

- *Likely:* they are not much later than the Kafka timestamp of the first record that remains. Earlier windows are
  refused. That record may be of a backfill, though, with an old timestamp.
- *Certain:* a time by which they had been appended, plus how far an event time may be ahead of that. Up to there, a
  recount may add to what was counted, but take nothing away, and a rebuild proves nothing.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from surecount._util import clock
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.partition import TopicPartition, named
from surecount.cluster.kafka.topic_rules import AHEAD_MS
from surecount.history.deletions.event_time_limits import timestamps_ahead_ms
from surecount.history.deletions.retention import MAX_CLOCK_SKEW_MS, expired_until, first_timestamps, passed_at
from surecount.history.evidence.input.gaps import Gap
from surecount.history.journal.entries import Cut, offsets
from surecount.history.journal.log import Journal
from surecount.history.log import Offsets
from surecount.history.versions import Moment
from surecount.model.config import Kafka, Pipeline
from surecount.model.spec import DAY_MS, MAX_EVENT_TIME_MS, MIN_KAFKA_MS

_VALID = range(MIN_KAFKA_MS, MAX_EVENT_TIME_MS + 1)
"""Kafka timestamps that can be times in ms."""


@dataclass(frozen=True)
class Trimmed:
    """A partition that has lost its beginning. All times are in ms since 1970.

    - ``first``: the Kafka timestamp of its first record, if it has one that is valid.
    - ``read``: by then the deleted records had been appended.
    - ``expired``: retention deletes records up to this Kafka timestamp, if the pipeline is old enough to have any.
    """

    first: int | None
    read: int
    expired: int | None = None
    is_append_time: bool = False

    def limits(self, max_ahead: int, disorder: int, ahead_of_append: int | None) -> tuple[int, int]:
        """The likely and the certain limit of the event times of its deleted records."""
        certain = MAX_EVENT_TIME_MS if ahead_of_append is None else self.read + ahead_of_append + MAX_CLOCK_SKEW_MS
        if self.is_append_time and self.first is not None:
            certain = min(certain, self.first + max_ahead + MAX_CLOCK_SKEW_MS)
        # Retention explains what is missing, unless the first record is far younger than it would leave.
        if self.expired is not None and (self.first is None or self.first <= self.expired + DAY_MS):
            certain = min(certain, max(self.expired, self.first or 0) + max_ahead + MAX_CLOCK_SKEW_MS)
        likely = self.read + AHEAD_MS if self.first is None else self.first + disorder
        return min(likely + max_ahead, certain), certain

    def latest_timestamp(self, ahead_of_append: int | None) -> int:
        """The likely limit of the Kafka timestamps of its deleted records."""
        likely, certain = self.limits(max_ahead=0, disorder=0, ahead_of_append=ahead_of_append)
        return min(max(likely, self.expired or 0), certain)

    def rebuilt_limit(self, max_ahead: int, ahead_of_append: int | None) -> int:
        """The limit for a rebuild. It also compares its counts with earlier ones, and so can assume more.

        A topic without a limit for its timestamps is taken to have the usual one. Where retention deletes, a first
        record that is far younger than it would leave is taken to follow a silence.
        """
        assumed = AHEAD_MS + max_ahead if ahead_of_append is None else ahead_of_append
        _, certain = self.limits(max_ahead, 0, assumed)
        if self.expired is None:
            return certain
        return min(certain, max(self.expired, self.first or 0) + max_ahead + MAX_CLOCK_SKEW_MS)


def raw_ends(pipeline: Pipeline, cut: Cut) -> dict[TopicPartition, int]:
    """Up to where a recount reads the raw topics, and with inline deduplication the replay topic."""
    ends = offsets(cut.raw if pipeline.has_ingest else cut.inputs)
    return {at: end for at, end in ends.items() if not (pipeline.has_ingest and at[0] == pipeline.topics.replay)}


def gap_of(partition: TopicPartition, low: int, until: int) -> Gap:
    """The gap of a partition that begins at the offset ``low``."""
    why = f"Kafka has deleted the records of {named(partition)} before offset {low:,}"
    return Gap(until, why, where=f"{named(partition)}@{low}")


def deleted_until(
    pipeline: Pipeline, lows: Offsets, journal: Journal, topic_ids: Mapping[str, str]
) -> dict[TopicPartition, tuple[int, int]]:
    """The likely and the certain limit of the Kafka timestamps that each partition has lost.

    It needs no run ledger. So the pipeline is taken to be older than its retention.
    """
    if not any(lows.values()):
        return {}
    configs = Admin(pipeline.kafka).configs({topic for topic, _ in lows})
    seen = [*_journal_moments(pipeline, journal, topic_ids)]
    found = {}
    for at, one in trimmed(pipeline.kafka, lows, configs, seen, began_ms={}).items():
        ahead_of_append = timestamps_ahead_ms([configs[at[0]]])
        _, certain = one.limits(max_ahead=0, disorder=0, ahead_of_append=ahead_of_append)
        found[at] = one.latest_timestamp(ahead_of_append), certain
    return found


def _journal_moments(pipeline: Pipeline, journal: Journal, topic_ids: Mapping[str, str]) -> Iterator[Moment]:
    for entry in journal.with_cuts:
        if entry.cut.topic_ids == topic_ids:
            yield Moment(entry.at, raw_ends(pipeline, entry.cut))


def trimmed(
    kafka: Kafka,
    lows: Offsets,
    configs: Mapping[str, Mapping[str, str]],
    seen: Sequence[Moment],
    began_ms: Mapping[TopicPartition, int],
) -> dict[TopicPartition, Trimmed]:
    """Describe the partitions whose first offsets, the ``lows``, are above 0. Raises SurecountError.

    ``began_ms`` is since when the deleted records of each were produced; by default since ever.
    """
    ranges = topics.offsets(kafka, {topic for (topic, _), low in lows.items() if low})
    ranges = {at: both for at, both in ranges.items() if lows.get(at)}
    firsts, now = first_timestamps(kafka, ranges), clock.now_ms()
    return {
        at: Trimmed(
            firsts[at] if firsts.get(at, -1) in _VALID else None,
            passed_at(seen, at, lows[at], now),
            # A first record with an invalid timestamp does not make a partition an empty one.
            expired_until(configs[at[0]], began_ms.get(at, 0), now) if firsts.get(at, now) in _VALID else None,
            configs[at[0]].get("message.timestamp.type") == "LogAppendTime",
        )
        for at in ranges
    }
