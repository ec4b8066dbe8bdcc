"""Keep commands running as child processes, and leave none behind, even if this process is killed.

Each part runs in its own process group. The group's leader is a shell that reads from a pipe of this process. When the
pipe closes, for whatever reason, the shell kills the group: the part, and the processes that it has started.
"""

from __future__ import annotations

import signal
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import IO

from surecount._util import clock
from surecount._util.stop import Stop
from surecount._util.temporary import Folder
from surecount.cluster.local import fork_server

GRACE_S = 25.0
"""The time between SIGTERM and SIGKILL. A view ends within 20 s, and Kubernetes waits 30 s."""
_FIRST_PAUSE_S, _LONGEST_PAUSE_S = 1.0, 60.0
_STEADY_S = 120.0
_POLL_S, _LISTEN_POLL_S = 0.25, 0.01
# The kernel sends SIGHUP to a group with a stopped process when its parent dies.
_GUARD = ("/bin/sh", "-c", "trap '' HUP INT TERM; read _; kill -s KILL 0")


def next_pause_s(last_pause_s: float, ran_s: float) -> float:
    """The pause before a restart. It doubles while a part keeps ending soon after its start."""
    return _FIRST_PAUSE_S if ran_s >= _STEADY_S else min(max(2 * last_pause_s, _FIRST_PAUSE_S), _LONGEST_PAUSE_S)


def keep_running(
    commands: Mapping[str, Sequence[str]],
    environment: Mapping[str, str],
    on_line: Callable[[str, str], None],
    beside: Sequence[Callable[[threading.Event], None]] = (),
    is_held: Callable[[str], bool] = lambda _: False,
) -> None:
    """Run named commands, and restart each one that ends, until KeyboardInterrupt.

    ``on_line`` gets a name, and a line of its output or about its start or end, from any thread. The functions
    ``beside`` run in threads, until the event that they get is set. If one of them raises, all ends. A
    command does not start while its name ``is_held``.
    """
    stopping = threading.Event()
    signalled = Stop()

    # An interrupt at the start of a thread can leave a lock held, and a wait without an end can miss its signal.
    with signalled.deferred(), ThreadPoolExecutor(len(commands) + len(beside), "part") as pool:
        try:
            parts = [
                pool.submit(_restart, command, environment, partial(on_line, name), stopping, partial(is_held, name))
                for name, command in commands.items()
            ]
            parts += [pool.submit(function, stopping) for function in beside]
            while not (ended := [part for part in parts if part.done()]) and not signalled():
                clock.sleep(_POLL_S)
        finally:
            stopping.set()
    if signalled.number is not None:
        signal.raise_signal(signalled.number)
    for part in ended:
        part.result()


@contextmanager
def forked_python(modules: Sequence[str], environment: Mapping[str, str]) -> Iterator[list[str]]:
    """Yield a command like ``python -P -u``, whose processes are forks of one that has imported ``modules``.

    So they start at once, and share the memory of these modules. If that process ends, later ones start as usual.
    """
    # -P: no module in the working directory may hide one that surecount imports.
    flags = ["-P", "-u"]
    if sys.platform != "linux":  # elsewhere, forks of a process with threads are not safe
        yield [sys.executable, *flags]
        return
    program = str(Path(fork_server.__file__).resolve())
    with Folder("parts") as folder, subprocess.Popen(_GUARD, stdin=subprocess.PIPE, process_group=0) as guard:
        server = subprocess.Popen(
            [sys.executable, *flags, program, fork_server.SERVE, *modules], process_group=guard.pid,
            env={**environment, "TMPDIR": str(folder)}, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL,
        )  # fmt: skip
        try:
            # It listens before its imports, and a caller waits for them.
            while not (folder / fork_server.SOCKET).exists() and server.poll() is None:
                clock.sleep(_LISTEN_POLL_S)
            yield [sys.executable, "-IS", program, fork_server.AT, str(folder), *flags]
        finally:
            server.kill()
            server.wait()


def _restart(
    command: Sequence[str],
    environment: Mapping[str, str],
    tell: Callable[[str], None],
    stopping: threading.Event,
    is_held: Callable[[], bool],
) -> None:
    while is_held() and not clock.wait(stopping, _POLL_S):
        pass
    pause_s = 0.0
    while not clock.wait(stopping, pause_s):
        began_s = clock.monotonic()
        try:
            outcome = outcome_of(run(command, environment, tell, stopping.is_set))
        except OSError as error:
            outcome = f"cannot start: {error.strerror}"
        pause_s = next_pause_s(pause_s, clock.monotonic() - began_s)
        if not stopping.is_set():
            tell(f"{outcome}; it starts again in {pause_s:g} s")


def outcome_of(code: int) -> str:
    """How a process has ended, in words."""
    return f"was killed by signal {-code}" if code < 0 else f"ended with exit code {code}"


def run(
    command: Sequence[str],
    environment: Mapping[str, str],
    tell: Callable[[str], None],
    has_to_stop: Callable[[], bool],
    grace_s: float = GRACE_S,
) -> int:
    """Run a command until it ends or has to stop, then kill what is left of it. Returns its exit code."""
    with subprocess.Popen(_GUARD, stdin=subprocess.PIPE, process_group=0) as guard:
        process = subprocess.Popen(
            command, env=environment, process_group=guard.pid, text=True, errors="backslashreplace",
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
        )  # fmt: skip
        tell(f"started as process {process.pid}")
        reader = threading.Thread(target=_pass_on, args=(process.stdout, tell), daemon=True)
        reader.start()
        while process.poll() is None and guard.poll() is None and not has_to_stop():
            clock.sleep(_POLL_S)
        process.terminate()
        with suppress(subprocess.TimeoutExpired):
            process.wait(grace_s)
        process.kill()  # the guard itself may have been killed
    reader.join(_FIRST_PAUSE_S)  # not forever: a process that has left the group may hold the pipe
    return process.wait()


def _pass_on(output: IO[str], tell: Callable[[str], None]) -> None:
    with output:
        for line in output:
            tell(line.rstrip())
