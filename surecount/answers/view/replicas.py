"""Keep the logical replicas of a view's tables in PostgreSQL right when the tables are replaced."""

from __future__ import annotations

from collections.abc import Collection
from typing import Any, NamedTuple

from sqlalchemy import Connection

from surecount.answers.view.bulk import execute, quoted

# Before version 15, pg_publication_rel has no column prattrs.
_PUBLISHED = """
    SELECT tablename, pubname, pubtruncate, EXISTS (
        SELECT FROM pg_publication_rel r
        WHERE prpubid = p.oid AND prrelid = format('%%I.%%I', schemaname, tablename)::regclass
            AND to_jsonb(r) ->> 'prattrs' IS NOT NULL
    )
    FROM pg_publication_tables JOIN pg_publication p USING (pubname)
    WHERE schemaname = %s AND tablename = ANY(%s) ORDER BY pubname
"""


class Publishing(NamedTuple):
    """How a publication has a table: whether it sends TRUNCATE, and whether it lists the columns."""

    name: str
    has_truncates: bool
    has_column_list: bool


def published(connection: Connection, schema: str, names: Collection[str]) -> dict[str, list[Publishing]]:
    """The publications of those of some tables that have any, by table."""
    driver: Any = connection.connection.driver_connection
    by_table: dict[str, list[Publishing]] = {}
    for table, *members in driver.execute(_PUBLISHED, [schema, [*names]]):
        by_table.setdefault(table, []).append(Publishing(*members))
    return by_table


def write_again(connection: Connection, schema: str, name: str) -> None:
    """Empty a table and insert its rows again. Its publications did not have it while it was filled."""
    where = quoted(schema, name)
    execute(connection, f"CREATE TEMP TABLE _published AS SELECT * FROM {where}")
    execute(connection, f"TRUNCATE {where}")
    execute(connection, f"INSERT INTO {where} SELECT * FROM pg_temp._published")
    execute(connection, "DROP TABLE pg_temp._published")
