"""The numbers of some records by time, pathway and account. The books of a range are made of them. Pure.

A timeline is a table. The time of a row is the latest start of a window that has its records, among all aggregates. So
it tells their window in each aggregate.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from functools import reduce

import numpy as np
import pyarrow as pa

from surecount.audit.dedup.listed import COPY, FORGOTTEN
from surecount.audit.records.judged import Judged
from surecount.audit.records.wide_ints import Ints, Mask
from surecount.audit.records.windows import Windows

type Timeline = pa.Table

VERSION = 1
KEPT = "kept"
FILTERED = "filtered"
REJECTED = "rejected as "
"""With a reason, and with KEPT, FILTERED, COPY and FORGOTTEN, these are the accounts of records. Each is in one."""
MORE_EVENTS = "more events"

_SCHEMA = pa.schema({"time": pa.int64(), "pathway": pa.string(), "account": pa.string(), "number": pa.int64()})
EMPTY = pa.Table.from_batches([], _SCHEMA)  # empty_table() would import pandas


def filtered_in(aggregate: int) -> str:
    """The account of the events that the aggregate with this number filters."""
    return f"filtered in {aggregate}"


def finest_starts(windows: Sequence[Windows], times: Ints) -> Ints:
    """For each time, the latest start among the windows that have it."""
    starts: Ints = reduce(np.maximum, (one.start_of(times) for one in dict.fromkeys(windows)))
    return starts


def timeline_of(judged: Judged, times: Ints, pathways: dict[str, Mask], windows: Sequence[Windows]) -> Timeline:
    """The timeline of some records with these ``times``. ``pathways`` says which records each pathway has."""
    rows = _Rows(pathways)

    # 1. The account of each record.
    starts = finest_starts(windows, times)
    is_kept = judged.accepted
    is_taken_out = np.zeros(len(times), bool)
    by_reason: dict[str, list[int]] = {}
    for record, reason in judged.rejected.items():
        by_reason.setdefault(reason, []).append(record)
        is_taken_out[record] = True
    for reason, records in by_reason.items():
        account = reason if reason in (COPY, FORGOTTEN) else REJECTED + reason
        rows.add(account, np.array(records), starts[records])
    for account, chosen in ((KEPT, is_kept), (FILTERED, ~is_kept & ~is_taken_out)):
        rows.add(account, np.flatnonzero(chosen), starts[chosen])

    # 2. The events of a transform have their own times. The newest one of a record stands for that record.
    of_events = np.arange(len(times))
    if judged.events is not None:
        of_events = judged.of_events
        starts = finest_starts(windows, np.where(judged.events.accepted, judged.events.times, times[of_events]))
        is_earlier = np.flatnonzero(of_events[:-1] == of_events[1:])
        rows.add(MORE_EVENTS, of_events[is_earlier], starts[is_earlier])

    # 3. What each aggregate filters.
    for number, wanted in enumerate(judged.counted.wanted):
        is_filtered = ~wanted & ~is_taken_out[of_events]
        rows.add(filtered_in(number), of_events[is_filtered], starts[is_filtered])
    return pa.table(rows.columns, _SCHEMA)


class _Rows:
    """The columns of a timeline, while it is made."""

    def __init__(self, pathways: dict[str, Mask]) -> None:
        self._pathways = pathways
        self.columns: dict[str, list[int | str]] = {name: [] for name in _SCHEMA.names}

    def add(self, account: str, records: Ints, starts: Ints) -> None:
        for pathway, has_record in self._pathways.items() if len(records) else ():
            times, numbers = np.unique(starts[has_record[records]], return_counts=True)
            self.columns["time"] += times.tolist()
            self.columns["pathway"] += [pathway] * len(times)
            self.columns["account"] += [account] * len(times)
            self.columns["number"] += numbers.tolist()


def joined(timelines: Sequence[Timeline | None]) -> Timeline | None:
    """The sum of some timelines. None if one is unknown."""
    if any(timeline is None for timeline in timelines):
        return None
    groups = ["account", "pathway", "time"]
    summed = pa.concat_tables(timelines).group_by(groups, use_threads=False).aggregate([("number", "sum")])
    summed = summed.sort_by([(name, "ascending") for name in groups])
    return pa.table([summed["time"], summed["pathway"], summed["account"], summed["number_sum"]], schema=_SCHEMA)


def times_in(timeline: Timeline) -> Ints:
    """The time of each row."""
    times: Ints = timeline["time"].to_numpy()
    return times


def numbers_in(timeline: Timeline, chosen: Mask) -> Counter[tuple[str, str]]:
    """The sums of some rows, by pathway and account."""
    summed = timeline.filter(chosen).group_by(["pathway", "account"], use_threads=False).aggregate([("number", "sum")])
    return Counter({(row["pathway"], row["account"]): row["number_sum"] for row in summed.to_pylist()})
