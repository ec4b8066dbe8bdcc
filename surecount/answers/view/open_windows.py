"""Closed and open windows as one table, for questions. Pure."""

from __future__ import annotations

from functools import lru_cache
from typing import Any

from sqlalchemy import Table, cast, exists, literal_column, null, or_, select, union_all

from surecount.answers.view.tables import COUNT, END, LATE, START, Entry, Moment


@lru_cache(maxsize=64)
def with_open(closed: Table, running: Table, of_keys: Table) -> Table:
    """The rows of both, with the columns of ``closed`` and the time of running totals, which is NULL in the others.

    ``closed`` is the table ``of_keys``, or that over all keys.
    """
    entry: Entry = closed.info["entry"]
    assert entry.running is not None
    as_of = entry.running.as_of
    no_time = cast(null(), Moment()).label(as_of)
    # A correction, or the total of a recount, may precede the result. The running total stands for the key until then.
    other = running.alias("_open")
    same = [other.c[name] == of_keys.c[name] for name in (START, END)]
    for name in entry.key:
        is_equal, are_null = other.c[name] == of_keys.c[name], other.c[name].is_(None) & of_keys.c[name].is_(None)
        same.append(is_equal | are_null if entry.identity else is_equal)
    of_closed = select(*(of_keys.c[column.name] for column in closed.c), no_time)
    of_closed = of_closed.where(or_(of_keys.c[COUNT] > of_keys.c[LATE], ~exists().where(*same)))
    parts = [of_closed]
    if closed is not of_keys:
        # A row over all keys cannot leave one out. So the windows with running totals are added up from their keys.
        starts = select(running.alias("_starts").c[START])
        of_others = select(*closed.c, no_time).where(closed.c[START].not_in(starts))
        parts = [of_others, of_closed.where(of_keys.c[START].in_(starts))]
    of_open = select(*(running.c[column.name] for column in closed.c), running.c[as_of])
    both: Any = union_all(*parts, of_open.where(running.c[COUNT] > literal_column("0"))).subquery()
    both.info = closed.info
    return both  # type: ignore[no-any-return]
