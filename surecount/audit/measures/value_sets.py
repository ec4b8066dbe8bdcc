"""The sets of values that distinct counts need: one for each field, key and window of an aggregate.

A value is kept as a digest of 128 bits (BLAKE2b) of its field, key, window and code, and the end of its window: 24
bytes. The job uses another hash function, so a collision in either shows as a difference.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from hashlib import blake2b
from typing import TYPE_CHECKING, Any

import numpy as np
import pyarrow as pa

from surecount.audit.measures.base import mask
from surecount.audit.measures.codes import CODE, joined, of_times
from surecount.audit.records.times import NEVER
from surecount.audit.records.wide_ints import Ints, Mask

if TYPE_CHECKING:
    from surecount.audit.windows import Windows

PARTS = ("values", "doubted")
"""The names of the tables in which sets are stored."""
_SCHEMA = pa.schema({"high": pa.int64(), "low": pa.int64(), "end": pa.int64()})
_GROWTH = 4
_SEPARATOR, _NULL = b"\xff", b"\xfe"  # UTF-8 has neither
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
        """Add digests that differ from each other. Returns whether each was new."""
        order = np.argsort(high)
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
        self.values, self.doubted = (Digests(tables.get(part)) for part in PARTS)
        self.forget(forgotten)

    @property
    def _filled(self) -> dict[str, Digests]:
        return {part: its for part, its in zip(PARTS, (self.values, self.doubted), strict=True) if len(its)}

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
        self.values.note_saved()
        self.doubted.note_saved()

    def forget(self, through: int) -> None:
        """Drop the sets of windows that end at ``through`` (ms) or before. Later values of these are unsure."""
        if through > self.forgotten:
            self.forgotten = through
            self.values.forget(through)
            self.doubted.forget(through)


class WindowSets:
    """The sets of some rows, by their window starts and their keys."""

    def __init__(self, sets: ValueSets, starts: Ints, keys: Sequence[pa.Array]) -> None:
        self._sets, self._starts, self._keys = sets, starts, keys

    def add(self, name: str, codes: pa.Array) -> tuple[Mask, Mask]:
        """Add a value of a field, or null, for each row. Returns whether each is new, and whether that is unsure."""
        sets, ends, windows = self._sets, self._sets.windows.end_of(self._starts), self._windows()
        has_value = mask(codes.is_valid())
        is_unsure = has_value & (ends <= sets.forgotten)
        members = _members(windows, name, codes)
        if len(sets.doubted):
            for texts in (windows, members):
                rows, _, of_rows, high, low = _digests(texts, has_value & ~is_unsure)
                is_unsure[rows] = sets.doubted.has(high, low)[of_rows]
        _, firsts, _, high, low = _digests(members, has_value & ~is_unsure)
        is_new = np.zeros(len(codes), bool)
        is_new[firsts] = sets.values.add(high, low, ends[firsts])
        return is_new, is_unsure

    def doubt_values(self, name: str, codes: pa.Array) -> None:
        """Note that the job may lack these values, which were added."""
        self._doubt(_members(self._windows(), name, codes))

    def doubt_windows(self) -> None:
        """Note that the job may have other values in the windows of these keys."""
        self._doubt(self._windows())

    def _doubt(self, texts: pa.Array) -> None:
        ends = self._sets.windows.end_of(self._starts)
        _, firsts, _, high, low = _digests(texts, mask(texts.is_valid()) & (ends > self._sets.forgotten))
        self._sets.doubted.add(high, low, ends[firsts])

    def _windows(self) -> pa.Array:
        """Bytes that identify the key and window of each row."""
        keys = [key if key.type == pa.binary() else key.cast(pa.string()) for key in self._keys]
        return joined(of_times(self._starts), *(key.cast(CODE).fill_null(_NULL) for key in keys), separator=_SEPARATOR)


def _members(windows: pa.Array, name: str, codes: pa.Array) -> pa.Array:
    return joined(windows, pa.scalar(name.encode(), CODE), codes, separator=_SEPARATOR)


def _digests(texts: pa.Array, chosen: Mask) -> tuple[Any, Any, Any, Ints, Ints]:
    """Digest the chosen texts, each once.

    Returns the chosen rows, a row for each digest, the number of each chosen row's digest, and the two words of each.
    """
    rows, encoded = np.flatnonzero(chosen), texts.filter(pa.array(chosen)).dictionary_encode()
    unique, numbers = encoded.dictionary.to_numpy(zero_copy_only=False), encoded.indices.to_numpy()
    words = np.frombuffer(b"".join([blake2b(text, digest_size=16).digest() for text in unique]), "<i8")
    firsts = np.empty(len(unique), np.int64)
    firsts[numbers[::-1]] = rows[::-1]
    return rows, firsts, numbers, words[::2], words[1::2]
