"""The supervisor restarts and stops processes, and leaves none behind. Small shell scripts stand in for servers."""

from __future__ import annotations

import os
import shutil
import signal
import stat
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from surecount._util.waiting import wait_until
from surecount.cluster.local import processes, supervisor
from surecount.cluster.local.layout import Layout
from surecount.cluster.local.spec import ProcessSpec, StackSpec, load_observed, save_stack
from surecount.cluster.local.stack import Stack
from tests.support.examples import full_suite_only

# Starts a child, as a TaskManager starts Python workers, and goes on.
PARENT = "sleep 1000 & exec sleep 1000"
Start = Callable[..., Stack]


@pytest.fixture
def start(tmp_path: Path) -> Iterator[Start]:
    """Start a supervisor for shell commands, by process name. Everything is stopped after the test."""
    stack = Stack(tmp_path / "stack")

    def start_commands(commands: dict[str, str], helper: tuple[str, ...] = ()) -> Stack:
        layout = Layout(stack.directory)
        layout.logs.mkdir(parents=True)
        specs = tuple(
            ProcessSpec(name, ("sh", "-c", command), {}, str(layout.output(name)), str(layout.scratch(name)), helper)
            for name, command in commands.items()
        )
        save_stack(layout.stack_file, StackSpec("id", 1, (), (), processes=specs))
        stack._start_supervisor()
        wait_until(lambda: layout.state_file.exists(), 10, "the supervisor's state file")
        return stack

    yield start_commands
    stack.down()
    assert processes.find(stack.directory) == []


def test_a_killed_process_is_restarted_and_its_children_are_reaped(start: Start) -> None:
    stack = start({"taskmanager-1": PARENT})
    old = wait_until(lambda: stack.children("taskmanager-1"), 10, "a child", seen=stack.processes)
    pid = stack.taskmanagers()["taskmanager-1"]
    os.kill(pid, signal.SIGKILL)
    wait_until(lambda: stack.taskmanagers().get("taskmanager-1", pid) != pid, 10, "a restart", seen=stack.processes)
    assert not any(processes.is_alive(child.process) for child in old)
    observed = wait_until(lambda: load_observed(Layout(stack.directory).state_file), 1, "the supervisor's state file")
    assert observed is not None
    assert observed.processes["taskmanager-1"].restarts == 1
    assert observed.processes["taskmanager-1"].exit_code == -signal.SIGKILL


def test_processes_are_restarted_while_the_state_cannot_be_written(start):
    stack = start({"taskmanager-1": "exec sleep 1000"})
    state_file, before = Layout(stack.directory).state_file, stack.processes()
    draft = state_file.with_name(f".{state_file.name}.{before['supervisor']}")
    draft.mkdir()  # the write fails, as on a full disk
    pid = wait_until(stack.taskmanagers, 10, "the process")["taskmanager-1"]
    os.kill(pid, signal.SIGKILL)
    wait_until(lambda: stack.taskmanagers().get("taskmanager-1", pid) != pid, 10, "a restart", seen=stack.processes)
    draft.rmdir()
    wait_until(lambda: load_observed(state_file).processes["taskmanager-1"].restarts == 1, 10, "the state")


@full_suite_only
def test_a_helper_and_its_socket_outlive_a_restart(start: Start) -> None:
    stack = start({"taskmanager-1": "exec sleep 1000"}, ("sleep", "1000"))
    scratch = Layout(stack.directory).scratch("taskmanager-1")

    def restart() -> None:
        (scratch / "old").touch()
        pid = wait_until(stack.taskmanagers, 10, "the process")["taskmanager-1"]
        os.kill(pid, signal.SIGKILL)
        wait_until(lambda: stack.taskmanagers().get("taskmanager-1", pid) != pid, 10, "a restart")

    (helper,) = wait_until(lambda: stack.children("taskmanager-1"), 10, "the helper")
    os.mknod(scratch / "socket", stat.S_IFSOCK)
    restart()
    assert [path.name for path in scratch.iterdir()] == ["socket"]
    assert processes.is_alive(helper.process)

    processes.kill([helper.process])
    restart()
    assert not [*scratch.iterdir()]
    wait_until(lambda: stack.children("taskmanager-1"), 10, "a new helper")


@full_suite_only
def test_a_child_that_left_the_process_group_is_reaped_too(start: Start) -> None:
    stack = start({"taskmanager-1": "setsid sleep 1000 & exec sleep 1000"})

    def pids() -> set[int]:
        return {p.pid for p in processes.find(stack.directory) if p.name == "taskmanager-1"}

    old = wait_until(lambda: pids() if len(pids()) == 2 else None, 10, "a process and its child", seen=pids)
    assert old is not None
    state_file = Layout(stack.directory).state_file
    observed = load_observed(state_file)
    assert observed is not None
    main = observed.processes["taskmanager-1"].pid
    assert main is not None
    os.kill(main, signal.SIGKILL)
    wait_until(lambda: not pids() & old, 10, "the old processes to be gone", seen=pids)


@full_suite_only
def test_processes_are_stopped_in_order_and_can_shut_down(start: Start) -> None:
    stack = start(
        {
            name: f"trap 'echo {name} >> order; exit' TERM; touch {name}.up; while :; do sleep 0.05; done"
            for name in ("kafka-1", "zookeeper", "jobmanager-1", "taskmanager-1")
        }
    )
    wait_until(lambda: len(list(stack.directory.glob("*.up"))) == 4, 10, "all traps")
    assert stack.down() == ["supervisor", "taskmanager-1", "jobmanager-1", "zookeeper", "kafka-1"]
    order = (stack.directory / "order").read_text(encoding="utf-8").split()
    assert order == ["taskmanager-1", "jobmanager-1", "zookeeper", "kafka-1"]


@full_suite_only
def test_an_owned_stack_stops_with_its_owner(tmp_path: Path) -> None:
    folder = tmp_path / "stack"
    Layout(folder).logs.mkdir(parents=True)
    spec = ProcessSpec("kafka-1", ("sh", "-c", PARENT), {}, str(folder / "out"), str(folder / "scratch"))
    save_stack(Layout(folder).stack_file, StackSpec("id", 1, (), (), processes=(spec,)))
    program = (
        "import time; from pathlib import Path; from surecount.cluster.local.stack import Stack\n"
        f"Stack(Path({str(folder)!r}), is_owned=True)._start_supervisor(); time.sleep(1000)"
    )
    with subprocess.Popen([sys.executable, "-c", program]) as owner:
        try:
            wait_until(lambda: Stack(folder).children("kafka-1"), 20, "a process with a child")
        finally:
            owner.kill()
    wait_until(lambda: not processes.find(folder), 20, "all to be gone", seen=lambda: processes.find(folder))
    assert "is gone: stopping" in Layout(folder).log("supervisor").read_text(encoding="utf-8")


def test_the_status_of_a_stack_without_flink_does_not_miss_it(start: Start) -> None:
    stack = start({"kafka-1": "exec sleep 1000"})
    wait_until(lambda: "kafka-1" in stack.processes(), 10, "the process")
    assert stack.status().problems == ("kafka-1 runs but is not in service",)


def test_down_stops_all_processes_after_the_supervisor_was_killed(start: Start) -> None:
    stack = start({"kafka-1": PARENT, "taskmanager-1": PARENT})
    wait_until(lambda: stack.children("kafka-1") and stack.children("taskmanager-1"), 10, "children")
    os.kill(stack.processes()["supervisor"], signal.SIGKILL)
    wait_until(lambda: "supervisor" not in stack.processes(), 10, "the supervisor's end")
    status = stack.status()
    assert status.running
    assert not status.ok
    assert {p.name: p.state for p in status.processes} == {
        "supervisor": "dead",
        "kafka-1": "running",
        "taskmanager-1": "running",
    }
    assert stack.down() == ["taskmanager-1", "kafka-1"]
    assert processes.find(stack.directory) == []


@full_suite_only
def test_all_processes_stop_when_the_folder_is_removed(start: Start) -> None:
    stack = start({"kafka-1": PARENT})
    shutil.rmtree(stack.directory)
    wait_until(lambda: not processes.find(stack.directory), 20, "an empty stack", seen=stack.processes)


@full_suite_only
def test_a_process_that_dies_at_once_is_restarted_again_and_again(start: Start) -> None:
    stack = start({"jobmanager": "exit 3"})
    state_file = Layout(stack.directory).state_file

    def restarts() -> int:
        observed = load_observed(state_file)
        return observed.processes["jobmanager"].restarts if observed else 0

    wait_until(lambda: restarts() >= 2, 10, "two restarts", seen=restarts)


@full_suite_only
def test_processes_outside_the_stack_are_not_stopped(start: Start, tmp_path: Path) -> None:
    stack = start({"kafka-1": "exec sleep 1000"})
    other = processes.stack_environment(tmp_path / "other", "kafka-1")
    strangers = [
        subprocess.Popen(["sleep", "1000"], env=environ) for environ in (other, processes.environment_without_stack())
    ]
    try:
        stack.down()
        assert all(stranger.poll() is None for stranger in strangers)
    finally:
        for stranger in strangers:
            stranger.kill()
            stranger.wait()


@pytest.mark.parametrize(("deaths", "delay_s"), [(1, 0.25), (2, 0.5), (4, 2.0), (7, 10.0), (10_000, 10.0)])
def test_the_delay_before_a_restart_doubles_up_to_a_limit(deaths: int, delay_s: float) -> None:
    assert supervisor.restart_delay_s(deaths) == delay_s


def test_the_output_file_of_a_process_has_a_maximum_size(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(supervisor, "MAX_OUTPUT_BYTES", 10)
    output = tmp_path / "a.out"
    with output.open("ab", buffering=0) as process:
        process.write(b"0123456789")
        supervisor.roll(output)
        assert output.stat().st_size == 10
        process.write(b"+")
        supervisor.roll(output)
        process.write(b"new")
    assert output.read_bytes() == b"new"
    assert (tmp_path / "a.out.1").read_bytes() == b"0123456789+"
