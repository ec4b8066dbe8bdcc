"""Let a load by ``updated_at`` continue in the tables that a rebuild has filled."""

from __future__ import annotations

from sqlalchemy import Connection, Table, func, select, update

from surecount.answers.view import layout, migrations
from surecount.answers.view.bulk import quoted
from surecount.answers.view.changes import add_emptied_rows, read_mark, take_stamp
from surecount.answers.view.tables import END, START, Entry, Tables
from surecount.history.outputs.values import format_ms


def continue_changes(connection: Connection, new: Tables, present: Tables) -> None:
    """Make all rows of the ``new`` tables later than the ``present`` ones, and add emptied rows for those they lack.

    Call it in the transaction that replaces the tables, while nobody writes to either.
    """
    if not (layout.exist(connection, present) and migrations.is_current(connection, present)):
        return  # nobody can have loaded them by updated_at
    stamp = take_stamp(connection, new, not_before=read_mark(connection, present))
    # Of earlier windows, Kafka had deleted records. That the new tables lack a row does not say that it has no usage.
    deleted_ms = connection.scalar(select(func.max(new.missing.c.ended_by)))
    unknown_ms = max(deleted_ms or 0, layout.read_generation(connection, new).lacks_until or 0)
    by_name = {entry.name: entry for entry in layout.read_entries(connection, present).values()}
    for entry in layout.read_entries(connection, new).values():
        for table in (*new.of(entry), *([new.running(entry)] if entry.running else [])):
            connection.execute(update(table).values({entry.updated_at: stamp}))
        if (old := by_name.get(entry.name)) is None:
            continue
        pairs = [(present.all_keys(old), new.all_keys(entry))]
        if _takes_keys(entry, old):
            pairs.append((present.windows(old), new.windows(entry)))
        for source, target in pairs:
            if not _is_readable(connection, source):
                continue  # it has another owner, so the switch will refuse and name the cure
            known = [source.c[START] > format_ms(unknown_ms)] if unknown_ms else []
            kept = [source.c[END] > entry.kept_since] if entry.kept_since else []
            add_emptied_rows(connection, target, source, [*known, *kept], stamp)


def _is_readable(connection: Connection, table: Table) -> bool:
    if table.schema is None:
        return True
    return bool(connection.scalar(select(func.has_table_privilege(quoted(table.schema, table.name), "SELECT"))))


def _takes_keys(entry: Entry, old: Entry) -> bool:
    """Whether a table has the key columns of an old one, and takes all their values."""
    takes_nulls = entry.identity is not None or old.identity is None
    return (entry.shape, entry.key) == (old.shape, old.key) and takes_nulls
