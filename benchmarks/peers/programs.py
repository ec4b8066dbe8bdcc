"""Commands and processes of compared programs."""

from __future__ import annotations

import os
import subprocess
import time
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path

import psutil

from surecount.errors import SurecountError

ROOT = Path(__file__).parents[2]
_STOP_S = 30
_OUTPUT_CHARS = 3_000


def stale(stamp: Path, source: Path) -> bool:
    """Return whether ``stamp`` is missing or older than ``source``."""
    return not stamp.exists() or stamp.stat().st_mtime < source.stat().st_mtime


def run(command: Sequence[str]) -> str:
    """Run a command and return its output. Raises SurecountError with the end of its output if it fails."""
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode:
        output = (done.stdout + done.stderr)[-_OUTPUT_CHARS:]
        raise SurecountError(f"{' '.join(command)} failed with exit code {done.returncode}:\n{output}")
    return done.stdout


class Processes:
    """The processes of a run; a :class:`~benchmarks.peers.peer.Running`.

    Logs and temporary files are in ``folder``.
    """

    def __init__(self, commands: Mapping[str, Sequence[str]], folder: Path) -> None:
        self._logs = {name: folder / f"{name}.log" for name in commands}
        self._began = time.time()
        self._started: dict[str, psutil.Popen] = {}
        environment = {**os.environ, "TMPDIR": str(folder)}
        try:
            for name, command in commands.items():
                with self._logs[name].open("wb") as log:
                    self._started[name] = psutil.Popen(
                        command, cwd=ROOT, env=environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log
                    )
        except OSError as error:
            self.stop()
            raise SurecountError(f"{commands[name][0]} did not start: {error.strerror}") from error

    def processes(self) -> Iterable[int]:
        """Return the pids of the main processes."""
        return [process.pid for process in self._started.values()]

    def began(self) -> float:
        """Return when the processes were started, in seconds since 1970."""
        return self._began

    def commit(self) -> None:
        """Do nothing: these programs commit by their own clock."""

    def check(self) -> None:
        """Raise SurecountError with the end of its log if a process has ended."""
        for name, process in self._started.items():
            code = process.poll()
            if code is not None:
                output = self._logs[name].read_text(encoding="utf-8", errors="replace")[-_OUTPUT_CHARS:]
                raise SurecountError(f"{name} ended with exit code {code}:\n{output}", exit_code=1)

    def stop(self) -> None:
        """Terminate the processes and their children. Kill those that still run after 30 s."""
        trees: set[psutil.Process] = set()
        for process in self._started.values():
            if process.poll() is None:
                trees |= {process, *process.children(recursive=True)}
        for process in self._started.values():
            if process.poll() is None:
                process.terminate()
        _, alive = psutil.wait_procs(trees, timeout=_STOP_S)
        for left in alive:
            left.kill()
        psutil.wait_procs(alive)
        self._started.clear()
