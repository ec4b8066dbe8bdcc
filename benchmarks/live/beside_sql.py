"""The benchmark ``live``: compare the cores that surecount and Flink SQL take for the reference meter."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path

from benchmarks import compare
from benchmarks.fairness import BestSettings
from benchmarks.live import reference, report
from benchmarks.live.feed import supply
from benchmarks.live.report import OURS, SQL, LiveRun
from benchmarks.live.runs import Schedule, measure
from benchmarks.peers.on_flink import FlinkPeer
from benchmarks.peers.peer import Peer
from benchmarks.session import Session, check_names
from surecount.cli.console import err
from surecount.errors import SurecountError
from tests.support import reference_meter

PROGRAMS = (OURS, SQL)
SUBTASKS = (1, 2, 4, 8)


@dataclass(frozen=True)
class Plan:
    """What to compare. The first job of each program warms up for ``first_warm_up_s``, since the JVMs are cold.

    Jobs that run ``apart`` each get a new stack. Then each is a first one, and its memory is measured.
    """

    programs: Sequence[str] = PROGRAMS
    subtasks: Sequence[int] = SUBTASKS
    rounds: int = 3
    schedule: Schedule = field(default_factory=Schedule)
    first_warm_up_s: int = 40
    apart: bool = False


def run(session: Session, plan: Plan, to: Path, earlier: Sequence[LiveRun] = ()) -> str:
    """Print each run, then tables of medians, which include the ``earlier`` runs. Returns the tables.

    They are also written to the folder ``to``, with the runs. Raises SurecountError for a plan that cannot be measured,
    and at the end if a run has failed or was wrong.
    """
    check_names(plan.programs, PROGRAMS)
    if plan.schedule.seconds % reference_meter.CHECKPOINT_S or plan.schedule.silence_s % reference_meter.CHECKPOINT_S:
        raise SurecountError(
            "a measurement takes whole checkpoint intervals", f"give multiples of {reference_meter.CHECKPOINT_S} s"
        )
    runs = list(earlier)
    try:
        for ran in _rounds(session, plan):
            runs.append(ran)  # noqa: PERF402  # runs before an interrupt are kept
    finally:
        compare.keep(to, "live", runs, report.tables(runs))
    if failed := [ran.lines() for ran in runs if ran.wrong]:
        raise SurecountError("\n".join(failed), exit_code=1)
    return report.tables(runs)


def _rounds(session: Session, plan: Plan) -> Iterator[LiveRun]:
    best = {subtasks: BestSettings() for subtasks in plan.subtasks}
    for number in range(plan.rounds):
        for subtasks in plan.subtasks:
            for program in plan.programs:
                once = partial(_once, session, plan, f"round {number + 1}", program, subtasks)
                # A peer belongs to its stack, which a job may replace. So it is chosen by name.
                names = {settings: settings for settings in _peer(session, plan, program).variants()}
                yield best[subtasks].run(program, names, once)


def _peer(session: Session, plan: Plan, program: str) -> Peer:
    session.stage(max(reference.SLOTS, *plan.subtasks), reference.SETTINGS)
    return session.peer(program)


def _once(session: Session, plan: Plan, when: str, program: str, subtasks: int, settings: str) -> LiveRun:
    if plan.apart and session.warm:
        session.close()
    peer = _peer(session, plan, program).variants()[settings]
    assert isinstance(peer, FlinkPeer)
    first = replace(plan.schedule, warm_up_s=max(plan.first_warm_up_s, plan.schedule.warm_up_s), with_memory=plan.apart)
    schedule = plan.schedule if f"live, {program}" in session.warm else first
    session.warm.add(f"live, {program}")
    ran = measure(program, peer, subtasks, schedule, supply(first.most_events))
    err.print(f"{when}: {ran.lines()}", highlight=False, soft_wrap=True, markup=False)
    return ran
