"""Read the committed records of given offset ranges, with the partitions aligned by event time."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from itertools import groupby
from types import TracebackType
from typing import TYPE_CHECKING, Any, Self

from confluent_kafka import (
    KafkaError,
    KafkaException,
    Message,
)
from confluent_kafka import (
    TopicPartition as ClientPartition,
)

from surecount import clock
from surecount.errors import SurecountError
from surecount.kafka import clients
from surecount.kafka.alignment import Pacer, Run
from surecount.kafka.clients import Consumer
from surecount.kafka.partition import TopicPartition, named
from surecount.kafka.refusals import check_allowed
from surecount.kafka.rights import AUDIT_GROUP, Right
from surecount.kafka.security import for_librdkafka

if TYPE_CHECKING:
    from surecount.config import Kafka

Ranges = Mapping[TopicPartition, tuple[int, int]]
"""For each partition, the first offset to read and the offset after the last."""

_QUEUE_KIB = 64 * 1024
_FETCH_BYTES = 4 << 20
_BATCH_BYTES = 8 << 20
_MAX_BATCH = 10_000
_MAX_HELD_BYTES = 64 << 20
# librdkafka reports the second one because auto.offset.reset is "error".
_OUT_OF_RANGE = (KafkaError.OFFSET_OUT_OF_RANGE, KafkaError._AUTO_OFFSET_RESET)

# The stubs allow None, which only messages that are not sent yet return.
_TOPIC: Callable[[Message], str] = Message.topic  # type: ignore[assignment]
_PARTITION: Callable[[Message], int] = Message.partition  # type: ignore[assignment]


class NoAnswerError(SurecountError):
    """A cluster does not answer."""


class DeletedError(SurecountError):
    """Kafka has deleted records that were still to be read."""


def _partition(message: Message) -> TopicPartition:
    return _TOPIC(message), _PARTITION(message)


def partition_of(message: Message) -> int:
    """The partition of a consumed record."""
    return message.partition()  # type: ignore[return-value]


def offset_of(message: Message) -> int:
    """The offset of a consumed record."""
    return message.offset()  # type: ignore[return-value]


def where(message: Message) -> str:
    """``topic-partition@offset`` of a consumed record."""
    return f"{message.topic()}-{message.partition()}@{message.offset()}"


def client_config(kafka: Kafka) -> dict[str, str | int | float | bool]:
    """Properties of every client of the audit. Errors go to callbacks, so the client logs only the worst."""
    return {"log_level": 2, **for_librdkafka(kafka)}


def consumer_config(kafka: Kafka, **settings: object) -> dict[str, Any]:
    """The properties of :func:`open_consumer`."""
    return {
        **client_config(kafka),
        # librdkafka requires it, although this consumer joins no group and commits no offsets.
        "group.id": AUDIT_GROUP,
        "enable.auto.commit": False,
        "isolation.level": "read_committed",
        "auto.offset.reset": "error",
        "enable.partition.eof": True,
        # By default the fetcher pauses for a second whenever its queue is full.
        "fetch.queue.backoff.ms": 2,
        # A resumed partition has to wait for pending fetches of partitions that are at their end.
        "fetch.wait.max.ms": 10,
        "queued.max.messages.kbytes": _QUEUE_KIB,
        # The client decompresses a whole response at once. With the default of 50 MB, that can take a gigabyte.
        "fetch.max.bytes": _FETCH_BYTES,
        # librdkafka refuses a larger one, which the pipeline file may set for producers.
        "message.max.bytes": _FETCH_BYTES,
        **settings,
    }


def open_consumer(kafka: Kafka, **settings: object) -> Consumer:
    """A consumer of committed records that joins no group and reports the end of each partition.

    ``settings`` are further properties of librdkafka. Raises SurecountError for invalid ones in the pipeline file.
    """
    try:
        return clients.consumer(consumer_config(kafka, **settings))
    except KafkaException as error:
        raise SurecountError(
            f"kafka.properties: {error.args[0].str()}", "use property names and values of librdkafka"
        ) from error


class TopicReader:
    """Read ``ranges`` once, as a context manager.

    Records of a partition whose clock is more than ``spread_ms`` ahead of the slowest one are held back. The caller
    reports each partition's clock, its event time so far, with ``advance``.
    """

    def __init__(self, kafka: Kafka, ranges: Ranges, *, spread_ms: int, timeout_s: float) -> None:
        self._kafka, self._ranges = kafka, ranges
        topics = {topic for topic, _ in ranges}
        self._only_topic = topics.pop() if len(topics) == 1 else None
        self._positions = {topic_partition: start for topic_partition, (start, _) in ranges.items()}
        self._unfinished = {topic_partition for topic_partition, (start, end) in ranges.items() if start < end}
        self._pacer = Pacer(self._unfinished, spread_ms)
        self._paused: frozenset[TopicPartition] = frozenset()
        self._timeout_s = timeout_s
        self._idle_s = 0.0
        self._max_records = 500
        self._last_error = ""
        self._consumer = open_consumer(kafka, error_cb=self._note)
        self._consumer.assign(
            [
                ClientPartition(*topic_partition, self._positions[topic_partition])
                for topic_partition in self._unfinished
            ]
        )

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._consumer.close()

    def _note(self, error: KafkaError) -> None:
        self._last_error = error.str()

    @property
    def done(self) -> bool:
        """Whether ``poll`` has returned all records of all ranges."""
        return not self._unfinished and not self._pacer.held

    @property
    def offsets_read(self) -> int:
        """Number of offsets read so far, over all partitions."""
        return sum(min(at, self._ranges[p][1]) - self._ranges[p][0] for p, at in self._positions.items())

    @property
    def clock(self) -> int | None:
        """The clock of the slowest unfinished partition in ms; None before the first ``advance``."""
        return self._pacer.clock

    def advance(self, topic_partition: TopicPartition, clock_ms: int) -> None:
        """Set a partition's clock. It may go backwards."""
        self._pacer.advance(topic_partition, clock_ms)

    def poll(self, wait_s: float = 0.1) -> list[Run]:
        """The next records. The list is empty if none arrive within ``wait_s`` seconds, or all have to be held back.

        Raises SurecountError if the broker refuses, or if no records arrive within ``timeout_s`` seconds of waiting.
        """
        if (run := self._pacer.release()) is not None:
            return [run]
        began, before = clock.monotonic(), len(self._unfinished)
        runs = self._runs(self._consumer.consume(self._max_records, wait_s))
        if runs or len(self._unfinished) < before:
            self._idle_s = 0.0
        else:
            self._idle_s += clock.monotonic() - began
            if self._idle_s > self._timeout_s and self._unfinished:
                raise self._stalled()
        admitted = self._pacer.admit(runs)
        self._limit_held()
        return admitted

    def _limit_held(self) -> None:
        """Pause partitions with held records while too many bytes are held.

        Not earlier, because a pause discards prefetched records, and resuming takes up to a second.
        """
        held = self._pacer.held
        if back := self._paused - held:
            self._consumer.resume([ClientPartition(*topic_partition) for topic_partition in back & self._unfinished])
        more = held & self._unfinished if self._pacer.held_bytes > _MAX_HELD_BYTES else frozenset[TopicPartition]()
        if ahead := more - self._paused:
            self._consumer.pause([ClientPartition(*topic_partition) for topic_partition in ahead])
        self._paused = (self._paused & held) | ahead

    def _runs(self, messages: list[Message]) -> list[Run]:
        runs: list[Run] = []
        size = count = first = 0
        # One topic needs no tuple for each message.
        places = (
            map(_PARTITION, messages)
            if self._only_topic
            else zip(map(_TOPIC, messages), map(_PARTITION, messages), strict=True)
        )
        for _, group in groupby(places):
            length = len(list(group))
            run = messages[first : first + length]
            first += length
            if any(map(Message.error, run)):
                run = [message for message in run if not self._is_event(message)]
            if not run:
                continue
            topic_partition = _partition(run[0])
            end = self._ranges[topic_partition][1]
            last = offset_of(run[-1])
            if last >= end:
                run = [message for message in run if offset_of(message) < end]
            self._advance_position(topic_partition, last + 1)
            if run:
                runs.append(Run(topic_partition, run))
                size += len(run[0]) * len(run)
                count += len(run)
        if count:
            self._max_records = max(1, min(_MAX_BATCH, _BATCH_BYTES * count // (size + 1)))
        return runs

    def _is_event(self, message: Message) -> bool:
        """Return False for a record. Handle the end of a partition, and raise for an error."""
        error = message.error()
        if error is None:
            return False
        if error.code() == KafkaError._PARTITION_EOF:
            # The offsets up to the end may all be transaction markers and aborted records.
            self._advance_position(_partition(message), offset_of(message))
        elif error.retriable():
            self._note(error)
        else:
            topic, partition = _partition(message)
            rights = (Right("topic", topic, ("Read",)), Right("group", AUDIT_GROUP, ("Describe",)))
            check_allowed(self._kafka, error, f"{topic}-{partition} cannot be read", rights)
            kind = DeletedError if error.code() in _OUT_OF_RANGE else SurecountError
            raise kind(f"{topic}-{partition} cannot be read: {error.str()}")
        return True

    def _advance_position(self, topic_partition: TopicPartition, position: int) -> None:
        self._positions[topic_partition] = max(position, self._positions[topic_partition])
        if position >= self._ranges[topic_partition][1] and topic_partition in self._unfinished:
            self._unfinished.discard(topic_partition)
            self._consumer.pause([ClientPartition(*topic_partition)])

    def _stalled(self) -> NoAnswerError:
        pending = ", ".join(
            f"{named(topic_partition)} at {self._positions[topic_partition]} of {self._ranges[topic_partition][1]}"
            for topic_partition in sorted(self._unfinished)
        )
        last_error = f"; the client's last error: {self._last_error}" if self._last_error else ""
        return NoAnswerError(f"no records arrived for {self._timeout_s:g} s; still to read: {pending}{last_error}")
