"""Measure the chosen cases, and print each row when it is known."""

from __future__ import annotations

import tempfile
from collections.abc import Sequence
from itertools import product
from pathlib import Path
from statistics import median

from benchmarks.breadth import report
from benchmarks.breadth.cases import CASES, Case, Program
from benchmarks.breadth.costs import Cost
from benchmarks.breadth.log import draw_shape
from benchmarks.breadth.workload import Workload
from benchmarks.session import Session, check_names
from benchmarks.tables import markdown
from surecount.cli.console import err, out
from surecount.errors import SurecountError

type Measured = dict[tuple[Program, Workload], list[Cost]]


def run(session: Session, only: Sequence[str], size: int, rounds: int, seed: int) -> None:
    """Print the table of the cases in ``only``, or of all. A stack starts only if a case needs one.

    A case that fails or answers wrongly gets no row. The others still run, and then SurecountError is raised.
    """
    check_names(only, CASES)
    shape = draw_shape(seed)
    err.print(str(shape), soft_wrap=True)
    measured: Measured = {}
    failed = []
    with tempfile.TemporaryDirectory(prefix="surecount-breadth-") as folder:
        small = Workload(shape, size, Path(folder, "small"), lambda: session.stage(1))
        large = Workload(shape, 10 * size, Path(folder, "large"), lambda: session.stage(1))
        out.print(markdown(report.heads(seed, size), []), soft_wrap=True, end="")
        for name in only or CASES:
            try:
                cells = _measure(CASES[name], small, large, rounds, measured)
            except SurecountError as error:
                err.print(f"{name}: {error}", soft_wrap=True)
                failed.append(name)
                continue
            out.print(f"| {' | '.join(cells)} |", soft_wrap=True)
    if failed:
        again = f"--seed {seed} --size {size} --only {failed[0]}"
        raise SurecountError(f"failed: {', '.join(failed)}", f"repeat the first with {again}", exit_code=1)


def _measure(case: Case, small: Workload, large: Workload, rounds: int, measured: Measured) -> list[str]:
    """The runs of a case alternate. Those that an earlier case has made are not repeated."""
    programs = [case.baseline, case.program] if case.baseline else [case.program]
    for _, work, program in product(range(rounds), (small, large), programs):
        costs = measured.setdefault((program, work), [])
        if len(costs) < rounds:
            costs.append(program.run(work))

    def medians(program: Program) -> report.Sizes:
        return report.Sizes(_median(measured[program, small]), _median(measured[program, large]))

    of_baseline = medians(case.baseline) if case.baseline else None
    return report.cells(case, small.events, medians(case.program), of_baseline)


def _median(costs: Sequence[Cost]) -> Cost:
    return Cost(median(cost.cpu_s for cost in costs), median(cost.peak_mb for cost in costs))
