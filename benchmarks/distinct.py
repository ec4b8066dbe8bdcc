"""Measure state and worker memory of exact distinct counts, as the number of values grows, and check the results."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

from benchmarks.cases import Case
from benchmarks.compare import report
from benchmarks.driver import Driver
from benchmarks.events import Events
from benchmarks.peers.on_flink import FlinkRun
from benchmarks.peers.ours.peer import Ours
from benchmarks.peers.work import Work
from benchmarks.session import Session
from benchmarks.stage import Stage
from benchmarks.tables import markdown
from surecount.cli.console import out
from surecount.errors import SurecountError

_KEYS = 1_000
_HEADS = "keys", "values", "s", "state MB", "B for a value", "worker MB", "restarts", "results"


@dataclass(frozen=True)
class _Watched(FlinkRun):
    """A job that notes its state, the peak of its largest worker, and its restarts, before it is stopped."""

    earlier_workers: frozenset[int]
    figures: dict[str, float]

    def stop(self) -> None:
        """Note the figures, and cancel the job."""
        try:
            # The set of a closed window is kept for the horizon, so the checkpoint that commits its result has it.
            history = self.stage.flink.checkpoints(self.job)["history"]
            self.figures["state"] = max((row["state_size"] for row in history), default=0)
            self.figures["worker"] = max(map(_peak_bytes, _workers(self.stage) - self.earlier_workers), default=0)
            self.figures["restarts"] = self.stage.flink.job_metric(self.job, "numRestarts") or 0
        finally:
            super().stop()


@dataclass(frozen=True)
class _Limited(Ours):
    """surecount with a limit on the memory of its workers. ``figures`` are those of its last run."""

    worker_memory: str
    figures: dict[str, float] = field(default_factory=dict)

    def toml(self, work: Work) -> str:
        """Return the pipeline file, with the limit."""
        return f'{super().toml(work)}\n[performance]\nworker_memory = "{self.worker_memory}"\n'

    def start(self, work: Work) -> FlinkRun:
        """Start a run."""
        earlier = _workers(self.stage)
        return _Watched(self.stage, super().start(work).job, earlier, self.figures)


def run(session: Session, values: int, worker_memory: str, limit_s: float) -> None:
    """Print a row for ``values`` values over 1,000 keys, for ten times as many, and for those in a single key.

    Each value is in one record, and all are in one window. Raises SurecountError if a result is wrong.
    """
    on = session.stage(1)
    rows = [*_rows(on, values, worker_memory, limit_s)]
    out.print(markdown(_HEADS, rows), highlight=False, soft_wrap=True, markup=False)
    if wrong := [row[-1] for row in rows if row[-1] != "exact"]:
        raise SurecountError(f"distinct counts: {'; '.join(wrong)}", exit_code=1)


def _rows(on: Stage, values: int, worker_memory: str, limit_s: float) -> Iterator[list[str]]:
    for keys, wanted in ((_KEYS, values), (_KEYS, 10 * values), (1, 10 * values)):
        count = wanted // keys * keys
        events = Events(0, keys, per_window=count // keys, shape="distinct", values=count // keys)
        driver, peer = Driver(on, Case(f"distinct-{keys}", events, (count,)), limit_s), _Limited(on, worker_memory)
        ran = report("once", driver.run("surecount", peer, count))
        driver.clear()
        state, worker, restarts = (peer.figures.get(name, 0) for name in ("state", "worker", "restarts"))
        yield [
            f"{keys:,}", f"{count:,}", f"{ran.seconds:.1f}" if ran.seconds else "–", f"{state / 1e6:,.0f}",
            f"{state / count:.0f}", f"{worker / 1e6:,.0f}", f"{restarts:.0f}", ran.wrong or "exact",
        ]  # fmt: skip


def _workers(on: Stage) -> frozenset[int]:
    return frozenset(worker.process.pid for worker in on.stack.workers("taskmanager-1"))


def _peak_bytes(pid: int) -> int:
    """Return the most resident memory that a process has ever had. Samples would miss a short peak."""
    try:
        found = re.search(r"VmHWM:\s*(\d+) kB", Path(f"/proc/{pid}/status").read_text(encoding="utf-8"))
    except OSError:  # it has ended
        return 0
    return 1024 * int(found[1]) if found else 0
