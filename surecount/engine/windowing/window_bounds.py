"""Where the job's windows begin and end. No other module of the job computes with a window's length.

A window's *marks* are the local times at which one is due. Windows of whole days begin when the clock first reaches a
mark. Other windows begin whenever the clock shows a mark, or jumps forward over one.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import lru_cache
from itertools import islice

import numpy as np
import numpy.typing as npt

from surecount.engine.fields.arrow_columns import distinct
from surecount.engine.fields.numbers import Int64s
from surecount.engine.windowing.zone_clock import Clock, clock_of
from surecount.model.spec import DAY_MS, Window, Zone, ZoneRules

_FEW_WINDOWS = 32
"""If a batch spans no more windows, their starts are listed. Otherwise each time is converted to local time."""


def starts(window: Window, times_ms: Int64s) -> Int64s:
    """Return the start of the window of each time."""
    if window.is_fixed or not len(times_ms):
        return times_ms - (times_ms - window.anchor_ms if window.anchor_ms else times_ms) % window.length_ms
    first, last = start(window, int(times_ms.min())), int(times_ms.max())
    if last - first < _FEW_WINDOWS * window.length_ms:
        listed = np.fromiter(islice(between(window, first, last + 1), 2 * _FEW_WINDOWS), np.int64)
        if len(listed) < 2 * _FEW_WINDOWS:
            return listed[np.searchsorted(listed[1:], times_ms, "right")]
    return _starts(window, clock_of(window.rules), times_ms)


def start(window: Window, time_ms: int) -> int:
    """Return the start of the window that contains a time."""
    if window.is_fixed:
        return time_ms - (time_ms - window.anchor_ms) % window.length_ms
    return _start(window, window.rules, time_ms)


def end(window: Window, start_ms: int) -> int:
    """Return the end, exclusive, of the window that begins at ``start_ms``, or contains it."""
    if window.is_fixed:
        return start(window, start_ms) + window.length_ms
    return _end(window, window.rules, start_ms)


def ends(window: Window, starts_ms: Int64s) -> Int64s:
    """Apply :func:`end` to an array."""
    if window.is_fixed:
        return starts(window, starts_ms) + window.length_ms
    if len(listed := distinct(starts_ms)) <= _FEW_WINDOWS:
        found = np.array([end(window, start_ms) for start_ms in listed], np.int64)
    else:
        found = _ends(window, clock_of(window.rules), np.array(listed))
    return found[np.searchsorted(listed, starts_ms)]


def is_window(window: Window, start_ms: int, end_ms: int) -> bool:
    """Return whether these are the bounds of one of the windows."""
    return start(window, start_ms) == start_ms and end(window, start_ms) == end_ms


def between(window: Window, from_ms: int, to_ms: int) -> Iterator[int]:
    """Return the starts of windows from ``from_ms`` to before ``to_ms``."""
    at = from_ms if start(window, from_ms) == from_ms else end(window, from_ms)
    while at < to_ms:
        yield at
        at = end(window, at)


def instant(zone: Zone | None, local_ms: int) -> int:
    """Return the first instant at which a zone's clock shows a local time or a later one. None is UTC."""
    return int(clock_of(zone.rules if zone else ()).first(np.array([local_ms]))[0])


def offset_ms(zone: Zone | None, time_ms: int) -> int:
    """Return how far a zone's clock is ahead of UTC at a time. None is UTC."""
    clock = clock_of(zone.rules if zone else ())
    return int(clock.offsets[clock.stretch(np.array([time_ms]))[0]])


# Equal windows may have different rules, so these are part of each cache's key.
@lru_cache(maxsize=4096)
def _start(window: Window, rules: tuple[ZoneRules, ...], time_ms: int) -> int:
    return int(_starts(window, clock_of(rules), np.array([time_ms]))[0])


@lru_cache(maxsize=4096)
def _end(window: Window, rules: tuple[ZoneRules, ...], time_ms: int) -> int:
    return int(_ends(window, clock_of(rules), np.array([time_ms]))[0])


def _ends(window: Window, clock: Clock, times: Int64s) -> Int64s:
    if window.length_ms % DAY_MS == 0:
        return clock.first(_marks(window, _reached(clock, times), later=1))
    stretch = clock.stretch(times)
    offsets, edges = clock.offsets[stretch], clock.edges[stretch + 1]
    found = _marks(window, times + offsets, later=1) - offsets
    rows = np.flatnonzero(found >= edges)  # the offset changes before the mark
    found[rows] = edges[rows]
    if len(rows := rows[~_begins_window(window, clock, stretch[rows] + 1)]):
        found[rows] = _ends(window, clock, edges[rows])
    return found


def _starts(window: Window, clock: Clock, times: Int64s) -> Int64s:
    if window.length_ms % DAY_MS == 0:
        return clock.first(_marks(window, _reached(clock, times)))
    stretch = clock.stretch(times)
    offsets, edges = clock.offsets[stretch], clock.edges[stretch]
    found = _marks(window, times + offsets) - offsets
    rows = np.flatnonzero(found < edges)  # the offset has changed since the mark
    found[rows] = edges[rows]
    if len(rows := rows[~_begins_window(window, clock, stretch[rows])]):
        found[rows] = _starts(window, clock, edges[rows] - 1)
    return found


def _reached(clock: Clock, times: Int64s) -> Int64s:
    """Return the latest local time that the clock has shown up to each time."""
    stretch = clock.stretch(times)
    return np.asarray(np.maximum(times + clock.offsets[stretch], clock.reached[stretch]))


def _begins_window(window: Window, clock: Clock, stretch: Int64s) -> npt.NDArray[np.bool_]:
    """Return whether each stretch begins at a mark, or with a jump forward over one."""
    before, after = (clock.edges[stretch] + clock.offsets[number] for number in (stretch - 1, stretch))
    return np.asarray(_marks(window, after) >= np.minimum(before, after))


def _marks(window: Window, local: Int64s, later: int = 0) -> Int64s:
    """Return the last mark at or before each local time, or the one that is ``later`` marks after it."""
    if not window.months:
        return local - (local - window.anchor_ms) % window.length_ms + later * window.length_ms
    months = local.astype("datetime64[ms]").astype("datetime64[M]").astype(np.int64)
    months -= (months - window.anchor_month) % window.months
    months -= window.months * (local < _mark_in(window, months))
    return _mark_in(window, months + later * window.months)


def _mark_in(window: Window, months: Int64s) -> Int64s:
    """Return the anchor's day and time in each month since 1970. A month without that day takes its last one."""
    first, after = ((months + n).astype("datetime64[M]").astype("datetime64[D]").astype(np.int64) for n in (0, 1))
    day, time_ms = divmod(window.anchor_ms, DAY_MS)
    return np.asarray(np.minimum(first + day, after - 1) * DAY_MS + time_ms)
