"""Format durations, times and lists for findings."""

from __future__ import annotations

from collections.abc import Iterable

from surecount.cluster.kafka.partition import TopicPartition
from surecount.engine.fields.times import to_rfc3339

_SHOWN = 5
_LAST_MS = 253_402_300_799_000


def rough_duration(ms: float) -> str:
    """A rounded duration, such as 40 s, 12 min, 3 h or 2 d."""
    seconds = max(0, round(ms / 1000))
    for unit, size in (("d", 86_400), ("h", 3_600), ("min", 60)):
        if seconds >= 2 * size:
            return f"{seconds // size} {unit}"
    return f"{seconds} s"


def timestamp(ms: int) -> str:
    """A time in ms since 1970 in RFC 3339 format. Times after the year 9999 become its end."""
    return to_rfc3339(min(ms - ms % 1000, _LAST_MS))


def first_few(names: Iterable[object], shown: int = _SHOWN) -> str:
    """The first names, and the number of the others."""
    texts = [str(name) for name in names]
    more = len(texts) - shown
    return ", ".join(texts[:shown]) + (f" and {more:,} more" if more > 0 else "")


def topic_partitions(found: Iterable[TopicPartition]) -> str:
    """Partitions by topic, such as ``shop.orders 0, 3``."""
    by_topic: dict[str, list[int]] = {}
    for topic, partition in sorted(found):
        by_topic.setdefault(topic, []).append(partition)
    return "; ".join(f"{topic} {first_few(numbers)}" for topic, numbers in by_topic.items())
