"""Measure the chosen cases, and print each row when it is known."""

from __future__ import annotations

import tempfile
import time
from collections.abc import Sequence
from functools import cache
from itertools import product
from pathlib import Path
from statistics import median

from benchmarks.breadth import report
from benchmarks.breadth.cases import CASES, GOALS, Case, Program
from benchmarks.breadth.costs import Cost
from benchmarks.breadth.log import draw_shape
from benchmarks.breadth.workload import Workload
from benchmarks.session import Session, check_names
from benchmarks.tables import markdown
from surecount.cli.console import err, out
from surecount.errors import SurecountError

type Measured = dict[tuple[Program, Workload], list[Cost]]

_SLOTS = 4
"""Both sizes of ``life.py`` run at once, in the end each with two subtasks."""


def run(session: Session, only: Sequence[str], size: int, rounds: int, seed: int) -> None:
    """Print the table of the cases in ``only``, or of all. A stack starts only if a case needs one.

    Only the cases of ``GOALS`` take several ``rounds``. A case that fails or answers wrongly gets no row. The others
    still run, and then SurecountError is raised.
    """
    check_names(only, CASES)
    shape = draw_shape(seed)
    err.print(str(shape), soft_wrap=True)
    began = time.monotonic()
    measured: Measured = {}
    failed = []
    with tempfile.TemporaryDirectory(prefix="surecount-breadth-") as folder:

        @cache
        def workload(events: int) -> Workload:
            return Workload(shape, events, Path(folder, str(events)), lambda: session.stage(_SLOTS))

        out.print(markdown(report.heads(seed, size), []), soft_wrap=True, end="")
        for name, case in CASES.items():
            if only and name not in only:
                continue
            err.print(f"after {time.monotonic() - began:.0f} s: {name}")
            events = size // 10 if case.is_tenth else size
            smaller = events // 10 if case.from_tenth else events
            try:
                sizes = _measure(
                    case, workload(smaller), workload(10 * events), rounds if name in GOALS else 1, measured
                )
            except Exception as error:  # noqa: BLE001  # an answer of another form must not end a long run
                err.print(f"{name}: {type(error).__name__}: {error}", soft_wrap=True, markup=False)
                failed.append(name)
                continue
            out.print(f"| {' | '.join(report.cells(case, size, *sizes))} |", soft_wrap=True)
            if missed := report.missed_goals(case, size, *sizes):
                err.print(f"{name} misses its goal: {'; '.join(missed)}")
    if failed:
        again = f"--seed {seed} --size {size} --only {failed[0]}"
        raise SurecountError(f"failed: {', '.join(failed)}", f"repeat the first with {again}", exit_code=1)


def _measure(
    case: Case, small: Workload, large: Workload, rounds: int, measured: Measured
) -> tuple[report.Sizes, report.Sizes | None]:
    """The costs of a case and of its baseline. Their runs alternate, and those of an earlier case are not repeated."""
    programs = [case.baseline, case.program] if case.baseline else [case.program]
    for _, work, program in product(range(rounds), (small, large), programs):
        costs = measured.setdefault((program, work), [])
        if len(costs) < rounds:
            costs.append(program.run(work))

    def medians(program: Program) -> report.Sizes:
        return report.Sizes(_median(measured[program, small]), _median(measured[program, large]))

    return medians(case.program), medians(case.baseline) if case.baseline else None


def _median(costs: Sequence[Cost]) -> Cost:
    return Cost(median(cost.cpu_s for cost in costs), median(cost.peak_mb for cost in costs))
