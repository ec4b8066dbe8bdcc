"""The ids that the audit's store has of a job's input, also after Kafka has deleted their records.

Inline, they are in the subtotals. Behind an ingest job, :mod:`.raw_ids` has them.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import Protocol

import numpy as np

from surecount.audit.dedup.events import ID
from surecount.audit.outputs.offsets.origins import PathwayPartitions
from surecount.audit.proofs.copies.raw_ids import Block, RawIds, Stored, uncovered
from surecount.audit.records.wide_ints import Mask
from surecount.audit.scratch.spill import Rows, rows_of
from surecount.audit.subtotals.choice import in_a_row, overlap
from surecount.audit.subtotals.file_format import File
from surecount.audit.subtotals.id_rows import ACCEPTED, IdRows
from surecount.audit.subtotals.id_set import IdSet
from surecount.audit.subtotals.store import Subtotals
from surecount.audit.subtotals.times import Times, united
from surecount.audit.subtotals.upkeep import foreign_in_gaps
from surecount.audit.subtotals.volumes import Series
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.ranges import Ranges
from surecount.history.dropped import KEPT
from surecount.history.log import KafkaLog, Offsets
from surecount.history.scope import since

SEEN = np.dtype([*ID.descr, ("time", "<i8"), ("origin", "<u8")])
"""A record that may count. ``origin`` is where the job that deduplicates has read it."""

StoredParts = Mapping[TopicPartition, Sequence[Stored]]


class RememberedIds(Protocol):
    """Its methods raise SurecountError. ``numbers`` has the partitions of the rows' origins."""

    numbers: PathwayPartitions

    def stored(self) -> StoredParts:
        """The offsets that it has. Those count too whose ids have expired, since no search needs them."""

    def within(self, ranges: Ranges) -> Iterator[Rows]:
        """The records of some ranges, as rows of :data:`SEEN`."""

    def with_ids(self, ids: IdSet, ranges: Ranges) -> Iterator[Rows]:
        """Those of them that have some ids."""


class InSubtotals:
    """The records that inline deduplication has kept."""

    def __init__(self, store: Subtotals) -> None:
        self.numbers = PathwayPartitions()
        self._store = store
        self._heads = store.heads()
        # After an upgrade of surecount or of the user's code, only the earlier files know the deleted records.
        foreign = foreign_in_gaps(store, in_a_row(self._heads))
        earlier = (head for head in foreign if head.rules in store.rules.earlier_digests)
        self._earlier = [head for head in earlier if not isinstance(head, Series)]

    def stored(self) -> StoredParts:
        """The offsets of the files, and the expired ones."""
        parts = defaultdict(list, {at: [Stored(0, end)] for at, end in self._store.manifest.expired.items()})
        for head in (*self._heads, *self._earlier):
            times = (head.accepted[0][0], head.accepted[-1][1]) if head.accepted else (0, 0)
            for at, (begin, end) in head.ranges.items():
                parts[at].append(Stored(begin, end, *times))
        return parts

    def files(self, ranges: Ranges) -> list[File]:
        """The files that have some of the ranges."""
        return [*self._store.files(ranges), *(file for file in self._earlier if overlap(ranges, file.ranges))]

    def rows_in(self, file: File, ids: IdSet) -> tuple[int, IdRows]:
        """The version of a file's rules, and its rows with some ids."""
        if file.rules in self._store.rules.digests:
            return self._store.with_ids(file, ids)
        with self._store.manifest.opened(file.name) as opened:
            return self._store.rules.earlier_digests[file.rules], opened.with_ids(ids)

    def within(self, ranges: Ranges) -> Iterator[Rows]:
        """The records of some ranges. Files may overlap, and then repeat a record."""
        for file in self.files(ranges):
            with self._store.manifest.opened(file.name) as opened:
                rows = opened.in_part(0, 1)
            yield self._seen(rows, ranges)

    def with_ids(self, ids: IdSet, ranges: Ranges) -> Iterator[Rows]:
        """Those of them that have some ids."""
        for file in self.files(ranges):
            yield self._seen(self.rows_in(file, ids)[1], ranges)

    def _seen(self, ids: IdRows, ranges: Ranges) -> Rows:
        if not len(ids.rows):
            return np.zeros(0, SEEN)
        kept = ids.only(are_kept(ids) & ids.are_in(ranges))
        columns = {name: kept.rows[name] for name in ("id", "check", "time")}
        return rows_of(SEEN, len(kept.rows), origin=kept.positions_in(self.numbers), **columns)


class InRawIds:
    """The valid raw records behind an ingest job. Only the clean topic tells which of them it has passed."""

    def __init__(self, raw_ids: RawIds) -> None:
        self.numbers = PathwayPartitions()
        self._raw_ids = raw_ids

    def stored(self) -> StoredParts:
        """The offsets of the files, and the expired ones."""
        return self._raw_ids.stored()

    def within(self, ranges: Ranges) -> Iterator[Rows]:
        """The records of some ranges. It reads and stores those that only Kafka has."""
        for at, stretch in ranges.items():
            for block in self._raw_ids.blocks({at: stretch}):
                yield self._seen(at, block)

    def with_ids(self, ids: IdSet, ranges: Ranges) -> Iterator[Rows]:
        """Those of them that have some ids."""
        for rows in self.within(ranges):
            yield rows.compress(ids.has(np.ascontiguousarray(rows["id"])))

    def _seen(self, at: TopicPartition, block: Block) -> Rows:
        origins = block.rows["offset"].astype(np.uint64) + np.uint64(self.numbers.first("", *at))
        columns = {name: block.rows[name] for name in ("id", "check", "time")}
        return rows_of(SEEN, len(origins), origin=origins, **columns)


def are_kept(ids: IdRows) -> Mask:
    """Whether each record is valid, and the job has not dropped it."""
    return np.array((ids.rows["verdict"] == ACCEPTED) & (ids.rows["fate"] == KEPT))


def reaching_back(log: KafkaLog, ends: Offsets, begins: Offsets, since_ms: int) -> Ranges:
    """The offsets before ``ends`` that may have a Kafka timestamp from ``since_ms`` on.

    Kafka has the offsets from ``begins`` on. If none of these is older, the deleted ones may be as young, so that
    partition's range begins at 0.
    """
    in_kafka = {at: (min(begins[at], end), end) for at, end in ends.items()}
    recent = since(log, in_kafka, since_ms)
    return {at: (begin if begin > in_kafka[at][0] else 0, end) for at, (begin, end) in recent.items()}


def lost_times(deleted: Ranges, stored: StoredParts, next_ms: Mapping[TopicPartition, int]) -> Times:
    """About the times of those ``deleted`` records whose ids are not ``stored``. Pure.

    Only the known records around them tell these times. ``next_ms`` has the time of the first record after each range.
    """
    intervals = []
    for at, stretch in deleted.items():
        parts = stored.get(at, ())
        for begin, end in uncovered(stretch, ((part.begin, part.end) for part in parts)):
            after_ms = max((part.last_ms for part in parts if part.end <= begin), default=0)
            later = min((part for part in parts if part.begin >= end and part.first_ms), default=None)
            until_ms = next_ms[at] if later is None else min(later.first_ms, next_ms[at])
            intervals.append((after_ms, max(after_ms + 1, until_ms)))
    return united(intervals)
