"""The versions of a view's tables. No other module knows the earlier ones.

| version | adds |
|---|---|
| 2 | ``partial``, and null and boolean keys |
| 3 | the measures besides sums |
| 4 | adjustments |
| 5 | exact float sums, and the times of missing offsets |
| 6 | ``_generation``, from the second generation on. The first one still has version 5 |
| 7 | ``updated_at``, emptied rows, ``kept_since`` for each aggregate, and two columns for an amount in SQLite |

Only a view that writes calls :func:`migrate`. A reader may lack the right to, so :func:`readable` refuses them.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Any

from sqlalchemy import Connection, Table, select, update
from sqlalchemy.schema import SetColumnComment

from surecount.answers.view.bulk import add_column, execute, index_changes, quoted
from surecount.answers.view.database import read_clock
from surecount.answers.view.entries import Entry
from surecount.answers.view.records import format_ms, moment
from surecount.answers.view.shown import ShownTables
from surecount.answers.view.tables import POSTGRES, Tables, exact_column
from surecount.engine.fields.reasons import RejectedError
from surecount.errors import SurecountError

VERSION = 7
_ADJUSTMENTS_SINCE = 4
_EXACT_FLOATS_SINCE = 5
_ADDED_TO_ENTRIES: dict[str, Any] = {
    "partial": "",
    "identity": None,
    "types": {},
    "parts": [],
    "calendar": None,
    "adjustment": [],
    "updated_at": "",
    "exact": {},
    "kept_since": "",
}


class EarlierTablesError(SurecountError):
    """No view of this release has opened the tables yet."""


def read_version(connection: Connection, tables: Tables) -> int:
    """The version of tables that exist. Raises SurecountError if a later surecount has written them."""
    version: int = connection.scalar(select(tables.about.c.version)) or VERSION
    if version > VERSION:
        raise SurecountError(
            f"the view's tables have version {version}, and this surecount knows versions up to {VERSION}",
            "use the surecount that has written them, or set view.store to another database",
        )
    return version


def is_current(connection: Connection, tables: Tables) -> bool:
    """Whether tables that exist need no migration. Raises as :func:`read_version`."""
    return read_version(connection, tables) == VERSION


def stored_entries(connection: Connection, tables: Tables) -> list[Entry]:
    """The rows of ``_tables``. Those of earlier versions get the names of the columns that they lack."""
    entries = []
    for name, content in connection.execute(select(*tables.entries.c["name", "content"])):
        entry = Entry.of_json(name, _ADDED_TO_ENTRIES | json.loads(content))
        if not entry.updated_at:
            kept_since = connection.scalar(select(tables.about.c.kept_since))
            entry = replace(entry.with_own_columns(), kept_since=kept_since or "")
        entries.append(entry)
    return entries


def sample_age(sample: Mapping[str, Any]) -> tuple[int, str]:
    """Sort samples of rejects, the oldest first. Those of earlier versions have only the rejected record's time."""
    when = ""
    with suppress(RejectedError):
        when = moment(sample["when"])
    return sample.get("written_ms", 0), when


def migrate(connection: Connection, tables: Tables, new_id: str) -> None:
    """Add what earlier tables lack. No table is replaced, so SQL views on them stay. Raises as :func:`read_version`.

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
    if version < _EXACT_FLOATS_SINCE:
        connection.execute(update(positions).values(rounded_until=positions.c.next_offset))
    stamp = format_ms(read_clock(connection))
    add_column(connection, about, about.c.updated_at)
    connection.execute(update(about).values(updated_at=stamp))
    for entry in entries:
        for table in (*tables.of(entry), *([tables.running(entry)] if entry.running else [])):
            _add_updated_at(connection, table, entry, stamp)
        row = update(tables.entries).where(tables.entries.c.name == entry.name)
        connection.execute(row.values(content=entry.to_json()))


def _add_updated_at(connection: Connection, table: Table, entry: Entry, stamp: str) -> None:
    """Give all rows the time of the migration. In SQLite, also move the exact amounts to their own columns."""
    where, column = quoted(table.schema, table.name), table.c[entry.updated_at]
    if connection.dialect.name == POSTGRES:
        # A default rewrites no row, and sends nothing to subscribers.
        kind = column.type.compile(connection.dialect)
        execute(connection, f"ALTER TABLE {where} ADD COLUMN {quoted(column.name)} {kind} DEFAULT '{stamp}'")
        execute(connection, f"ALTER TABLE {where} ALTER COLUMN {quoted(column.name)} DROP DEFAULT")
        connection.execute(SetColumnComment(column))
    else:
        add_column(connection, table, column)
        changes = [f"{quoted(column.name)} = '{stamp}'"]
        for name in (name for name in entry.exact if name in table.c):
            exact = exact_column(table, name)
            add_column(connection, table, table.c[exact])
            changes += [f"{quoted(exact)} = {quoted(name)}", f"{quoted(name)} = nearest_number({quoted(name)})"]
        execute(connection, f"UPDATE {where} SET {', '.join(changes)}")
    index_changes(connection, table)


def readable(connection: Connection, tables: Tables, *, is_audited: bool = False) -> Tables:
    """Return :class:`ShownTables`. Raises EarlierTablesError, and as :func:`read_version`."""
    if (version := read_version(connection, tables)) < VERSION:
        raise EarlierTablesError(
            f"the view's tables have version {version}, of an earlier release",
            f"`surecount view PIPELINE --once` converts them to version {VERSION}, and so does a start of `serve`",
        )
    if is_audited:
        return ShownTables(tables.namespace, is_audited=True)
    if tables.for_reading is None:
        tables.for_reading = ShownTables(tables.namespace)
    return tables.for_reading


def has_adjustments(connection: Connection, tables: Tables) -> bool:
    """Whether tables of any version have an adjustment."""
    if read_version(connection, tables) < _ADJUSTMENTS_SINCE:
        return False
    return connection.execute(select(tables.adjusted.c.name).limit(1)).first() is not None


def _lacking_columns(tables: Tables, entries: Sequence[Entry], version: int) -> dict[Table, Sequence[str]]:
    """The columns that were added after a version, but for those of version 7, by their table."""
    added: list[tuple[int, Table, Sequence[str]]] = [
        (_ADJUSTMENTS_SINCE, tables.books, ["adjusted", "voided"]),
        (_EXACT_FLOATS_SINCE, tables.missing, ["ended_by", "started_by"]),
        (_EXACT_FLOATS_SINCE, tables.positions, ["rounded_until"]),
    ]
    for entry in entries:
        added.append((2, tables.windows(entry), [entry.partial]))
        added.append((2, tables.all_keys(entry), [entry.partial]))
        added.append((_ADJUSTMENTS_SINCE, tables.corrections(entry), [entry.partial, *entry.adjustment]))
    return {table: names for since, table, names in added if version < since}
