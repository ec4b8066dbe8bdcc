"""The image's entrypoint: signals, exit codes, and no process left behind. Small shell scripts stand in for servers."""

from __future__ import annotations

import os
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path

import psutil
import pytest

from surecount._util.places import PROJECT
from surecount._util.waiting import wait_until
from surecount.cluster.container.roles import prepare
from surecount.cluster.local.layout import flink_home
from surecount.cluster.local.processes import is_alive
from tests.support.examples import full_suite_only

pytestmark = full_suite_only

ENTRYPOINT = PROJECT / "deploy" / "entrypoint.sh"

# Each prints its own pid and that of a child, which would outlive it.
STUBBORN = 'sleep 300 & echo $$ $!; trap "" TERM; wait; sleep 300'
ORDERLY = 'trap "echo stopped; exit 3" TERM; sleep 300 & echo $$ $!; wait'
SHORT = "sleep 300 & echo $$ $!; read; exit 4"


class Started:
    """An entrypoint with a server, and the pids of the server and its child."""

    def __init__(self, script: str, folder: Path) -> None:
        self.process = subprocess.Popen(
            [ENTRYPOINT, "bash", "-c", script],
            env={**os.environ, "SURECOUNT_ROLE_DIR": str(folder)},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            # A shell that runs the tests in its background has SIGINT ignored, which no script could trap.
            preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),
        )
        assert self.process.stdin is not None
        assert self.process.stdout is not None
        self.input, self.output = self.process.stdin, self.process.stdout
        self.server, self.child = (psutil.Process(int(pid)) for pid in self.output.readline().split())

    def exit_code(self) -> int:
        return self.process.wait(timeout=20)

    def running(self) -> list[int]:
        return [process.pid for process in (self.server, self.child) if is_alive(process)]


@pytest.fixture
def started(tmp_path: Path, request: pytest.FixtureRequest) -> Iterator[Started]:
    running = Started(request.param, tmp_path)
    yield running
    running.process.kill()
    for process in (running.server, running.child):
        if is_alive(process):
            process.kill()
    running.process.wait()
    running.input.close()
    running.output.close()


@pytest.mark.parametrize("started", [STUBBORN], indirect=True)
def test_no_process_remains_of_a_killed_server(started: Started) -> None:
    started.server.kill()
    assert started.exit_code() == 128 + signal.SIGKILL
    wait_until(lambda: not started.running(), 10, "the server's child to be killed", seen=started.running)


@pytest.mark.parametrize("started", [ORDERLY], indirect=True)
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_a_signal_reaches_the_server_which_decides_the_exit_code(started: Started, number: signal.Signals) -> None:
    started.process.send_signal(number)
    assert started.exit_code() == 3
    assert started.output.read() == "stopped\n"
    wait_until(lambda: not started.running(), 10, "the server's child to be killed", seen=started.running)


@pytest.mark.parametrize("started", [SHORT], indirect=True)
def test_no_process_remains_of_a_server_that_ends_by_itself(started: Started) -> None:
    started.input.write("\n")
    started.input.flush()
    assert started.exit_code() == 4
    wait_until(lambda: not started.running(), 10, "the server's child to be killed", seen=started.running)


def test_an_unknown_command_fails_with_an_error(tmp_path: Path) -> None:
    environ = {**os.environ, "SURECOUNT_ROLE_DIR": str(tmp_path)}
    done = subprocess.run([ENTRYPOINT, "no-such-command"], env=environ, capture_output=True, text=True, check=False)
    assert done.returncode == 2
    assert done.stderr.startswith("error: ")
    assert "no-such-command" in done.stderr


def test_a_server_with_a_wrong_watch_does_not_run_unwatched(tmp_path):
    environ = {**os.environ, "SURECOUNT_ROLE_DIR": str(tmp_path)}
    command = [ENTRYPOINT, "--watch=jobmanger", "sleep", "300"]
    done = subprocess.run(command, env=environ, capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == 128 + signal.SIGKILL
    assert "invalid choice: 'jobmanger'" in done.stderr


def test_a_health_check_fails_with_1_and_says_why() -> None:
    command = [ENTRYPOINT, "health", "zookeeper", "127.0.0.1:1"]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr) == (1, "zookeeper is not in service\n")


def test_surecount_commands_run_with_flinks_folders_set(tmp_path: Path) -> None:
    environ = {**os.environ, "SURECOUNT_ROLE_DIR": str(tmp_path)}
    command = [ENTRYPOINT, "surecount", "check", PROJECT / "examples" / "shop.toml"]
    # A folder udfs in the working directory must not hide that of the project.
    (tmp_path / "udfs").mkdir()
    done = subprocess.run(command, env=environ, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    env = prepare(["surecount"], environ).env
    assert env["FLINK_HOME"] == str(flink_home())
    assert (Path(env["FLINK_CONF_DIR"]) / "config.yaml").is_file()
    assert list(Path(env["FLINK_LIB_DIR"]).glob("flink-sql-connector-kafka-*.jar"))
