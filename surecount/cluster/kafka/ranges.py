"""The loop that reads ranges of offsets. It imports little, for the sake of ``sifter``."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping
from itertools import groupby
from typing import Any

from confluent_kafka import KafkaError, Message
from confluent_kafka import TopicPartition as ClientPartition

from surecount._util import clock
from surecount.cluster.kafka.alignment import Run
from surecount.cluster.kafka.clients import Consumer
from surecount.cluster.kafka.partition import TopicPartition

Ranges = Mapping[TopicPartition, tuple[int, int]]
"""For each partition, the first offset to read and the offset after the last."""
OnError = Callable[[Message, KafkaError], object]

_BATCH_BYTES = 8 << 20
_SMALL_BATCH = 400
"""So many records stay in the CPU's cache until they are freed. In batches of 10,000, each takes 70 % longer."""


def may_pass(error: KafkaError) -> bool:
    """Whether a consumer's error may pass while it repeats its fetch. A failed read from tiered storage is UNKNOWN."""
    return error.retriable() or error.code() == KafkaError.UNKNOWN


class RangeCursor:
    """Moves a consumer through some ranges. ``on_error`` gets the errors that do not pass.

    A sample ends with the first records of each range. ``silent_s`` is how long it has waited since the last progress.
    """

    def __init__(
        self, consumer: Consumer, ranges: Ranges, on_error: OnError, max_batch: int, *, is_sample: bool = False
    ) -> None:
        self._ranges, self._on_error, self._is_sample = ranges, on_error, is_sample
        self._max_batch, self._batch = max_batch, min(500, max_batch)
        topics = {topic for topic, _ in ranges}
        self._only_topic = topics.pop() if len(topics) == 1 else None
        self.positions = {partition: begin for partition, (begin, _) in ranges.items()}
        self.unfinished = {partition for partition, (begin, end) in ranges.items() if begin < end}
        self.silent_s, self.last_error = 0.0, ""
        self.continue_with(consumer)

    @property
    def left(self) -> Ranges:
        """The offsets that are still to be read."""
        return {partition: (self.positions[partition], self._ranges[partition][1]) for partition in self.unfinished}

    def continue_with(self, consumer: Consumer) -> None:
        """Read the rest of the ranges with a consumer."""
        self._consumer = consumer
        consumer.assign([ClientPartition(*one, self.positions[one]) for one in sorted(self.unfinished)])

    def poll(self, wait_s: float) -> list[Run]:
        """The records that arrive within ``wait_s`` seconds."""
        began, runs, finished = clock.monotonic(), [], []
        for partition, messages in self._by_partition(self._consumer.consume(self._batch, wait_s)):
            records, reached = self._records(messages)
            if partition not in self.unfinished:
                continue
            end = self._ranges[partition][1]
            self.positions[partition] = min(max(reached, self.positions[partition]), end)
            if reached >= end or (self._is_sample and records):
                self.unfinished.remove(partition)
                finished.append(ClientPartition(*partition))
                records = [message for message in records if (message.offset() or 0) < end]
            if records:
                runs.append(Run(partition, records))
        if finished:
            self._consumer.incremental_unassign(finished)
        if count := sum(len(run.messages) for run in runs):
            size = sum(len(run.messages[0]) * len(run.messages) for run in runs)
            self._batch = max(1, min(self._max_batch, _BATCH_BYTES * count // (size + 1)))
        self.silent_s = 0.0 if runs or finished else self.silent_s + clock.monotonic() - began
        return runs

    def _by_partition(self, messages: list[Message]) -> Iterator[tuple[TopicPartition, list[Message]]]:
        # To ask a message for its topic makes a new string.
        by_topic: Any = [(self._only_topic, messages)] if self._only_topic else groupby(messages, Message.topic)
        for topic, of_topic in by_topic:
            for partition, several in groupby(of_topic, Message.partition):
                yield (topic, -1 if partition is None else partition), [*several]

    def _records(self, messages: list[Message]) -> tuple[list[Message], int]:
        """The records among some messages of a partition, and the offset that they reach."""
        if not any(map(Message.error, messages)):
            return messages, (messages[-1].offset() or 0) + 1
        records, reached = [], 0
        for message in messages:
            if (error := message.error()) is None:
                records.append(message)
                reached = (message.offset() or 0) + 1
            elif error.code() == KafkaError._PARTITION_EOF:
                # The offsets up to the end may all be transaction markers and aborted records.
                reached = message.offset() or 0
            elif may_pass(error):
                self.last_error = error.str()
            else:
                self._on_error(message, error)
        return records, reached


def read_ranges(
    consumer: Consumer,
    ranges: Ranges,
    on_poll: Callable[[RangeCursor], object],
    on_error: OnError,
    *,
    is_sample: bool = False,
    renewed: Callable[[float, Collection[TopicPartition]], Consumer | None] = lambda *_: None,
) -> Iterator[Run]:
    """The records of some ranges, in small batches, from a consumer that serves many readings.

    ``on_poll`` may raise. ``on_error`` gets the errors of unfinished partitions that do not pass, and has to raise.
    ``renewed`` gets the seconds since the last message and these partitions, and may give another consumer.
    """

    def failed(message: Message, error: KafkaError) -> None:
        if (message.topic(), message.partition()) in cursor.unfinished:
            on_error(message, error)

    cursor = RangeCursor(consumer, ranges, failed, _SMALL_BATCH, is_sample=is_sample)
    while cursor.unfinished:
        on_poll(cursor)
        if (successor := renewed(cursor.silent_s, cursor.unfinished)) is not None:
            cursor.continue_with(successor)
        yield from cursor.poll(0.002 if is_sample else 0.02)
