"""Python from the fork server behaves like a new Python process. Without a server, a new process is started."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import psutil
import pytest

from surecount._util.waiting import wait_until
from surecount.cluster.local import fork_server, parts

FILE = fork_server.__file__
MARK = "json.tool"
"""A module that only the server loads."""
STATE = (
    "import os, sys; print(sys.argv, os.getcwd(), os.environ['GREETING'], sys.stdin.read(), 'json.tool' in sys.modules)"
)


def command(*arguments: str) -> list[str]:
    return [sys.executable, "-IS", FILE, *arguments]


def environment(folder: Path, **more: str) -> dict[str, str]:
    return {**os.environ, "TMPDIR": str(folder), "GREETING": "hello", **more}


@pytest.fixture
def server(tmp_path: Path) -> Iterator[Path]:
    """Start a fork server in a folder whose path is longer than the address of a socket may be."""
    folder = tmp_path / ("long" * 30)
    folder.mkdir()
    process = subprocess.Popen([sys.executable, "-EP", FILE, fork_server.SERVE, MARK], env=environment(folder))
    try:
        wait_until(lambda: any(folder.iterdir()), 20, "the server's socket")
        yield folder
    finally:
        process.kill()
        process.wait()


def run(folder: Path, *arguments: str, **more: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        command(*arguments), env=environment(folder, **more), cwd="/", input="words", text=True, capture_output=True,
        check=False,
    )  # fmt: skip


def test_a_fork_has_the_clients_arguments_folder_environment_and_files(server: Path, tmp_path: Path) -> None:
    forked, new = run(server, "-c", STATE, "a", "b c"), run(tmp_path, "-c", STATE, "a", "b c")
    assert forked.stdout == "['-c', 'a', 'b c'] / hello words True\n", forked.stderr
    assert new.stdout == "['-c', 'a', 'b c'] / hello words False\n", new.stderr


def test_a_fork_runs_modules_from_pythonpath(server: Path, tmp_path: Path) -> None:
    (tmp_path / "shipped.py").write_text("import sys; print(__name__, sys.argv[1:]); sys.exit(3)")
    for folder in (server, tmp_path):
        done = run(folder, "-m", "shipped", "--id=1-1", PYTHONPATH=str(tmp_path))
        assert (done.stdout, done.returncode) == ("__main__ ['--id=1-1']\n", 3), done.stderr


@pytest.mark.parametrize(("code", "expected"), [("1 / 0", 1), ("import os; os.kill(os.getpid(), 9)", 137)])
def test_a_client_exits_with_the_code_of_its_fork(server: Path, code: str, expected: int) -> None:
    assert run(server, "-c", code).returncode == expected


def test_a_fork_ends_with_its_client_and_the_server_goes_on(server: Path) -> None:
    code = "import os, time; print(os.getpid(), flush=True); time.sleep(1000)"
    client = subprocess.Popen(command("-c", code), env=environment(server), stdout=subprocess.PIPE)
    assert client.stdout is not None
    fork = psutil.Process(int(client.stdout.readline()))
    assert fork.pid != client.pid
    assert fork.name() == fork_server.WORKER
    os.kill(client.pid, signal.SIGKILL)
    client.wait()
    client.stdout.close()
    wait_until(lambda: not fork.is_running(), 10, "the fork's end")
    assert run(server, "-c", "print(1)").stdout == "1\n"


PART = """
import os, signal, subprocess, sys
signal.signal(signal.SIGTERM, lambda *_: sys.exit(7))
child = subprocess.Popen(["sleep", "600"], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
print(child.pid, "json.tool" in sys.modules, os.getcwd() in sys.path or "" in sys.path)
signal.pause()
"""


def test_a_forked_part_gets_sigterm_and_leaves_no_child(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    lines: list[str] = []
    with parts.forked_python([MARK], os.environ) as python:
        code = parts.run([*python, "-c", PART], os.environ, lines.append, lambda: len(lines) > 1)
    pid, is_fork, sees_its_folder = lines[1].split()
    assert (code, is_fork, sees_its_folder) == (7, "True", "False")
    wait_until(lambda: not psutil.pid_exists(int(pid)) or psutil.Process(int(pid)).status() == "zombie", 20, "its end")
