"""The commands of the tutorials print what the pages show."""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from surecount.local.layout import PROJECT

PAGES = sorted((PROJECT / "docs" / "tutorials").glob("*.md"))
_BLOCK = re.compile(r'^```(\w+)(?: title="([^"]+)")?\n(.*?)^```$', re.MULTILINE | re.DOTALL)
_PORTS = "--kafka-port 0 --flink-port 0"
_FIRST = "own-data"
_LONG_S = 240


@pytest.mark.parametrize(
    "page",
    [pytest.param(page, id=page.stem, marks=[] if page.stem == _FIRST else pytest.mark.long) for page in PAGES],
)
def test_tutorial_commands_print_what_the_page_shows(page: Path, tmp_path: Path) -> None:
    shell = Shell(tmp_path)
    try:
        for language, title, text in _BLOCK.findall(page.read_text(encoding="utf-8")):
            if title:
                shell.write(title, text)
            elif language == "console":
                for command, expected in _commands(text):
                    shell.type(command, expected)
    finally:
        shell.run("surecount down --purge")


def _commands(text: str) -> Iterator[tuple[str, list[str]]]:
    """Yield the commands of a code block, each with its expected output."""
    for part in text.split("$ ")[1:]:
        command, *expected = part.splitlines()
        yield command, expected


class Shell:
    """A shell in a folder. `surecount up` uses free ports, and files get the new address of the brokers."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._servers = "localhost:9092"
        path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
        self._environment = {**os.environ, "PATH": path, "COLUMNS": "200"}

    def write(self, name: str, text: str) -> None:
        path = self._folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text.replace("localhost:9092", self._servers), encoding="utf-8")

    def run(self, command: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            command, shell=True, cwd=self._folder, env=self._environment, text=True, check=False,
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=_LONG_S,
        )  # fmt: skip

    def type(self, command: str, expected: list[str]) -> None:
        """Run a command, and check that it succeeds and prints these lines. "…" stands for any output."""
        is_up = command.split()[:2] == ["surecount", "up"]
        done = self.run(f"{command} {_PORTS}" if is_up else command)
        assert done.returncode == 0, f"$ {command}\n{done.stdout}"
        pattern = ".*".join(re.escape(part) for part in re.split("…\n?", "\n".join(expected)))
        assert re.search(pattern, done.stdout, re.DOTALL), f"$ {command}\n{done.stdout}"
        if is_up:
            self._update_address()

    def _update_address(self) -> None:
        """Write the brokers' address into the files."""
        before = self._servers
        self._servers = json.loads(self.run("surecount status --json").stdout)["bootstrap_servers"]
        for path in self._folder.glob("*"):
            if path.is_file():
                path.write_text(path.read_text(encoding="utf-8").replace(before, self._servers), encoding="utf-8")
