"""Send records and the position in their input in one transaction.

The position is the committed offset of a consumer group, on partition 0 of a topic. So Kafka commits both the records
and the position, or neither. `surecount send` and `surecount spool` send in this way.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass

from confluent_kafka import KafkaError, KafkaException
from confluent_kafka import TopicPartition as ClientPartition

from surecount._util import clock
from surecount._util.waiting import wait_until
from surecount.cluster.kafka import clients, consumer_groups
from surecount.cluster.kafka.clients import Consumer
from surecount.cluster.kafka.refusals import NoBrokerError, check_allowed
from surecount.cluster.kafka.rights import Right
from surecount.cluster.kafka.settings import Topic
from surecount.cluster.kafka.transactional_producer import FENCED, Record, Records, TransactionalProducer
from surecount.errors import SurecountError
from surecount.model.config import Kafka

# The overhead of a batch with one record.
OVERHEAD_BYTES = 100

_STEP_S = 0.5
# The time for the last transaction to be committed or aborted.
_GRACE_S = 3.0
_POSITION_S = 30.0
# The broker's timeout is longer than the client's, since it fences the producer of a transaction that timed out.
_BROKER_MARGIN_MS = 30_000
_BATCH_BYTES = 512 << 10


@dataclass(frozen=True)
class OffsetAndMetadata:
    """A position in an input, as the committed offset of a consumer group and its metadata."""

    offset: int
    metadata: str = ""


class EndedError(Exception):
    """Sending has ended early.

    - ``gave_up``: Kafka did not answer in time.
    - ``undecided``: Kafka may have committed the last transaction without confirming it.
    """

    def __init__(self, why: str, *, gave_up: bool = False, undecided: bool = False) -> None:
        super().__init__(why)
        self.why = why
        self.gave_up = gave_up
        self.undecided = undecided


class RecordRefusedError(EndedError):
    """Kafka refuses one of the records. Nothing of the transaction is committed, and the next one may begin."""

    def __init__(self, error: KafkaError) -> None:
        super().__init__(f"Kafka refuses a record: {error.str()}")
        self.error = error


def committed(kafka: Kafka, topic: str, group: str) -> OffsetAndMetadata | None:
    """Read the committed position of a consumer group; open transactions are ignored."""
    failure: list[str] = []
    with consumer_groups.consumer_of(kafka, group, "read_uncommitted") as consumer:

        def ask() -> tuple[OffsetAndMetadata | None] | None:
            try:
                return (_position(kafka, consumer, topic, group),)
            except KafkaException as error:
                failure[:] = [clients.reason(error)]
                return None

        found = wait_until(ask, _POSITION_S, f"the position of {group!r}", seen=lambda: failure[-1])
    return found[0] if found else None


def _rights(topic: str, name: str) -> tuple[Right, ...]:
    """Return the rights to send records and a position; ``name`` is the group and the transactional id."""
    return (
        Right("topic", topic, ("Write", "Read")),
        Right("group", name, ("Read",)),
        Right("transactional-id", name, ("Write",)),
    )


def _position(kafka: Kafka, consumer: Consumer, topic: str, group: str) -> OffsetAndMetadata | None:
    """Read the position without a retry; raise RefusedError for a missing right, and else KafkaException."""
    try:
        (found,) = consumer.committed([ClientPartition(topic, 0)], timeout=_STEP_S)
        if found.error is not None:
            raise KafkaException(found.error)
    except KafkaException as error:
        for reported in (error.args[0], consumer_groups.reported(consumer)):
            check_allowed(kafka, reported, f"the position of {group!r} can't be read", _rights(topic, group))
        raise
    return None if found.offset < 0 else OffsetAndMetadata(found.offset, found.metadata or "")


class PositionedProducer:
    """Send records in transactions, each with the position after them.

    - ``targets``: the topics of the records. The first one holds the position.
    - ``name``: the transactional id and the consumer group.
    - ``who``: names another producer with this name in messages.
    - ``stopped``: when it returns true, waits end after a few seconds.
    - ``on_produced``: called before each commit, for tests that end the process there.
    - ``spreads``: whether each record without a key goes to a random partition.
    """

    def __init__(
        self,
        kafka: Kafka,
        targets: Sequence[Topic],
        name: str,
        *,
        who: str,
        give_up_ms: int,
        stopped: Callable[[], bool],
        on_produced: Callable[[], object] = lambda: None,
        spreads: bool = False,
    ) -> None:
        self._kafka, self._topic, self._name, self._who = kafka, targets[0].name, name, who
        self._give_up_s = give_up_ms / 1_000
        self._stopped = stopped
        self._deadline = 0.0
        self._committed: OffsetAndMetadata | None = None
        limits = [topic.max_message_bytes for topic in targets]
        self._producer = TransactionalProducer(
            kafka,
            name,
            self._check_deadline,
            defaults={
                "batch.num.messages": 100_000,
                # max.message.bytes of a topic limits whole batches.
                "batch.size": min(_BATCH_BYTES, *limits),
                "message.max.bytes": max(limits) + 1_000,
                # By default a burst without keys goes to one partition. The silent ones would hold back the watermark.
                **({"sticky.partitioning.linger.ms": 0} if spreads else {}),
            },
            settings={
                "delivery.timeout.ms": give_up_ms,
                "transaction.timeout.ms": give_up_ms + _BROKER_MARGIN_MS,
            },
            on_produced=on_produced,
        )

    def start(self) -> OffsetAndMetadata | None:
        """Fence earlier producers of this name, abort their open transaction, and return the committed position."""
        self._deadline = clock.monotonic() + self._give_up_s
        try:
            self._committed = self._connect()
        except (KafkaException, EndedError) as error:
            if isinstance(error, KafkaException):
                failure = "no transaction can be started"
                check_allowed(self._kafka, error.args[0], failure, _rights(self._topic, self._name))
            gave_up = isinstance(error, EndedError) and error.gave_up
            raise (NoBrokerError if gave_up else SurecountError)(
                f"no transaction can be started at {self._kafka.bootstrap_servers}: {clients.reason(error)}",
                "if the timeout exceeds the brokers' transaction.max.timeout.ms, give up after a shorter time",
            ) from error
        return self._committed

    def send(self, records: Sequence[Record | Records], end: OffsetAndMetadata) -> None:
        """Commit records and the position after them, or raise EndedError."""
        self._deadline = clock.monotonic() + self._give_up_s
        try:
            while not self._try_transaction(records, end):
                self._producer.pause()
        except RecordRefusedError:
            raise
        except EndedError:
            self._deadline = clock.monotonic() + _GRACE_S
            with suppress(EndedError):
                self._producer.abort()
            raise
        self._committed = end

    def _try_transaction(self, records: Sequence[Record | Records], end: OffsetAndMetadata) -> bool:
        """Return whether a transaction was committed; False means that it was aborted and may be repeated."""
        try:
            position = ClientPartition(self._topic, 0, end.offset, end.metadata)
            self._producer.transact(records, [(self._group, [position])])
            return True
        except KafkaException as failure:
            error, reason = failure.args[0], clients.reason(failure)
            if error.code() in FENCED:
                why = f"{self._who} took over, or this one was paused for too long: {error.str()}"
                raise self._ended(why) from failure
        refusal = self._producer.refusal
        # Whatever the failure was, a new producer aborts the open transaction. The committed position then tells
        # whether the transaction had been committed before.
        try:
            known = self._connect()
        except KafkaException as failure:
            raise self._ended(clients.reason(failure)) from failure
        self._producer.is_undecided = False
        if known == end:
            return True
        if known != self._committed:
            raise self._ended(f"{self._who} took over")
        if refusal is not None:
            raise RecordRefusedError(refusal)
        self._check_deadline(reason)
        return False

    def _connect(self) -> OffsetAndMetadata | None:
        """Connect a new producer, which fences older ones, and return the position that is committed then."""
        self._producer.connect()
        while True:
            try:
                return self._read_position()
            except NoBrokerError as error:
                self._check_deadline(error.message)

    def _read_position(self) -> OffsetAndMetadata | None:
        with consumer_groups.consumer_of(self._kafka, self._name, "read_committed") as consumer:
            self._group = consumer.consumer_group_metadata()
            while True:
                try:
                    return _position(self._kafka, consumer, self._topic, self._name)
                except KafkaException as failure:
                    self._check_deadline(clients.reason(failure))

    def _check_deadline(self, reason: str) -> None:
        """Raise EndedError when the deadline has passed; ``reason`` is the last error."""
        now = clock.monotonic()
        if self._stopped():
            self._deadline = min(self._deadline, now + _GRACE_S)
        if now >= self._deadline:
            raise self._ended(reason or "no answer", gave_up=True)

    def _ended(self, why: str, *, gave_up: bool = False) -> EndedError:
        return EndedError(why, gave_up=gave_up, undecided=self._producer.is_undecided)
