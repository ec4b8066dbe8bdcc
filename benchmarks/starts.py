"""Measure the CPU time of a job's start in all processes: the command with its children, Flink, and Python workers."""

from __future__ import annotations

import resource
import tempfile
import time
from pathlib import Path
from statistics import median

from benchmarks.one_process import SmallTeam
from benchmarks.peers.ours.checkout import command_of, pythons_of
from benchmarks.sampling import Usage
from benchmarks.stage import Stage
from benchmarks.tables import markdown
from surecount.cli.console import err, out
from surecount.cluster.local.stack import Stack

_SETTLE_S = 5
"""A new stack's fork server still imports after `up` has returned."""


def run(rounds: int, released: Path | None) -> None:
    """Print the medians of a `submit` on a new stack, and of the `start` after its `stop`. The programs alternate."""
    measured: dict[tuple[str, str], list[tuple[float, float, float]]] = {}
    for number in range(rounds):
        for program, python in pythons_of(released).items():
            with err.status(f"{program}, round {number + 1}"):
                for command, figures in _round(python).items():
                    measured.setdefault((command, program), []).append(figures)
    rows = []
    for (command, program), runs in sorted(measured.items(), key=lambda item: item[0][0] == "start"):
        totals = [own + cluster for own, cluster, _ in runs]
        medians = (median(totals), *map(median, zip(*runs, strict=True)))
        every = " ".join(f"{total:.1f}" for total in totals)
        rows.append((f"`{command}`", program, *(f"{figure:.1f}" for figure in medians), every))
    heads = ("command", "program", "CPU s", "of it the command", "of it Flink", "s", "all CPU s")
    out.print(markdown(heads, rows), soft_wrap=True)


def _round(python: list[str]) -> dict[str, tuple[float, float, float]]:
    with tempfile.TemporaryDirectory(prefix="surecount-bench-") as folder:
        on = Stage(Stack(Path(folder, "stack")), Path(folder))
        try:
            command_of(python, on.stack, "up", "--kafka-port=0", "--flink-port=0")
            team = SmallTeam(on, "team")
            with team.traffic():
                time.sleep(_SETTLE_S)
                figures = {"submit": _measure(on, python, "submit", team.file)}
                command_of(python, on.stack, "stop", team.file)
                return figures | {"start": _measure(on, python, "start", team.file)}
        finally:
            on.stack.down(purge=True)


def _measure(on: Stage, python: list[str], command: str, file: Path) -> tuple[float, float, float]:
    """The CPU seconds of a command and of Flink, and the seconds until it ends: after the job's first checkpoint."""
    flink = on.processes("jobmanager", "taskmanager")
    before, began = _cpu_of_children(), time.monotonic()
    with Usage(lambda: flink) as usage:
        command_of(python, on.stack, command, file)
    return _cpu_of_children() - before, usage.cpu_s, time.monotonic() - began


def _cpu_of_children() -> float:
    """Of all descendants that have ended, if their parents have waited for them."""
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime
