"""Find out which records retention may have deleted, by pathway, topic and partition."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass

import numpy as np
import numpy.typing as npt

from surecount.audit.outputs.offsets.origins import OFFSET_BITS, Origins, PathwayPartitions
from surecount.model.spec import NEVER

NO_COPIES: Mapping[str, Collection[int]] = {}

_ALL = 1 << OFFSET_BITS
_BITS = np.uint64(OFFSET_BITS)
_OFFSET = np.uint64(_ALL - 1)


class Beginnings:
    """For each source partition, the first offset that is certainly not deleted.

    For a topic that the audit reads itself, that is the log start offset. Other topics are only read as copies in a
    relay topic, and ``trimmed`` lists the relay partitions of each pathway that have lost their beginning. A relay
    partition holds the copies of each source partition in order. So everything before the first remaining copy may be
    deleted, or everything if no copy remains.
    """

    def __init__(
        self, pathway_partitions: PathwayPartitions, trimmed: Mapping[str, Collection[int]] = NO_COPIES
    ) -> None:
        self._pathway_partitions = pathway_partitions
        self._begin: dict[int, int] = {}
        self._trimmed = trimmed
        # (source partition's number, relay partition) → offset of the first remaining copy.
        self._first_copies: dict[tuple[int, int], int] = {}

    def set_start(self, first: int, offset: int) -> None:
        """Set a source partition's log start offset. ``first`` is the origin of the partition's offset 0."""
        self._begin[first >> OFFSET_BITS] = offset

    def add_copies(self, pathway: str, partition: int, origins: Origins) -> None:
        """Add the origins of consecutive copies in one partition of a pathway's relay topic."""
        if partition in self._trimmed.get(pathway, ()):
            numbers, first = np.unique(origins >> _BITS, return_index=True)
            for number, at in zip(numbers.tolist(), first.tolist(), strict=True):
                self._first_copies.setdefault((number, partition), int(origins[at] & _OFFSET))

    def deleted(self, origins: Origins) -> npt.NDArray[np.bool_]:
        """Whether each record may be deleted."""
        numbers, found = origins >> _BITS, np.zeros(len(origins), bool)
        for number in np.unique(numbers).tolist() if self._begin or self._trimmed else ():
            if end := self._end(number):
                found |= (numbers == number) & ((origins & _OFFSET) < np.uint64(end))
        return found

    def _end(self, number: int) -> int:
        if number in self._begin:
            return self._begin[number]
        trimmed = self._trimmed.get(self._pathway_partitions.pathway(number << OFFSET_BITS), ())
        return max((self._first_copies.get((number, partition), _ALL) for partition in trimmed), default=0)


@dataclass(frozen=True)
class Deleted:
    """Which of ingest's input and output may be deleted.

    ``raw`` knows the raw records; None if none are deleted. The other fields are event times in ms since 1970: an
    output may be deleted if its record's event time is not later. For a rejected record, the Kafka timestamp counts.
    """

    raw: Beginnings | None = None
    clean: int = NEVER
    rejects: int = NEVER
    duplicates: int = NEVER

    @property
    def latest(self) -> int:
        """The latest event time at which any output of an accepted record may be deleted."""
        return max(self.clean, self.rejects, self.duplicates)


NOTHING_DELETED = Deleted()
