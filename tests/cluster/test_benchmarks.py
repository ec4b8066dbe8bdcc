"""A benchmark counts all processes that work for a job."""

from __future__ import annotations

from pathlib import Path

import pytest

from benchmarks.driver import Case, Driver
from benchmarks.events import Events
from benchmarks.peers.on_flink import FlinkRun
from benchmarks.peers.ours.peer import Ours
from benchmarks.peers.work import Work
from benchmarks.sampling import own_cpu_s
from benchmarks.stage import Stage
from surecount.local.stack import Stack


@pytest.mark.usefixtures("no_jobs_left")
def test_the_cpu_time_of_a_run_includes_client_and_python_workers(stack: Stack, tmp_path: Path) -> None:
    client_s = 0.0

    class Watched(Ours):
        def start(self, work: Work) -> FlinkRun:
            nonlocal client_s
            before_s, running = own_cpu_s(), super().start(work)
            client_s = own_cpu_s() - before_s
            parents = {worker.process.ppid() for worker in stack.workers("taskmanager-1")}
            assert parents and parents <= {*self.cluster()}
            return running

    stage, case = Stage(stack, tmp_path), Case("counted", Events(0, keys=10, per_window=10), (1_000,))
    ran = Driver(stage, case, limit_s=180).run("surecount", Watched(stage), 1_000)
    assert not ran.wrong
    assert ran.cpu_s > client_s > 0
