"""The commands of the tutorials print what the pages show."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from surecount.flink.rest import RUNNING_STATES, Flink
from surecount.local.layout import PROJECT
from surecount.local.stack import Stack
from surecount.waiting import wait_until

PAGES = sorted((PROJECT / "docs" / "tutorials").glob("*.md"))
_BLOCK = re.compile(r'^```(\w+)(?: title="([^"]+)")?\n(.*?)^```$', re.MULTILINE | re.DOTALL)
_UP, _DOWN = "surecount up", "surecount down --purge"
_PORTS = "--kafka-port 0 --flink-port 0"
_LONG_S = 400

pytestmark = pytest.mark.long

Done = subprocess.CompletedProcess[str]


@dataclass(frozen=True)
class Shared:
    """The stack of all pages, so their pipelines need different names. Each page has the same ``up`` and ``down``."""

    stack: Stack
    up: Done
    expected_of_down: list[list[str]] = field(default_factory=list)


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Shared]:
    folder = tmp_path_factory.mktemp("tutorials")
    stack = Stack(folder / ".surecount")
    try:
        started = Shared(stack, _run(f"{_UP} {_PORTS}", folder, stack))
        assert started.up.returncode == 0, started.up.stdout
        yield started
    finally:
        down = _run(_DOWN, folder, stack)
    for expected in started.expected_of_down:
        _check(down, expected)


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.stem)
def test_tutorial_commands_print_what_the_page_shows(page: Path, shared: Shared, tmp_path: Path) -> None:
    stack, typed = shared.stack, []
    _cancel_jobs(stack)
    for language, title, text in _BLOCK.findall(page.read_text(encoding="utf-8")):
        if title:
            (tmp_path / title).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / title).write_text(text.replace("localhost:9092", stack.bootstrap_servers), encoding="utf-8")
        for command, expected in _commands(text) if language == "console" else ():
            if command == _UP:
                _check(shared.up, expected)
            elif command == _DOWN:
                shared.expected_of_down.append(expected)
            else:
                # Before its `up`, a reader has no stack.
                _check(_run(command, tmp_path, stack if _UP in typed else Stack(tmp_path / ".surecount")), expected)
            typed.append(command)
    assert _UP in typed and typed.index(_DOWN) == len(typed) - 1


def _cancel_jobs(stack: Stack) -> None:
    """Free the slots of the page before."""
    flink = Flink(stack.flink_url)

    def running() -> list[str]:
        return [job.id for job in flink.jobs() if job.state in RUNNING_STATES]

    for job_id in running():
        flink.cancel(job_id)
    wait_until(lambda: not running(), _LONG_S, "the jobs to be cancelled")


def _commands(text: str) -> Iterator[tuple[str, list[str]]]:
    """Yield the commands of a code block, each with its expected output."""
    for part in text.split("$ ")[1:]:
        command, *expected = part.splitlines()
        yield command, expected


def _run(command: str, folder: Path, stack: Stack) -> Done:
    path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    environment = {**os.environ, "PATH": path, "COLUMNS": "200", "SURECOUNT_DIR": str(stack.directory)}
    return subprocess.run(
        command, shell=True, cwd=folder, env=environment, text=True, check=False,
        stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=_LONG_S,
    )  # fmt: skip


def _check(done: Done, expected: list[str]) -> None:
    """Check that a command has succeeded, and printed these lines. "…" stands for any output."""
    assert done.returncode == 0, f"$ {done.args}\n{done.stdout}"
    pattern = ".*".join(re.escape(part) for part in re.split("…\n?", "\n".join(expected)))
    assert re.search(pattern, done.stdout, re.DOTALL), f"$ {done.args}\n{done.stdout}"
