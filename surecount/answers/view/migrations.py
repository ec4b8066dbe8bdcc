"""The versions of a view's tables. No other module knows the earlier ones.

| version | adds |
|---|---|
| 2 | ``partial``, and null and boolean keys |
| 3 | the measures besides sums |
| 4 | adjustments |
| 5 | exact float sums, and the times of missing offsets |
| 6 | ``_generation``, from the second generation on. The first one still has version 5 |

A view that writes calls :func:`migrate`. A reader may lack the right to, so it calls :func:`readable`.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Any

from sqlalchemy import Column, ColumnElement, Connection, Table, cast, false, null, select, update

from surecount.answers.view.bulk import add_column, execute, quoted
from surecount.answers.view.entries import Entry
from surecount.answers.view.records import moment
from surecount.answers.view.tables import POSTGRES, Namespace, Tables
from surecount.engine.fields.reasons import RejectedError
from surecount.errors import SurecountError

VERSION = 5
REBUILT_VERSION = 6
_ADJUSTMENTS_SINCE = 4
_ADDED_TO_ENTRIES: dict[str, Any] = {
    "partial": None,
    "identity": None,
    "types": {},
    "parts": [],
    "calendar": None,
    "adjustment": [],
}


def read_version(connection: Connection, tables: Tables) -> int:
    """The version of tables that exist. Raises SurecountError if a later surecount has written them."""
    version: int = connection.scalar(select(tables.about.c.version)) or VERSION
    if version > REBUILT_VERSION:
        raise SurecountError(
            f"the view's tables have version {version}, and this surecount knows versions up to {REBUILT_VERSION}",
            "use the surecount that has written them, or set view.store to another database",
        )
    return version


def stored_entries(connection: Connection, tables: Tables) -> list[Entry]:
    """The rows of ``_tables``. Those of earlier versions get the names of the columns that they lack."""
    entries = []
    for name, content in connection.execute(select(*tables.entries.c["name", "content"])):
        entry = Entry.of_json(name, _ADDED_TO_ENTRIES | json.loads(content))
        if not entry.adjustment:
            named = entry.with_own_columns()
            entry = replace(named, partial=entry.partial or named.partial)
        entries.append(entry)
    return entries


def sample_age(sample: Mapping[str, Any]) -> tuple[int, str]:
    """Sort samples of rejects, the oldest first. Those of earlier versions have only the rejected record's time."""
    when = ""
    with suppress(RejectedError):
        when = moment(sample["when"])
    return sample.get("written_ms", 0), when


def migrate(connection: Connection, tables: Tables, new_id: str) -> None:
    """Add what earlier tables lack. No row of an aggregate is rewritten. Raises as :func:`read_version`.

    An older view that still runs would ignore new measures, adjustments and remainders. It stops at its next write,
    because the tables then have ``new_id``.
    """
    version = read_version(connection, tables)
    if version >= VERSION:
        return
    about, positions = tables.about, tables.positions
    if connection.dialect.name == POSTGRES:  # in the order of a view that writes, which may be waited for
        execute(connection, f"LOCK TABLE {quoted(positions.schema, positions.name)}")
    claim = update(about).where(about.c.version < VERSION).values(version=VERSION, id=new_id)
    if not connection.execute(claim).rowcount:  # a second view waits here, and finds it done
        return
    if version < _ADJUSTMENTS_SINCE:
        tables.adjusted.create(connection)
    entries = stored_entries(connection, tables)
    for table, names in _lacking_columns(tables, entries, version).items():
        for name in names:
            add_column(connection, table, table.c[name])
    connection.execute(update(positions).values(rounded_until=positions.c.next_offset))
    for entry in entries:
        row = update(tables.entries).where(tables.entries.c.name == entry.name)
        connection.execute(row.values(content=entry.to_json()))


def readable(connection: Connection, tables: Tables) -> Tables:
    """Return tables for SELECT that have the rows and columns of migrated ones. Raises as :func:`read_version`."""
    version = read_version(connection, tables)
    if version >= VERSION:
        return tables
    return _EarlierTables(tables.namespace, stored_entries(connection, tables), version)


def _lacking_columns(tables: Tables, entries: Sequence[Entry], version: int) -> dict[Table, Sequence[str]]:
    """The names of the columns that were added after a version, by their table."""
    added: list[tuple[int, Table, Sequence[str]]] = [
        (_ADJUSTMENTS_SINCE, tables.books, ["adjusted", "voided"]),
        (5, tables.missing, ["ended_by", "started_by"]),
        (5, tables.positions, ["rounded_until"]),
    ]
    for entry in entries:
        added.append((2, tables.windows(entry), [entry.partial]))
        added.append((2, tables.all_keys(entry), [entry.partial]))
        added.append((_ADJUSTMENTS_SINCE, tables.corrections(entry), [entry.partial, *entry.adjustment]))
    return {table: names for since, table, names in added if version < since}


class _EarlierTables(Tables):
    """Tables of an earlier version. A subquery stands for each one that lacks columns."""

    def __init__(self, namespace: Namespace, entries: Sequence[Entry], version: int) -> None:
        super().__init__(namespace)
        lacking = _lacking_columns(Tables(namespace), entries, version)
        self._subqueries = {table.name: _completed(table, names) for table, names in lacking.items()}
        self.books = self._stand_in(self.books)
        self.missing = self._stand_in(self.missing)
        self.positions = self._stand_in(self.positions)
        if version < _ADJUSTMENTS_SINCE:
            no_rows: Any = select(*map(_value_of, self.adjusted.c)).where(false()).subquery(self.adjusted.name)
            self.adjusted = no_rows

    def _of_aggregate(self, name: str, entry: Entry, comment: str, columns: Callable[[], list[Column[Any]]]) -> Table:
        return self._stand_in(super()._of_aggregate(name, entry, comment, columns))

    def _stand_in(self, table: Table) -> Table:
        return self._subqueries.get(table.name, table)


def _completed(table: Table, lacking: Sequence[str]) -> Table:
    """A subquery with all columns of a table."""
    columns = [_value_of(column) if column.name in lacking else column for column in table.c]
    subquery: Any = select(*columns).subquery(table.name)
    subquery.info = table.info
    return subquery  # type: ignore[no-any-return]


def _value_of(column: Column[Any]) -> ColumnElement[Any]:
    """The value that :func:`migrate` gives an added column in the rows that exist."""
    if column.name == "rounded_until":
        return column.table.c.next_offset.label(column.name)
    return cast(null() if column.server_default is None else false(), column.type).label(column.name)
