"""The part of a continuous audit that keeps its count in the store of subtotals."""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Sequence
from functools import partial
from typing import TYPE_CHECKING

from surecount._util import clock
from surecount.audit.books.differences import Difference, Differences
from surecount.audit.count.running_count import RunningCount
from surecount.audit.subtotals import upkeep
from surecount.audit.subtotals.collector import Collector
from surecount.audit.subtotals.manifest import Manifest
from surecount.audit.subtotals.store import Subtotals
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.topics import ids_of
from surecount.history.cuts.consistent_cut import Cut
from surecount.history.evidence.input import noted
from surecount.history.evidence.input.landmarks import Landmark, Landmarks
from surecount.history.log import Offsets
from surecount.history.versions import Past

if TYPE_CHECKING:
    from surecount.model.config import Pipeline

_SHORTEST_TURN_S = 10.0
_LONGEST_TURN_S = 600.0
_PAUSE_FACTOR = 50
"""Between two turns it waits so many times as long as the last one has worked, within these limits."""


def pause_after(worked_s: float) -> float:
    """The seconds until the next turn."""
    return min(max(_PAUSE_FACTOR * worked_s, _SHORTEST_TURN_S), _LONGEST_TURN_S)


class Keeping:
    """Collects what a count counts. At each *turn* it writes a file, so that ids can be checked, and tidies up."""

    def __init__(self, pipeline: Pipeline, on_note: Callable[[str], object]) -> None:
        self.store: Subtotals | None = None
        self._on_note = on_note
        self._pipeline, self._kafka = pipeline, pipeline.kafka
        self._topic_ids = partial(ids_of, pipeline.kafka)
        self._count: RunningCount | None = None
        self._landmarks: Landmarks | None = None
        """They outlive a count, since some may wait for the store."""
        self._partitions: Collection[TopicPartition] = ()
        self._next_turn = -math.inf
        self._turn_began = 0.0
        self._told = ""

    @property
    def is_due(self) -> bool:
        """Whether it is time for a turn."""
        return clock.monotonic() >= self._next_turn

    def attach(self, count: RunningCount, past: Past, cut: Cut) -> None:
        """Collect what a count reads from its present positions on, unless it does already."""
        self._partitions = cut.sources.keys()
        if count.collector is None and (store := self.store_for(count, past)) is not None:
            count.collector = Collector(store, count.inputs, self._positions(count))

    def store_for(self, count: RunningCount, past: Past) -> Subtotals | None:
        """The store, by the rules of a count. None without a run ledger."""
        if past.store is None or not past.versions:
            return None
        if count is not self._count or self.store is None:
            manifest = self.store.manifest if self.store and self.store.manifest.folder == past.store else None
            if manifest is None:
                manifest, self._landmarks = Manifest(past.store), Landmarks(past.store, self._kafka)
            self.store = Subtotals(manifest, count.versions, self._topic_ids, self._landmarks)
            self.store.refresh()
        self._count = count
        return self.store

    def keep_landmarks(self) -> None:
        """Store the last records that were read. A verdict on them holds only while Kafka has them."""
        if self._count is not None and self._count.collector is not None:
            self._count.collector.keep_landmarks()

    def detach(self) -> None:
        """Write what is collected. Call it before the count is replaced, or skips offsets."""
        if (count := self._count) is not None and count.collector is not None:
            count.collector.flush(self._positions(count))
            count.collector = None
        if count is not None and self.store is not None:
            count.report_all(_differences(self.store.missed))
            gaps = [missed.gap(self._pipeline.source.max_ahead) for missed in self.store.missed]
            noted.note(self._pipeline, gaps, self._on_note)
            self.store.missed.clear()

    def begin_turn(self) -> None:
        """Write what is collected, and look at the store."""
        self._turn_began = clock.monotonic()
        self.detach()
        if self.store is not None:
            self.store.refresh(verifies=True)

    def end_turn(self, cut: Cut, *, tidies: bool) -> list[str]:
        """Tidy up, and plan the next turn. Returns a note if the store has begun to fail."""
        self._next_turn = clock.monotonic() + pause_after(clock.monotonic() - self._turn_began)
        if (store := self.store) is None:
            return []
        if tidies:
            upkeep.tidy(store, {at: begin for at, (begin, _) in cut.sources.items()})
        is_new = bool(store.problem) and not self._told
        self._told = store.problem
        store.reset()
        return [f"subtotals are not kept, so other commands count again: {self._told}"] if is_new else []

    def _positions(self, count: RunningCount) -> Offsets:
        return {at: count.positions.get(at, 0) for at in self._partitions}


def _differences(missed: Sequence[Landmark]) -> Differences:
    named = [Difference("written_again", landmark.problem, landmark.where) for landmark in missed]
    return Differences.of(named, len(named))
