"""Compute the right results of generated events, and compare a program's results with them."""

from __future__ import annotations

import math
from dataclasses import dataclass
from functools import lru_cache

import numpy as np
from numpy.typing import NDArray

from benchmarks.events import SENTINEL, Events, Ints

# A program that adds doubles one by one is this close to the exact sum.
_FLOAT_TOLERANCE = 1e-9


@dataclass(frozen=True)
class Totals:
    """Counts and sums of shape aggregates × windows × keys. A count of 0 means no result.

    ``floats`` are float sums or averages. ``more`` has a last axis for minimum and maximum, or for the distinct count.
    """

    counts: Ints
    sums: Ints
    floats: NDArray[np.float64]
    more: Ints

    @classmethod
    def zeros(cls, events: Events) -> Totals:
        """Return totals without any result."""
        shape = (events.aggregates, events.windows, events.keys)
        more = np.zeros((*shape, {"extremes": 2, "distinct": 1}.get(events.shape, 0)), np.int64)
        return cls(np.zeros(shape, np.int64), np.zeros(shape, np.int64), np.zeros(shape), more)


@lru_cache(maxsize=4)
def truth(events: Events) -> Totals:
    """Return the right totals. A float sum is the double nearest to the exact sum."""
    totals = Totals.zeros(events)
    # Each double is split into two integers, whose sums are exact: multiples of 2**-26, and of 2**-62.
    high, low = np.zeros_like(totals.sums), np.zeros_like(totals.sums)
    least, most = np.full(totals.sums.size, np.iinfo(np.int64).max), np.zeros(totals.sums.size, np.int64)
    seen = np.zeros((totals.sums.size, events.values), np.bool_)
    for numbers in events.slices():
        columns = events.columns(numbers)
        valid = ~columns.garbage
        for aggregate, keys in enumerate(columns.keys):
            cells = ((aggregate * events.windows + columns.ms // events.window_ms) * events.keys + keys)[valid]
            np.add.at(totals.counts.reshape(-1), cells, 1)
            np.add.at(totals.sums.reshape(-1), cells, columns.amount[valid])
            if events.shape == "extremes":
                np.minimum.at(least, cells, columns.amount[valid])
                np.maximum.at(most, cells, columns.amount[valid])
            if events.shape == "distinct":
                seen[cells, columns.user[valid]] = True
            if events.shape == "decimal":
                fraction, whole = np.modf(columns.thousandths[valid] / 1_000 * 2**26)
                np.add.at(high.reshape(-1), cells, whole.astype(np.int64))
                np.add.at(low.reshape(-1), cells, (fraction * 2**36).astype(np.int64))
    for cell in np.flatnonzero(high):
        totals.floats.flat[cell] = math.ldexp((int(high.flat[cell]) << 36) + int(low.flat[cell]), -62)
    if events.shape == "extremes":
        totals.more.reshape(-1, 2)[:] = np.stack([least, most], axis=1)
        np.divide(totals.sums, totals.counts, out=totals.floats, where=totals.counts > 0)
    if events.shape == "distinct":
        totals.more.reshape(-1)[:] = seen.sum(axis=1)
    return totals


class Results:
    """Compares a program's results with the right ones."""

    def __init__(self, events: Events, start_ms: int) -> None:
        self._events, self._start_ms = events, start_ms
        self._end_ms = start_ms + events.windows * events.window_ms
        self._truth, self._found = truth(events), Totals.zeros(events)
        self._times = np.zeros_like(self._truth.counts)
        self._added: list[tuple[int, ...]] = []
        self._floats: list[float] = []
        self.expected = int(np.count_nonzero(self._truth.counts))

    def add(
        self, aggregate: int, key: str, start_ms: int, count: int, total: int, seconds: float = 0.0,
        more: tuple[int, ...] = (),
    ) -> bool:  # fmt: skip
        """Add a result. Returns False for that of a sentinel, which is ignored."""
        if key.startswith(SENTINEL) or start_ms >= self._end_ms:
            return False
        self._added.append((aggregate, start_ms, int(key[1:]), count, total, *more))
        self._floats.append(seconds)
        return True

    @property
    def missing(self) -> int:
        """The number of results that were not added."""
        self._settle()
        return int(np.count_nonzero((self._truth.counts > 0) & (self._times == 0)))

    @property
    def rounded(self) -> int:
        """The number of float sums that are not the double nearest to the exact sum."""
        self._settle()
        return int(np.count_nonzero((self._times > 0) & (self._truth.floats != self._found.floats)))

    def wrong(self) -> str:
        """Return a summary of missing, repeated and wrong results; empty if there are none."""
        missing, right, found = self.missing, self._truth, self._found
        close = np.isclose(found.floats, right.floats, rtol=_FLOAT_TOLERANCE, atol=0)
        same = (right.counts == found.counts) & (right.sums == found.sums) & (right.more == found.more).all(axis=-1)
        differ = (self._times > 0) & ~(same & close)
        numbers = {
            "missing": missing,
            "more than once": np.count_nonzero(self._times > 1),
            "wrong": np.count_nonzero(differ),
        }
        return ", ".join(f"{number:,} {what}" for what, number in numbers.items() if number)

    def _settle(self) -> None:
        """Move the added results into the arrays."""
        if not self._added:
            return
        added = np.array(self._added, np.int64)
        aggregates, starts, keys, counts, sums = added[:, :5].T
        cells = aggregates, (starts - self._start_ms) // self._events.window_ms, keys
        np.add.at(self._times, cells, 1)
        self._found.counts[cells], self._found.sums[cells], self._found.floats[cells] = counts, sums, self._floats
        self._found.more[cells] = added[:, 5:]
        self._added, self._floats = [], []
