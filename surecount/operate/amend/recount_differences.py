"""Compare what a recount has counted with what was written, and make the adjustments. Pure."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import reduce
from heapq import merge
from itertools import groupby
from operator import itemgetter
from typing import Any, NamedTuple

from surecount.engine.fields.times import to_rfc3339
from surecount.history.journal.entries import Span
from surecount.history.outputs.measures import ADDITIVE, KINDS, Name, unsettled_of
from surecount.history.outputs.merging import Merged, merge_parsed
from surecount.history.outputs.parsing import parse, read_output
from surecount.history.outputs.totals import Total
from surecount.model.spec import FOREVER, Aggregate
from surecount.operate.amend.adjustments import Adjustments
from surecount.operate.amend.totals import Cell, Written

FIRST_ROWS = 100
Row = tuple[str, int, int, bytes, bytes]
"""The members of a cell, and its result."""


@dataclass(frozen=True)
class Difference:
    """A key and window that is adjusted. ``change`` has the differences of count, sums and averages.

    Unless a number ``has_moved``, the adjustment only sets or removes a mark.
    """

    cell: Cell
    before: Total
    after: Total
    change: Total
    is_open: bool = False
    has_moved: bool = True

    def to_dict(self) -> dict[str, Any]:
        """As JSON."""
        aggregate, start, end, key = self.cell
        window = {"aggregate": aggregate, "key": parse(key), "start": to_rfc3339(start), "end": to_rfc3339(end)}
        return {**window, **self.change.differences(), "before": self.before.members(), "after": self.after.members()}


@dataclass
class Changes:
    """The differences of one aggregate: how many keys and windows were compared, and by how much they differ in all.

    Of its ``adjustments``, ``moved`` change a number. The others only set or remove a mark. With
    ``has_unsettled``, some mark a measure of an open window, which needs the window's records again after its end.
    """

    change: Total
    compared: int = 0
    adjustments: int = 0
    first: list[Difference] = field(default_factory=list)
    moved: int = 0
    has_unsettled: bool = False

    def to_dict(self) -> dict[str, Any]:
        """As JSON, without the rows."""
        return {
            "compared": self.compared,
            "adjustments": self.adjustments,
            "moved": self.moved,
            **self.change.differences(),
        }


@dataclass
class Comparison:
    """The changes by aggregate.

    ``lowered`` has, by aggregate, the first cell whose difference a missing record could explain. Unless it
    ``changes_numbers``, the adjustments only remove the mark ``partial``. It ``raises`` counts by so many records.
    """

    aggregates: dict[str, Changes]
    lowered: dict[str, Cell] = field(default_factory=dict)
    changes_numbers: bool = False
    raises: int = 0

    @property
    def adjustments(self) -> int:
        """The number of keys and windows that differ."""
        return sum(changes.adjustments for changes in self.aggregates.values())


class OpenWindows(NamedTuple):
    """The ``spans`` that have no results yet.

    ``held`` are sorted parts of what the job has in them; a cell may have several. ``is_touched`` tells the cells in
    which other rules have made something else of a record.
    """

    spans: Sequence[Span] = ()
    held: Iterable[Row] = ()
    is_touched: Callable[[Cell], bool] = lambda _: False


class _Change(NamedTuple):
    """The adjustment of a cell. ``before`` is what it had."""

    before: Merged
    total: Total | None
    unsettled: Collection[Name] = ()


def compare(
    aggregates: Mapping[str, Aggregate],
    counted: Iterable[Row],
    written: Iterable[Written],
    adjustments: Adjustments,
    moved: Collection[str] = (),
    *,
    lists_all: bool = False,
    open_windows: OpenWindows = OpenWindows(),  # noqa: B008  # it is immutable
) -> Comparison:
    """Add an adjustment for each cell that differs or has a mark. Both sides are sorted by cell.

    ``moved`` are the ids of entries from before a recovery. The offsets in their totals are wrong, so these are
    replaced. With ``lists_all``, the changes have all their rows, and not only the first ones.
    """
    nothing = {name: Total.empty(aggregate) for name, aggregate in aggregates.items()}
    found = Comparison({name: Changes(empty.minus(empty)) for name, empty in nothing.items()})
    for cell, row, old, held in _by_cell(counted, written, open_windows.held):
        is_open = _has(open_windows.spans, cell)
        changes = found.aggregates[cell.aggregate]
        changes.compared += 1
        if row and old and not is_open and len(old.outputs) == 1 and old.outputs[0].value == row[4]:
            continue
        empty = nothing[cell.aggregate]
        after = Total.of(parse(row[4])) if row else empty
        if is_open:
            is_mixed = open_windows.is_touched(cell)
            needed = _of_open(aggregates[cell.aggregate], held, old, after, is_mixed=is_mixed)
        else:
            needed = _of_closed(old.merged() if old else Merged(empty, empty, 0, False), after, moved)
        if needed is None:
            continue
        before = needed.before
        change = after.minus(before.added)
        # The rounding of outputs without a remainder is no difference. But with other records, a small one is real.
        rounded = () if change.count else before.added.rounding.keys() & after.values.keys()
        same = {name for name in rounded if before.added.agrees(after, name)}
        change = Total.of_values(change.count, change.values | {name: empty.values[name] for name in same})
        adjustments.add(cell, change, total=needed.total, is_open=is_open, unsettled=needed.unsettled)
        changes.adjustments += 1
        has_moved = _has_moved(before, after, is_open=is_open)
        changes.moved += has_moved
        changes.has_unsettled |= bool(needed.unsettled or (needed.total and needed.total.unsettled))
        found.changes_numbers |= differs(replace(before.total, is_partial=False), after)
        found.raises += max(0, change.count)
        changes.change = changes.change.joined(change)
        if lists_all or len(changes.first) < FIRST_ROWS:
            changes.first.append(Difference(cell, before.total, after, change, is_open, has_moved))
        if takes_away(before.total, after, before.lacking):
            found.lowered.setdefault(cell.aggregate, cell)
    return found


def _has_moved(before: Merged, after: Total, *, is_open: bool) -> bool:
    """Of an open window, the job's distinct counts are not known."""
    known = before.total
    names = [name for name in after.values if KINDS[name[0]].is_mergeable or not is_open]
    has_other_value = any(not known.agrees(after, name) if name in known.values else after.count > 0 for name in names)
    return known.count != after.count or has_other_value


def _has(spans: Sequence[Span], cell: Cell) -> bool:
    return any(span.has(cell.aggregate, cell.start) for span in spans)


def _by_cell(
    counted: Iterable[Row], written: Iterable[Written], held: Iterable[Row]
) -> Iterator[tuple[Cell, Row | None, Written | None, list[Row]]]:
    """Each cell with the recount's row, its outputs, and the parts that the job holds."""
    sides: list[Iterable[tuple[Any, int, Any]]] = [
        ((row[:4], 0, row) for row in counted),
        ((outputs.cell, 1, outputs) for outputs in written),
        ((row[:4], 2, row) for row in held),
    ]
    for cell, group in groupby(merge(*sides, key=itemgetter(0)), itemgetter(0)):
        by_side: tuple[list[Any], ...] = ([], [], [])
        for _, side, item in group:
            by_side[side].append(item)
        rows, outputs, parts = by_side
        yield Cell(*cell), rows[0] if rows else None, outputs[0] if outputs else None, parts


def _of_closed(before: Merged, after: Total, moved: Collection[str]) -> _Change | None:
    """A closed window gets a total, unless its outputs are right."""
    return _Change(before, after) if differs(before.total, after) or before.replaced_by in moved else None


def _of_open(
    aggregate: Aggregate, held: Sequence[Row], old: Written | None, after: Total, *, is_mixed: bool
) -> _Change | None:
    """An open window gets the difference from what the job holds, and from earlier adjustments.

    Its result is left aside, if it has one already: that may have records from after the cut.
    """
    empty = Total.empty(aggregate)
    outputs = [(one.partition, one.offset, read_output(parse(one.value))) for one in (old.outputs if old else ())]
    outputs = [output for output in outputs if output[2][2] is not None]
    if held:
        of_job = reduce(Total.joined, (Total.of(parse(row[4])) for row in held))
        outputs.append((0, FOREVER, (of_job, None, None)))  # as if it were the result
    decimals = {measure.field.name for measure in aggregate.measures if measure.field.type == "decimal"}
    before = merge_parsed(outputs, FOREVER, decimals) if outputs else Merged(empty, empty, 0, False)
    known = before.total.with_decimals(decimals)
    if not held:
        # The job may never write a result for this key, so only a total gives it a row. Later records are not in it.
        distinct = [name for name in after.values if not KINDS[name[0]].is_mergeable]
        total = Total.of_values(after.count, after.values, is_partial=True, unsettled=distinct)
        is_right = known.members() == total.members() or not (known.count or after.count)
        return None if is_right else _Change(before, total)
    additive = [name for name in after.values if name[0] in ADDITIVE]
    added = empty.joined(before.added)
    has_difference = added.count != after.count or not all(added.agrees(after, name) for name in additive)
    unsettled = set()
    for name in after.values.keys() - additive:
        if not KINDS[name[0]].is_mergeable:
            # Two sets of one size may still have other values.
            is_doubted = has_difference or is_mixed
        else:
            is_doubted = name not in known.values or not known.agrees(after.with_decimals(decimals), name)
        if is_doubted:
            unsettled.add(name)
    is_marked = all(known.parts.get((unsettled_of(kind), field_name)) for kind, field_name in unsettled)
    if is_marked and not has_difference:
        return None
    # The parts of a distinct count do not add up, so it says nothing about a missing record.
    comparable = {name: value for name, value in known.values.items() if KINDS[name[0]].is_mergeable}
    total = Total.of_values(known.count, comparable, unsettled=known.unsettled)
    return _Change(replace(before, total=total), None, unsettled)


def differs(before: Total, after: Total) -> bool:
    """Whether a recount has to replace a total."""
    if before.count != after.count or before.is_marked:
        return True
    known = before.values
    return any(not before.agrees(after, name) if name in known else after.count > 0 for name in after.values)


def takes_away(before: Total, after: Total, lacking: Mapping[Name, Any] | None = None) -> bool:
    """Whether ``after`` looks as if it lacked a record of ``before``, even if it has others instead.

    ``lacking`` are the values that only some outputs of ``before`` have.
    """
    if before.count <= 0 or after.count < before.count:
        return before.count > 0
    known, new_values = before.values, after.values
    # A measure that is marked may be too low or too high already.
    whole = known.keys() - before.partial_measures - before.lower_bound
    for name, old in {**(lacking or {}), **known}.items():
        if name not in new_values or name in before.unsettled or (name in known and before.agrees(after, name)):
            continue
        if after.count == before.count and name in whole:
            return True
        new = new_values[name]
        if old is not None and (new is None or KINDS[name[0]].has_lost(old, new, is_whole=name in whole)):
            return True
    return False
