"""SQL that PostgreSQL and SQLite write differently: groups of measures, exact order, and spans of time."""

from __future__ import annotations

from collections.abc import Sequence
from decimal import Decimal
from typing import Any

from sqlalchemy import ColumnElement, case, func, literal, literal_column, type_coerce
from sqlalchemy.ext.compiler import compiles
from sqlalchemy.sql.functions import FunctionElement

from surecount.answers.view.spans import Run
from surecount.answers.view.tables import COLUMN_TYPES, POSTGRES, Exact, Moment
from surecount.history.outputs.roles import Pair, Role, sum_sql
from surecount.history.outputs.values import format_ms

_LENGTHS = {"minute": 16, "hour": 13, "day": 10, "month": 7, "year": 4}
"""Times in one span have this number of characters in common."""
UTC_SPANS = frozenset(_LENGTHS)
"""The units of :class:`Span`."""
_REST = "0000-01-01T00:00:00.000Z"
# Each for SQLite and for PostgreSQL.
_STEP = (
    "strftime('%Y-%m-%dT%H:%M:%S.000Z', {1} + (strftime('%s', {0}) - ({1})) / {2} * {2}, 'unixepoch')",
    "to_timestamp({1} + floor((extract(epoch FROM {0}) - ({1})) / {2}) * {2})",
)
"""The start of the step that has the time {0}, if steps of {2} seconds begin {1} seconds after 1970."""
_QUOTIENT = "exact_quotient({0}, {1})", f"{{0}} * 1.{'0' * 40} / nullif({{1}}, 0)"
"""With 40 more digits than the sum, two different averages never get the same quotient."""
_REACHES = (
    "CAST({0} AS REAL) >= CAST({1} AS REAL) - abs(CAST({1} AS REAL)) / 1e9 AND exact_order({0}) >= exact_order({1})",
    "{0} >= {1}",
)
"""In SQLite, the exact comparison calls Python. A rough one spares most rows that."""


def merged_rows(
    role: Role, column: ColumnElement[Any], time: ColumnElement[Any] | None = None, scale: int = 0
) -> ColumnElement[Any]:
    """Merge the values of a role over the rows of a group. NULL is skipped. ``scale`` is as for :class:`Total`."""
    merged = _Sql(role.group_sql(scale), column, *([] if time is None else [time]))
    return type_coerce(merged, COLUMN_TYPES[role.holds])


def is_any(flag: ColumnElement[Any]) -> ColumnElement[Any]:
    """1 if a flag is true in a row of a group, else 0."""
    return func.max(case((flag, 1), else_=0))


def average(total: ColumnElement[Any], count: ColumnElement[Any]) -> ColumnElement[Any]:
    """A number that is sorted like the exact average. NULL over no values."""
    return type_coerce(_Sql(_QUOTIENT, total, count), Exact())


def reaches(column: ColumnElement[Any], least: Decimal) -> ColumnElement[Any]:
    """Whether a number is at least another, exactly. NULL is not."""
    return _Sql(_REACHES, column, literal(least, Exact()))


def span_start(runs: Sequence[Run], time: ColumnElement[Any]) -> ColumnElement[Any]:
    """The start of the span of a time, by a binary search in ``runs``. No time is before the first one."""

    def search(low: int, high: int) -> ColumnElement[Any]:
        # Without parameters: PostgreSQL would not know that GROUP BY has the same ones.
        if high - low == 1:
            return _Sql(_STEP, time, *(literal_column(str(ms // 1000)) for ms in runs[low]))
        middle = (low + high) // 2
        is_before = time < literal_column(f"'{format_ms(runs[middle].begin_ms)}'")
        return case((is_before, search(low, middle)), else_=search(middle, high))

    return type_coerce(search(0, len(runs)), Moment())


class _Sql(FunctionElement[Any]):
    """SQL with places for some columns. Its texts are clauses, so that SQLAlchemy's cache tells them apart."""

    inherit_cache = True

    def __init__(self, texts: Pair, *columns: ColumnElement[Any]) -> None:
        super().__init__(*map(literal_column, texts), *columns)


@compiles(_Sql)
def _sql(element: _Sql, compiler: Any, **how: Any) -> str:
    in_sqlite, in_postgres, *columns = element.clauses
    text = (in_postgres if compiler.dialect.name == POSTGRES else in_sqlite).name
    return f"({text.format(*(compiler.process(column, **how) for column in columns))})"


class Total(_Sql):
    """An exact sum. ``scale`` is the usual number of decimals, for which the sum is fast in SQLite."""

    type = Exact()
    inherit_cache = True

    def __init__(self, column: ColumnElement[Any], scale: int = 0) -> None:
        super().__init__(sum_sql(scale), column)


class Sortable(_Sql):
    """A number as the database can sort it. NULL counts as 0."""

    type = Exact()
    inherit_cache = True

    def __init__(self, *clauses: ColumnElement[Any]) -> None:
        super().__init__(("exact_order({0})", "coalesce({0}, 0)"), *clauses)


class Span(_Sql):
    """The start of the minute, hour, day, month or year of a time, in UTC."""

    type = Moment()
    inherit_cache = True

    def __init__(self, unit: str, column: ColumnElement[Any]) -> None:
        in_sqlite = f"substr({{0}}, 1, {_LENGTHS[unit]}) || '{_REST[_LENGTHS[unit] :]}'"
        super().__init__((in_sqlite, f"date_trunc('{unit}', {{0}})"), column)
