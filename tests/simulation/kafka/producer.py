"""A simulated producer. Records reach the log at once, and their reports wait for a poll."""

from __future__ import annotations

import zlib
from collections import deque
from collections.abc import Callable, Iterable, Mapping
from functools import partial
from typing import Any

import confluent_kafka
from confluent_kafka import TIMESTAMP_CREATE_TIME, TIMESTAMP_LOG_APPEND_TIME, KafkaError, KafkaException, Message

from tests.simulation.errors import Unsupported
from tests.simulation.kafka.broker import Broker
from tests.simulation.kafka.client import SimulatedClient
from tests.simulation.kafka.errors import failure

Report = Callable[[KafkaError | None, Message], object]

_RECORD_BYTES = 36
_BATCH_BYTES = 72
_HASHES = {"murmur2": confluent_kafka.murmur2, "consistent": confluent_kafka.consistent, "fnv1a": confluent_kafka.fnv1a}


def _encoded(text: str | bytes | None) -> bytes | None:
    return None if text is None else text.encode() if isinstance(text, str) else bytes(text)


class SimulatedProducer(SimulatedClient):
    """It is always idempotent: a record is in the log once, or not at all. ``epoch`` is that of its transactions."""

    def __init__(self, broker: Broker, config: Mapping[str, Any]) -> None:
        super().__init__(broker, config)
        self.transactional_id: str | None = config.get("transactional.id")
        self.epoch: int | None = None
        self._timeout_ms = int(config.get("transaction.timeout.ms", 60_000))
        self._most_bytes = int(config.get("message.max.bytes", 1_000_000))
        self._reports_all = not self._is_on("delivery.report.only.error")
        self._reports: deque[tuple[Report, KafkaError | None, Message]] = deque()
        self._state = "new"
        self._has_written = self._is_in_batch = False
        self._error: KafkaError | None = None
        """Fatal, or else the reason why the transaction has to be aborted."""
        self._unreported: KafkaError | None = None
        """A fatal error, until a poll has raised it."""
        self._has_lost_record = False
        self._sticky: dict[str, int] = {}

    def __len__(self) -> int:
        return len(self._reports)

    def __bool__(self) -> bool:
        return True

    def produce(
        self,
        topic: str,
        value: str | bytes | None = None,
        key: str | bytes | None = None,
        partition: int = -1,
        on_delivery: Report | None = None,
        callback: Report | None = None,
        timestamp: int = 0,
        headers: Any = None,
    ) -> None:
        self._check_alive()
        if self._error is not None and self._error.fatal():
            raise failure(KafkaError._FATAL, "Unable to produce message: Local: Fatal error")
        if self.transactional_id is not None and (self._state != "open" or self._error is not None):
            raise failure(KafkaError._STATE, "Unable to produce message: Local: Erroneous state")
        key, value = _encoded(key), _encoded(value)
        pairs = headers.items() if isinstance(headers, Mapping) else headers or ()
        headers = [(name, _encoded(text)) for name, text in pairs]
        content = b"".join([key or b"", value or b"", *(name.encode() + (text or b"") for name, text in headers)])
        if len(content) + _RECORD_BYTES > self._most_bytes:
            raise failure(KafkaError.MSG_SIZE_TOO_LARGE, "Unable to produce message: Broker: Message size too large")
        # librdkafka repeats a lost request by itself. So a loss stands for a long outage, and a batch has one at most.
        loss, self._is_in_batch = None if self._is_in_batch else self._broker.draw_loss(), True
        record = partial(Message, topic=topic, key=key, value=value, headers=headers or None)
        try:
            if loss != "request":
                partition = self._partition(topic, key) if partition < 0 else partition
                append = partial(self._append, topic, partition, record, key, content, timestamp or self._world.now_ms)
                message, error = self._world.write(f"produce {topic}-{partition}", append, content), None
            if loss is not None:
                raise failure(KafkaError._MSG_TIMED_OUT)
        except KafkaException as refusal:
            error = refusal.args[0]
            message = record(partition=partition, error=error)
            if error.code() == KafkaError._MSG_TIMED_OUT:
                self._has_lost_record = True
            elif self.transactional_id is not None:
                self._fail_transaction(error)
        report = on_delivery or callback or self._config.get("on_delivery")
        if report is not None and (error is not None or self._reports_all):
            self._reports.append((report, error, message))

    def _partition(self, topic: str, key: bytes | None) -> int:
        count, name = len(self._broker.topic(topic).logs), self._config.get("partitioner", "consistent_random")
        if name == "random" or (name.endswith("_random") and (key is None or (not key and "consistent" in name))):
            if topic not in self._sticky or str(self._config.get("sticky.partitioning.linger.ms")) == "0":
                self._sticky[topic] = self._world.chance.randrange(count)
            return self._sticky[topic]
        return _HASHES[name.removesuffix("_random")](key or b"", count)

    def _append(
        self, name: str, partition: int, record: Callable[..., Message], key: bytes | None, content: bytes, at_ms: int
    ) -> Message:
        topic, now_ms, kind = self._broker.topic(name), self._world.now_ms, TIMESTAMP_CREATE_TIME
        if (log := self._broker.log(name, partition)) is None:
            raise failure(KafkaError._UNKNOWN_PARTITION)
        transaction = None
        if self.transactional_id is not None:
            transaction = self._broker.transactions.ongoing(self.transactional_id, self.epoch)
            transaction.unmarked[log], self._has_written = 0, True
        if not self._fits(content, int(topic.setting("max.message.bytes")) - _BATCH_BYTES):
            raise failure(KafkaError.MSG_SIZE_TOO_LARGE)
        if key is None and "compact" in topic.setting("cleanup.policy"):
            raise failure(KafkaError.INVALID_RECORD)
        if topic.setting("message.timestamp.type") == "LogAppendTime":
            kind, at_ms = TIMESTAMP_LOG_APPEND_TIME, now_ms
        elif abs(at_ms - now_ms) > int(
            topic.setting(f"message.timestamp.{'after' if at_ms > now_ms else 'before'}.max.ms")
        ):
            raise failure(KafkaError.INVALID_TIMESTAMP)
        message = record(partition=partition, offset=log.end, timestamp=(kind, at_ms), leader_epoch=log.leader_epoch)
        log.append(at_ms, message, transaction)
        return message

    def _fits(self, content: bytes, most_bytes: int) -> bool:
        """The broker's limit is on compressed batches. Here each record is a batch, and each codec is zlib."""
        compresses = self._config.get("compression.type", "none") != "none"
        return len(content) <= most_bytes or (compresses and len(zlib.compress(content, 1)) <= most_bytes)

    def poll(self, timeout: float = -1) -> int:
        self._call()
        if not self._reports:
            self._block(timeout)
        return self._serve_reports()

    def flush(self, timeout: float = -1) -> int:  # noqa: ARG002
        self._call()
        self._serve_reports()
        return 0

    def purge(self) -> None:
        """No record waits in this producer."""
        self._call()

    def _serve_reports(self) -> int:
        count, self._is_in_batch = len(self._reports), False
        self._sticky.clear()
        while self._reports:
            report, error, message = self._reports.popleft()
            report(error, message)
        if (fatal := self._unreported) is not None:
            self._unreported = None
            raise KafkaException(fatal)
        return count

    def init_transactions(self, timeout: float = -1) -> None:
        def register() -> None:
            self.epoch = self._broker.transactions.register(self.transactional_id, self._timeout_ms)

        if self.transactional_id is None:
            raise failure(KafkaError._NOT_CONFIGURED)
        self._expect("new")
        self._request("init", register, timeout)
        self._state = "ready"

    def begin_transaction(self) -> None:
        self._expect("ready")
        self._state, self._has_written, self._has_lost_record = "open", False, False

    def send_offsets_to_transaction(
        self, positions: Iterable[confluent_kafka.TopicPartition], group_metadata: bytes, timeout: float = -1
    ) -> None:
        def add() -> None:
            group = self._broker.groups[group_metadata.decode()]
            if group.members:
                raise Unsupported("offsets in a transaction, for a group that has members")
            transaction = self._broker.transactions.ongoing(self.transactional_id, self.epoch)
            self._has_written = True
            transaction.offsets.setdefault(group, {}).update(group.checked(positions))

        self._expect("open")
        self._request("send offsets", add, timeout)

    def commit_transaction(self, timeout: float = -1) -> None:
        self._expect("open", "committing")
        self._serve_reports()
        if self._has_lost_record:
            self._fail_transaction(KafkaError(KafkaError._INCONSISTENT, "1 message(s) failed delivery"))
            raise KafkaException(self._error)
        self._state = "committing"
        self._request("commit", partial(self._end, "committed"), timeout)
        self._state = "ready"

    def abort_transaction(self, timeout: float = -1) -> None:
        if self._error is not None and not self._error.fatal():
            self._error, self._state = None, "aborting"
        self._expect("open", "aborting")
        self._serve_reports()
        self._state = "aborting"
        self._request("abort", partial(self._end, "aborted"), timeout)
        self._state = "ready"

    def _end(self, state: Any) -> None:
        if self._has_written:  # the broker knows nothing of an empty transaction
            self._broker.transactions.end(self.transactional_id, self.epoch, state)

    def _expect(self, *states: str) -> None:
        self._call()
        if self._error is not None:
            raise KafkaException(self._error)
        if self._state in states:
            return
        if self._state in ("committing", "aborting"):
            raise failure(KafkaError._CONFLICT, "Conflicting API call is already in progress", retriable=True)
        raise failure(KafkaError._STATE, f"Operation not valid in state {self._state}")

    def _request(self, what: str, effect: Callable[[], object], timeout_s: float) -> None:
        try:
            is_answered = self._write(f"{what} {self.transactional_id}", effect, timeout_s)
        except KafkaException as refusal:
            self._fail_transaction(refusal.args[0])
            raise KafkaException(self._error) from None
        if not is_answered:
            raise failure(KafkaError._TIMED_OUT, "Timed out waiting for operation to finish", retriable=True)

    def _fail_transaction(self, cause: KafkaError) -> None:
        if cause.code() == KafkaError.PRODUCER_FENCED:
            reason = "Local: This instance has been fenced by a newer instance"
            self._error = self._unreported = KafkaError(KafkaError._FENCED, reason, fatal=True)
        elif cause.code() in (KafkaError.INVALID_TRANSACTION_TIMEOUT, KafkaError.INVALID_TXN_STATE):
            self._error = self._unreported = KafkaError(cause.code(), cause.str(), fatal=True)
        else:
            self._error = KafkaError(cause.code(), cause.str(), txn_requires_abort=True)
