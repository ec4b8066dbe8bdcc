"""A period that is being closed, and the member ``audit`` of its statement."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Any, NamedTuple

from surecount.audit.books.report import Report
from surecount.history.evidence.closing import AUDIT_FIX, PeriodFacts
from surecount.history.evidence.verdict import Verdict
from surecount.history.journal.entries import Cut
from surecount.history.periods.statement import Draft
from surecount.model.refusals import INCOMPLETE, NO_LEDGER, RECORDS_GONE, REJECTS_GONE, UNAUDITED
from surecount.operate.amend import close_findings
from surecount.operate.amend.close_books import verdict_of_period
from surecount.operate.amend.period_rows import FromView

_UNCHECKED = (NO_LEDGER, UNAUDITED, REJECTS_GONE, RECORDS_GONE, INCOMPLETE)
"""The codes of the doubts that ``audit.unproven`` repeats: something is lost, and cannot be checked."""


class Followed(NamedTuple):
    """What a continuous audit has proven: the aggregates that it has ``judged``, their ``rows``, and ``entries``."""

    judged: frozenset[str]
    rows: frozenset[str]
    entries: frozenset[str]


class Candidate(NamedTuple):
    """What was read of a period up to the ``cut``. ``draft`` has its rows, from the ``view`` if there is one."""

    facts: PeriodFacts
    cut: Cut
    draft: Draft
    view: FromView | None


def view_gap(view: FromView | None) -> str | None:
    """Name the first offsets that a database lacks."""
    if view is None or not view.gaps:
        return None
    gap = view.gaps[0]
    return f"the offsets {gap.first_offset:,} to {gap.last_offset:,} of {gap.topic}-{gap.partition} ({gap.reason})"


def unchecked(candidate: Candidate, report: Report, proven: Followed, lacking: Collection[str]) -> list[str]:
    """What neither the audit nor a continuous one has proven. Kafka may lack outputs of the ``lacking`` aggregates."""
    period, view = candidate.facts.period, candidate.view
    lines = report.unproven_in(period.begin, period.end, proven.judged | proven.entries)
    lines = [line.removeprefix("unproven: ") for line in lines]
    # Kafka may lack both the input and the outputs of a window, which the audit then does not see.
    if view and (names := [name for name in lacking if name not in proven.judged or name not in proven.rows]):
        lines.append(
            f"Kafka may have deleted outputs of the period: the rows are from the {view.store} store, and no "
            f"continuous audit has proven all of {', '.join(names)}"
        )
    return lines


def audit_member(
    candidate: Candidate, report: Report, proven: Followed, verdict: Verdict, silent_stores: Sequence[str]
) -> dict[str, Any]:
    """The member ``audit`` of the statement. ``silent_stores`` are the view's databases that have not answered."""
    rejects = candidate.facts.rejects
    silent = "the view's {} store does not answer, and was not asked for outputs that Kafka has lost"
    notes = [*report.notes, *map(silent.format, silent_stores)]
    if proven.judged:
        notes.append(f"`audit --follow` has proven {', '.join(sorted(proven.judged))}")

    rejected = rejects.open.total() + rejects.dismissed_reasons.total()
    member = {
        "balanced": report.balanced,
        "verdict": verdict_of_period(report, candidate.draft.totals, rejected),
        "unproven": [doubt.problem for doubt in verdict.doubts if doubt.code in _UNCHECKED or doubt.fix == AUDIT_FIX],
        "notes": notes,
    }
    if report.basis is not None:
        member["proof"] = "subtotals" if report.basis.stored else "topics"
    if report.copies is not None:
        notes += close_findings.notes_of_copies(report.copies)
        member["copies"] = report.copies.to_dict()
    member["rejects"] = dict(sorted(rejects.open.items()))
    member["dismissed"] = [*rejects.dismissed]
    return member
