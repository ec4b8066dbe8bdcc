"""Describe and create a pipeline's topics, and read their offsets.

:mod:`surecount.cluster.kafka.topic_rules` has the rules for topic settings. All functions raise SurecountError.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace
from typing import Any

from confluent_kafka import TopicPartition as ClientPartition
from confluent_kafka.admin import OffsetSpec  # type: ignore[attr-defined]

from surecount._util.waiting import WaitTimeoutError, wait_until
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.patterns import with_matching
from surecount.cluster.kafka.settings import Cluster, Topic
from surecount.cluster.kafka.topic_rules import check_names, check_outputs, output_names, wanted_outputs, wanted_raw
from surecount.errors import SurecountError
from surecount.model.config import Kafka, Pathway, Pipeline

# Until all brokers know a new topic.
_PROPAGATION_S = 1.0


def describe(admin: Admin, names: Iterable[str], *, only_own: bool = False, if_shown: Collection[str] = ()) -> Cluster:
    """Describe a cluster with those topics of ``names`` and ``if_shown`` that exist.

    Raises SurecountError if this user may not describe one of ``names``; topics of ``if_shown`` are omitted then. If
    ``only_own``, the settings leave out the broker's defaults.
    """
    wanted = list(names)
    metadata = admin.metadata(wanted)
    known = [name for name in (*wanted, *if_shown) if name in metadata.topics]
    configs = admin.configs(known, only_own=only_own)
    topics = {}
    for name in known:
        partitions = metadata.topics[name].partitions
        replicas = min((len(p.replicas) for p in partitions.values()), default=0)
        topics[name] = Topic(name, len(partitions), replicas, configs[name])
    # The metadata lists live brokers only. Those that are down are still among the replicas.
    holders = {broker for one in metadata.topics.values() for p in one.partitions.values() for broker in p.replicas}
    return Cluster(len(metadata.brokers), frozenset(metadata.topics), topics, len({*metadata.brokers, *holders}))


def with_defaults(admin: Admin, cluster: Cluster) -> Cluster:
    """Add the settings of a broker, if one tells them."""
    broker = min(admin.metadata().brokers)
    try:
        return replace(cluster, defaults=admin.broker_configs([broker])[broker])
    except SurecountError:  # this user lacks the right, a service hides them, or the broker has just gone down
        return replace(cluster, defaults=None)


def describe_raw(pipeline: Pipeline, pathway: Pathway) -> Mapping[str, Topic]:
    """The existing raw topics of a pathway, by name, with those that match ``source.topic_pattern``."""
    kafka = pipeline.kafka_of(pathway)
    return describe(Admin(kafka), with_matching(kafka, pathway.topics, pipeline.source.topic_pattern)).topics


def check_sources(pipeline: Pipeline) -> list[str]:
    """Check that all raw topics exist. Raises SurecountError for problems on the pipeline's own cluster.

    Problems on other clusters are returned as warnings, since relays wait until their cluster and topics are there.
    """
    pattern = pipeline.source.topic_pattern
    if pattern is not None and not with_matching(pipeline.kafka, pipeline.source.topics, pattern):
        raise SurecountError(
            f"no topic at {pipeline.kafka.bootstrap_servers} matches source.topic_pattern, {pattern}",
            "create the first one, or correct the pattern, which must match the whole name; Kafka hides the topics "
            "that this user may not describe",
        )
    notes = []
    for pathway in pipeline.pathways:
        kafka = pipeline.kafka_of(pathway)
        try:
            check_names(kafka, pathway.topics, frozenset(Admin(kafka).metadata(pathway.topics).topics))
        except SurecountError as error:
            if not pipeline.is_relayed(pathway):
                raise
            notes.append(f"pathway {pathway.name!r}: {error.message}")
    return notes


def ensure_outputs(pipeline: Pipeline) -> list[str]:
    """Check the existing output topics and create the missing ones. Returns the names of the new ones."""
    admin, raw, names = Admin(pipeline.kafka), known_raw(pipeline), output_names(pipeline)
    cluster = describe(admin, names)
    check_outputs(pipeline, cluster, raw)
    created = create_outputs(pipeline, admin, cluster, raw)
    if created:
        # New topics take their other settings from the broker's defaults, which may be unsafe.
        check_outputs(pipeline, describe(admin, names), raw)
    return created


def create_outputs(pipeline: Pipeline, admin: Admin, cluster: Cluster, raw: Iterable[Topic]) -> list[str]:
    """Create the output topics that the cluster lacks, without checks. Returns the names of the new ones."""
    if all(name in cluster.topics for name in output_names(pipeline)):
        return []
    wanted = wanted_outputs(pipeline, with_defaults(admin, cluster), raw)
    return admin.create([topic for topic in wanted if topic.name not in cluster.topics])


def known_raw(pipeline: Pipeline) -> list[Topic]:
    """The existing raw topics, except on other clusters that do not answer. :func:`check_sources` warns of those."""
    raw: list[Topic] = []
    for pathway in pipeline.pathways:
        try:
            raw += describe_raw(pipeline, pathway).values()
        except SurecountError:
            if not pipeline.is_relayed(pathway):
                raise
    return raw


def ensure_source(pipeline: Pipeline, partitions: int) -> list[str]:
    """Create the missing raw topics of all pathways. Returns the names of the new ones."""
    return [name for pathway in pipeline.pathways for name in ensure_raw(pipeline, pathway, partitions)]


def ensure_raw(pipeline: Pipeline, pathway: Pathway, partitions: int) -> list[str]:
    """Create the missing raw topics of a pathway. Returns the names of the new ones."""
    admin = Admin(pipeline.kafka_of(pathway))
    existing = admin.metadata(pathway.topics).topics
    if not (missing := [name for name in pathway.topics if name not in existing]):
        return []
    return admin.create(wanted_raw(pipeline, missing, partitions, with_defaults(admin, describe(admin, []))))


def offsets(kafka: Kafka, topics: Iterable[str]) -> dict[tuple[str, int], tuple[int, int]]:
    """The earliest offset and the high watermark of each partition, open transactions included."""
    admin = Admin(kafka)
    names = list(topics)
    known: dict[str, Any] = {}

    def all_known() -> bool:
        known.update(admin.topics(names))
        return all(name in known for name in names)

    try:
        wait_until(all_known, _PROPAGATION_S, "the topics")
    except WaitTimeoutError:
        missing = [name for name in names if name not in known]
        raise SurecountError(f"no such topic at {kafka.bootstrap_servers}: {', '.join(missing)}") from None
    partitions = [ClientPartition(name, number) for name in names for number in known[name].partitions]
    if not partitions:
        return {}
    low = admin.offsets(partitions, OffsetSpec.earliest())  # type: ignore[no-untyped-call]
    high = admin.offsets(partitions, OffsetSpec.latest())  # type: ignore[no-untyped-call]
    return {topic_partition: (low[topic_partition], high[topic_partition]) for topic_partition in low}


def existing(kafka: Kafka, names: Collection[str]) -> list[str]:
    """The topics among ``names`` that exist. Raises DeniedError if this user may not describe one."""
    known = Admin(kafka).topics(names)
    return [name for name in names if name in known]


def ids_of(kafka: Kafka, names: Iterable[str]) -> dict[str, str]:
    """The topic ids of the existing topics among ``names``, by name."""
    return Admin(kafka).existing_ids(list(dict.fromkeys(names)))
