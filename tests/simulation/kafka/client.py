"""What all simulated clients share: requests that take time, writes that may get lost, and metadata."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any, NoReturn

from confluent_kafka import KafkaError, KafkaException
from confluent_kafka.admin import BrokerMetadata, ClusterMetadata, PartitionMetadata, TopicMetadata

from tests.simulation.errors import Unsupported
from tests.simulation.kafka.broker import Broker
from tests.simulation.scheduler import never

BROKER_ID = 1
_REQUEST_TIMEOUT_S = 60.0


class SimulatedClient:
    """Making a client has no effect on the world, since the product caches some."""

    def __init__(self, broker: Broker, config: Mapping[str, Any]) -> None:
        self._broker, self._world, self._config = broker, broker.world, config
        self._process = broker.world.current

    def __getattr__(self, name: str) -> NoReturn:
        if name.startswith("_"):
            raise AttributeError(name)
        raise Unsupported(f"{type(self).__name__}.{name}")

    def _is_on(self, name: str, default: bool = False) -> bool:
        return str(self._config.get(name, default)).lower() == "true"

    def _check_alive(self) -> None:
        self._world.check_alive()
        if self._process is not None:
            self._process.check_alive()

    def _call(self) -> None:
        self._check_alive()
        self._world.call()

    def _block(self, timeout_s: float | None, until: Callable[[], object] = never) -> bool:
        """Wait for a condition. A negative time-out means forever. The calls of actors never block."""
        if self._world.is_acting or timeout_s == 0:
            return bool(until())
        return self._world.sleep(None if timeout_s is None or timeout_s < 0 else timeout_s, until)

    def _write(self, what: str, effect: Callable[[], object], timeout_s: float | None) -> bool:
        """Send a request that changes something. Returns False after the time-out if it or its answer gets lost."""
        loss = self._broker.draw_loss()
        if loss is None:
            self._world.write(what, effect)
            return True
        if loss == "answer":
            with suppress(KafkaException):
                self._world.write(what, effect)
        self._block(_REQUEST_TIMEOUT_S if timeout_s is None or timeout_s < 0 else timeout_s)
        return False

    def list_topics(self, topic: str | None = None, timeout: float = -1) -> ClusterMetadata:  # noqa: ARG002
        self._call()
        node = _filled(BrokerMetadata(), id=BROKER_ID, host="127.0.0.1", port=9092)
        topics = {name: self._metadata_of(name) for name in (self._broker.topics if topic is None else [topic])}
        cluster = _filled(ClusterMetadata(), cluster_id="simulation", controller_id=BROKER_ID)
        return _filled(cluster, brokers={BROKER_ID: node}, topics=topics)

    def _metadata_of(self, name: str) -> TopicMetadata:
        if name not in self._broker.topics:
            return _filled(TopicMetadata(), topic=name, error=KafkaError(KafkaError.UNKNOWN_TOPIC_OR_PART))
        partitions = {
            number: _filled(PartitionMetadata(), id=number, leader=BROKER_ID, replicas=[BROKER_ID], isrs=[BROKER_ID])
            for number in range(len(self._broker.topics[name].logs))
        }
        return _filled(TopicMetadata(), topic=name, partitions=partitions)


def _filled(metadata: Any, **fields: object) -> Any:
    vars(metadata).update(fields)
    return metadata
