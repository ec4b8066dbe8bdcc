"""Look for a period's ids among the records before it, which the audit does not read.

Subtotals of inline deduplication have these ids, and :mod:`.raw_ids` has all others. The search costs at most as much
as the period's own records, unless it finds one. Its answer says how far back it has seen.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import closing
from dataclasses import replace
from functools import cached_property
from typing import TYPE_CHECKING, NamedTuple

import numpy as np

from surecount.audit.books.copy_books import CopyBooks, CopyQuestion
from surecount.audit.outputs.offsets.matching import U64
from surecount.audit.proofs.copies.raw_ids import Collector, RawIds, Stretch, uncovered
from surecount.audit.records.wide_ints import Ints, Mask
from surecount.audit.scratch.spill import Spill, rows_of
from surecount.audit.subtotals.choice import overlap, size
from surecount.audit.subtotals.file_format import File
from surecount.audit.subtotals.id_rows import ACCEPTED, IdRows
from surecount.audit.subtotals.id_set import IdSet
from surecount.audit.subtotals.store import Subtotals
from surecount.cluster.kafka.alignment import Run
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.ranges import Ranges
from surecount.errors import SurecountError
from surecount.history.cuts.consistent_cut import Cut
from surecount.history.deletions.retention import first_timestamps
from surecount.history.dropped import KEPT
from surecount.history.log import KafkaLog, Offsets
from surecount.history.versions import ConfigVersion
from surecount.model.spec import FOREVER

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
    """The records before a ``cut``. Only subtotals tell of deleted ones. Its methods raise SurecountError.

    Give it the records of the cut, with :meth:`seek` inline and with :meth:`take` behind ingest. Then ask
    :meth:`found`, which is needed only inline, and last :meth:`told`.
    """

    def __init__(self, question: CopyQuestion, pipeline: Pipeline, versions: Sequence[ConfigVersion], cut: Cut) -> None:
        self._question = question
        self._pipeline = pipeline
        self._versions = versions
        self._cut = cut
        self._ranges = {at: (0, begin) for at, (begin, _) in cut.sources.items() if begin}
        self._begins = _first_offsets(pipeline, cut)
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
            kept = ids.rows.compress(_are_kept(ids))
            self._seek(kept["id"], kept["time"])

    def take_screened(self, store: Subtotals, kept: Mapping[int, int]) -> None:
        """Add the numbers of kept records, by event time, whose ids tasks have sought in the files of a ``store``."""
        if self._ranges:
            self._screened_in = store
            self._records += sum(count for ms, count in kept.items() if self._question.begin <= ms < self._question.end)

    def reach(self, records: int) -> IdReach:
        """That for a period with so many records. Each partition has the same share of it."""
        most, total = max(records, LEAST_RECORDS), size(self._ranges)
        offsets = self._ranges
        if total > most:
            offsets = {at: (end + (begin - end) * most // total, end) for at, (begin, end) in offsets.items()}
        return IdReach(offsets, self._in_kafka(offsets))

    def take(self, run: Run, ids: U64, times: Ints) -> None:
        """Add the next records of a partition, and store their ids for later periods. 0 is the id of no event."""
        self._collector.take(run, ids)
        if self._ranges:
            self._seek(ids[ids != 0], times[ids != 0])

    def found(self) -> Iterator[tuple[int, IdRows]]:
        """The kept records in subtotals that have an id of the period, each with the version of the job's rules.

        What repeats the ids of recent records, such as a new snapshot of a table, may repeat older ones, too. So after
        the first find, all files are searched.
        """
        store = (self._screened_in or Subtotals.of(self._pipeline, self._question.past)) if self._records else None
        if store is None:
            return
        files = store.files(self._ranges)
        recent = [file for file in files if overlap(self._searched, file.ranges)]
        yield from self._search(store, recent)
        if self._has_found:
            names = {file.name for file in recent}
            yield from self._search(store, [file for file in files if file.name not in names])

    def are_deleted(self, ids: IdRows) -> Mask:
        """Which of some found records Kafka no longer has."""
        return ids.are_in({at: (0, begin) for at, begin in self._begins.items()})

    def told(self, books: CopyBooks) -> CopyBooks:
        """Search the records that no subtotal has. Add to the books what that finds, and how far back all has seen."""
        if not self._pipeline.is_inline:
            self._collector.finish()
        shared_from = self._shared_from() if self._records else FOREVER
        if shared_from < FOREVER and self._in_kafka(self._searched) != self._in_kafka(self._ranges):
            shared_from = 0  # the earlier records may have more
        return replace(books, shared_from=min(shared_from, books.shared_from), seen_from=self._seen_from())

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

    def _search(self, store: Subtotals, files: Sequence[File]) -> Iterator[tuple[int, IdRows]]:
        lost: set[str] = set()
        for ids in self._sought_ids() if files else ():
            sought = IdSet(ids)
            for file in (file for file in files if file.name not in lost):
                try:
                    version, rows = store.with_ids(file, sought)
                except SurecountError:
                    lost.add(file.name)
                    continue
                kept = rows.only(_are_kept(rows) & rows.are_in(self._ranges)) if len(rows.rows) else rows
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
                for ids, first_ms in self._raw_ids.blocks({at: stretch}):
                    both.add("earlier", rows_of(_EARLIER, len(ids), id=ids, first_ms=first_ms))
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


def _are_kept(ids: IdRows) -> Mask:
    return np.array((ids.rows["verdict"] == ACCEPTED) & (ids.rows["fate"] == KEPT))
