"""Find the rejects whose own records a recount has counted or filtered. This needs no search for their events."""

from __future__ import annotations

import sys
from collections.abc import Sequence
from itertools import chain

from surecount.cluster.kafka.partition import TopicPartition
from surecount.engine.fields import reasons
from surecount.errors import SurecountError
from surecount.fates.rejects.event_ids import stated_ms
from surecount.fates.rejects.event_windows import EventWindows
from surecount.fates.rejects.origins import as_rejected
from surecount.fates.rejects.reading import Reject, committed_ranges, no_progress, read_messages
from surecount.fates.rejects.recounted import BY_LIMITS, windows_of_recount
from surecount.history.journal.entries import Recount, offsets
from surecount.history.versions import ConfigVersion
from surecount.model.config import Pipeline


class RecountedRecords:
    """What recounts have taken in."""

    def __init__(self, pipeline: Pipeline, versions: Sequence[ConfigVersion]) -> None:
        self._versions = versions
        self._pipeline = pipeline
        self._relays = {one.name: pipeline.relay_topic(one) for one in pipeline.pathways if pipeline.is_relayed(one)}
        self._unread: dict[tuple[str, str], dict[TopicPartition, int] | None] = {}
        self._rules: dict[str, EventWindows] = {}
        self._part: list[Reject] = []
        self._valid: dict[str, set[str]] = {}
        self._filtered: dict[str, set[str]] = {}

    def begin_part(self, part: list[Reject]) -> list[Reject]:
        """Pass on the rejects that are asked about next, so that they can be decoded together."""
        self._part, self._valid, self._filtered = part, {}, {}
        return part

    def has_counted(self, recount: Recount | None, reject: Reject) -> bool:
        """Whether one has read a record that was only too old, or that is valid by its rules."""
        if recount is None or not self._has_read(recount, reject):
            return False
        if reject.reason == reasons.BEYOND_HORIZON:
            return True
        if recount.id not in self._valid:
            self._valid[recount.id] = self._valid_positions(recount)
        return reject.position in self._valid[recount.id]

    def has_filtered(self, recount: Recount | None, reject: Reject) -> bool:
        """Whether one has read a record, and its rules want it in no aggregate."""
        if recount is None or not self._has_read(recount, reject):
            return False
        if recount.id not in self._filtered:
            # A reject that has lost its value would pass for a tombstone, which any filter leaves out.
            rejects = [one for one in self._part if one.reason not in BY_LIMITS and not one.header("size")]
            try:
                rows = self._rules_of(recount).filtered(rejects, [*map(stated_ms, rejects)])
            except SurecountError:
                rows = set()
            self._filtered[recount.id] = {rejects[row].position for row in rows}
        return reject.position in self._filtered[recount.id]

    def _rules_of(self, recount: Recount) -> EventWindows:
        if recount.id not in self._rules:
            self._rules[recount.id] = windows_of_recount(recount, self._pipeline, self._versions)
        return self._rules[recount.id]

    def _valid_positions(self, recount: Recount) -> set[str]:
        """The part's rejects that count by a recount's rules. It is empty if these cannot be applied here."""
        left_out = {*recount.replayed}
        rejects = [one for one in self._part if one.reason not in BY_LIMITS and one.stated_origin not in left_out]
        try:
            windows = self._rules_of(recount).of(rejects, [*map(stated_ms, rejects)])
        except SurecountError:
            return set()
        return {reject.position for reject, counted in zip(rejects, windows, strict=True) if counted}

    def _has_read(self, recount: Recount, reject: Reject) -> bool:
        pathway, topic, partition, offset = reject.stated_origin
        if (relay := self._relays.get(pathway)) is None or topic == self._pipeline.topics.clean:
            at = topic, partition
            return offsets(recount.begins).get(at, 0) <= offset < offsets(recount.cut.read).get(at, 0)
        if (recount.id, relay) not in self._unread:
            self._unread[recount.id, relay] = self._first_unread(recount, relay)
        unread = self._unread[recount.id, relay]
        return unread is not None and offset < unread.get((topic, partition), sys.maxsize)

    def _first_unread(self, recount: Recount, relay: str) -> dict[TopicPartition, int] | None:
        """The lowest raw offsets among the copies after a recount's cut. None if Kafka has deleted some of these."""
        cut, kept, firsts = (
            offsets(recount.cut.read),
            committed_ranges(self._pipeline, relay),
            dict[TopicPartition, int](),
        )
        if any(low > cut.get(at, 0) for at, (low, _) in kept.items()):
            return None
        after = {at: (cut.get(at, 0), end) for at, (_, end) in kept.items()}
        for message in chain.from_iterable(read_messages(self._pipeline.kafka, after, no_progress)):
            _, topic, partition, offset = as_rejected(self._pipeline, message).stated_origin
            firsts[topic, partition] = min(offset, firsts.get((topic, partition), offset))
        return firsts
