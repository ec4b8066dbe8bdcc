"""The benchmark ``tenfold``: what ten times the windows, aggregates, keys or ids cost the jobs, audit and view."""

from __future__ import annotations

import subprocess
import sys
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from benchmarks.meter.records import Records
from benchmarks.meter.runs import jobs_of, measure
from benchmarks.meter.workload import Workload
from benchmarks.session import Session, check_names
from benchmarks.stage import Stage
from benchmarks.tables import markdown
from surecount.cli.console import err, out
from surecount.errors import SurecountError

# Customers are of even size, so that ten times as many are really there in a window.
_RECORDS = Records(1_000_000, customers=500, types=2, skew=0.0)
_BASE = Workload("base", _RECORDS, by_type=True)
# Ingest would take most of the time in the other cases, and hide how they grow. So ids have a base of their own.
_WITH_IDS = replace(_BASE, name="base with ids", records=replace(_RECORDS, events=200_000), with_ids=True)
FACTORS = {
    "windows": (_BASE, replace(_BASE, name="10 × windows", minutes=6)),
    "aggregates": (_BASE, replace(_BASE, name="10 × aggregates", records=replace(_RECORDS, types=20))),
    "keys": (_BASE, replace(_BASE, name="10 × keys", records=replace(_RECORDS, customers=5_000))),
    "ids": (_WITH_IDS, replace(_WITH_IDS.scaled(10), name="10 × ids")),
}
"""For each factor, its base and the case in which it alone is ten times as large."""
_HEADS = "case", "records", "results", "jobs s", "× base", "audit s", "× base", "view s", "× base"
_OUTPUT_CHARS = 3_000


@dataclass(frozen=True)
class Cost:
    """The number of results of a case, and the seconds of its jobs, of the audit, and of filling a view."""

    results: int
    seconds: tuple[float, float, float]


def run(session: Session, factors: Sequence[str], scale: float, limit_s: int) -> None:
    """Print each case, then a table. ``scale`` multiplies the numbers of events.

    Raises SurecountError for an unknown factor, and if a step fails, is wrong, or takes longer than ``limit_s``.
    """
    check_names(factors, FACTORS)
    on = session.stage(1)
    bases = {case.scaled(scale): FACTORS[name][0].scaled(scale) for name in factors for case in FACTORS[name]}
    # A cold JVM would slow down the bases, and so lower the ratios.
    for base in dict.fromkeys(bases.values()):
        peer = session.peer("surecount")
        with jobs_of(peer, base) as jobs:
            measure("warm-up", peer, base, jobs, limit_s)
    costs: dict[Workload, Cost] = {}
    try:
        for case in bases:
            costs[case] = _cost(session, on, case, limit_s)
            err.print(f"{case.name}: {', '.join(f'{one:.1f} s' for one in costs[case].seconds)}", highlight=False)
    finally:
        out.print(table(costs, bases), highlight=False, soft_wrap=True, markup=False)


def table(costs: Mapping[Workload, Cost], bases: Mapping[Workload, Workload]) -> str:
    """Return a Markdown table with a row for each case, and its times beside those of its base."""
    rows = []
    for case, cost in costs.items():
        pairs = zip(cost.seconds, costs[bases[case]].seconds, strict=True)
        times = [f"{figure:.1f}" for seconds, of_base in pairs for figure in (seconds, seconds / of_base)]
        rows.append([case.name, f"{case.records.count:,}", f"{cost.results:,}", *times])
    return markdown(_HEADS, rows)


def _cost(session: Session, on: Stage, case: Workload, limit_s: int) -> Cost:
    peer = session.peer("surecount")
    with jobs_of(peer, case) as jobs:
        ran = measure("surecount", peer, case, jobs, limit_s)
        if ran.seconds is None:
            raise SurecountError(ran.line(), exit_code=1)
        assert jobs.file is not None
        audit_s = _timed(on, ["audit", jobs.file.name, "--bounded"], limit_s)
        view_s = _timed(on, ["view", jobs.file.name, "--once"], limit_s)
    return Cost(ran.totals, (ran.seconds, audit_s, view_s))


def _timed(on: Stage, arguments: Sequence[str], limit_s: int) -> float:
    """Run a command of surecount in the stage's folder, and return the seconds from its start to its end."""
    command = [str(Path(sys.executable).with_name("surecount")), *arguments, "--dir", str(on.stack.directory)]
    name, began = f"surecount {arguments[0]}", time.monotonic()
    try:
        with err.status(name):
            done = subprocess.run(command, cwd=on.folder, capture_output=True, text=True, check=False, timeout=limit_s)
    except subprocess.TimeoutExpired:
        raise SurecountError(f"{name} has not finished after {limit_s} s", exit_code=1) from None
    if done.returncode:
        raise SurecountError(f"{name} has failed:\n{(done.stdout + done.stderr)[-_OUTPUT_CHARS:]}", exit_code=1)
    return time.monotonic() - began
