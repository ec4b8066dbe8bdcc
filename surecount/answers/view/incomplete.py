"""Which windows of a view may lack records, since Kafka had deleted them before they were read."""

from __future__ import annotations

from sqlalchemy import Connection

from surecount.answers.view.layout import read_generation
from surecount.answers.view.positions import read_missing
from surecount.answers.view.records import format_ms
from surecount.answers.view.tables import Tables
from surecount.engine.windowing import window_bounds
from surecount.model.spec import Window


def read_incomplete_before(connection: Connection, tables: Tables, window: Window) -> str | None:
    """The start of the first window that is whole. None if all are."""
    missing, lacks_until = read_missing(connection, tables), read_generation(connection, tables).lacks_until
    if not (lacks_until or any(gap.ended_by for gap in missing)):
        return None
    ends = [gap.lacking_before(window) for gap in missing]
    if lacks_until is not None:
        ends.append(window_bounds.end(window, lacks_until))
    return format_ms(max(ends))


def read_lacking_before(connection: Connection, tables: Tables, window: Window) -> str | None:
    """The same for deleted outputs alone. Windows that lack raw records are all that was ever counted."""
    before_ms = max((gap.lacking_before(window) for gap in read_missing(connection, tables)), default=0)
    return format_ms(before_ms) if before_ms else None
