"""The refusals of ``surecount close`` that can be overridden, each with its problem and its fix."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial

from surecount._util.wording import agreeing, plural
from surecount.answers.view.spans import local_time
from surecount.audit.books.copy_books import Cases, CopyBooks
from surecount.audit.books.report import Report
from surecount.engine.fields.reasons import BEYOND_HORIZON
from surecount.engine.fields.times import to_rfc3339
from surecount.engine.windowing import window_bounds
from surecount.feed.rejects.of_period import Outstanding
from surecount.history.evidence import exact, once
from surecount.history.evidence.doubts import Doubt
from surecount.history.evidence.input.gaps import RECORDS_GONE
from surecount.history.journal.advice import recount_command
from surecount.history.journal.entries import Span
from surecount.history.journal.log import Journal
from surecount.history.periods.bounds import Period, shown, zone_of
from surecount.history.periods.rows import MARKS
from surecount.history.periods.statement import Draft
from surecount.model.config import Pipeline
from surecount.model.config.generations import REBUILD
from surecount.model.spec import Window
from surecount.operate.amend.period_rows import FromView

LEFT_OPEN = "left_open"
VIEW_GAPS = "view_gaps"
OTHER_WINDOWS = "other_windows"
TOO_OLD = BEYOND_HORIZON
UNSETTLED = exact.UNSETTLED
PARTIAL = exact.PARTIAL
MIXED_RULES = "mixed_rules"
_OF_CAUSES = (UNSETTLED, LEFT_OPEN, VIEW_GAPS, OTHER_WINDOWS, TOO_OLD, PARTIAL, MIXED_RULES, once.COPIES, once.OVERLAP)
CODES = tuple(dict.fromkeys([*_OF_CAUSES, RECORDS_GONE, *map(exact.code_of, MARKS)]))
"""What ``--accept`` takes. A new kind of mark brings its own code."""

Obstacle = Callable[[Sequence[Span]], str | None]
"""Why a recount of some windows would be refused."""


def recount_fix(spans: Sequence[Span], obstacle: Obstacle, zone: str) -> str:
    """Name the recount of some windows, or say why there is none."""
    names = sorted({span.aggregate for span in spans})
    begin, end = min(span.begin for span in spans), max(span.end for span in spans)
    if why := obstacle([Span(name, begin, end) for name in names]):
        return f"no recount can help, as {why}; if Kafka has all raw records, {REBUILD}"
    return f"run `{recount_command(Span(' --aggregate '.join(names), begin, end), zone)}`"


def summary_of(report: Report, pipeline: Pipeline) -> str:
    """The audit's verdict with its first differences, each window in the zone of its aggregate."""
    differences = []
    for difference in report.differences:
        start = difference.start
        with suppress(ValueError):  # it has no window, or a foreign record names none
            start = local_time(start, zone_of(pipeline, difference.aggregate))
        differences.append(replace(difference, start=start))
    return replace(report, differences=tuple(differences)).summary()


def of_marks(period: Period, journal: Journal, draft: Draft, obstacle: Obstacle) -> Iterator[Doubt]:
    """The rows that are not exact."""
    marked = {name: totals.marked for name, totals in draft.totals.items()}
    unsettled = [_within(span, period) for _, span in journal.unsettled() if period.overlaps(span)]
    return exact.doubts(period.spans, marked, unsettled, partial(recount_fix, obstacle=obstacle, zone=period.zone))


def neighbours_of(period: Period, journal: Journal, present: Collection[str]) -> once.Neighbours:
    """A period among those that are closed. ``present`` are the names of the pipeline's aggregates."""

    def window_at(window: Window, ms: int) -> once.Interval:
        return once.Interval(window_bounds.start(window, ms), window_bounds.end(window, ms))

    return once.Neighbours(
        period=once.Interval(period.begin, period.end),
        windows={aggregate.name: partial(window_at, aggregate.window) for aggregate in period.aggregates},
        statements=[*journal.periods.values()],
        present=present,
        shown=partial(shown, zone=period.zone),
    )


def of_recounts(period: Period, journal: Journal, obstacle: Obstacle) -> Iterator[Doubt]:
    """The windows that a recount has left out, which so have the rules from before it."""
    if left := [(recount, _within(span, period)) for recount, span in journal.left_open() if period.overlaps(span)]:
        (recount, span), *_ = left
        problem = f"{recount.id} has left out the windows of {span.aggregate} from {shown(span.begin, period.zone)}"
        fix = recount_fix([span for _, span in left], obstacle, period.zone)
        yield Doubt(LEFT_OPEN, f"{problem}, which were open then", fix)


def of_view(view: FromView | None) -> Iterator[Doubt]:
    """What a database lacks."""
    for gap in view.gaps[:1] if view else ():
        problem = (
            f"Kafka may have deleted outputs of the period, and the view lacks the offsets {gap.first_offset:,} to "
            f"{gap.last_offset:,} of {gap.topic}-{gap.partition} ({gap.reason})"
        )
        yield Doubt(VIEW_GAPS, problem, "make sure that they are older than the period")


def of_outputs(period: Period, report: Report) -> Iterator[Doubt]:
    """The records that the audit has counted, and that the rows from Kafka lack. It excuses them after a deletion."""
    names = {aggregate.name for aggregate in period.aggregates}
    for books in report.books:
        if books.aggregate in names and books.outputs_deleted_windows and books.outputs_deleted:
            problem = f"Kafka has deleted outputs, and the rows of {books.aggregate} lack records of the raw topics"
            yield Doubt(RECORDS_GONE, problem, REBUILD)


def of_rejects(period: Period, rejects: Outstanding, obstacle: Obstacle) -> Iterator[Doubt]:
    """The events that were too old for ingest."""
    if spans := [*rejects.too_old.values()]:
        number = rejects.reasons[TOO_OLD]
        problem = (
            f"{plural(number, 'events')} of the period {agreeing(number, 'were')} rejected as {TOO_OLD}, "
            f"and {agreeing(number, 'are')} in no number"
        )
        replay = f"run `surecount rejects replay PIPELINE --reason {TOO_OLD}`, which leaves out copies"
        fix = replay if obstacle(spans) else f"{recount_fix(spans, obstacle, period.zone)}, or {replay}"
        yield Doubt(TOO_OLD, problem, fix)


def of_copies(period: Period, copies: CopyBooks | None, obstacle: Obstacle) -> Iterator[Doubt]:
    """The ids that count twice, and the dropped copies that would have given other numbers."""
    if copies is None:
        return
    counted_twice, differing = "", []
    for problem, cases in _copy_problems(copies):
        told = f"{problem}: {'; '.join(cases.examples)}"
        if cases is copies.counted_twice:
            counted_twice = told
        else:
            differing.append(told)
    spans = [span._replace(begin=min(span.begin, max(0, copies.recount_from))) for span in period.spans]
    yield from once.of_copies(counted_twice, differing, partial(recount_fix, spans, obstacle, period.zone))


def notes_of_copies(copies: CopyBooks) -> list[str]:
    """The numbers in words, for the statement."""
    notes = [problem for problem, _ in _copy_problems(copies)]
    if not copies.is_complete:
        notes.append("not all copies were compared with the records that count, as Kafka may have deleted some")
    if copies.seen_from is not None:
        notes.append(f"an event that first counted before about {to_rfc3339(copies.seen_from)} may count again unseen")
    return notes


def _copy_problems(copies: CopyBooks) -> Iterator[tuple[str, Cases]]:
    for cases, what in (
        (copies.counted_twice, "ids count twice in the period"),
        (copies.other_values, "dropped copies differ in a key or an amount from the record that counts"),
        (copies.other_window, "dropped copies differ in their window from the record that counts"),
    ):
        if cases.count:
            yield plural(cases.count, what), cases


def _within(span: Span, period: Period) -> Span:
    return span._replace(begin=max(span.begin, period.begin), end=min(span.end, period.end))
