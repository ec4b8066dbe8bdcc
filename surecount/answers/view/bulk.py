"""Add many rows to a table: by COPY in PostgreSQL, row by row in SQLite.

Rows are sent first, and added later. So no lock waits for a COPY, which lasts as long as TCP needs to notice that its
client is gone.
"""

from __future__ import annotations

import hashlib
import uuid
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import compress
from operator import itemgetter
from types import NoneType
from typing import Any

from sqlalchemy import Boolean, Column, Connection, Table
from sqlalchemy.schema import SetColumnComment

from surecount.answers.view.database import is_pooled
from surecount.answers.view.key_types import rank
from surecount.answers.view.tables import COUNT, END, LATE, POSTGRES, START, Entry, Exact, exact_column, lite_numbers
from surecount.history.outputs.measures import GUARDS, ROLES, TIMES

Columns = Sequence[Sequence[Any]]

_FLAGS = {False: 0, True: 1, None: None}


@dataclass(frozen=True)
class Staged:
    """Rows for the columns ``names`` of a table: as ``columns``, or in PostgreSQL in the temporary table ``staging``.

    If they are ``summed``, their measures are merged into the rows with the same key and window.
    """

    connection: Connection
    table: Table
    names: Sequence[str]
    columns: Columns
    staging: str
    summed: bool

    def add(self, stamp: str) -> None:
        """Add the rows of the windows that are kept, with ``stamp`` as the time of their change."""
        kept_since: str = self.table.info["entry"].kept_since
        conflict = merging(self.table, self.names, in_postgres=bool(self.staging)) if self.summed else ""
        if self.staging:
            # In the order of the index, so that each of its pages is read once.
            keys = identity(self.table, in_postgres=True)
            since = f"WHERE {END} > '{kept_since}'" if kept_since else ""
            into, values = inserting(self.table, self.names, [*map(quoted, self.names)], stamp)
            execute(self.connection, f"{into} SELECT {values} FROM {self.staging} {since} ORDER BY {keys}{conflict}")
            return
        rows: Iterable[Sequence[Any]] = zip(*map(self._for_sqlite, self.names, self.columns), strict=True)
        if kept_since:
            rows = compress(rows, map(kept_since.__lt__, self.columns[self.names.index(END)]))
        if self.summed:
            # Neighbours in the index follow each other, so a page is read once for a batch.
            rows = sorted(rows, key=_order_by(self.columns[0]))
        driver: Any = self.connection.connection.driver_connection
        into, values = inserting(self.table, self.names, parameters(self.names), stamp)
        driver.executemany(f"{into} VALUES ({values}){conflict}", rows)

    def _for_sqlite(self, name: str, values: Sequence[Any]) -> Iterable[Any]:
        kind = self.table.c[name].type
        if isinstance(kind, Exact):
            return lite_numbers(values)
        # The driver looks for an adapter for each boolean, and for none for an integer.
        return map(_FLAGS.__getitem__, values) if isinstance(kind, Boolean) else values


def _order_by(first: Sequence[Any]) -> Callable[[Sequence[Any]], Any]:
    """Return the key that sorts rows by their ``first`` column."""
    if NoneType in {*map(type, first)}:
        return lambda row: (row[0] is not None, row[0])
    return itemgetter(0)


def parameters(names: Sequence[str]) -> list[str]:
    """SQLite's parameters for some columns. They have numbers, so that a statement can use one twice."""
    return [f"?{number}" for number in range(1, len(names) + 1)]


def inserting(table: Table, names: Sequence[str], values: Sequence[str], stamp: str) -> tuple[str, str]:
    """The beginning of an INSERT, and its list of expressions, given the SQL ``values`` of the columns ``names``."""
    columns = _assignments(table, dict(zip(names, values, strict=True)), f"'{stamp}'")
    return f"INSERT INTO {quoted(table.schema, table.name)} AS t ({_list([*columns])})", ", ".join(columns.values())


def replacing(table: Table, names: Sequence[str], *, in_postgres: bool) -> str:
    """The clause that overwrites some columns of the row with the same identity."""
    return _on_conflict(table, {name: _both(table, name)[1] for name in names}, in_postgres=in_postgres)


def merging(table: Table, names: Sequence[str], *, in_postgres: bool) -> str:
    """The clause that adds to a window. Its numbers follow its end in ``names``."""
    added = names[names.index(END) + 1 :]
    merged = {name: _merge(table, name, in_postgres=in_postgres) for name in added}
    return _on_conflict(table, merged, in_postgres=in_postgres)


def _on_conflict(table: Table, values: Mapping[str, str], *, in_postgres: bool) -> str:
    entry: Entry | None = table.info.get("entry")
    columns = _assignments(table, values, f"excluded.{quoted(entry.updated_at)}" if entry else "")
    changes = ", ".join(f"{quoted(name)} = {value}" for name, value in columns.items())
    return f" ON CONFLICT ({identity(table, in_postgres=in_postgres)}) DO UPDATE SET {changes}"


def _assignments(table: Table, values: Mapping[str, str], stamp: str) -> dict[str, str]:
    """The SQL of each column that is written with some values: also both columns of an amount, and the time."""
    columns: dict[str, str] = {}
    for name, value in values.items():
        exact = exact_column(table, name)
        columns[exact] = value
        if exact != name:
            columns[name] = f"nearest_number({value})"
    if entry := table.info.get("entry"):
        columns[entry.updated_at] = stamp
    return columns


def _merge(table: Table, name: str, *, in_postgres: bool) -> str:
    """How the stored and the new value of a column become one."""
    entry: Entry = table.info["entry"]
    old, new = _both(table, name)
    if name == entry.partial:
        return f"{old} OR {new}"
    if name in (COUNT, LATE):
        return f"{old} + {new}" if in_postgres else f"count_add({old}, {new})"
    role, field = table.c[name].info["part"]
    guard = GUARDS[role] and entry.column(str(GUARDS[role]), field)
    time = TIMES[role] and entry.column(str(TIMES[role]), field)
    guards, times = _both(table, guard) if guard else None, _both(table, time) if time else None
    merged = ROLES[role].pair_sql((old, new), guards, times, in_postgres=in_postgres)
    # NULL in an emptied row does not mean that the window lacks the measure.
    return f"CASE WHEN t.{COUNT} = 0 AND {old} IS NULL THEN {new} ELSE {merged} END"


def _both(table: Table, name: str) -> tuple[str, str]:
    column = quoted(exact_column(table, name))
    return f"t.{column}", f"excluded.{column}"


def identity(table: Table, *, in_postgres: bool) -> str:
    """The list of expressions that identify a row of an aggregate's table."""
    if table.primary_key:
        return _list([column.name for column in table.primary_key])
    entry: Entry = table.info["entry"]
    kinds = zip(entry.shape.key, entry.key, strict=True)
    return ", ".join([*(rank(kind, quoted(name), in_postgres=in_postgres) for (_, kind), name in kinds), START, END])


def stage(connection: Connection, table: Table, names: Sequence[str], values: Columns, *, summed: bool) -> Staged:
    """Send rows to the database. This locks nothing that another view needs."""
    if connection.dialect.name != POSTGRES:
        return Staged(connection, table, names, values, "", summed)
    where = quoted(table.schema, table.name)
    described = repr((where, names, table.info["entry"].shape))
    staging = f"staging_{hashlib.sha256(described.encode()).hexdigest()[:16]}"
    # Selecting them from the table would lock it, and deadlock with a view that adds a column.
    columns = ", ".join(f"{quoted(name)} {table.c[name].type.compile(connection.dialect)}" for name in names)
    # A session that is ours alone keeps the table: a new one for each batch fills the catalog with dead rows.
    ending = "DROP" if is_pooled(connection) else "DELETE ROWS"
    execute(connection, f"CREATE TEMP TABLE IF NOT EXISTS {staging} ({columns}) ON COMMIT {ending}")
    driver: Any = connection.connection.driver_connection
    with driver.cursor() as cursor, cursor.copy(f"COPY {staging} ({_list(names)}) FROM STDIN") as copy:
        for row in zip(*values, strict=True):
            copy.write_row(row)
    return Staged(connection, table, names, (), staging, summed)


def quoted(*names: str | None) -> str:
    """Quote a name with its schema, if it has one."""
    return ".".join(f'"{name.replace(chr(34), chr(34) * 2)}"' for name in names if name is not None)


def execute(connection: Connection, statement: str) -> None:
    """Run a statement without parameters. Names in it may have percent signs, which SQLAlchemy would interpret."""
    driver: Any = connection.connection.driver_connection
    driver.execute(statement)


def add_column(connection: Connection, table: Table, column: Column[Any]) -> None:
    """Add a column to a table that exists. Its rows get NULL, or false if the column takes no NULL."""
    kind = column.type.compile(connection.dialect) + ("" if column.nullable else " NOT NULL DEFAULT false")
    execute(connection, f"ALTER TABLE {quoted(table.schema, table.name)} ADD COLUMN {quoted(column.name)} {kind}")
    if connection.dialect.supports_comments:
        connection.execute(SetColumnComment(column))


def index_changes(connection: Connection, table: Table) -> None:
    """Add the index by which a load finds the changed rows of an aggregate's table."""
    entry: Entry = table.info["entry"]
    where = f"{quoted(table.schema, table.name)} ({quoted(entry.updated_at)})"
    execute(connection, f"CREATE INDEX _changes_{uuid.uuid4().hex[:12]} ON {where}")


def _list(names: Sequence[str]) -> str:
    return ", ".join(map(quoted, names))
