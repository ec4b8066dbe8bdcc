"""The refusals of ``surecount close`` that can be overridden, each with its problem and its fix."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence

from surecount.amend.period_rows import FromView
from surecount.audit.books.copy_books import Cases, CopyBooks
from surecount.config.generations import REBUILD
from surecount.engine.reasons import BEYOND_HORIZON
from surecount.history.evidence.doubts import Doubt
from surecount.journal.advice import SETTLE, recount_command
from surecount.journal.entries import Span
from surecount.journal.log import Journal
from surecount.periods.bounds import Period, shown
from surecount.periods.statement import Draft
from surecount.rejects.of_period import Outstanding

CODES = UNSETTLED, LEFT_OPEN, VIEW_GAPS, OTHER_WINDOWS, TOO_OLD, PARTIAL, MIXED_RULES, COPIES = (
    "unsettled", "left_open", "view_gaps", "other_windows", BEYOND_HORIZON, "partial", "mixed_rules", "copies",
)  # fmt: skip

Obstacle = Callable[[Sequence[Span]], str | None]
"""Why a recount of some windows would be refused."""


def recount_fix(spans: Sequence[Span], obstacle: Obstacle) -> str:
    """Name the recount of some windows, or say why there is none."""
    names = sorted({span.aggregate for span in spans})
    begin, end = min(span.begin for span in spans), max(span.end for span in spans)
    if why := obstacle([Span(name, begin, end) for name in names]):
        return f"no recount can help, as {why}"
    return f"run `{recount_command(Span(' --aggregate '.join(names), begin, end))}`"


def of_marks(period: Period, journal: Journal, draft: Draft, obstacle: Obstacle) -> Iterator[Doubt]:
    """The rows that are not exact."""
    marked = [span for span in period.spans if draft.totals[span.aggregate].marked[UNSETTLED]]
    if spans := [*marked, *(_within(span, period) for _, span in journal.unsettled() if period.overlaps(span))]:
        names = ", ".join(sorted({span.aggregate for span in spans}))
        problem = f"a min, max, latest or distinct of {names} is unsettled, and may be wrong"
        yield Doubt(
            UNSETTLED, problem, f"`{SETTLE}` says why, and queries mark the rows; {recount_fix(spans, obstacle)}"
        )


def of_recounts(period: Period, journal: Journal, obstacle: Obstacle) -> Iterator[Doubt]:
    """The windows that a recount has left out, which so have the rules from before it."""
    if left := [(recount, _within(span, period)) for recount, span in journal.left_open() if period.overlaps(span)]:
        (recount, span), *_ = left
        problem = f"{recount.id} has left out the windows of {span.aggregate} from {shown(span.begin, period.zone)}"
        yield Doubt(LEFT_OPEN, f"{problem}, which were open then", recount_fix([span for _, span in left], obstacle))


def of_rebuild(period: Period, journal: Journal) -> Iterator[Doubt]:
    """The windows that this generation has counted without all their raw records."""
    switch = journal.switch
    if switch is not None and switch.lacks_until is not None and period.begin <= switch.lacks_until:
        problem = f"{switch.id} lacked raw records until {shown(switch.lacks_until // 1000 * 1000, period.zone)}"
        yield Doubt(PARTIAL, problem, f"restore these records, {REBUILD}")


def of_view(view: FromView | None) -> Iterator[Doubt]:
    """What a database lacks."""
    for gap in view.gaps[:1] if view else ():
        problem = (
            f"Kafka may have deleted outputs of the period, and the view lacks the offsets {gap.first_offset:,} to "
            f"{gap.last_offset:,} of {gap.topic}-{gap.partition} ({gap.reason})"
        )
        yield Doubt(VIEW_GAPS, problem, "make sure that they are older than the period")


def of_rejects(rejects: Outstanding, obstacle: Obstacle) -> Iterator[Doubt]:
    """The events that were too old for ingest."""
    if spans := [*rejects.too_old.values()]:
        problem = f"{rejects.reasons[TOO_OLD]:,} events of the period were rejected as {TOO_OLD}, and are in no number"
        replay = f"run `surecount rejects replay PIPELINE --reason {TOO_OLD}`, which leaves out copies"
        yield Doubt(TOO_OLD, problem, replay if obstacle(spans) else f"{recount_fix(spans, obstacle)}, or {replay}")


def of_partial_rows(period: Period, draft: Draft, obstacle: Obstacle) -> Iterator[Doubt]:
    """Without a run ledger, only marks tell of other rules."""
    if marked := [span for span in period.spans if draft.totals[span.aggregate].marked[PARTIAL]]:
        names = ", ".join(span.aggregate for span in marked)
        yield Doubt(PARTIAL, f"rows of {names} are marked as partial", recount_fix(marked, obstacle))


def of_copies(period: Period, copies: CopyBooks | None, obstacle: Obstacle) -> Iterator[Doubt]:
    """The ids that count twice, and the dropped copies that would have given other numbers."""
    if copies is None or not (problems := [*_copy_problems(copies)]):
        return
    fixes = []
    if copies.counted_twice.count:
        fixes.append(f"to count each id once, {recount_fix(period.spans, obstacle)}")
    if copies.other_values.count or copies.other_window.count:
        fixes.append(
            "if the records of an id are different events, or the wrong one counts, run `surecount void PIPELINE --id "
            f"ID`, and send the right ones with new ids; if source.event_id is not unique, correct it, {REBUILD}"
        )
    told = (f"{problem}: {'; '.join(cases.examples)}" for problem, cases in problems)
    yield Doubt(COPIES, "; ".join(told), "; ".join(fixes))


def notes_of_copies(copies: CopyBooks) -> list[str]:
    """The numbers in words, for the statement."""
    notes = [problem for problem, _ in _copy_problems(copies)]
    if not copies.is_complete:
        notes.append("not all copies were compared with the records that count, as Kafka may have deleted some")
    return notes


def _copy_problems(copies: CopyBooks) -> Iterator[tuple[str, Cases]]:
    for cases, what in (
        (copies.counted_twice, "ids count twice in the period"),
        (copies.other_values, "dropped copies differ in a key or an amount from the record that counts"),
        (copies.other_window, "dropped copies differ in their window from the record that counts"),
    ):
        if cases.count:
            yield f"{cases.count:,} {what}", cases


def _within(span: Span, period: Period) -> Span:
    return span._replace(begin=max(span.begin, period.begin), end=min(span.end, period.end))
