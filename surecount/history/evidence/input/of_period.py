"""Ask for the evidence on input, for ``surecount close``."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import NamedTuple

from surecount.cluster.flink.rest import Flink
from surecount.history.evidence.doubts import Doubt
from surecount.history.evidence.input import cut_start, lost_books
from surecount.history.evidence.input.gaps import REBUILD_FIX, Gap
from surecount.history.evidence.input.witnesses import Witnesses
from surecount.history.evidence.proven import is_proven
from surecount.history.journal.log import Journal
from surecount.history.periods.bounds import Period, RefusedError, shown
from surecount.history.versions import History
from surecount.model.config import Pipeline
from surecount.model.config.generations import REBUILD
from surecount.model.refusals import INCOMPLETE, PARTIAL, RECORDS_GONE


class PeriodInput(NamedTuple):
    """The ``doubts`` about a period's input, and those ``of_adjustments`` of the periods that are closed.

    Without its ledger a job ``is_stuck``, or may be, so a close does not wait for it before it refuses.
    """

    doubts: list[Doubt]
    of_adjustments: list[Doubt]
    is_stuck: bool


def ask(witnesses: Witnesses, flink: Flink | None, period: Period) -> PeriodInput:
    """Ask all that remembers the past. Raises SurecountError for a loss after which no audit passes."""
    pipeline, journal = witnesses.pipeline, witnesses.journal
    lost_books.check_journal(pipeline, journal, witnesses.views)
    losses = [*witnesses.losses(), *witnesses.behind_group()]
    if alarms := [gap for gap in losses if not gap.is_accepted]:
        raise RefusedError("; ".join(gap.why for gap in alarms), alarms[0].hint)

    lost_outputs = witnesses.of_views()
    doubts = [Doubt(RECORDS_GONE, gap.why, gap.hint) for gap in lost_outputs]
    lost_ledger = None
    if not _may_have_had_no_ledger(pipeline, flink, witnesses.history, journal):
        lost_ledger = lost_books.unexplained_outputs(pipeline, flink)
    if lost_ledger:
        doubts.append(Doubt(RECORDS_GONE, lost_ledger, lost_books.LEDGER_FIX))
    doubts += _of_first_records(witnesses, period)
    # A start has accepted these losses, so that the jobs could continue. That does not accept them for a bill.
    doubts += [Doubt(RECORDS_GONE, gap.why, gap.hint or REBUILD_FIX) for gap in losses if period.begin <= gap.until]

    lost_adjustments = [] if lost_outputs else _lost_adjustments(witnesses)
    of_adjustments = [Doubt(RECORDS_GONE, gap.why, gap.hint) for gap in lost_adjustments]
    return PeriodInput(doubts, of_adjustments, lost_ledger is not None)


def _of_first_records(witnesses: Witnesses, period: Period) -> Iterator[Doubt]:
    """The records that were gone when the generation began."""
    other_topic = f"if another topic has all records, list it in place of this one, {REBUILD}"

    def time_of(ms: int) -> str:
        return shown(ms // 1000 * 1000, period.zone)

    switch = witnesses.journal.switch
    if switch is not None and switch.lacks_until is not None and period.begin <= switch.lacks_until:
        yield Doubt(PARTIAL, f"{switch.id} lacked raw records until {time_of(switch.lacks_until)}", other_topic)
    first_runs = [past.runs[0] for past in witnesses.history.values() if past.runs]
    if (cut := cut_start.find(witnesses.pipeline, first_runs)) and period.begin <= cut.until:
        problem = f"the period is incomplete: {cut.why}, which may be of times until {time_of(cut.until)}"
        yield Doubt(INCOMPLETE, problem, f"close only later times; or, {other_topic}")


def _lost_adjustments(witnesses: Witnesses) -> list[Gap]:
    """Corrections that get the offsets of lost ones seem to be in a statement, so its adjustments lack them."""
    closes = witnesses.journal.periods.values()
    gaps = witnesses.lost_corrections(min(close.number for close in closes)) if closes else []
    return [replace(gap, why=f"the adjustments of closed periods may be wrong: {gap.why}") for gap in gaps]


def _may_have_had_no_ledger(pipeline: Pipeline, flink: Flink | None, history: History, journal: Journal) -> bool:
    """Whether the outputs may be of a user's own job, which Flink has forgotten."""
    if flink is None or any(past.runs for past in history.values()):
        return False
    if any(flink.running(job.name) for job in pipeline.jobs):
        return False
    return not (journal.voids or journal.recounts or journal.switch or any(map(is_proven, journal.periods.values())))
