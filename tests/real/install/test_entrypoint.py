"""The image's entrypoint runs a TaskManager, and leaves no process behind when the TaskManager is killed."""

from __future__ import annotations

import os
import signal
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path

import psutil
import pytest

from surecount._util.places import PROJECT
from surecount._util.waiting import wait_until
from surecount.cluster.container import health
from surecount.cluster.local.flink import conf_value
from surecount.cluster.local.processes import is_alive
from surecount.cluster.local.stack import Stack
from tests.support.pipelines import Running

pytestmark = pytest.mark.release

NAME = "127.0.0.1"
PIPELINE = """
[source]
topics = ["NAME.in"]
event_time = { field = "ts", unit = "ms" }
idle_after = "1 s"

[[aggregate]]
name = "per_k"
key = ["k"]
window = "1 s"
"""


@pytest.fixture
def entrypoint(stack: Stack, tmp_path: Path) -> Iterator[subprocess.Popen[bytes]]:
    """Run ``entrypoint.sh taskmanager`` with one slot until it is registered with the stack's JobManager."""
    conf = (stack.directory / "conf" / "config.yaml").read_text(encoding="utf-8")
    settings = {
        "jobmanager.rpc.address": NAME,
        "jobmanager.rpc.port": conf_value(conf, "jobmanager.rpc.port"),
        "taskmanager.numberOfTaskSlots": "1",
        "taskmanager.memory.process.size": "1500 mb",
    }
    properties = "\n".join(f"{key}: {value}" for key, value in settings.items())
    environ = {
        **os.environ, "SURECOUNT_ROLE_DIR": str(tmp_path / "role"), "FLINK_PROPERTIES": properties,
    }  # fmt: skip
    with (tmp_path / "out").open("wb") as output:
        process = subprocess.Popen(
            [PROJECT / "deploy" / "entrypoint.sh", "taskmanager", NAME],
            env=environ,
            stdout=output,
            stderr=subprocess.STDOUT,
        )
        try:
            wait_until(
                lambda: process.poll() is not None or health.taskmanager(NAME, [stack.flink_url]),
                60,
                "the TaskManager to be registered",
                seen=lambda: (tmp_path / "out").read_text(encoding="utf-8", errors="replace")[-2000:],
            )
            yield process
        finally:
            process.terminate()
            process.wait(timeout=60)


def test_python_workers_end_when_their_taskmanager_is_killed(
    entrypoint: subprocess.Popen[bytes], make: Callable[..., Running]
) -> None:
    assert entrypoint.poll() is None
    # The stack's own TaskManager has four slots, so the job uses both.
    make(PIPELINE, partitions=5).submit(parallelism=5)
    (taskmanager,) = psutil.Process(entrypoint.pid).children()
    assert "TaskManagerRunner" in " ".join(taskmanager.cmdline())

    def workers() -> list[psutil.Process]:
        return [child for child in taskmanager.children(recursive=True) if "beam_boot" in " ".join(child.cmdline())]

    wait_until(workers, 60, "a Python worker of the TaskManager")
    processes = taskmanager.children(recursive=True)
    taskmanager.kill()
    assert entrypoint.wait(timeout=30) == 128 + signal.SIGKILL

    def running() -> list[psutil.Process]:
        return [process for process in processes if is_alive(process)]

    wait_until(lambda: not running(), 10, "the workers to be killed", seen=running)
