"""Compare what a recount has counted with what was written, and make the adjustments. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

from surecount.engine.fields.times import to_rfc3339
from surecount.history.outputs.measures import KINDS, Name
from surecount.history.outputs.merging import Merged
from surecount.history.outputs.parsing import parse
from surecount.history.outputs.totals import Total
from surecount.model.spec import Aggregate
from surecount.operate.amend.adjustments import Adjustments
from surecount.operate.amend.totals import Cell, Written

FIRST_ROWS = 100
Row = tuple[str, int, int, bytes, bytes]
"""The members of a cell, and its result."""


@dataclass(frozen=True)
class Difference:
    """A key and window that is adjusted. ``change`` has the differences of count, sums and averages."""

    cell: Cell
    before: Total
    after: Total
    change: Total

    def to_dict(self) -> dict[str, Any]:
        """As JSON."""
        aggregate, start, end, key = self.cell
        window = {"aggregate": aggregate, "key": parse(key), "start": to_rfc3339(start), "end": to_rfc3339(end)}
        return {**window, **self.change.differences(), "before": self.before.members(), "after": self.after.members()}


@dataclass
class Changes:
    """The differences of one aggregate: how many keys and windows were compared and differ, and by how much in all."""

    change: Total
    compared: int = 0
    adjustments: int = 0
    first: list[Difference] = field(default_factory=list)

    def to_dict(self) -> dict[str, Any]:
        """As JSON, without the rows."""
        return {"compared": self.compared, "adjustments": self.adjustments, **self.change.differences()}


@dataclass
class Comparison:
    """The changes by aggregate.

    ``lowered`` has, by aggregate, the first cell whose difference a missing record could explain.
    """

    aggregates: dict[str, Changes]
    lowered: dict[str, Cell] = field(default_factory=dict)

    @property
    def adjustments(self) -> int:
        """The number of keys and windows that differ."""
        return sum(changes.adjustments for changes in self.aggregates.values())


def compare(
    aggregates: Mapping[str, Aggregate],
    counted: Iterable[Row],
    written: Iterable[Written],
    adjustments: Adjustments,
    moved: Collection[str] = (),
    *,
    lists_all: bool = False,
) -> Comparison:
    """Add an adjustment for each cell that differs or has a mark. Both sides are sorted by cell.

    ``moved`` are the ids of entries from before a recovery. The offsets in their totals are wrong, so these are
    replaced. With ``lists_all``, the changes have all their rows, and not only the first ones.
    """
    nothing = {name: Total.empty(aggregate) for name, aggregate in aggregates.items()}
    found = Comparison({name: Changes(empty.minus(empty)) for name, empty in nothing.items()})
    for row, old in _paired(iter(counted), iter(written)):
        cell = old.cell if old else Cell(*row[:4])  # type: ignore[index]
        changes = found.aggregates[cell.aggregate]
        changes.compared += 1
        if row and old and len(old.outputs) == 1 and old.outputs[0].value == row[4]:
            continue
        empty = nothing[cell.aggregate]
        after = Total.of(parse(row[4])) if row else empty
        before = old.merged() if old else Merged(empty, empty, 0, False)
        if not differs(before.total, after) and before.replaced_by not in moved:
            continue
        change = after.minus(before.added)
        # The rounding of outputs without a remainder is no difference. But with other records, a small one is real.
        rounded = () if change.count else before.added.rounding.keys() & after.values.keys()
        same = {name for name in rounded if before.added.agrees(after, name)}
        change = Total.of_values(change.count, change.values | {name: empty.values[name] for name in same})
        adjustments.add(cell, change, total=after)
        changes.adjustments += 1
        changes.change = changes.change.joined(change)
        if lists_all or len(changes.first) < FIRST_ROWS:
            changes.first.append(Difference(cell, before.total, after, change))
        if takes_away(before.total, after, before.lacking):
            found.lowered.setdefault(cell.aggregate, cell)
    return found


def _paired(counted: Iterator[Row], written: Iterator[Written]) -> Iterator[tuple[Row | None, Written | None]]:
    row, old = next(counted, None), next(written, None)
    while row or old:
        if old is None or (row is not None and row[:4] < old.cell):
            yield row, None
            row = next(counted, None)
        elif row is None or row[:4] > old.cell:
            yield None, old
            old = next(written, None)
        else:
            yield row, old
            row, old = next(counted, None), next(written, None)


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
