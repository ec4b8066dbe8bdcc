"""Read the files and commands that a page of the docs shows, and compare a command's output with the page."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from surecount._util.places import PROJECT
from surecount.cli.step_log import LINE
from surecount.cluster.local.stack import Stack

DOCS = PROJECT / "docs"
BLOCK = re.compile(r'^```(\w+)(?: title="([^"]+)")?\n(.*?)^```$', re.MULTILINE | re.DOTALL)
"""A code block: its language, its title and its text. A block with a title is a file."""

Done = subprocess.CompletedProcess[str]


def commands_of(text: str) -> Iterator[tuple[str, list[str]]]:
    """Yield the commands of a code block, each with its expected output."""
    for part in text.split("$ ")[1:]:
        command, *expected = part.splitlines()
        yield command, expected


def steps_of(text: str) -> list[tuple[str, list[str], int]]:
    """The commands of a code block with their output and exit code, which is 0 unless an `echo $?` shows another."""
    steps: list[tuple[str, list[str], int]] = []
    for command, expected in commands_of(text):
        if command == "echo $?":
            steps[-1] = (*steps[-1][:2], int(expected[0]))
        else:
            steps.append((command, expected, 0))
    return steps


def edited(file: Path, diff: str) -> str:
    """The text of a file after the edit that a block of the language `diff` shows."""
    lines = diff.splitlines(keepends=True)
    before = "".join(line[1:] for line in lines if line[0] != "+")
    after = "".join(line[1:] for line in lines if line[0] != "-")
    text = file.read_text(encoding="utf-8")
    assert text.count(before) == 1, f"{file.name} has these lines {text.count(before)} times:\n{before}"
    return text.replace(before, after)


def matches(done: Done, expected: list[str], code: int = 0) -> bool:
    """Whether a command has ended with this exit code, and printed these lines. "…" stands for any output.

    The pages show a terminal, which has no log of steps.
    """
    pattern = ".*".join(re.escape(part) for part in re.split("… *\n?", "\n".join(expected)))
    return done.returncode == code and bool(re.search(pattern, LINE.sub("", done.stdout), re.DOTALL))


def check(done: Done, expected: list[str], code: int = 0) -> None:
    assert matches(done, expected, code), f"$ {done.args}\n{done.stdout}\nexit code {done.returncode}"


def environment_of(stack: Stack) -> dict[str, str]:
    path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    return {**os.environ, "PATH": path, "COLUMNS": "200", "SURECOUNT_DIR": str(stack.directory), "no_proxy": "*"}


def run_typed(command: str, folder: Path, stack: Stack) -> Done:
    return subprocess.run(
        command, shell=True, cwd=folder, env=environment_of(stack), text=True, check=False,
        stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=400,
    )  # fmt: skip
