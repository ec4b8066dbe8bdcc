"""Measure what windows of a minute and an hour add to ``surecount run --stack`` of a file, beside the month alone."""

from __future__ import annotations

import csv
import re
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Sequence
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from typing import NamedTuple

from benchmarks.tables import MarkdownTable
from surecount.cli.console import err, out
from surecount.errors import SurecountError

_CASES = (("1 month",), ("1 min", "1 h", "1 month"))
_AGGREGATE = "[[aggregate]]"


class _Run(NamedTuple):
    """The seconds of the whole command and of its jobs, and the number of rows that it has printed."""

    seconds: float
    job_seconds: float
    rows: int


def run(file: Path, key: str, rounds: int) -> None:
    """Draft a pipeline from a file, and run both cases alternately. Raises SurecountError if books do not balance."""
    runs: dict[Sequence[str], list[_Run]] = {windows: [] for windows in _CASES}
    with TemporaryDirectory(prefix="surecount-bench-") as name:
        folder, file = Path(name), file.resolve()
        _surecount(folder, "new", "drafted", "--from", str(file), "--key", key)
        draft = (folder / "drafted.toml").read_text(encoding="utf-8")
        for _ in range(rounds):
            for windows, done in runs.items():
                (folder / "drafted.toml").write_text(_with_windows(draft, windows), encoding="utf-8")
                done.append(_run(folder, file))
                err.print(f"{', '.join(windows)}: {done[-1].seconds:.1f} s")
    table = MarkdownTable("windows", "rows", "job s", "whole command s", "× time")
    alone = median(one.seconds for one in runs[_CASES[0]])
    for windows, done in runs.items():
        seconds, job_seconds = median(one.seconds for one in done), median(one.job_seconds for one in done)
        figures = f"{done[0].rows:,}", f"{job_seconds:.1f}", f"{seconds:.1f}", f"{seconds / alone:.2f}"
        table.add_row(", ".join(windows), *figures)
    out.print(table)


def _with_windows(draft: str, windows: Sequence[str]) -> str:
    """A drafted pipeline with a copy of its aggregate for each window."""
    head, _, aggregate = draft.partition(_AGGREGATE)
    shape = re.sub(r"(?m)^(?:name|window) = .*\n", "", aggregate)
    return head + "".join(
        f'{_AGGREGATE}\nname = "per_{window.split()[1]}"\nwindow = "{window}"{shape}' for window in windows
    )


def _run(folder: Path, file: Path) -> _Run:
    began = time.monotonic()
    done = _surecount(folder, "run", "drafted.toml", str(file), "--csv", "--stack")
    seconds = time.monotonic() - began
    rows = [*csv.DictReader(done.stdout.splitlines())]
    counts = Counter[str]()
    for row in rows:
        counts[row.get("aggregate", "")] += int(row["count"])
    if len({*counts.values()}) != 1:
        raise SurecountError(f"the aggregates count different numbers of records: {dict(counts)}", exit_code=1)
    return _Run(seconds, sum(map(float, re.findall(r"finished after ([0-9.]+) s", done.stderr))), len(rows))


def _surecount(folder: Path, *arguments: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-m", "surecount.cli.main", *arguments]
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
    if done.returncode:
        raise SurecountError(f"surecount {arguments[0]} has failed: {done.stderr.strip()}", exit_code=1)
    return done
