"""Tell which records of a key and window were late. Pure.

A job does not note that. But it reads each partition in order, so the late records are the last ones of each
partition, and together they have the count and the sums of the corrections. Often only one choice fits.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from itertools import accumulate
from operator import add
from typing import Any

import numpy as np

from surecount.answers.explain.records import Event
from surecount.answers.explain.shelf import MAX_OFFSET, Column
from surecount.answers.explain.totals import Totals, units
from surecount.answers.explain.written import Written
from surecount.audit.records.plans import AggregatePlan
from surecount.cluster.kafka.partition import TopicPartition
from surecount.history.outputs.totals import MEMBERS
from surecount.model.spec import Field

Vector = tuple[int, ...]
"""A count, then some sums."""
Lateness = dict[TopicPartition, tuple[int, int]]
"""For each partition, the offset before which records were in time, and the offset from which they were late."""

_NO_OFFSET = (1 << 63) - 1
UNTOLD = 0, _NO_OFFSET

_MAX_STEPS = 300_000
_CLOCKS_MS = 1_000
"""By so much the clocks of a producer and a job may differ."""


def lateness(events: Sequence[Event], written: Written, plans: Sequence[AggregatePlan]) -> Lateness:
    """Which events that the job has counted were late. Partitions of which nothing can be told are left out."""
    by_partition: dict[TopicPartition, list[Event]] = {}
    for event in events:
        assert event.source is not None
        by_partition.setdefault(event.source.position[:2], []).append(event)
    count = sum(event.count for event in events)
    if not (written.results and written.corrections):
        counted = sum(output.value["count"] for output in (*written.results, *written.corrections))
        bound = 0 if written.corrections else _NO_OFFSET
        return dict.fromkeys(by_partition, (bound, bound)) if count <= counted else {}
    late = Totals(*plans)
    for correction in written.corrections:
        late.add_output(correction.value)
    if count != late.count + sum(result.value["count"] for result in written.results):
        return {}
    sums, errors = late.sums, late.errors
    names = [name for name in sums if name[0] not in MEMBERS and name not in late.inexact]

    def fits(total: Vector) -> bool:
        pairs = zip(names, total[1:], strict=True)
        return total[0] == late.count and all(2 * abs(sums[name] - own) <= errors.get(name, 0) for name, own in pairs)

    partitions = {partition: _Records(by_partition[partition]) for partition in sorted(by_partition, reverse=True)}
    tails = [records.tails([late.fields[name] for name in names], late.count) for records in partitions.values()]
    closed_ms = max(result.written_ms for result in written.results) + _CLOCKS_MS
    likely = [records.likely(closed_ms) for records in partitions.values()]
    any_length = [range(len(tail)) for tail in tails]
    lengths = _fitting(tails, likely, late.count, fits) or _fitting(tails, any_length, late.count, fits) or []
    return {
        partition: (records.begin_of(max(fitting)), records.begin_of(min(fitting)))
        for (partition, records), fitting in zip(partitions.items(), lengths, strict=False)
    }


def _plus(one: Vector, other: Vector) -> Vector:
    return tuple(map(add, one, other))


class _Records:
    """The records of some events of one partition, the newest first."""

    def __init__(self, events: Sequence[Event]) -> None:
        self._alone = [event for event in events if event.alike is None]
        self._bundled = [(event, event.alike) for event in events if event.alike is not None]
        sources = [event.source for event in self._alone if event.source]
        offsets = self._column([seen.position[2] for seen in sources], "position")
        offsets[len(sources) :] &= MAX_OFFSET
        self._order = np.argsort(-offsets, kind="stable")
        # A record of a transform may have several events.
        self._begins = np.flatnonzero(np.diff(offsets[self._order], prepend=-1))
        firsts = self._order[self._begins]
        self._offsets = offsets[firsts]
        self._timestamps = self._column([seen.timestamp for seen in sources], "timestamp")[firsts]
        self._watermarks = self._column([seen.watermark or 0 for seen in sources], "watermark")[firsts]
        ordered = [*self._alone, *(event for event, _ in self._bundled)]
        self._ends = np.repeat([event.end for event in ordered], [event.count for event in ordered])[firsts]

    def _column(self, alone: Sequence[int], name: str) -> Column:
        return np.concatenate([np.array(alone, np.int64), *(alike.of_records(name) for _, alike in self._bundled)])

    def _newest_values(self, name: str, count: int) -> list[Any]:
        """The values of a field in the newest so many events."""
        columns = [np.array([event.values.get(name) for event in self._alone], object)]
        is_wanted = np.zeros(len(self._order), bool)
        is_wanted[self._order[:count]] = True
        begin = len(self._alone)
        columns[0] = columns[0][is_wanted[:begin]]
        for event, alike in self._bundled:
            wanted = alike.only(is_wanted[begin : begin + len(alike)])
            columns.append(wanted.values(name).astype(object) if name in event.values else np.full(len(wanted), None))
            begin += len(alike)
        places = np.searchsorted(np.flatnonzero(is_wanted), self._order[:count])
        values: list[Any] = np.concatenate(columns)[places].tolist()
        return values

    def begin_of(self, records: int) -> int:
        """The first offset of the newest so many records."""
        return int(self._offsets[records - 1]) if records else _NO_OFFSET

    def tails(self, fields: Sequence[Field], most: int) -> list[Vector]:
        """The vector of no record, of the newest one, of the newest two, and so on, up to ``most`` events."""
        counts = np.append(self._begins, len(self._order))
        counts = counts[counts <= most].tolist()
        columns = [counts]
        for field in fields:
            sums = [*accumulate((units(field, one) for one in self._newest_values(field.name, most)), initial=0)]
            columns.append([sums[count] for count in counts])
        return [*zip(*columns, strict=True)]

    def likely(self, closed_ms: int) -> range:
        """How many records may be late.

        One that was sent after the result is. One that ingest wrote before its watermark reached the window's end is
        not.
        """
        after = np.flatnonzero(self._timestamps > closed_ms)
        before = np.flatnonzero((self._watermarks != 0) & (self._watermarks < self._ends - 1))
        return range(after.max(initial=-1) + 1, before.min(initial=len(self._offsets)) + 1)


def _fitting(
    tails: Sequence[Sequence[Vector]], lengths: Sequence[range], count: int, fits: Callable[[Vector], bool]
) -> list[set[int]] | None:
    """For each partition, the numbers of late records that are part of a choice that fits. None if no choice does."""
    choices = [[*range(some.start, min(some.stop, len(tail)))] for tail, some in zip(tails, lengths, strict=True)]
    if not all(choices):
        return None
    reached, steps = [{tails[0][0]}], 0
    for tail, some in zip(tails, choices, strict=True):
        if (steps := steps + len(reached[-1]) * len(some)) > _MAX_STEPS:
            return _by_count(tails, choices, count)
        totals = (_plus(total, tail[at]) for total in reached[-1] for at in some)
        reached.append({total for total in totals if total[0] <= count})
    goals, found = {*filter(fits, reached.pop())}, []
    if not goals:
        return None
    for tail, some in zip(reversed(tails), reversed(choices), strict=True):
        pairs = [(total, at) for total in reached.pop() for at in some if _plus(total, tail[at]) in goals]
        goals = {total for total, _ in pairs}
        found.append({at for _, at in pairs})
    return found[::-1]


def _by_count(tails: Sequence[Sequence[Vector]], choices: Sequence[list[int]], count: int) -> list[set[int]] | None:
    """The numbers that the count alone allows."""
    bounds = [(tail[some[0]][0], tail[some[-1]][0]) for tail, some in zip(tails, choices, strict=True)]
    least, most = map(sum, zip(*bounds, strict=True))
    found = [
        {at for at in some if least - low <= count - tail[at][0] <= most - high}
        for tail, some, (low, high) in zip(tails, choices, bounds, strict=True)
    ]
    return found if all(found) else None
