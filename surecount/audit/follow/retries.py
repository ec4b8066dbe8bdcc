"""Search the newest ids among those of the month before, and note each retry while Kafka still has its record.

The job finds a copy only within the horizon of its event time, and a step of the audit looks hardly further. ``close``
does search a month, but only for the records that Kafka has by then. This search covers the others.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping, Sequence
from contextlib import closing
from typing import TYPE_CHECKING, NamedTuple

import numpy as np
from confluent_kafka import Message

from surecount._util import clock
from surecount._util.wording import plural
from surecount.audit.books.copy_books import RETRY_MS
from surecount.audit.count.reading import subtotals_of
from surecount.audit.dedup.arrivals import Arrivals
from surecount.audit.dedup.listed import Listed
from surecount.audit.outputs.offsets.matching import are_repeated
from surecount.audit.outputs.offsets.origins import OFFSET_BITS, PathwayPartitions
from surecount.audit.outputs.offsets.version_plans import Plans
from surecount.audit.proofs.adjustments.records import Numbers
from surecount.audit.proofs.copies.raw_ids import RawIds, uncovered
from surecount.audit.proofs.copies.remembered import (
    SEEN,
    InRawIds,
    InSubtotals,
    RememberedIds,
    lost_times,
    reaching_back,
)
from surecount.audit.proofs.copies.retry_notes import Place, Progress, Retry, RetryNotes
from surecount.audit.proofs.copies.screen import read_offsets
from surecount.audit.records.wide_ints import Ints, Mask
from surecount.audit.scratch.spill import Rows, Spill, joined_rows
from surecount.audit.subtotals.choice import size
from surecount.audit.subtotals.count import Inputs, messages_of
from surecount.audit.subtotals.id_set import IdSet
from surecount.audit.subtotals.store import Subtotals
from surecount.audit.subtotals.times import times_of, united
from surecount.cluster.kafka.ranges import Ranges
from surecount.cluster.kafka.reader import offset_of
from surecount.errors import SurecountError
from surecount.history.deletions.retention import first_timestamps
from surecount.history.journal.entries import Origin
from surecount.history.log import KafkaLog, Offsets
from surecount.history.versions import ConfigVersion
from surecount.model.spec import DAY_MS

if TYPE_CHECKING:
    from surecount.model.config import Pipeline

MANY_OFFSETS = 500_000_000
"""A larger input is searched here only if Kafka deletes it early. Otherwise the tasks of ``close`` do that."""
MOST_RECORDS = 100_000
"""One search reads so many records at most, since they are in memory at once. More leave a doubt."""
_OPEN_MS = 62 * DAY_MS
"""A month and its ``close`` take less time than this."""
_NOTES_KEPT_MS = 400 * DAY_MS
_TIMEOUT_S = 120.0
_PAUSE_FACTOR = 100
_LONGEST_PAUSE_S = 6 * 3_600.0
_SCALE = 40
"""That of the spill of ids. Each of its parts opens all files again."""


class _Read(NamedTuple):
    """The origin of a record, and the record unless Kafka has deleted it."""

    origin: Origin
    record: Message | None


class RetrySearch:
    """A search opens the files of a month, so the next one waits a hundred times as long as it has taken."""

    def __init__(self, on_note: Callable[[str], object]) -> None:
        self._on_note = on_note
        self._due = -math.inf
        self._searched: Offsets = {}
        self._told = ""

    def run_if_due(
        self, pipeline: Pipeline, versions: Sequence[ConfigVersion], store: Subtotals, ends: Offsets
    ) -> None:
        """Search up to the offsets ``ends``, up to which deduplication is proven. A failure becomes a note."""
        if ends == self._searched or clock.monotonic() < self._due:
            return
        began = clock.monotonic()
        try:
            with closing(KafkaLog(pipeline.kafka)) as log:
                retries = _Search(pipeline, versions, store, ends, log).run()
        except SurecountError as error:
            if error.message != self._told:
                self._on_note(f"the search for retries has failed, and will be repeated: {error.message}")
            self._told = error.message
        else:
            self._searched, self._told = ends, ""
            if retries:
                self._on_note(
                    f"{plural(retries, 'events count')} twice, as they were sent again with another event time; "
                    "`surecount close` will refuse their period, and name the fix"
                )
        self._due = clock.monotonic() + min(_PAUSE_FACTOR * (clock.monotonic() - began), _LONGEST_PAUSE_S)


class _Search:
    """One search. ``versions`` are those of the job that deduplicates. Its methods raise SurecountError."""

    def __init__(
        self, pipeline: Pipeline, versions: Sequence[ConfigVersion], store: Subtotals, ends: Offsets, log: KafkaLog
    ) -> None:
        self._pipeline = pipeline = pipeline.with_found(topic for topic, _ in ends)
        self._versions = versions
        self._store = store
        self._log = log
        self._notes = RetryNotes(pipeline, store.manifest.folder)
        self._ends = {at: end for at, end in ends.items() if at[0] in pipeline.reading_job.inputs}
        self._clean_ends = {at: end for at, end in ends.items() if at[0] == pipeline.topics.clean}
        self._begins = log.begins([*self._ends, *self._clean_ends])

    def run(self) -> int:
        """Search what the last search has left. Returns the number of retries."""
        # 1. Choose the new offsets. Those that Kafka has kept for two months are left to `close`.
        progress, now_ms = self._notes.progress(), clock.now_ms()
        if any(progress.ends.get(at, 0) > end for at, end in self._ends.items()):
            return 0  # after a restore from an older snapshot, the job first has to come back to where it was
        recent = reaching_back(self._log, self._ends, self._begins, now_ms - _OPEN_MS)
        deletes_early = any(begin < self._begins[at] for at, (begin, _) in recent.items())
        if size(recent) > MANY_OFFSETS and not deletes_early:
            return 0
        new = {at: (max(begin, progress.ends.get(at, 0)), end) for at, (begin, end) in recent.items()}
        skipped = [*progress.skipped]
        if any(begin > progress.ends.get(at, 0) for at, (begin, _) in new.items()):
            skipped.append((min(progress.at_ms, now_ms - _OPEN_MS), now_ms - _OPEN_MS))

        # 2. Note what can no longer be searched, so that `close` does not take this search for evidence there.
        remembered = self._remembered(new)
        deleted = {at: (begin, min(end, self._begins[at])) for at, (begin, end) in new.items()}
        if deleted := {at: (begin, end) for at, (begin, end) in deleted.items() if begin < end}:
            firsts = first_timestamps(self._pipeline.kafka, {at: (self._begins[at], self._ends[at]) for at in deleted})
            next_ms = dict.fromkeys(deleted, now_ms) | firsts
            skipped += lost_times(deleted, remembered.stored(), next_ms)

        # 3. Find the retries, and read their records.
        starts = {at: begin for at, (begin, _) in new.items()}
        since_ms = max(progress.at_ms, now_ms - _OPEN_MS) - RETRY_MS
        earlier = reaching_back(self._log, starts, self._begins, since_ms)
        before, suspects = self._suspects(remembered, new, earlier)
        if len(suspects) > MOST_RECORDS:
            skipped.append((min(progress.at_ms, int(suspects["time"].min())), now_ms))
            suspects = suspects[:MOST_RECORDS]
        records = self._read(suspects, remembered.numbers)
        if self._pipeline.has_ingest and records:
            clean = {at: (progress.ends.get(at, 0), end) for at, end in self._clean_ends.items()}
            if progress.ends and any(begin < self._begins[at] for at, (begin, _) in clean.items()):
                skipped += times_of(suspects["time"])  # nothing tells any more which of them ingest has passed
            records = self._in_clean(records, clean)
            suspects = suspects.compress(np.isin(suspects["origin"], np.array([*records], np.uint64)))
        retries = []
        for first, second in zip(*self._pairs(before, suspects), strict=True):
            places = _place_of(first, remembered.numbers), _place_of(second, remembered.numbers)
            origin, record = records[int(second["origin"])]
            retries.append(Retry(int(second["id"]), int(second["check"]), *places, origin, record))

        self._notes.advance(Progress({**self._ends, **self._clean_ends}, now_ms, united(skipped)), retries)
        self._notes.remove_before(now_ms - _NOTES_KEPT_MS)
        return len(retries)

    def _remembered(self, new: Ranges) -> RememberedIds:
        if self._pipeline.has_ingest:
            kept = {at: (self._begins[at], end) for at, end in self._ends.items()}
            folder = self._store.manifest.folder
            return InRawIds(RawIds(self._pipeline, self._versions, kept, folder, may_store=True))
        in_kafka = {at: (min(max(begin, self._begins[at]), end), end) for at, (begin, end) in new.items()}
        if _lacks(InSubtotals(self._store), in_kafka):
            self._count(in_kafka)  # the store may have been down when the audit has read them
        if _lacks(remembered := InSubtotals(self._store), in_kafka):
            raise SurecountError(self._store.problem or "the subtotals lack the newest records")
        return remembered

    def _count(self, ranges: Ranges) -> None:
        """Store the subtotals that some ranges lack."""
        listed = Listed(self._pipeline, _TIMEOUT_S)
        inputs = Inputs(self._versions, Plans(self._versions), listed)
        with listed.opened(self._versions):
            for gap, file in self._store.around(ranges):
                if file is None and not self._store.problem:
                    for _ in subtotals_of(gap, self._store, inputs, self._log.reader):
                        pass

    def _pairs(self, earlier: Rows, new: Rows) -> tuple[Rows, Rows]:
        source = self._pipeline.source
        remember_ms = source.remember or 0
        # Ingest rejects a record that is older than `remember`. Its event may well be sent again with a right time.
        farthest_ms = remember_ms if self._pipeline.has_ingest else max(remember_ms, RETRY_MS)
        return far_pairs(earlier, new, source.horizon, farthest_ms)

    def _suspects(self, remembered: RememberedIds, new: Ranges, earlier: Ranges) -> tuple[Rows, Rows]:
        """The earlier and the new records of the ids that seem to have a retry."""
        befores, suspects = [np.zeros(0, SEEN)], [np.zeros(0, SEEN)]
        with closing(Spill("id", scale=_SCALE)) as by_id:
            for rows in remembered.within(new):
                by_id.add("new", rows)
            for own in (part["new"] for part in by_id.parts() if part):
                sought = IdSet(np.ascontiguousarray(own["id"]))
                before = joined_rows([np.zeros(0, SEEN), *remembered.with_ids(sought, earlier)])
                ids = self._pairs(before, own)[1]["id"]
                befores.append(before.compress(np.isin(before["id"], ids)))
                # Files may overlap, and then have a record twice.
                suspects.append(np.unique(own.compress(np.isin(own["id"], ids))))
                if sum(map(len, suspects)) > MOST_RECORDS:
                    break
        return joined_rows(befores), joined_rows(suspects)

    def _read(self, rows: Rows, numbers: PathwayPartitions) -> dict[int, _Read]:
        """The records of some rows, by the rows' origins."""
        arrivals, pathways = Arrivals(self._pipeline), self._pipeline.ingested_topics
        records: dict[int, _Read] = {}
        for first in np.unique(rows["origin"] >> np.uint64(OFFSET_BITS) << np.uint64(OFFSET_BITS)).tolist():
            topic, partition = at = numbers.partition(first)
            own = rows["origin"][(first <= rows["origin"]) & (rows["origin"] < first + (1 << OFFSET_BITS))]
            offsets = np.sort(own - np.uint64(first)).astype(np.int64)
            pathway = pathways[topic].name if topic in pathways else numbers.pathway(first)
            for offset in offsets.tolist():
                records[first + offset] = _Read(Origin(pathway, topic, partition, offset), None)
            if len(in_kafka := offsets[offsets >= self._begins[at]]):
                for record in (record for run in read_offsets(self._log, at, in_kafka) for record in run.messages):
                    records[first + offset_of(record)] = _Read(arrivals.origin(record), record)
        return records

    def _in_clean(self, records: Mapping[int, _Read], clean: Ranges) -> dict[int, _Read]:
        """Those of some raw records that ingest has passed, each as its clean record."""
        numbers = Numbers()
        wanted = {numbers.of(read.origin): position for position, read in records.items()}
        passed = {}
        for runs in self._log.scan({at: (max(begin, self._begins[at]), end) for at, (begin, end) in clean.items()}):
            origins = numbers.origins(self._pipeline, runs).tolist()
            for origin, record in zip(origins, messages_of(runs), strict=True):
                if (position := wanted.get(origin)) is not None:
                    passed[position] = records[position]._replace(record=record)
        return passed


def far_pairs(earlier: Rows, new: Rows, horizon_ms: int, farthest_ms: int) -> tuple[Rows, Rows]:
    """A first record for each ``new`` one that repeats its id beyond the horizon, up to ``farthest_ms``. Pure.

    Returns the first records, and the new ones. All rows are of :data:`SEEN`.
    """
    rows = joined_rows([earlier, new])
    shared = np.flatnonzero(are_repeated(np.ascontiguousarray(rows["id"])))
    rows, is_new = rows[shared], shared >= len(earlier)
    order = np.lexsort((rows["time"], is_new, rows["check"], rows["id"]))
    rows, is_new = rows[order], is_new[order]
    is_oldest = np.ones(len(rows), bool)
    is_oldest[1:] = (rows["id"][1:] != rows["id"][:-1]) | (rows["check"][1:] != rows["check"][:-1])
    oldest = np.flatnonzero(is_oldest)[np.cumsum(is_oldest) - 1]
    previous = np.maximum(np.arange(len(rows)) - 1, oldest)

    def are_far(firsts: Ints) -> Mask:
        gaps = np.abs(rows["time"] - rows["time"][firsts])
        return np.array((horizon_ms < gaps) & (gaps <= farthest_ms))

    # Dropped copies may bridge the gap to the oldest record. And that record may be too old, unlike a later one.
    firsts = np.where(are_far(oldest), oldest, previous)
    is_retry = is_new & are_far(firsts)
    return rows[firsts[is_retry]], rows[is_retry]


def _lacks(remembered: RememberedIds, ranges: Ranges) -> bool:
    stored = remembered.stored()
    return any(uncovered(stretch, (part[:2] for part in stored.get(at, ()))) for at, stretch in ranges.items())


def _place_of(row: np.void, numbers: PathwayPartitions) -> Place:
    origin = int(row["origin"])
    return Place(*numbers.partition(origin), origin % (1 << OFFSET_BITS), int(row["time"]))
