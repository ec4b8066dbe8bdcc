"""Put records into the order of sending: events on time, out of order and late, duplicates and bad records.

Each record has a send time on the clock of the events, and records are sent in that order. The send time of an event is
its event time, plus a delay if it is late or out of order. Random numbers depend on seed, purpose and block, so that a
change of one option leaves all other choices as they are.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from surecount.feed.generator.options import Options
from surecount.feed.generator.plan import Ints, Plan

BLOCK = 65_536

ON_TIME, LATE, COPY = -1, -2, -3
"""Kinds of records. A kind of 0 or more is the number of a bad record."""

_LATE_CHOICE, _COPY_CHOICE, _BAD_CHOICE, _DISORDER, _COPY_DELAY = range(5)


class Records(NamedTuple):
    """Records in the order of sending, as columns of the same length.

    ``event`` is the event's number, and ``send_ms`` the send time on the clock of the events. ``kind`` is ON_TIME,
    LATE, COPY (a duplicate), or the number of a bad record.
    """

    event: Ints
    send_ms: Ints
    kind: Ints

    def __len__(self) -> int:
        return len(self.event)

    def cut(self, which: slice | Ints | NDArray[np.bool_]) -> Records:
        """Select records by slice, indexes or mask."""
        return Records(self.event[which], self.send_ms[which], self.kind[which])


def stream(plan: Plan, options: Options) -> Iterator[Records]:
    """Yield all records of a run in blocks; late events that are still held back at the end come last.

    Memory holds one block and the delayed records.
    """
    # All late events have the same delay, so a queue keeps them in order. Others are delayed by about a block.
    held: deque[Records] = deque()
    waiting = _none()
    bad = 0
    for first in range(0, plan.events, BLOCK):
        fresh, late = _block(plan, options, first, min(first + BLOCK, plan.events), bad)
        bad += int(np.count_nonzero(fresh.kind >= 0))
        if len(late):
            held.append(late)
        until = int(plan.times(np.array([min(first + BLOCK, plan.events)]))[0])
        due = [waiting, *_released(held, until), fresh]
        records = _sorted(due)
        # All records of later blocks are sent at `until` or later, so this block ends there.
        now = int(np.searchsorted(records.send_ms, until, side="left"))
        waiting = records.cut(slice(now, None))
        if now:
            yield records.cut(slice(0, now))
    rest = _sorted([waiting, *held])
    for first in range(0, len(rest), BLOCK):
        yield rest.cut(slice(first, first + BLOCK))


def _block(plan: Plan, options: Options, first: int, last: int, bad: int) -> tuple[Records, Records]:
    """Return the records of some events: first those that are not late, unsorted, then the late ones by send time."""
    event = np.arange(first, last, dtype=np.int64)
    time = plan.times(event)
    send = time
    if plan.disorder_ms:
        send = time + _random(options, _DISORDER, first).integers(0, plan.disorder_ms, len(event))
    late = _picked(options, _LATE_CHOICE, options.late, first, len(event))
    send = np.where(late, time + plan.hold_ms, send)
    parts = [_of_kind(event[~late], send[~late], ON_TIME)]
    held = [_of_kind(event[late], send[late], LATE)]
    copied = _picked(options, _COPY_CHOICE, options.duplicates, first, len(event))
    if copied.any():
        delay = _random(options, _COPY_DELAY, first).integers(0, plan.copy_within_ms + 1, len(event))
        copies = _of_kind(event, send + delay, COPY)
        parts.append(copies.cut(copied & ~late))
        # A duplicate of a late event has the same delay, so that the queue stays sorted.
        held.append(_of_kind(event, send, COPY).cut(copied & late))
    spoiled = _picked(options, _BAD_CHOICE, options.bad, first, len(event))
    if spoiled.any():
        numbers = np.arange(bad, bad + int(np.count_nonzero(spoiled)), dtype=np.int64)
        parts.append(Records(event[spoiled], time[spoiled], numbers))
    return _joined(parts), _sorted(held)


def _released(held: deque[Records], until: int) -> Iterator[Records]:
    """Take the records with a send time before ``until`` from the queue."""
    while held and held[0].send_ms[0] < until:
        front = held.popleft()
        due = int(np.searchsorted(front.send_ms, until, side="left"))
        if due < len(front):
            held.appendleft(front.cut(slice(due, None)))
        yield front.cut(slice(0, due))


def _random(options: Options, purpose: int, block: int) -> np.random.Generator:
    return np.random.default_rng((options.seed, purpose, block))


def _picked(options: Options, purpose: int, fraction: float, block: int, count: int) -> NDArray[np.bool_]:
    if not fraction:
        return np.zeros(count, dtype=np.bool_)
    return _random(options, purpose, block).random(count) < fraction


def _of_kind(event: Ints, send: Ints, kind: int) -> Records:
    return Records(event, send, np.full(len(event), kind, dtype=np.int64))


def _none() -> Records:
    empty = np.empty(0, dtype=np.int64)
    return Records(empty, empty, empty)


def _joined(parts: list[Records]) -> Records:
    if len(parts) == 1:
        return parts[0]
    return Records(*(np.concatenate(columns) for columns in zip(*parts, strict=True)))


def _sorted(parts: list[Records]) -> Records:
    """Sort by send time; records of the same time keep their order."""
    records = _joined(parts)
    return records.cut(np.argsort(records.send_ms, kind="stable"))
