"""Estimate what the audit needs. docs/guides/sizing.md says which factors are measured. Sizes are in bytes."""

from __future__ import annotations

import math
from typing import NamedTuple

from surecount.model.config import Pipeline

_ROW_BYTES = 4
_INLINE_ID_BYTES = 19
_SORTED_ID_BYTES = 25
_UNSORTED_RECORDS = 24_000_000
"""The ids of a day with more records are stored again, in the order of their parts."""
_INGEST_ID_BYTES = 14
_WRITES = 3
_FOLLOWER_BYTES = 1 << 30
_VALUE_BYTES = 24
_STORED_VALUE_BYTES = 16
_OPEN_ROW_BYTES = 25
"""A key in an open window, in the compressed state."""
_SAVED_BYTES = 5
"""Saving the state takes up to so much for each record, but it is saved at least once in ``_SAVE_S``."""
_SAVE_S = 600
_INLINE_SPILL_BYTES = 30
_INGEST_SPILL_BYTES = 100
_DAY_S = 86_400
_MONTH_DAYS = 31
MONTH_S = _MONTH_DAYS * _DAY_S
_COUNT_S = 32e-6
"""CPU seconds to count a record."""
_RECENT_FILE_CORES = 270e-6
"""To search a file of the last two horizons every ten minutes."""
_OLD_COPIES_S = 14e-6
"""For each record, if one in 500 is an old copy."""
_FOLLOWER_S = 6e-6
"""What the follower itself takes for a record that tasks have counted: it reads the subtotals, and judges all ids."""
_SORT_S = 0.65e-6
_JUDGE_S = 0.44e-6
"""To sort an id, and to judge it with its day. A day that is too small to be sorted takes no longer than both."""
_EARLIER_DAY_S = 0.021e-6
"""What each earlier day in which it is sought adds to that."""
_FOLLOWED_DAYS = 90
"""The follower seeks a day's ids in so many earlier days."""
_CLOSED_DAYS = 50
"""``close`` seeks them in so many on average: those of its month, and the month before."""
_CLOSED_ROW_S = 18e-6
"""What the command ``close`` itself takes for a row of its statement."""
_USABLE_CORES = 0.8
_FILE_RECORDS = 1_000_000
MOST_FILES = 5_000_000
"""Each command goes through a list with an entry for each thousand files of subtotals."""


class Open(NamedTuple):
    """What the follower's state has: ``rows`` of windows, distinct ``values``, and ``new_values`` a second."""

    rows: float
    values: float
    new_values: float


class AuditSizes(NamedTuple):
    """``writes`` are bytes a second. ``temporary`` is for closing a month."""

    subtotals: int
    ids: int
    state: int
    writes: float
    memory: int
    temporary: int


def of(pipeline: Pipeline, rate: float, kept_s: float, aggregates: int, held: Open) -> AuditSizes:
    """The sizes for ``rate`` records a second, each of which counts in so many ``aggregates``."""
    source = pipeline.source
    ids_kept_s = (2 * source.horizon + (source.remember or source.horizon)) / 1000
    of_subtotals = rate * (_ROW_BYTES * aggregates + _INLINE_ID_BYTES * pipeline.is_inline)
    of_sorted = rate * _SORTED_ID_BYTES * (pipeline.is_inline and rate * _DAY_S > _UNSORTED_RECORDS)
    stored_s = max(kept_s, ids_kept_s) if pipeline.is_inline else kept_s
    of_ids = rate * _INGEST_ID_BYTES * pipeline.has_ingest
    spill = _INLINE_SPILL_BYTES * pipeline.is_inline + _INGEST_SPILL_BYTES * pipeline.has_ingest
    rows = _OPEN_ROW_BYTES * held.rows
    of_state = max(rate * _SAVED_BYTES, rows / _SAVE_S) + _STORED_VALUE_BYTES * held.new_values
    return AuditSizes(
        subtotals=round(of_subtotals * stored_s + of_sorted * min(stored_s, _FOLLOWED_DAYS * _DAY_S)),
        ids=round(of_ids * ids_kept_s),
        state=round(2 * rows + (2 * _VALUE_BYTES + _STORED_VALUE_BYTES) * held.values),
        writes=_WRITES * (of_subtotals + of_ids) + of_sorted + of_state,
        memory=round(_FOLLOWER_BYTES + _VALUE_BYTES * held.values),
        temporary=round(rate * MONTH_S * spill),
    )


def files(rate: float, kept_s: float) -> int:
    """The least number of files of subtotals."""
    return math.ceil(rate * kept_s / _FILE_RECORDS)


def subtasks(pipeline: Pipeline, rate: float) -> int:
    """How many subtasks or cores the tasks of ``audit --follow`` need, without an ingest job."""
    cores = rate * _COUNT_S
    if pipeline.is_inline:
        recent = files(rate, 2 * pipeline.source.horizon / 1000 + 3_600)
        cores += recent * _RECENT_FILE_CORES + rate * _OLD_COPIES_S
        cores += rate * (_SORT_S + _judging_s(_FOLLOWED_DAYS))
    return math.ceil(cores / _USABLE_CORES)


def keeps_up(rate: float) -> bool:
    """Whether one process can do what the follower does not leave to tasks."""
    return rate * _FOLLOWER_S <= _USABLE_CORES


def close_s(pipeline: Pipeline, rate: float, rows: float, workers: int, *, is_followed: bool) -> float:
    """The seconds to close a month with so many ``rows``, without an ingest job.

    After a follower, only the first day and the last are judged, and the last is sorted. Without one, the tasks count
    the month, and with inline ids they also count the month before, and sort both.
    """
    of_tasks = 0.0
    if not is_followed:
        of_tasks += rate * MONTH_S * _COUNT_S * (2 if pipeline.is_inline else 1)
    if pipeline.is_inline:
        sorted_days, judged_days = (1, 2) if is_followed else (2 * _MONTH_DAYS, _MONTH_DAYS)
        of_tasks += rate * _DAY_S * (sorted_days * _SORT_S + judged_days * _judging_s(_CLOSED_DAYS))
    return rows * _CLOSED_ROW_S + of_tasks / (workers * _USABLE_CORES)


def _judging_s(earlier_days: int) -> float:
    """CPU seconds for one id, at any rate."""
    return _JUDGE_S + earlier_days * _EARLIER_DAY_S
