"""What some input records of a job should have become, and how two such counts add up. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import lru_cache
from typing import NamedTuple

import numpy as np
import pyarrow as pa

from surecount.audit.measures import KINDS, Columns, Measure, ints
from surecount.audit.outputs.rejects import Reject
from surecount.audit.records.plans import AggregatePlan
from surecount.audit.records.wide_ints import Ints, Mask
from surecount.audit.subtotals import id_rows, spool_numbers, timeline
from surecount.audit.subtotals.id_rows import IdRows
from surecount.audit.subtotals.spool_numbers import SpoolNumbers
from surecount.audit.subtotals.timeline import Timeline
from surecount.audit.subtotals.times import Times, united
from surecount.cluster.kafka.ranges import Ranges
from surecount.history.dropped import DUPLICATE

_START = "start"
_COUNT = "count"
_KEY = "key"
_NUMBER = "number"
_SHORT_OFFSET_BYTES = 1 << 30


class Rows(NamedTuple):
    """Records or outputs of one aggregate: window starts in ms, the key fields, numbers of records, and measures."""

    starts: Ints
    keys: Sequence[pa.Array]
    counts: Ints
    measures: Sequence[Columns]

    def only(self, chosen: Mask) -> Rows:
        """The chosen rows."""
        if chosen.all():
            return self
        wanted = pa.array(chosen)
        keys = [key.filter(wanted) for key in self.keys]
        measures = [
            {name: one.filter(wanted) if isinstance(one, pa.Array) else one[chosen] for name, one in columns.items()}
            for columns in self.measures
        ]
        return Rows(self.starts[chosen], keys, self.counts[chosen], measures)


@dataclass(frozen=True)
class Subtotal:
    """The count of some records that the job has read with one ``version`` of its configuration.

    - ``records``: their number, by topic
    - ``windows``, ``filtered``: for each aggregate of the version, its rows, and how much it filters
    - ``more_events``: the events that a transform has made beyond the first of each record
    - ``rejects``: what the rejects topic must have, each with the Kafka timestamp of its record
    - ``times``: those of the events that count, or may have
    - ``uncounted``: the number of filtered and invalid records. ``accepted``: the times of all others, also of copies
    - ``newest_ms``: the latest event time or Kafka timestamp
    - ``has_untimed``: whether a record has an invalid Kafka timestamp, so that Kafka's time index lacks it
    - ``spooled``: the numbers of the records that spools have sent, unless an ingest job has copied them
    - ``timeline``: their numbers by time and account. None if nobody needs it, and in the files of release 0.5.0

    With inline deduplication:

    - ``ids``: a row for each record
    - ``duplicates``: the number of records that the job has listed as copies
    - ``forgotten``, ``forgotten_ms``: the number of those whose part of the list is deleted, and their latest time
    """

    version: int
    records: Counter[str]
    windows: Sequence[Rows]
    filtered: Sequence[int]
    more_events: int
    rejects: Sequence[tuple[Reject, int]]
    times: Times
    accepted: Times
    uncounted: int
    newest_ms: int
    has_untimed: bool
    spooled: SpoolNumbers
    ids: IdRows | None
    duplicates: int
    forgotten: int
    forgotten_ms: int
    timeline: Timeline | None = None


def added(subtotals: Sequence[Subtotal], plans: Sequence[AggregatePlan]) -> Subtotal:
    """Add up one or more subtotals of a version with these aggregates."""
    ids = [one.ids for one in subtotals if one.ids is not None]
    return Subtotal(
        version=subtotals[0].version,
        records=sum((one.records for one in subtotals), Counter()),
        windows=[merged_rows([one.windows[plan.number] for one in subtotals], plan) for plan in plans],
        filtered=[sum(one.filtered[plan.number] for one in subtotals) for plan in plans],
        more_events=sum(one.more_events for one in subtotals),
        rejects=[reject for one in subtotals for reject in one.rejects],
        times=united(interval for one in subtotals for interval in one.times),
        accepted=united(interval for one in subtotals for interval in one.accepted),
        uncounted=sum(one.uncounted for one in subtotals),
        newest_ms=max(one.newest_ms for one in subtotals),
        has_untimed=any(one.has_untimed for one in subtotals),
        spooled=spool_numbers.joined(one.spooled for one in subtotals),
        ids=id_rows.joined(ids) if ids else None,
        duplicates=sum(one.duplicates for one in subtotals),
        forgotten=sum(one.forgotten for one in subtotals),
        forgotten_ms=max(one.forgotten_ms for one in subtotals),
        timeline=timeline.joined([one.timeline for one in subtotals]),
    )


def within(subtotal: Subtotal, ranges: Ranges) -> Subtotal:
    """Leave out the rejects and the ids before some ranges. Windows and filtered records have no offsets, and stay."""
    rejects = [pair for pair in subtotal.rejects if pair[0].offset >= ranges[pair[0][:2]][0]]
    if subtotal.ids is None:
        return replace(subtotal, rejects=rejects)
    ids = subtotal.ids.only(subtotal.ids.are_in(ranges))
    duplicates = (ids.rows["fate"] == DUPLICATE) & (ids.rows["verdict"] == id_rows.ACCEPTED)
    return replace(subtotal, rejects=rejects, ids=ids, duplicates=int(duplicates.sum()))


@lru_cache(maxsize=1024)
def own_measures(plan: AggregatePlan) -> list[Measure]:
    """The measures of an aggregate as one version has it."""
    return [KINDS[one.kind](one.field) for one in plan.measures]


def table_of(rows: Rows) -> pa.Table:
    """Rows as a table with the columns ``start``, ``count``, ``key0`` …, and those of measures, such as ``1:best``."""
    columns = {_START: rows.starts, _COUNT: rows.counts}
    columns |= {f"{_KEY}{index}": key for index, key in enumerate(rows.keys)}
    for index, of_measure in enumerate(rows.measures):
        columns |= {f"{index}:{name}": column for name, column in of_measure.items()}
    return pa.table(columns)


def rows_in(table: pa.Table, plan: AggregatePlan) -> Rows:
    """The rows in such a table."""
    measures: list[dict[str, object]] = [{} for _ in plan.measures]
    for full_name in table.column_names:
        index, _, name = full_name.partition(":")
        if name:
            column = table[full_name].combine_chunks()
            measures[int(index)][name] = ints(column) if column.type == pa.int64() else column
    keys = [table[f"{_KEY}{index}"].combine_chunks() for index in range(len(plan.keys))]
    return Rows(ints(table[_START]), keys, ints(table[_COUNT]), measures)


def merged_rows(several: Sequence[Rows], plan: AggregatePlan) -> Rows:
    """One row for each window, key and distinct value, in this order."""
    tables = [table_of(rows) for rows in several if len(rows.starts)]
    if not tables:
        return several[0]
    table = pa.concat_tables(tables, promote_options="default")
    merges = {_COUNT: "sum"} | _merges(table, plan)
    values = [name for name in table.column_names if ":" in name and name not in merges]
    groups = [*_window_columns(plan), *values]
    grouped = _with_short_offsets(table, groups).group_by(groups, use_threads=False).aggregate([*merges.items()])
    columns = {name: grouped[name].cast(table[name].type) for name in groups}
    columns |= {name: grouped[f"{name}_{merge}"] for name, merge in merges.items()}
    return _tidy_rows(pa.table(columns).sort_by([(name, "ascending") for name in groups]), plan)


def with_totals_once(rows: Rows, plan: AggregatePlan) -> Rows:
    """Let the first row of each window and key have all its measures, but for distinct values.

    The rows of its other values then take much less room. They keep their numbers of records.
    """
    table = table_of(rows)
    merges = _merges(table, plan)
    if not (merges and len(table) and any(measure.needs_sets for measure in own_measures(plan))):
        return rows
    groups = _window_columns(plan)
    numbered = table.append_column(_NUMBER, pa.array(np.arange(len(table))))
    grouped = numbered.group_by(groups, use_threads=False).aggregate([*merges.items(), (_NUMBER, "min")])
    sources = np.full(len(table), -1)
    sources[ints(grouped[f"{_NUMBER}_min"])] = np.arange(len(grouped))
    chosen = pa.array(sources, mask=sources < 0)
    columns = {name: table[name] for name in table.column_names}
    columns |= {name: grouped[f"{name}_{merge}"].take(chosen) for name, merge in merges.items()}
    return _tidy_rows(pa.table(columns), plan)


def _window_columns(plan: AggregatePlan) -> list[str]:
    return [_START, *(f"{_KEY}{index}" for index in range(len(plan.keys)))]


def _merges(table: pa.Table, plan: AggregatePlan) -> dict[str, str]:
    """Arrow's function for each column of a measure, except for distinct values."""
    measures = own_measures(plan)
    merges = {}
    for full_name in table.column_names:
        index, _, name = full_name.partition(":")
        if name and not measures[int(index)].needs_sets:
            merges[full_name] = measures[int(index)].merge(name)
    return merges


def _tidy_rows(table: pa.Table, plan: AggregatePlan) -> Rows:
    rows = rows_in(table, plan)
    pairs = zip(own_measures(plan), rows.measures, strict=True)
    return rows._replace(measures=[its if one.needs_sets else one.tidy(its) for one, its in pairs])


def _with_short_offsets(table: pa.Table, groups: Sequence[str]) -> pa.Table:
    """Arrow groups three times as fast if no column of the groups has offsets of 64 bits."""
    for name in groups:
        if table[name].type == pa.large_binary() and table.nbytes < _SHORT_OFFSET_BYTES:
            table = table.set_column(table.column_names.index(name), name, table[name].cast(pa.binary()))
    return table


def single_records(starts: Ints, keys: Sequence[pa.Array], measures: Sequence[Columns]) -> Rows:
    """Rows of one record each."""
    return Rows(starts, keys, np.ones(len(starts), np.int64), measures)
