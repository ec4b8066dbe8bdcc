"""Merge corrections into a published row whose window the tables lack. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

from surecount.answers.view.adjusted import Output, total_of
from surecount.answers.view.publishing.origin import Origin
from surecount.answers.view.records import Total
from surecount.history.outputs.merging import Correction, Merging


class LateRow(NamedTuple):
    """The total of a key and window, and whether it may be wrong."""

    total: Total
    is_incomplete: bool


def merge_late(row: LateRow, origin: Origin | None, outputs: Sequence[Output], kept_ms: int) -> LateRow:
    """Add the corrections that a row lacks. ``origin`` is None if the row has none of their topic.

    ``kept_ms`` is how long the job keeps the sets of distinct values.
    """
    ordinary = row.total if row.total.count else None
    by_totals, by_differences = Merging(ordinary), Merging(ordinary)
    corrections = []
    for partition, offset, window in outputs:
        total, adjustment = total_of(window), window.adjustment
        by_totals.take(partition, offset, (total, window.late_by_ms, adjustment))
        if adjustment is None:
            by_differences.take(partition, offset, (total, window.late_by_ms, None))
        entry_id = adjustment.id if adjustment else None
        corrections.append(Correction(partition, offset, window.late_by_ms or 0, entry_id, total))
    added = sum(correction.total.count for correction in corrections)
    late = row.total.late + added

    if (newest := by_totals.newest) and (replaced := by_totals.total(corrections, kept_ms)):
        # A late event may have reached the row after the adjustment was computed. Its total then lacks the event.
        as_of = Origin("", "", newest.corrections)
        if origin is None or not as_of.is_behind(origin.corrections) or replaced.count == row.total.count + added:
            return LateRow(replace(replaced, late=late), is_incomplete=False)
    summed = by_differences.total(corrections, kept_ms)
    if summed is None or summed.count < 0:
        return LateRow(Total(0, 0, {}), is_incomplete=True)
    return LateRow(replace(summed, late=late), row.is_incomplete or newest is not None)
