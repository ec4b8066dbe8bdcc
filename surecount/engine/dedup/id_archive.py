"""The ids beyond the horizon: on disk, by event time, and with nothing in memory.

They are the rows of a :mod:`surecount.engine.state.page_tree` named ``a``. So a copy reads a page of its event time,
and the records of a day that is sent again share their pages. Untimed ids are at the last millisecond of their slice.

A record that finds no near row in that page asks :mod:`surecount.engine.dedup.id_index` for the other times of its id.
A migrated archive may have times without an index. Each span of them is indexed when a record first needs it.
"""

from __future__ import annotations

from typing import Any

import numpy as np

from surecount.engine.dedup.id_index import IdIndex
from surecount.engine.dedup.id_matching import are_near_first
from surecount.engine.dedup.id_rows import IdRows, Int64s, Words
from surecount.engine.state.page_tree import PageTree, Root, Rows
from surecount.engine.state.store import Store

_DELETED_BYTES = 32 << 20
"""About the most that one call deletes. It reads only the pages at the border."""
_LAST_HASH = (1 << 64) - 1


class _ArchivedIds(IdRows):
    """A page of the tree. The class is also its format."""

    @property
    def times(self) -> Int64s:
        return self.latest_ms

    @property
    def hashes(self) -> Words:
        return self.first

    def take(self, rows: Rows) -> _ArchivedIds:
        return _ArchivedIds(self[rows].words)

    @staticmethod
    def merged(page: _ArchivedIds) -> _ArchivedIds:
        return page


class IdArchive:
    """The remembered ids in a store. ``state`` is an earlier result of :meth:`state`, or None."""

    def __init__(self, store: Store, horizon_ms: int, state: dict[str, Any] | None) -> None:
        state = state or {}
        self._store = store
        self._horizon_ms = horizon_ms
        self._root = Root.from_json(state["root"]) if state else Root()
        self._tree: PageTree[_ArchivedIds] = PageTree(store, "a", self._root, _ArchivedIds)
        self._untimed: set[tuple[int, int]] = {(start, end) for start, end in state.get("untimed", ())}
        self._indexes = {horizon: IdIndex(store, horizon, its) for horizon, its in state.get("indexes", ())}
        self._unindexed: list[tuple[int, int]] = [(start, end) for start, end in state.get("unindexed", ())]

    def state(self) -> dict[str, Any]:
        """Return what the manifest has to keep. ``untimed`` slices and ``unindexed`` times have a start and an end."""
        return {
            "root": self._root.to_json(),
            "untimed": sorted(self._untimed),
            "indexes": [(horizon, index.state()) for horizon, index in self._indexes.items()],
            "unindexed": self._unindexed,
        }

    @property
    def reach(self) -> int:
        """The latest event time of a record that may find a near row here; -1 if there is none."""
        reaches = [index.last + min(horizon, self._horizon_ms) for horizon, index in self._indexes.items()]
        reaches += [end - 1 + self._horizon_ms for _, end in self._unindexed[-1:]]
        return max(reaches, default=-1)

    def add(self, rows: IdRows, since: int) -> None:
        """Add the rows with event times from ``since`` on."""
        rows = rows[rows.latest_ms >= since]
        if len(rows):
            self._untimed |= rows.untimed_slices()
            rows.end[rows.time >= 0] = 0  # takes no room in a page
            self._tree.add(_ArchivedIds(rows.words))
            self._add_to_index(rows)

    def find(self, wanted: IdRows) -> IdRows:
        """Return a near row for each wanted one that has any, and maybe a few other rows."""
        at_own_times = self._at(*self._own_positions(wanted))
        wanted = wanted[~are_near_first(at_own_times, wanted, self._horizon_ms)]
        if not len(wanted):
            return at_own_times
        self._complete_index(wanted.time)
        positions = [index.find(wanted.time, wanted.first, self._horizon_ms) for index in self._indexes.values()]
        return IdRows.joined([at_own_times, *(self._at(times, first) for times, first in positions)])

    def delete_before(self, time_ms: int) -> None:
        """Delete the oldest of the rows before an event time. If they are many, further calls delete the others."""
        if self._tree.first < time_ms:
            self._tree.drop(min(time_ms - 1, self._tree.time_after(_DELETED_BYTES)))
            first = self._tree.first
            self._untimed = {(start, end) for start, end in self._untimed if end > first}
            self._unindexed = [(start, end) for start, end in self._unindexed if end > first]
            for index in self._indexes.values():
                index.delete_before(first)
            self._indexes = {horizon: index for horizon, index in self._indexes.items() if index}

    def _own_positions(self, wanted: IdRows) -> tuple[Int64s, Words]:
        """The records' own times, and those of the untimed slices that they are in, or near the start of."""
        is_archived = wanted.time <= self._tree.last
        times = [wanted.time[is_archived]]
        hashes = [wanted.first[is_archived]]
        for start, end in self._untimed:
            hashes.append(wanted.first[(start - self._horizon_ms <= wanted.time) & (wanted.time < end)])
            times.append(np.full(len(hashes[-1]), end - 1))
        return np.concatenate(times), np.concatenate(hashes)

    def _at(self, times: Int64s, first: Words) -> IdRows:
        """Return the rows with these first words, from the pages of these event times."""
        rows = []

        def visit(probes: Rows, page: _ArchivedIds | None) -> None:
            if page is not None:
                rows.append(page.among(np.sort(first[probes])))

        self._tree.look_up(times, first, visit)
        return IdRows.joined(rows)

    def _add_to_index(self, rows: IdRows) -> None:
        if self._horizon_ms not in self._indexes:
            self._indexes[self._horizon_ms] = IdIndex(self._store, self._horizon_ms, None)
        self._indexes[self._horizon_ms].add(rows.latest_ms, rows.first)

    def _complete_index(self, times: Int64s) -> None:
        """Index what is within the horizon of some event times, in whole spans."""
        if not self._unindexed:
            return
        span_ms = 2 * self._horizon_ms
        for span in np.unique(np.append(times - self._horizon_ms, times + self._horizon_ms) // span_ms).tolist():
            low = span * span_ms
            high = low + span_ms
            left = []
            for start, end in self._unindexed:
                if start < high and low < end:
                    self._index_range(max(start, low), min(end, high))
                left += [(start, min(end, low)), (max(start, high), end)]
            self._unindexed = [(start, end) for start, end in left if start < end]

    def _index_range(self, start: int, end: int) -> None:
        for page in self._tree.scan((start, 0), (end - 1, _LAST_HASH)):
            if len(page):
                self._add_to_index(page)
