"""The sets of values that distinct counts need: one for each field, key and window of an aggregate.

A value is kept as a digest of 128 bits of its field, key, window and code, and the end of its window: 24 bytes.
The job uses another hash function, so a collision in either shows as a difference.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import cached_property
from typing import TYPE_CHECKING

import numpy as np
import pyarrow as pa

from surecount.audit.measures import former_digests
from surecount.audit.measures.base import mask
from surecount.audit.measures.row_digests import Words, cell_digests
from surecount.audit.records.wide_ints import Ints, Mask
from surecount.model.spec import NEVER

if TYPE_CHECKING:
    from surecount.audit.records.windows import Windows

PARTS = ("members", "doubts", "values", "doubted")
"""The names of the tables in which sets are stored. The last two have :mod:`.former_digests`."""
_SCHEMA = pa.schema({"high": pa.int64(), "low": pa.int64(), "end": pa.int64()})
_GROWTH = 4
_Run = list[Ints]


class Digests:
    """A set of digests, each with the end of its window.

    It consists of runs, which are sorted by the high words. Each is several times as long as the next. So a batch is
    looked up in few runs, and a digest is copied only a few times as the set grows. Saved runs are kept apart.
    """

    def __init__(self, table: pa.Table | None = None) -> None:
        self._saved: list[_Run] = []
        self._new: list[_Run] = []
        for batch in filter(len, [] if table is None else table.to_batches()):
            _push(self._new, [column.to_numpy() for column in batch.columns])

    def __len__(self) -> int:
        return sum(len(run[0]) for run in self._runs)

    @property
    def _runs(self) -> list[_Run]:
        return self._saved + self._new

    @property
    def saved_rows(self) -> int:
        """So many first rows of :attr:`table` were there at the last :meth:`note_saved`."""
        return sum(len(run[0]) for run in self._saved)

    @property
    def table(self) -> pa.Table:
        """The digests, for :class:`Digests`. Nothing is copied."""
        return pa.Table.from_batches([pa.record_batch(run, schema=_SCHEMA) for run in self._runs], _SCHEMA)

    def has(self, high: Ints, low: Ints) -> Mask:
        """Whether each digest is in the set. This is fastest if they are sorted."""
        found = np.zeros(len(high), bool)
        for highs, lows, _ in self._runs:
            rows, at = np.arange(len(high)), highs.searchsorted(high)
            while len(rows):  # several digests may have the same high word
                is_near = (at < len(highs)) & (highs.take(at, mode="clip") == high[rows])
                rows, at = rows[is_near], at[is_near]
                is_same = lows[at] == low[rows]
                found[rows[is_same]] = True
                rows, at = rows[~is_same], at[~is_same] + 1
        return found

    def add(self, high: Ints, low: Ints, ends: Ints) -> Mask:
        """Add digests. Returns whether each was new. Of equal ones, only the first is."""
        order = _first_of_each(high, low)
        order = order[~self.has(high[order], low[order])]
        if len(order):
            _push(self._new, [high[order], low[order], ends[order]])
        is_new = np.zeros(len(high), bool)
        is_new[order] = True
        return is_new

    def note_saved(self) -> None:
        """Count all digests among the :attr:`saved_rows`."""
        while self._new:
            _push(self._saved, self._new.pop(0))

    def forget(self, through: int) -> None:
        """Drop the digests of windows that end at ``through`` (ms) or before."""
        for run in self._runs:
            if not (is_kept := run[2] > through).all():
                for index in range(len(run)):
                    run[index] = run[index][is_kept]
        self._saved = [run for run in self._saved if len(run[0])]
        self._new = [run for run in self._new if len(run[0])]


def _first_of_each(high: Ints, low: Ints) -> Ints:
    """The first row of each digest, in the order of the high words."""
    order = np.argsort(high)
    is_first = np.diff(high[order], prepend=high[order[:1]] ^ 1) != 0
    if np.diff(low[order])[~is_first[1:]].any():  # several digests have the same high word
        order = np.lexsort((low, high))
        is_first[1:] |= np.diff(low[order]) != 0
    firsts: Ints = np.minimum.reduceat(order, np.flatnonzero(is_first))
    return firsts


def _push(runs: list[_Run], new: _Run) -> None:
    runs.append(new)
    while len(runs) > 1 and len(runs[-2][0]) < _GROWTH * len(runs[-1][0]):
        _merge_last(runs)


def _merge_last(runs: list[_Run]) -> None:
    """Merge the last two runs, a column at a time to save memory."""
    new, run = runs.pop(), runs[-1]
    places = run[0].searchsorted(new[0]) + np.arange(len(new[0]))
    is_old = np.ones(len(run[0]) + len(places), bool)
    is_old[places] = False
    for index in range(len(run)):
        merged = np.empty(len(is_old), np.int64)
        merged[is_old], merged[places] = run[index], new.pop(0)
        run[index] = merged


class ValueSets:
    """The sets of one aggregate, from ``tables`` on. Those of windows that end by ``forgotten`` (ms) are dropped.

    ``doubted`` has the values, and the whole windows of keys, in which the job's sets may differ from these.
    """

    def __init__(self, windows: Windows, tables: Mapping[str, pa.Table] = {}, forgotten: int = NEVER) -> None:
        self.windows, self.forgotten = windows, NEVER
        self._parts = {part: Digests(tables.get(part)) for part in PARTS}
        self.values, self.doubted, self.former_values, self.former_doubted = self._parts.values()
        self.forget(forgotten)

    @property
    def _filled(self) -> dict[str, Digests]:
        return {part: its for part, its in self._parts.items() if len(its)}

    @property
    def tables(self) -> dict[str, pa.Table]:
        """The sets that are not empty, for :class:`ValueSets`."""
        return {part: digests.table for part, digests in self._filled.items()}

    @property
    def saved_rows(self) -> dict[str, int]:
        """Those of each of the :attr:`tables`."""
        return {part: digests.saved_rows for part, digests in self._filled.items()}

    def note_saved(self) -> None:
        """Note that the present :attr:`tables` are saved."""
        for digests in self._parts.values():
            digests.note_saved()

    def forget(self, through: int) -> None:
        """Drop the sets of windows that end at ``through`` (ms) or before. Later values of these are unsure."""
        if through > self.forgotten:
            self.forgotten = through
            for digests in self._parts.values():
                digests.forget(through)


class WindowSets:
    """The sets of some rows, by their window starts and their keys."""

    def __init__(self, sets: ValueSets, starts: Ints, keys: Sequence[pa.Array]) -> None:
        self._sets, self._starts, self._keys = sets, starts, keys

    def add(self, name: str, codes: pa.Array) -> tuple[Mask, Mask]:
        """Add a value of a field, or null, for each row. Returns whether each is new, and whether that is unsure."""
        sets, members = self._sets, self._members(name, codes)
        has_value = mask(codes.is_valid())
        was_there, was_doubted = self._in_former_sets(name, codes)
        is_unsure = (self._ends <= sets.forgotten) | was_doubted
        if len(sets.doubted):
            is_unsure |= sets.doubted.has(*self._windows.T) | sets.doubted.has(*members.T)
        return self._put(sets.values, members, has_value & ~is_unsure & ~was_there), has_value & is_unsure

    def doubt_values(self, name: str, codes: pa.Array) -> None:
        """Note that the job may lack these values, which were added."""
        is_kept = mask(codes.is_valid()) & (self._ends > self._sets.forgotten)
        self._put(self._sets.doubted, self._members(name, codes), is_kept)

    def doubt_windows(self) -> None:
        """Note that the job may have other values in the windows of these keys."""
        self._put(self._sets.doubted, self._windows, self._ends > self._sets.forgotten)

    def _put(self, digests: Digests, words: Words, chosen: Mask) -> Mask:
        """Add the chosen rows. Returns whether each row was new."""
        is_new = np.zeros(len(chosen), bool)
        is_new[chosen] = digests.add(words[:, 0][chosen], words[:, 1][chosen], self._ends[chosen])
        return is_new

    def _in_former_sets(self, name: str, codes: pa.Array) -> tuple[Mask, Mask]:
        """Whether a state of an earlier version had each value, and whether it was in doubt."""
        values, doubted = self._sets.former_values, self._sets.former_doubted
        if not len(values) and not len(doubted):
            return np.zeros(len(codes), bool), np.zeros(len(codes), bool)
        windows = former_digests.of_windows(self._starts, self._keys)
        members = former_digests.of_values(self._starts, self._keys, name, codes)
        return values.has(*members.T), doubted.has(*windows.T) | doubted.has(*members.T)

    @cached_property
    def _ends(self) -> Ints:
        return self._sets.windows.end_of(self._starts)

    @cached_property
    def _windows(self) -> Words:
        """The digest of each row's key and window."""
        digests = cell_digests("start", pa.array(self._starts))
        for number, key in enumerate(self._keys):
            digests ^= cell_digests(f"key {number}", key)
        return digests

    def _members(self, name: str, codes: pa.Array) -> Words:
        return self._windows ^ cell_digests(f"value {name}", codes)
