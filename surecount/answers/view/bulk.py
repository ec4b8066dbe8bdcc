"""Add many rows to a table: by COPY in PostgreSQL, row by row in SQLite.

Rows are sent first, and added later. So no lock waits for a COPY, which lasts as long as TCP needs to notice that its
client is gone.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from sqlalchemy import Column, Connection, Table
from sqlalchemy.schema import SetColumnComment

from surecount.answers.view.database import is_pooled
from surecount.answers.view.key_types import rank
from surecount.answers.view.tables import COUNT, END, LATE, POSTGRES, START, Entry, Exact, lite_number
from surecount.history.outputs.measures import GUARDS, ROLES, TIMES

Rows = Iterable[tuple[Any, ...]]


@dataclass(frozen=True)
class Staged:
    """Rows for the columns ``names`` of a table. In PostgreSQL they are in the temporary table ``staging``.

    If they are ``summed``, their measures are merged into the rows with the same key and window.
    """

    connection: Connection
    table: Table
    names: Sequence[str]
    rows: Rows
    staging: str
    summed: bool

    def add(self, kept_since: str) -> None:
        """Add the rows of windows that ended after ``kept_since``."""
        conflict = merging(self.table, self.names, in_postgres=bool(self.staging)) if self.summed else ""
        where = f"INSERT INTO {quoted(self.table.schema, self.table.name)} AS t ({_list(self.names)})"
        if self.staging:
            # In one order, so that two views never wait for each other's rows in a circle.
            keys = identity(self.table, in_postgres=True)
            since = f"WHERE {END} > '{kept_since}'" if kept_since else ""
            source = f"SELECT {_list(self.names)} FROM {self.staging} {since} ORDER BY {keys}"
            execute(self.connection, f"{where} {source}{conflict}")
            return
        end = self.names.index(END)
        exact = [at for at, name in enumerate(self.names) if isinstance(self.table.c[name].type, Exact)]

        def converted() -> Iterator[list[Any]]:
            # Neighbours in the index follow each other, so a page is read once for a batch. A key may be null.
            for row in sorted(self.rows, key=lambda row: str(row[0])) if self.summed else self.rows:
                if row[end] > kept_since:
                    values = list(row)
                    for at in exact:
                        values[at] = lite_number(row[at])
                    yield values

        driver: Any = self.connection.connection.driver_connection
        driver.executemany(f"{where} VALUES ({', '.join('?' * len(self.names))}){conflict}", converted())


def merging(table: Table, names: Sequence[str], *, in_postgres: bool) -> str:
    """The clause that adds to a window. Its numbers follow its end in ``names``."""
    added = names[names.index(END) + 1 :]
    sums = ", ".join(f"{quoted(name)} = {_merge(table, name, in_postgres=in_postgres)}" for name in added)
    return f" ON CONFLICT ({identity(table, in_postgres=in_postgres)}) DO UPDATE SET {sums}"


def _merge(table: Table, name: str, *, in_postgres: bool) -> str:
    """How the stored and the new value of a column become one."""
    entry: Entry = table.info["entry"]
    old, new = _both(name)
    if name == entry.partial:
        return f"{old} OR {new}"
    if name in (COUNT, LATE):
        return f"{old} + {new}" if in_postgres else f"count_add({old}, {new})"
    role, field = table.c[name].info["part"]
    guard = GUARDS[role] and entry.column(str(GUARDS[role]), field)
    time = TIMES[role] and entry.column(str(TIMES[role]), field)
    guards, times = _both(guard) if guard else None, _both(time) if time else None
    return ROLES[role].pair_sql((old, new), guards, times, in_postgres=in_postgres)


def _both(column: str) -> tuple[str, str]:
    return f"t.{quoted(column)}", f"excluded.{quoted(column)}"


def identity(table: Table, *, in_postgres: bool) -> str:
    """The list of expressions that identify a row of an aggregate's table."""
    if table.primary_key:
        return _list([column.name for column in table.primary_key])
    entry: Entry = table.info["entry"]
    kinds = zip(entry.shape.key, entry.key, strict=True)
    return ", ".join([*(rank(kind, quoted(name), in_postgres=in_postgres) for (_, kind), name in kinds), START, END])


def stage(connection: Connection, table: Table, names: Sequence[str], rows: Rows, *, summed: bool) -> Staged:
    """Send rows to the database. This locks nothing that another view needs."""
    if connection.dialect.name != POSTGRES:
        return Staged(connection, table, names, rows, "", summed)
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
        for row in rows:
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


def _list(names: Sequence[str]) -> str:
    return ", ".join(map(quoted, names))
