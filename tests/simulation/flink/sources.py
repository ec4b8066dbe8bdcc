"""Kafka sources. They read committed records, and never reset an offset."""

from __future__ import annotations

import zlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from confluent_kafka import Message

from surecount.errors import SurecountError
from tests.simulation.errors import Unsupported
from tests.simulation.flink.operators import END_OF_TIME, Attempt, FinalFailureError, JobFailureError, Operator
from tests.simulation.flink.record_batches import Encoder, RecordBatch
from tests.simulation.kafka.groups import Committed
from tests.simulation.kafka.log import PartitionLog

Partition = tuple[str, int]
_ALL = 1 << 31
_REPLACED = {"records_replaced", "topic_made_anew"}
"""The codes of ``--accept`` with which a start forgets the last records of its snapshot."""


class LastRecord(NamedTuple):
    """The last record that a split has read."""

    offset: int
    digest: int


def _digest_of(record: Message) -> int:
    return zlib.crc32(repr((record.timestamp()[1], record.key(), record.value(), record.headers())).encode())


@dataclass
class Split:
    """``offset`` is the next one to read. A bounded split is finished at its ``stop``."""

    offset: int
    stop: int | None = None
    is_finished: bool = False
    last: LastRecord | None = None


Splits = dict[Partition, Split]


class Source(Operator):
    """Its state is its splits."""

    def __init__(self, properties: Mapping[str, str], topics: Sequence[str], *, is_bounded: bool) -> None:
        super().__init__()
        if "surecount.topic.pattern" in properties:
            raise Unsupported("source.topic_pattern")
        self._properties, self._topics, self._is_bounded = properties, topics, is_bounded
        self.splits: Splits = {}
        self.retired: Splits = {}
        self.has_ended = False
        self._logs: dict[Partition, PartitionLog] = {}
        self._disconnections: dict[Partition, int] = {}
        self._announcements: list[RecordBatch] = []

    def share_of(self, states: Sequence[Splits], _attempt: Attempt) -> Splits:
        """All splits. A subtask takes only its own."""
        return {partition: split for splits in states for partition, split in splits.items()}

    def open(self, attempt: Attempt, state: Splits | None) -> None:
        super().open(attempt, state)
        self._encoder = Encoder(self._properties, self._topics)
        self._consumed = self.metrics.counter("KafkaConsumer.records-consumed-total")
        self._rate = self.metrics.meter("KafkaConsumer.records-consumed-rate", 60)
        self.metrics.gauge("pendingRecords", self._pending)
        for partition, split in (self._first_splits() if state is None else self._restored(state)).items():
            self._assign(partition, split)

    def _first_splits(self) -> Splits:
        raise NotImplementedError

    def _restored(self, state: Splits) -> Splits:
        return {partition: replace(split) for partition, split in state.items()}

    def _assign(self, partition: Partition, split: Split) -> None:
        topic, number = partition
        if (zlib.crc32(topic.encode()) + number) % self.attempt.parallelism != self.attempt.subtask:
            return
        if topic in self._properties.get("surecount.retired", "").split(";"):
            self.retired[partition] = split
            return
        if (log := self.world.kafka.log(*partition)) is None:
            raise JobFailureError(f"UnknownTopicOrPartitionException: {partition[0]}-{partition[1]}")
        self.splits[partition], self._logs[partition] = split, log
        self._disconnections[partition] = log.disconnections
        self._check_last_record(partition, FinalFailureError)
        if not split.is_finished:
            self._announcements += self._encoder.encode(*partition, [])
            split.is_finished = split.stop is not None and split.offset >= split.stop
        group = self.metrics.add_group("KafkaSourceReader", "topic", log.topic, "partition", str(log.number))
        group.gauge("currentOffset", lambda: split.offset - 1)

    def _check_last_record(self, partition: Partition, failure: type[JobFailureError]) -> None:
        """Fail if Kafka no longer has the last record that a split has read, unless retention has deleted it."""
        log, split = self._logs[partition], self.splits[partition]
        if (last := split.last) is None:
            return
        entry = log.entry_at(last.offset)
        is_another = entry is not None and (entry.message is None or _digest_of(entry.message) != last.digest)
        if split.offset > log.end or is_another:
            raise failure(
                f"{log.topic} partition {log.number} no longer has the record that the job has read at offset "
                f"{last.offset}: a broker has lost records; `surecount rebuild`, or --accept records_replaced"
            )

    def _pending(self) -> int:
        return sum(self._logs[partition].stable - split.offset for partition, split in self.splits.items())

    def unread(self) -> list[Partition]:
        """The partitions that have committed records or markers to read."""
        logs = self._logs
        return [one for one, split in self.splits.items() if split.offset < logs[one].stable and not split.is_finished]

    def has_reached_end(self, partition: Partition) -> bool:
        """Whether all is read, also the records of open transactions."""
        return self.splits[partition].offset >= self._logs[partition].end

    def read(self, *, everything: bool) -> None:
        """Emit one batch, if there is anything: all that there is, or some records of some partitions."""
        record_batches, self._announcements, chance = self._announcements, [], self.world.chance
        for partition, split in self.splits.items():
            log = self._logs[partition]
            if log.disconnections != self._disconnections[partition]:
                self._disconnections[partition] = log.disconnections
                self._check_last_record(partition, JobFailureError)  # the restart checks its checkpoint
            if split.offset > log.end:
                raise JobFailureError(
                    f"OffsetOutOfRangeException: offset {split.offset} is beyond the end of {log.topic}-{log.number}"
                )
        unread = self.unread()
        chance.shuffle(unread)
        for partition in unread:
            if everything or chance.random() < 0.7:
                waiting = self._logs[partition].stable - self.splits[partition].offset
                most = _ALL if everything or chance.random() < 0.6 else chance.randint(1, waiting)
                record_batches += self._fetch(partition, most)
        if record_batches:
            self.emit(record_batches)
        if self._is_bounded and not self.has_ended and all(split.is_finished for split in self.splits.values()):
            self.has_ended = True
            self.emit_watermark(END_OF_TIME)

    def _fetch(self, partition: Partition, most: int) -> list[RecordBatch]:
        log, split = self._logs[partition], self.splits[partition]
        if split.offset < log.start:
            raise JobFailureError(
                f"OffsetOutOfRangeException: offset {split.offset} of {log.topic}-{log.number} is deleted"
            )
        messages, position = log.read(split.offset, most, committed=True)
        if split.stop is not None and position >= split.stop:
            # The offset of a bounded split stays before the markers that follow its last record.
            messages = [message for message in messages if message.offset() < split.stop]
            split.is_finished, position = True, messages[-1].offset() + 1 if messages else split.offset
        split.offset = position
        if messages:
            split.last = LastRecord(messages[-1].offset(), _digest_of(messages[-1]))
        self._consumed.inc(len(messages))
        self._rate.mark_event(len(messages))
        return self._encoder.encode(*partition, messages)

    def snapshot(self) -> Splits:
        if any(self.world.kafka.log(*partition) is not log for partition, log in self._logs.items()):
            raise Unsupported("a topic is deleted while a job reads it")
        for topic in {topic for topic, _ in self.splits}:  # TopicIds.java
            present = str(self.world.kafka.topics[topic].id)
            if self._properties.get(f"surecount.topic.id.{topic}", present) != present:
                raise JobFailureError(f"IllegalStateException: {topic} was deleted and recreated")
        splits = self.splits | self.retired
        return {partition: replace(one) for partition, one in splits.items()}


class TopicSource(Source):
    """``Connectors.source``."""

    def __init__(
        self, properties: Mapping[str, str], topics: Sequence[str], moved: Mapping[str, str], bounded: bool, group: bool
    ) -> None:
        super().__init__(properties, topics, is_bounded=bounded)
        self._moved, self._starts_at_group = moved, group
        self._discovery_ms = int(properties.get("partition.discovery.interval.ms", END_OF_TIME))

    def open(self, attempt: Attempt, state: Splits | None) -> None:
        self._group = attempt.world.kafka.groups[self._properties["group.id"]]
        self._next_discovery_ms = END_OF_TIME if self._is_bounded else 0
        super().open(attempt, state)

    def _all_logs(self) -> list[PartitionLog]:
        if missing := [topic for topic in self._topics if topic not in self.world.kafka.topics]:
            raise JobFailureError(f"UnknownTopicOrPartitionException: {missing[0]}")
        return [log for topic in self._topics for log in self.world.kafka.topics[topic].logs]

    def _first_splits(self) -> Splits:
        splits = {}
        for log in self._all_logs():
            partition = (log.topic, log.number)
            if self._starts_at_group and partition not in self._group.offsets:
                raise JobFailureError(f"NoOffsetForPartitionException: {log.topic}-{log.number}")
            offset = self._group.offsets[partition].offset if self._starts_at_group else log.start
            splits[partition] = Split(offset, log.end if self._is_bounded else None)
        return splits

    def _restored(self, state: Splits) -> Splits:
        accepted = self._properties.get("surecount.accepted", "").split(",")
        forgets = self.attempt.is_from_origin and bool(self._moved or _REPLACED.intersection(accepted))
        splits = super()._restored(state)
        for (topic, number), split in splits.items():
            split.offset = int(self._moved.get(f"{topic}:{number}:{split.offset}", split.offset))
            if forgets:
                split.last = None
        return splits

    def read(self, *, everything: bool) -> None:
        if self.world.now_ms >= self._next_discovery_ms:
            self._next_discovery_ms = self.world.now_ms + self._discovery_ms
            for log in self._all_logs():
                if (log.topic, log.number) not in self.splits:
                    self._assign((log.topic, log.number), Split(0))
        super().read(everything=everything)

    def commit_offsets(self, splits: Splits) -> None:
        """Commit the offsets of a checkpoint to the consumer group."""
        now_ms = self.world.now_ms
        self._group.offsets.update({one: Committed(split.offset, None, now_ms) for one, split in splits.items()})


class RangeSource(Source):
    """``Recounts.source``. Each range is TOPIC:PARTITION:BEGIN:END."""

    def __init__(self, properties: Mapping[str, str], topics: Sequence[str], ranges: Sequence[str]) -> None:
        super().__init__(properties, topics, is_bounded=True)
        self._ranges = [text.split(":") for text in ranges]

    def _first_splits(self) -> Splits:
        return {(topic, int(number)): Split(int(begin), int(end)) for topic, number, begin, end in self._ranges}


class Collection(Source):
    """``from_collection``. The functions behind it have clients of their own, whose errors fail the job."""

    def __init__(self, elements: Sequence[object]) -> None:
        super().__init__({}, (), is_bounded=True)
        self._elements = elements

    def open(self, attempt: Attempt, state: Splits | None) -> None:
        Operator.open(self, attempt, state)

    def read(self, *, everything: bool) -> None:
        if self.has_ended or not (everything or self.world.chance.random() < 0.5):
            return
        try:
            for element in self._elements:
                self.emit(element)
        except SurecountError as error:
            raise JobFailureError(f"surecount.errors.SurecountError: {error.message}") from error
        self.has_ended = True
