"""The partitions to which the records of a key go. Pure.

A key must stay in its partition when somebody adds partitions to the topic. Compaction would keep its old row, and a
tombstone there would delete the new row for a reader that takes that partition last. So keys are hashed over the
number of partitions that the topic had when it got its rows. That number is a *spread*. An earlier release moved keys,
so its topic may have several spreads, and a key is then written to its partition in each.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from itertools import islice
from typing import NamedTuple

from confluent_kafka import murmur2

_SAMPLE = 1_000


class Place(NamedTuple):
    """A key that has a record in a partition."""

    key: bytes
    partition: int


def partitions_of(key: bytes, spreads: Sequence[int]) -> list[int]:
    """The partitions of a key."""
    return sorted({murmur2(key, spread) for spread in spreads})


def find_spreads(places: Callable[[], Iterable[Place]], partitions: int) -> tuple[int, ...] | None:
    """The spreads that reach all ``places`` of a topic. None if its keys were hashed in another way."""
    spreads: list[int] = []
    while True:
        missed = (place for place in places() if place.partition not in partitions_of(place.key, spreads))
        if not (sample := [*islice(missed, _SAMPLE)]):
            return tuple(spreads or [partitions])
        hits = {
            spread: sum(murmur2(place.key, spread) == place.partition for place in sample)
            for spread in range(partitions, 0, -1)
        }
        best = max(hits, key=hits.__getitem__)
        if not hits[best]:
            return None
        spreads.append(best)
