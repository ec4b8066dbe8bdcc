"""Run the shares of some work in local processes. This module is also their program."""

from __future__ import annotations

import os
import pickle
import subprocess
import sys
import threading
from collections.abc import Callable
from contextlib import ExitStack, closing, suppress

from surecount._util.free_memory import free_bytes
from surecount.audit.tasks.work import Work
from surecount.errors import SurecountError
from surecount.model import loaded_code

LEAST_COST = 500_000
"""To count fewer records is not worth the start of a process."""
_MEMORY_BYTES = 1 << 30
"""What a process may need."""
_WAIT_S = 0.2
_MAIN = "surecount.audit.tasks.pool"


class Pool:
    """The runner without ``--parallelism``. The command runs the first share itself. A failure costs only time."""

    is_remote = False

    def workers(self, cost: int) -> int:
        """One for each core, if the work is worth that many."""
        wanted = cost // LEAST_COST
        return min(wanted, processes()) if wanted > 1 else 1

    def run(self, work: Work, on_wait: Callable[[], object]) -> None:
        """Return when all shares have ended."""
        with ExitStack() as running:
            others = [running.enter_context(closing(_Process(work, number))) for number in range(1, len(work.shares))]
            with suppress(SurecountError):  # the command meets it again when it counts the rest
                for _ in work.run_share(0):
                    on_wait()
            for process in others:
                while not process.has_ended():
                    on_wait()


def processes() -> int:
    """How many may count at once: one for each core that this process may use, as far as there is memory."""
    cores = len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1
    return max(1, min(cores, free_bytes() // _MEMORY_BYTES))


class _Process:
    """It gets its work on its standard input, and ends when that is closed."""

    def __init__(self, work: Work, number: int) -> None:
        self._process: subprocess.Popen[bytes] | None = None
        with suppress(OSError):
            self._process = subprocess.Popen(
                [sys.executable, "-P", "-m", _MAIN],
                env=os.environ | {"PYTHONPATH": os.pathsep.join(sys.path)},
                stdin=subprocess.PIPE,
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
            )
            assert self._process.stdin is not None
            pickle.dump((work, number, loaded_code.folder()), self._process.stdin)
            self._process.stdin.flush()

    def has_ended(self) -> bool:
        """Wait for a moment."""
        try:
            return self._process is None or self._process.wait(_WAIT_S) is not None
        except subprocess.TimeoutExpired:
            return False

    def close(self) -> None:
        if self._process is not None:
            with suppress(OSError), self._process as process:
                process.kill()


def _end_with_the_command() -> None:
    os.read(sys.stdin.fileno(), 1)
    os._exit(1)


def _main() -> None:
    work, number, code_folder = pickle.load(sys.stdin.buffer)
    threading.Thread(target=_end_with_the_command, daemon=True).start()
    work.run_shipped(number, code_folder)


if __name__ == "__main__":
    _main()
