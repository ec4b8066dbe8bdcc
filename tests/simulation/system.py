"""The clocks, threads, randomness and names of the machine, replaced for the time of a simulation."""

from __future__ import annotations

import getpass
import os
import random
import socket
import sqlite3
import subprocess
import sys
import tempfile
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from functools import cache
from typing import TYPE_CHECKING, Any
from weakref import WeakKeyDictionary

import pytest

from surecount._util import clock
from surecount.audit.tasks import planner
from surecount.history import run_code
from tests.simulation.errors import Unsupported
from tests.simulation.scheduler import Task

if TYPE_CHECKING:
    from tests.simulation.world import World

_JULIAN_1970 = 2_440_587.5
_EXECUTE = subprocess.Popen._execute_child


class VirtualClock(clock.Clock):
    """The world's time."""

    def __init__(self, world: World) -> None:
        self._world, self._start_ms = world, world.now_ms

    def now_ms(self) -> int:
        return self._world.now_ms

    def monotonic(self) -> float:
        return 1_000 + (self._world.now_ms - self._start_ms) / 1_000

    def sleep(self, seconds: float) -> None:
        self._world.sleep(seconds)

    def wait(self, event: threading.Event, seconds: float) -> bool:
        return self._world.sleep(seconds, event.is_set)


@contextmanager
def simulated_system(world: World) -> Iterator[pytest.MonkeyPatch]:
    """Install the replacements. Further ones that are made with the result end with them."""
    with pytest.MonkeyPatch.context() as patch, ExitStack() as stack:
        patch.setattr(clock, "in_use", VirtualClock(world))
        stack.callback(random.setstate, random.getstate())
        random.seed(f"{world.seed} random")
        entropy = _entropy(world.seed)
        patch.setattr(os, "urandom", entropy)  # for uuid4
        patch.setattr(random, "_urandom", entropy)  # for secrets
        patch.setattr(socket, "gethostname", lambda: "simulation")
        patch.setattr(getpass, "getuser", lambda: "operator")
        patch.setattr(subprocess.Popen, "_execute_child", _refuse_program)
        patch.setattr(run_code, "_unpacked", {})  # they are in the temporary folder of another world
        (temporary := world.folder / "tmp").mkdir(parents=True, exist_ok=True)
        patch.setattr(tempfile, "tempdir", str(temporary))  # the product deletes old folders there, by our clock
        if world.seed % 5 == 4:  # no simulated topic is large enough for the audit's tasks
            patch.setattr(planner, "LEAST_OFFSETS", 1)
        _replace_sqlite_clock(world, patch)
        _replace_threads(world, patch)
        yield patch


def _entropy(seed: int) -> Callable[[int], bytes]:
    """Each line of code has its own random bytes. Some draw only once in a process, and would shift all others."""
    stream_of = cache(lambda module, line: random.Random(f"{seed} entropy {module} {line}"))

    def urandom(size: int) -> bytes:
        caller = sys._getframe(1)
        while caller.f_globals.get("__name__") in ("uuid", "secrets", "random"):
            caller = caller.f_back
        return stream_of(caller.f_globals.get("__name__"), caller.f_lineno).randbytes(size)

    return urandom


def _refuse_program(process: object, command: object, *others: object) -> None:
    if "surecount.history.code_process" in str(command):
        return _EXECUTE(process, command, *others)  # it only answers calls, in which no virtual time passes
    if "sifter" in str(command):
        raise OSError("no second process")  # then the caller reads the records itself
    raise Unsupported(f"a real program cannot run in virtual time: {command}")


def _replace_sqlite_clock(world: World, patch: pytest.MonkeyPatch) -> None:
    """The view asks its database for the time."""
    real_connect = sqlite3.connect

    def julianday(text: str) -> float:
        assert text == "now"
        return _JULIAN_1970 + (world.now_ms + 0.5) / 86_400_000  # the half outweighs errors of rounding

    def connect(*arguments: Any, **options: Any) -> sqlite3.Connection:
        connection = real_connect(*arguments, **options)
        connection.create_function("julianday", 1, julianday)
        return connection

    patch.setattr(sqlite3, "connect", connect)


def _replace_threads(world: World, patch: pytest.MonkeyPatch) -> None:
    """Run threads on the world's scheduler. Real threads, such as those of other tests' servers, notice nothing."""
    tasks: WeakKeyDictionary[object, list[Task]] = WeakKeyDictionary()
    ours, real_result = threading.get_ident(), Future.result

    def replace(kind: type, name: str, simulated: Callable[..., object]) -> None:
        real = getattr(kind, name)

        def method(*arguments: Any, **options: Any) -> object:
            return (simulated if threading.get_ident() == ours else real)(*arguments, **options)

        patch.setattr(kind, name, method)

    def start(owner: object, work: Callable[[], object]) -> None:
        tasks.setdefault(owner, []).append(world.scheduler.start(work))

    def is_alive(owner: object) -> bool:
        return not all(task.stack.dead for task in tasks.get(owner, ()))

    def join(owner: object, timeout: float | None = None) -> None:
        world.sleep(timeout, lambda: not is_alive(owner))

    def submit(pool: ThreadPoolExecutor, work: Callable[..., object], /, *arguments: Any, **options: Any) -> Future:
        future: Future[object] = Future()

        def run() -> None:
            if future.set_running_or_notify_cancel():
                try:
                    future.set_result(work(*arguments, **options))
                except Exception as error:  # noqa: BLE001 - the future raises it
                    future.set_exception(error)

        start(pool, run)
        return future

    def result(future: Future[object], timeout: float | None = None) -> object:
        if not future.done():
            world.sleep(timeout, future.done)
        return real_result(future, 0)

    replace(threading.Thread, "start", lambda thread: start(thread, thread.run))
    replace(threading.Thread, "is_alive", is_alive)
    replace(threading.Thread, "join", join)
    replace(threading.Event, "wait", lambda event, timeout=None: world.sleep(timeout, event.is_set))
    replace(ThreadPoolExecutor, "submit", submit)
    replace(ThreadPoolExecutor, "shutdown", lambda pool, wait=True, **_: join(pool) if wait else None)
    replace(Future, "result", result)
