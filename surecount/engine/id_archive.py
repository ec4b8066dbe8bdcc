"""The ids that ``source.remember`` keeps beyond the horizon: on disk, by event time, and with nothing in memory.

They are the rows of a :mod:`surecount.engine.page_tree` named ``a``. So a copy reads a page of its event time, and the
records of a day that is sent again share their pages. Untimed ids are at the last millisecond of their slice.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

import numpy as np

from surecount.engine.id_rows import IdRows, Int64s, Words
from surecount.engine.page_tree import PageTree, Root, Rows
from surecount.engine.store import Store

_DELETED_BYTES = 32 << 20
"""About the most that one call deletes. It reads only the pages at the border."""


@dataclass(frozen=True)
class _ArchivedIds:
    """A page of the tree. The class is also its format."""

    rows: IdRows

    def __len__(self) -> int:
        return len(self.rows)

    @property
    def times(self) -> Int64s:
        return np.where(self.rows.time < 0, self.rows.end - 1, self.rows.time)

    @property
    def hashes(self) -> Words:
        return self.rows.first

    def take(self, rows: Rows) -> _ArchivedIds:
        return _ArchivedIds(self.rows[rows])

    def encode(self) -> bytes:
        return self.rows.encode()

    @staticmethod
    def decode(data: bytes) -> _ArchivedIds:
        return _ArchivedIds(IdRows.decode(data))

    @staticmethod
    def joined(pages: Sequence[_ArchivedIds]) -> _ArchivedIds:
        return _ArchivedIds(IdRows.joined([page.rows for page in pages]))

    @staticmethod
    def merged(page: _ArchivedIds) -> _ArchivedIds:
        return page


class IdArchive:
    """The remembered ids in a store. ``state`` is an earlier result of :meth:`state`, or None."""

    def __init__(self, store: Store, state: dict[str, Any] | None) -> None:
        self._root = Root.from_json(state["root"]) if state else Root()
        self._tree: PageTree[_ArchivedIds] = PageTree(store, "a", self._root, _ArchivedIds)
        self._untimed: set[tuple[int, int]] = {(start, end) for start, end in state["untimed"]} if state else set()

    def state(self) -> dict[str, Any]:
        """Return what the manifest has to keep: the root, and start and end of each slice with untimed ids."""
        return {"root": self._root.to_json(), "untimed": sorted(self._untimed)}

    def add(self, rows: IdRows, since: int) -> None:
        """Add the rows with event times from ``since`` on."""
        rows = rows[_ArchivedIds(rows).times >= since]
        self._untimed |= rows.untimed_slices()
        rows.end[rows.time >= 0] = 0  # takes no room in a page
        self._tree.add(_ArchivedIds(rows))

    def find(self, wanted: IdRows) -> IdRows:
        """Return the rows that have the id and the event time or slice of a wanted one, and maybe a few others."""
        times, hashes = [wanted.time], [wanted.first]
        for start, end in self._untimed:
            hashes.append(wanted.first[(start <= wanted.time) & (wanted.time < end)])
            times.append(np.full(len(hashes[-1]), end - 1))
        asked, rows = np.concatenate(hashes), []

        def visit(probes: Rows, page: _ArchivedIds | None) -> None:
            if page is not None:
                rows.append(page.rows.among(np.sort(asked[probes])))

        self._tree.look_up(np.concatenate(times), asked, visit)
        return IdRows.joined(rows)

    def delete_before(self, time_ms: int) -> None:
        """Delete the oldest of the rows before an event time. If they are many, further calls delete the others."""
        if self._tree.first < time_ms:
            self._tree.drop(min(time_ms - 1, self._tree.time_after(_DELETED_BYTES)))
            self._untimed = {(start, end) for start, end in self._untimed if end > self._tree.first}
