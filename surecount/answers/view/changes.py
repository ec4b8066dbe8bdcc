"""The times of changes, by which a reader finds all rows that have changed since its last visit.

A transaction that changes rows locks the row of ``_view`` until it commits, and gives them all one *stamp*. Each stamp
is later than the one before, also if the database's clock goes back. So stamps are in the order of commits.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from sqlalchemy import ColumnElement, Connection, Select, Table, literal, select, true, update
from sqlalchemy.dialects import postgresql, sqlite

from surecount.answers.view.database import read_clock
from surecount.answers.view.shown import exact_values
from surecount.answers.view.tables import COUNT, END, LATE, POSTGRES, START, Entry, Moment, Tables
from surecount.history.outputs.values import format_ms, ms_of


def take_stamp(connection: Connection, tables: Tables, not_before: str = "") -> str:
    """Return ``updated_at`` for the rows of this transaction. Lock the row of ``_view`` first."""
    stamp = max(format_ms(read_clock(connection)), read_mark(connection, tables), not_before)
    connection.execute(update(tables.about).values(updated_at=stamp))
    return stamp


def read_mark(connection: Connection, tables: Tables) -> str:
    """Return a time that divides the changes: this snapshot has all earlier ones, and no other one.

    So the next read of ``updated_at >= mark`` misses nothing, and repeats nothing. The tables must be migrated.
    """
    last = connection.scalar(select(tables.about.c.updated_at))
    return format_ms(ms_of(last) + 1 if last else 0)


def add_emptied_rows(
    connection: Connection, target: Table, source: Table, conditions: Sequence[ColumnElement[bool]], stamp: str
) -> None:
    """Give ``target`` an emptied row for the key and window of some rows of ``source``, unless it has a row for it."""
    entry: Entry = target.info["entry"]
    names = [name for name in (*entry.key, START, END) if name in target.c]
    # SQLite needs a WHERE before ON CONFLICT, also if it has no condition.
    rows = select(*source.c[*names], literal(0), literal(0), literal(stamp, Moment())).where(true(), *conditions)
    insert = postgresql.insert(target) if connection.dialect.name == POSTGRES else sqlite.insert(target)
    connection.execute(insert.from_select([*names, COUNT, LATE, entry.updated_at], rows).on_conflict_do_nothing())


def changed_rows(table: Table, mark: str) -> Select[Any]:
    """Select the rows of an aggregate's table that have changed since a mark, with exact amounts and ``updated_at``.

    An emptied row has a count of 0. ``table`` is one of :class:`Tables` itself, not of those for reading.
    """
    entry: Entry = table.info["entry"]
    updated_at = table.c[entry.updated_at]
    return select(*exact_values(table), updated_at).where(updated_at >= mark)
