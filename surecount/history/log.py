"""Read ranges and samples of topics with two consumers, which serve a whole search."""

from __future__ import annotations

import os
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from types import TracebackType
from typing import Any, Protocol, Self

from confluent_kafka import KafkaError, KafkaException, Message
from confluent_kafka import TopicPartition as ClientPartition
from confluent_kafka.admin import OffsetSpec  # type: ignore[attr-defined]

from surecount import clock
from surecount.config import Kafka
from surecount.errors import SurecountError
from surecount.kafka import topics
from surecount.kafka.admin import Admin
from surecount.kafka.alignment import Run
from surecount.kafka.clients import Consumer
from surecount.kafka.consumer_groups import committed
from surecount.kafka.partition import TopicPartition, named
from surecount.kafka.ranges import read_ranges
from surecount.kafka.reader import DeletedError, NoAnswerError, Ranges, consumer_config, open_consumer
from surecount.kafka.refusals import check_allowed
from surecount.kafka.rights import AUDIT_GROUP, Right
from surecount.kafka.sifter import Sifter

Offsets = Mapping[TopicPartition, int]

SAMPLE = 31
"""The number of records in a sample."""
_PATIENCE_S = 60.0
_LOOKUP_S = 1.0
_OUT_OF_RANGE = (KafkaError.OFFSET_OUT_OF_RANGE, KafkaError._AUTO_OFFSET_RESET)
# What a client fetches ahead is decompressed in vain when the next range begins.
_FOR_RANGES = {"queued.min.messages": 20_000, "max.partition.fetch.bytes": 256 << 10}
_FOR_SAMPLES = {"queued.min.messages": 1, "max.partition.fetch.bytes": 32 << 10}
_SPECS: Any = OffsetSpec
_LATEST, _EARLIEST = _SPECS.latest(), _SPECS.earliest()


class Reader(Protocol):
    """The methods of ``TopicReader`` that a recount uses. Tests have their own."""

    def __enter__(self) -> Self: ...

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None, /
    ) -> None: ...

    @property
    def done(self) -> bool: ...

    @property
    def offsets_read(self) -> int: ...

    @property
    def clock(self) -> int | None: ...

    def advance(self, topic_partition: TopicPartition, clock_ms: int) -> None: ...

    def poll(self) -> list[Run]: ...


class Log(Protocol):
    """The topics of a cluster. All methods raise SurecountError."""

    def partitions(self) -> Mapping[str, int]:
        """The number of partitions of each topic."""

    def bounds(self, partitions: Iterable[TopicPartition]) -> dict[TopicPartition, tuple[int, int]]:
        """The first offset and the last stable offset."""

    def ends(self, partitions: Iterable[TopicPartition]) -> Offsets:
        """The high watermarks."""

    def at_time(self, partitions: Iterable[TopicPartition], ms: int) -> Offsets:
        """The first offset with this timestamp or a later one. Partitions without one are left out."""

    def committed(self, group: str, partitions: Iterable[TopicPartition]) -> Offsets:
        """The offsets of a consumer group."""

    def read(self, ranges: Ranges) -> Iterator[Run]:
        """The committed records of some ranges."""

    def sample(self, ranges: Ranges) -> dict[TopicPartition, list[Message]]:
        """The first few records of each range."""

    def sifter(self) -> Sifter | None:
        """Start a process that reads beside this one. None if that would save no time."""

    def close(self) -> None:
        """Close the clients."""


class KafkaLog:
    """A :class:`Log` in Kafka. ``on_poll`` is called often, and may raise to end a reading."""

    def __init__(self, kafka: Kafka, needed: Iterable[str], on_poll: Callable[[], object]) -> None:
        self._kafka, self._needed, self._on_poll = kafka, [*needed], on_poll
        self._admin = Admin(kafka)
        self._consumers: dict[bool, tuple[Consumer, set[str]]] = {}

    def partitions(self) -> Mapping[str, int]:
        return {name: len(topic.partitions) for name, topic in self._admin.metadata(self._needed).topics.items()}

    def bounds(self, partitions: Iterable[TopicPartition]) -> dict[TopicPartition, tuple[int, int]]:
        wanted = [*partitions]
        begins, stable = self._offsets(wanted, _SPECS.earliest()), self._offsets(wanted, _SPECS.latest(), stable=True)
        return {partition: (begins[partition], stable[partition]) for partition in wanted}

    def ends(self, partitions: Iterable[TopicPartition]) -> Offsets:
        return self._offsets(partitions, _SPECS.latest())

    def at_time(self, partitions: Iterable[TopicPartition], ms: int) -> Offsets:
        offsets = self._offsets(partitions, _SPECS.for_timestamp(max(0, ms)))
        return {partition: offset for partition, offset in offsets.items() if offset >= 0}

    def _offsets(self, partitions: Iterable[TopicPartition], spec: OffsetSpec, *, stable: bool = False) -> Offsets:
        return self._admin.offsets([ClientPartition(*partition) for partition in partitions], spec, committed=stable)

    def committed(self, group: str, partitions: Iterable[TopicPartition]) -> Offsets:
        wanted = [*partitions]
        return committed(self._kafka, group, wanted) if wanted else {}

    def read(self, ranges: Ranges) -> Iterator[Run]:
        return self._runs(ranges, is_sample=False)

    def sample(self, ranges: Ranges) -> dict[TopicPartition, list[Message]]:
        return {run.topic_partition: run.messages[:SAMPLE] for run in self._runs(ranges, is_sample=True)}

    def sifter(self) -> Sifter | None:
        if (os.cpu_count() or 1) < 2:
            return None
        return Sifter(consumer_config(self._kafka, **_FOR_RANGES))

    def _runs(self, ranges: Ranges, *, is_sample: bool) -> Iterator[Run]:
        if topics := {topic for (topic, _), (begin, end) in ranges.items() if begin < end}:
            consumer = self._consumer(topics, is_sample=is_sample)
            yield from read_ranges(consumer, ranges, self._polled, self._failed, is_sample=is_sample)

    def _polled(self, silent_s: float, left: Collection[TopicPartition]) -> None:
        if silent_s > _PATIENCE_S:
            raise NoAnswerError(f"no records of {', '.join(map(named, left))} arrived for {_PATIENCE_S:g} s")
        self._on_poll()

    def _failed(self, message: Message, error: KafkaError) -> None:
        failure = f"{message.topic()}-{message.partition()} cannot be read"
        rights = (Right("topic", message.topic() or "", ("Read",)), Right("group", AUDIT_GROUP, ("Describe",)))
        check_allowed(self._kafka, error, failure, rights)
        raise (DeletedError if error.code() in _OUT_OF_RANGE else SurecountError)(f"{failure}: {error.str()}")

    def _consumer(self, topics: set[str], *, is_sample: bool) -> Consumer:
        """The consumer for some topics. A connected one would look for a new topic's leaders only once a second."""
        if is_sample not in self._consumers:
            settings = _FOR_SAMPLES if is_sample else _FOR_RANGES
            self._consumers[is_sample] = open_consumer(self._kafka, **settings), {*topics}
        consumer, known = self._consumers[is_sample]
        for topic in topics - known:
            with suppress(KafkaException):  # the reading will tell the cause
                consumer.list_topics(topic, _LOOKUP_S)
        known |= topics
        return consumer

    def close(self) -> None:
        while self._consumers:
            self._consumers.popitem()[1][0].close()


@dataclass(frozen=True)
class Bounds:
    """The offsets of some topics: log start offsets, last stable offsets, and high watermarks."""

    begin: Offsets
    stable: Offsets
    end: Offsets

    def undecided(self) -> list[str]:
        """The partitions with an open transaction, for people."""
        return open_transactions(self.stable, self.end)

    def empty(self) -> bool:
        """Whether no partition has a committed record."""
        return self.stable == self.begin


class Partitions:
    """The partitions that some topics have now. Raises SurecountError if one is missing."""

    def __init__(self, kafka: Kafka, topics: Sequence[str]) -> None:
        self._admin = Admin(kafka)
        known = self._admin.metadata(topics).topics
        if missing := [topic for topic in topics if topic not in known]:
            raise SurecountError(
                f"there is no topic {', '.join(missing)} at {kafka.bootstrap_servers}",
                "submit the pipeline first: its jobs create the topics that they write",
            )
        self.all = [(topic, partition) for topic in topics for partition in sorted(known[topic].partitions)]

    def begins(self) -> Offsets:
        """The first offsets that Kafka still has."""
        return self._offsets(_EARLIEST)

    def stable(self) -> Offsets:
        """The offsets before which all transactions are committed or aborted."""
        return self._offsets(_LATEST, is_committed=True)

    def ends(self) -> Offsets:
        """The offsets after the last records, committed or not."""
        return self._offsets(_LATEST)

    def _offsets(self, which: OffsetSpec, *, is_committed: bool = False) -> Offsets:
        return self._admin.offsets([ClientPartition(*one) for one in self.all], which, committed=is_committed)


def open_transactions(stable: Offsets, end: Offsets) -> list[str]:
    return [
        f"{named(topic_partition)} has an open transaction: LSO {stable[topic_partition]}, high watermark {offset}"
        for topic_partition, offset in sorted(end.items())
        if stable[topic_partition] < offset
    ]


def between(begins: Offsets, ends: Offsets) -> Ranges:
    """The ranges from some offsets to others."""
    return {one: (min(begins.get(one, 0), end), end) for one, end in ends.items()}


def first_records(kafka: Kafka, names: Iterable[str], *, most_bytes: int, patience_s: float) -> Iterator[Message]:
    """Yield committed records from the start of all partitions, up to their ends or ``most_bytes``.

    It also ends if no record arrives for ``patience_s`` seconds. Raises SurecountError if the topics cannot be read.
    """
    starts = {partition: low for partition, (low, high) in topics.offsets(kafka, names).items() if low < high}
    if not starts:
        return
    # Little is fetched ahead, since the caller may want only a few records.
    settings = {"queued.min.messages": 1_000, "auto.offset.reset": "earliest"}
    consumer = open_consumer(kafka, error_cb=lambda _: None, **settings)
    try:
        consumer.assign([ClientPartition(*partition, low) for partition, low in starts.items()])
        unfinished, last_s = {*starts}, clock.monotonic()
        while unfinished and most_bytes > 0 and clock.monotonic() - last_s < patience_s:
            if (message := consumer.poll(0.1)) is None:
                continue
            if (error := message.error()) is None:
                headers = dict(message.headers() or ()).values()
                most_bytes -= sum(len(part or b"") for part in (message.key(), message.value(), *headers))
                yield message
                last_s = clock.monotonic()
            elif error.code() == KafkaError._PARTITION_EOF:
                unfinished -= {(message.topic(), message.partition())}
            elif not error.retriable():
                raise SurecountError(f"{message.topic()} cannot be read: {error.str()}")
    finally:
        consumer.close()
