"""What the view knows about windows: which spans of time they can answer, and which range a question covers. Pure.

Times are texts as :func:`surecount.view.records.moment` writes them, so they are ordered like times.
"""

from __future__ import annotations

from calendar import monthrange
from dataclasses import dataclass
from datetime import datetime

import numpy as np

from surecount.config.describe import window_text
from surecount.config.windows import window_of
from surecount.engine import window_bounds
from surecount.engine.spec import DAY_MS, MAX_EVENT_TIME_MS, Aggregate, Window
from surecount.engine.zone_clock import clock_of
from surecount.view.records import format_ms

UNITS = ("window", "minute", "hour", "day", "month")
"""Spans of time to group by, in UTC."""

_GRID_MS = {"minute": 60_000, "hour": 3_600_000, "day": DAY_MS, "month": DAY_MS}
"""The longest step that meets the start of every such span."""
_LAST_MS = 253_402_300_799_999
"""The end of the year 9999."""
_SAMPLES = 800


def span_window(unit: str, zone: str = "UTC") -> Window:
    """The spans of a unit from ``minute`` to ``year`` in a valid zone, as windows."""
    return window_of({"minute": "1 min", "hour": "1 h"}.get(unit, f"1 {unit}"), zone)


@dataclass(frozen=True)
class Windows:
    """Tumbling windows: those of a ``calendar``, or else of one length, aligned to 1970-01-01 in UTC."""

    length_ms: int
    calendar: Window | None = None

    @classmethod
    def of(cls, aggregate: Aggregate) -> Windows:
        """The windows that an aggregate writes now. A database may also hold earlier ones of another length."""
        return cls(aggregate.window_ms, aggregate.calendar)

    @classmethod
    def like(cls, start: str, end: str) -> Windows:
        """The windows of which this is one."""
        return cls(_ms(end) - _ms(start))

    @property
    def window(self) -> Window:
        """Their description."""
        return self.calendar or Window(self.length_ms)

    def __str__(self) -> str:
        return f"windows of {window_text(self.window)}"

    @property
    def spans(self) -> tuple[str, ...]:
        """Those of :data:`UNITS` whose bounds in the windows' own zone cut no window."""
        return tuple(unit for unit in UNITS if unit == "window" or self._divide(span_window(unit)))

    def _divide(self, span: Window) -> bool:
        """Whether a window is due at each local time at which a span is."""
        own = self.window
        if own.months:
            return bool(span.months) and span.months % own.months == 0 and not (own.anchor_ms or own.anchor_month)
        step = DAY_MS if span.months else span.length_ms
        return step % own.length_ms == 0 and (span.anchor_ms - own.anchor_ms) % own.length_ms == 0

    def fits(self, unit: str, zone: str, from_ms: int, to_ms: int) -> bool:
        """Whether the bounds of a unit's spans in a zone cut no window, for the spans from one time to another."""
        span = span_window(unit, zone)
        first, last = np.clip([from_ms, to_ms], 0, MAX_EVENT_TIME_MS).tolist()
        # Between two changes of either clock, the first few spans show how all of them lie.
        changes = np.concatenate([clock_of(window.rules).edges for window in (span, self.window)])
        changes = np.append(first, changes[(first < changes) & (changes <= last)])
        times = np.add.outer(changes, np.arange(4) * min(span.length_ms, 365 * DAY_MS)).ravel()
        times = np.append(times, np.linspace(first, last, _SAMPLES).astype(np.int64))
        starts = window_bounds.starts(span, np.append(times[times <= last], window_bounds.end(span, last)))
        return bool((window_bounds.starts(self.window, starts) == starts).all())

    def moved(self, bound: str, end_before: str | None, start_after: str | None) -> str:
        """Return the time at which a bound on the windows' starts really divides the records.

        ``end_before`` is the end of the last stored window that starts before the bound, and ``start_after`` the start
        of the next one. They decide where the length was another one.
        """
        if end_before is not None and end_before >= bound:
            return end_before
        next_start = format_ms(min(window_bounds.end(self.window, _ms(bound) - 1), _LAST_MS))
        return min(next_start, start_after or next_start)


def leaves_span(unit: str, span_start: str, window_end: str) -> bool:
    """Whether a window that starts in a span ends after it."""
    if unit == "window":
        return False
    at = datetime.fromisoformat(span_start)
    steps = monthrange(at.year, at.month)[1] if unit == "month" else 1
    return _ms(window_end) - _ms(span_start) > steps * _GRID_MS[unit]


def _ms(time: str) -> int:
    return round(datetime.fromisoformat(time).timestamp() * 1000)
