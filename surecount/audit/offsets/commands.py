"""Find out whether the open transaction of a command, and not of the job, holds a last stable offset back."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import closing
from typing import TYPE_CHECKING

from confluent_kafka import TopicPartition as ClientPartition

from surecount import clock
from surecount.audit.adjustments.spelling import entry_of
from surecount.kafka.partition import TopicPartition
from surecount.kafka.reader import open_consumer, partition_of

if TYPE_CHECKING:
    from surecount.config import Kafka

_UNCOMMITTED = {"isolation.level": "read_uncommitted", "max.partition.fetch.bytes": 16 << 10}


def held_by_commands(kafka: Kafka, stable: Mapping[TopicPartition, int], timeout_s: float) -> bool:
    """Whether one of the records at these last stable offsets is an adjustment, or cannot be read in time.

    The record at such an offset is the first one of the oldest open transaction.
    """
    unseen, deadline = set(stable), clock.monotonic() + timeout_s
    with closing(open_consumer(kafka, **_UNCOMMITTED)) as consumer:
        consumer.assign([ClientPartition(*topic_partition, offset) for topic_partition, offset in stable.items()])
        while unseen and clock.monotonic() < deadline:
            if (message := consumer.poll(0.1)) is None or message.topic() is None:
                continue
            if (topic_partition := (message.topic() or "", partition_of(message))) in unseen:
                if not message.error() and entry_of(message.value()) is not None:
                    return True
                unseen.discard(topic_partition)
                consumer.pause([ClientPartition(*topic_partition)])
    return bool(unseen)
