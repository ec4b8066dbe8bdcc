"""Brokers that hang, topics that lose records, and transactions that stay open."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager

import requests
from confluent_kafka import TopicPartition
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, ResourceType  # type: ignore[attr-defined]

from surecount._util.waiting import wait_until
from surecount.cluster.kafka import clients, topics
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.local.stack import Stack
from surecount.model.config import Kafka, Pipeline
from surecount.operate.chaos.freezing import Victim, frozen
from tests.drills.faults.jobs import restart
from tests.drills.scene import Scene
from tests.drills.traffic import event, producer

KEPT = "kept"
RETENTION_S = 360
_WEEK_S = 604_800
_REQUESTS, _REQUEST_BYTES = 7, 220_000


def brokers(stack: Stack) -> list[Victim]:
    """The brokers of a stack."""
    return [(name, pid) for name, pid in stack.processes().items() if name.startswith("kafka-")]


def alter(kafka: Kafka, topic: str, setting: str, value: object) -> None:
    """Change a setting of a topic."""
    entry = ConfigEntry(setting, str(value), incremental_operation=AlterConfigOpType.SET)
    resource = ConfigResource(ResourceType.TOPIC, topic, incremental_configs=[entry])
    admin = AdminClient({**clients.properties(kafka)})
    for altered in admin.incremental_alter_configs([resource]).values():
        altered.result(timeout=10)


def _ends(pipeline: Pipeline) -> dict[tuple[str, int], int]:
    found = topics.offsets(pipeline.kafka, pipeline.source.topics)
    return {one: high for one, (_, high) in found.items()}


def _west(scene: Scene) -> Stack:
    assert scene.west is not None
    return scene.west


@contextmanager
def broker_hangs(scene: Scene) -> Iterator[None]:
    """One broker of three hangs. It has the only replica of a raw topic."""
    pipeline = scene.pipeline("far")
    leader = Admin(pipeline.kafka).metadata().topics[pipeline.source.topics[0]].partitions[0].leader
    with frozen([one for one in brokers(_west(scene)) if one[0] == f"kafka-{leader}"]):
        yield


@contextmanager
def cluster_hangs(scene: Scene) -> Iterator[None]:
    """All brokers of a cluster hang. It is one of two pathways, and a spool sends there."""
    streams = scene.traffic.of("ways.west")
    usual = streams[0].rate
    scene.spool("ways", "spool-ways", "--max-bytes", "2 MiB")
    address = scene.addresses["spool-ways"]
    for stream in streams:
        stream.rate = 0
    with frozen(brokers(_west(scene))):
        for number in range(_REQUESTS):
            now_ms = time.time_ns() // 1_000_000
            body = event(f"spooled.{number}", now_ms, padding=_REQUEST_BYTES)
            requests.post(f"http://{address}/events", data=body, timeout=10).raise_for_status()
        yield
    for stream in streams:
        stream.rate = usual


@contextmanager
def unread(scene: Scene) -> Iterator[None]:
    """A job stays stopped, and its records come near the end of their retention."""
    pipeline = scene.pipeline(KEPT)
    topic = pipeline.source.topics[0]
    alter(pipeline.kafka, topic, "retention.ms", RETENTION_S * 1000)
    scene.life(KEPT).stop(pipeline.jobs)
    yield
    alter(pipeline.kafka, topic, "retention.ms", _WEEK_S * 1000)


@contextmanager
def deleted(scene: Scene) -> Iterator[None]:
    """Records are deleted that a stopped job has not read."""
    pipeline = scene.pipeline(KEPT)
    life = scene.life(KEPT)
    life.stop(pipeline.jobs)
    read = _ends(pipeline)

    def unread() -> dict[tuple[str, int], int]:
        ends = _ends(pipeline)
        return ends if all(end > read[one] for one, end in ends.items()) else {}

    ends = wait_until(unread, 30, "records in each partition")
    admin = AdminClient({**clients.properties(pipeline.kafka)})
    for of_partition in admin.delete_records([TopicPartition(*one, end) for one, end in ends.items()]).values():
        of_partition.result(timeout=10)
    yield
    life.start(pipeline.jobs, accepted=["records_gone"])


@contextmanager
def topic_deleted(scene: Scene) -> Iterator[None]:
    """Someone deletes a topic that a running job writes."""
    pipeline = scene.pipeline("storage")
    topic = pipeline.topics.corrections
    admin = AdminClient({**clients.properties(pipeline.kafka)})
    admin.delete_topics([topic])[topic].result(timeout=10)
    yield
    topics.ensure_outputs(pipeline)
    restart(scene, "storage", "topic_made_anew")


@contextmanager
def left_open(scene: Scene) -> Iterator[None]:
    """A producer neither commits nor aborts its transaction on a raw topic."""
    pipeline = scene.pipeline("watched")
    other = producer(pipeline.kafka, transactional_id="till-1", transaction_timeout_ms=900_000)
    other.init_transactions(30)
    other.begin_transaction()
    other.produce(pipeline.source.topics[0], b"{}", partition=0)
    other.flush(30)
    yield
    other.abort_transaction(30)


@contextmanager
def wrong_setting(scene: Scene) -> Iterator[None]:
    """Someone sets results to have producers' timestamps, by which Kafka would delete them too early."""
    pipeline = scene.pipeline("watched")
    name = "message.timestamp.type"
    alter(pipeline.kafka, pipeline.topics.results, name, "CreateTime")
    yield
    alter(pipeline.kafka, pipeline.topics.results, name, "LogAppendTime")
