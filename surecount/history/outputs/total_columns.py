"""The totals of many outputs as columns, so that Python's own loops do the work of each row."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import reduce
from itertools import chain, repeat
from operator import itemgetter
from typing import Any

from surecount.history.outputs.measures import Part, Parts, merged
from surecount.history.outputs.parsing import Adjustment, has_plain_members, is_count, read_output
from surecount.history.outputs.totals import Total
from surecount.history.outputs.values import add_all, amount, summand

type Column = Sequence[Any]


@dataclass(slots=True)
class TotalColumns:
    """A column for each field of :class:`Total`, and for each sum. A row that lacks a sum has None there."""

    counts: Sequence[int]
    lates: Sequence[int]
    sums: Mapping[str, Column]
    partials: Sequence[bool]
    parts: Sequence[Parts]

    @staticmethod
    def of(totals: Sequence[Total]) -> TotalColumns:
        """Turn totals into columns."""
        sums = [total.sums for total in totals]
        return TotalColumns(
            counts=[total.count for total in totals],
            lates=[total.late for total in totals],
            sums={name: [row.get(name) for row in sums] for name in dict.fromkeys(chain.from_iterable(sums))},
            partials=[total.is_partial for total in totals],
            parts=[total.parts for total in totals],
        )

    def only(self, rows: Sequence[int]) -> TotalColumns:
        """Return some of the rows."""
        return TotalColumns(
            counts=taken(self.counts, rows),
            lates=taken(self.lates, rows),
            sums={name: taken(column, rows) for name, column in self.sums.items()},
            partials=taken(self.partials, rows),
            parts=taken(self.parts, rows),
        )

    def total(self, row: int) -> Total:
        """Return the total of a row that has all sums."""
        sums = {name: column[row] for name, column in self.sums.items()}
        return Total(self.counts[row], self.lates[row], sums, self.partials[row], self.parts[row])

    def merged(self, rows: Sequence[int]) -> Total:
        """Merge some rows that have all sums."""
        if len(rows) == 1:
            return self.total(rows[0])
        some = self.only(rows)
        sums = {name: add_all(column) for name, column in some.sums.items()}
        parts = reduce(merged, some.parts) if any(some.parts) else {}
        return Total(sum(some.counts), sum(some.lates), sums, any(some.partials), parts)

    def columns(self, sums: Iterable[str], parts: Iterable[Part]) -> list[Column]:
        """Return the counts, the late counts, whether each row is partial, and then these sums and parts."""
        lacking = [None] * len(self.counts)
        columns: list[Column] = [self.counts, self.lates, self.partials]
        columns += [self.sums.get(name, lacking) for name in sums]
        columns += [[row.get(part) for row in self.parts] for part in parts]
        return columns


type ParsedColumns = tuple[TotalColumns, Sequence[int | None], Sequence[Adjustment | None]]
"""A column for each item that :func:`surecount.history.outputs.parsing.read_output` returns."""


def read_outputs(records: Sequence[Mapping[str, Any]]) -> ParsedColumns:
    """Read outputs that have the same members and the same sums. Returns and raises as ``read_output``."""
    counts = member(records, "count")
    # Only further members, or a count that needs them, make it necessary to look at each record.
    if not has_plain_members(records[0]) or {*map(type, counts)} != {int} or not all(map(is_count, {*counts})):
        totals, late_by_ms, adjustments = zip(*map(read_output, records), strict=True)
        return TotalColumns.of(totals), late_by_ms, adjustments
    size = len(records)
    sums = {name: _summands(column) for name, column in members(member(records, "sum")).items()}
    nothing = [None] * size
    return TotalColumns(counts, [0] * size, sums, [False] * size, [*repeat({}, size)]), nothing, nothing


def _summands(values: Column) -> Column:
    kinds = {*map(type, values)}
    if kinds == {int}:
        return values
    return [*map(amount if kinds == {str} else summand, values)]


def member(objects: Iterable[Mapping[str, Any]], name: str) -> Column:
    """Return a member of each JSON object."""
    return [*map(itemgetter(name), objects)]


def members(objects: Column) -> dict[str, Column]:
    """Return the columns of JSON objects that have the same members. Raises TypeError for any other value."""
    if {*map(type, objects)} != {dict}:
        raise TypeError("a member is not an object")
    return {name: member(objects, name) for name in objects[0]}


def taken[T](column: Sequence[T], rows: Sequence[int]) -> Sequence[T]:
    """Return the values of some rows."""
    if isinstance(rows, range):
        return column[rows.start : rows.stop : rows.step]
    return [column[row] for row in rows]
