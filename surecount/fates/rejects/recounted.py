"""Find out which events of rejects one recount has counted, by the rules of docs/contracts/journal.md."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.ranges import Ranges
from surecount.engine.fields import reasons
from surecount.fates.rejects.event_ids import stated_ms
from surecount.fates.rejects.event_windows import Counted, EventWindows
from surecount.fates.rejects.reading import Reject
from surecount.history import run_code
from surecount.history.journal.entries import Origin, Recount, offsets
from surecount.history.journal.log import Journal
from surecount.history.versions import ConfigVersion
from surecount.model.config import Pipeline
from surecount.model.config.stored import pipeline_of
from surecount.model.spec import FOREVER, NEVER

BY_LIMITS = (reasons.RECORD_TOO_LARGE, reasons.OUT_OF_MEMORY, reasons.INTERNAL_ERROR)
"""Reasons that do not follow from a record and a configuration alone."""
_UNLIMITED = (FOREVER, FOREVER)


@dataclass(frozen=True)
class Held:
    """The raw topics on the pipeline's own cluster as they are now: their offsets, and their ids by name.

    ``deleted_until`` has the likely and the certain limit of the Kafka timestamps that a partition has lost.
    """

    ranges: Ranges
    ids: Mapping[str, str]
    deleted_until: Mapping[TopicPartition, tuple[int, int]] = field(default_factory=dict)


def windows_of_recount(recount: Recount, present: Pipeline, versions: Sequence[ConfigVersion]) -> EventWindows:
    """Validates records by a recount's rules and code. ``versions`` are those of the aggregate job."""
    stored = pipeline_of(recount.config, recount.zones, present, recount.id)
    return EventWindows(stored, run_code.spec_of_recount(recount, stored.spec(), versions))


class Recounted:
    """What a recount has read, and how it has counted it. ``searched`` are the ranges that hold copies of rejects.

    ``gap`` says why some copies cannot be found any more. It is empty if all can. It ends by the Kafka
    timestamp ``certain_ms``.
    """

    def __init__(
        self, pipeline: Pipeline, journal: Journal, recount: Recount, held: Held, versions: Sequence[ConfigVersion]
    ) -> None:
        self.entry, self._journal, self._pipeline = recount, journal, pipeline
        self._windows = windows_of_recount(recount, pipeline, versions)
        self._left_out = {*recount.replayed, *journal.before(recount.number).void_origins}
        cut, begins = recount.cut, offsets(recount.begins)
        self._read = {at: (begins.get(at, 0), end) for at, end in offsets(cut.read).items()}
        self._clean = offsets(cut.inputs) if cut.raw else {}
        self._others = {name for name, was in cut.topic_ids.items() if held.ids.get(name, was) != was}
        self.searched: dict[TopicPartition, tuple[int, int]] = {}
        self.gap = ""
        self.certain_ms = NEVER
        # Without event ids, only a relay makes copies.
        topics = {topic for topic, _ in self._read if pipeline.source.id_fields or topic in pipeline.copies}
        for at, (begin, end) in self._read.items():
            low, high = held.ranges.get(at, (end, end))
            if begin < end and at[0] in self._others:
                self.gap = f"{at[0]} is another topic than the one that {recount.id} has read"
                self.certain_ms = FOREVER
            elif begin < end and at[0] in topics:
                self.searched[at] = (max(begin, low), min(end, high))
                if (low > begin or high < end) and not (pipeline.is_inline and at[0] == pipeline.topics.replay):
                    self.gap = f"Kafka has deleted records of {at[0]} that {recount.id} has read"
                    _, certain_ms = _UNLIMITED if high < end else held.deleted_until.get(at, _UNLIMITED)
                    self.certain_ms = max(self.certain_ms, certain_ms)

    def has_searched(self, at: TopicPartition, offset: int) -> bool:
        """Whether a position is in the ``searched`` ranges."""
        begin, end = self.searched.get(at, (0, 0))
        return begin <= offset < end

    def takes(self, origin: Origin) -> bool:
        """Whether the recount did not leave out a record that it has read."""
        return origin not in self._left_out

    def had_in_clean(self, origins: Sequence[Origin]) -> bool:
        """Whether the aggregate job had read a record with these origins. Of an event's copies, that one counts."""
        return any(one.offset < self._clean.get(one[1:3], 0) and one.topic not in self._others for one in origins)

    def has_read(self, origin: Origin) -> bool:
        """Whether the recount has read the record at an origin, and a search would not find it there."""
        at = origin.topic, origin.partition
        begin, end = self._read.get(at, (0, 0))
        # A topic on another cluster may have the name of one on this cluster.
        pathway = self._pipeline.ingested_topics.get(origin.topic)
        is_here = origin.topic not in self._others and (pathway is None or pathway.name == origin.pathway)
        return is_here and begin <= origin.offset < end and not self.has_searched(at, origin.offset)

    def windows(self, records: Sequence[Reject]) -> list[list[Counted]]:
        """Where each record counts by the recount's configuration, in its range or not."""
        return self._windows.of(records, [*map(stated_ms, records)])

    def may_hide(self, record: Reject, windows: Sequence[Counted], reach_ms: int) -> bool:
        """Whether the gap may have a copy of a record, which counts in one of its windows."""
        earliest_ms = min([stated_ms(record), *(window.time_ms for window in windows)]) - reach_ms
        if not self.gap or earliest_ms > self.certain_ms:
            return False
        return any(self.is_newest(window) and self._has_taken_in(window) for window in windows)

    def _has_taken_in(self, window: Counted) -> bool:
        """Otherwise the window has only events that the job has counted, and a replay looks for these itself."""
        of_window = (
            one for one in self._journal.recounts if any(s.has(window.aggregate, window.start) for s in one.spans)
        )
        return any(recount.moves is None or recount.moves.taken_in for recount in of_window)

    def is_newest(self, window: Counted) -> bool:
        """Whether the totals of a window are those of this recount."""
        return self._journal.recount_of(window.aggregate, window.start) is self.entry
