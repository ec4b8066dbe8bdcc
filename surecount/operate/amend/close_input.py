"""Ask for the evidence on input, for ``surecount close``."""

from __future__ import annotations

from dataclasses import replace
from typing import NamedTuple

from surecount.answers.view.memory import memories_of
from surecount.cluster.flink.rest import Flink
from surecount.history.evidence.doubts import Doubt
from surecount.history.evidence.exact import PARTIAL
from surecount.history.evidence.input import lost_books
from surecount.history.evidence.input.gaps import RECORDS_GONE, Gap
from surecount.history.evidence.input.witnesses import Witnesses
from surecount.history.evidence.proven import is_proven
from surecount.history.journal.entries import Close
from surecount.history.journal.log import Journal
from surecount.history.periods.bounds import Period, RefusedError, shown
from surecount.history.versions import History
from surecount.model.config import Pipeline
from surecount.model.config.generations import REBUILD


class PeriodInput(NamedTuple):
    """The ``doubts`` that a close may accept, and the losses that a start has accepted, which leave it ``unproven``.

    Without its ledger a job ``is_stuck``, or may be, so a close does not wait for it before it refuses. The ``notes``
    name the witnesses that were not reached.
    """

    doubts: list[Doubt]
    unproven: list[str]
    is_stuck: bool
    notes: list[str]


def ask(pipeline: Pipeline, flink: Flink | None, history: History, journal: Journal, period: Period) -> PeriodInput:
    """Ask all that remembers the past. Raises SurecountError for a loss after which no audit passes."""
    down: list[str] = []
    views = memories_of(pipeline, down.append)
    lost_books.check_journal(pipeline, journal, views)
    witnesses = Witnesses(pipeline, history, journal, views)
    losses = [*witnesses.losses(), *witnesses.behind_group()]
    if alarms := [gap for gap in losses if not gap.is_accepted]:
        raise RefusedError("; ".join(gap.why for gap in alarms), alarms[0].hint)
    doubts = [Doubt(RECORDS_GONE, gap.why, gap.hint) for gap in witnesses.of_views() or _lost_adjustments(witnesses)]
    lost_ledger = (
        None
        if _may_have_had_no_ledger(pipeline, flink, history, journal)
        else lost_books.unexplained_outputs(pipeline, flink)
    )
    if lost_ledger:
        doubts.append(Doubt(RECORDS_GONE, lost_ledger, lost_books.LEDGER_FIX))
    switch = journal.switch
    if switch is not None and switch.lacks_until is not None and period.begin <= switch.lacks_until:
        problem = f"{switch.id} lacked raw records until {shown(switch.lacks_until // 1000 * 1000, period.zone)}"
        doubts.append(
            Doubt(PARTIAL, problem, f"if another topic has all records, list it in place of this one, {REBUILD}")
        )
    unproven = [gap.why for gap in losses if period.begin <= gap.until]
    notes = [
        f"the view's {name} store does not answer, and was not asked for outputs that Kafka has lost" for name in down
    ]
    return PeriodInput(doubts, unproven, lost_ledger is not None, notes)


def _lost_adjustments(witnesses: Witnesses) -> list[Gap]:
    """Corrections that get the offsets of lost ones seem to be in a statement, so its adjustments lack them."""
    closes = witnesses.journal.periods.values()
    gaps = witnesses.lost_corrections(min(close.number for close in closes)) if closes else []
    return [replace(gap, why=f"the adjustments of closed periods may be wrong: {gap.why}") for gap in gaps]


def _may_have_had_no_ledger(pipeline: Pipeline, flink: Flink | None, history: History, journal: Journal) -> bool:
    """Whether the outputs may be of a user's own job, which Flink has forgotten. Such a period closes as unproven."""
    if flink is None or any(past.runs for past in history.values()):
        return False
    if any(flink.running(job.name) for job in pipeline.jobs):
        return False
    return all(isinstance(entry, Close) and not is_proven(entry) for entry in journal.with_cuts)
