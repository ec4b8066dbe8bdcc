"""Some rows of an answer, by columns, so that a file of them costs little more than reading them. Pure."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from functools import cached_property
from itertools import compress
from typing import Any

from sqlalchemy.engine import Dialect

from surecount.answers.view.entries import AS_OF, COUNT, LATE, OPEN, PARTIAL
from surecount.answers.view.measure_columns import marks_in
from surecount.answers.view.queries import Query
from surecount.answers.view.records import shown_key
from surecount.answers.view.sheets import INCOMPLETE, LOCAL_DATE, cells_of
from surecount.answers.view.statements import Selection
from surecount.answers.view.tables import Moment
from surecount.history.outputs.measures import KINDS, MARKS, REMAINDER
from surecount.history.outputs.values import double, number, remainder_of
from surecount.model.spec import Field, Measure

Row = dict[str, Any]
Column = Sequence[Any]


class RowBatch:
    """At least one row of a :class:`Selection`, as the database's driver gives them.

    Raises BadQueryError if the rows show that the question has no answer.
    """

    def __init__(
        self,
        query: Query,
        selection: Selection,
        dialect: Dialect,
        fetched: Sequence[Sequence[Any]],
        incomplete_before: str | None,
    ) -> None:
        self._query = query
        self._selection = selection
        self._dialect = dialect
        self._size = len(fetched)
        self._incomplete_before = incomplete_before
        self._fetched: dict[str, Column] = dict(zip(selection.columns, zip(*fetched, strict=True), strict=True))
        self._values: dict[str, Column] = {}
        self._shown: dict[Measure, list[Row]] = {}
        selection.check(query, self._column)

    def __len__(self) -> int:
        return self._size

    @cached_property
    def rows(self) -> list[Row]:
        """The rows as JSON objects."""
        columns = map(self._column, self._selection.columns)
        return [self._written(values) for values in zip(*columns, strict=True)]

    @cached_property
    def noted(self) -> dict[int, Row]:
        """The rows with a mark of a measure, with ``partial``, or with a negative ``late``, by their place."""
        places: set[int] = set()
        for name in (*marks_in(self._selection.columns), PARTIAL):
            places.update(compress(range(self._size), self._fetched[name]))
        late = self.cells(LATE)
        if min(late) < 0:
            places.update(at for at, change in enumerate(late) if change < 0)
        return {at: self._written(self._values_at(at)) for at in sorted(places)}

    @property
    def has_incomplete(self) -> bool:
        """Whether some row has windows that may lack records."""
        return self._incomplete_before is not None and any(self.cells(INCOMPLETE))

    @property
    def end_position(self) -> str:
        """The position after the last row, at which the next page begins."""
        return self._selection.position(self._values_at(-1))

    def cells(self, column: str) -> Column:
        """The cells of a column of :func:`.sheets.columns_of`, as :func:`.sheets.cells_of` has them of :attr:`rows`.

        There are also the columns ``incomplete``, and ``remainder.ROLE.FIELD`` for a float sum.
        """
        member, _, name = column.partition(".")
        if member in ("start", "end"):
            return self._column(member)
        if member in (COUNT, LATE):
            return self._fetched[member] if self._is_whole_numbers(member) else [*map(int, self._column(member))]
        if member == "key":
            return _shown_keys(self._column(column))
        if member in (LOCAL_DATE, "local_start", "local_end"):
            time = "end" if member == "local_end" else "start"
            return _by_distinct_values(lambda at: self._cell({time: at}, column), self._column(time))
        if member in (*MARKS, PARTIAL):
            return self._marks(column)
        if member == INCOMPLETE:
            return _by_distinct_values(self._is_incomplete, self._starts())
        if member in (OPEN, AS_OF):
            times = self._column(AS_OF)
            return times if member == AS_OF else [*map(bool, times)]
        if member == REMAINDER:
            return self._remainders(name)
        return self._measure(column)

    def _column(self, name: str) -> Column:
        """The values of a column, as its type reads them."""
        if name not in self._values:
            kind = self._selection.types[name]
            read = kind.dialect_impl(self._dialect).result_processor(self._dialect, None)
            fetched = self._fetched[name]
            if read is None:
                self._values[name] = fetched
            elif isinstance(kind, Moment):
                self._values[name] = _by_distinct_values(read, fetched)
            else:
                self._values[name] = [*map(read, fetched)]
        return self._values[name]

    def _values_at(self, at: int) -> list[Any]:
        return [self._column(name)[at] for name in self._selection.columns]

    def _written(self, values: Sequence[Any]) -> Row:
        row = self._selection.to_dict(self._query, values)
        if self._is_incomplete(row.get("start", "")):
            row[INCOMPLETE] = True
        return row

    def _is_incomplete(self, start: str) -> bool:
        return self._incomplete_before is not None and start < self._incomplete_before

    def _starts(self) -> Column:
        """A row without a start covers all times."""
        return self._column("start") if "start" in self._fetched else [""] * self._size

    def _cell(self, row: Mapping[str, Any], column: str) -> Any:
        [[cell]] = cells_of([row], {column: column}, self._query.zone_name)
        return cell

    def _marks(self, column: str) -> Column:
        cells = [self._cell({}, column)] * self._size
        for at, [cell] in zip(self.noted, cells_of([*self.noted.values()], {column: column}), strict=True):
            cells[at] = cell
        return cells

    def _measure(self, column: str) -> Column:
        role, _, name = column.partition(".")
        kind = KINDS[role.partition("_")[0]]
        measure = next(one for one in self._query.aggregate.measures if (one.kind, one.field.name) == (kind.name, name))
        if role in kind.counting_roles and not kind.ratio:
            return self._numbers(column, Field(name, "int"))
        if kind.shown_roles == (role,):
            return self._numbers(column, measure.field)
        if measure not in self._shown:
            parts = [self._column(f"{shown}.{name}") for shown in kind.shown_roles]
            self._shown[measure] = [kind.shown(measure.field, *values) for values in zip(*parts, strict=True)]
        if role in kind.ratio:
            term = role.partition("_")[2]
            return [(shown[f"{kind.name}_of"] or {}).get(term) for shown in self._shown[measure]]
        return [shown[role] for shown in self._shown[measure]]

    def _remainders(self, of_sum: str) -> Column:
        """An average of no values shows no sum, although 0 is stored."""
        return [
            None if shown is None else remainder_of(double(total))
            for shown, total in zip(self._measure(of_sum), self._column(of_sum), strict=True)
        ]

    def _numbers(self, column: str, field: Field) -> Column:
        """SQLite has most numbers as answers show them."""
        fetched = self._fetched[column]
        if field.type == "int" and self._is_whole_numbers(column):
            return fetched
        if field.type == "decimal" and are_decimal_texts(fetched, field.scale):
            return fetched
        return [number(value, field) for value in self._column(column)]

    def _is_whole_numbers(self, column: str) -> bool:
        return {*map(type, self._fetched[column])} == {int}


def _shown_keys(values: Column) -> Column:
    """Only texts beyond ASCII can have been escaped."""
    if {*map(type, values)} == {str} and "".join(values).isascii():
        return values
    return [*map(shown_key, values)]


def are_decimal_texts(values: Column, scale: int) -> bool:
    """Whether all values are texts of numbers with ``scale`` decimals."""
    if {*map(type, values)} != {str}:
        return False
    decimals = rf"\.[0-9]{{{scale}}}" if scale else ""
    return re.fullmatch(rf"(?:-?[0-9]++{decimals},)*+", ",".join(values) + ",") is not None


def _by_distinct_values(convert: Callable[[Any], Any], values: Column) -> Column:
    """Convert a column in which few values differ."""
    converted = {value: convert(value) for value in {*values}}
    if all(new is old for old, new in converted.items()):
        return values
    return [*map(converted.__getitem__, values)]
