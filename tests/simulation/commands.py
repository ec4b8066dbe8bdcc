"""Run a command of surecount in this process, as a process of a simulated world."""

from __future__ import annotations

import io
import json
import signal
import sys
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass
from functools import cache
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

import pytest
import typer
from sqlalchemy.dialects.sqlite.base import SQLiteDialect

from surecount.cli import console, main
from tests.support import commands_run

if TYPE_CHECKING:
    from tests.simulation.flink import Cluster
    from tests.simulation.world import Process, World

_COLUMNS = 200
_NO_SIGNALS = SimpleNamespace(**vars(signal) | {"signal": lambda *_: None, "setitimer": lambda *_: None})
"""Signals and their timer stay pytest's."""

_load = cache(main.load)


@dataclass(frozen=True)
class Done:
    """How a command has ended. The ``code`` of a killed one is -9. ``writes`` is how many it has begun."""

    code: int
    out: str
    err: str
    killed: bool
    writes: int

    def json(self) -> Any:
        return json.loads(self.out)


@dataclass
class _Deadline:
    """An actor that kills a process at a time."""

    world: World
    process: Process
    at_ms: int

    def step(self) -> None:
        if self.world.now_ms >= self.at_ms:
            self.process.kill()


def run(
    world: World,
    cluster: Cluster,
    *arguments: object,
    kill_at: int | None = None,
    kill_after_ms: int | None = None,
    prepare: Callable[[Process], object] = lambda _: None,
) -> Done:
    """Run ``surecount ARGUMENTS`` in the world's folder, without a terminal. What would be a traceback is raised.

    The command is killed at its write number ``kill_at``, or after ``kill_after_ms``, as ``audit --follow`` has to be.
    ``prepare`` gets its process before it starts.
    """
    assert cluster in world.actors, "commands find the cluster only within its block"
    line, code = [*map(str, arguments)], 0
    out, err = (io.TextIOWrapper(io.BytesIO(), encoding="utf-8", write_through=True) for _ in range(2))
    with pytest.MonkeyPatch.context() as patch, ExitStack() as stack:
        patch.chdir(world.folder)
        for name, value in {"argv": ["surecount", *line], "stdin": io.StringIO(), "stdout": out, "stderr": err}.items():
            patch.setattr(sys, name, value)
        for screen in (console.out, console.err):
            patch.setattr(screen, "_width", _COLUMNS)
        patch.setattr(console, "signal", _NO_SIGNALS)
        patch.setattr(main, "load", _load)
        patch.setattr(SQLiteDialect, "do_commit", lambda _, connection: _commit(world, connection))
        with world.process(line[0], kill_at=kill_at) as process:
            prepare(process)
            if kill_after_ms is not None:
                world.actors.append(deadline := _Deadline(world, process, world.now_ms + kill_after_ms))
                stack.callback(world.actors.remove, deadline)
            try:
                console.run(_app())
            except SystemExit as end:
                code = end.code or 0
    if not process.killed:
        commands_run.note(line, code)
    printed = (stream.buffer.getvalue().decode() for stream in (out, err))
    return Done(-signal.SIGKILL if process.killed else code, *printed, process.killed, process.writes)


def _commit(world: World, connection: Any) -> None:
    if connection.in_transaction and connection.total_changes:
        world.write("commit to SQLite", connection.commit)
    else:
        connection.commit()


@cache
def _app() -> Any:
    """Typer would inspect all signatures again for each command line."""
    return typer.main.get_command(main.app)
