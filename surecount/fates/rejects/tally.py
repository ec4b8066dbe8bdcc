"""Count the open rejects again and again, for the page, the monitor and ``status``.

A look has a limit, so its cost does not grow with a pipeline's age. It reads only the newest rejects, and searches the
source topics for their events only if that is short. A service makes a longer search in the background.
"""

from __future__ import annotations

import threading
from collections import Counter
from collections.abc import Iterator
from contextlib import closing, suppress
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from surecount._util import clock
from surecount._util.wording import plural
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.patterns import reads
from surecount.cluster.kafka.ranges import Ranges
from surecount.errors import SurecountError
from surecount.fates.rejects.reading import committed_ranges
from surecount.history.journal.log import Journal
from surecount.history.log import KafkaLog
from surecount.history.scope import Scope, since
from surecount.model.config import Pipeline
from surecount.model.spec import FOREVER

if TYPE_CHECKING:
    from surecount.fates.rejects.open_items import Item

MAX_REJECTS = 20_000
"""A look reads so many offsets of the rejects topic."""
MAX_SEARCHED = 100_000
"""A look searches so many offsets of the source topics."""
_PAUSE_FACTOR = 20
"""The pause after a look or a search is so many times as long as it took."""
_AGAIN_S = 60.0
"""A producer may send an event again, which changes neither the rejects nor the journal."""


@dataclass(frozen=True)
class Tally:
    """The number of open rejects, by reason.

    With ``may_be_settled``, their events were not looked for. With ``has_older``, older rejects were not read.
    """

    reasons: dict[str, int] = field(default_factory=dict)
    may_be_settled: bool = False
    has_older: bool = False

    @property
    def total(self) -> int:
        """The number of all reasons."""
        return sum(self.reasons.values())

    def to_dict(self) -> dict[str, Any]:
        """Describe it for programs."""
        return {"total": self.total, "by_reason": self.reasons, "exact": not (self.may_be_settled or self.has_older)}

    def __str__(self) -> str:
        at_most = "at most " if self.may_be_settled else ""
        among = f" among the newest {MAX_REJECTS:,}" if self.has_older else ""
        return f"{at_most}{plural(self.total, 'open rejects')}{among}"


class Tallies:
    """Keeps the last tally of one generation of a pipeline.

    A service ``stays``, so it can use a search that ends later. ``decodes`` is as for :class:`OpenItems`.
    """

    def __init__(self, pipeline: Pipeline, *, stays: bool = True, decodes: bool = True) -> None:
        self.pipeline, self._stays, self._decodes = pipeline, stays, decodes
        self._last = Tally()
        self._seen: object = None
        self._entries = 0
        self._looked_s = self._rested_s = self._search_rested_s = float("-inf")
        self._searched: dict[str, bool] = {}
        """By position, whether the last search in the background has found a reject open."""

    def now(self, journal: Journal) -> Tally:
        """Return the tally. Raises SurecountError.

        It looks again if something has changed, unless it still pauses. An entry of the journal ends the pause.
        """
        began_s = clock.monotonic()
        if began_s < self._rested_s and len(journal.entries) == self._entries:
            return self._last
        self._entries = len(journal.entries)
        kept = committed_ranges(self.pipeline)
        seen = kept, len(journal.entries)
        is_due = self._last.total > 0 and began_s >= self._looked_s + _AGAIN_S
        if seen != self._seen or is_due:
            self._last, self._seen = self._look(journal, kept), seen
            self._looked_s = clock.monotonic()
            self._rested_s = self._looked_s + _PAUSE_FACTOR * (self._looked_s - began_s)
        return self._last

    def _look(self, journal: Journal, kept: Ranges) -> Tally:
        if not _size(kept):
            return Tally()
        ranges = _newest(kept)
        has_older = ranges != kept
        reasons, oldest_ms = self._open_without_search(journal, ranges)
        if not reasons:
            return Tally(has_older=has_older)
        if self._decodes and self._search_size(oldest_ms) <= MAX_SEARCHED:
            items, doubts = self._items(journal, ranges, searches=True)
            counts = Counter(item.reject.reason for item in items if item.is_open)
            return Tally(dict(sorted(counts.items())), bool(doubts), has_older)
        self._search_later(journal, ranges)
        searched = self._searched
        counts = Counter(reason for position, reason in reasons.items() if searched.get(position, True))
        return Tally(dict(sorted(counts.items())), not reasons.keys() <= searched.keys(), has_older)

    def _items(self, journal: Journal, ranges: Ranges, *, searches: bool) -> tuple[Iterator[Item], list[str]]:
        """The rejects, and the doubts that reading them fills in. The decoder is loaded only now, as that is slow."""
        from surecount.fates.rejects.open_items import OpenItems
        from surecount.fates.rejects.table import Selection

        items = OpenItems(self.pipeline, journal, searches=searches, decodes=self._decodes, ranges=ranges)
        return items.of(Selection()), items.doubts

    def _open_without_search(self, journal: Journal, ranges: Ranges) -> tuple[dict[str, str], int]:
        """The reasons of the open rejects by position, and their oldest event time or Kafka timestamp."""
        reasons, oldest_ms = {}, FOREVER
        items, _ = self._items(journal, ranges, searches=False)
        for item in items:
            if item.is_open:
                reasons[item.reject.position] = item.reject.reason
                oldest_ms = min(oldest_ms, *item.times, item.reject.number("timestamp") or 0)
        return reasons, oldest_ms

    def _search_size(self, oldest_ms: int) -> int:
        """The offsets of the jobs' sources that may have copies of records from a time on."""
        from_ms = Scope.of(oldest_ms, FOREVER, [self.pipeline]).records_ms
        with closing(KafkaLog(self.pipeline.kafka)) as log:
            return _size(since(log, topics.offsets(*reads(self.pipeline.aggregate_job)), from_ms))

    def _search_later(self, journal: Journal, ranges: Ranges) -> None:
        if self._stays and self._decodes and clock.monotonic() >= self._search_rested_s:
            self._search_rested_s = float("inf")
            threading.Thread(target=self._search, args=(journal, ranges), name="open rejects", daemon=True).start()

    def _search(self, journal: Journal, ranges: Ranges) -> None:
        began_s = clock.monotonic()
        try:
            with suppress(SurecountError):  # the tally then stays an upper limit
                items, _ = self._items(journal, ranges, searches=True)
                self._searched = {item.reject.position: item.is_open for item in items}
        finally:
            ended_s = clock.monotonic()
            self._search_rested_s = ended_s + max(_AGAIN_S, _PAUSE_FACTOR * (ended_s - began_s))


def _newest(kept: Ranges) -> Ranges:
    """The ends of the ranges, with at most ``MAX_REJECTS`` offsets in all."""
    if _size(kept) <= MAX_REJECTS:
        return kept
    return {at: (end - (end - begin) * MAX_REJECTS // _size(kept), end) for at, (begin, end) in kept.items()}


def _size(ranges: Ranges) -> int:
    return sum(end - begin for begin, end in ranges.values())
