"""Find out whether a replay has sent a reject to a raw topic, when Kafka has forgotten the offsets of its group."""

from __future__ import annotations

from functools import cached_property
from itertools import zip_longest

from surecount.cluster.kafka import topics
from surecount.cluster.kafka.patterns import resolved
from surecount.cluster.kafka.ranges import Ranges
from surecount.fates.rejects.open_items import OpenItems, items_in
from surecount.fates.rejects.reading import Reject
from surecount.fates.rejects.replay_notes import ReplayNotes
from surecount.fates.rejects.states import State
from surecount.fates.rejects.table import Selection
from surecount.history.journal.log import Journal
from surecount.history.versions import NO_PAST, History
from surecount.model.config import Pipeline


class EarlierReplays:
    """Asks the journal, and then the raw topics, about the rejects in some ``ranges``. Raises SurecountError."""

    def __init__(self, pipeline: Pipeline, journal: Journal, history: History | None, ranges: Ranges) -> None:
        self._pipeline, self._journal, self._history, self._ranges = pipeline, journal, history, ranges
        self.notes = ReplayNotes(pipeline, journal)

    def have_passed(self, reject: Reject) -> bool | None:
        """None if nothing tells."""
        if self.notes.has_passed(reject):
            return True
        runs = (self._history or {}).get("aggregate", NO_PAST).runs
        if self._pipeline.deduplicates or self._journal.is_hidden or not runs:
            return None
        # The releases up to 0.6.0 wrote no entries, so only the copy in the raw topic could tell of their replays.
        since = [run for run, later in zip_longest(runs, runs[1:]) if not later or later.started_ms > reject.written_ms]
        if any(not run.notes_replays for run in since) and self._has_deleted:
            return None
        # A replay that was killed has no entry either.
        return reject.position in self._replayed

    @cached_property
    def _has_deleted(self) -> bool:
        kept = topics.offsets(self._pipeline.kafka, resolved(self._pipeline).aggregated_topics)
        return any(low for low, _ in kept.values())

    @cached_property
    def _replayed(self) -> set[str]:
        with OpenItems(self._pipeline, self._journal, self._history, ranges=self._ranges).decided(Selection()) as table:
            replayed = items_in(table, f"state = '{State.REPLAYED}'") if table else ()
            return {item.reject.position for item in replayed}
