"""Read the committed records of given offset ranges, with the partitions aligned by event time."""

from __future__ import annotations

from collections.abc import Callable, Collection
from functools import partial
from typing import TYPE_CHECKING, Any, NoReturn, Self

from confluent_kafka import (
    KafkaError,
    KafkaException,
    Message,
)
from confluent_kafka import (
    TopicPartition as ClientPartition,
)

from surecount.cluster.kafka import clients, fetch_wait
from surecount.cluster.kafka.alignment import Pacer, Run
from surecount.cluster.kafka.clients import Consumer
from surecount.cluster.kafka.fetch_wait import FetchWait, stalled
from surecount.cluster.kafka.fetch_wait import NoAnswerError as NoAnswerError  # callers know it as an error of readers
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.ranges import RangeCursor, Ranges
from surecount.cluster.kafka.refusals import check_allowed
from surecount.cluster.kafka.renewal import Renewal
from surecount.cluster.kafka.rights import AUDIT_GROUP, Right
from surecount.cluster.kafka.security import for_librdkafka
from surecount.errors import SurecountError

if TYPE_CHECKING:
    from surecount.model.config import Kafka

_QUEUE_KIB = 16 * 1024
_FETCH_BYTES = 1 << 20
_MAX_BATCH = 10_000
_MAX_HELD_BYTES = 16 << 20
# librdkafka reports the second one because auto.offset.reset is "error".
_OUT_OF_RANGE = (KafkaError.OFFSET_OUT_OF_RANGE, KafkaError._AUTO_OFFSET_RESET)


class DeletedError(SurecountError):
    """Kafka has deleted records that were still to be read."""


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
    # The pipeline file may know that fetches need more time, and so save a reader its first attempts.
    wait_ms = str(settings.get(fetch_wait.SETTING, fetch_wait.SHORTEST_MS))
    stated_ms = kafka.properties.get(fetch_wait.SETTING, wait_ms)
    is_short = stated_ms.isdecimal() and int(stated_ms) < int(wait_ms)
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
        "queued.max.messages.kbytes": _QUEUE_KIB,
        # The client decompresses a whole response at once. With the default of 50 MB, that can take a gigabyte.
        "fetch.max.bytes": _FETCH_BYTES,
        # librdkafka refuses a larger one, which the pipeline file may set for producers.
        "message.max.bytes": _FETCH_BYTES,
        **settings,
        fetch_wait.SETTING: wait_ms if is_short else stated_ms,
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


def raise_unreadable(kafka: Kafka, message: Message, error: KafkaError) -> NoReturn:
    """Raise SurecountError for a consumer's error that does not pass."""
    what = f"{message.topic()}-{message.partition()}" if message.topic() else "records"  # a group's error has no topic
    failure = f"{what} cannot be read"
    rights = (Right("topic", message.topic() or "", ("Read",)), Right("group", AUDIT_GROUP, ("Describe",)))
    check_allowed(kafka, error, failure, rights)
    raise (DeletedError if error.code() in _OUT_OF_RANGE else SurecountError)(f"{failure}: {error.str()}")


class RenewedConsumer:
    """The ``consumer`` of a reader of ranges, which is replaced when it is the reason that nothing arrives.

    ``cluster`` tells where each one connects. ``settings`` are those of :func:`open_consumer`.
    """

    def __init__(self, cluster: Callable[[], Kafka], **settings: object) -> None:
        self._cluster, self._settings, self._wait = cluster, settings, FetchWait()
        self._open()

    def _open(self) -> None:
        kafka = self._cluster()
        self._renewal = Renewal(kafka)
        self.consumer = open_consumer(kafka, **{fetch_wait.SETTING: self._wait.ms, **self._settings})

    def successor(self, silent_s: float, unread: Collection[TopicPartition]) -> Consumer | None:
        """A new consumer, if fetches need more time, or the secrets were replaced. A reading may outlive a password."""
        if not silent_s or not (self._renewal.is_due() or self._wait.grows(self.consumer, unread, silent_s)):
            return None
        outdated = self.consumer
        self._open()
        outdated.close()
        return self.consumer


class TopicReader:
    """Read ``ranges`` once, as a context manager.

    Records of a partition whose clock is more than ``spread_ms`` ahead of the slowest one are held back. The caller
    reports each partition's clock, its event time so far, with ``advance``.
    """

    def __init__(self, kafka: Kafka, ranges: Ranges, *, spread_ms: int, timeout_s: float) -> None:
        self._ranges, self._timeout_s, self._last_error = ranges, timeout_s, ""
        self._client = RenewedConsumer(lambda: kafka, error_cb=self._note)
        self._consumer = self._client.consumer
        self._cursor = RangeCursor(self._consumer, ranges, partial(raise_unreadable, kafka), _MAX_BATCH)
        self._unfinished = self._cursor.unfinished
        self._pacer = Pacer(self._unfinished, spread_ms)
        self._paused: frozenset[TopicPartition] = frozenset()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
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
        return sum(min(at, self._ranges[p][1]) - self._ranges[p][0] for p, at in self._cursor.positions.items())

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
        if (successor := self._client.successor(self._cursor.silent_s, self._unfinished)) is not None:
            self._consumer, self._paused = successor, frozenset()
            self._cursor.continue_with(successor)
        runs = self._cursor.poll(wait_s)
        if self._cursor.silent_s > self._timeout_s and self._unfinished:
            raise stalled(self._cursor.left, self._timeout_s, self._cursor.last_error or self._last_error)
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
