"""A simulated admin client. Its futures are done when it returns them. Its user has all rights."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from concurrent.futures import Future
from functools import partial
from typing import Any

from confluent_kafka import OFFSET_END, IsolationLevel, KafkaError, KafkaException, TopicCollection, TopicPartition
from confluent_kafka.admin import (
    AclOperation,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    ConfigSource,
    ConsumerGroupListing,
    DeletedRecords,
    ListConsumerGroupsResult,
    ListOffsetsResultInfo,
    NewPartitions,
    NewTopic,
    OffsetSpec,
    ResourceType,
    TopicDescription,
)

from tests.simulation.errors import Unsupported
from tests.simulation.kafka import settings
from tests.simulation.kafka.client import SimulatedClient
from tests.simulation.kafka.errors import failure
from tests.simulation.kafka.log import PartitionLog

_TOPIC_OPERATIONS = "READ WRITE CREATE DELETE ALTER DESCRIBE DESCRIBE_CONFIGS ALTER_CONFIGS"
Futures = dict[Any, Future[Any]]


def _future(answer: Callable[..., object], *arguments: object) -> Future[Any]:
    future: Future[Any] = Future()
    try:
        future.set_result(answer(*arguments))
    except KafkaException as error:
        future.set_exception(error)
    return future


class SimulatedAdmin(SimulatedClient):
    """Each topic of a request is a write of its own."""

    def poll(self, timeout: float = -1) -> int:
        self._call()
        self._block(timeout)
        return 0

    def _answers(self, keys: Iterable[Any], answer: Callable[[Any], object]) -> Futures:
        self._call()
        return {key: _future(answer, key) for key in keys}

    def _change(self, what: str, effect: Callable[[], object], timeout_s: float | None) -> None:
        if not self._write(what, effect, timeout_s):
            raise failure(
                KafkaError._TRANSPORT, "Failed while waiting for response from broker: Local: Broker transport failure"
            )

    def create_topics(
        self, new_topics: list[NewTopic], request_timeout: float | None = None, validate_only: bool = False
    ) -> Futures:
        def create(name: str) -> None:
            topic = topics[name]
            self._broker.check_new_topic(name, topic.config or {}, topic.replication_factor)
            if not validate_only:
                count = topic.num_partitions if topic.num_partitions > 0 else 1
                self._change(
                    f"create {name}", partial(self._broker.create_topic, name, count, topic.config), request_timeout
                )

        topics = {topic.topic: topic for topic in new_topics}
        return self._answers(topics, create)

    def create_partitions(self, new_partitions: list[NewPartitions], request_timeout: float | None = None) -> Futures:
        def add(name: str) -> None:
            self._change(f"widen {name}", partial(self._broker.add_partitions, name, totals[name]), request_timeout)

        totals = {new.topic: new.new_total_count for new in new_partitions}
        return self._answers(totals, add)

    def delete_topics(self, topics: list[str], request_timeout: float | None = None) -> Futures:
        def delete(name: str) -> None:
            self._change(f"delete {name}", partial(self._broker.delete_topic, name), request_timeout)

        return self._answers(topics, delete)

    def delete_consumer_groups(self, names: list[str], request_timeout: float | None = None) -> Futures:
        def delete(name: str) -> None:
            group = self._broker.groups[name]
            if group.members:
                raise failure(KafkaError.NON_EMPTY_GROUP)
            if not group.offsets:
                raise failure(KafkaError.GROUP_ID_NOT_FOUND)
            self._change(f"delete group {name}", group.offsets.clear, request_timeout)

        return self._answers(names, delete)

    def delete_records(self, partitions: list[TopicPartition], request_timeout: float | None = None) -> Futures:
        def delete(until: TopicPartition) -> DeletedRecords:
            log = self._log(until)
            offset = log.end if until.offset == OFFSET_END else until.offset
            if offset > log.end:
                raise failure(KafkaError.OFFSET_OUT_OF_RANGE)
            what = f"delete {log.topic}-{log.number} before {offset}"
            self._change(what, partial(log.delete_before, offset), request_timeout)
            return DeletedRecords(log.start)

        return self._answers(partitions, delete)

    def incremental_alter_configs(
        self, resources: list[ConfigResource], request_timeout: float | None = None
    ) -> Futures:
        def alter(resource: ConfigResource) -> None:
            entries = resource.incremental_configs
            operations = {entry.incremental_operation for entry in entries}
            if resource.restype != ResourceType.TOPIC or operations != {AlterConfigOpType.SET}:
                raise Unsupported(f"{operations} on {resource}")
            topic, values = self._broker.topic(resource.name), {entry.name: entry.value for entry in entries}
            self._broker.check_settings(values)
            self._change(f"alter {resource.name} {values}", partial(topic.own.update, values), request_timeout)

        return self._answers(resources, alter)

    def describe_configs(self, resources: list[ConfigResource], request_timeout: float | None = None) -> Futures:  # noqa: ARG002
        def entries(values: Mapping[str, str], source: ConfigSource) -> dict[str, ConfigEntry]:
            return {name: ConfigEntry(name, value, source.value) for name, value in values.items()}

        def describe(resource: ConfigResource) -> dict[str, ConfigEntry]:
            if resource.restype == ResourceType.BROKER:
                return entries(self._broker.settings, ConfigSource.STATIC_BROKER_CONFIG)
            own = entries(self._broker.topic(resource.name).own, ConfigSource.DYNAMIC_TOPIC_CONFIG)
            return entries(settings.TOPIC, ConfigSource.DEFAULT_CONFIG) | own

        return self._answers(resources, describe)

    def describe_topics(
        self,
        topics: TopicCollection,
        request_timeout: float | None = None,  # noqa: ARG002
        include_authorized_operations: bool = False,
    ) -> Futures:
        operations = [AclOperation[name] for name in _TOPIC_OPERATIONS.split() if include_authorized_operations]
        return self._answers(
            topics.topic_names, lambda name: TopicDescription(name, self._broker.topic(name).id, False, [], operations)
        )

    def list_offsets(
        self,
        specs: Mapping[TopicPartition, OffsetSpec],
        isolation_level: IsolationLevel = IsolationLevel.READ_UNCOMMITTED,
        request_timeout: float | None = None,  # noqa: ARG002
    ) -> Futures:
        def look_up(partition: TopicPartition) -> ListOffsetsResultInfo:
            if specs[partition] is OffsetSpec.max_timestamp():
                raise Unsupported("the offset of the largest timestamp")
            committed = isolation_level == IsolationLevel.READ_COMMITTED
            return ListOffsetsResultInfo(
                self._log(partition).offset_at(specs[partition]._value, committed=committed), -1, 0
            )

        return self._answers(specs, look_up)

    def list_consumer_groups(self, request_timeout: float | None = None) -> Future[Any]:  # noqa: ARG002
        self._call()
        groups = self._broker.groups
        for group in groups.values():
            group.expire_offsets()
        known = [ConsumerGroupListing(name, not g.members) for name, g in groups.items() if g.members or g.offsets]
        return _future(ListConsumerGroupsResult, known, [])

    def _log(self, partition: TopicPartition) -> PartitionLog:
        if (log := self._broker.log(partition.topic, partition.partition)) is None:
            raise failure(KafkaError._NOENT, "Failed to query partition leaders: No leaders found")
        return log
