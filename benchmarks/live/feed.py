"""Send events at a steady rate, each with the present as its time. All else of them is made ahead."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from functools import lru_cache

import numpy as np

from benchmarks.events import Ints
from benchmarks.live.reference import around_times
from benchmarks.meter.records import Drawn, Records, draw
from tests.support.reference_meter import PARTITIONS

Send = Callable[[int, list[int], list[bytes]], int]
"""Takes a partition, Kafka timestamps and values, as :func:`benchmarks.events.producing` yields it."""

_TICK_S = 0.02
# Copies are drawn for this rate, so that one comes within 15,000 events.
_EVENTS_PER_MS = 5


@dataclass(frozen=True)
class Supply:
    """Events without times. ``parts`` has the value of each, before and after its time."""

    drawn: Drawn
    parts: Sequence[tuple[bytes, bytes]]


@lru_cache(maxsize=1)
def supply(events: int) -> Supply:
    """Return this many events of the reference meter."""
    drawn = draw(Records(events), max(1, events // _EVENTS_PER_MS))
    return Supply(drawn, list(around_times(drawn)))


class Feed:
    """Sends a supply in its order. Records alternate between partitions, and a copy equals its event's first record.

    - ``rate``: the events per second, without the copies. It may be changed at any time.
    - ``times``: the time of each event in ms since 1970, or 0 if it was not sent.
    - ``sent``: the number of records that were sent.
    """

    def __init__(self, events: Supply, send: Send) -> None:
        self._supply = events
        self._send = send
        self._sent_ms = np.zeros_like(events.drawn.event)
        self._due = 0.0
        self.rate = 0
        self.times: Ints = np.zeros_like(events.drawn.ms)
        self.sent = 0

    @property
    def is_used_up(self) -> bool:
        """Whether all records were sent."""
        return self.sent == len(self._sent_ms)

    def tick(self, seconds: float, now_ms: int) -> None:
        """Send the records of the ``seconds`` since the last tick."""
        self._due += self.rate * seconds * len(self._sent_ms) / len(self.times)
        rows = self._supply.drawn.event[self.sent : int(self._due)]
        if not len(rows):
            return
        self.times[rows[self.times[rows] == 0]] = now_ms
        stamps = np.datetime_as_string(self.times[rows].astype("datetime64[ms]"), timezone="UTC").astype("S").tolist()
        values = list(map(bytes.join, stamps, map(self._supply.parts.__getitem__, rows.tolist())))
        for place in range(PARTITIONS):
            share = values[place::PARTITIONS]
            self._send((self.sent + place) % PARTITIONS, [now_ms] * len(share), share)
        self._sent_ms[self.sent : self.sent + len(rows)] = now_ms
        self.sent += len(rows)

    def waiting_since(self, offsets: Sequence[int]) -> float | None:
        """Return when the oldest record from these offsets on was sent, in seconds since 1970; None without one."""
        first = min(offset * PARTITIONS + partition for partition, offset in enumerate(offsets))
        return float(self._sent_ms[first]) / 1000 if first < self.sent else None


@contextmanager
def ticking(feed: Feed) -> Iterator[None]:
    """Let a feed send in a thread. Its error is raised at the end."""
    stop = threading.Event()

    def tick_until_stopped() -> None:
        last = time.time()
        while not stop.wait(_TICK_S):
            now = time.time()
            feed.tick(now - last, int(now * 1000))
            last = now

    with ThreadPoolExecutor(1) as thread:
        sending = thread.submit(tick_until_stopped)
        try:
            yield
        finally:
            stop.set()
        sending.result()
