"""Read, write and delete many given rows of a table.

PostgreSQL gets them in one statement, as a JSON array; unlike COPY, that may run while other views wait for a lock.
SQLite runs in this process, so it gets one statement for each row.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any

import orjson
from sqlalchemy import Connection, Table

from surecount.answers.view.bulk import inserting, merging, parameters, quoted, replacing
from surecount.answers.view.tables import POSTGRES, Exact, exact_column, lite_number

Rows = Sequence[Sequence[Any]]

_GIVEN = "jsonb_array_elements(CAST(\0 AS jsonb)) AS given (v)"
"""NUL stands for the parameter, as no name has it."""


class RowSet:
    """A table during a transaction. Values are read as the driver gives them.

    To write the rows of an aggregate, give the transaction's ``stamp``.
    """

    def __init__(self, connection: Connection, table: Table, stamp: str = "") -> None:
        self._table, self._dialect, self._stamp = table, connection.dialect, stamp
        self._driver: Any = connection.connection.driver_connection
        self._in_postgres = connection.dialect.name == POSTGRES
        self._name = quoted(table.schema, table.name)

    def find(self, by: Sequence[str], wanted: Rows, columns: Sequence[str]) -> Iterator[Sequence[Any]]:
        """The rows whose columns ``by`` have one of the ``wanted`` values: its index there, then ``columns``."""
        chosen = ", ".join(f"t.{quoted(exact_column(self._table, name))}" for name in columns)
        for condition, rows in self._matches(by, wanted):
            if self._in_postgres:
                # OFFSET keeps the planner from reading the whole table for each batch.
                found = f"SELECT {chosen} FROM {self._name} AS t WHERE {condition} OFFSET 0"
                yield from self._run(f"SELECT CAST(v->>0 AS integer), f.* FROM {_GIVEN}, LATERAL ({found}) AS f", rows)
                continue
            statement = f"SELECT ?, {chosen} FROM {self._name} AS t WHERE {condition}"
            for row in rows:
                yield from self._driver.execute(statement, row)

    def delete(self, by: Sequence[str], wanted: Rows) -> None:
        """Delete the rows whose columns ``by`` have one of the ``wanted`` values."""
        for condition, rows in self._matches(by, wanted):
            if self._in_postgres:
                self._run(f"DELETE FROM {self._name} AS t USING {_GIVEN} WHERE {condition}", rows)
            else:
                self._driver.executemany(f"DELETE FROM {self._name} AS t WHERE {condition}", [r[1:] for r in rows])

    def put(self, names: Sequence[str], rows: Rows) -> None:
        """Insert rows, or replace those with their identity."""
        self._insert(names, rows, replacing(self._table, names, in_postgres=self._in_postgres))

    def merge(self, names: Sequence[str], rows: Rows) -> None:
        """Insert windows, or merge them into those with their identity."""
        self._insert(names, rows, merging(self._table, names, in_postgres=self._in_postgres))

    def _insert(self, names: Sequence[str], rows: Rows, conflict: str) -> None:
        if not rows:
            return
        exact = [at for at, name in enumerate(names) if isinstance(self._table.c[name].type, Exact)]
        converted = [[*row] for row in rows]
        for row in converted:
            for at in exact:
                row[at] = lite_number(row[at])
        if self._in_postgres:
            given = [self._value(name, at) for at, name in enumerate(names)]
            into, values = inserting(self._table, names, given, self._stamp)
            self._run(f"{into} SELECT {values} FROM {_GIVEN}{conflict}", converted)
        else:
            into, values = inserting(self._table, names, parameters(names), self._stamp)
            self._driver.executemany(f"{into} VALUES ({values}){conflict}", converted)

    def _matches(self, by: Sequence[str], wanted: Rows) -> Iterator[tuple[str, Rows]]:
        """Conditions that can use an index, one for each pattern of NULLs. Their rows: the index, then the values."""
        patterns: dict[tuple[bool, ...], list[Sequence[Any]]] = {}
        for index, row in enumerate(wanted):
            if None in row:
                values = (one for one in row if one is not None)
                patterns.setdefault(tuple(one is None for one in row), []).append((index, *values))
            else:
                patterns.setdefault((), []).append((index, *row))
        for nulls, rows in patterns.items():
            absent = [name for name, is_null in zip(by, nulls, strict=False) if is_null]
            present = enumerate((name for name in by if name not in absent), 1)
            terms = [f"t.{quoted(name)} = {self._value(name, at)}" for at, name in present]
            yield " AND ".join([*terms, *(f"t.{quoted(name)} IS NULL" for name in absent)]), rows

    def _value(self, name: str, at: int) -> str:
        if not self._in_postgres:
            return "?"
        return f"CAST(v->>{at} AS {self._table.c[name].type.compile(self._dialect).partition(' COLLATE')[0]})"

    def _run(self, statement: str, rows: Rows) -> Any:
        return self._driver.execute(statement.replace("%", "%%").replace("\0", "%s"), [orjson.dumps(rows).decode()])
