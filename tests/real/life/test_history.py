"""One history on a real stack and in the simulation: both hold against the model, and give the same answers."""

from __future__ import annotations

from pathlib import Path

import pytest

from surecount.cluster.local.stack import Stack
from tests.simulation.histories.desk import Desk
from tests.simulation.histories.plan import Plan, Step
from tests.simulation.histories.real_stage import RealStage
from tests.simulation.histories.rules import Rules
from tests.simulation.histories.running import simulate, take_steps, without_timing
from tests.simulation.world import START_MS

pytestmark = pytest.mark.release

PLAN = Plan(
    1,
    Rules(has_ids=True, zone="Europe/Berlin"),
    (
        Step("days", 1, days=20),
        Step("kill", 1),
        Step("junk", 1),
        Step("days", 2, days=75),
        Step("old", 3),
        Step("replay", 1),
        Step("void", 4, trouble="killed", at=4),
        Step("void", 5),
        Step("close", 1),
        Step("upgrade", 2),
        Step("days", 3, days=1),
        Step("recount", 5, trouble="jobs_killed", at=8),
        Step("query", 1),
        Step("periods", 1),
        Step("explain", 1),
        Step("follow", 1),
        Step("audit", 1),
        Step("tamper", 2),
    ),
)


@pytest.mark.timeout(1_800)
@pytest.mark.usefixtures("no_jobs_left")
def test_a_history_gives_the_same_answers_as_in_the_simulation(stack: Stack, tmp_path: Path) -> None:
    simulated = simulate(PLAN)
    assert not simulated.fault, simulated
    for command in ("void", "close", "recount", "upgrade", "rejects replay", "explain"):
        assert simulated.counts[f"{command}: exit code 0"], command
    desk = Desk(RealStage(stack, tmp_path, START_MS), PLAN)
    try:
        take_steps(desk)
    finally:
        print(*desk.story, sep="\n")
    assert without_timing(desk.answers) == without_timing(simulated.answers)
