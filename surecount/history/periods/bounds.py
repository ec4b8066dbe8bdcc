"""The name and the bounds of a period, and whether its windows fit and are closed. Pure."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime

from surecount.engine.fields.times import to_rfc3339
from surecount.engine.windowing import window_bounds
from surecount.errors import SurecountError
from surecount.history.journal.entries import Close, Span
from surecount.model.config import Pipeline
from surecount.model.config.describe import window_text
from surecount.model.config.units import format_duration
from surecount.model.config.windows import rules_of, window_of
from surecount.model.config.zones import check_zone, zone_info
from surecount.model.spec import DAY_MS, MAX_EVENT_TIME_MS, Aggregate

_TIME_HINT = "write a date like 2026-01-31, or a time like 2026-01-31T23:59:00Z"
_YEARS_1_TO_9999_MS = range(-62_135_596_800_000, 253_402_300_800_000)


class RefusedError(SurecountError):
    """A period cannot be closed now. No entry was written."""

    def __init__(self, message: str, hint: str = "", *, exit_code: int = 1) -> None:
        super().__init__(message, hint, exit_code=exit_code)


@dataclass(frozen=True)
class Period:
    """The windows of some aggregates that start from ``begin`` to before ``end``, in ms since 1970."""

    name: str
    begin: int
    end: int
    zone: str
    aggregates: tuple[Aggregate, ...]

    @property
    def spans(self) -> list[Span]:
        """Its windows."""
        return [Span(aggregate.name, self.begin, self.end) for aggregate in self.aggregates]

    def overlaps(self, span: Span) -> bool:
        """Whether it has one of these windows."""
        return any(
            span.aggregate == own.aggregate and span.begin < own.end and own.begin < span.end for own in self.spans
        )

    def clipped(self, span: Span) -> Span:
        """Those of these windows that start in its time."""
        return span._replace(begin=max(span.begin, self.begin), end=min(span.end, self.end))


def shown(ms: int, zone: str) -> str:
    """Write a time as the clock of a zone shows it."""
    return to_rfc3339(ms, UTC if zone == "UTC" else zone_info(zone))


def zone_of(pipeline: Pipeline, *names: str) -> str:
    """The zone that the named aggregates share, or else UTC. If the pipeline has none of them, that of all."""
    zones = {aggregate.name: aggregate.window.zone_name for aggregate in pipeline.spec().aggregates}
    shared = {zones[name] for name in names if name in zones} or {*zones.values()}
    return shared.pop() if len(shared) == 1 else "UTC"


def parse(
    pipeline: Pipeline, name: str, since: str, until: str, *, zone: str | None = None, aggregates: Collection[str] = ()
) -> Period:
    """Read a period from texts. Without ``aggregates``, it has all but those with ``close = false``.

    Raises SurecountError.
    """
    if not re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9._-]{0,99}", name):
        raise SurecountError(
            f"name {name!r}: not a name of a period", "use up to 100 letters, digits, '.', '_' and '-', as in 2026-01"
        )
    known = pipeline.spec().by_name
    if unknown := [aggregate for aggregate in aggregates if aggregate not in known]:
        raise SurecountError(f"{unknown[0]!r} is no aggregate of {pipeline.name}", f"choose from {', '.join(known)}")
    names = aggregates or [aggregate.name for aggregate in pipeline.aggregate if aggregate.close]
    if not names:
        raise SurecountError(f"each aggregate of {pipeline.name} has close = false", "name one with --aggregate")
    chosen = tuple(aggregate for aggregate in known.values() if aggregate.name in names)
    zones = sorted({aggregate.window.zone_name for aggregate in chosen}) if zone is None else [checked_zone(zone)]
    begin, end = _instant("from", since, zones, chosen), _instant("to", until, zones, chosen)
    if begin >= end:
        raise SurecountError(
            f"from {since} to {until}: the period is empty", "the end is exclusive: January ends at 2026-02-01"
        )
    return Period(name, begin, end, zones[0] if len(zones) == 1 else "UTC", chosen)


def optional_range(
    pipeline: Pipeline, since: str | None, until: str | None, zone: str | None
) -> tuple[int, int] | None:
    """Read a range of which either bound may be missing; None if both are. Raises SurecountError."""
    if since is None and until is None:
        return None
    aggregates = pipeline.spec().aggregates
    zones = sorted({one.window.zone_name for one in aggregates}) if zone is None else [checked_zone(zone)]
    begin = 0 if since is None else _instant("from", since, zones, aggregates)
    end = MAX_EVENT_TIME_MS if until is None else _instant("to", until, zones, aggregates)
    if begin >= end:
        raise SurecountError(f"from {since} to {until}: the range is empty", "the end is exclusive")
    return begin, end


def checked_zone(zone: str, refusal: type[SurecountError] = SurecountError) -> str:
    """Return the name of a zone that a user has given, or raise ``refusal``."""
    try:
        check_zone(zone[:100])
    except ValueError as error:
        problem, _, hint = str(error).rpartition("; ")
        raise refusal(f"zone: {problem}", hint) from None
    return zone


def parse_time(
    option: str,
    text: str,
    zone: str = "UTC",
    aggregates: Iterable[Aggregate] = (),
    refusal: type[SurecountError] = SurecountError,
) -> int:
    """Read an ISO 8601 date or time that a user has given as ms since 1970, or raise ``refusal``.

    Without an offset, it is the first instant at which the zone's clock shows that time, or has jumped over it. The
    zone follows the same rules as the windows of the ``aggregates``.
    """
    error = refusal(f"{option} {text!r}: not a time", _TIME_HINT)
    try:
        at = datetime.fromisoformat(text)
    except ValueError:
        raise error from None
    ms = round(at.replace(tzinfo=at.tzinfo or UTC).timestamp() * 1000)
    if at.tzinfo is None:
        day = window_of("1 day", zone, rules=rules_of(zone, aggregates))
        ms = window_bounds.instant(day.zone, ms)
    if ms not in _YEARS_1_TO_9999_MS:
        raise error
    return ms


def _instant(what: str, text: str, zones: Sequence[str], aggregates: Sequence[Aggregate]) -> int:
    instants = {parse_time(what, text, zone, aggregates) for zone in zones or ["UTC"]}
    if len(instants) > 1:
        raise SurecountError(
            f"{what} {text}: the aggregates have the zones {' and '.join(zones)}",
            "name one with --zone, or choose aggregates with --aggregate",
        )
    ms = instants.pop()
    if not -DAY_MS < ms <= MAX_EVENT_TIME_MS:  # east of UTC, 1970 begins before 0
        raise SurecountError(f"{what} {text!r}: not a time since 1970", _TIME_HINT)
    return ms


def check_same(period: Period, close: Close, *, are_chosen: bool) -> None:
    """Refuse a period whose name belongs to another one. ``are_chosen`` says that the user named its aggregates."""
    hint = "a closed period never changes; choose another name"
    if (period.begin, period.end) != (close.begin, close.end):
        begin, end = (shown(at, close.zone) for at in (close.begin, close.end))
        raise RefusedError(f"period {close.name} is closed already, from {begin} to {end}", hint)
    if are_chosen and (others := [one.name for one in period.aggregates if one.name not in close.aggregates]):
        raise RefusedError(f"period {close.name} is closed already, without {', '.join(others)}", hint)


def check_fits(period: Period) -> None:
    """Refuse bounds that cut windows."""
    problems = {}
    for aggregate in period.aggregates:
        for bound in (period.end, period.begin):
            if (start := window_bounds.start(aggregate.window, bound)) != bound:
                at, begin, end = (
                    shown(ms, period.zone) for ms in (bound, start, window_bounds.end(aggregate.window, start))
                )
                problems[aggregate.name] = (
                    f"{aggregate.name} has windows of {window_text(aggregate.window)}, and {at} cuts the one from "
                    f"{begin} to {end}"
                )
    if problems:
        fitting = " ".join(f"--aggregate {one.name}" for one in period.aggregates if one.name not in problems)
        hint = "choose bounds of windows" + (f", or close only the others: {fitting}" if fitting else "")
        raise RefusedError(f"the bounds cut windows: {'; '.join(problems.values())}", hint)


def check_over(period: Period, now_ms: int) -> None:
    """Refuse a period that has not ended. A bounded run closes its windows early, and so may an event that is ahead."""
    if now_ms < period.end:
        now, end = (shown(ms, period.zone) for ms in (now_ms // 1000 * 1000, period.end))
        raise RefusedError(
            f"period {period.name} has not ended: it lasts until {end}, and now it is {now}",
            "more events may come, so close it after its end; or check --to, which is exclusive",
        )


def check_closed(pipeline: Pipeline, period: Period, closed_until: int) -> None:
    """Refuse a period with a window that ends after ``closed_until``."""
    if closed_until >= period.end:
        return
    firsts = (
        f"{one.name} from {shown(max(period.begin, window_bounds.start(one.window, closed_until)), period.zone)}"
        for one in period.aggregates
    )
    end = shown(period.end, period.zone)
    due = shown(period.end + pipeline.source.out_of_orderness, period.zone)
    passing = " that pass the filters of ingest," if pipeline.has_ingest else ""
    raise RefusedError(
        f"period {period.name} has open windows: {', '.join(firsts)}",
        f"the last one closes when the watermark passes {end}: when the running job has read events of {due} or later"
        f"{passing} in each partition, or the partitions have been idle for long enough (source.idle_after = "
        f"{format_duration(pipeline.source.idle_after)}); rejected records close no window, so if such events were "
        "sent, see `surecount rejects count PIPELINE`",
    )
