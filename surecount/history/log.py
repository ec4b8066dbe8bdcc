"""The one interface by which tools read records and offsets."""

from __future__ import annotations

import os
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import closing, suppress
from functools import cached_property, partial
from types import TracebackType
from typing import Any, Protocol, Self

from confluent_kafka import KafkaException, Message
from confluent_kafka import TopicPartition as ClientPartition
from confluent_kafka.admin import OffsetSpec  # type: ignore[attr-defined]

from surecount.cluster.kafka import topics
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.alignment import Run
from surecount.cluster.kafka.consumer_groups import committed
from surecount.cluster.kafka.fetch_wait import PATIENCE_S, stalled
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.ranges import RangeCursor, Ranges, read_ranges
from surecount.cluster.kafka.reader import (
    RenewedConsumer,
    TopicReader,  # noqa: TID251
    consumer_config,
    raise_unreadable,
)
from surecount.cluster.kafka.refusals import NoBrokerError
from surecount.cluster.kafka.sifter import Sifter
from surecount.errors import DeniedError
from surecount.model.config import Kafka

Offsets = Mapping[TopicPartition, int]
OnProgress = Callable[[int, int], object]
"""Called with the number of offsets read so far, and their total."""

SAMPLE = 31
"""The number of records in a sample."""
_LOOKUP_S = 1.0
# What a client fetches ahead is decompressed in vain when the next range begins.
_FOR_RANGES = {"queued.min.messages": 20_000, "max.partition.fetch.bytes": 256 << 10}
_FOR_SAMPLES = {"queued.min.messages": 1, "max.partition.fetch.bytes": 32 << 10}
_REMOTE_LOOK_UP_S = 30.0
_SPECS: Any = OffsetSpec


class Reader(Protocol):
    """One pass over some ranges, like ``TopicReader``."""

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


class KafkaLog:
    """The topics of a cluster. Its methods raise SurecountError.

    All records pass through ``reader``, ``read``, ``sample`` or ``sifter``, so a subclass can leave some out.
    Close it after ``read`` or ``sample``, whose consumers get librdkafka's ``settings``.
    ``partitions`` raises if one of the ``needed`` topics is hidden. ``on_poll`` may raise to end a search.
    """

    def __init__(
        self,
        kafka: Kafka,
        needed: Iterable[str] = (),
        on_poll: Callable[[], object] = lambda: None,
        timeout_s: float = PATIENCE_S,
        settings: Mapping[str, object] = {},
    ) -> None:
        self._kafka, self._needed, self._on_poll = kafka, [*needed], on_poll
        self._timeout_s, self._settings = timeout_s, settings
        self._consumers: dict[bool, tuple[RenewedConsumer, set[str]]] = {}

    @cached_property
    def _admin(self) -> Admin:
        return Admin(self._kafka)

    def _current(self) -> Kafka:
        """Where a reader begins. At a former leader, it would wait in vain for the end of its range."""
        with suppress(NoBrokerError):  # the reader has its own timeout
            return self._admin.current()
        return self._kafka

    def partitions(self) -> Mapping[str, int]:
        """The number of partitions of each topic."""
        return {name: len(topic.partitions) for name, topic in self._admin.metadata(self._needed).topics.items()}

    def needed_partitions(self) -> Mapping[str, int]:
        """The same for the ``needed`` topics alone."""
        return {name: len(topic.partitions) for name, topic in self._admin.topics(self._needed).items()}

    def bounds(self, partitions: Iterable[TopicPartition]) -> dict[TopicPartition, tuple[int, int]]:
        """The first offset and the last stable offset."""
        wanted = [*partitions]
        begins, stable = self.begins(wanted), self.stable(wanted)
        return {partition: (begins[partition], max(begins[partition], stable[partition])) for partition in wanted}

    def begins(self, partitions: Iterable[TopicPartition]) -> Offsets:
        """The first offsets that Kafka still has."""
        return self._offsets(partitions, _SPECS.earliest())

    def stable(self, partitions: Iterable[TopicPartition]) -> Offsets:
        """The offsets before which all transactions are committed or aborted."""
        return self._offsets(partitions, _SPECS.latest(), stable=True)

    def ends(self, partitions: Iterable[TopicPartition]) -> Offsets:
        """The high watermarks."""
        return self._offsets(partitions, _SPECS.latest())

    def at_time(self, partitions: Iterable[TopicPartition], ms: int) -> Offsets:
        """The first offset with this timestamp or a later one. Partitions without one are left out."""
        # With tiered storage, the broker reads a remote segment of each partition before it answers.
        asked, spec = [ClientPartition(*partition) for partition in partitions], _SPECS.for_timestamp(max(0, ms))
        offsets = self._admin.offsets(asked, spec, patience_s=_REMOTE_LOOK_UP_S)
        return {partition: offset for partition, offset in offsets.items() if offset >= 0}

    def _offsets(self, partitions: Iterable[TopicPartition], spec: OffsetSpec, *, stable: bool = False) -> Offsets:
        return self._admin.offsets([ClientPartition(*partition) for partition in partitions], spec, committed=stable)

    def committed(self, group: str, partitions: Iterable[TopicPartition]) -> Offsets:
        """The offsets of a consumer group."""
        wanted = [*partitions]
        return committed(self._kafka, group, wanted) if wanted else {}

    def settings(self, names: Collection[str]) -> Mapping[str, Mapping[str, str]]:
        """The settings of some topics. Empty if this user may not read them."""
        try:
            return self._admin.configs(names)
        except DeniedError:
            return {}

    def ids(self, names: Collection[str]) -> dict[str, str]:
        """The ids of some topics."""
        return self._admin.ids(names)

    def reader(self, ranges: Ranges, spread_ms: int = 0) -> Reader:
        """Begin a long pass, in large batches. It holds back partitions that the caller reports as so far ahead."""
        return TopicReader(self._current(), ranges, spread_ms=spread_ms, timeout_s=self._timeout_s)

    def scan(self, ranges: Ranges, on_progress: OnProgress = lambda *_: None) -> Iterator[list[Run]]:
        """The records of a long pass, as they come."""
        if ranges := {partition: (begin, end) for partition, (begin, end) in ranges.items() if begin < end}:
            total = sum(end - begin for begin, end in ranges.values())
            with self.reader(ranges) as reader:
                while not reader.done:
                    if runs := reader.poll():
                        yield runs
                    on_progress(reader.offsets_read, total)

    def messages(self, ranges: Ranges) -> Iterator[Message]:
        """The records of a long pass, one by one."""
        return (message for runs in self.scan(ranges) for run in runs for message in run.messages)

    def read(self, ranges: Ranges) -> Iterator[Run]:
        """The committed records of some ranges, for one of the many short passes of a search."""
        return self._runs(ranges, is_sample=False)

    def sample(self, ranges: Ranges) -> dict[TopicPartition, list[Message]]:
        """The first few records of each range."""
        return {run.topic_partition: run.messages[:SAMPLE] for run in self._runs(ranges, is_sample=True)}

    def sifter(self) -> Sifter | None:
        """Start a process that reads beside this one. None if that would save no time."""
        if (os.cpu_count() or 1) < 2:
            return None
        return Sifter(consumer_config(self._current(), **_FOR_RANGES))

    def _runs(self, ranges: Ranges, *, is_sample: bool) -> Iterator[Run]:
        if topics := {topic for (topic, _), (begin, end) in ranges.items() if begin < end}:
            client, failed = self._client(topics, is_sample=is_sample), partial(raise_unreadable, self._kafka)
            yield from read_ranges(
                client.consumer, ranges, self._polled, failed, is_sample=is_sample, renewed=client.successor
            )

    def _polled(self, cursor: RangeCursor) -> None:
        if cursor.silent_s > self._timeout_s:
            raise stalled(cursor.left, self._timeout_s, cursor.last_error)
        self._on_poll()

    def _client(self, topics: set[str], *, is_sample: bool) -> RenewedConsumer:
        """The consumer for some topics. A connected one would look for a new topic's leaders only once a second."""
        if is_sample not in self._consumers:
            settings = _FOR_SAMPLES if is_sample else _FOR_RANGES
            self._consumers[is_sample] = RenewedConsumer(self._current, **settings, **self._settings), {*topics}
        client, known = self._consumers[is_sample]
        for topic in sorted(topics - known):
            with suppress(KafkaException):  # the reading will tell the cause
                client.consumer.list_topics(topic, _LOOKUP_S)
        known |= topics
        return client

    def close(self) -> None:
        """Close the clients. A service gets its admin client back for other questions."""
        vars(self).pop("_admin", None)
        while self._consumers:
            self._consumers.popitem()[1][0].consumer.close()


def first_records(kafka: Kafka, names: Iterable[str], *, most_bytes: int, patience_s: float) -> Iterator[Message]:
    """Yield committed records from the start of all partitions, up to their ends or ``most_bytes``.

    Raises SurecountError if the topics cannot be read, such as NoAnswerError after ``patience_s`` without a record.
    """
    return _records(kafka, names, lambda bounds: bounds, most_bytes, patience_s)


def newest_records(
    kafka: Kafka, names: Iterable[str], *, most: int, most_bytes: int, patience_s: float
) -> list[Message]:
    """The committed records in about the last ``most`` offsets, shared among the partitions that have records.

    The other limits and the errors are those of :func:`first_records`.
    """

    def tails(bounds: Ranges) -> Ranges:
        filled = {partition: (begin, end) for partition, (begin, end) in bounds.items() if begin < end}
        share = max(SAMPLE, most // max(1, len(filled)))
        return {partition: (max(begin, end - share), end) for partition, (begin, end) in filled.items()}

    return [*_records(kafka, names, tails, most_bytes, patience_s)]


def _records(
    kafka: Kafka, names: Iterable[str], choose: Callable[[Ranges], Ranges], most_bytes: int, patience_s: float
) -> Iterator[Message]:
    log = KafkaLog(kafka, timeout_s=patience_s, settings={"auto.offset.reset": "earliest"})
    with closing(log):
        for run in log.read(choose(log.bounds(topics.offsets(kafka, names)))):
            for message in run.messages:
                if most_bytes <= 0:
                    return
                headers = dict(message.headers() or ()).values()
                most_bytes -= sum(len(part or b"") for part in (message.key(), message.value(), *headers))
                yield message
