"""The windows of one aggregate that are not settled yet: for each key, what its records expect and its outputs have.

A window in which both agree is even, and has no row. So the table grows with open windows, and not with the past.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from itertools import pairwise
from typing import Any, Literal, NamedTuple

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from surecount.audit.books.differences import Mismatch, most_named
from surecount.audit.books.running_books import RunningBooks
from surecount.audit.count.share import hashes
from surecount.audit.measures import Columns, Measure, ints, measures_of
from surecount.audit.measures.value_sets import ValueSets, WindowSets
from surecount.audit.records.plans import AggregatePlan, Key
from surecount.audit.records.values import type_of
from surecount.audit.records.wide_ints import Ints, Mask
from surecount.audit.records.windows import windows_of
from surecount.audit.subtotals.subtotal import Rows
from surecount.audit.subtotals.times import Times, times_of
from surecount.history.deletions.retention import Reach
from surecount.model.spec import NEVER

MERGED_ROWS = 200_000
"""New rows of a divided table are merged when there are as many of them, or as many as residuals."""
DIVIDED_ROWS = 50_000
"""The number of new rows to collect. A table with more residuals is divided into parts."""
CHECKPOINTS = 3
"""A window differs if it is uneven at this number of checkpoints in a row.

Offsets may be read between the two commits of a checkpoint. The next checkpoint then has what was missing.
"""
BUSY_CHECKPOINTS = 20
"""The same for a window that gets late records all the time. On a busy machine, a few cuts in a row may miss some."""
_START, _SEEN, _OUTPUTS = "start", "seen", "outputs"
_SIDES = _EXPECTED, _FOUND = "expected", "found"
_PARTS = 64
_LEAST_ROWS = 100
"""A collected table counts as so many rows at least. Else those of a rare aggregate would pile up."""

Forget = Literal["never", "safely", "eagerly"]
"""When a window that is even so far is dropped before its verdict.

``safely`` drops it if its measures are cancellable. ``eagerly`` always does, and may then find the rest of a right
window uneven; it misses no wrong one. With ``never``, a difference has the totals of the whole window.
"""


@dataclass(frozen=True)
class Total:
    """A number of records, and the exact total of each measure."""

    count: int
    sums: Sequence[int]

    @classmethod
    def of(cls, measures: Sequence[Measure], counts: Ints, columns: Sequence[Columns]) -> Total:
        """All rows together."""
        return cls(sum(counts.tolist()), [one.total(its) for one, its in zip(measures, columns, strict=True)])

    def plus(self, other: Total, sign: int = 1) -> Total:
        """Add another total, or subtract it with the ``sign`` -1."""
        sums = [ours + sign * theirs for ours, theirs in zip(self.sums, other.sums, strict=True)]
        return Total(self.count + sign * other.count, sums)


class Account(NamedTuple):
    """Some windows: by how much their two sides differ, their number, and the last start in ms."""

    total: Total
    windows: int = 0
    latest: int = NEVER


@dataclass
class Verdict:
    """The windows that are not even.

    - ``open``: those that may still get their result
    - ``before_cut``, ``outputs_deleted``: those whose difference deleted input, or deleted outputs, may explain
    - ``uneven``: the :func:`window_hashes` of those that differ
    - ``named``: the first of these by start and key, as ``(start, key, expected, found)``
    - ``mismatches``: for each of those, the measures that differ besides sums, and whether nothing else does
    - ``unproven``: by measure, those whose value may be right, but is not proven; ``unproven_windows`` counts all
    - ``doubted``: the starts of the closed windows that are not proven
    """

    open: Account
    before_cut: Account
    outputs_deleted: Account
    uneven: Any
    named: list[tuple[int, Key, Total, Total]] = field(default_factory=list)
    mismatches: list[tuple[list[Mismatch], bool]] = field(default_factory=list)
    unproven: dict[str, Account] = field(default_factory=dict)
    unproven_windows: int = 0
    doubted: Times = ()


def window_hashes(starts: Ints, keys: Sequence[pa.Array]) -> Any:
    """A hash of each window of a key."""
    return hashes([pa.array(starts), *keys])


class ResidualTable:
    """The unsettled windows of one aggregate. Records and outputs may come in any order.

    ``rows`` has the columns ``start`` (ms), ``key0`` …, ``outputs`` (their number) and ``seen`` (at how many
    checkpoints in a row the window was uneven). The sides ``expected`` and ``found`` each have a count, such as
    ``found``, and the columns of each measure, such as ``found:0:sum1``.

    A large table is kept in parts, by a hash of the keys. So merging needs little memory, which fits into a processor's
    cache.

    ``withdrawn`` has the measures that the job has dropped, each with the last window start (ms) that this may concern.
    """

    def __init__(
        self,
        plan: AggregatePlan,
        rows: pa.Table | None = None,
        forget: Forget = "safely",
        sets: ValueSets | None = None,
        withdrawn: Mapping[int, int] = {},
    ) -> None:
        self.windows, self.measures = windows_of(plan), measures_of(plan)
        self.sets, self._withdrawn = sets or ValueSets(self.windows), withdrawn
        self.has_sets = any(measure.needs_sets for measure in self.measures)
        self._is_eager = forget == "eagerly"
        is_safe = all(measure.is_cancellable for measure in self.measures)
        self._drops_even = self._is_eager or (forget == "safely" and is_safe)
        self._keys = [_START, *(f"key{index}" for index in range(len(plan.keys)))]
        types = [pa.int64(), *(type_of(key).arrow for key in plan.keys), *[pa.int64()] * 4]
        self._empty = pa.schema(zip([*self._keys, *_SIDES, _OUTPUTS, _SEEN], types, strict=True)).empty_table()
        self._parts = [self._empty if rows is None else rows]
        self._new: list[list[pa.Table]] = [[]]  # of each part
        self._collected: list[pa.Table] = []
        self._collected_rows = 0
        self._last_uneven: Any = None
        """A hash of each closed window that was uneven at the last checkpoint, with its two counts."""
        self._merge()

    @property
    def rows(self) -> pa.Table:
        """The residuals, for :class:`ResidualTable`."""
        self._merge()
        return _joined(self._parts)

    def starts(self) -> list[int]:
        """The starts of the windows that have no verdict yet."""
        self._merge()
        return sorted({start for part in self._parts for start in np.unique(ints(part[_START])).tolist()})

    def expect(self, rows: Rows) -> None:
        """Add input records."""
        sets, pairs = WindowSets(self.sets, rows.starts, rows.keys), zip(self.measures, rows.measures, strict=True)
        self._add(rows._replace(measures=[its and one.expected(its, sets) for one, its in pairs]), _EXPECTED, {})

    def find(self, rows: Rows) -> None:
        """Add outputs."""
        self._add(rows, _FOUND, {_OUTPUTS: np.full(len(rows.starts), 1)})

    def give_up(self, rows: Rows) -> None:
        """Add expected records that the job has failed on. They are in another account, and so in no output."""
        sets, pairs = WindowSets(self.sets, rows.starts, rows.keys), zip(self.measures, rows.measures, strict=True)
        rows = rows._replace(measures=[its and one.given_up(its, sets) for one, its in pairs])
        # A window with such a record is never compared as a single output.
        self._add(rows, _FOUND, {_OUTPUTS: np.full(len(rows.starts), 2)})

    def _add(self, rows: Rows, side: str, more: Columns) -> None:
        if not len(rows.starts):
            return
        columns = {**dict(zip(self._keys, [rows.starts, *rows.keys], strict=True)), side: rows.counts, **more}
        for index, of_measure in enumerate(rows.measures):
            columns |= _prefixed(side, index, of_measure)
        self._collected.append(pa.table(columns))
        self._collected_rows += max(len(rows.starts), _LEAST_ROWS)
        if self._collected_rows >= DIVIDED_ROWS:
            self._distribute()
            new_rows = sum(len(table) for new in self._new for table in new)
            if len(self._parts) == 1 or new_rows >= max(MERGED_ROWS, sum(map(len, self._parts))):
                self._merge()

    def _distribute(self) -> None:
        """Move the collected rows to their parts."""
        if not self._collected_rows:
            return
        table = _joined(self._collected)
        self._collected, self._collected_rows = [], 0
        for new, rows in zip(self._new, [table] if len(self._parts) == 1 else self._divided(table), strict=True):
            if len(rows):
                new.append(rows)

    def _divided(self, table: pa.Table) -> list[pa.Table]:
        """Divide rows into parts, by the hashes of their keys."""
        # Hashing small batches is faster, as they fit into a processor's cache.
        found = [hashes([batch[name] for name in self._keys[1:] or self._keys]) for batch in table.to_batches()]
        # A sample has only keys with certain first bits, and a shard those with certain last bits.
        numbers = (np.concatenate(found) >> np.uint64(32)).astype(np.uint8) % _PARTS
        order = np.argsort(numbers, kind="stable")
        table = table.combine_chunks().take(order)
        bounds = np.searchsorted(numbers[order], range(_PARTS + 1)).tolist()
        return [table.slice(begin, end - begin) for begin, end in pairwise(bounds)]

    def _merge(self) -> None:
        """Merge the rows of each window, and drop those that are even."""
        self._distribute()
        for number, new in enumerate(self._new):
            if new:
                rows = self._merged(_joined([self._parts[number], *new]))
                self._parts[number] = _chosen(rows, ~self._even(rows)) if self._drops_even else rows
                new.clear()
        if len(self._parts) == 1 and len(self._parts[0]) > DIVIDED_ROWS:
            self._parts = self._divided(self._parts[0])
            self._new = [[] for _ in self._parts]

    def _merged(self, table: pa.Table) -> pa.Table:
        plain = {_EXPECTED: "sum", _FOUND: "sum", _OUTPUTS: "sum", _SEEN: "max"}
        parts = {name: name.split(":") for name in table.column_names if ":" in name}
        merges = {name: self.measures[int(index)].merge(own) for name, (_, index, own) in parts.items()}
        merges |= plain
        grouped = table.group_by(self._keys, use_threads=False).aggregate([*merges.items()])
        merged = pa.table({name: grouped[f"{name}_{merge}"] for name, merge in merges.items()})
        columns = {name: grouped[name] for name in self._keys} | {name: ints(merged[name]) for name in plain}
        for side in _SIDES:
            for index, of_measure in enumerate(self._side(merged, side)):
                columns |= _prefixed(side, index, self.measures[index].tidy(of_measure))
        return pa.table(columns).combine_chunks()

    def _side(self, rows: pa.Table, side: str) -> list[Columns]:
        """The columns of each measure."""
        prefixes = [f"{side}:{index}:" for index in range(len(self.measures))]
        return [
            {name.removeprefix(prefix): rows[name] for name in rows.column_names if name.startswith(prefix)}
            for prefix in prefixes
        ]

    def _even(self, rows: pa.Table) -> Mask:
        even: Mask = ints(rows[_EXPECTED]) == ints(rows[_FOUND])
        if even.any():
            rows = _chosen(rows, even)
            agree, outputs = np.ones(len(rows), bool), ints(rows[_OUTPUTS])
            for measure, *sides in zip(self.measures, *(self._side(rows, side) for side in _SIDES), strict=True):
                agree &= measure.agree(sides[0], sides[1], outputs)
            even[even] = agree
        return even

    def judge(self, closed_through: int, reach: Reach, *, is_next: bool, is_final: bool) -> Verdict:
        """Judge the windows that end at ``closed_through`` (ms) or before, and drop those that have their verdict.

        ``is_next`` tells whether all records were read up to another checkpoint than the last time. With ``is_final``,
        nothing is moving, and one look is enough.
        """
        self._merge()
        still_open, differing, uneven = self._account(self._empty), [self._empty], [np.zeros(0, np.uint64)]
        for number, rows in enumerate(self._parts):
            if not len(rows):
                continue
            closed, even = self.windows.end_of(ints(rows[_START])) <= closed_through, self._even(rows)
            seen = np.where(closed & ~even, ints(rows[_SEEN]) + is_next, 0)
            differs = closed & ~even
            if differs.any() and not is_final:
                chosen = _chosen(rows, differs).select([*self._keys, *_SIDES]).combine_chunks()
                uneven.append(hashes([column.chunk(0) for column in chosen.columns]))
                is_still = is_next and (self._last_uneven is None or np.isin(uneven[-1], self._last_uneven))
                differs[differs] = seen[differs] >= np.where(is_still, CHECKPOINTS, BUSY_CHECKPOINTS)
            if differs.any():
                differing.append(_chosen(rows, differs))
            if (is_open := ~closed & ~even).any():
                more = self._account(_chosen(rows, is_open))
                still_open = Account(still_open.total.plus(more.total), still_open.windows + more.windows)
            rows = rows.set_column(rows.column_names.index(_SEEN), _SEEN, pa.array(seen))
            self._parts[number] = _chosen(rows, ~((closed & even) | differs))
        if is_next:
            self._last_uneven = np.concatenate(uneven)
        return self._verdict(_joined(differing), reach, still_open)

    def judge_open(self, totals: Sequence[Rows], closed_through: int, reach: Reach) -> tuple[RunningBooks, Verdict]:
        """Judge the open windows by their running totals, after :meth:`judge`. The table is of no use afterwards."""
        self._drops_even = self._is_eager = False
        for rows in totals:
            self.find(rows.only(self.windows.end_of(rows.starts) > closed_through))
        table = self.rows
        starts, lacking = ints(table[_START]), ints(table[_EXPECTED]) - ints(table[_FOUND])
        is_whole = starts > reach.input
        is_behind, is_proven = is_whole & (lacking > 0), is_whole & self._even(table)
        suspects = _chosen(table, is_whole & ~is_behind & ~is_proven)
        verdict = self._verdict(suspects, Reach(), self._account(self._empty))
        unproven = int((~is_whole).sum()) + verdict.unproven_windows
        return RunningBooks(int(is_proven.sum()), int(is_behind.sum()), unproven, len(verdict.uneven)), verdict

    def _verdict(self, rows: pa.Table, reach: Reach, still_open: Account) -> Verdict:
        starts, lacking = ints(rows[_START]), ints(rows[_EXPECTED]) - ints(rows[_FOUND])
        may_lack_input, may_lack_outputs = starts <= reach.input, self.windows.end_of(starts) <= reach.outputs
        before_cut = may_lack_input & (lacking < 0)
        deleted = ~before_cut & may_lack_outputs & (may_lack_input | (lacking > 0))
        accounts = self._account(_chosen(rows, before_cut), _FOUND, _EXPECTED), self._account(_chosen(rows, deleted))
        verdict, is_explained = Verdict(still_open, *accounts, np.zeros(0, np.uint64)), before_cut | deleted
        verdict.doubted = times_of(starts)
        if self.has_sets:
            for batch in _chosen(rows, is_explained).to_batches():
                WindowSets(self.sets, ints(batch[_START]), batch.select(self._keys[1:]).columns).doubt_windows()
        rows = _chosen(rows, ~is_explained)
        if len(rows) and not self._is_eager:  # what was dropped eagerly may be the proof
            rows = self._without_unproven(rows, verdict)
        if not len(rows):
            return verdict
        verdict.uneven = np.concatenate(
            [window_hashes(ints(batch[_START]), batch.select(self._keys[1:]).columns) for batch in rows.to_batches()]
        )
        for at in pc.sort_indices(rows, [(name, "ascending") for name in self._keys])[: most_named()].to_pylist():
            row = rows.slice(at, 1)
            start, *key = (row[name][0].as_py() for name in self._keys)
            key = [value.decode() if isinstance(value, bytes) else value for value in key]
            verdict.named.append((start, tuple(key), self._total(row, _EXPECTED), self._total(row, _FOUND)))
            verdict.mismatches.append(self._mismatches(row))
        return verdict

    def _may_agree(self, rows: pa.Table) -> list[Mask]:
        """For each measure, whether each row may be right."""
        starts, outputs = ints(rows[_START]), ints(rows[_OUTPUTS])
        sides = zip(self.measures, self._side(rows, _EXPECTED), self._side(rows, _FOUND), strict=True)
        return [
            measure.may_agree(expected, found, outputs) | (starts <= self._withdrawn.get(index, NEVER))
            for index, (measure, expected, found) in enumerate(sides)
        ]

    def _without_unproven(self, rows: pa.Table, verdict: Verdict) -> pa.Table:
        """Move the uneven windows that may be right to the verdict."""
        may_be_right = np.logical_and.reduce([ints(rows[_EXPECTED]) == ints(rows[_FOUND]), *self._may_agree(rows)])
        if may_be_right.any():
            unproven = _chosen(rows, may_be_right)
            verdict.unproven_windows = len(unproven)
            for measure, *sides in zip(self.measures, *(self._side(unproven, side) for side in _SIDES), strict=True):
                if (lacks_proof := ~measure.agree(sides[0], sides[1], ints(unproven[_OUTPUTS]))).any():
                    verdict.unproven[str(measure)] = self._account(_chosen(unproven, lacks_proof))
        return _chosen(rows, ~may_be_right)

    def _mismatches(self, row: pa.Table) -> tuple[list[Mismatch], bool]:
        sides = zip(self.measures, self._side(row, _EXPECTED), self._side(row, _FOUND), strict=True)
        found = [
            measure.mismatches(expected, written)
            for (measure, expected, written), may_agree in zip(sides, self._may_agree(row), strict=True)
            if not may_agree[0]
        ]
        return [one for some in found for one in some], row[_EXPECTED] == row[_FOUND] and all(found)

    def _account(self, rows: pa.Table, more: str = _EXPECTED, less: str = _FOUND) -> Account:
        if not len(rows):
            return Account(Total(0, [0] * len(self.measures)))
        total = self._total(rows, more).plus(self._total(rows, less), -1)
        return Account(total, len(rows), int(ints(rows[_START]).max()))

    def _total(self, rows: pa.Table, side: str) -> Total:
        return Total.of(self.measures, ints(rows[side]), self._side(rows, side))


def _prefixed(side: str, index: int, columns: Columns) -> dict[str, Any]:
    return {f"{side}:{index}:{name}": column for name, column in columns.items()}


def _joined(tables: Sequence[pa.Table]) -> pa.Table:
    return pa.concat_tables(tables, promote_options="default")


def _chosen(rows: pa.Table, chosen: Mask) -> pa.Table:
    return rows if chosen.all() else rows.filter(pa.array(chosen))
