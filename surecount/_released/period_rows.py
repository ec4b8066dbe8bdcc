"""``from_kafka`` of ``surecount.amend.period_rows``."""

from __future__ import annotations

from collections.abc import Callable, Iterator

from surecount.amend.period_outputs import merged_rows
from surecount.amend.totals import read_totals
from surecount.config import Pipeline
from surecount.journal.entries import Cut
from surecount.periods.bounds import Period
from surecount.periods.rows import Row


def from_kafka(
    pipeline: Pipeline, period: Period, cut: Cut, on_progress: Callable[[int, int], object], timeout_s: float
) -> Iterator[Row]:
    """The rows up to a cut."""
    return merged_rows(read_totals(pipeline, cut, period.spans, on_progress=on_progress, timeout_s=timeout_s))
