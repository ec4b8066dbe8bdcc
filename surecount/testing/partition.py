"""Count the records of one partition as if the watermark followed each of them, but in few batches.

The watermark before each record is known once all are decoded. It decides only about records that are late, old, or
far from another one with their id. These are taken at their own watermark, and all others together.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from functools import lru_cache
from itertools import pairwise
from typing import Any

import numpy as np
import pyarrow as pa

from surecount.engine.decoding.columns import Bools, Columns, Int64s
from surecount.engine.decoding.decode import Rejected
from surecount.engine.dedup.id_log import Ids
from surecount.engine.fields import times
from surecount.engine.fields.reasons import BEYOND_HORIZON
from surecount.engine.state.page_tree import NEVER
from surecount.engine.windowing import families, window_bounds
from surecount.engine.windowing.window_state import NO_WATERMARK
from surecount.model.config import Pipeline
from surecount.model.spec import Aggregate, Field
from surecount.operate.lifecycle.local_job import END, LocalJob, LocalWindows, Output
from surecount.testing.records import Record, as_batch

_ROW = Field("\0row", "int")
"""A key field that keeps the corrections of records apart. No pipeline has a field of this name."""
_ms = lru_cache(1024)(times.from_rfc3339)
_Correction = tuple[int, str, dict[str, Any]]
"""The row of a late record, and the key and the value of one of its corrections."""


class OnePartition:
    """What a pipeline makes of some records. The attributes are those of :class:`surecount.testing.Outcome`.

    ``stated`` has watermarks in ms, by the number of records before each.
    """

    def __init__(self, pipeline: Pipeline, records: Sequence[Record], stated: Mapping[int, int]) -> None:
        self._source, self._job = pipeline.source, LocalJob(pipeline)
        self.spec = self._job.spec
        self.accepted: list[int] = []
        self.rejected: list[Rejected] = []
        self.duplicates: list[int] = []
        self.filtered: dict[str, list[int]] = {}
        self.results: list[dict[str, Any]] = []
        self.corrections: list[dict[str, Any]] = []
        if not records:
            return
        batch = as_batch(records, self.spec, pipeline.first_topic)
        columns, self.rejected = self._job.decode(batch)
        watermarks = self._watermarks(columns, batch.kafka_ms, stated)
        if pipeline.deduplicates and len(columns.rows):
            columns = self._deduplicated(columns, watermarks)
        self._note_wanted(columns.of_records())
        self._count(columns, watermarks)

    def _watermarks(self, columns: Columns, kafka_ms: Int64s, stated: Mapping[int, int]) -> Int64s:
        """Return the watermark before each record, and the one after the last."""
        watermarks = np.full(len(kafka_ms) + 1, NO_WATERMARK)
        for number, ms in stated.items():
            watermarks[number] = min(max(ms, NO_WATERMARK), END)
        # No event time moves the watermark past its Kafka timestamp. Duplicates move it, too.
        rows, time_ms = columns.timed()
        clamped_ms = np.where(times.are_times(kafka_ms[rows]), np.minimum(time_ms, kafka_ms[rows]), time_ms)
        np.maximum.at(watermarks, rows + 1, clamped_ms - self._source.out_of_orderness)
        return np.maximum.accumulate(watermarks)

    def _deduplicated(self, columns: Columns, watermarks: Int64s) -> Columns:
        """Note the duplicates and the records that are too old, and return the others."""
        rows, ids, time_ms = self._job.arrivals(columns)
        at, horizon_ms = watermarks[rows], self._source.horizon
        needs_own = (time_ms + horizon_ms < at) | _are_spread(ids, time_ms, horizon_ms)
        # A batch has the watermark of its first record.
        candidates = np.append(0, np.flatnonzero(needs_own))
        firsts = candidates[np.unique(at[candidates], return_index=True)[1]].tolist()
        is_duplicate, is_too_old = np.zeros((2, len(rows)), bool)
        for first, end in pairwise([*firsts, len(rows)]):
            admitted = self._job.admit(ids[first:end], time_ms[first:end], int(at[first]))
            is_duplicate[first:end], is_too_old[first:end] = admitted.duplicate, admitted.too_old
        self.duplicates = rows[is_duplicate].tolist()
        detail = "older than the horizon of deduplication"
        self.rejected += [Rejected(row, BEYOND_HORIZON, detail) for row in rows[is_too_old].tolist()]
        self.rejected.sort(key=lambda reject: reject.row)
        return columns.only(~np.isin(columns.rows, rows[is_duplicate | is_too_old]))

    def _note_wanted(self, records: Columns) -> None:
        self.accepted = sorted(records.rows.tolist())
        for name in self.spec.by_name:
            unwanted = records.rows[~records.wanted[name]].tolist() if name in records.wanted else []
            if rows := [*records.filtered_rows.tolist(), *unwanted]:
                self.filtered[name] = sorted(rows)

    def _count(self, columns: Columns, watermarks: Int64s) -> None:
        """Count all events that are in time before any window closes. Each late record has its own corrections."""
        in_time, late = {}, {}
        for aggregate in self.spec.aggregates:
            ends = window_bounds.ends(aggregate.window, window_bounds.starts(aggregate.window, columns.time_ms))
            is_late = ends - 1 <= watermarks[columns.rows]
            is_wanted = columns.wanted.get(aggregate.name, True)
            in_time[aggregate.name], late[aggregate.name] = is_wanted & ~is_late, is_wanted & is_late
        windows = self._job.windows
        windows.count(replace(columns, wanted=in_time), NO_WATERMARK)

        # A distinct count of a correction depends on the records before it. Other measures do not.
        with_sets = [one for family in families.of(self.spec.aggregates) if family.with_sets for one in family.members]
        others = [aggregate for aggregate in self.spec.aggregates if aggregate not in with_sets]
        corrections = self._corrections_at_once(_wanted_by(others, columns, late), watermarks)
        results: list[Output] = []
        for row, entries in _by_record(_wanted_by(with_sets, columns, late)):
            watermark = int(watermarks[row])
            results += windows.close(watermark)
            corrections += [(row, key, json.loads(value)) for key, value in windows.count(entries, watermark)]
        results += windows.close(int(watermarks[-1]))

        names = [*self.spec.by_name]
        corrections.sort(key=lambda one: (one[0], names.index(one[2]["aggregate"]), _ms(one[2]["start"]), one[1]))
        self.corrections = [value for _, _, value in corrections]
        parsed = [(key, json.loads(value)) for key, value in results]
        parsed.sort(key=lambda one: (_ms(one[1]["end"]), one[1]["aggregate"], _ms(one[1]["start"]), one[0]))
        self.results = [value for _, value in parsed]

    def _corrections_at_once(self, late: Columns, watermarks: Int64s) -> list[_Correction]:
        """Correct closed windows by late events at one watermark, and then give each correction its own."""
        if not len(late.rows):
            return []
        by_row = tuple(replace(aggregate, key=(_ROW, *aggregate.key)) for aggregate in self.spec.aggregates)
        late = replace(late, fields={**late.fields, _ROW.column: pa.array(late.rows)})
        corrections = []
        for key, text in LocalWindows(replace(self.spec, aggregates=by_row)).count(late, END):
            value = json.loads(text)
            row = value["key"].pop(_ROW.name)
            value["late_by_ms"] = min(int(watermarks[row]) + 1, NEVER - 1) - _ms(value["end"])
            corrections.append((row, key, value))
        return corrections


def _wanted_by(aggregates: Sequence[Aggregate], columns: Columns, wanted: Mapping[str, Bools]) -> Columns:
    """Return the entries that some aggregates want, for these alone."""
    names = {aggregate.name for aggregate in aggregates}
    masks = {name: mask & (name in names) for name, mask in wanted.items()}
    return replace(columns, wanted=masks).only(np.logical_or.reduce([*masks.values()]))


def _are_spread(ids: Ids, time_ms: Int64s, horizon_ms: int) -> Bools:
    """Return which records have an id whose event times are further apart than the horizon."""
    _, first, numbers = np.unique(np.ascontiguousarray(ids).view("V16").ravel(), return_index=True, return_inverse=True)
    earliest, latest = time_ms[first], time_ms[first]
    np.minimum.at(earliest, numbers, time_ms)
    np.maximum.at(latest, numbers, time_ms)
    are_spread: Bools = (latest - earliest > horizon_ms)[numbers]
    return are_spread


def _by_record(columns: Columns) -> Iterable[tuple[int, Columns]]:
    """Yield the row and the entries of each accepted record, in order."""
    order = np.argsort(columns.rows, kind="stable")
    rows, firsts = np.unique(columns.rows[order], return_index=True)
    for row, entries in zip(rows.tolist(), np.split(order, firsts[1:]), strict=False):
        indices = pa.array(entries)
        fields = {name: column.take(indices) for name, column in columns.fields.items()}
        wanted = {name: mask[entries] for name, mask in columns.wanted.items()}
        own = replace(columns, rows=columns.rows[entries], time_ms=columns.time_ms[entries])
        yield row, replace(own, fields=fields, wanted=wanted)
