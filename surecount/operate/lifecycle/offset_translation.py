"""Translate offsets of a topic to offsets of its copy.

A restored or mirrored topic seldom has the same offsets: transaction markers take some, and a copy of a topic whose
beginning was deleted starts at 0. So an offset is found by its fingerprint: digests of the records before it.
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from hashlib import sha256
from typing import Any

from confluent_kafka import Message

from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.ranges import Ranges
from surecount.cluster.kafka.reader import offset_of, partition_of
from surecount.history.log import KafkaLog
from surecount.model.config import Kafka

DEPTH = 16
"""Number of records in a fingerprint."""

# How many offsets to read before an offset, and the factor for each further attempt: transaction markers and aborted
# records take offsets, too.
_SPAN = 64
_SPAN_GROWS = 16
_STALLED_S = 30.0


@dataclass(frozen=True)
class Fingerprint:
    """An offset, with digests of the records before it.

    ``offset`` is the one after the last committed record, or the first of the partition if there is none. ``before``
    are the digests of the last ``DEPTH`` records, oldest first.
    """

    topic: str
    partition: int
    offset: int
    before: tuple[str, ...]

    @property
    def repeats(self) -> bool:
        """Whether the records repeat, so that the same digests may precede a later offset, too."""
        return any(self.before[by:] == self.before[:-by] for by in range(1, len(self.before)))

    @property
    def topic_partition(self) -> TopicPartition:
        """Topic and partition."""
        return self.topic, self.partition

    def __str__(self) -> str:
        return f"{self.topic} partition {self.partition}, offset {self.offset}"


class Search:
    """Search the records of a partition for a fingerprint. Pure."""

    def __init__(self, fingerprint: Fingerprint, first: int) -> None:
        """``first`` is the first offset of the partition.

        It matches an empty fingerprint only if that was taken at offset 0, or at the same offset.
        """
        self._before = fingerprint.before
        self._last: deque[str] = deque(maxlen=len(fingerprint.before))
        self.records = 0
        self.found = [first] if not fingerprint.before and fingerprint.offset in (0, first) else []

    def add(self, offset: int, digest: str) -> None:
        """Add the next record of the partition."""
        self.records += 1
        self._last.append(digest)
        if self._before and self._last[-1] == self._before[-1] and tuple(self._last) == self._before:
            self.found.append(offset + 1)


@dataclass(frozen=True)
class Translation:
    """The offsets ``at`` which a fingerprint was found: none if the records are missing, several if they repeat.

    ``first`` is the first offset of the partition. ``records`` is the number of its records, ``after`` the number after
    the match. Either is 0 if it was not counted.
    """

    at: tuple[int, ...]
    first: int
    records: int = 0
    after: int = 0


def digest(key: bytes | None, value: bytes | None, headers: Iterable[tuple[str, bytes | None]]) -> str:
    """Digest a record's key, value and headers. Copies may have other timestamps."""
    hashed = sha256()
    parts = (part for name, content in headers for part in (name.encode(), content))
    for part in (key, value, *parts):
        hashed.update(b"-" if part is None else b"%d:" % len(part) + part)
    return hashed.hexdigest()[:16]


def take_fingerprints(
    kafka: Kafka, topic_partitions: Mapping[TopicPartition, int]
) -> dict[TopicPartition, Fingerprint]:
    """Fingerprint offsets, each that of the next record to read. Raises SurecountError.

    An offset outside its partition is replaced by the partition's end or beginning.
    """
    bounds = KafkaLog(kafka).bounds(topic_partitions)
    wanted = {
        topic_partition: max(bounds[topic_partition][0], min(offset, bounds[topic_partition][1]))
        for topic_partition, offset in topic_partitions.items()
    }
    fingerprints: dict[TopicPartition, Fingerprint] = {}
    span = _SPAN
    while left := [topic_partition for topic_partition in wanted if topic_partition not in fingerprints]:
        ranges = {
            topic_partition: (max(bounds[topic_partition][0], wanted[topic_partition] - span), wanted[topic_partition])
            for topic_partition in left
        }
        last: dict[TopicPartition, deque[tuple[int, str]]] = {
            topic_partition: deque(maxlen=DEPTH) for topic_partition in left
        }
        for topic_partition, offset, found in _read(kafka, ranges):
            last[topic_partition].append((offset, found))
        for topic_partition in left:
            if len(last[topic_partition]) == DEPTH or ranges[topic_partition][0] == bounds[topic_partition][0]:
                offset = last[topic_partition][-1][0] + 1 if last[topic_partition] else bounds[topic_partition][0]
                fingerprints[topic_partition] = Fingerprint(
                    *topic_partition, offset, tuple(found for _, found in last[topic_partition])
                )
        span *= _SPAN_GROWS
    return fingerprints


def translate(
    kafka: Kafka, fingerprints: Collection[Fingerprint], *, count_after: bool
) -> dict[Fingerprint, Translation]:
    """Find fingerprints of different partitions. Those of missing partitions are left out of the result.

    Unchanged offsets are recognised at once. Other partitions are read completely, and so are those with repeated
    records. Raises SurecountError.
    """
    known = Admin(kafka).metadata().topics
    existing = {(topic, partition) for topic in known for partition in known[topic].partitions}
    wanted = {one.topic_partition: one for one in fingerprints if one.topic_partition in existing}
    bounds = KafkaLog(kafka).bounds(wanted)
    offsets = {partition: fingerprint.offset for partition, fingerprint in wanted.items()}
    # The fingerprint for an offset outside its partition has another offset, so it is not equal.
    present = take_fingerprints(kafka, offsets)
    found: dict[TopicPartition, Translation] = {}
    searches: dict[TopicPartition, Search] = {}
    for partition, fingerprint in wanted.items():
        first, _ = bounds[partition]
        if present[partition] == fingerprint and not fingerprint.repeats:
            found[partition] = Translation((fingerprint.offset,), first)
        else:
            searches[partition] = Search(fingerprint, first)
    for partition, offset, seen in _read(kafka, {partition: bounds[partition] for partition in searches}):
        searches[partition].add(offset, seen)
    for partition, search in searches.items():
        found[partition] = Translation(tuple(search.found), bounds[partition][0], search.records)
    after: Counter[TopicPartition] = Counter()
    if count_after:
        rests = {partition: (one.at[0], bounds[partition][1]) for partition, one in found.items() if len(one.at) == 1}
        after.update(partition for partition, _, _ in _read(kafka, rests))
    return {wanted[partition]: replace(one, after=after[partition]) for partition, one in found.items()}


def _read(kafka: Kafka, ranges: Ranges) -> Iterator[tuple[TopicPartition, int, str]]:
    """Partition, offset and digest of each committed record, in order for each partition."""
    for message in KafkaLog(kafka, timeout_s=_STALLED_S).messages(ranges):
        yield (message.topic() or "", partition_of(message)), offset_of(message), _digest(message)


def _digest(message: Message) -> str:
    headers: Any = message.headers() or ()
    return digest(message.key(), message.value(), headers)
