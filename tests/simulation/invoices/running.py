"""Run histories. Those that begin alike share that work: the process forks where they part."""

from __future__ import annotations

import gc
import os
import pickle
import pkgutil
import random
import shutil
import sys
import tempfile
import time
import traceback
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from importlib import import_module
from itertools import groupby
from pathlib import Path
from typing import NamedTuple

import pytest

from surecount import cli
from tests.simulation.errors import Unsupported
from tests.simulation.flink import Cluster, sources
from tests.simulation.histories.faults import Fault
from tests.simulation.histories.running import less_work
from tests.simulation.invoices.actions import act
from tests.simulation.invoices.drift.files import is_drifting
from tests.simulation.invoices.drift.life import DriftLife
from tests.simulation.invoices.drift.trial import shorten_trial
from tests.simulation.invoices.folders import read_files, write_files
from tests.simulation.invoices.life import Life
from tests.simulation.invoices.team.files import TEAMS
from tests.simulation.invoices.team.life import TeamLife
from tests.simulation.pipelines import forget_modules
from tests.simulation.world import World

_BATCH = 16
"""A job reads at most so many records of a partition at once, so a backlog has several batches."""
_IMPORTED_LATE = ("surecount.jobs.recount", "surecount.jobs.ingest")

AnyLife = Life | TeamLife | DriftLife


class History(NamedTuple):
    """The actions of each moment, from February on. A month has two moments. The team and drift: see their lives."""

    mode: str
    moments: tuple[str, ...]

    def __str__(self) -> str:
        return " ".join((self.mode, *self.moments))


class Outcome(NamedTuple):
    """``fault`` is the kind of what was found, or empty. ``is_proven``: each month has a proven statement."""

    history: History
    fault: str
    detail: str
    is_proven: bool
    story: list[str]
    counts: Counter[str]


def run(histories: Sequence[History]) -> Iterator[Outcome]:
    """Yield the outcomes in order. Only neighbours share their beginning."""
    for name in (*_IMPORTED_LATE, *(module.name for module in pkgutil.iter_modules(cli.__path__, "surecount.cli."))):
        import_module(name)  # or each fork would
    for mode, of_mode in groupby(histories, lambda history: history.mode):
        yield from _in_fork(_run_mode, mode, [*of_mode])


def run_here(history: History) -> Outcome:
    """Run one history in this process, as a test may."""
    [outcome] = _run_mode(history.mode, [history])
    return outcome


def _run_mode(mode: str, histories: Sequence[History]) -> Iterator[Outcome]:
    with _new_life(mode) as (life, folder):
        yield from _after(life.begin, life, folder, histories, 0)


@contextmanager
def _new_life(mode: str) -> Iterator[tuple[AnyLife, Path]]:
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="surecount-invoices-")))
        world = stack.enter_context(World(1, folder))
        cluster = stack.enter_context(Cluster(world))
        stack.enter_context(less_work())
        patch = stack.enter_context(pytest.MonkeyPatch.context())
        patch.setattr(sources, "_ALL", _BATCH)
        patch.setattr(sys, "path", [*sys.path])  # commands add the folder, for the user's modules
        stack.callback(forget_modules, folder)
        if mode not in TEAMS:  # the trial of the first records starts a process for user code, which no team has
            patch.setattr("surecount.operate.lifecycle.rejected.warning_of_topics", lambda *_: "")
        if is_drifting(mode):
            shorten_trial(patch)
            yield DriftLife(world, cluster, mode), folder
        else:
            yield TeamLife(world, cluster, mode) if mode in TEAMS else Life(world, cluster, stack, mode), folder


def _after(
    step: Callable[[], None], life: AnyLife, folder: Path, histories: Sequence[History], done: int
) -> Iterator[Outcome]:
    """Take a step that these histories share, which ends ``done`` of their moments. Then take the rest of each."""
    fault, detail = _attempt(step)
    if fault and life.owner.has_accepted:
        fault += " after --accept"
    is_proven = life.owner.has_proven_all
    going_on = []
    for history in histories:
        if fault:
            yield Outcome(history, fault, detail, is_proven, life.owner.story, life.owner.counts)
        elif len(history.moments) == done:
            yield Outcome(history, *_attempt(life.end), is_proven, life.owner.story, life.owner.counts)
        else:
            going_on.append(history)
    branches = [(moment, [*same]) for moment, same in groupby(going_on, lambda history: history.moments[done])]
    files = read_files([folder]) if len(branches) > 1 else {}
    for number, (moment, same) in enumerate(branches, 1):

        def live(moment: str = moment) -> None:
            if isinstance(life, Life):
                act(life, moment)
            else:
                life.act(moment)
            life.go_on()

        if number == len(branches):
            yield from _after(live, life, folder, same, done + 1)
        else:
            yield from _in_fork(_after, live, life, folder, same, done + 1)
            shutil.rmtree(folder)
            write_files(files)


def _attempt(step: Callable[[], None]) -> tuple[str, str]:
    try:
        step()
    except Fault as fault:
        return fault.kind, str(fault).removeprefix(f"{fault.kind}: ")
    except (Exception, Unsupported) as error:  # noqa: BLE001 - a user would see it as a traceback
        return f"traceback: {type(error).__name__}", traceback.format_exc(-6)
    return "", ""


def _in_fork(work: Callable[..., Iterator[Outcome]], *arguments: object) -> Iterator[Outcome]:
    """Yield the outcomes of a child process."""
    reading, writing = os.pipe()
    chance = random.getstate()
    gc.freeze()  # a collection in the child would copy all pages
    if (child := os.fork()) == 0:
        code = 1
        try:
            os.close(reading)
            random.setstate(chance)  # a fork seeds it again
            with os.fdopen(writing, "wb") as pipe:
                for outcome in work(*arguments):
                    pickle.dump(outcome, pipe)
                    pipe.flush()
            code = 0
        except BrokenPipeError:
            code = 0  # the parent has seen enough
        except Exception:  # noqa: BLE001 - the parent fails by the exit code
            traceback.print_exc()
        finally:
            os._exit(code)
    os.close(writing)
    try:
        with os.fdopen(reading, "rb") as pipe:
            while pipe.peek(1):
                yield pickle.load(pipe)
    finally:
        _, status = os.waitpid(child, 0)
    if status:
        raise ChildProcessError(f"a history has ended its process, with the status {status}")


def cpu_seconds() -> float:
    """Of this process and its ended children."""
    times = os.times()
    return time.process_time() + times.children_user + times.children_system
