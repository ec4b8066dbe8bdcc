"""Read ranges of offsets with a consumer that serves many readings. It imports little, for the sake of ``sifter``."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping
from itertools import groupby

from confluent_kafka import KafkaError, Message
from confluent_kafka import TopicPartition as ClientPartition

from surecount import clock
from surecount.kafka.alignment import Run
from surecount.kafka.clients import Consumer
from surecount.kafka.partition import TopicPartition

_BATCH_BYTES = 8 << 20
_MAX_BATCH = 400
"""So many records stay in the CPU's cache until they are freed. In batches of 10,000, each takes 70 % longer."""


def read_ranges(
    consumer: Consumer,
    ranges: Mapping[TopicPartition, tuple[int, int]],
    on_poll: Callable[[float, Collection[TopicPartition]], object],
    on_error: Callable[[Message, KafkaError], object],
    *,
    is_sample: bool = False,
) -> Iterator[Run]:
    """The records of some ranges. A sample ends with the first records of each.

    ``on_poll`` gets the seconds since the last message, and the unfinished partitions. It may raise. ``on_error`` gets
    the errors that do not pass, and has to raise.
    """
    left = {partition: end for partition, (begin, end) in ranges.items() if begin < end}
    most, heard = _MAX_BATCH, clock.monotonic()
    consumer.assign([ClientPartition(*partition, ranges[partition][0]) for partition in left])
    while left:
        on_poll(clock.monotonic() - heard, left)
        before = {*left}
        batch = consumer.consume(most, 0.002 if is_sample else 0.02)
        for partition, messages in _by_partition(batch):
            if (end := left.get(partition)) is None:
                continue
            records, reached = _records(messages, on_error)
            if reached >= end or (is_sample and records):
                del left[partition]
                records = [message for message in records if (message.offset() or 0) < end]
            if records:
                most = most if is_sample else max(1, min(_MAX_BATCH, _BATCH_BYTES // (len(records[0]) + 1)))
                yield Run(partition, records)
        heard = clock.monotonic() if batch else heard
        if done := before - left.keys():
            consumer.incremental_unassign([ClientPartition(*partition) for partition in done])


def _by_partition(messages: list[Message]) -> Iterator[tuple[TopicPartition, list[Message]]]:
    for topic, of_topic in groupby(messages, Message.topic):
        for partition, several in groupby(of_topic, Message.partition):
            yield (topic or "", partition or 0), [*several]


def _records(messages: list[Message], on_error: Callable[[Message, KafkaError], object]) -> tuple[list[Message], int]:
    """The records among some messages of a partition, and the offset that they reach."""
    if not any(map(Message.error, messages)):
        return messages, (messages[-1].offset() or 0) + 1
    records, reached = [], 0
    for message in messages:
        if (error := message.error()) is None:
            records.append(message)
            reached = (message.offset() or 0) + 1
        elif error.code() == KafkaError._PARTITION_EOF:
            reached = message.offset() or 0
        elif not error.retriable():
            on_error(message, error)
    return records, reached
