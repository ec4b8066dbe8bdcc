"""Add many rows to a table: first to a temporary one, then by one statement, in which the database merges them.

Rows are sent first, and added later. So no lock waits for PostgreSQL's COPY, which lasts as long as TCP needs to notice
that its client is gone.
"""

from __future__ import annotations

import hashlib
import uuid
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import batched, chain
from typing import Any

from sqlalchemy import Boolean, Column, Connection, Table
from sqlalchemy.schema import SetColumnComment

from surecount.answers.view.database import is_pooled
from surecount.answers.view.key_types import rank
from surecount.answers.view.tables import COUNT, END, LATE, POSTGRES, START, Entry, Exact, exact_column, lite_numbers
from surecount.history.outputs.measures import GUARDS, ROLES, TIMES

Columns = Sequence[Sequence[Any]]

_FLAGS = {False: 0, True: 1, None: None}
_VALUES_AT_ONCE = 900
_NEAREST = "nearest_number({0})"
_NEAREST_IF_TEXT = "CASE typeof({0}) WHEN 'text' THEN nearest_to_text({0}) ELSE {0} END"
"""It calls Python for no integer, but evaluates its argument twice."""


@dataclass(frozen=True)
class Staged:
    """Rows for the columns ``names`` of a table. They are in the temporary table ``staging``.

    If they are ``summed``, their measures are merged into the rows with the same key and window.
    """

    connection: Connection
    table: Table
    names: Sequence[str]
    staging: str
    summed: bool

    def add(self, stamp: str) -> None:
        """Add the rows of the windows that are kept, with ``stamp`` as the time of their change."""
        in_postgres = self.connection.dialect.name == POSTGRES
        into, values = inserting(self.table, self.names, [*map(quoted, self.names)], stamp)
        kept_since: str = self.table.info["entry"].kept_since
        is_kept = f"{END} > '{kept_since}'" if kept_since else "true"
        # In the order of the index, so that each of its pages is read once.
        order = identity(self.table, in_postgres=in_postgres)
        conflict = merging(self.table, self.names, in_postgres=in_postgres) if self.summed else ""
        rows = f"SELECT {values} FROM {self.staging} WHERE {is_kept} ORDER BY {order}"
        execute(self.connection, f"{into} {rows}{conflict}")
        if not in_postgres:  # which empties it at the commit
            execute(self.connection, f"DELETE FROM {self.staging}")


def parameters(names: Sequence[str]) -> list[str]:
    """SQLite's parameters for some columns. They have numbers, so that a statement can use one twice."""
    return [f"?{number}" for number in range(1, len(names) + 1)]


def inserting(table: Table, names: Sequence[str], values: Sequence[str], stamp: str) -> tuple[str, str]:
    """The beginning of an INSERT, and its list of expressions, given the SQL ``values`` of the columns ``names``."""
    columns = _assignments(table, dict(zip(names, values, strict=True)), f"'{stamp}'", _NEAREST_IF_TEXT)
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
    columns = _assignments(table, values, f"excluded.{quoted(entry.updated_at)}" if entry else "", _NEAREST)
    changes = ", ".join(f"{quoted(name)} = {value}" for name, value in columns.items())
    return f" ON CONFLICT ({identity(table, in_postgres=in_postgres)}) DO UPDATE SET {changes}"


def _assignments(table: Table, values: Mapping[str, str], stamp: str, nearest: str) -> dict[str, str]:
    """The SQL of each column that is written with some values: also both columns of an amount, and the time."""
    columns: dict[str, str] = {}
    for name, value in values.items():
        exact = exact_column(table, name)
        columns[exact] = value
        if exact != name:
            columns[name] = nearest.format(value)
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
    """Send the ``values`` of some columns to the database. This locks nothing that another view needs."""
    described = repr((quoted(table.schema, table.name), names, table.info["entry"].shape))
    staging = f"staging_{hashlib.sha256(described.encode()).hexdigest()[:16]}"
    send = _copy if connection.dialect.name == POSTGRES else _send_to_sqlite
    send(connection, staging, [table.c[name] for name in names], values)
    return Staged(connection, table, names, staging, summed)


def _copy(connection: Connection, staging: str, columns: Sequence[Column[Any]], values: Columns) -> None:
    # Selecting them from the table would lock it, and deadlock with a view that adds a column.
    typed = ", ".join(f"{quoted(column.name)} {column.type.compile(connection.dialect)}" for column in columns)
    # A session that is ours alone keeps the table: a new one for each batch fills the catalog with dead rows.
    ending = "DROP" if is_pooled(connection) else "DELETE ROWS"
    execute(connection, f"CREATE TEMP TABLE IF NOT EXISTS {staging} ({typed}) ON COMMIT {ending}")
    driver: Any = connection.connection.driver_connection
    with driver.cursor() as cursor, cursor.copy(f"COPY {staging} FROM STDIN") as copy:
        for row in zip(*values, strict=True):
            copy.write_row(row)


def _send_to_sqlite(connection: Connection, staging: str, columns: Sequence[Column[Any]], values: Columns) -> None:
    execute(connection, f"CREATE TEMP TABLE IF NOT EXISTS {staging} ({_list([column.name for column in columns])})")
    converted = [_for_sqlite(column, of_column) for column, of_column in zip(columns, values, strict=True)]
    append_in_sqlite(connection.connection.driver_connection, staging, converted)


def _for_sqlite(column: Column[Any], values: Sequence[Any]) -> Iterable[Any]:
    if isinstance(column.type, Exact):
        return lite_numbers(values)
    # The driver looks for an adapter for each boolean, but for no integer.
    return map(_FLAGS.__getitem__, values) if isinstance(column.type, Boolean) else values


def append_in_sqlite(driver: Any, into: str, values: Sequence[Iterable[Any]]) -> None:
    """Insert the ``values`` of some columns. ``into`` is the SQL of a table, and may list these columns."""
    width = len(values)
    one_row = f"({', '.join('?' * width)})"
    # The driver takes longer to run a statement than SQLite takes to add a row.
    cells = chain.from_iterable(zip(*values, strict=True))
    for some in batched(cells, max(1, _VALUES_AT_ONCE // width) * width, strict=False):
        driver.execute(f"INSERT INTO {into} VALUES {', '.join([one_row] * (len(some) // width))}", some)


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
