"""The member ``audit`` of a statement. It says what neither the audit nor a continuous one has proven."""

from __future__ import annotations

from collections.abc import Collection
from typing import Any, NamedTuple

from surecount.audit.books.report import Report
from surecount.feed.rejects.of_period import Outstanding, lost_rejects
from surecount.history.journal.entries import Cut
from surecount.history.journal.log import Journal
from surecount.history.periods.bounds import Period
from surecount.history.periods.statement import Draft
from surecount.history.versions import NO_PAST, History
from surecount.model.config import Pipeline
from surecount.operate.amend import close_doubts
from surecount.operate.amend.close_books import verdict_of_period
from surecount.operate.amend.close_doubts import Obstacle
from surecount.operate.amend.close_input import PeriodInput
from surecount.operate.amend.close_rules import PeriodRules
from surecount.operate.amend.period_rows import FromView

NO_LEDGER = "no run ledger tells whether the whole period was counted by the present rules"


class Followed(NamedTuple):
    """What a continuous audit has proven: the aggregates that it has ``judged``, their ``rows``, and ``entries``."""

    judged: frozenset[str]
    rows: frozenset[str]
    entries: frozenset[str]


class Candidate(NamedTuple):
    """A period that is being closed, and what was read of it up to the ``cut``.

    ``draft`` has its rows, which are from the ``view`` if there is one. ``obstacle`` says why a recount cannot help.
    """

    period: Period
    cut: Cut
    journal: Journal
    draft: Draft
    view: FromView | None
    rejects: Outstanding
    obstacle: Obstacle
    rules: PeriodRules
    of_input: PeriodInput


def verdict(
    pipeline: Pipeline,
    history: History,
    candidate: Candidate,
    report: Report,
    proven: Followed,
    lacking: Collection[str],
) -> dict[str, Any]:
    """Kafka may have deleted outputs of the ``lacking`` aggregates."""
    period, view = candidate.period, candidate.view
    unproven = [*candidate.of_input.unproven]
    unproven += report.unproven_in(period.begin, period.end, proven.judged | proven.entries)
    # Kafka may lack both the input and the outputs of a window, which the audit then does not see.
    if view and (names := [name for name in lacking if name not in proven.judged or name not in proven.rows]):
        unproven.append(
            f"Kafka may have deleted outputs of the period: the rows are from the {view.store} store, and no "
            f"continuous audit has proven all of {', '.join(names)}"
        )
    if lost := lost_rejects(pipeline, candidate.journal, history, period.begin):
        unproven.append(lost)
    if not any(one.is_recorded for one in history.get("aggregate", NO_PAST).versions):
        unproven.insert(0, NO_LEDGER)

    notes = [*report.notes, *candidate.of_input.notes]
    if proven.judged:
        notes.append(f"`audit --follow` has proven {', '.join(sorted(proven.judged))}")
    books = verdict_of_period(report, candidate.draft.totals, candidate.rejects.reasons.total())
    member = {"balanced": report.balanced, "verdict": books, "unproven": unproven, "notes": notes}
    if report.basis is not None:
        member["proof"] = "subtotals" if report.basis.stored else "topics"
    if report.copies is not None:
        notes += close_doubts.notes_of_copies(report.copies)
        member["copies"] = report.copies.to_dict()
    member["rejects"] = dict(sorted(candidate.rejects.reasons.items()))
    return member
