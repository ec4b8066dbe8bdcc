"""The benchmark ``smallest``: the memory of each program, on the smallest TaskManager with which it keeps up."""

from __future__ import annotations

from collections.abc import Sequence

from benchmarks.live.cores import PYTHON
from benchmarks.live.feed import supply
from benchmarks.live.report import OURS, SQL
from benchmarks.live.runs import Schedule, measure
from benchmarks.peers.on_flink import FlinkPeer
from benchmarks.session import Session
from benchmarks.tables import markdown
from surecount.cli.console import err, out
from surecount.errors import SurecountError

SIZES_MIB = (768, 1_024, 1_280, 1_536, 2_048, 3_072, 4_096)
_SETTINGS: dict[str, dict[str, str]] = {
    OURS: {},
    # Flink's defaults, where flink-conf has made room for Python.
    SQL: {"taskmanager.memory.managed.fraction": "0.4", "taskmanager.memory.task.off-heap.size": "0 mb"},
}


def run(session: Session, sizes_mib: Sequence[int], rate: int, seconds: int) -> None:
    """Try the sizes from the smallest on, each on a new stack. Raises SurecountError if none is enough."""
    schedule = Schedule((rate,), warm_up_s=20, seconds=seconds, silence_s=0, with_memory=True)
    rows = []
    for program in _SETTINGS:
        too_small = "–"
        for size_mib in sorted(sizes_mib):
            try:
                memory = _memory(session, program, size_mib, schedule)
            except SurecountError as error:
                cause = " ".join(error.message.splitlines()[:2])
                err.print(f"{program} on {size_mib:,} MiB: {cause}", markup=False, soft_wrap=True)
                too_small = f"{size_mib:,}"
                continue
            # Flink SQL runs no Python, so the stack's fork server does not count for it.
            python = memory.pop(PYTHON) * (program == OURS)
            total = sum(memory.values()) + python
            rows.append([program, too_small, f"{size_mib:,}", f"{total / 1e6:,.0f}", f"{python / 1e6:,.0f}"])
            break
        else:
            raise SurecountError(f"{program} keeps up on none of these sizes", exit_code=1)
    heads = ("program", "too small, MiB", "TaskManager, MiB", "all processes, MB", "of it Python")
    out.print(markdown(heads, rows), markup=False, highlight=False, soft_wrap=True)


def _memory(session: Session, program: str, size_mib: int, schedule: Schedule) -> dict[str, int]:
    """The bytes of each kind of process. Raises SurecountError if the job does not start, fails or lags."""
    session.close()
    session.stage(1, {"taskmanager.memory.process.size": f"{size_mib} mb", **_SETTINGS[program]})
    peer = session.peer(program)
    assert isinstance(peer, FlinkPeer)
    ran = measure(program, peer, 1, schedule, supply(schedule.most_events))
    if ran.wrong or any(phase.lags for phase in ran.phases):
        raise SurecountError(ran.lines())
    return dict(ran.phases[0].memory)
