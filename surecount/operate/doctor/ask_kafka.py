"""Gather facts from brokers with the admin client, and with a JVM for what that client does not offer."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import replace

from surecount._util import clock
from surecount.cluster.flink.transactions import ask
from surecount.cluster.kafka import consumer_groups, topics
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.settings import Topic
from surecount.cluster.kafka.topic_rules import output_names
from surecount.errors import DeniedError, SurecountError
from surecount.history.log import KafkaLog
from surecount.model.config import Kafka, Pipeline
from surecount.operate.doctor.facts import Broken, Hidden, KafkaFacts, Offsets, PartitionState, Unknown
from surecount.operate.doctor.kafka_rules import INTERNAL

# A record expires soon when less than a fifth of its retention is left.
_EXPIRES_SOON = 0.8


def or_unknown[T](look: Callable[[], T]) -> T | Unknown:
    """Call ``look``. Returns its result, or the reason why it failed: :class:`Broken`, unless a right is lacking."""
    try:
        return look()
    except DeniedError as error:
        return Hidden(error.message)
    except SurecountError as error:
        return Broken(error.message)


def own_names(pipeline: Pipeline) -> list[str]:
    """The pipeline's topics on its own cluster."""
    raw = [topic for pathway in pipeline.pathways if not pipeline.is_relayed(pathway) for topic in pathway.topics]
    return [*raw, *output_names(pipeline)]


def clusters(pipeline: Pipeline) -> dict[str | None, tuple[Kafka, list[str]]]:
    """Each cluster with the pipeline's topics on it, by pathway name. None is the pipeline's own cluster."""
    found: dict[str | None, tuple[Kafka, list[str]]] = {None: (pipeline.kafka, own_names(pipeline))}
    remote = [pathway for pathway in pipeline.pathways if pipeline.is_relayed(pathway)]
    return found | {pathway.name: (pipeline.kafka_of(pathway), pathway.topics) for pathway in remote}


def settings_of(kafka: Kafka, names: Iterable[str]) -> KafkaFacts | Unknown:
    """Describe a cluster's brokers and topics, without offsets and transactions."""
    return or_unknown(lambda: _settings(Admin(kafka, trusts_one=True), kafka, list(names)))


def _settings(admin: Admin, kafka: Kafka, names: list[str]) -> KafkaFacts:
    cluster = topics.describe(admin, names, if_shown=INTERNAL)
    metadata = admin.metadata()
    copies = {
        (name, number): PartitionState(partition.leader >= 0, len(partition.replicas), len(partition.isrs))
        for name in cluster.topics
        for number, partition in metadata.topics[name].partitions.items()
    }
    settings = or_unknown(lambda: admin.broker_configs(metadata.brokers))
    return KafkaFacts(
        kafka.bootstrap_servers, cluster.brokers, cluster.topics, copies, settings, known_brokers=cluster.known_brokers
    )


def with_offsets(kafka: Kafka, facts: KafkaFacts) -> KafkaFacts:
    """Add the offsets of the pipeline's topics."""
    return replace(facts, offsets=or_unknown(lambda: _offsets(KafkaLog(kafka), facts)))


def _offsets(log: KafkaLog, facts: KafkaFacts) -> dict[TopicPartition, Offsets]:
    topic_partitions = [(topic, number) for topic, number in facts.partitions if topic not in INTERNAL]
    # Read the last stable offsets last: a commit in between must not look like an open transaction.
    low, high, stable = log.begins(topic_partitions), log.ends(topic_partitions), log.stable(topic_partitions)
    expiring = _expiring(log, facts.topics, high)
    return {
        topic_partition: Offsets(
            low[topic_partition],
            max(high[topic_partition], stable[topic_partition]),
            stable[topic_partition],
            expiring.get(topic_partition),
        )
        for topic_partition in low
    }


def _expiring(
    log: KafkaLog, known: Mapping[str, Topic], high: Mapping[TopicPartition, int]
) -> dict[TopicPartition, int]:
    """Find the first offset of each partition that does not expire soon. Topics that are kept forever are left out."""
    now_ms = clock.now_ms()
    found: dict[TopicPartition, int] = {}
    for name, topic in known.items():
        of_topic = [topic_partition for topic_partition in high if topic_partition[0] == name]
        if topic.retention_ms < 0 or "delete" not in topic.config.get("cleanup.policy", "delete") or not of_topic:
            continue
        younger = log.at_time(of_topic, int(now_ms - _EXPIRES_SOON * topic.retention_ms))
        found |= {topic_partition: younger.get(topic_partition, high[topic_partition]) for topic_partition in of_topic}
    return found


def committed(
    kafka: Kafka, group: str, facts: KafkaFacts | Unknown, names: Collection[str]
) -> dict[TopicPartition, int] | Unknown:
    """Read the offsets that a group has committed."""
    if isinstance(facts, Unknown):
        return facts
    topic_partitions = [topic_partition for topic_partition in facts.partitions if topic_partition[0] in names]
    return or_unknown(lambda: consumer_groups.committed(kafka, group, topic_partitions)) if topic_partitions else {}


def with_transactions(
    kafka: Kafka, environment: Mapping[str, str], facts: KafkaFacts, prefixes: Collection[str] = ()
) -> KafkaFacts:
    """Add open transactions, the cluster's feature levels, and which of the ``prefixes`` are hidden from this user."""
    answer = or_unknown(lambda: ask(kafka, environment, about=prefixes))
    if isinstance(answer, Unknown):
        return replace(facts, transactions=answer, features=answer)
    return replace(facts, transactions=answer.transactions, features=answer.features, hidden_ids=answer.hidden)
