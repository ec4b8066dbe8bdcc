"""Delete running totals whose result will never be read: a job has lost its state, or Kafka has deleted it."""

from __future__ import annotations

from collections.abc import Iterable

from sqlalchemy import Connection, delete, exists, func, select, update

from surecount.answers.view.changes import add_emptied_rows, take_stamp
from surecount.answers.view.layout import ended_by
from surecount.answers.view.records import format_ms
from surecount.answers.view.tables import COUNT, LATE, START, Entry, Tables

_RESULTS_MS = 600_000
"""After a result, those of all windows that end with it or earlier are committed within this time."""


def delete_orphans(connection: Connection, tables: Tables, entries: Iterable[Entry]) -> None:
    """Delete the running totals of windows that closed a while ago. It does nothing in most calls."""
    results, marks = tables.positions.c, tables.running_positions
    progress = select(func.min(func.coalesce(results.complete_ms, 0)), func.max(results.closed_until))
    complete_ms, closed_until = connection.execute(progress).one()
    noted_ms, noted = connection.execute(select(func.max(marks.c.noted_ms), func.max(marks.c.closed_until))).one()
    if not (complete_ms and closed_until) or complete_ms < (noted_ms or 0) + _RESULTS_MS:
        return
    for entry in entries:
        if entry.running and noted:
            table = tables.running(entry)
            orphans = ended_by(table, noted)
            if connection.scalar(select(exists().where(orphans))):
                # So a reader of changes learns that these totals are gone, as it does by a result.
                closed, stamp = tables.windows(entry), take_stamp(connection, tables)
                without_result = (
                    closed.c[START].in_(select(table.c[START]).where(orphans)),
                    closed.c[COUNT] <= closed.c[LATE],
                )
                connection.execute(update(closed).where(*without_result).values({entry.updated_at: stamp}))
                add_emptied_rows(connection, closed, table, [orphans], stamp)
                connection.execute(delete(table).where(orphans))
    # A drained job closes windows that end in the future.
    connection.execute(
        update(marks).values(closed_until=min(closed_until, format_ms(complete_ms)), noted_ms=complete_ms)
    )
