"""A benchmark checks the results of a job, and counts all processes that work for it."""

from __future__ import annotations

import json
from contextlib import closing
from pathlib import Path

import pytest

from benchmarks.cases import Case
from benchmarks.driver import Driver
from benchmarks.events import Events
from benchmarks.meter import beside_sql
from benchmarks.meter.records import Records
from benchmarks.meter.workload import Workload
from benchmarks.peers.on_flink import FlinkRun
from benchmarks.peers.ours.peer import Ours
from benchmarks.peers.work import Work
from benchmarks.session import Session
from benchmarks.stage import Stage
from surecount.cluster.local.stack import Stack

pytestmark = pytest.mark.release


@pytest.mark.usefixtures("no_jobs_left")
def test_a_run_on_mixed_records_is_exact_and_includes_the_python_workers(stack: Stack, tmp_path: Path) -> None:
    class Watched(Ours):
        def start(self, work: Work) -> FlinkRun:
            running = super().start(work)
            parents = {worker.process.ppid() for worker in stack.workers("taskmanager-1")}
            assert parents and parents <= {*self.cluster()}
            return running

    stage, case = Stage(stack, tmp_path), Case("counted", Events(0, keys=10, per_window=10, shape="mixed"), (2_000,))
    ran = Driver(stage, case, limit_s=180, profile=True).run("surecount", Watched(stage), 2_000)
    assert not ran.wrong
    assert ran.seconds > 0 and ran.cpu_s > 0
    assert {"TaskManager", "Python workers", "broker"} <= {group.partition(": ")[0] for group in ran.threads}


@pytest.mark.soak
@pytest.mark.usefixtures("no_jobs_left")
def test_both_programs_give_the_totals_of_a_meter_with_ids_and_twelve_aggregates(
    stack: Stack, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setitem(beside_sql.ROWS, "tiny", Workload("tiny", Records(400), 1_440, by_type=True, with_ids=True))
    plan = beside_sql.Plan(["tiny"], ["surecount", "flink-sql"], rounds=1, warm_up=False)
    with closing(Session(running=stack.directory)) as session:
        beside_sql.run(session, plan, tmp_path, as_json=True)
    ours, sql = json.loads(capsys.readouterr().out)
    assert [(run["count"], run["wrong"], len(run["jobs"])) for run in (ours, sql)] == [(420, "", 1), (420, "", 1)]
    assert ours["seconds"] == sum(ours["jobs"]) and ours["totals"] == sql["totals"] > 300
