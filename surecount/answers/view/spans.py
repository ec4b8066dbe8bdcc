"""Spans of time to group by, and local times, in a zone. Pure.

Their bounds come from the ``rules`` of the windows, or else from the package ``tzdata``. No database's zone data are
used.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import lru_cache
from typing import NamedTuple

from surecount.engine.windowing import window_bounds
from surecount.engine.windowing.zone_clock import clock_of
from surecount.history.outputs.values import format_ms, ms_of
from surecount.history.periods.bounds import shown
from surecount.model.config.windows import window_of
from surecount.model.config.zones import Rules
from surecount.model.spec import Window

UNITS = ("window", "minute", "hour", "day", "week", "month", "year")
"""Spans of time to group by. A week begins on Monday."""


class Run(NamedTuple):
    """Spans of one length that follow each other, from ``begin_ms`` up to the next run."""

    begin_ms: int
    length_ms: int


@lru_cache(maxsize=256)
def span_window(unit: str, zone: str = "UTC", rules: Rules = ()) -> Window:
    """The spans of a unit from ``minute`` to ``year`` in a valid zone, as windows."""
    return window_of({"minute": "1 min", "hour": "1 h"}.get(unit, f"1 {unit}"), zone, rules=rules)


def runs(unit: str, zone: str, first_ms: int, last_ms: int, rules: Rules = ()) -> Iterator[Run]:
    """Describe the spans from the one that has ``first_ms`` to the one that has ``last_ms``, in few runs."""
    span, run = span_window(unit, zone, rules), Run(0, 0)
    for begin in _irregular(span, window_bounds.start(span, first_ms), last_ms):
        length = window_bounds.end(span, begin) - begin
        if length != run.length_ms or (begin - run.begin_ms) % length:
            yield (run := Run(begin, length))


def _irregular(span: Window, first_ms: int, last_ms: int) -> Iterator[int]:
    """The first start, and in order those at which the length may change."""
    if span.months:
        yield from window_bounds.between(span, first_ms, last_ms + 1)
        return
    yield (latest := first_ms)
    edges = clock_of(span.rules).edges
    for edge in edges[(first_ms <= edges) & (edges <= window_bounds.end(span, last_ms))].tolist():
        for begin in (
            window_bounds.start(span, edge - 1),
            window_bounds.start(span, edge),
            window_bounds.end(span, edge),
        ):
            if latest < begin <= last_ms:
                yield (latest := begin)


def leaves_span(unit: str, span_start: str, window_end: str, zone: str = "UTC", rules: Rules = ()) -> bool:
    """Whether a window that starts in a span ends after it."""
    if unit == "window":
        return False
    return ms_of(window_end) > window_bounds.end(span_window(unit, zone, rules), ms_of(span_start))


@lru_cache(maxsize=4096)
def local_date(time: str, zone: str, rules: Rules = ()) -> str:
    """The date of a time in a zone, such as ``2026-03-01``. It follows the ``rules`` that have cut the windows."""
    ms = ms_of(time)
    return format_ms(ms + window_bounds.offset_ms(span_window("day", zone, rules).zone, ms))[:10]


def local_time(time: str, zone: str) -> str:
    """Write a time as the zone's clock shows it, with its offset. UTC stays as it is."""
    if zone == "UTC":
        return time
    ms = ms_of(time)
    try:
        return shown(ms, zone)
    except (ValueError, OverflowError):  # a question's bound at the end of the year 9999
        return time
