"""Give each origin and each position one integer, its *place*, which is cheap to compare. Pure."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np

from surecount.cluster.kafka.partition import TopicPartition
from surecount.errors import SurecountError
from surecount.fates.records.events import Position
from surecount.fates.records.topics import Source, Topics
from surecount.history.dropped import Int64s
from surecount.history.journal.entries import Origin
from surecount.model.spec import MAIN_PATHWAY

OFFSET_BITS = 44
MAX_OFFSET = (1 << OFFSET_BITS) - 1


class Places:
    """A place has the number of its partition, its *part*, above the offset.

    A raw record on the pipeline's own cluster has one place for its origin and its position.
    """

    def __init__(self, topics: Topics) -> None:
        self._topics = topics
        self._parts: dict[Source, int] = {}
        self.sources: list[Source] = []
        """What each part stands for."""

    def first_of(self, source: Source) -> int:
        """The place of the offset 0."""
        if source not in self._parts:
            self._parts[source] = len(self.sources)
            self.sources.append(source)
        return self._parts[source] << OFFSET_BITS

    def of_origin(self, origin: Origin) -> int:
        """Headers and users may state any offset. One that no record has gets a place that no record has."""
        offset = origin.offset
        return self.first_of(origin[:3]) + (offset if 0 <= offset < MAX_OFFSET else MAX_OFFSET)

    def of_origins(self, sources: Sequence[Source], offsets: Sequence[int]) -> Int64s:
        """The same by columns."""
        if offsets and not 0 <= min(offsets) <= max(offsets) < MAX_OFFSET:
            offsets = [offset if 0 <= offset < MAX_OFFSET else MAX_OFFSET for offset in offsets]
        if sources and sources.count(sources[0]) == len(sources):  # as in a raw topic, and much faster
            return self.first_of(sources[0]) + np.array(offsets, np.int64)
        firsts = {source: self.first_of(source) for source in dict.fromkeys(sources)}
        return np.array([*map(firsts.__getitem__, sources)], np.int64) + np.array(offsets, np.int64)

    def of_position(self, position: Position) -> int:
        """The place of a position on the pipeline's own cluster."""
        return self.of_origin(Origin(self._topics.raw.get(position[0], MAIN_PATHWAY), *position))

    def of_offsets(self, at: TopicPartition, offsets: Sequence[int]) -> Int64s:
        """The places of records that were read. Raises SurecountError."""
        if max(offsets, default=0) >= MAX_OFFSET:
            raise SurecountError(f"{at[0]} has offsets beyond {MAX_OFFSET:,}, which this command cannot trace")
        return self.of_position((*at, 0)) + np.array(offsets, np.int64)

    @staticmethod
    def part_of(place: int) -> int:
        """The number of a place's partition."""
        return place >> OFFSET_BITS

    def origin(self, place: int) -> Origin:
        """What a place stands for."""
        return Origin(*self.sources[place >> OFFSET_BITS], place & MAX_OFFSET)

    def position(self, place: int) -> Position:
        """The same without its pathway."""
        return self.origin(place)[1:]
