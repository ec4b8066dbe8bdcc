"""Running totals: when a subtask writes the totals of open windows, and for which keys (decision 0083).

They add nothing to Flink's state. A *round* reads the rows of the keys that have changed, in steps of bounded size.
A step costs milliseconds however few its rows are, so buckets that are due together share its merging and encoding.
After a start, all keys count as changed. All times of this module, except the ends of windows, are processing times.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field

import numpy as np

from surecount.engine.state.page_tree import NEVER, Position, Words
from surecount.engine.windowing import combine, families, result_blocks
from surecount.engine.windowing.bucket_windows import BucketWindows
from surecount.engine.windowing.changed_keys import ChangedKeys, are_among
from surecount.engine.windowing.distinct_values import Bools
from surecount.engine.windowing.families import Family
from surecount.engine.windowing.result_blocks import Emitted
from surecount.engine.windowing.window_pages import MEMBER, WindowFormat, WindowPage, decode_labels
from surecount.model.spec import Spec

_MOST_CHANGED = 1 << 20
"""So many changed keys of a family are told apart, in all buckets together."""
_LAST_HASH = (1 << 64) - 1
_SHARED_ROWS = 1_000
"""A larger page is worth a step of its own."""
_SHARE = 2
"""Rounds get at most one part in so many of the time."""
_BURST_MS = 1_600
"""They may use their share of this time at once."""
_LONGEST_STEP_MS = 10_000
"""A step that seems longer has seen the clock jump, or the process stand still."""


@dataclass
class _Round:
    """The rows from ``first`` to ``last`` are still to be written: those with ``names``, or else all."""

    first: Position
    last: Position
    names: Words | None


@dataclass
class _Feed:
    """In one bucket, the members of a family that have the same interval.

    Windows that end by ``written_until`` may have running totals in the topic.
    """

    family: Family
    has_member: Bools
    interval_ms: int
    changed: ChangedKeys
    written_until: int
    due_ms: int = 0
    round: _Round | None = None


@dataclass
class _Unsent:
    """Rows that have been read since ``read_ms``, not merged, by the ids of their feeds."""

    totals: Callable[[WindowPage], Emitted]
    read_ms: int
    pages: dict[int, WindowPage] = field(default_factory=dict)


class RunningTotals:
    """The running totals of a subtask's buckets. ``intervals`` are in ms, by the name of the aggregate.

    The store of ``windows`` has to stand for the bucket that a method gets.
    """

    def __init__(self, spec: Spec, intervals: Mapping[str, int], windows: BucketWindows) -> None:
        self._families, self._intervals, self._windows = families.of(spec.aggregates), intervals, windows
        self._most = _MOST_CHANGED // spec.buckets
        self._feeds: dict[int, list[_Feed]] = {}
        self._unsent: dict[str | None, _Unsent] = {}

    def start(self, bucket: int) -> None:
        """Take all open keys of a bucket as changed. Call it once, after the migration and before all else."""
        self._feeds[bucket] = []
        for family in self._families:
            intervals = np.array([self._intervals.get(member.name, 0) for member in family.members])
            for interval_ms in np.unique(intervals[intervals > 0]).tolist():
                changed, (first, last) = ChangedKeys(self._most), self._windows.open_ends(family)
                if first <= last:
                    changed.add_all(first, last)
                self._feeds[bucket].append(_Feed(family, intervals == interval_ms, interval_ms, changed, last))

    def note(self, bucket: int, data: bytes) -> None:
        """Note the keys in what a :class:`~surecount.engine.windowing.combine.Combiner` has made."""
        for combined in combine.read(data) if self._intervals else ():
            for feed in self._feeds[bucket]:
                if feed.family is self._families[combined.family]:
                    labels, _ = decode_labels(combined.rows)
                    if len(feed.has_member) > 1:
                        labels = labels.compress(feed.has_member[labels[MEMBER]], axis=1)
                    if labels.size:
                        feed.changed.add(labels, combined.first_end, combined.last_end)

    def due_ms(self, bucket: int) -> int | None:
        """Return when :meth:`step` has work, or None. It may be due already."""
        times = (0 if feed.round else feed.due_ms for feed in self._feeds[bucket] if feed.round or feed.changed)
        return min(times, default=None)

    def step(self, bucket: int, now_ms: int) -> Iterator[bytes]:
        """Take one step of each round that is due, and return blocks of running totals.

        While another bucket is due, small pages wait for its step, or for :meth:`flush`.
        """
        for feed in self._feeds[bucket]:
            if feed.round is None and feed.changed and feed.due_ms <= now_ms:
                self._windows.merge_small(feed.family)
                changed, feed.changed = feed.changed, ChangedKeys(self._most)
                feed.round = _Round((changed.first, 0), (changed.last, _LAST_HASH), changed.names())
                # All buckets are due together, so that their timers share a bundle.
                feed.due_ms = now_ms - now_ms % feed.interval_ms + feed.interval_ms
            if feed.round is not None and (page := self._next_rows(feed, feed.round)):
                feed.written_until = max(feed.written_until, int(page.times.max()))
                yield from self._send(feed, page, now_ms)
        others = (self.due_ms(other) for other in self._feeds if other != bucket)
        if self._unsent and not any(due_ms is not None and due_ms <= now_ms for due_ms in others):
            yield from self.flush()

    def flush(self) -> Iterator[bytes]:
        """Return the blocks of all rows that wait."""
        waiting, self._unsent = self._unsent, {}
        for unsent in waiting.values():
            pages = [*unsent.pages.values()]
            totals = unsent.totals(WindowFormat(pages[0].family).joined(pages))
            yield from result_blocks.running_blocks(totals, unsent.read_ms)

    def _send(self, feed: _Feed, page: WindowPage, now_ms: int) -> Iterator[bytes]:
        if any(id(feed) in unsent.pages for unsent in self._unsent.values()):
            yield from self.flush()  # a key that was read twice must not be merged with itself
        totals, name = self._windows.totals(feed.family)
        self._unsent.setdefault(name, _Unsent(totals, now_ms)).pages[id(feed)] = page
        if name is None or len(page) > _SHARED_ROWS:
            yield from self.flush()

    def tombstones(self, bucket: int, results: WindowPage) -> Iterator[bytes]:
        """Return blocks that delete the running totals of these results from the topic."""
        yield from self.flush()  # a total after its tombstone would stay
        for feed in self._feeds[bucket]:
            if feed.family.signature == results.family.signature:
                rows = np.flatnonzero(feed.has_member[results.members] & (results.times <= feed.written_until))
                if len(rows):
                    yield from result_blocks.tombstone_blocks(results.take(rows))

    def _next_rows(self, feed: _Feed, round_: _Round) -> WindowPage | None:
        """Return the wanted rows of the next leaf, and move the round past it."""
        page, following = self._windows.open_rows(feed.family, round_.first, round_.last, round_.names)
        feed.round = following and _Round(following, round_.last, round_.names)
        if page is None:
            return None
        is_wanted = feed.has_member[page.members] if round_.names is None else are_among(page.labels, round_.names)
        return page.take(np.flatnonzero(is_wanted & feed.has_member[page.members]))  # two names may be equal


class Pace:
    """Postpones steps that would take more than their share of a subtask's time, so that counting comes first."""

    def __init__(self) -> None:
        self._paid_ms = self._resumes_ms = -NEVER
        self._served: dict[int, None] = {}

    def spent(self, bucket: int, began_ms: int, ended_ms: int) -> None:
        """Note a step."""
        self._served.pop(bucket, None)
        self._served[bucket] = None
        self._paid_ms = max(self._paid_ms, began_ms) + _SHARE * min(ended_ms - began_ms, _LONGEST_STEP_MS)
        if self._paid_ms > ended_ms + _BURST_MS:
            self._resumes_ms = self._paid_ms - _BURST_MS // 2

    def allows(self, now_ms: int) -> bool:
        """Return whether a step may run."""
        return now_ms >= self._resumes_ms

    def turn(self, bucket: int, due_ms: int) -> int:
        """Return when a step may run. After a pause, the bucket that has waited longest is first."""
        if self.allows(due_ms):
            return due_ms
        return self._resumes_ms + (1 + [*self._served].index(bucket) if bucket in self._served else 0)
