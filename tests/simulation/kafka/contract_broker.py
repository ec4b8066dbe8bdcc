"""What the contracts need of a broker, whether it is simulated or real."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, field
from itertools import count
from typing import Any

from confluent_kafka import IsolationLevel, KafkaError, KafkaException, TopicPartition
from confluent_kafka.admin import OffsetSpec

from surecount._util import clock
from surecount._util.waiting import wait_until
from surecount.cluster.kafka import clients, consumer_groups
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.settings import Topic
from surecount.model.config import Kafka
from tests.simulation.kafka.broker import Loss

TIMEOUT_S = 20
SETTINGS = {"offsets.retention.minutes": "1"}
"""How both brokers differ from that of a local stack."""
END = "end of partition"
_numbers = count()


@dataclass
class ContractBroker:
    """Makes clients through the product's own module.

    - ``losing`` loses the next request with some bytes, or its answer. No retry succeeds until its block ends, or 5 s.
    - ``clean`` applies retention, which a real broker does by itself.
    """

    address: str
    losing: Callable[[Loss, bytes], AbstractContextManager[object]]
    clean: Callable[[], object]
    consumers: list[Any] = field(default_factory=list)

    def __post_init__(self) -> None:
        self.kafka = Kafka(bootstrap_servers=self.address)
        self.admin = clients.admin({"bootstrap.servers": self.address})
        # Committed here, so that its minute passes while other tests run.
        self.old_topic = self.topic()
        self.old_commit_s = clock.monotonic()
        consumer_groups.commit(self.kafka, self.old_topic, {(self.old_topic, 0): 1})

    def topic(self, partitions: int = 1, config: dict[str, str] | None = None) -> str:
        """Create a topic. Its name also serves as that of a group and as a transactional id."""
        name = f"contract-{next(_numbers)}"
        Admin(self.kafka).create([Topic(name, partitions, 1, config or {})])
        return name

    def producer(self, config: dict[str, Any] | None = None) -> Any:
        return clients.producer({"bootstrap.servers": self.address, "enable.idempotence": True, **(config or {})})

    def transaction(self, topic: str, *values: bytes, config: dict[str, Any] | None = None) -> Any:
        """A new producer, whose open transaction has written ``values`` to partition 0."""
        producer = self.producer({"transactional.id": topic, **(config or {})})
        producer.init_transactions(TIMEOUT_S)
        producer.list_topics(topic, TIMEOUT_S)  # or it would look for the topic a second later
        producer.begin_transaction()
        for value in values:
            producer.produce(topic, value, partition=0)
        assert producer.flush(TIMEOUT_S) == 0
        return producer

    def send(self, topic: str, *records: bytes | dict[str, Any], config: dict[str, Any] | None = None) -> list[Any]:
        """Send values, or arguments of ``produce``. Returns the message or the error code of each report."""
        producer, reports = self.producer(config), []
        for record in records:
            arguments = record if isinstance(record, dict) else {"value": record, "partition": 0}
            producer.produce(topic, **arguments, on_delivery=lambda e, sent: reports.append(e.code() if e else sent))
        assert producer.flush(TIMEOUT_S) == 0
        return reports

    def consumer(self, group: str, config: dict[str, Any] | None = None) -> Any:
        defaults = {"enable.auto.commit": False, "enable.partition.eof": True, "auto.offset.reset": "error"}
        quick = {"fetch.wait.max.ms": 10, "session.timeout.ms": 6_000, "heartbeat.interval.ms": 100}
        properties = {"bootstrap.servers": self.address, "group.id": group, **defaults, **quick, **(config or {})}
        self.consumers.append(clients.consumer(properties))
        return self.consumers[-1]

    def reader(self, topic: str, offset: int = 0, config: dict[str, Any] | None = None) -> Any:
        consumer = self.consumer(topic, config)
        consumer.assign([TopicPartition(topic, 0, offset)])
        return consumer

    def close_consumers(self) -> None:
        while self.consumers:
            self.consumers.pop().close()

    def offset(self, topic: str, spec: OffsetSpec, *, committed: bool = False, partition: int = 0) -> int:
        level = IsolationLevel.READ_COMMITTED if committed else IsolationLevel.READ_UNCOMMITTED
        [future] = self.admin.list_offsets({TopicPartition(topic, partition): spec}, isolation_level=level).values()
        return future.result().offset

    def wait_for_stable(self, topic: str, offset: int, partition: int = 0) -> None:
        """A broker confirms the end of a transaction before it has written the markers."""

        def stable() -> int:
            return self.offset(topic, OffsetSpec.latest(), committed=True, partition=partition)

        wait_until(lambda: stable() == offset, TIMEOUT_S, f"the last stable offset {offset}", 0.02, seen=stable)


def next_message(consumer: Any) -> Any:
    # A message without a value is false.
    return wait_until(lambda: consumer.consume(1, 0.1), TIMEOUT_S, "a message", 0)[0]


def until_end(consumer: Any) -> list[tuple[int, object]]:
    """The offset and value of each message up to the first event, which has END or its error code as the value."""
    messages = []
    while (message := next_message(consumer)).error() is None:
        messages.append((message.offset(), message.value()))
    code = message.error().code()
    return [*messages, (message.offset(), END if code == KafkaError._PARTITION_EOF else code)]


@contextmanager
def raises(code: int, kind: str = "") -> Iterator[None]:
    """Expect an error of Kafka. ``kind`` is the flag that it has: fatal, retriable or txn_requires_abort."""
    try:
        yield
    except KafkaException as failure:
        error = failure.args[0]
        flags = [name for name in ("fatal", "retriable", "txn_requires_abort") if getattr(error, name)()]
        assert (error.name(), flags) == (KafkaError(code).name(), kind.split()), f"{error}, {flags}"
    else:
        raise AssertionError(f"no {KafkaError(code).name()}")
