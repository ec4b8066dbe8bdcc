"""Whether all brokers that hold a job's topics are in sync, for ``surecount status``."""

from __future__ import annotations

from collections.abc import Collection
from typing import Any

from surecount.config import Kafka
from surecount.doctor.ask_kafka import or_unknown
from surecount.doctor.facts import Unknown
from surecount.doctor.findings import Finding, unchecked
from surecount.doctor.formatting import topic_partitions
from surecount.kafka.admin import Admin
from surecount.kafka.membership import address_of
from surecount.kafka.partition import TopicPartition


def check_job(name: str, kafka: Kafka, topics: Collection[str]) -> list[Finding]:
    """A finding for each broker that lacks records of ``topics``."""
    answers = or_unknown(lambda: _metadata_of_two(kafka))
    if isinstance(answers, Unknown):
        return [unchecked(answers, f"{name}: its replicas were not checked")]
    behind: dict[int, set[TopicPartition]] = {}
    for metadata in answers:
        for topic in metadata.topics.keys() & topics:
            for number, partition in metadata.topics[topic].partitions.items():
                for broker in set(partition.replicas).difference(partition.isrs):
                    behind.setdefault(broker, set()).add((topic, number))
    return [
        Finding("fail", f"{name}: broker {broker} is down, cut off or behind, for {topic_partitions(partitions)}")
        for broker, partitions in sorted(behind.items())
    ]


def _metadata_of_two(kafka: Kafka) -> list[Any]:
    """Ask two brokers. One that is cut off from the others still answers, and lists itself as in sync."""
    first = Admin(kafka).metadata()
    asked = [broker for _, broker in sorted(first.brokers.items())][:2] if len(first.brokers) > 1 else []
    addresses = [address_of(one) for one in asked]
    return [first, *(Admin(kafka.model_copy(update={"bootstrap_servers": one})).metadata() for one in addresses)]
