"""Decide which windows may have lost records to Kafka's retention.

Such windows are compared on one side only; all others exactly. The event time of a deleted record is unknown, but it
has an upper limit:

- The record was appended before the first remaining record of its partition.
- Its event time is ahead of its append by at most ``message.timestamp.after.max.ms`` plus ``source.max_ahead``.

So the audit needs a time by which the deleted records had been appended or read:

- For outputs, it is the append time of the first remaining record (``LogAppendTime``).
- For input, it is the append time of an output that counts a later record. Or the run ledger tells when the job had
  read past the deleted records.

The result is a :class:`Reach`. See docs/guides/audit.md.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass, field
from typing import NamedTuple

from confluent_kafka import TIMESTAMP_LOG_APPEND_TIME, Message

from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.ranges import Ranges
from surecount.history.cuts.consistent_cut import Cut
from surecount.history.log import KafkaLog, Offsets, Reader
from surecount.history.versions import Moment
from surecount.model.config import Kafka
from surecount.model.spec import FOREVER, NEVER

MAX_CLOCK_SKEW_MS = 60_000
"""The largest expected difference between the clocks of brokers and of the machine that started a run."""

# How many of a partition's first records are looked up in outputs.
_SAMPLE_SIZE = 1_000


@dataclass(frozen=True)
class Evidence:
    """What limits the event times of deleted records.

    ``ahead_ms`` returns how far an event time may be ahead of its record's append; None if there is no limit. It asks
    Kafka, so it is called only if records are deleted. ``moments`` come from the run ledger.
    """

    ahead_ms: Callable[[], int | None] = lambda: None
    moments: Sequence[Moment] = ()

    def latest(self, at_ms: int) -> int:
        """The latest event time of records that had been appended at ``at_ms``."""
        if at_ms in (NEVER, FOREVER):
            return at_ms
        ahead_ms = self.ahead_ms()
        return FOREVER if ahead_ms is None else at_ms + ahead_ms + MAX_CLOCK_SKEW_MS


NO_EVIDENCE = Evidence()


class ReadTime(NamedTuple):
    """At ``at_ms`` the job had read all records of a partition before the offset ``begin``."""

    begin: int
    at_ms: int

    def before(self, begin: int) -> int:
        """When the job had read all records before ``begin``; ``FOREVER`` if that is unknown."""
        return self.at_ms if begin <= self.begin else FOREVER


UNKNOWN_READ_TIME = ReadTime(0, FOREVER)
NO_READ_TIMES: Mapping[TopicPartition, ReadTime] = {}


@dataclass(frozen=True)
class Reach:
    """The latest event times that deletions may concern, in ms since 1970. ``NEVER`` if nothing is deleted.

    - ``input``: windows that start at or before it may have lost input records.
    - ``outputs``: windows that end at or before it may have lost results or corrections.
    """

    input: int = NEVER
    outputs: int = NEVER


def trimmed(ranges: Mapping[TopicPartition, tuple[int, int]]) -> frozenset[TopicPartition]:
    """The partitions that have lost their beginning."""
    return frozenset(topic_partition for topic_partition, (begin, _) in ranges.items() if begin > 0)


@dataclass
class ReadTimeFinder:
    """Finds a time by which the deleted records of input partitions had been read.

    An output was appended after the job had read the records that it counts. So the first remaining records of a
    partition are looked up in the outputs of their windows. A window is the index of its aggregate and its start.
    """

    topic_partitions: Collection[TopicPartition]
    _windows: dict[TopicPartition, set[tuple[int, int]]] = field(default_factory=dict)
    _sampled: Counter[TopicPartition] = field(default_factory=Counter)
    _appended: dict[tuple[int, int], int] = field(default_factory=dict)

    def needs_more(self, topic_partition: TopicPartition) -> bool:
        """Whether more records of a partition are useful."""
        return topic_partition in self.topic_partitions and self._sampled[topic_partition] < _SAMPLE_SIZE

    def add_records(self, topic_partition: TopicPartition, count: int, windows: Iterable[tuple[int, int]]) -> None:
        """Add ``count`` records of a partition, and the windows in which they count."""
        self._sampled[topic_partition] += count
        self._windows.setdefault(topic_partition, set()).update(windows)

    def remove_windows(self, topic_partition: TopicPartition, windows: Iterable[tuple[int, int]]) -> None:
        """Do not rely on these windows, as one of their records is in no output."""
        self._windows.get(topic_partition, set()).difference_update(windows)

    def add_output(self, window: tuple[int, int], at_ms: int) -> None:
        """Add an output of a window, appended at ``at_ms``; ``FOREVER`` if that is unknown."""
        if self.topic_partitions:
            self._appended[window] = max(at_ms, self._appended.get(window, NEVER))

    def times(self, outputs_since: int) -> dict[TopicPartition, int]:
        """For each partition, a time by which its deleted records had been read.

        Outputs that were appended before ``outputs_since`` may be deleted.
        """
        found = {}
        for topic_partition in self.topic_partitions:
            # A record is in one of its window's outputs, and the newest of them had been appended by this time.
            known = [
                self._appended[window] for window in self._windows.get(topic_partition, ()) if window in self._appended
            ]
            found[topic_partition] = max(min(known, default=FOREVER), outputs_since)
        return found


def read_times(
    begin: Offsets, from_outputs: Mapping[TopicPartition, int], evidence: Evidence
) -> dict[TopicPartition, ReadTime]:
    """For each partition that has lost its beginning, when the job had read the deleted records.

    ``begin`` has the first remaining offsets, ``from_outputs`` the times that outputs prove. The run ledger may know
    earlier ones.
    """
    return {
        partition: ReadTime(first, passed_at(evidence.moments, partition, first, from_outputs.get(partition, FOREVER)))
        for partition, first in begin.items()
    }


def passed_at(moments: Iterable[Moment], partition: TopicPartition, offset: int, at_most_ms: int) -> int:
    """The earliest time by which the records of a partition before an offset are known to have been appended."""
    return min([at_most_ms, *(moment.at_ms for moment in moments if moment.offsets.get(partition, 0) >= offset)])


def expired_until(config: Mapping[str, str], began_ms: int, now_ms: int) -> int | None:
    """The Kafka timestamp up to which a topic's retention deletes records.

    None if it also deletes by size, or if a pipeline that began at ``began_ms`` is too young to have lost any.
    """
    kept_ms = int(config.get("retention.ms", -1))
    return (
        now_ms - kept_ms if config.get("retention.bytes", "-1") == "-1" and 0 <= kept_ms < now_ms - began_ms else None
    )


def first_timestamps(kafka: Kafka, ranges: Ranges) -> dict[TopicPartition, int]:
    """The Kafka timestamp of the first committed record of each range that has one."""
    with closing(KafkaLog(kafka)) as log:
        return {partition: first.timestamp()[1] for partition, (first, *_) in log.sample(ranges).items()}


def first_appended(cut: Cut, open_reader: Callable[[Ranges], Reader]) -> dict[str, int]:
    """For each output topic that has lost its beginning, a time by which the deleted records had been appended.

    Times are ms since 1970, from the first remaining record of each partition.
    """
    ranges = {topic_partition: cut.outputs[topic_partition] for topic_partition in trimmed(cut.outputs) - cut.skipped}
    # If nothing remains of a partition, only the time of the cut is known.
    found = dict.fromkeys(ranges, cut.at_ms)
    unseen = set(ranges)
    if ranges:
        with open_reader(ranges) as reader:
            while unseen and not reader.done:
                for run in reader.poll():
                    if run.topic_partition in unseen:
                        unseen.discard(run.topic_partition)
                        found[run.topic_partition] = appended_at(run.messages[0])
    return {
        topic: max(at for topic_partition, at in found.items() if topic_partition[0] == topic) for topic, _ in found
    }


def appended_at(message: Message) -> int:
    """When the broker appended a record (ms since 1970). ``FOREVER`` if the topic keeps producers' timestamps."""
    kind, at_ms = message.timestamp()
    return at_ms if kind == TIMESTAMP_LOG_APPEND_TIME else FOREVER
