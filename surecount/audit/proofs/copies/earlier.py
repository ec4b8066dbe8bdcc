"""Look for a period's ids among the records before it, which the audit does not read.

Subtotals of inline deduplication have these ids, and :mod:`.raw_ids` has all others. The search reaches back a month,
and at least as many records as the period has. If it finds one, it goes on. Its answer says how far back it has seen.

Those of the period's own records that Kafka has deleted were searched by the continuous audit, which has left notes.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import closing, suppress
from dataclasses import replace
from functools import cached_property
from typing import TYPE_CHECKING, NamedTuple

import numpy as np

from surecount.audit.books.copy_books import RETRY_MS, CopyBooks, CopyQuestion
from surecount.audit.books.report import Flow
from surecount.audit.outputs.offsets.matching import U64
from surecount.audit.proofs.copies.check import CopyCheck
from surecount.audit.proofs.copies.raw_ids import Collector, RawIds, Stretch, uncovered
from surecount.audit.proofs.copies.remembered import InRawIds, InSubtotals, are_kept, lost_times, reaching_back
from surecount.audit.proofs.copies.retry_notes import Progress, Refused, RetryNotes
from surecount.audit.records.wide_ints import Ints, Mask
from surecount.audit.scratch.spill import Rows, Spill, rows_of
from surecount.audit.subtotals.choice import overlap, size
from surecount.audit.subtotals.file_format import File
from surecount.audit.subtotals.id_rows import IdRows
from surecount.audit.subtotals.id_set import IdSet
from surecount.audit.subtotals.store import Subtotals
from surecount.audit.subtotals.times import meets, united
from surecount.cluster.kafka.alignment import Run
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.ranges import Ranges
from surecount.errors import SurecountError
from surecount.history.cuts.consistent_cut import Cut
from surecount.history.deletions.retention import first_timestamps
from surecount.history.log import KafkaLog, Offsets
from surecount.history.versions import ConfigVersion
from surecount.model.spec import FOREVER, NEVER

if TYPE_CHECKING:
    from surecount.model.config import Pipeline

LEAST_RECORDS = 10_000_000
"""So many earlier records are searched, even for a small period."""
_ID = np.dtype([("id", "<u8")])
_EARLIER = np.dtype([("id", "<u8"), ("first_ms", "<i8")])
_SCALE = 80
"""That of the spill of ids. Each of its parts opens all files again."""


class IdReach(NamedTuple):
    """The ``offsets`` before a cut in which its ids are sought, and those of them that are still ``in_kafka``."""

    offsets: Ranges
    in_kafka: Ranges


NO_REACH = IdReach({}, {})


class EarlierRecords:
    """The records before a ``cut``. Only the store tells of deleted ones. Its methods raise SurecountError.

    Give it the records of the cut, with :meth:`seek` inline and with :meth:`take` behind ingest. Then ask
    :meth:`found` inline, or call :meth:`add_clean_to` and :meth:`add_deleted_to` behind ingest. Last, ask for the
    :meth:`books`.
    """

    def __init__(self, question: CopyQuestion, pipeline: Pipeline, versions: Sequence[ConfigVersion], cut: Cut) -> None:
        self._question = question
        self._pipeline = pipeline
        self._versions = versions
        self._cut = cut
        self._ranges = {at: (0, begin) for at, (begin, _) in cut.sources.items() if begin}
        self._begins = _first_offsets(pipeline, cut)
        self._month_ms: int = question.begin - RETRY_MS - pipeline.source.max_ahead
        """The search has to reach back to this Kafka timestamp."""
        self._sought = Spill("id", scale=_SCALE)
        self._sought_in_memory: list[U64] = []
        self._records = 0
        self._in_subtotals: defaultdict[TopicPartition, list[Stretch]] = defaultdict(list)
        self._has_found = False
        self._screened_in: Subtotals | None = None

    def close(self) -> None:
        """Delete the temporary file."""
        self._sought.close()

    def seek(self, ids: IdRows) -> None:
        """Add the records of a subtotal."""
        if self._ranges:
            kept = ids.rows.compress(are_kept(ids))
            self._seek(kept["id"], kept["time"])

    def take_screened(self, store: Subtotals, kept: Mapping[int, int]) -> None:
        """Add the numbers of kept records, by event time, whose ids tasks have sought in the files of a ``store``."""
        if self._ranges:
            self._screened_in = store
            self._records += sum(count for ms, count in kept.items() if self._question.begin <= ms < self._question.end)

    def reach(self, records: int) -> IdReach:
        """That for a period with so many records. Each partition has the same share of it, or its whole month."""
        most, total = max(records, LEAST_RECORDS), size(self._ranges)
        offsets = self._ranges
        if total > most:
            shares = {at: end + (begin - end) * most // total for at, (begin, end) in offsets.items()}
            offsets = {at: (min(shares[at], begin), end) for at, (begin, end) in self._month.items()}
        return IdReach(offsets, self._in_kafka(offsets))

    def take(self, run: Run, ids: Rows, times: Ints) -> None:
        """Add the next records of a partition, and store their ids for later periods. 0 is the id of no event."""
        self._collector.take(run, ids, times)
        if self._ranges:
            is_event = ids["id"] != 0
            self._seek(ids["id"][is_event], times[is_event])

    def found(self) -> Iterator[tuple[int, IdRows]]:
        """The kept records in subtotals that have an id of the period, each with the version of the job's rules.

        What repeats the ids of recent records, such as a new snapshot of a table, may repeat older ones, too. So after
        the first find, all files are searched.
        """
        if not self._records or (store := self._subtotals) is None:
            return
        files = store.files(self._ranges)
        recent = [file for file in files if overlap(self._searched, file.ranges)]
        yield from self._search(store, recent)
        if self._has_found:
            names = {file.name for file in recent}
            yield from self._search(store, [file for file in files if file.name not in names])

    def are_deleted(self, ids: IdRows) -> Mask:
        """Which of some found records Kafka no longer has."""
        return ids.are_in(self._deleted)

    def add_clean_to(self, check: CopyCheck, events: Rows) -> None:
        """Give a check some clean records whose raw ones Kafka has deleted, and seek their ids, too."""
        events = events.compress(events["time"] != NEVER)  # no rules accept these any more
        check.take_clean(events)
        self._seek(events["id"], events["time"])

    def add_deleted_to(self, check: CopyCheck) -> None:
        """Give a check the deleted raw records that have an id of the period."""
        deleted = {at: (begin, self._begins[at]) for at, (begin, _) in self._searched.items() if at in self._deleted}
        remembered = InRawIds(self._raw_ids)
        for ids in self._sought_ids() if deleted else ():
            for rows in remembered.with_ids(IdSet(ids), deleted):
                check.take_deleted(rows, remembered.numbers)

    def books(self, check: CopyCheck, void: U64, flow: Flow, timeout_s: float) -> CopyBooks:
        """The books of a check, with what only the store knows, and with how far back all searches have seen."""
        question, store = self._question, self._question.past.store
        notes = None if store is None else RetryNotes(self._pipeline, store)
        # 1. Add the retries that Kafka has deleted.
        if notes is not None and self._deleted:
            noted = notes.retries(question.begin, question.end)
            deleted = [retry for retry in noted if retry.second.offset < self._begins.get(retry.second[:2], 0)]
            check.take_retries(deleted, void)
        books = check.books(self._cut, flow, timeout_s)
        if notes is not None and books.to_void:
            with suppress(SurecountError):  # the refusal holds without it, and `void` says what it lacks
                notes.refuse(Refused(books.to_void, len(check.journal.entries)), {at[0] for at in self._cut.sources})

        # 2. Search the records that no subtotal has.
        if not self._pipeline.is_inline:
            self._collector.finish()
        shared_from = self._shared_from() if self._records else FOREVER
        if shared_from < FOREVER and self._in_kafka(self._searched) != self._in_kafka(self._ranges):
            shared_from = 0  # the earlier records may have more
        books = replace(books, shared_from=min(shared_from, books.shared_from), seen_from=self._seen_from())
        return self._with_unseen(books, notes.progress() if notes else Progress({})) if self._deleted else books

    def _with_unseen(self, books: CopyBooks, progress: Progress) -> CopyBooks:
        """Add the times of the deleted records that are unknown, or were not searched."""
        in_kafka = {at: (self._begins[at], self._cut.sources[at][1]) for at in self._deleted}
        next_ms = dict.fromkeys(self._deleted, self._cut.at_ms) | first_timestamps(self._pipeline.kafka, in_kafka)
        remembered = self._subtotals if self._pipeline.is_inline else InRawIds(self._raw_ids)
        lost = lost_times(self._deleted, remembered.stored() if remembered else {}, next_ms)
        question = self._question
        if self._pipeline.has_ingest and meets(lost, self._month_ms, question.end):
            # The clean topic often lasts longer than the raw ones. A longer reading of it makes up for the lost ids.
            has_skipped, clean_lost_ms = self._of_clean()
            if has_skipped:
                books = replace(books, shared_from=min(books.shared_from, self._month_ms))
            else:
                lost = tuple((begin, min(end, clean_lost_ms)) for begin, end in lost if begin < clean_lost_ms)
        behind = [at for at in self._deleted if progress.ends.get(at, 0) < self._begins[at]]
        unsearched = united([*progress.skipped, *((min(progress.at_ms, next_ms[at]), next_ms[at]) for at in behind)])

        # The stored ids reach further back than Kafka does. Behind an ingest job, only near ones are taken for copies.
        limits = [question.begin - RETRY_MS, *(end for begin, end in lost if begin < question.end)]
        limits += [end for begin, end in unsearched if begin < question.end and question.begin < end]
        if self._pipeline.has_ingest:
            limits.append(question.end - (self._pipeline.source.remember or 0))
        seen_from = max(0, min(max(limits), books.seen_from or FOREVER))
        return replace(books, seen_from=seen_from, lost=lost, unsearched=unsearched)

    def _of_clean(self) -> tuple[bool, int]:
        """Whether the cut skips clean records of the month before, and up to when Kafka has deleted such records."""
        clean = {at: ends for at, ends in self._cut.outputs.items() if at[0] == self._pipeline.topics.clean}
        with closing(KafkaLog(self._pipeline.kafka)) as log:
            begins = log.begins(clean)
            month = reaching_back(log, {at: begin for at, (begin, _) in clean.items()}, begins, self._month_ms)
        has_skipped = any(max(begin, begins[at]) < end for at, (begin, end) in month.items())
        trimmed = {at: (begins[at], clean[at][1]) for at, (begin, _) in month.items() if begin < begins[at]}
        next_ms = dict.fromkeys(trimmed, self._cut.at_ms) | first_timestamps(self._pipeline.kafka, trimmed)
        return has_skipped, max(next_ms.values(), default=NEVER)

    def _seek(self, ids: U64, times: Ints) -> None:
        asked = ids[(self._question.begin <= times) & (times < self._question.end)]
        self._sought.add("ids", rows_of(_ID, len(asked), id=asked))
        self._records += len(asked)

    def _sought_ids(self) -> Iterable[U64]:
        """All ids of the period, some at a time."""
        parts = (part["ids"]["id"] for part in self._sought.parts() if part)
        if self._sought.has_file:
            return parts
        self._sought_in_memory += parts  # a spill gives these only once
        return self._sought_in_memory

    @property
    def _searched(self) -> Ranges:
        """The offsets that are searched. They end where the cut begins."""
        return self._ranges if self._has_found or not self._records else self.reach(self._records).offsets

    def _in_kafka(self, ranges: Ranges) -> Ranges:
        return {at: (max(begin, self._begins[at]), end) for at, (begin, end) in ranges.items()}

    def _search(self, store: InSubtotals, files: Sequence[File]) -> Iterator[tuple[int, IdRows]]:
        lost: set[str] = set()
        for ids in self._sought_ids() if files else ():
            sought = IdSet(ids)
            for file in (file for file in files if file.name not in lost):
                try:
                    version, rows = store.rows_in(file, sought)
                except SurecountError:
                    lost.add(file.name)
                    continue
                kept = rows.only(are_kept(rows) & rows.are_in(self._ranges)) if len(rows.rows) else rows
                if len(kept.rows):
                    self._has_found = True
                    yield version, kept
        for file in (file for file in files if file.name not in lost):
            for at, stretch in file.ranges.items():
                self._in_subtotals[at].append(stretch)

    def _shared_from(self) -> int:
        """A Kafka timestamp from which on the topics have all such records that share an id with the period."""
        searched = self._in_kafka(self._searched)
        rest = [(at, part) for at, whole in searched.items() for part in uncovered(whole, self._in_subtotals[at])]
        if not rest:
            return FOREVER
        shared_from = FOREVER
        with closing(Spill("id", scale=_SCALE // 8)) as both:
            for ids in self._sought_ids():
                both.add("ids", rows_of(_ID, len(ids), id=ids))
            for at, stretch in rest:
                for rows, first_ms in self._raw_ids.blocks({at: stretch}):
                    both.add("earlier", rows_of(_EARLIER, len(rows), id=rows["id"], first_ms=first_ms))
            for part in both.parts():
                if "ids" in part and "earlier" in part:
                    is_shared = np.isin(part["earlier"]["id"], part["ids"]["id"])
                    shared_from = int(part["earlier"]["first_ms"][is_shared].min(initial=shared_from))
        return shared_from

    def _seen_from(self) -> int | None:
        """None if no raw record was left out, by this search or by Kafka."""
        searched, replay = self._in_kafka(self._searched), self._pipeline.topics.replay
        seen = {at: (searched.get(at, ends)[0], ends[1]) for at, ends in self._cut.sources.items() if at[0] != replay}
        if not (shortened := {at: (begin, end) for at, (begin, end) in seen.items() if begin}):
            return None
        firsts = first_timestamps(self._pipeline.kafka, shortened)
        return min(self._cut.at_ms, max([0, *firsts.values()])) if firsts else self._cut.at_ms

    @cached_property
    def _month(self) -> Ranges:
        """The offsets before the cut that may have events of the month before the period."""
        ends = {at: end for at, (_, end) in self._ranges.items()}
        with closing(KafkaLog(self._pipeline.kafka)) as log:
            return reaching_back(log, ends, self._begins, self._month_ms)

    @cached_property
    def _deleted(self) -> Ranges:
        """The offsets that Kafka has deleted."""
        return {at: (0, begin) for at, begin in self._begins.items() if begin}

    @cached_property
    def _subtotals(self) -> InSubtotals | None:
        store = self._screened_in or Subtotals.of(self._pipeline, self._question.past)
        return None if store is None else InSubtotals(store)

    @cached_property
    def _raw_ids(self) -> RawIds:
        question = self._question
        kept = {at: (self._begins[at], end) for at, (_, end) in self._cut.sources.items()}
        return RawIds(self._pipeline, self._versions, kept, question.past.store, may_store=question.may_store)

    @cached_property
    def _collector(self) -> Collector:
        return Collector(self._raw_ids, self._cut.sources)


def _first_offsets(pipeline: Pipeline, cut: Cut) -> Offsets:
    """Where Kafka's partitions begin, but not after the cut does."""
    begins = {at: begin for at, (begin, _) in cut.sources.items()}
    if skipped := [at for at in begins if at in cut.skipped]:
        with closing(KafkaLog(pipeline.kafka)) as log:
            begins |= {at: min(begin, begins[at]) for at, begin in log.begins(skipped).items()}
    return begins
