"""A view's database as another program sees it: through a stock driver, without surecount's functions."""

from __future__ import annotations

import sqlite3
from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager
from typing import Any

import psycopg

from tests.support.postgres import PASSWORD


class PlainSql:
    """A connection on which the tables of the pipeline ``shop`` need no schema."""

    def __init__(self, connection: Any, *, is_postgres: bool) -> None:
        self.connection, self.is_postgres = connection, is_postgres

    def run(self, script: str) -> None:
        self.connection.execute(script) if self.is_postgres else self.connection.executescript(script)

    def rows(self, query: str) -> list[tuple[Any, ...]]:
        return self.connection.execute(query).fetchall()

    def values(self, query: str) -> list[Any]:
        return [value for (value,) in self.rows(query)]

    def named_rows(self, query: str) -> list[dict[str, Any]]:
        cursor = self.connection.execute(query)
        names = [column[0] for column in cursor.description]
        return [dict(zip(names, row, strict=True)) for row in cursor]


@contextmanager
def plain_sql(view: Mapping[str, str]) -> Iterator[PlainSql]:
    """Connect to the database of a ``[view]`` table."""
    if "password_env" in view:
        with psycopg.connect(view["store"], password=PASSWORD, autocommit=True, prepare_threshold=None) as connection:
            connection.execute("SET search_path = shop")
            yield PlainSql(connection, is_postgres=True)
    else:
        with closing(sqlite3.connect(view["store"].removeprefix("sqlite:///"), isolation_level=None)) as connection:
            yield PlainSql(connection, is_postgres=False)
