"""The benchmark ``proof``: how a followed ``close`` grows with its events, and ``audit --fresh`` with its cores."""

from __future__ import annotations

import json
import os
import shutil
import uuid
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from pathlib import Path
from statistics import median

from benchmarks.audited_meter import Cost, command, fill, follow, pipeline_file
from benchmarks.catching_up import catch_up
from benchmarks.meter.records import Records
from benchmarks.session import Session
from benchmarks.stage import Stage
from benchmarks.tables import markdown
from surecount.cli.console import out
from surecount.errors import SurecountError
from surecount.history.stores import SUBTOTALS
from surecount.model import config

_CUSTOMERS = 4
"""So few that each has events in every window, at any size. The statements then have equal rows."""


def run(session: Session, sizes: Sequence[int], fresh_rounds: int) -> None:
    """Print the CPU time of ``close`` at each size, and then the time of ``audit --fresh`` at the last size.

    Raises SurecountError if a command fails, or a statement is wrong.
    """
    on = session.stage(1)
    end = datetime.now(UTC).replace(day=1, hour=0, minute=0, second=0, microsecond=0)
    begin = (end - timedelta(days=1)).replace(day=1)
    rows = []
    first: Sequence[float] = ()
    for events in sizes:
        name = f"proof{uuid.uuid4().hex[:8]}"
        records = Records(events, _CUSTOMERS, skew=0, has_old_copies=True)
        event_id, _ = fill(on, name, records, round(begin.timestamp() * 1000), round(end.timestamp() * 1000))
        file = pipeline_file(on, name)
        command(on, "submit", file)
        catch_up(config.load(file))
        follower_s = follow(on, file).cpu_s

        month = "--from", f"{begin:%Y-%m-%d}", "--to", f"{end:%Y-%m-%d}"
        statement_rows, close_s = _close(on, file, month, events)
        if fresh_rounds and events == sizes[-1]:
            _compare_cores(on, file, fresh_rounds)
        command(on, "void", file, "--id", event_id, "--reason", "a benchmark", "--yes", "--wait", "0")
        _, unfollowed_s = _close(on, file, month, events - 1)
        follow(on, file)
        _, followed_s = _close(on, file, month, events - 1)
        command(on, "stop", file)

        seconds = close_s, followed_s, unfollowed_s
        first = first or seconds
        cells = [f"{own:.1f} ({own / base:.2f} ×)" for own, base in zip(seconds, first, strict=True)]
        rows.append([f"{events:,}", f"{statement_rows:,}", f"{follower_s:.1f}", *cells])
    heads = "events", "rows", "audit --follow", "close", "after a followed void", "after a new void"
    out.print(markdown(heads, rows), highlight=False, soft_wrap=True, markup=False)


def _close(on: Stage, file: Path, month: Sequence[str], events: int) -> tuple[int, float]:
    """The rows and the CPU seconds of a dry run. What it stores is dropped, so that it helps no later one."""
    store = on.stack.savepoints_dir / SUBTOTALS / f"{file.stem}.aggregate"
    followed = Path(shutil.copytree(store, on.folder / f"{file.stem}.followed"))
    said, cost = command(on, "close", file, *month, "--name", "month", "--dry-run", "--json")
    shutil.rmtree(store)
    shutil.move(followed, store)
    closed = json.loads(said)
    totals = closed["totals"].values()
    if (sum(one["count"] for one in totals), closed["audit"]["unproven"]) != (events, []):
        raise SurecountError(f"the month is unproven or wrong: {said}", exit_code=1)
    return sum(one["rows"] for one in totals), cost.cpu_s


def _compare_cores(on: Stage, file: Path, rounds: int) -> None:
    """Medians of alternating runs. Only the command is held to its cores, and not the broker."""
    costs: dict[int, list[Cost]] = {1: [], 2: []}
    for _ in range(rounds):
        for cores, its in costs.items():
            with _on_cores(cores):
                its.append(command(on, "audit", file, "--fresh", "--json")[1])
    wall_s = {cores: median(cost.wall_s for cost in its) for cores, its in costs.items()}
    rows = [
        [str(cores), f"{wall_s[cores]:.1f}", f"{wall_s[cores] / wall_s[1]:.2f}", f"{median(c.cpu_s for c in its):.1f}"]
        for cores, its in costs.items()
    ]
    out.print(markdown(("cores", "audit --fresh s", "× one", "CPU s"), rows), highlight=False, markup=False)


@contextmanager
def _on_cores(cores: int) -> Iterator[None]:
    """Commands inherit the cores of this thread."""
    usable = os.sched_getaffinity(0)
    os.sched_setaffinity(0, sorted(usable)[:cores])
    try:
        yield
    finally:
        os.sched_setaffinity(0, usable)
