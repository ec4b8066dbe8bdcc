"""Collect the accepted records of a reading, and answer a :class:`~surecount.audit.books.copy_books.CopyQuestion`.

1. :meth:`CopyCheck.take` adds a row for each accepted record to the spill that the proof of deduplication has by id.
2. :meth:`CopyCheck.compare` gets each part of that spill, with the records that deduplication has kept.
3. :meth:`CopyCheck.books` reads a few records again, to describe them.

With inline deduplication, it gets only the records that :mod:`.screen` leaves in doubt.

All records are compared by the present rules, so that an upgrade between two copies makes no difference.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass, field, replace
from functools import cached_property, partial
from typing import TYPE_CHECKING

import numpy as np

from surecount.audit.books.copy_books import Cases, CopyBooks, CopyQuestion
from surecount.audit.books.report import Flow
from surecount.audit.dedup.arrivals import Arrivals, offsets_of
from surecount.audit.dedup.events import CLEAN, EVENTS, NOWHERE
from surecount.audit.outputs.offsets.matching import U64, are_repeated
from surecount.audit.outputs.offsets.origins import OFFSET_BITS, Origins, PathwayPartitions
from surecount.audit.proofs.adjustments.records import Numbers, judge, within
from surecount.audit.proofs.copies import examples
from surecount.audit.proofs.copies.contributions import contributions
from surecount.audit.proofs.copies.pairs import ACCEPTED, UNREADABLE, Pairs, Recounted, SharedIds
from surecount.audit.proofs.copies.retry_notes import Place, Retry, runs_of
from surecount.audit.records.judged import Judged
from surecount.audit.records.plans import AggregatePlan
from surecount.audit.records.truth import Truth
from surecount.audit.records.wide_ints import Ints, Mask
from surecount.audit.records.windows import windows_of
from surecount.audit.scratch.spill import Rows, Spill, rows_of
from surecount.cluster.kafka.alignment import Run
from surecount.cluster.kafka.reader import DeletedError
from surecount.history import run_code
from surecount.history.cuts.consistent_cut import Cut
from surecount.history.deletions.retention import trimmed
from surecount.history.earlier_ids import is_of_earlier_release
from surecount.history.journal.entries import Origin, Recount, offsets
from surecount.history.journal.log import Journal
from surecount.history.log import KafkaLog
from surecount.history.versions import ConfigVersion
from surecount.model.spec import FOREVER

if TYPE_CHECKING:
    from surecount.model.config import Pipeline

_TABLE = "accepted"
_EXAMPLES = 3
_MOST_TO_VOID = 10_000
"""So many origins fit into one entry of the journal."""
_NO_ORIGIN = (1 << 64) - 1
"""That of a record which only its stored id tells of."""


@dataclass
class _Found:
    """A number of pairs, and the positions of the first ones."""

    count: int = 0
    positions: list[tuple[int, int]] = field(default_factory=list)

    def add(self, records: Rows, pairs: Pairs) -> None:
        self.count += len(pairs.rows)
        own = records["position"][pairs.rows]
        counting = records["position"][pairs.counting]
        firsts = np.argsort(own)[:_EXAMPLES]
        self.positions += zip(own[firsts].tolist(), counting[firsts].tolist(), strict=True)
        self.positions = sorted(self.positions)[:_EXAMPLES]


class CopyCheck:
    """One reading of the job that deduplicates, which had these ``versions``. Its methods raise SurecountError.

    ``origins`` has the partitions of the origins that it is given.
    """

    def __init__(
        self,
        question: CopyQuestion,
        pipeline: Pipeline,
        versions: Sequence[ConfigVersion],
        journal: Journal,
        by_id: Spill,
        origins: PathwayPartitions,
    ) -> None:
        self._question = question
        self._pipeline = pipeline
        self._versions = versions
        self.journal = journal
        self._origins = origins
        self._by_id = by_id
        self._id_texts = pipeline.spec().id_texts
        # An earlier release may have dropped records for their empty id.
        self._truth = Truth(pipeline, spec=replace(pipeline.spec(), takes_empty_ids=True))
        self.plans = [plan for plan in self._truth.plans if plan.name in question.aggregates]
        self._arrivals = Arrivals(pipeline)
        self.has_present_rules = [run_code.spec_of(version) == self._truth.spec for version in versions]
        self._numbers = PathwayPartitions()
        self.dropped = 0
        self._counted_twice = _Found()
        self._to_void: list[Origin] = []
        self._has_deleted = False
        self._beyond_void = 0
        self._noted: dict[int, Retry] = {}
        """By position, the deleted retries that count."""
        self._other_values = _Found()
        self._other_window = _Found()
        self._sent_again = 0
        self._shared_from = FOREVER
        self._recount_from = FOREVER
        self._firsts_from = FOREVER

    def take(self, version: int, runs: Sequence[Run], judged: Judged, ids: Rows, origins: Origins) -> None:
        """Add records, with the verdicts of the version that has read them."""
        present = judged if self.has_present_rules[version] else self._judged(runs)
        rows = self._rows(version, runs, present, ids, origins, judged.times)
        self._by_id.add(_TABLE, rows.compress(judged.accepted))

    def take_known(self, version: int, runs: Sequence[Run], events: Rows) -> None:
        """Add accepted records, of which ``events`` has the ids, origins and times."""
        self._by_id.add(_TABLE, self._rows(version, runs, self._judged(runs), events, events["origin"], events["time"]))

    def take_deleted(self, events: Rows, numbers: PathwayPartitions) -> None:
        """Add kept records that Kafka has deleted, and whose events have a later record. ``numbers`` has origins."""
        origins = events["origin"].tolist()
        positions = [self._first(*numbers.partition(origin)) + origin % (1 << OFFSET_BITS) for origin in origins]
        known = {name: events[name] for name in ("id", "check", "time")}
        self._by_id.add(_TABLE, _unreadable(positions, timestamp=events["time"], **known))

    def take_clean(self, events: Rows) -> None:
        """Add the clean records of raw ones that Kafka has deleted. Unless they were relayed, origins are positions."""
        origins = events["origin"].tolist()
        positions = [self._first(*self._origins.partition(origin)) + origin % (1 << OFFSET_BITS) for origin in origins]
        known = {name: events[name] for name in ("id", "check", "time", "origin")}
        is_asked = self._are_asked(np.ascontiguousarray(events["time"]))
        self._by_id.add(_TABLE, _unreadable(positions, timestamp=events["time"], is_asked=is_asked, **known))

    def take_retries(self, retries: Sequence[Retry], void: U64) -> None:
        """Add deleted retries from the continuous audit's notes, after all parts. ``void`` ids are left out."""
        taken = {one.origin for entry in self.journal.voids for one in entry.taken}
        void_ids = {*void.tolist()}
        retries = [retry for retry in retries if retry.origin not in taken and retry.id not in void_ids]
        by_position = {self._position(retry.second): retry for retry in retries}
        firsts = {self._position(retry.first): retry for retry in retries}
        rows = [
            *((at, retry, retry.first) for at, retry in firsts.items() if at not in by_position),
            *((at, retry, retry.second) for at, retry in by_position.items()),
        ]
        if not rows:
            return
        times = np.array([place.time for _, _, place in rows], np.int64)
        records = _unreadable(
            [position for position, _, _ in rows],
            id=[retry.id for _, retry, _ in rows],
            check=[retry.check for _, retry, _ in rows],
            time=times,
            is_asked=self._are_asked(times),
        )
        # Only the record that came later is noted, so that one has to go, whichever has the later event time.
        records["timestamp"] = np.where(np.isin(records["position"], np.array([*by_position], np.uint64)), times, 0)
        # A recount may have read both since, and taken one out.
        shared = SharedIds(records, np.ones(len(records), bool), self._recounts())
        pairs = shared.counted_twice(self._truth.spec.horizon_ms, FOREVER)
        pairs = pairs.only(shared.records["timestamp"][pairs.rows] > 0)
        positions = shared.records["position"][pairs.rows].tolist()
        self._noted = {position: by_position[position] for position in positions}
        # Behind an ingest job, the clean topic may have shown them already.
        known = {*self._to_void}
        is_new = np.array([by_position[position].origin not in known for position in positions], bool)
        self._counted_twice.add(shared.records, shared.first_of_each_id(pairs.only(is_new)))
        for retry in self._noted.values():
            self._has_deleted = True
            if retry.record is None:
                self._beyond_void += 1
            else:
                self._to_void.append(retry.origin)

    def _position(self, place: Place) -> int:
        return self._first(place.topic, place.partition) + place.offset

    def _are_asked(self, times: Ints) -> Mask:
        """Whether each event time is in a window in question."""
        is_asked = np.zeros(len(times), bool)
        for plan in self.plans:
            starts = windows_of(plan).start_of(times)
            is_asked |= (self._question.begin <= starts) & (starts < self._question.end)
        return is_asked

    def _rows(
        self, version: int, runs: Sequence[Run], present: Judged, ids: Rows, origins: Origins, times: Ints
    ) -> Rows:
        found = contributions(present, self.plans, self._question)
        positions = [offsets_of(run).view(np.uint64) + np.uint64(self._first(*run.topic_partition)) for run in runs]
        return rows_of(
            ACCEPTED,
            len(origins),
            id=ids["id"],
            check=ids["check"],
            origin=origins,
            position=np.concatenate(positions),
            time=times,
            timestamp=self._arrivals.timestamps(runs),
            is_valid=present.accepted & self._have_ids(version, present),
            **found._asdict(),
        )

    def compare(self, part: Mapping[str, Rows], events: Rows | None, void: U64) -> None:
        """Compare the records of a part of the spill. ``events`` says which were kept; ``void`` ids are left out."""
        records = part.get(_TABLE, np.zeros(0, ACCEPTED))
        records = records.compress(are_repeated(np.ascontiguousarray(records["id"])) & ~np.isin(records["id"], void))
        # A void may have taken out a retry alone, and left its id.
        records = records.compress(
            ~np.isin(records["origin" if self._pipeline.has_ingest else "position"], self._taken)
        )
        # A stored id may be of a record that the clean topic has shown.
        is_stored = records["origin"] == _NO_ORIGIN
        records = records.compress(~(is_stored & np.isin(records["position"], records["position"][~is_stored])))
        if not len(records):
            return
        events = np.zeros(0, EVENTS) if events is None else events
        is_kept = _are_kept(records["origin"], events["origin"][events["found"] == CLEAN])
        is_kept |= records["origin"] == _NO_ORIGIN
        shared = SharedIds(records, is_kept, self._recounts())
        self._note_counted_twice(shared)
        dropped = shared.dropped()
        has_other_values = shared.differ_in("values", dropped)
        self.dropped += len(dropped.rows)
        self._other_values.add(shared.records, dropped.only(has_other_values))
        # A recount is the cure for an id that counts twice. The copy that it takes out is in another window, of course.
        is_taken_out = shared.are_taken_out(dropped)
        # In a backlog, the job itself may drop a copy that it would have counted live. That is what the recount does.
        is_far = shared.are_far_apart(dropped, self._truth.spec.horizon_ms)
        timestamps = shared.records["timestamp"]
        is_first = is_far & (timestamps[dropped.rows] < timestamps[dropped.counting])
        is_sent_again = is_far & ~is_first & ~has_other_values
        if self._pipeline.has_ingest:  # a first record only seems dropped if its clean one was skipped
            self._shared_from = int(timestamps[dropped.rows[is_first]].min(initial=self._shared_from))
        self._sent_again += int((is_sent_again & shared.records["is_asked"][dropped.rows]).sum())
        # A record of a wrong clock is rejected as too old. Its event is then sent again, in another window, of course.
        is_sent_again |= self._are_too_old(shared.records["origin"][dropped.rows], events)
        has_other_window = shared.differ_in("windows", dropped) & ~is_taken_out & ~is_sent_again
        self._other_window.add(shared.records, dropped.only(has_other_window & ~has_other_values))
        firsts = shared.records["timestamp"][dropped.counting[is_taken_out]]
        self._firsts_from = int(firsts.min(initial=self._firsts_from))

    def _are_too_old(self, origins: Origins, events: Rows) -> Mask:
        """Whether each of some valid records was rejected for its age. Behind an ingest job, ``events`` lacks these."""
        if self._pipeline.has_ingest:
            return ~np.isin(origins, events["origin"])
        return np.isin(origins, events["origin"][events["found"] == NOWHERE])

    def _note_counted_twice(self, shared: SharedIds) -> None:
        horizon_ms, remember_ms = self._truth.spec.horizon_ms, self._pipeline.source.remember or 0
        pairs = shared.counted_twice(horizon_ms, remember_ms)
        origins, times = shared.records["origin"], shared.records["time"]
        is_stored = origins == _NO_ORIGIN
        if self._pipeline.has_ingest:
            # Nothing tells what ingest did with a record of a stored id. It drops a near copy, and rejects an old one.
            gaps = np.abs(times[pairs.rows] - times[pairs.counting])
            is_sure = ~(is_stored[pairs.rows] | is_stored[pairs.counting])
            pairs = pairs.only(is_sure | ((horizon_ms < gaps) & (gaps <= remember_ms)))
        self._counted_twice.add(shared.records, shared.first_of_each_id(pairs))
        is_deleted = shared.records["values"] == UNREADABLE
        self._has_deleted |= bool((is_deleted[pairs.rows] | is_deleted[pairs.counting]).any())
        repeats = np.where(is_stored[pairs.rows], pairs.counting, pairs.rows)
        for origin in origins[repeats[~is_stored[repeats]]][: max(0, _MOST_TO_VOID - len(self._to_void))].tolist():
            offset = origin % (1 << OFFSET_BITS)
            self._to_void.append(Origin(self._origins.pathway(origin), *self._origins.partition(origin), offset))
        # A recount must have the window of the copy. It reads the records from one horizon before its range on.
        copies_from = shared.records["time"][pairs.rows].min(initial=FOREVER)
        firsts_from = (shared.records["timestamp"][pairs.counting] + horizon_ms).min(initial=FOREVER)
        self._recount_from = min(self._recount_from, int(copies_from), int(firsts_from))

    def books(self, cut: Cut, flow: Flow, timeout_s: float) -> CopyBooks:
        """The answer for a cut, whose records have the accounts of ``flow``."""
        lost = {topic for topic, _ in trimmed(cut.sources) - cut.skipped} - {self._pipeline.topics.replay}
        with closing(KafkaLog(self._pipeline.kafka, timeout_s=timeout_s)) as log:
            cases = [self._cases(found, log) for found in (self._counted_twice, self._other_values, self._other_window)]
        counted_twice, other_values, other_window = cases
        is_complete = not (lost or flow.outputs_deleted)
        return CopyBooks(
            self.dropped, counted_twice, other_values, other_window, is_complete,
            recount_from=self._recount_from, firsts_from=self._firsts_from, sent_again=self._sent_again,
            shared_from=self._shared_from, to_void=tuple(dict.fromkeys(self._to_void))[:_MOST_TO_VOID],
            has_deleted=self._has_deleted, beyond_void=self._beyond_void,
        )  # fmt: skip

    @cached_property
    def _taken(self) -> U64:
        """The records that voids have taken out: behind an ingest job their origins, and else their positions."""
        taken = [one for entry in self.journal.voids if entry.origins for one in entry.taken]
        if self._pipeline.has_ingest:
            return np.array([self._origins.first(*one.origin[:3]) + one.origin.offset for one in taken], np.uint64)
        return np.array([self._first(*one.position[:2]) + one.position[2] for one in taken], np.uint64)

    def _have_ids(self, version: int, present: Judged) -> Mask:
        if not (self._id_texts and self._versions[version].has_earlier_ids):
            return np.ones(len(present.times), bool)
        return np.array([*map(any, zip(*(present.columns[field] for field in self._id_texts), strict=True))], bool)

    def _first(self, topic: str, partition: int) -> int:
        return self._numbers.first("", topic, partition)

    def _judged(self, runs: Sequence[Run]) -> Judged:
        return self._arrivals.judge(self._truth, runs, [message for run in runs for message in run.messages])[1]

    def _recounts(self) -> list[Recounted]:
        return [
            Recounted(
                partial(self._has_read, entry),
                [partial(self._decides, entry, plan) for plan in self.plans],
                is_of_earlier_release(entry, self._versions),
            )
            for entry in self.journal.recounts
        ]

    def _has_read(self, entry: Recount, positions: U64) -> Mask:
        begins = offsets(entry.begins)
        ends = offsets(entry.cut.read)
        partitions = [(topic, partition) for _, topic, partition in self._numbers.names]
        firsts = np.array([self._first(*at) + begins.get(at, 0) for at in partitions], np.uint64)
        afters = np.array([self._first(*at) + ends.get(at, 0) for at in partitions], np.uint64)
        numbers = positions >> np.uint64(OFFSET_BITS)
        return np.array((firsts[numbers] <= positions) & (positions < afters[numbers]))

    def _decides(self, entry: Recount, plan: AggregatePlan, times: Ints) -> Mask:
        """Whether a recount has counted the windows of some event times. A later one overrides it."""
        return within(entry.spans)(plan.name, windows_of(plan).start_of(times))

    def _cases(self, found: _Found, log: KafkaLog) -> Cases:
        pairs = ((self._shown(own, log), self._shown(counting, log)) for own, counting in found.positions)
        return Cases(found.count, tuple(examples.example(*pair) for pair in pairs))

    def _shown(self, position: int, log: KafkaLog) -> examples.Shown:
        topic, partition = self._numbers.partition(position)
        offset = position % (1 << OFFSET_BITS)
        judged = None
        with suppress(DeletedError):
            if runs := [*log.read({(topic, partition): (offset, offset + 1)})]:
                judged = self._judged(runs)
        if position in self._noted and (runs := runs_of([self._noted[position]])):
            numbers = Numbers()
            origins = numbers.origins(self._pipeline, runs)
            judged = judge(self._truth, numbers, runs, origins, self._pipeline.topics.clean).judged
        return examples.shown(f"{topic}:{partition}:{offset}", judged, self._truth.spec.event_id, self.plans)


def _unreadable(positions: Sequence[int], **columns: object) -> Rows:
    """The rows of records that have counted, and that Kafka has deleted."""
    unknown: dict[str, object] = {"values": UNREADABLE, "windows": UNREADABLE, "origin": _NO_ORIGIN, "is_valid": True}
    return rows_of(ACCEPTED, len(positions), position=positions, **(unknown | columns))


def _are_kept(origins: Origins, clean: Origins) -> Mask:
    """A replay repeats the origin of its reject. So many records of an origin are kept as there are clean ones."""
    clean = np.sort(clean)
    order = np.argsort(origins, kind="stable")
    origins = origins[order]
    ranks = np.arange(len(origins)) - np.searchsorted(origins, origins)
    is_kept = np.zeros(len(origins), bool)
    is_kept[order] = ranks < np.searchsorted(clean, origins, "right") - np.searchsorted(clean, origins)
    return is_kept
