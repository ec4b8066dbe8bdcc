"""Choose the one record of each event that a recount counts. Each record takes 32 bytes."""

from __future__ import annotations

from collections.abc import Iterable

import numpy as np

from surecount.audit.adjustments.records import Numbers
from surecount.audit.offsets.matching import Columns
from surecount.audit.offsets.matching import among as among
from surecount.audit.offsets.origins import OFFSET_BITS, Origins

_BITS = np.uint64(OFFSET_BITS)


class Copies:
    """The accepted records that a recount has read."""

    def __init__(self, numbers: Numbers) -> None:
        self._numbers = numbers
        self._columns = Columns(event="q", timestamp="q", origin="Q", position="Q")

    def add(self, events: Iterable[int], timestamps: Iterable[int], origins: Origins, positions: Origins) -> None:
        """Add records, each with a hash of what identifies its event."""
        self._columns.extend(event=events, timestamp=timestamps, origin=origins.tolist(), position=positions.tolist())

    def duplicates(self, clean: Origins, *, by_position: bool = False) -> Origins:
        """The sorted positions of the records that do not count.

        ``clean`` has the sorted origins, or else positions, of the records that deduplication has kept.
        """
        columns = self._columns.sorted()
        is_repeat = columns["event"][1:] == columns["event"][:-1]
        if not is_repeat.any():
            return np.zeros(0, np.uint64)
        has_copy = np.append(is_repeat, False) | np.append(False, is_repeat)
        events, timestamps, origins, positions = (columns.pop(name)[has_copy] for name in [*columns])
        partitions, of_records = np.unique(origins >> _BITS, return_inverse=True)
        firsts = [number << OFFSET_BITS for number in partitions.tolist()]
        names = [(self._numbers.pathway(first), *self._numbers.partition(first)) for first in firsts]
        ranks = np.argsort(sorted(range(len(names)), key=names.__getitem__))[of_records]
        order = np.lexsort((origins, ranks, timestamps, ~among(positions if by_position else origins, clean), events))
        return np.sort(positions[order][1:][events[order][1:] == events[order][:-1]])
