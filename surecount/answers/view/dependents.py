"""Refuse to replace a view's tables if that would break the SQL of others. Each function runs in a transaction.

PostgreSQL itself knows what depends on a table. SQLite does not, but its SQL views and foreign keys name their tables.
So they read the new ones, if these have the same names and columns.
"""

from __future__ import annotations

import sqlite3
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from typing import Any

from sqlalchemy import Connection

from surecount.answers.view.bulk import execute, quoted
from surecount.answers.view.handover import RightsError

_TRIGGERS_IN_SQLITE = "SELECT name, tbl_name FROM sqlite_master WHERE type = 'trigger' ORDER BY name"
_TRIGGERS_IN_POSTGRES = """
    SELECT tgname, relname FROM pg_trigger JOIN pg_class c ON c.oid = tgrelid
    JOIN pg_namespace n ON n.oid = relnamespace
    WHERE nspname = %s AND NOT tgisinternal ORDER BY tgname
"""
_CURE = "drop it, and create it again after the rebuild"


def check_triggers(connection: Connection, schema: str | None, names: Collection[str]) -> None:
    """Raise RightsError if one of these tables has a trigger. It would miss the new rows, and all later changes."""
    driver: Any = connection.connection.driver_connection
    triggers = driver.execute(_TRIGGERS_IN_POSTGRES, [schema]) if schema else driver.execute(_TRIGGERS_IN_SQLITE)
    for trigger, table in triggers.fetchall():
        if table.lower() in names:
            raise RightsError(f"the trigger {trigger} on {table} would end with that table", _CURE)


def has_sql_views(connection: Connection) -> bool:
    """Whether a database of SQLite has an SQL view or a trigger. This needs no transaction, and takes no lock."""
    driver: Any = connection.connection.driver_connection
    return bool(driver.execute("SELECT 1 FROM sqlite_master WHERE type IN ('view', 'trigger')").fetchall())


@contextmanager
def keeping_sql_views(connection: Connection) -> Iterator[None]:
    """Let the block give SQLite's tables other names. Raises RightsError if an SQL view no longer works after it."""
    failed_before = _failures(connection)
    # Otherwise SQLite rewrites views and foreign keys, so that they stay with the tables that are put aside.
    execute(connection, "PRAGMA legacy_alter_table = ON")
    try:
        yield
    finally:
        execute(connection, "PRAGMA legacy_alter_table = OFF")
    for (name, is_strict), reason in _failures(connection).items():
        if (name, is_strict) not in failed_before:
            raise RightsError(f"the SQL view {name} would not work with the new tables: {reason}", _CURE)


def _failures(connection: Connection) -> dict[tuple[str, bool], str]:
    """Why SQL views fail, by their name and by whether SQLite is strict.

    If it is not, it takes a missing column in double quotes for a text.
    """
    driver: Any = connection.connection.driver_connection
    names = [name for (name,) in driver.execute("SELECT name FROM sqlite_master WHERE type = 'view' ORDER BY name")]
    usual = driver.getconfig(sqlite3.SQLITE_DBCONFIG_DQS_DML)
    failures = {}
    for is_strict in (False, True):
        driver.setconfig(sqlite3.SQLITE_DBCONFIG_DQS_DML, not is_strict)
        for name in names:
            try:
                driver.execute(f"SELECT * FROM {quoted(name)} LIMIT 0").fetchall()
            except sqlite3.OperationalError as error:
                failures[name, is_strict] = str(error)
    driver.setconfig(sqlite3.SQLITE_DBCONFIG_DQS_DML, usual)
    return failures
