"""Add up the subtotals of a reading, and write them as files."""

from __future__ import annotations

from dataclasses import replace

from confluent_kafka import Message

from surecount._util.garbage import give_back_memory
from surecount.audit.subtotals import id_rows
from surecount.audit.subtotals.choice import size
from surecount.audit.subtotals.count import CountedBatch, Inputs
from surecount.audit.subtotals.id_rows import IdRows
from surecount.audit.subtotals.store import Subtotals
from surecount.audit.subtotals.subtotal import Subtotal, added
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.ranges import Ranges
from surecount.cluster.kafka.reader import offset_of
from surecount.history.dropped import UNREAD
from surecount.history.evidence.input.landmarks import epoch_of
from surecount.history.log import Offsets

MOST_RECORDS = 1_000_000
"""A file has about so many records at most, and half as many rows of windows. Both are in memory at once."""
_LOOSE_ROWS = 550_000
"""So many new rows of windows wait before they are merged, or as many as are merged already."""


class _Pile:
    """The subtotals of one version. Their ids are kept apart, so that merging does not copy them."""

    def __init__(self) -> None:
        self.subtotals: list[Subtotal] = []
        self.ids: list[IdRows] = []
        self.merged_rows = 0
        self.loose_rows = 0


class Collector:
    """Collects the count of all records from the offsets ``begin`` on, in the order of each partition."""

    def __init__(self, store: Subtotals, inputs: Inputs, begin: Offsets) -> None:
        self._store = store
        self._inputs = inputs
        self._restart(begin)

    def add(self, counted: CountedBatch) -> None:
        """Add the next records. A file is written once they are many."""
        subtotal = counted.subtotal
        read = {at: (offset_of(messages[0]), offset_of(messages[-1]) + 1) for at, messages in counted.runs}
        for at, messages in counted.runs:
            self._end[at] = offset_of(messages[-1]) + 1
            self._last_read[at, epoch_of(messages[-1])] = messages[-1]
        self._is_final &= self._store.rules.part(subtotal.version, read) == read
        pile = self._piles.setdefault(subtotal.version, _Pile())
        if subtotal.ids is not None:
            pile.ids.append(subtotal.ids)
            self._is_final &= not (subtotal.ids.rows["fate"] == UNREAD).any()  # the list may still get them
        pile.subtotals.append(replace(subtotal, ids=None))
        pile.loose_rows += _rows(subtotal)
        if pile.loose_rows > max(_LOOSE_ROWS, pile.merged_rows):
            pile.subtotals = [added(pile.subtotals, self._store.rules.plans(subtotal.version))]
            pile.merged_rows = _rows(pile.subtotals[0])
            pile.loose_rows = 0
        self._records += subtotal.records.total()
        if self._records >= MOST_RECORDS or pile.merged_rows >= MOST_RECORDS // 2:
            give_back_memory()  # writing the file is the peak
            self.flush(self._end)

    def keep_landmarks(self) -> None:
        """Store the last added records. Call it after each reading: a broker may lose them before the next one."""
        self._is_final &= self._store.keep_landmarks(self._last_read.values())
        self._last_read.clear()

    def flush(self, end: Offsets) -> None:
        """Write what was added, as the count of all records before ``end``. Continue from there."""
        ranges = {at: (self._begin.get(at, 0), offset) for at, offset in end.items()}
        self.keep_landmarks()
        for version in range(len(self._store.rules.versions)) if self._is_final else ():
            if size(own := self._store.rules.part(version, ranges)):
                self._write(version, own)
        self._restart(end)

    def _write(self, version: int, ranges: Ranges) -> None:
        pile = self._piles.pop(version, _Pile())
        subtotal = added(pile.subtotals or [self._inputs.nothing(version)], self._store.rules.plans(version))
        ids = id_rows.joined(pile.ids) if pile.ids else None
        del pile
        self._store.write(replace(subtotal, ids=ids), ranges)

    def _restart(self, begin: Offsets) -> None:
        self._begin = {**begin}
        self._end = {**begin}
        self._last_read: dict[tuple[TopicPartition, int | None], Message] = {}
        """The last record of each partition and leader epoch."""
        self._piles: dict[int, _Pile] = {}
        self._records = 0
        self._is_final = True


def _rows(subtotal: Subtotal) -> int:
    return len(subtotal.rejects) + sum(max(len(rows.starts), 10) for rows in subtotal.windows)
