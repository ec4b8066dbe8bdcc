"""The tables of aggregates as surecount reads them: with exact amounts, and without emptied rows. Pure.

The tables themselves are made for other programs (docs/contracts/tables.md). A subquery stands for each one, and both
databases plan it like the table.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from sqlalchemy import Column, ColumnElement, Table, case, func, literal_column, null, or_, select

from surecount.answers.view.tables import COUNT, LATE, Entry, Namespace, Tables, exact_column

_ZERO: ColumnElement[Any] = literal_column("0")


class ShownTables(Tables):
    """Tables for SELECT. If they are ``is_audited``, they also show what only another program would read."""

    def __init__(self, namespace: Namespace, *, is_audited: bool = False) -> None:
        super().__init__(namespace)
        self._is_audited = is_audited

    def _of_aggregate(self, name: str, entry: Entry, comment: str, columns: Callable[[], list[Column[Any]]]) -> Table:
        table = super()._of_aggregate(name, entry, comment, columns)
        if "shown" not in table.info:
            table.info["shown"] = shown_rows(table, is_audited=self._is_audited)
        shown: Table = table.info["shown"]
        return shown


def shown_columns(table: Table) -> list[Column[Any]]:
    """The columns of a table, without ``updated_at`` and the second columns of amounts."""
    entry: Entry | None = table.info.get("entry")
    hidden = {entry.updated_at, *entry.exact.values()} if entry else set()
    return [column for column in table.c if column.name not in hidden]


def exact_values(table: Table) -> list[ColumnElement[Any]]:
    """The exact value of each of :func:`shown_columns`, under the name of that column."""
    return [table.c[exact_column(table, column.name)].label(column.name) for column in shown_columns(table)]


def shown_rows(table: Table, *, is_audited: bool = False) -> Table:
    """A subquery that stands for a table of an aggregate."""
    entry: Entry = table.info["entry"]
    values = [_audited(column) for column in shown_columns(table)] if is_audited else exact_values(table)
    rows = select(*values)
    is_running = entry.running is not None and entry.running.digest in table.c
    if LATE in table.c and not is_running:  # a correction or a running total means something with a count of 0
        has_numbers = [table.c[COUNT] != _ZERO]
        if is_audited:
            has_numbers.append(table.c[LATE] != _ZERO)
            has_numbers += [column.is_not(None) for column in table.c if "part" in column.info]
        rows = rows.where(or_(*has_numbers))
    subquery: Any = rows.subquery(table.name)
    subquery.info = {"entry": entry}
    return subquery  # type: ignore[no-any-return]


def _audited(column: Column[Any]) -> ColumnElement[Any]:
    """The exact value of a column. If its two columns disagree, a value that is wrong whichever of them is right."""
    exact = column.table.c[exact_column(column.table, column.name)]
    if exact is column:
        return column
    agree = column.is_not_distinct_from(func.nearest_number(exact))
    return case((agree, exact), (exact.is_(None), column + 1), else_=null()).label(column.name)
