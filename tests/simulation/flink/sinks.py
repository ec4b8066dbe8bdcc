"""Kafka sinks. Records reach the log at once, in the partition that Java's producer would choose."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import count
from typing import Any, NamedTuple

from confluent_kafka import KafkaError, KafkaException, Message

from tests.simulation.errors import Unsupported
from tests.simulation.flink.blocks import Outgoing
from tests.simulation.flink.operators import Attempt, FinalFailureError, JobFailureError, Operator
from tests.simulation.kafka.producer import SimulatedProducer
from tests.simulation.kafka.transactions import Transaction

_RECORD_BYTES, _HEADER_BYTES = 100, 10  # as in Written.java


class Committable(NamedTuple):
    """A transaction that a checkpoint has to commit."""

    id: str
    epoch: int


Committables = tuple[Committable, ...]


class PlainSink(Operator):
    """``Recounts.sink``, which has no transactions."""

    def __init__(self, properties: Mapping[str, str], topic: str) -> None:
        super().__init__()
        self._topic = topic
        self._config = {
            "partitioner": "murmur2_random",
            "message.max.bytes": properties["max.request.size"],
            "compression.type": properties["compression.type"],
            "transaction.timeout.ms": properties["transaction.timeout.ms"],
        }
        self._producer: SimulatedProducer | None = None

    def _new_producer(self) -> SimulatedProducer:
        return SimulatedProducer(self.world.kafka, self._config)

    def on_element(self, record: Outgoing) -> None:
        # The producer takes a timestamp of 0 for none.
        timestamp_ms = 0 if record.timestamp_ms is None else max(1, record.timestamp_ms)
        self._produce(record.value, record.key, headers=record.headers, timestamp=timestamp_ms)

    def _produce(self, value: bytes | None, key: bytes | None, **options: Any) -> None:
        try:
            self._producer = self._producer or self._new_producer()
            self._producer.produce(self._topic, value, key, callback=_check, **options)
        except KafkaException as error:
            raise JobFailureError(f"KafkaException: {error.args[0].str()}") from error

    def tick(self) -> None:
        if self._producer is not None:
            self._producer.flush()


def _check(error: KafkaError | None, message: Message) -> None:
    if error is not None:
        raise JobFailureError(f"KafkaException: {message.topic()}: {error.str()}")


def outcome_of(transaction: Transaction) -> str:
    """As ``Outcomes.java`` finds it. The simulated broker forgets no transaction, so none is UNKNOWN."""
    if transaction.state == "aborted" and len(transaction.kept_records()) < transaction.written.total():
        return "LOST"
    return transaction.state.upper()


def _writer_of(transactional_id: str) -> int:
    """The subtask that has written a transaction."""
    return int(transactional_id.split("-")[-2])


def _is_own(transactional_id: str, attempt: Attempt) -> bool:
    """After a rescale, a subtask also ends the transactions of subtasks that are gone."""
    return _writer_of(transactional_id) % attempt.parallelism == attempt.subtask


class TransactionalSink(PlainSink):
    """``Connectors.sink``. Its state is the transactions that were still to be committed.

    An id is used again once the newest complete checkpoint no longer has it.
    """

    def __init__(self, properties: Mapping[str, str], topic: str, prefix: str, guarantee: str, most_bytes: int) -> None:
        super().__init__(properties, topic)
        assert guarantee == "EXACTLY_ONCE"
        self._prefix, self._most_bytes = prefix, most_bytes
        self._stated = properties.get("surecount.transactions")
        self._rewrites = properties.get("surecount.rewrites") == "true"
        self._prepared: Committables = ()
        self._of_checkpoint: Committables = ()

    def share_of(self, states: Sequence[Committables], attempt: Attempt) -> Committables:
        return tuple(committable for state in states for committable in state if _is_own(committable.id, attempt))

    def open(self, attempt: Attempt, state: Committables | None) -> None:
        super().open(attempt, state)
        self._of_checkpoint = state or ()
        aborted = self._settle(self._of_checkpoint)
        transactions = self.world.kafka.transactions
        for lingering in transactions.open(self._prefix):
            if _is_own(lingering.id, attempt):
                transactions.abort(lingering.id)
        for transaction in aborted:
            self._copy(transaction)

    def _settle(self, restored: Committables) -> list[Transaction]:
        """Commit the restored transactions that are open, and return those whose records have to be copied."""
        coordinator, aborted = self.world.kafka.transactions, list[Transaction]()
        for committable in restored:
            transaction = coordinator.by_epoch[committable]
            follows_abort = any(_writer_of(earlier.id) == _writer_of(transaction.id) for earlier in aborted)
            if transaction.state == "open" and follows_abort:  # some topics are read by their order
                coordinator.abort(transaction.id)
            if transaction.state == "open":
                coordinator.commit(*committable)
            elif transaction.state == "aborted":
                self._check_whole(transaction)
                aborted.append(transaction)
        return aborted

    def _check_whole(self, transaction: Transaction) -> None:
        checkpoint = self.attempt.restored_id
        if outcome_of(transaction) == "LOST" and not self._rewrites and self._stated != f"{checkpoint}:lost":
            raise FinalFailureError(
                f"the transaction {transaction.id} of checkpoint {checkpoint} was aborted, and Kafka has deleted some "
                f"of its records in {self._topic}; cure: `surecount start`"
            )

    def _copy(self, transaction: Transaction) -> None:
        """Write the records of an aborted transaction again. Running totals are replaced by the job itself."""
        for record in transaction.kept_records():
            if record.value() is None or not self._rewrites:
                place = {"partition": record.partition(), "timestamp": record.timestamp()[1]}
                self._produce(record.value(), record.key(), headers=record.headers(), **place)

    @property
    def has_uncommitted(self) -> bool:
        return self._producer is not None or bool(self._prepared)

    def _new_producer(self) -> SimulatedProducer:
        taken = {committable.id for committable in (*self._prepared, *self._of_checkpoint)}
        names = (f"{self._prefix}-{self.attempt.subtask}-{number}" for number in count())
        name = next(name for name in names if name not in taken)
        producer = SimulatedProducer(self.world.kafka, self._config | {"transactional.id": name})
        producer.init_transactions()
        producer.begin_transaction()
        return producer

    def on_element(self, record: Outgoing) -> None:
        headers = sum(_HEADER_BYTES + len(name.encode()) + len(text or b"") for name, text in record.headers)
        if 0 < self._most_bytes < _RECORD_BYTES + len(record.key or b"") + len(record.value or b"") + headers:
            raise Unsupported(f"a record for {self._topic} is so large that Written.java would shorten it")
        super().on_element(record)

    def snapshot(self) -> Committables:
        if self._producer is not None:
            self._producer.flush()
            self._prepared += (Committable(self._producer.transactional_id, self._producer.epoch),)
            self._producer = None
        return self._prepared

    def commit(self, committables: Committables) -> None:
        """Commit the transactions of a complete checkpoint. One that Kafka has aborted fails the task."""
        for committable in committables:
            try:
                self.world.kafka.transactions.commit(*committable)
            except KafkaException as error:
                raise JobFailureError(f"the commit of {committable.id} has failed: {error.args[0].str()}") from error
        self._prepared = tuple(other for other in self._prepared if other not in committables)
        self._of_checkpoint = committables
