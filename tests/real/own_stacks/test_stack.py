"""A local stack of real processes starts, survives failures and stops."""

from __future__ import annotations

import json
import os
import signal
import socket
import subprocess
from collections.abc import Iterator
from dataclasses import asdict, replace
from pathlib import Path

import psutil
import pytest
from confluent_kafka.admin import AdminClient, NewTopic

from surecount._util.waiting import wait_until
from surecount.cluster.local import kafka, processes
from surecount.cluster.local.spec import ProcessSpec
from surecount.cluster.local.stack import Stack, StackRunsError
from surecount.errors import SurecountError
from tests.support.sockets import LOOPBACK, listening_addresses
from tests.support.terminal import invoke

pytestmark = pytest.mark.release

NAMES = {"supervisor", "kafka-1", "jobmanager", "taskmanager-1"}
# A TaskManager restarts in about 5 s, and in 10 s on a busy machine. The rest is a margin.
RECOVERY_S = 60.0


@pytest.fixture(scope="module")
def stack(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Stack]:
    """One stack for the tests that do not stop it."""
    stack = Stack(tmp_path_factory.mktemp("shared"), is_owned=True)
    stack.directory.chmod(0o755)  # as a user makes it
    ready: dict[str, float] = {}
    stack.up(kafka_port=0, flink_port=0, on_ready=ready.__setitem__)
    print("seconds to ready:", ready)
    assert set(ready) == NAMES - {"supervisor"}
    yield stack
    stack.down(purge=True)
    assert processes.find(stack.directory) == []
    assert not stack.directory.exists()


def _topics(stack: Stack) -> set[str]:
    return set(AdminClient({"bootstrap.servers": stack.bootstrap_servers}).list_topics(timeout=10).topics)


def _create_topic(stack: Stack, name: str) -> None:
    admin = AdminClient({"bootstrap.servers": stack.bootstrap_servers})
    for created in admin.create_topics([NewTopic(name, num_partitions=1)]).values():
        created.result(timeout=10)


def test_up_starts_every_process(stack: Stack) -> None:
    status = stack.status()
    assert status.ok, status.problems
    assert {p.name: p.state for p in status.processes} == dict.fromkeys(NAMES, "running")
    assert all(p.rss_bytes > 0 and p.restarts == 0 for p in status.processes)
    assert json.loads(json.dumps(asdict(status)))["bootstrap_servers"] == stack.bootstrap_servers
    assert set(stack.taskmanagers()) == {"taskmanager-1"}
    assert json.loads(invoke("status", "--dir", stack.directory, "--json"))["ok"]


def test_servers_listen_on_the_loopback_interface_only(stack: Stack) -> None:
    assert listening_addresses(stack) <= LOOPBACK


def test_processes_write_only_into_the_stacks_folder(stack: Stack) -> None:
    outside = [
        file.path
        for pid in stack.processes().values()
        for file in psutil.Process(pid).open_files()
        if file.mode != "r" and not Path(file.path).is_relative_to(stack.directory)
    ]
    assert outside == []
    assert stack.directory.stat().st_mode & 0o777 == 0o700


def test_flinks_client_works_and_loads_classes_from_the_cds_archive(stack: Stack, tmp_path: Path) -> None:
    env = stack.flink_env()
    loaded = tmp_path / "loaded.log"
    done = subprocess.run(
        [Path(env["FLINK_BIN_DIR"]) / "flink", "list"],
        env={**env, "JVM_ARGS": f"{env['JVM_ARGS']} -Xlog:class+load:file={loaded}"},
        capture_output=True,
        text=True,
        check=True,
        timeout=60,
    )
    assert "No running jobs" in done.stdout
    (client,) = (
        line for line in loaded.read_text().splitlines() if " org.apache.flink.client.cli.CliFrontend " in line
    )
    assert client.endswith("source: shared objects file (top)")


def test_a_second_up_fails_and_changes_nothing(stack: Stack) -> None:
    before = stack.processes()
    with pytest.raises(StackRunsError, match="already runs"):
        Stack(stack.directory).up(kafka_port=0, flink_port=0)
    assert stack.processes() == before


def test_a_killed_taskmanager_is_restarted_and_its_workers_end(stack: Stack) -> None:
    # The supervisor recognizes Python workers by the TaskManager's environment, so this process counts as one.
    worker = subprocess.Popen(["sleep", "1000"], env=processes.stack_environment(stack.directory, "taskmanager-1"))
    pid = stack.taskmanagers()["taskmanager-1"]
    os.kill(pid, signal.SIGKILL)
    assert worker.wait(timeout=10) == -signal.SIGKILL
    assert not stack.status().ok
    wait_until(lambda: stack.status().ok, RECOVERY_S, "a healthy stack", seen=lambda: stack.status().problems)
    assert stack.taskmanagers()["taskmanager-1"] != pid
    (taskmanager,) = [p for p in stack.status().processes if p.role == "taskmanager"]
    assert (taskmanager.restarts, taskmanager.exit_code) == (1, -signal.SIGKILL)


def test_up_after_a_killed_supervisor_keeps_data(stack: Stack) -> None:
    _create_topic(stack, "kept")
    before = stack.processes()
    os.kill(before["supervisor"], signal.SIGKILL)
    wait_until(lambda: "supervisor" not in stack.processes(), 10, "the supervisor's end")
    status = stack.status()
    assert status.running
    assert not status.ok
    assert status.problems[0] == "supervisor is dead"

    stack.up(kafka_port=0, flink_port=0)
    assert stack.status().ok
    assert not set(before.values()) & set(stack.processes().values())
    assert "kept" in _topics(stack)


def test_down_leaves_no_process_when_the_supervisor_was_killed(stack: Stack) -> None:
    """This test stops the shared stack, so it is the last one that uses it."""
    os.kill(stack.processes()["supervisor"], signal.SIGKILL)
    wait_until(lambda: "supervisor" not in stack.processes(), 10, "the supervisor's end")
    assert stack.down() == ["taskmanager-1", "jobmanager", "kafka-1"]
    assert processes.find(stack.directory) == []
    assert stack.status().problems == ("the stack is stopped",)
    assert stack.down() == []


def test_a_stack_without_flink(tmp_path: Path) -> None:
    stack = Stack(tmp_path / "stack", is_owned=True)
    ready: list[str] = []
    stack.up(kafka_port=0, flink=False, on_ready=lambda name, _seconds: ready.append(name))
    try:
        assert ready == ["kafka-1"]
        status = stack.status()
        assert status.ok, status.problems
        assert {p.name for p in status.processes} == {"supervisor", "kafka-1"} == set(stack.processes())
        assert status.flink_url is None
        with pytest.raises(SurecountError, match="has no Flink"):
            _ = stack.flink_url
        _create_topic(stack, "raw")
        assert "raw" in _topics(stack)
    finally:
        stopped = stack.down(purge=True)
    assert stopped == ["supervisor", "kafka-1"]
    assert processes.find(stack.directory) == []
    assert not stack.directory.exists()


def test_up_reports_a_port_in_use_and_starts_nothing(tmp_path: Path) -> None:
    stack = Stack(tmp_path / "stack", is_owned=True)
    with socket.create_server(("127.0.0.1", 0)) as server:
        port = server.getsockname()[1]
        with pytest.raises(SurecountError, match=rf"port {port}, for broker kafka-1, is in use") as raised:
            stack.up(kafka_port=port, flink_port=0)
    assert "--kafka-port" in raised.value.hint
    assert processes.find(stack.directory) == []


def test_up_shows_the_output_of_a_process_that_exits_at_its_start(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def failing_process(*args: object, **kwargs: object) -> ProcessSpec:
        spec = original(*args, **kwargs)  # type: ignore[arg-type]
        return replace(spec, argv=("sh", "-c", "echo no space for the log; exit 3"))

    original = kafka.process
    monkeypatch.setattr(kafka, "process", failing_process)
    stack = Stack(tmp_path / "stack", is_owned=True)
    with pytest.raises(SurecountError, match=r"kafka-1 died .*exit code 3(?s:.*)no space for the log"):
        stack.up(kafka_port=0, flink_port=0)
    assert processes.find(stack.directory) == []


def test_ctrl_c_during_up_stops_all_processes(tmp_path: Path) -> None:
    stack = Stack(tmp_path / "stack", is_owned=True)

    def interrupt(_name: str, _seconds: float) -> None:
        raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        stack.up(kafka_port=0, flink_port=0, on_ready=interrupt)
    assert processes.find(stack.directory) == []


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"brokers": 2}, "--brokers is 2"),
        ({"taskmanagers": -1}, "--taskmanagers is -1"),
        ({"slots": 0}, "--slots is 0"),
    ],
)
def test_invalid_sizes_are_refused(tmp_path: Path, options: dict[str, int], message: str) -> None:
    with pytest.raises(SurecountError, match=message):
        Stack(tmp_path / "stack").up(**options)  # type: ignore[arg-type]
    assert not (tmp_path / "stack").exists()


def test_a_folder_name_with_a_blank_is_refused(tmp_path: Path) -> None:
    with pytest.raises(SurecountError, match="has a blank"):
        Stack(tmp_path / "my stack").up()
