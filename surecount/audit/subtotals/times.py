"""A short description of many event times: a few intervals that have them all. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

import numpy as np

from surecount.audit.records.wide_ints import Ints
from surecount.model.spec import NEVER

Times = tuple[tuple[int, int], ...]
"""Ascending intervals, each with its first ms since 1970 and the one after its last."""

_STEP_MS = 1_000
"""An old copy is sought in each file that has its time, and a file may have only seconds."""
_MOST = 8


def times_of(times: Ints) -> Times:
    """Intervals that have some times."""
    starts = np.unique(times // _STEP_MS) * _STEP_MS
    gaps = np.diff(starts)
    longest = np.argsort(-gaps, kind="stable")[: _MOST - 1]
    parts = np.split(starts, np.sort(longest[gaps[longest] > _STEP_MS]) + 1)
    return tuple((int(part[0]), int(part[-1]) + _STEP_MS) for part in parts if len(part))


def as_times(stored: Iterable[Sequence[int]]) -> Times:
    """Read intervals from JSON."""
    return tuple((begin, end) for begin, end in stored)


def times_through(last_ms: int) -> Times:
    """All times up to and including one. There are none up to NEVER."""
    return ((NEVER, last_ms + 1),) if last_ms > NEVER else ()


def united(intervals: Iterable[tuple[int, int]]) -> Times:
    """Few intervals that have all of some others. The shortest gaps are filled."""
    apart: list[tuple[int, int]] = []
    for begin, end in sorted(intervals):
        if apart and begin <= apart[-1][1]:
            apart[-1] = apart[-1][0], max(end, apart[-1][1])
        else:
            apart.append((begin, end))
    if len(apart) <= _MOST:
        return tuple(apart)
    by_gap = sorted(range(1, len(apart)), key=lambda at: apart[at - 1][1] - apart[at][0])
    firsts = [0, *sorted(by_gap[: _MOST - 1])]
    afters = [*firsts[1:], len(apart)]
    return tuple((apart[first][0], apart[after - 1][1]) for first, after in zip(firsts, afters, strict=True))


def meets(intervals: Times, begin: int, end: int) -> bool:
    """Whether they have a time from ``begin`` to before ``end``."""
    return any(first < end and begin < after for first, after in intervals)
