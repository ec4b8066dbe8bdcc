"""Commits that a release before 0.6.0 has lost are reported until somebody accepts them."""

from __future__ import annotations

import pytest

from surecount.cluster.flink.snapshots import Folders
from tests.simulation import commands
from tests.support.interleavings import PIPELINE
from tests.support.lost_commits import write_lost_commits
from tests.support.pipelines import life_of

LOSS = "shop.aggregate: commits failed: 2 of results in run 1"


@pytest.mark.parametrize("is_running", [True, False])
def test_status_and_doctor_fail_until_the_loss_is_accepted(simulate, is_running: bool) -> None:
    run = simulate(PIPELINE)
    run.command("submit")
    run.command("stop")
    [first] = life_of(run).ledger(run.job).runs()
    write_lost_commits(Folders.of(run.flink).savepoints, run.job.name, first, {"results": 2})
    if is_running:
        run.command("start")

    def reported_by_status() -> int:
        problems = commands.run(run.world, run.cluster, "status", "--json").json()["problems"]
        return sum(LOSS in problem for problem in problems)

    assert reported_by_status() == 1
    assert LOSS in run.command("doctor", expect=1)
    assert LOSS not in run.command("doctor", "--accept", "lost_commits")
    assert reported_by_status() == 0
