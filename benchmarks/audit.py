"""Measure the audit on ``usage`` records: its speed, its memory with a million keys, and how its time grows."""

from __future__ import annotations

import multiprocessing
import re
import tempfile
import time
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path
from statistics import median
from typing import NamedTuple

from benchmarks.events import Events, fill
from benchmarks.stage import PARTITIONS, Stage, stage
from benchmarks.tables import MarkdownTable
from surecount.audit.count.state import Store
from surecount.audit.follow.follow import Follower, Progress
from surecount.audit.run import audit
from surecount.cli.console import err, out
from surecount.errors import SurecountError
from surecount.history.cuts.consistent_cut import find_cut
from surecount.history.cuts.stages import aggregate_stage
from surecount.model import config

CASES = {
    "usage": [Events(count, keys=1_000, per_window=1_000, shape="usage") for count in (1_000_000, 10_000_000)],
    "ids": [Events(n, keys=1_000, per_window=100, shape="usage", duplicates=0.05) for n in (200_000, 2_000_000)],
    "many": [Events(3 * keys, keys=keys, per_window=1, shape="usage") for keys in (100_000, 1_000_000)],
}
"""Each case at two sizes: ten times the records of 1,000 keys, and ten times the keys, each once in three windows.

``ids`` counts the same records, of which 5 % come twice, in each of the ``MODES``.
"""
MODES = {
    "no ids": "",
    "inline": 'event_id = "id"\ndeduplicate = "inline"',
    "ingest": 'event_id = "id"\ndeduplicate = "ingest"',
}
PROGRAMS = ("audit", "audit --follow")
_PIPELINE = """
[source]
topics = ["{topic}"]
event_time = {{ field = "time", unit = "rfc3339" }}
out_of_orderness = "5 s"
{event_id}

[[aggregate]]
name = "totals"
key = ["subject"]
sum = ["data.tokens"]
window = "1 min"
"""


class Measured(NamedTuple):
    """One audit: elapsed and CPU seconds, and the peak memory of its process in bytes."""

    seconds: float
    cpu_s: float
    peak_bytes: int


def run(rounds: int, cases: list[str], limit: int) -> None:
    """Print a row for each case, size, mode and program. Raises SurecountError if an audit finds a difference.

    "× CPU" compares with the first row of the size. "× time" and "× memory" compare with the smaller size.
    """
    table = MarkdownTable(
        "case", "records", "keys", "mode", "program", "s", "CPU s", "× CPU", "records/s", "× time", "peak MiB",
        "× memory",
    )  # fmt: skip
    with stage() as on:
        for case in cases:
            smallest: dict[tuple[str, str], Measured] = {}
            for events in CASES[case]:
                records, measured = _measure_all(on, case, events, rounds, limit)
                for row, one in measured.items():
                    first, small = next(iter(measured.values())), smallest.setdefault(row, one)
                    table.add_row(
                        case, f"{records:,}", f"{events.keys:,}", *row, f"{one.seconds:.1f}", f"{one.cpu_s:.1f}",
                        f"{one.cpu_s / first.cpu_s:.2f}", f"{records / one.seconds:,.0f}",
                        f"{one.seconds / small.seconds:.1f}", f"{one.peak_bytes >> 20:,}",
                        f"{one.peak_bytes / small.peak_bytes:.2f}",
                    )  # fmt: skip
    out.print(table)


def _measure_all(
    on: Stage, case: str, events: Events, rounds: int, limit: int
) -> tuple[int, dict[tuple[str, str], Measured]]:
    """Return the number of records, and by mode and program the median times and the highest peak."""
    modes, programs = ([*MODES], PROGRAMS[:1]) if case == "ids" else (["no ids"], PROGRAMS)
    with err.status(f"{case}: generating {events.count:,} events"):
        filled = fill(on.stack.bootstrap_servers, f"events-{case}{events.count}", PARTITIONS, events, sentinels=False)
    files, topics = dict[str, Path](), {filled.topic}
    for number, mode in enumerate(modes):
        toml = _PIPELINE.format(topic=filled.topic, event_id=MODES[mode])
        pipeline, files[mode] = on.pipeline(f"{case}{events.count}-{number}", toml)
        topics |= pipeline.written
        for job in pipeline.jobs:
            with err.status(f"{case}: running {job.name}"):
                on.elapsed(on.start(pipeline, files[mode], job, bounded=True), limit)
    runs = {(mode, program): list[Measured]() for mode in modes for program in programs}
    for mode, program in [*runs] * rounds:
        with err.status(f"{case}: {program}, {mode}"):
            runs[mode, program].append(_in_new_process(files[mode], program))
    on.delete(topics)
    columns = {row: zip(*measured, strict=True) for row, measured in runs.items()}
    return filled.records, {row: Measured(median(s), median(cpu), max(peak)) for row, (s, cpu, peak) in columns.items()}


def _in_new_process(file: Path, program: str) -> Measured:
    """Run an audit in a separate process, to measure its peak memory."""
    with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as pool:
        return pool.submit(measure, file, program).result()


def measure(file: Path, program: str) -> Measured:
    """Audit the topics of a finished job. Raises SurecountError if they differ."""
    pipeline = config.load(file)
    began, began_cpu = time.monotonic(), time.process_time()
    if program == "audit":
        report = audit(pipeline, bounded=True)
        differences, judged = report.difference_count or int(not report.balanced), report.books[0].results
    else:
        progress: list[Progress] = []
        with tempfile.TemporaryDirectory() as folder:
            store = Store(Path(folder), pipeline.name)
            cut = find_cut(aggregate_stage(pipeline), bounded=True, timeout_s=60)
            Follower(pipeline, store, on_progress=progress.append).step(cut)
            store.close()
        differences, judged = progress[-1].status.differences, progress[-1].status.windows
    if differences or not judged:
        raise SurecountError(f"{program} finds {differences:,} differences, or no results", exit_code=1)
    return Measured(time.monotonic() - began, time.process_time() - began_cpu, _peak_memory())


def _peak_memory() -> int:
    """Return the peak memory of this process in bytes. ``getrusage`` would count that of the parent process, too."""
    [peak] = re.findall(r"VmHWM:\s+(\d+) kB", Path("/proc/self/status").read_text())
    return int(peak) << 10
