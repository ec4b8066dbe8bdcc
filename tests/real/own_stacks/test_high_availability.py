"""A job survives `kill -9` of a JobManager and of ZooKeeper, and its results stay exact."""

from __future__ import annotations

import os
import re
import signal
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from surecount._util.waiting import wait_until
from surecount.audit.run import audit
from surecount.cluster.local import processes, zookeeper
from surecount.cluster.local.layout import Layout
from surecount.cluster.local.spec import load_stack
from surecount.cluster.local.stack import Stack
from surecount.errors import SurecountError
from tests.support.pipelines import Load, Running, running_stack

pytestmark = pytest.mark.release

PIPELINE = """
[source]
topics = ["NAME.in"]
event_time = { field = "ts", unit = "ms" }
out_of_orderness = "2 s"
idle_after = "5 s"

[[aggregate]]
name = "per_customer"
key = ["customer"]
sum = ["amount"]
window = "5 s"

[checkpoint]
interval = "2 s"
"""
LOST_CONNECTION = re.compile(r"State change: LOST|[Hh]eartbeat of .* timed out")
# ZooKeeper ends the session of a killed JobManager after 10 s. Then the standby JobManager takes over, and restores the
# job. On a busy machine all this takes up to three times as long.
TAKEOVER_S = 90.0


@pytest.fixture(scope="module")
def stack(tmp_path_factory: pytest.TempPathFactory, request: pytest.FixtureRequest) -> Iterator[Stack]:
    """A stack for this file only, with --ha."""
    stack = Stack(tmp_path_factory.mktemp("ha"), is_owned=True)
    with running_stack(stack, request, ha=True):
        yield stack
    assert processes.find(stack.directory) == []
    assert not stack.directory.exists()


def kill(stack: Stack, name: str) -> float:
    """Kill a process with SIGKILL, and return the time of the kill."""
    pid = stack.processes()[name]
    print(f"kill -9 {pid} ({name})")
    os.kill(pid, signal.SIGKILL)
    return time.monotonic()


def zookeeper_port(stack: Stack) -> int:
    spec = load_stack(Layout(stack.directory).stack_file)
    assert spec is not None
    assert spec.zookeeper_port is not None
    return spec.zookeeper_port


def leader(stack: Stack) -> str:
    """Wait for a leading JobManager, and return its name."""
    found = wait_until(lambda: stack.status().leader, TAKEOVER_S, "a leading JobManager", seen=stack.status)
    assert found is not None
    return found


def log_sizes(stack: Stack) -> dict[Path, int]:
    return {log: log.stat().st_size for log in stack.logs_dir.glob("*manager-*.log")}


def lost_connections(stack: Stack, since: dict[Path, int]) -> list[str]:
    """Return new log lines about lost ZooKeeper sessions and missed heartbeats of JobManagers and TaskManagers.

    On a busy machine, processes may get no CPU for that long.
    """
    found = []
    for log in log_sizes(stack):
        with log.open(encoding="utf-8", errors="replace") as lines:
            lines.seek(since.get(log, 0))
            found += [line for line in lines if LOST_CONNECTION.search(line)]
    return found


def test_a_job_survives_killed_jobmanager_and_zookeeper(
    make: Callable[..., Running], load: Callable[..., Load], stack: Stack
) -> None:
    run = make(PIPELINE)
    job = run.submit()
    feeding = load(run.pipeline, rate=1_000, keys=50, late=0.01, bad=0.005, disorder_ms=1000, seed=11)

    def last_checkpoint() -> int:
        """Return the number of the last checkpoint, or 0 if none is known. A new JobManager continues the numbers."""
        try:
            found = run.flink.checkpoints(job)["latest"]["completed"]
        except SurecountError:  # the other JobManager has not taken over yet
            return 0
        return int(found["id"]) if found else 0

    def wait_for_checkpoints(since: float, before: int, what: str) -> None:
        # The first checkpoint may have begun before the kill.
        wait_until(lambda: last_checkpoint() > before + 1, TAKEOVER_S, f"a checkpoint after {what}")
        print(f"checkpoint {last_checkpoint()} after {before} at the kill of {what}: {time.monotonic() - since:.1f} s")

    wait_until(lambda: last_checkpoint() >= 2, 60, "two checkpoints", seen=last_checkpoint)
    first = leader(stack)
    before = last_checkpoint()
    wait_for_checkpoints(kill(stack, first), before, "the leading JobManager")
    second = leader(stack)
    assert second != first

    def since_restart() -> int:
        return int(run.flink.vertices(job)[0]["duration"])  # ms

    before, running_ms, logged = last_checkpoint(), since_restart(), log_sizes(stack)
    killed = kill(stack, "zookeeper")
    wait_until(lambda: zookeeper.in_service(zookeeper_port(stack)), 60, "ZooKeeper to be back", poll_s=0.05)
    down_s = time.monotonic() - killed
    wait_for_checkpoints(killed, before, f"ZooKeeper, which was down for {down_s:.1f} s")
    if not (lost := lost_connections(stack, logged)):
        assert since_restart() > running_ms  # the job was not restarted
        assert leader(stack) == second
    print("".join(lost))

    sent = feeding.end()
    report = audit(run.pipeline)
    print(report.summary())
    assert report.balanced, report.summary()
    assert report.books[0].records_in == sent.records
    assert report.books[0].results > sent.events / 2
