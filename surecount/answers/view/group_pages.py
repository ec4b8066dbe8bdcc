"""Read a later page of groups from the rows that it needs, and not from all that follow."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import Any

from sqlalchemy import Connection, Table, select

from surecount.answers.view.queries import MAX_ROWS, Query
from surecount.answers.view.spans import span_window
from surecount.answers.view.statements import starts_of
from surecount.answers.view.tables import POSTGRES, START
from surecount.engine.windowing import window_bounds
from surecount.history.outputs.values import format_ms, ms_of

_GROWTH = 4


def is_page_of_spans(query: Query) -> bool:
    """Whether a question asks for a later page of keys in spans, in order of time."""
    is_in_order_of_time = query.order in (None, "start") and not query.descending
    is_later_page = query.after is not None and query.limit <= MAX_ROWS
    return (
        bool(query.span and query.fields and is_later_page and is_in_order_of_time) and not query.compared_unmergeable
    )


def shortened(query: Query, span_start: str, first: str, last: str) -> Iterator[Query]:
    """The question up to the end of a span, and then over more and more spans.

    The first of these that has more rows than its limit has the page. ``first`` and ``last`` are the starts of the
    question's first and last window. There is none unless a span of these starts at ``span_start``.
    """
    assert query.span is not None
    if span_start > last:
        return
    begin_ms, last_ms = ms_of(span_start), ms_of(last)
    if query.span == "window":
        span = query.aggregate.window
    else:
        span = span_window(query.span, query.zone_name, query.zone_rules)
    if window_bounds.start(span, max(begin_ms, ms_of(first))) != begin_ms:
        return
    query = replace(query, since=max(span_start, first))
    # An earlier pipeline file may have had shorter windows.
    end_ms = begin_ms + 1 if query.span == "window" else window_bounds.end(span, begin_ms)
    yield replace(query, until=format_ms(min(end_ms, last_ms + 1)))
    while end_ms <= last_ms:
        end_ms = window_bounds.end(span, min(last_ms, begin_ms + _GROWTH * (end_ms - begin_ms)))
        if end_ms <= last_ms:
            yield replace(query, until=format_ms(end_ms))


def follows_keys(connection: Connection, query: Query, table: Table, all_keys: Table) -> bool:
    """Whether SQLite should read a later page of keys along the index of keys, although the question has bounds.

    That passes all windows of the page's keys, also those outside the bounds. The index of times finds all keys within
    the bounds, which then have to be sorted. SQLite has no statistics, and would always choose the latter.
    """
    leading = tuple(field.path for field in query.aggregate.key[: len(query.fields)])
    has_choice = query.fields == leading and (query.since or query.until) and not (query.key or query.with_open)
    if connection.dialect.name == POSTGRES or query.after is None or not has_choice:
        return False
    starts: Any = connection.execute(starts_of(replace(query, since=None, until=None), all_keys)).one()
    first, last = starts
    if first is None:
        return False
    since, until = query.since or first, query.until or last
    asked_ms = max(ms_of(until) - ms_of(since), query.aggregate.window_ms, 1)
    break_even = query.limit * (ms_of(last) - ms_of(first)) // asked_ms
    within = select(table.c[START]).where(table.c[START] >= since, table.c[START] < until)
    return connection.scalar(within.offset(min(break_even, 1 << 30)).limit(1)) is not None
