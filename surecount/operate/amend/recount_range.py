"""Which windows a recount covers. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from surecount.engine.windowing import window_bounds
from surecount.errors import SurecountError
from surecount.history.deletions.outputs import DeletedOutputs
from surecount.history.journal.entries import Span
from surecount.history.periods.bounds import parse_time
from surecount.history.runs import Earlier
from surecount.model.config import Pipeline
from surecount.model.config.zones import check_zone
from surecount.model.spec import DAY_MS, MAX_EVENT_TIME_MS, Aggregate, Window


@dataclass(frozen=True)
class Range:
    """The windows of an aggregate that overlap the time from ``since`` to before ``until``."""

    span: Span
    since: int
    until: int

    @classmethod
    def of(cls, aggregate: Aggregate, since: int, until: int) -> Range:
        """The range of an aggregate between two times."""
        begin, end = window_bounds.start(aggregate.window, since), window_bounds.end(aggregate.window, until - 1)
        return cls(Span(aggregate.name, begin, end), since, until)

    @property
    def is_widened(self) -> bool:
        """Whether the bounds cut windows."""
        return (self.span.begin, self.span.end) != (self.since, self.until)


def ranges(pipeline: Pipeline, since: str, until: str, aggregates: Sequence[str], zone: str | None) -> list[Range]:
    """Read the bounds for the named aggregates, or for all. Times without an offset are in ``zone``, or in each
    aggregate's. Raises SurecountError."""
    known = pipeline.spec().by_name
    if unknown := [name for name in aggregates if name not in known]:
        raise SurecountError(f"{pipeline.name} has no aggregate {unknown[0]!r}", f"its aggregates: {', '.join(known)}")
    try:
        check_zone(zone or "UTC")
    except ValueError as error:
        raise SurecountError(f"--zone: {error}") from None
    found = []
    for name in dict.fromkeys(aggregates or known):
        named = zone or known[name].window.zone_name
        first = _clamped(parse_time("--from", since, named, [known[name]]))
        after = _clamped(parse_time("--to", until, named, [known[name]]))
        if first >= after:
            raise SurecountError(f"--from {since} is not before --to {until}", "the range ends before --to")
        found.append(Range.of(known[name], first, after))
    return found


def _clamped(ms: int) -> int:
    """Move a bound into the times that events can have."""
    return min(max(ms, 0), MAX_EVENT_TIME_MS - DAY_MS)


def divide(
    span: Span, window: Window, closed_until: int, newest: int, earlier: Sequence[Earlier] = ()
) -> tuple[list[Span], list[Span]]:
    """The closed and the open part of a span, each if it has windows. Windows after ``newest`` are in neither.

    Records that wait in an open window of an ``earlier`` length are in no output yet, so that time counts as open.
    """
    limit = closed_until = min(max(closed_until, 0), MAX_EVENT_TIME_MS)
    for one in earlier:
        if one.aggregate == span.aggregate and (start := window_bounds.start(one.window, closed_until)) <= one.until:
            limit = min(limit, start)
    middle = min(max(span.begin, window_bounds.start(window, limit)), span.end)
    end = min(span.end, window_bounds.end(window, newest))
    closed, still_open = span._replace(end=middle), span._replace(begin=middle, end=end)
    return [closed] if span.begin < middle else [], [still_open] if middle < end else []


def split_open(span: Span, window: Window, first_ms: int) -> tuple[list[Span], list[Span]]:
    """The windows of a span that start before ``first_ms``, and the others. Each part is listed if it has windows."""
    middle = span.begin
    if first_ms >= span.end:
        middle = span.end
    elif first_ms > span.begin:
        middle = window_bounds.end(window, first_ms - 1)
    earlier, later = span._replace(end=middle), span._replace(begin=middle)
    return [earlier] if span.begin < middle else [], [later] if middle < span.end else []


def kept_from(deleted: DeletedOutputs, span: Span, window: Window) -> int:
    """The start from which on the windows of a span have all their outputs. It may be after the span."""
    if not deleted.partitions:
        return span.begin
    first = (window_bounds.end if deleted.is_early else window_bounds.start)(window, deleted.until)
    voided = (at for at in deleted.voided if span.begin <= window_bounds.start(window, at) < span.end)
    return max(span.begin, first, *(window_bounds.end(window, at) for at in voided))
