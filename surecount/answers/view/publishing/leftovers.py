"""Decide about the rows that a topic has and its tables lack. Pure.

That the tables lack a row proves nothing unless they have counted its window. They may be of a pipeline file that no
job runs, or of an aggregate that has just been renamed.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import Literal

from surecount.answers.view.entries import END, START
from surecount.answers.view.publishing.position import PublishedPosition
from surecount.answers.view.publishing.rows import TableRows
from surecount.answers.view.publishing.standing import Standing

Fate = Literal["emptied", "stays", "waits"]
"""A row that waits is emptied when the tables get its window."""


def fate_of(row: Standing, rows: TableRows, span: Sequence[str]) -> Fate:
    """``span`` has the windows that the tables have counted whole."""
    if row.start < rows.incomplete_before or row.end <= rows.kept_since:
        return "stays"
    if not span:
        return "waits"
    origin = row.origin
    if origin is not None and origin.outputs != rows.origin.outputs:
        return "emptied"  # a rebuild has counted all windows again
    if row.was_open and rows.entry.running is None and row.end > rows.closed_until:
        return "waits"  # the tables do not read running totals
    has_same_fields = json.loads(row.key).keys() == {*rows.entry.key, START, END}
    if origin is not None and rows.is_own(origin) and has_same_fields:
        return "emptied"
    # Beside the rows of its successor, it would count twice. Before them, it is all there is.
    return "emptied" if row.end > span[0] and row.start < span[1] else "waits"


def reaches_further(span: Sequence[str], position: PublishedPosition) -> bool:
    """Whether the tables may have got the window of a row that waits."""
    if not (span and position.span):
        return bool(span)
    first, last = position.span
    return span[0] < first or last < min(span[1], position.others_until)
