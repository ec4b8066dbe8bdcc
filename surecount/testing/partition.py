"""Count the records of one partition as if the watermark followed each of them, but in few batches.

The watermark before each record is known once all are decoded. It decides only about records that are late, old, or
far from another one with their id. These are taken at their own watermark, and all others together.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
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
from surecount.engine.windowing import families, window_bounds
from surecount.engine.windowing.window_state import NO_WATERMARK
from surecount.model.config import Pipeline
from surecount.model.spec import Aggregate, Field
from surecount.operate.lifecycle.local_job import END, LocalJob, LocalWindows, Output
from surecount.testing.records import Record, as_batch

_ROW = Field("\0row", "int")
"""A key field that keeps the corrections of records apart. No pipeline has a field of this name."""
_ms = lru_cache(1024)(times.from_rfc3339)


class OnePartition:
    """What a pipeline makes of some records. The attributes are those of :class:`surecount.testing.Outcome`.

    ``stated`` has watermarks in ms, by the number of records before each.
    """

    def __init__(self, pipeline: Pipeline, records: Sequence[Record], stated: Mapping[int, int]) -> None:
        self._source, self._job = pipeline.source, LocalJob(pipeline)
        self.spec = self._job.spec
        with_sets = [family for family in families.of(self.spec.aggregates) if family.with_sets]
        self._with_sets = [aggregate for family in with_sets for aggregate in family.members]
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
        """Count the records that are in time before any window closes, and then the late ones of each watermark."""
        windows = self._job.windows
        is_late = _are_late(self.spec.aggregates, columns, watermarks[columns.rows])
        windows.count(columns.only(~is_late), NO_WATERMARK)
        late = columns.only(is_late)
        results: list[Output] = []
        for watermark in np.unique(watermarks[late.rows]).tolist():
            results += windows.close(watermark)
            self.corrections += self._corrections(late.only(watermarks[late.rows] == watermark), watermark)
        results += windows.close(int(watermarks[-1]))
        self.results = _parsed(results, lambda value: (_ms(value["end"]), value["aggregate"]))

    def _corrections(self, late: Columns, watermark: int) -> Iterator[dict[str, Any]]:
        """Count some late records, and yield the corrections of each. In one batch, the engine would merge them."""
        windows, names = self._job.windows, [*self.spec.by_name]
        rows = np.unique(late.rows).tolist()
        # A distinct count of a correction depends on the records before it. Other measures do not.
        if len(rows) == 1 or _are_late(self._with_sets, late, watermark).any():
            for row in rows:
                corrections = windows.count(late.only(late.rows == row), watermark)
                yield from _parsed(corrections, lambda value: names.index(value["aggregate"]))
            return
        windows.count(late, watermark)  # they may be in time for another aggregate

        # A call takes over a millisecond, and in a file that is not sorted by time, nearly all records are late. So
        # they go at once through a second pipeline, in which each is a key of its own.
        by_row = tuple(replace(aggregate, key=(_ROW, *aggregate.key)) for aggregate in self.spec.aggregates)
        with_rows = replace(late, fields={**late.fields, _ROW.column: pa.array(late.rows)})
        corrections = LocalWindows(replace(self.spec, aggregates=by_row)).count(with_rows, watermark)
        for value in _parsed(corrections, lambda value: (value["key"][_ROW.name], names.index(value["aggregate"]))):
            del value["key"][_ROW.name]
            yield value


def _are_late(aggregates: Iterable[Aggregate], columns: Columns, watermarks: Int64s | int) -> Bools:
    """Return the entries of the records that have a late event for one of some aggregates."""
    is_late = np.zeros(len(columns.rows), bool)
    for aggregate in aggregates:
        ends = window_bounds.ends(aggregate.window, window_bounds.starts(aggregate.window, columns.time_ms))
        is_late |= (ends - 1 <= watermarks) & columns.wanted.get(aggregate.name, True)
    return np.isin(columns.rows, columns.rows[is_late])


def _parsed(outputs: Iterable[Output], order: Callable[[dict[str, Any]], Any]) -> list[dict[str, Any]]:
    """The values of outputs in an order, and then by the start of their windows and by key."""
    values = [(key, json.loads(value)) for key, value in outputs]
    values.sort(key=lambda pair: (order(pair[1]), _ms(pair[1]["start"]), pair[0]))
    return [value for _, value in values]


def _are_spread(ids: Ids, time_ms: Int64s, horizon_ms: int) -> Bools:
    """Return which records have an id whose event times are further apart than the horizon."""
    _, first, numbers = np.unique(np.ascontiguousarray(ids).view("V16").ravel(), return_index=True, return_inverse=True)
    earliest, latest = time_ms[first], time_ms[first]
    np.minimum.at(earliest, numbers, time_ms)
    np.maximum.at(latest, numbers, time_ms)
    are_spread: Bools = (latest - earliest > horizon_ms)[numbers]
    return are_spread
