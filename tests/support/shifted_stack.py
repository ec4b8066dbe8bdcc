"""A stack and commands that live at another date. ``shifted_clock.c`` moves their clocks."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import datetime
from functools import cache
from pathlib import Path
from typing import Any

from surecount._util.places import PROJECT
from surecount.cluster.local.stack import Stack
from surecount.errors import SurecountError


@cache
def library() -> Path:
    """Build the library. Raises SurecountError without a C compiler."""
    if not shutil.which("cc"):
        raise SurecountError("this moves a clock, and needs a C compiler for that", "Debian: apt install gcc")
    source, built = Path(__file__).with_name("shifted_clock.c"), PROJECT / ".cache" / "shifted_clock.so"
    built.parent.mkdir(exist_ok=True)
    unfinished = built.with_suffix(f".{os.getpid()}")  # other processes may use the library
    subprocess.run(["cc", "-O2", "-shared", "-fPIC", "-o", unfinished, source, "-ldl"], check=True)
    return unfinished.replace(built)


def shifted(seconds: int) -> dict[str, str]:
    """The variables that put the clock of a process ahead."""
    return {"LD_PRELOAD": str(library()), "SHIFTED_CLOCK_S": str(seconds)}


class ShiftedStack:
    """The stack of ``folder``. The calling process keeps its own clock."""

    def __init__(self, folder: Path) -> None:
        self.folder, self.stack = folder, Stack(folder / ".surecount")
        self._ahead_s = 0
        self._ports: tuple[str, ...] = ()

    @property
    def environment(self) -> dict[str, str]:
        return {**os.environ, "COLUMNS": "200", **shifted(self._ahead_s)}

    @property
    def now_ms(self) -> int:
        return time.time_ns() // 1_000_000 + self._ahead_s * 1000

    def move_to(self, date: str) -> None:
        """Start the stack at a date, with the data that it has. Stop the jobs first."""
        if self._ports:
            self.run("down")
        self._ahead_s = round(datetime.fromisoformat(date).timestamp() - time.time())
        kafka, flink = self._ports or ("0", "0")
        self.run("up", "--slots", "3", "--kafka-port", kafka, "--flink-port", flink)
        self._ports = tuple(one.rpartition(":")[2] for one in (self.stack.bootstrap_servers, self.stack.flink_url))

    def run(self, *arguments: str, expect: int = 0) -> str:
        """Run a command, and return what it prints. Raises SurecountError for another exit code."""
        done = subprocess.run(
            [sys.executable, "-m", "surecount.cli.main", *arguments],
            cwd=self.folder,
            env=self.environment,
            capture_output=True,
            text=True,
            check=False,
        )
        if done.returncode != expect:
            raise SurecountError(f"{' '.join(arguments)}: exit code {done.returncode}\n{done.stdout}{done.stderr}")
        return done.stdout if "--json" in arguments and done.stdout else done.stdout + done.stderr

    def json(self, *arguments: str, expect: int = 0) -> Any:
        return json.loads(self.run(*arguments, "--json", expect=expect))


@contextmanager
def shifted_stack(folder: Path, date: str) -> Iterator[ShiftedStack]:
    """Start a stack at a date, and remove it at the end."""
    stack = ShiftedStack(folder)
    try:
        stack.move_to(date)
        yield stack
    finally:
        stack.stack.down(purge=True)
