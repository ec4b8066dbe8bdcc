"""The cure that most doubts about a period have."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from surecount.history.journal.advice import recount_command
from surecount.history.journal.entries import Span
from surecount.model.config.generations import REBUILD

Obstacle = Callable[[Sequence[Span]], str | None]
"""Why a recount of some windows would be refused."""


def recount_fix(spans: Sequence[Span], obstacle: Obstacle, zone: str) -> str:
    """Name the recount of some windows, or say why there is none."""
    names = sorted({span.aggregate for span in spans})
    begin, end = min(span.begin for span in spans), max(span.end for span in spans)
    if why := obstacle([Span(name, begin, end) for name in names]):
        return f"no recount can help, as {why}; if Kafka has all raw records, {REBUILD}"
    return f"run `{recount_command(Span(' --aggregate '.join(names), begin, end), zone)}`"
