"""SQL that PostgreSQL and SQLite write differently: the merge rules of measures, exact order, and spans of time."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from sqlalchemy import ColumnElement, case, func, literal_column, type_coerce
from sqlalchemy.ext.compiler import compiles
from sqlalchemy.sql.functions import FunctionElement

from surecount.view.measures import Role
from surecount.view.spans import Run
from surecount.view.tables import COLUMN_TYPES, POSTGRES, Exact, Moment
from surecount.view.values import format_ms

_LENGTHS = {"minute": 16, "hour": 13, "day": 10, "month": 7, "year": 4}
"""Times in one span have this number of characters in common."""
UTC_SPANS = frozenset(_LENGTHS)
"""The units of :class:`Span`."""
_REST = "0000-01-01T00:00:00.000Z"
_DIGITS = 11
"""SQLite adds numbers of so few digits itself. No sum of 90 million of these overflows."""

_PG_TIME = "to_char({1}, 'YYYYMMDDHH24MISSMS')"
_INTEGERS, _TEXTS = "FILTER (WHERE typeof({0}) = 'integer')", "FILTER (WHERE typeof({0}) = 'text')"
_SQL = {
    # Of the value {0} with the time {1}. Times have a fixed width, so time and value together sort like the pair.
    "latest text": ("substr(max({1} || {0}), 25)", f"substr(max({_PG_TIME} || {{0}}), 18)"),
    "latest flag": (
        "CAST(substr(max({1} || {0}), 25) AS INTEGER)",
        f"CAST(substr(max({_PG_TIME} || CAST({{0}} AS text)), 18) AS boolean)",
    ),
    "latest number": (
        "exact_latest({1}, {0})",
        f"(max(ARRAY[CAST({_PG_TIME} AS numeric), {{0}}]) FILTER (WHERE {{0}} IS NOT NULL))[2]",
    ),
    # SQLite compares its own integers much faster than Python compares texts.
    "least number": (f"exact_least(min({{0}}) {_INTEGERS}, exact_min({{0}}) {_TEXTS})", "min({0})"),
    "greatest number": (f"exact_greatest(max({{0}}) {_INTEGERS}, exact_max({{0}}) {_TEXTS})", "max({0})"),
    "greatest time": ("max({0})", "max({0})"),
    "greatest flag": ("max({0})", "bool_or({0})"),
    # The start of the step that has the time {0}, if steps of {2} seconds begin {1} seconds after 1970.
    "step": (
        "strftime('%Y-%m-%dT%H:%M:%S.000Z', {1} + (strftime('%s', {0}) - ({1})) / {2} * {2}, 'unixepoch')",
        "to_timestamp({1} + floor((extract(epoch FROM {0}) - ({1})) / {2}) * {2})",
    ),
    # With 40 more digits than the sum, two different averages never get the same quotient.
    "quotient": ("exact_quotient({0}, {1})", f"{{0}} * 1.{'0' * 40} / nullif({{1}}, 0)"),
}
"""Expressions by name, for SQLite and for PostgreSQL."""

Pair = tuple[str, str]


def merged_pair(role: Role, values: Pair, guards: Pair | None, times: Pair | None, *, in_postgres: bool) -> str:
    """SQL that merges two values of a role, as :func:`surecount.view.measures.merged` does."""
    one, other = values
    if in_postgres:
        merged = f"{one} + {other}" if role.rule == "add" else f"{role.rule}({one}, {other})"
    elif role.holds == "number":
        merged = f"exact_{role.rule}({one}, {other})"
    else:
        merged = f"coalesce({'min' if role.rule == 'least' else 'max'}({one}, {other}), {one}, {other})"
    cases = [f"WHEN {guards[0]} IS NULL OR {guards[1]} IS NULL THEN NULL"] if guards else []
    if times:
        cases += [f"WHEN {times[0]} > {times[1]} THEN {one}", f"WHEN {times[0]} < {times[1]} THEN {other}"]
    return f"CASE {' '.join(cases)} ELSE {merged} END" if cases else merged


def merged_rows(
    role: Role, column: ColumnElement[Any], time: ColumnElement[Any] | None = None, scale: int = 0
) -> ColumnElement[Any]:
    """Merge the values of a role over the rows of a group. NULL is skipped. ``scale`` is as for :class:`Total`."""
    if role.rule == "add":
        return Total(column, scale)
    merged = _Sql(f"{role.rule} {role.holds}", column) if time is None else _Sql(f"latest {role.holds}", column, time)
    return type_coerce(merged, COLUMN_TYPES[role.holds])


def is_any(flag: ColumnElement[Any]) -> ColumnElement[Any]:
    """1 if a flag is true in a row of a group, else 0."""
    return func.max(case((flag, 1), else_=0))


def average(total: ColumnElement[Any], count: ColumnElement[Any]) -> ColumnElement[Any]:
    """A number that is sorted like the exact average. NULL over no values."""
    return type_coerce(_Sql("quotient", total, count), Exact())


def span_start(runs: Sequence[Run], time: ColumnElement[Any]) -> ColumnElement[Any]:
    """The start of the span of a time, by a binary search in ``runs``. No time is before the first one."""

    def search(low: int, high: int) -> ColumnElement[Any]:
        # Without parameters: PostgreSQL would not know that GROUP BY has the same ones.
        if high - low == 1:
            return _Sql("step", time, *(literal_column(str(ms // 1000)) for ms in runs[low]))
        middle = (low + high) // 2
        is_before = time < literal_column(f"'{format_ms(runs[middle].begin_ms)}'")
        return case((is_before, search(low, middle)), else_=search(middle, high))

    return type_coerce(search(0, len(runs)), Moment())


class _Sql(FunctionElement[Any]):
    """One of ``_SQL``. Its name is a clause, so that SQLAlchemy's cache tells them apart."""

    inherit_cache = True

    def __init__(self, name: str, *columns: ColumnElement[Any]) -> None:
        super().__init__(literal_column(name), *columns)


@compiles(_Sql)
def _sql(element: _Sql, compiler: Any, **how: Any) -> str:
    name, *columns = (compiler.process(part, **how) for part in element.clauses)
    return f"({_SQL[name][compiler.dialect.name == POSTGRES].format(*columns)})"


class Total(FunctionElement[Any]):
    """An exact sum. ``scale`` is the usual number of decimals, for which the sum is fast in SQLite."""

    type = Exact()
    inherit_cache = True

    def __init__(self, column: ColumnElement[Any], scale: int = 0) -> None:
        super().__init__(column, literal_column(str(scale)))


@compiles(Total)
def _total_in_sqlite(element: Total, compiler: Any, **how: Any) -> str:
    """Decimals are texts. Those that are short and have the usual scale are added as integers."""
    value, scale = (compiler.process(part, **how) for part in element.clauses)
    if int(scale):
        integer = f"CAST(replace({value}, '.', '') AS INTEGER)"
        is_short = f"length({value}) <= {_DIGITS} AND substr({value}, {-int(scale) - 1}, 1) = '.'"
    else:
        integer, is_short = value, f"{value} BETWEEN {-(10**_DIGITS)} AND {10**_DIGITS}"
    short, others = f"FILTER (WHERE {is_short})", f"FILTER (WHERE NOT ({is_short}))"
    return f"exact_total(sum({integer}) {short}, {scale}, exact_sum({value}) {others})"


@compiles(Total, POSTGRES)
def _total_in_postgres(element: Total, compiler: Any, **how: Any) -> str:
    return f"sum({compiler.process(next(iter(element.clauses)), **how)})"


class Sortable(FunctionElement[Any]):
    """A number as the database can sort it. NULL counts as 0."""

    type = Exact()
    inherit_cache = True


@compiles(Sortable)
def _sortable_in_sqlite(element: Sortable, compiler: Any, **how: Any) -> str:
    return f"exact_order({compiler.process(element.clauses, **how)})"


@compiles(Sortable, POSTGRES)
def _sortable_in_postgres(element: Sortable, compiler: Any, **how: Any) -> str:
    return f"coalesce({compiler.process(element.clauses, **how)}, 0)"


class Span(FunctionElement[Any]):
    """The start of the minute, hour, day, month or year of a time, in UTC."""

    type = Moment()
    inherit_cache = True

    def __init__(self, unit: str, column: ColumnElement[Any]) -> None:
        super().__init__(literal_column(f"'{unit}'"), column)


@compiles(Span)
def _span_in_sqlite(element: Span, compiler: Any, **how: Any) -> str:
    unit, value = (compiler.process(part, **how) for part in element.clauses)
    length = _LENGTHS[unit.strip("'")]
    return f"substr({value}, 1, {length}) || '{_REST[length:]}'"


@compiles(Span, POSTGRES)
def _span_in_postgres(element: Span, compiler: Any, **how: Any) -> str:
    return f"date_trunc({compiler.process(element.clauses, **how)})"
