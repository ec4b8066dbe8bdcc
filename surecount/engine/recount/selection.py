"""Choose what a recount counts of a batch's accepted records: not what is void, and only the windows of its spans."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from surecount.engine.decoding.arrivals import Arrived
from surecount.engine.decoding.columns import Bools, Columns, Int64s
from surecount.engine.dedup import ids
from surecount.engine.fields.arrow_columns import to_mask
from surecount.engine.fields.reasons import RECORD_TOO_LARGE, RejectedError
from surecount.engine.recount import origins
from surecount.engine.recount.candidates import CLEAN, WITNESS, Candidates, encode_events
from surecount.engine.recount.offset_sets import OffsetSet
from surecount.engine.recount.origins import HashSet
from surecount.engine.recount.task import COUNTED, REPLAYED, VOID, Task, encode_tally, tally_bucket
from surecount.engine.windowing import combine, value_hashes, window_bounds
from surecount.engine.windowing.value_hashes import Hashes
from surecount.model.headers import SIZE_HEADER, WITHHELD_HEADER
from surecount.model.spec import Aggregate, Spec

_STEP = np.uint64(0xD1B54A32D192ED03)
"""Added before each part of a digest, so that a value counts with its place."""


def counted_by(spec: Spec, task: Task) -> Spec:
    """Return the spec with only the aggregates that have a span."""
    names = {name for name, _, _ in task.spans}
    return replace(spec, aggregates=tuple(one for one in spec.aggregates if one.name in names))


class Selection:
    """Makes the pieces of a batch. ``spec`` is the whole pipeline's, by which the records were judged."""

    def __init__(self, spec: Spec, task: Task, *, is_inline: bool = False) -> None:
        self._too_large = pa.array([SIZE_HEADER] if is_inline else [SIZE_HEADER, WITHHELD_HEADER])
        self._uncounted = None if task.uncounted is None else OffsetSet(task.uncounted)
        self._spec, self._task = counted_by(spec, task), task
        self._combine = combine.Combiner(spec, self._spec.by_name)
        self._void_ids = HashSet.of_ids(task.void_ids, len(spec.event_id))
        self._void_origins, self._replayed = HashSet.of_origins(task.void_origins), HashSet.of_origins(task.replayed)
        self._users: dict[str, list[str]] = {}
        for aggregate in self._spec.aggregates:
            for field in (*aggregate.key, *aggregate.measured):
                self._users.setdefault(field.column, []).append(aggregate.name)

    def partials(self, columns: Columns, arrived: Arrived) -> Iterator[tuple[int, bytes]]:
        """Combine records that have no duplicates, by bucket of the key."""
        records, tally = columns.of_records(), dict[str, int]()
        rows = records.rows
        if self._void_origins or self._replayed:
            is_kept, tally = self._are_kept(arrived, rows, None)
            rows = rows[is_kept]
        yield from self._combine(self._events(columns, arrived, rows)).items()
        yield tally_bucket(self._spec), encode_tally(tally | {COUNTED: len(rows)})

    def candidates(self, columns: Columns, arrived: Arrived, role: int, buckets: int) -> Iterator[tuple[int, bytes]]:
        """Encode records for deduplication, by bucket of the id. Raises RejectedError where ingest would."""
        if not len(columns.rows):
            return
        if pc.any(pc.is_in(arrived.headers.keys, self._too_large)).as_py():
            raise RejectedError(RECORD_TOO_LARGE, "ingest cannot copy it")
        records = columns.of_records()
        fields = [records.fields[field.column] for field in self._spec.event_id]
        identities = ids.of_fields(fields) if fields else _hashes(arrived, records.rows)
        is_kept, tally = self._are_kept(arrived, records.rows, identities)
        roles = np.full(len(arrived.offset), role)
        if self._uncounted is not None:
            roles[~self._uncounted.has(arrived.read_at())] = CLEAN
        bucket_of = ids.buckets_of(identities, buckets) if buckets > 1 else 0
        for bucket in range(buckets):
            if len(chosen := np.flatnonzero(is_kept & (bucket_of == bucket))):
                rows, of_rows = records.rows[chosen], identities.take(chosen, axis=0)
                yield bucket, self._candidates(columns, arrived, roles, rows, of_rows).encode()
        if role != WITNESS:
            yield tally_bucket(self._spec), encode_tally(tally)

    def _candidates(
        self, columns: Columns, arrived: Arrived, roles: Int64s, rows: Int64s, of_rows: Hashes
    ) -> Candidates:
        events = self._events(columns, arrived, rows[:0] if roles[0] == WITNESS else rows)
        # A record's events are added up, since their order may depend on the batch.
        digests = np.zeros(len(rows), np.uint64)
        np.add.at(digests, events.rows, self._digests(events))
        table = [*of_rows.view(np.int64).T, digests.view(np.int64)]
        if self._task.ranks_copies:
            ranks = (roles, arrived.kafka_ms, arrived.topic_number, arrived.partition, arrived.offset)
            table += [column[rows] for column in ranks]
        return Candidates(np.stack(table, axis=1), arrived.read_topics, encode_events(events))

    def _are_kept(self, arrived: Arrived, rows: Int64s, identities: Hashes | None) -> tuple[Bools, dict[str, int]]:
        """Return which records are neither void nor replayed, and the numbers of those."""
        is_void = np.zeros(len(rows), bool) if identities is None else self._void_ids.has(identities)
        is_replayed = np.zeros(len(rows), bool)
        if self._void_origins or self._replayed:
            of_origins = _hashes(arrived, rows)
            is_replayed = self._replayed.has(of_origins)
            is_void = (is_void | self._void_origins.has(of_origins)) & ~is_replayed
        return ~(is_void | is_replayed), {VOID: int(is_void.sum()), REPLAYED: int(is_replayed.sum())}

    def _events(self, columns: Columns, arrived: Arrived, rows: Int64s) -> Columns:
        """Return the events of these records that count in a span. Their ``rows`` are indexes into ``rows``."""
        numbers = np.full(len(arrived.offset), -1)
        numbers[rows] = np.arange(len(rows))
        fields = {name: columns.fields[name] for name in self._users}
        events = Columns(numbers[columns.rows], columns.time_ms, fields, columns.wanted)
        if len(rows) < len(arrived.offset) and (events.rows < 0).any():
            events = events.only(events.rows >= 0)
        wanted = {one.name: self._in_spans(one, events) for one in self._spec.aggregates}
        is_wanted = np.logical_or.reduce([np.zeros(len(events.rows), bool), *wanted.values()])
        events = replace(events, wanted=wanted)
        return events if is_wanted.all() else events.only(is_wanted)

    def _in_spans(self, aggregate: Aggregate, events: Columns) -> Bools:
        starts, found = window_bounds.starts(aggregate.window, events.time_ms), np.zeros(len(events.rows), bool)
        for name, begin, end in self._task.spans:
            if name == aggregate.name:
                found |= (begin <= starts) & (starts < end)
        return found & events.wanted.get(aggregate.name, True)

    def _digests(self, events: Columns) -> np.ndarray:
        """Hash what is counted of each event: its time, who wants it, and the fields that these use."""
        if not len(events.rows):
            return np.empty(0, np.uint64)
        every = np.arange(len(events.rows))
        wanted_by = np.zeros((len(every), 2), np.uint64)
        for mask in events.wanted.values():
            wanted_by[:, 1] = wanted_by[:, 1] * _STEP + mask
        hashes = value_hashes.of_pairs(wanted_by, pa.array(events.time_ms), every)
        for name, users in self._users.items():
            column = events.fields[name]
            is_used = np.logical_or.reduce([to_mask(column.is_valid()) & events.wanted[user] for user in users])
            hashes[:, 0] += _STEP
            if is_used.all():
                hashes = value_hashes.of_pairs(hashes, column, every)
            elif len(used := np.flatnonzero(is_used)):
                hashes[used] = value_hashes.of_pairs(hashes[used], column, used)
        return hashes[:, 0]


def _hashes(arrived: Arrived, rows: Int64s) -> Hashes:
    return origins.hashes(
        arrived.read_topics, arrived.topic_number[rows], arrived.partition[rows], arrived.offset[rows]
    )
