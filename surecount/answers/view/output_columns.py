"""Read many results and corrections of a partition at once, by columns. Pure.

The rules are those of :mod:`surecount.answers.view.records`. Each is applied once to values that repeat.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterator, Sequence
from dataclasses import dataclass
from itertools import chain, repeat
from typing import Any, NamedTuple

from surecount.answers.view.records import (
    Adjustment,
    Key,
    Shape,
    Total,
    UnreadableError,
    Wanted,
    Window,
    check_measures,
    not_a_result,
    read_shape,
    read_times,
    stored_keys,
)
from surecount.history.outputs.parsing import MALFORMED, parse_all
from surecount.history.outputs.total_columns import Column, TotalColumns, member, members, read_outputs, taken

type Times = tuple[str, str]
"""Start and end of a window."""


class Unreadable(NamedTuple):
    """A record that is no output, and why."""

    offset: int
    reason: str


@dataclass(slots=True)
class OutputColumns:
    """Outputs of one partition that have the same shape and the same sums. ``key`` has a column for each field."""

    shape: Shape
    partition: int
    offsets: Sequence[int]
    key: Sequence[Column]
    starts: Sequence[str]
    ends: Sequence[str]
    totals: TotalColumns
    late_by_ms: Sequence[int | None]
    adjustments: Sequence[Adjustment | None]

    def __len__(self) -> int:
        return len(self.offsets)

    @property
    def wanted(self) -> Iterator[Wanted]:
        """What needs a column in their tables. It may repeat."""
        return chain(self.totals.sums, *filter(None, self.totals.parts))

    def only(self, rows: Sequence[int]) -> OutputColumns:
        """Return some of the rows."""
        return OutputColumns(
            shape=self.shape,
            partition=self.partition,
            offsets=taken(self.offsets, rows),
            key=[taken(column, rows) for column in self.key],
            starts=taken(self.starts, rows),
            ends=taken(self.ends, rows),
            totals=self.totals.only(rows),
            late_by_ms=taken(self.late_by_ms, rows),
            adjustments=taken(self.adjustments, rows),
        )

    def identities(self) -> Iterator[tuple[Key, str, str]]:
        """The key, the start and the end of each row."""
        keys = zip(*self.key, strict=True) if self.key else repeat((), len(self))
        return zip(keys, self.starts, self.ends, strict=True)

    def output(self, row: int) -> tuple[int, int, Window]:
        """Return a row after its partition and offset."""
        total = self.totals.total(row)
        window = Window(
            self.shape, tuple([column[row] for column in self.key]), self.starts[row], self.ends[row], total.count,
            total.sums, self.late_by_ms[row], total.is_partial, total.parts, self.adjustments[row],
        )  # fmt: skip
        return self.partition, self.offsets[row], window

    def over_all_keys(self) -> Iterator[tuple[Times, Total]]:
        """The total of each window."""
        for times, rows in rows_by(self.starts, self.ends).items():
            yield times, self.totals.merged(rows)


def read_columns(partition: int, offsets: Sequence[int], values: Column) -> Iterator[OutputColumns | Unreadable]:
    """Read the values of some records. If one is unreadable, each half is read again."""
    try:
        yield from _read_all(partition, offsets, values)
    except UnreadableError as error:
        if half := len(values) // 2:
            yield from read_columns(partition, offsets[:half], values[:half])
            yield from read_columns(partition, offsets[half:], values[half:])
        else:
            yield Unreadable(offsets[0], str(error))


def _read_all(partition: int, offsets: Sequence[int], values: Column) -> list[OutputColumns]:
    try:
        records = parse_all(values)
        alike = _rows_by_form(records).values()
        return [_read_alike(partition, taken(offsets, rows), taken(records, rows)) for rows in alike]
    except MALFORMED as error:
        raise not_a_result(error) from error


def _rows_by_form(records: Column) -> dict[Any, Sequence[int]]:
    """Group records by their aggregate, the names of their members, key fields and sums, and their key's types."""
    keys = member(records, "key")
    names = [[*map(tuple, objects)] for objects in (records, keys, member(records, "sum"))]
    types = [*map(tuple, map(map, repeat(type), map(dict.values, keys)))]
    return rows_by(member(records, "aggregate"), *names, types)


def _read_alike(partition: int, offsets: Sequence[int], records: Column) -> OutputColumns:
    totals, late_by_ms, adjustments = read_outputs(records)
    shape = read_shape(records[0])
    check_measures({*chain.from_iterable(filter(None, totals.parts))}, None)
    for adjustment in filter(None, adjustments):
        check_measures((), adjustment)
    key = [stored_keys(column, len(shape.key)) for column in members(member(records, "key")).values()]
    starts, ends = _read_times(member(records, "start"), member(records, "end"))
    return OutputColumns(shape, partition, offsets, key, starts, ends, totals, late_by_ms, adjustments)


def _read_times(starts: Column, ends: Column) -> tuple[Column, Column]:
    if _is_constant(starts) and _is_constant(ends):
        start, end = read_times(starts[0], ends[0])
        return [start] * len(starts), [end] * len(ends)
    starts, ends = zip(*map(read_times, starts, ends), strict=True)
    return starts, ends


def rows_by(*columns: Sequence[Hashable]) -> dict[Any, Sequence[int]]:
    """Return the numbers of the rows for each tuple of values that the columns have. They must not be empty."""
    if all(map(_is_constant, columns)):
        return {tuple(column[0] for column in columns): range(len(columns[0]))}
    rows: dict[Any, list[int]] = {}
    for row, values in enumerate(zip(*columns, strict=True)):
        rows.setdefault(values, []).append(row)
    return {**rows}


def _is_constant(column: Column) -> bool:
    return column.count(column[0]) == len(column)
