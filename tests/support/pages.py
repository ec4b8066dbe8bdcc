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


def matches(done: Done, expected: list[str]) -> bool:
    """Whether a command has succeeded, and printed these lines. "…" stands for any output.

    The pages show a terminal, which has no log of steps.
    """
    pattern = ".*".join(re.escape(part) for part in re.split("… *\n?", "\n".join(expected)))
    return done.returncode == 0 and bool(re.search(pattern, LINE.sub("", done.stdout), re.DOTALL))


def check(done: Done, expected: list[str]) -> None:
    assert matches(done, expected), f"$ {done.args}\n{done.stdout}"


def environment_of(stack: Stack) -> dict[str, str]:
    path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    return {**os.environ, "PATH": path, "COLUMNS": "200", "SURECOUNT_DIR": str(stack.directory), "no_proxy": "*"}


def run_typed(command: str, folder: Path, stack: Stack) -> Done:
    return subprocess.run(
        command, shell=True, cwd=folder, env=environment_of(stack), text=True, check=False,
        stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=400,
    )  # fmt: skip
