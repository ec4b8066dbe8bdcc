"""Choose the one record of each event that a recount counts. Each record takes 32 bytes."""

from __future__ import annotations

from collections.abc import Iterable

import numpy as np

from surecount.audit.outputs.offsets.matching import among, are_repeated
from surecount.audit.outputs.offsets.origins import OFFSET_BITS, Origins
from surecount.audit.proofs.adjustments.records import Numbers
from surecount.audit.scratch.spill import rows_of

_BITS = np.uint64(OFFSET_BITS)
_ROW = np.dtype([("event", "<i8"), ("timestamp", "<i8"), ("origin", "<u8"), ("position", "<u8")])


class Copies:
    """The accepted records that a recount has read."""

    def __init__(self, numbers: Numbers) -> None:
        self._numbers = numbers
        self._rows = bytearray()

    def add(self, events: Iterable[int], timestamps: Iterable[int], origins: Origins, positions: Origins) -> None:
        """Add records, each with a hash of what identifies its event."""
        rows = rows_of(_ROW, len(origins), event=[*events], timestamp=[*timestamps], origin=origins, position=positions)
        self._rows += rows.tobytes()

    def duplicates(self, clean: Origins, *, by_position: bool = False) -> Origins:
        """The sorted positions of the records that do not count.

        ``clean`` has the sorted origins, or else positions, of the records that deduplication has kept.
        """
        rows, self._rows = np.frombuffer(self._rows, _ROW), bytearray()  # so that the next line frees them
        rows = rows.compress(are_repeated(rows["event"]))
        events, timestamps, origins, positions = rows["event"], rows["timestamp"], rows["origin"], rows["position"]
        partitions, of_records = np.unique(origins >> _BITS, return_inverse=True)
        firsts = [number << OFFSET_BITS for number in partitions.tolist()]
        names = [(self._numbers.pathway(first), *self._numbers.partition(first)) for first in firsts]
        ranks = np.argsort(sorted(range(len(names)), key=names.__getitem__))[of_records]
        order = np.lexsort((origins, ranks, timestamps, ~among(positions if by_position else origins, clean), events))
        return np.sort(positions[order][1:][events[order][1:] == events[order][:-1]])
