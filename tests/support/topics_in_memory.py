"""Kafka topics in memory, and a reader of them, for tests of the audit."""

from __future__ import annotations

import json
import random
from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Self

from confluent_kafka import Message

from surecount.cluster.kafka.alignment import Run
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.ranges import Ranges

T0 = 1_790_000_040_000
"""A timestamp in ms, at the start of a minute."""
MINUTE = 60_000


@dataclass
class Topics:
    """The messages of each partition, by offset."""

    messages: dict[TopicPartition, list[Message]] = field(default_factory=lambda: defaultdict(list))

    def put(self, topic: str, value: bytes | None, key: bytes | None = None, partition: int = 0, **more: Any) -> int:
        """Append a message, and return its offset."""
        log = self.messages[topic, partition]
        more.setdefault("timestamp", (1, T0))
        log.append(Message(topic=topic, partition=partition, offset=len(log), key=key, value=value, **more))
        return len(log) - 1

    def change(self, topic_partition: TopicPartition, offset: int, **changed: Any) -> None:
        """Replace parts of one message: its key, value, headers or timestamp."""
        old = self.messages[topic_partition][offset]
        parts = {
            "key": old.key(),
            "value": old.value(),
            "headers": old.headers(),
            "timestamp": old.timestamp(),
        }
        self.messages[topic_partition][offset] = Message(
            topic=topic_partition[0], partition=topic_partition[1], offset=offset, **{**parts, **changed}
        )

    def remove(self, topic_partition: TopicPartition, offset: int) -> None:
        """Remove one message. Later messages keep their offsets, as after an aborted transaction."""
        del self.messages[topic_partition][offset]


class MemoryReader:
    """Replaces ``TopicReader``: reads runs of random length from random partitions, reproducibly by a seed."""

    def __init__(self, topics: Topics, ranges: Ranges, seed: int) -> None:
        self._random = random.Random(seed)
        self._left = {
            topic_partition: [m for m in topics.messages[topic_partition] if begin <= (m.offset() or 0) < end]
            for topic_partition, (begin, end) in ranges.items()
        }
        self._clocks: dict[TopicPartition, int] = {}
        self.offsets_read = 0

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        pass

    @property
    def done(self) -> bool:
        return not any(self._left.values())

    @property
    def clock(self) -> int | None:
        return min((c for topic_partition, c in self._clocks.items() if self._left[topic_partition]), default=None)

    def advance(self, topic_partition: TopicPartition, clock_ms: int) -> None:
        self._clocks[topic_partition] = clock_ms

    def poll(self) -> list[Run]:
        topic_partition = self._random.choice([topic_partition for topic_partition, left in self._left.items() if left])
        length = self._random.randint(1, 5)
        run, self._left[topic_partition] = self._left[topic_partition][:length], self._left[topic_partition][length:]
        self.offsets_read += len(run)
        return [Run(topic_partition, run)]


def rfc3339(ms: int) -> str:
    """Format a time on the day of T0 as results do, without its seconds."""
    minutes = (ms - 1_789_948_800_000) // MINUTE  # 2026-09-21
    return f"2026-09-21T{minutes // 60:02}:{minutes % 60:02}:00Z"


def dump(record: Mapping[str, Any]) -> bytes:
    """Encode a record as compact JSON."""
    return json.dumps(record, ensure_ascii=False, separators=(",", ":")).encode()
