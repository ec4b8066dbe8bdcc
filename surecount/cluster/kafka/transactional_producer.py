"""A producer that commits records and consumer offsets in one Kafka transaction.

Two bugs of librdkafka could block a caller forever:

- A call may never return after the coordinator was away (https://github.com/confluentinc/librdkafka/issues/5456). So
  each call runs in a thread that can be abandoned.
- Offsets may never be sent after all brokers were away (librdkafka#5511). So ``metadata.recovery.strategy`` is none.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from itertools import repeat
from threading import Thread
from typing import Any

from confluent_kafka import KafkaError, KafkaException, Message
from confluent_kafka import TopicPartition as ClientPartition

from surecount._util import clock
from surecount._util.wording import plural
from surecount.cluster.kafka import clients
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.refusals import LoginError, NoBrokerError
from surecount.errors import SurecountError
from surecount.model.config import Kafka

Offsets = list[tuple[Any, list[ClientPartition]]]
"""Consumer group metadata (``Consumer.consumer_group_metadata()``), each with the offsets to commit for the group."""
Headers = list[tuple[str, str | bytes | None]]

FENCED = (KafkaError._FENCED, KafkaError._FATAL)
"""Error codes after which this producer is unusable, mostly because another one has the same transactional id."""
_BY_KEY = -1
_NOW = 0  # librdkafka's value for "now"
_STEP_S = 0.5
_STUCK_S = 5.0
RECORD_ERRORS = (
    KafkaError.MSG_SIZE_TOO_LARGE,
    KafkaError.INVALID_RECORD,
    KafkaError.INVALID_TIMESTAMP,
    KafkaError.POLICY_VIOLATION,
)
"""Errors that come again, however often the record is sent."""
_REFUSALS = (*RECORD_ERRORS, KafkaError.TOPIC_AUTHORIZATION_FAILED)
_DEFAULTS = {
    "compression.type": "lz4",
    "linger.ms": 20,
    "retry.backoff.ms": 100,
    "retry.backoff.max.ms": 5_000,
    # Partition keys like Java's producers do.
    "partitioner": "murmur2_random",
    "metadata.recovery.strategy": "none",
}


@dataclass(frozen=True, slots=True)
class Record:
    """A record to send. By default its key selects the partition, and its timestamp is the time of sending."""

    topic: str
    value: bytes | None
    key: bytes | None = None
    partition: int = _BY_KEY
    timestamp_ms: int = _NOW
    headers: Headers | None = None


@dataclass(frozen=True, slots=True)
class Records:
    """Many records of one topic, which cost much less than a :class:`Record` for each. ``keys`` may be empty.

    ``values`` are read again for each attempt, so they must not be an iterator.
    """

    topic: str
    values: Iterable[bytes]
    keys: Sequence[bytes | None] = ()


@dataclass
class _Reports:
    """What a client has reported.

    It must not refer to the client. A record under way holds its callback where Python's collector cannot see it, so
    the client and its threads would never end.
    """

    reason: str = ""
    refusal: KafkaError | None = None

    def on_failure(self, error: KafkaError | None, _message: Message | None) -> None:
        if error is not None and error.code() in _REFUSALS:
            self.refusal = self.refusal or error

    def on_error(self, error: KafkaError) -> None:
        # Less informative than the errors of the single brokers, which come too.
        if error.code() != KafkaError._ALL_BROKERS_DOWN:
            self.reason = error.str()


class TransactionalProducer:
    """A producer with the transactional id ``name``. Connecting fences earlier producers with that id.

    - ``defaults``: properties of librdkafka that the pipeline file may override.
    - ``settings``: properties that it may not override.
    - ``check_patience``: called during every wait with the reason for it; raises to end the wait.
    - ``stuck_s``: a call of librdkafka that takes longer counts as stuck and raises KafkaException. Then
      :meth:`connect` again.
    - ``on_produced``: called before each commit, for tests that end the process there.
    """

    def __init__(
        self,
        kafka: Kafka,
        name: str,
        check_patience: Callable[[str], None],
        *,
        defaults: Mapping[str, Any],
        settings: Mapping[str, Any],
        stuck_s: float = _STUCK_S,
        on_produced: Callable[[], object] = lambda: None,
    ) -> None:
        self._kafka, self._on_produced = kafka, on_produced
        self._check_patience = check_patience
        self._stuck_s = stuck_s
        self._reports = _Reports()
        self.is_undecided = False
        """Whether the commit of the last transaction was sent, but not confirmed."""
        self._config: dict[str, Any] = {
            **_DEFAULTS,
            **defaults,
            **clients.properties(kafka),
            **settings,
            "enable.idempotence": True,
            "acks": "all",
            "transactional.id": name,
            "delivery.report.only.error": True,
            "on_delivery": self._reports.on_failure,
            "error_cb": self._reports.on_error,
        }

    @property
    def refusal(self) -> KafkaError | None:
        """Why Kafka refused a record of the last transaction; None if it did not."""
        return self._reports.refusal

    def connect(self) -> None:
        """Create a new client and register its transactional id. Call it again after a failure.

        Raises KafkaException, or SurecountError for invalid properties.
        """
        while True:
            try:
                self._producer = clients.producer({**self._config, "bootstrap.servers": self._servers()})
            except KafkaException as error:
                raise SurecountError(
                    f"a transactional producer cannot use these kafka.properties: {clients.reason(error)}"
                ) from error
            except (LoginError, NoBrokerError) as error:  # the token command fails, which may pass like an outage
                self._check_patience(error.message)
                clock.sleep(_STEP_S)
                continue
            try:
                self._call(self._producer.init_transactions)
            except KafkaException as failure:
                if failure.args[0].code() != KafkaError._TIMED_OUT:
                    raise
                self._check_patience(self._reports.reason or clients.reason(failure))
            else:
                return

    def _servers(self) -> str:
        """The cluster's members, if they are known soon. A client would wait forever for a former coordinator."""
        kafka = self._kafka  # by self, an abandoned thread would keep the client
        found = [kafka.bootstrap_servers]

        def ask(_timeout_s: float) -> None:
            with suppress(SurecountError):
                found.append(Admin(kafka).current().bootstrap_servers)

        with suppress(KafkaException):
            self._call_in_thread(ask)
        return found[-1]

    def transact(self, records: Iterable[Record | Records], offsets: Offsets) -> None:
        """Commit records and offsets in one transaction.

        Raises KafkaException. Kafka may then still have committed the transaction if ``is_undecided`` is set.
        """
        try:
            self._transact(records, offsets)
        except SystemError as error:
            raise _unwrapped(error) from error
        except KafkaException as failure:
            # The client may refuse a record itself. If a broker does, the report of it may still wait for a call.
            self._reports.on_failure(failure.args[0], None)
            self._producer.poll(0)
            raise

    def _transact(self, records: Iterable[Record | Records], offsets: Offsets) -> None:
        self._reports.reason, self._reports.refusal = "", None
        self.is_undecided = False
        self._producer.begin_transaction()
        for record in records:
            if isinstance(record, Records):
                self._produce_all(record)
            else:
                self._produce(record)
        while True:
            # Repeated in every round, because flush does not report a failed transaction and this call does.
            for group, positions in offsets:
                self._call(partial(self._producer.send_offsets_to_transaction, positions, group))
            if not (left := self._producer.flush(_STEP_S)):
                break
            self._check_patience(self._reports.reason or f"{plural(left, 'records are')} not acknowledged")
        self._on_produced()
        # All records are flushed, so this call sends the commit at once. From here on no abort is possible.
        self.is_undecided = True
        self._call(self._producer.commit_transaction)
        self.is_undecided = False

    def pause(self) -> None:
        """Wait a moment before a retry."""
        self._producer.poll(_STEP_S)

    def abort(self) -> None:
        """Abort the open transaction, if possible. Otherwise it blocks readers until the broker times it out."""
        with suppress(KafkaException):
            self._call(self._producer.abort_transaction)

    def _produce_all(self, records: Records) -> None:
        produce, topic = self._producer.produce, records.topic
        for value, key in zip(records.values, records.keys or repeat(None), strict=False):
            try:
                produce(topic, value, key)
            except BufferError:
                self._produce(Record(topic, value, key))  # waits for room

    def _produce(self, record: Record) -> None:
        while True:
            try:
                self._producer.produce(
                    record.topic,
                    record.value,
                    record.key,
                    record.partition,
                    timestamp=record.timestamp_ms,
                    headers=record.headers,
                )
                return
            except BufferError:
                self._producer.poll(_STEP_S)
                self._check_patience(self._reports.reason or "the producer's memory stays full")

    def _call(self, step: Callable[[float], object]) -> None:
        """Call a transactional method of librdkafka, and retry while its errors are retriable."""
        while True:
            try:
                self._call_in_thread(step)
                return
            except KafkaException as failure:
                if not failure.args[0].retriable():
                    raise
                self._reports.reason = self._reports.reason or clients.reason(failure)
            self._producer.poll(0)
            self._check_patience(self._reports.reason)

    def _call_in_thread(self, step: Callable[[float], object]) -> None:
        """Call ``step`` in a thread, and abandon the thread if it is stuck."""
        errors: list[Exception] = []

        def call() -> None:
            try:
                step(_STEP_S)
            except Exception as error:  # noqa: BLE001 - raised below
                # With this frame, it would keep the client of an abandoned call in a cycle of references.
                errors.append(error.with_traceback(None))

        thread = Thread(target=call, daemon=True)
        thread.start()
        stuck = clock.monotonic() + self._stuck_s
        thread.join(_STEP_S)
        while thread.is_alive():
            self._check_patience(self._reports.reason)
            if clock.monotonic() >= stuck:
                raise KafkaException(KafkaError(KafkaError._TIMED_OUT, "Kafka's client is stuck"))
            thread.join(_STEP_S)
        if errors:
            raise _unwrapped(errors[0])


def _unwrapped(error: Exception) -> Exception:
    """The KafkaException inside a SystemError, which is how the client reports fatal errors raised in callbacks."""
    cause = error.__cause__
    return cause if isinstance(error, SystemError) and isinstance(cause, KafkaException) else error
