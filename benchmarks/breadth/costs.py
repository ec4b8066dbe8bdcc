"""Measure the CPU time and the peak memory of a process."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

import psutil
import requests

from surecount._util.places import PROJECT
from surecount._util.waiting import wait_until
from surecount.errors import SurecountError

SURECOUNT = (sys.executable, "-m", "surecount.cli.main")
_START_S = 120
_STOP_S = 60
# Linux begins a process's peak memory at that of its parent. So a small parent starts it, and not the benchmark.
_PARENT = """
import os, sys
_, status, usage = os.wait4(os.posix_spawn(sys.argv[1], sys.argv[1:], os.environ), 0)
print("", usage.ru_utime + usage.ru_stime, usage.ru_maxrss, file=sys.stderr)
sys.exit(os.waitstatus_to_exitcode(status))
"""


class Cost(NamedTuple):
    """The CPU time of a process with its children, and the peak resident memory of the largest of them."""

    cpu_s: float
    peak_mb: float


def measure(command: Sequence[object], folder: Path, output: Path) -> Cost:
    """Run a command in a folder, with its standard output in a file. Raises SurecountError if it fails."""
    words = [*map(str, command)]
    with output.open("wb") as printed:
        done = subprocess.run(
            [sys.executable, "-S", "-c", _PARENT, *words],
            cwd=folder,
            env=_environment(),
            stdin=subprocess.DEVNULL,
            stdout=printed,
            stderr=subprocess.PIPE,
            text=True,
            check=False,
        )
    if done.returncode:
        said = output.read_text(encoding="utf-8", errors="replace")[-1_000:] + done.stderr[-2_000:]
        raise SurecountError(f"{' '.join(words)} has failed: {said}", exit_code=1)
    cpu_s, peak_kib = done.stderr.split()[-2:]
    return Cost(float(cpu_s), _megabytes(peak_kib))


@dataclass
class Server:
    """A command that serves HTTP."""

    process: psutil.Process
    url: str
    session: requests.Session
    _before_s: float = 0.0

    def ask(self, path: str, parameters: dict[str, object] | None = None, body: bytes | None = None) -> bytes:
        """Return the answer to a GET, or to a POST of ``body``. Raises SurecountError unless its status is 200."""
        texts = {name: str(value) for name, value in (parameters or {}).items()}
        method = "GET" if body is None else "POST"
        answer = self.session.request(method, self.url + path, params=texts, data=body, timeout=120)
        if answer.status_code != requests.codes.ok:
            raise SurecountError(f"{path} answers {answer.status_code}: {answer.text[:500]}", exit_code=1)
        return answer.content

    def begin(self) -> None:
        """Leave the CPU time so far out of the cost."""
        self._before_s = sum(self.process.cpu_times()[:4])

    def cost(self) -> Cost:
        """Return the CPU time since :meth:`begin`, and the peak memory since the start."""
        status = Path(f"/proc/{self.process.pid}/status").read_text(encoding="utf-8")
        [peak_kib] = re.findall(r"VmHWM:\s+(\d+)", status)
        return Cost(sum(self.process.cpu_times()[:4]) - self._before_s, _megabytes(peak_kib))


@contextmanager
def serving(arguments: Sequence[object], folder: Path) -> Iterator[Server]:
    """Run a command of surecount on a free port. Raises SurecountError if it does not print its address."""
    log = folder / "server.log"
    command = [*SURECOUNT, *map(str, arguments), "--listen", "127.0.0.1:0"]

    def addresses() -> list[str]:
        said = log.read_text(encoding="utf-8", errors="replace")
        if process.poll() is not None:
            raise SurecountError(f"surecount {arguments[0]} has ended: {said[-2_000:]}", exit_code=1)
        return re.findall(r" at (http://127\.0\.0\.1:\d+)\D", said)

    with log.open("wb") as printed, requests.Session() as session:
        session.trust_env = False  # no proxy
        process = subprocess.Popen(
            command, cwd=folder, env=_environment(), stdin=subprocess.DEVNULL, stdout=printed, stderr=printed
        )
        try:
            wait_until(lambda: bool(addresses()), _START_S, f"surecount {arguments[0]}", 0.05)
            yield Server(psutil.Process(process.pid), addresses()[0], session)
        finally:
            process.terminate()
            try:
                process.wait(_STOP_S)
            finally:
                process.kill()


def _environment() -> dict[str, str]:
    environment = {**os.environ, "PYTHONPATH": str(PROJECT)}
    environment.pop("PYTHONDONTWRITEBYTECODE", None)  # an installed package is not compiled at each start
    return environment


def _megabytes(kib: str) -> float:
    return int(kib) * 1024 / 1e6
