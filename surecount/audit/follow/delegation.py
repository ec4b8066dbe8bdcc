"""What a continuous audit leaves to tasks: the count of a backlog, a large search for ids, and past days."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

from surecount._util import clock
from surecount.audit.count.share import Share
from surecount.audit.subtotals import choice
from surecount.audit.subtotals.choice import size
from surecount.audit.subtotals.days import Day, day_of, days_of
from surecount.audit.subtotals.id_search import Found, SearchArea
from surecount.audit.subtotals.store import Subtotals
from surecount.audit.subtotals.volumes import Series
from surecount.audit.tasks import planner
from surecount.audit.tasks.planner import Planner
from surecount.audit.tasks.work import Runner
from surecount.cluster.kafka.ranges import Ranges
from surecount.errors import SurecountError
from surecount.history.log import OnProgress

if TYPE_CHECKING:
    from surecount.model.config import Pipeline

SHARED_OFFSETS = 100_000
"""Each shard counts a shorter range by itself."""
BACKLOG_OFFSETS = 1_000_000
"""Fewer are not worth the start of a Flink job, nor waiting for the first shard."""
SEARCHED_RECORDS = 500_000_000
"""To search fewer recent records takes little longer than to start tasks."""
_PATIENCE_S = 120.0
"""If the first shard stores nothing for so long, the others count without it."""
_WAIT_S = 2.0
_JUDGED_DAYS = 35
"""A ``close`` judges older days itself, if they have no verdict."""
_SEARCHED_DAYS = 90
"""The ``close`` of a month seeks its ids in the month before. This allows for more, as traffic grows."""


class Delegation:
    """Its failures cost only time, and become notes. ``on_wait`` is called while others work."""

    def __init__(
        self, runner: Runner, share: Share, timeout_s: float, on_wait: OnProgress, on_note: Callable[[str], object]
    ) -> None:
        self._runner = runner
        self._share = share
        self._timeout_s = timeout_s
        self._on_wait = on_wait
        self._on_note = on_note
        self._looked_at: tuple[Subtotals, int] | None = None
        """The store and its newest day when days were last finished."""
        self._next_look = 0.0
        self._told = ""

    def is_backlog(self, ranges: Ranges) -> bool:
        """Whether others can count some new records faster than this process."""
        if self._share.sample < 1 or any(begin > end for begin, end in ranges.values()):
            return False
        if self._share.shards > 1:
            return size(ranges) >= SHARED_OFFSETS
        return size(ranges) >= BACKLOG_OFFSETS and (self._runner.is_remote or self._runner.workers(size(ranges)) > 1)

    def count(self, pipeline: Pipeline, store: Subtotals, ranges: Ranges) -> None:
        """Have a backlog counted into the store. Of several shards, the first one does that for all."""
        with self._noting():
            lacking = _lacking(store, ranges)
            if self._share.shard > 1:
                lacking = self._wait_for_first_shard(store, ranges, lacking)
            if lacking >= BACKLOG_OFFSETS:
                Planner(pipeline, store, self._runner, self._timeout_s, self._on_wait).count(ranges, (), {})

    def seek(self, pipeline: Pipeline, store: Subtotals, ranges: Ranges, area: SearchArea) -> list[Found] | None:
        """Have the earlier records found for the ids in some ranges. None if the caller has to search itself."""
        if area.records >= SEARCHED_RECORDS:
            with self._noting():
                pieces = store.pieces(ranges)
                if pieces and all(file for _, file in pieces):
                    planning = Planner(pipeline, store, self._runner, self._timeout_s, self._on_wait)
                    return planning.seek(Day(0, pieces), area)
        return None

    def finish_days(self, pipeline: Pipeline, store: Subtotals, kept: Ranges) -> None:
        """Once a day, merge and judge the recent days that are over. ``kept`` are the offsets that Kafka has."""
        if self._share.shard > 1 or size(kept) < planner.LEAST_OFFSETS or clock.monotonic() < self._next_look:
            return
        self._next_look = clock.monotonic() + _PATIENCE_S
        with self._noting():
            newest = max(map(day_of, store.heads()), default=0)
            if self._looked_at == (store, newest):
                return
            ever = {at: (0, end) for at, (_, end) in kept.items()}  # files outlive their records, for their ids
            heads = store.files(ever, lambda series: day_of(series) >= newest - _SEARCHED_DAYS)
            files = [head for head in heads if not isinstance(head, Series)]
            days = days_of(choice.pieces(files, kept))[:-1]
            recent = [day for day in days if day.number >= newest - _JUDGED_DAYS]
            planning = Planner(pipeline, store, self._runner, self._timeout_s, self._on_wait)
            planning.finish_days(recent, files)
            self._looked_at = store, newest

    def _wait_for_first_shard(self, store: Subtotals, ranges: Ranges, lacking: int) -> int:
        """Wait while it stores a backlog. Returns the number of offsets that are left."""
        deadline = clock.monotonic() + _PATIENCE_S
        while lacking >= BACKLOG_OFFSETS and not store.problem and clock.monotonic() < deadline:
            clock.sleep(_WAIT_S)
            self._on_wait(size(ranges) - lacking, size(ranges))
            if (now := _lacking(store, ranges)) < lacking:
                deadline = clock.monotonic() + _PATIENCE_S
            lacking = now
        return lacking

    @contextmanager
    def _noting(self) -> Iterator[None]:
        try:
            yield
        except SurecountError as error:
            if error.message != self._told:
                self._on_note(f"the audit's tasks have failed, so it continues without them: {error.message}")
            self._told = error.message


def _lacking(store: Subtotals, ranges: Ranges) -> int:
    store.refresh()
    return sum(size(piece.ranges) for piece in store.pieces(ranges) if piece.file is None)
