"""Collect the rows of a period that is being closed from the view, once Kafka has deleted outputs."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass

from surecount._util import clock
from surecount._util.waiting import WaitTimeoutError, wait_until
from surecount.answers.view.database import UnavailableError
from surecount.answers.view.period_source import Source, opened
from surecount.answers.view.places import stores_of
from surecount.answers.view.records import Missing
from surecount.cluster.kafka.partition import named
from surecount.cluster.kafka.reader import DeletedError
from surecount.history.journal.entries import Cut, Positions, offsets, positions
from surecount.history.journal.log import Journal
from surecount.history.periods import later
from surecount.history.periods.bounds import Period, RefusedError, shown
from surecount.history.periods.statement import Draft
from surecount.model import config
from surecount.model.config import Pipeline
from surecount.model.spec import DAY_MS

_STILL_S = 15.0
"""A view whose positions stand still for so long does not run."""


@dataclass(frozen=True)
class FromView:
    """The database that a period's rows came from, its positions, and its ``gaps`` that may concern the period."""

    store: str
    setting: config.Store
    positions: Positions
    gaps: list[Missing]


def from_view(
    pipeline: Pipeline, period: Period, cut: Cut, journal: Journal, draft: Draft, timeout_s: float
) -> FromView:
    """Add the rows of a database that has all outputs of the period up to a cut. Raises RefusedError."""
    problems, fit = [], []
    for store, setting in stores_of(pipeline).items():
        try:
            source = _caught_up(pipeline, period, cut, setting, timeout_s)
            problem = _problem(pipeline, period, cut, source)
        except UnavailableError as error:
            problem = f"does not answer ({error.message})"
        if problem is not None:
            problems.append(f"the view's {store} store {problem}")
            continue
        fit.append((len(gaps := _gaps(period, cut, journal, source)), store, setting))
        if not gaps:
            break
    for _, store, setting in sorted(fit, key=lambda candidate: candidate[0])[:1]:
        with opened(pipeline.name, setting) as source:
            for aggregate in period.aggregates:
                draft.add(source.windows(aggregate, period.begin, period.end))
        if (problem := _problem(pipeline, period, cut, source)) is None:
            read = {at: position.next_offset for at, position in source.positions.items() if at[0] in cut.outputs}
            reached = read | {at: max(end, read.get(at, 0)) for at, end in offsets(cut.outputs).items()}
            return FromView(store, setting, positions(reached.items()), _gaps(period, cut, journal, source))
        problems.append(f"the view's {store} store {problem}")
    raise RefusedError(
        f"Kafka may have deleted results or corrections of period {period.name}, and {' and '.join(problems)}",
        "if the view has run all the time, start it or run `surecount view PIPELINE --once`, then close again; "
        "otherwise close shorter periods, or keep the output topics longer",
    )


def _caught_up(pipeline: Pipeline, period: Period, cut: Cut, setting: config.Store, timeout_s: float) -> Source:
    """Wait for a running view to reach the cut. Only the positions of the result are of use."""
    seen: list[tuple[Source, float]] = []

    def has_ended() -> bool:
        with opened(pipeline.name, setting) as source:
            pass
        if not seen or _behind(cut, source) != _behind(cut, seen[0][0]):
            seen[:] = [(source, clock.monotonic())]
            return not _is_behind(pipeline, period, cut, source)
        return clock.monotonic() - seen[0][1] > _STILL_S

    with suppress(WaitTimeoutError):
        wait_until(has_ended, timeout_s, "the view to catch up", 0.5)
    return seen[0][0]


def _problem(pipeline: Pipeline, period: Period, cut: Cut, source: Source) -> str | None:
    for (topic, _), position in source.positions.items():
        if topic in cut.outputs and position.topic_id != cut.topic_ids.get(topic):
            return f"has read an earlier topic {topic}"
    for aggregate in period.aggregates:
        if (kept_since := source.kept_since.get(aggregate.name, 0)) > period.begin:
            until = shown(kept_since, period.zone)
            return f"has deleted the windows of {aggregate.name} until {until}, because of view.keep or its own keep"
    if _is_behind(pipeline, period, cut, source):
        return f"is behind in {', '.join(map(named, _behind(cut, source)))}"
    return None


def _behind(cut: Cut, source: Source) -> dict[tuple[str, int], tuple[int, int]]:
    read = {at: position.next_offset for at, position in source.positions.items()}
    return {at: (read.get(at, 0), end) for at, end in offsets(cut.outputs).items() if read.get(at, 0) < end}


def _is_behind(pipeline: Pipeline, period: Period, cut: Cut, source: Source) -> bool:
    """Whether outputs of the period may be before the cut, and not in the database."""
    try:
        return bool(ranges := _behind(cut, source)) and any(later.outputs(pipeline, ranges, period.spans))
    except DeletedError:
        return True


def _gaps(period: Period, cut: Cut, journal: Journal, source: Source) -> list[Missing]:
    """The missing offsets, except those that the view or an entry shows to be older than the period.

    A day allows for any clock.
    """
    older: dict[tuple[str, int], int] = {}
    for entry in journal.with_cuts:
        if entry.at < period.begin - DAY_MS:
            older |= entry.cut.still_valid(entry.cut.outputs, cut.topic_ids)
    return [
        gap
        for gap in source.missing
        if gap.topic in cut.outputs and gap.last_offset >= older.get((gap.topic, gap.partition), 0)
        if gap.ended_by is None or any(gap.lacking_before(one.window) > period.begin for one in period.aggregates)
    ]
