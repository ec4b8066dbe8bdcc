"""Compare the continuous audit with the one that reads everything, on the topics of a finished job."""

from __future__ import annotations

import multiprocessing
import re
import tempfile
import time
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path
from statistics import median

from benchmarks.stage import PARTITIONS, stage
from benchmarks.tables import MarkdownTable
from surecount import config
from surecount.audit import audit
from surecount.audit.follow.follow import Follower, Progress
from surecount.audit.follow.share import Share
from surecount.audit.follow.state import Store
from surecount.audit.offsets.consistent_cut import find_cut
from surecount.audit.offsets.stages import aggregate_stage
from surecount.cli.console import err, out
from surecount.errors import SurecountError
from surecount.generator.generate import generate
from surecount.generator.options import Options

CASES = {
    "few": Options(events=5_000_000, keys=1_000, per_window=1_000, partitions=PARTITIONS),
    "many": Options(events=2_000_000, keys=1_000_000, per_window=1, partitions=PARTITIONS),
}
"""1,000 keys with 1,000 records in a window, and 1,000,000 keys with one record."""
PROGRAMS = {
    "audit": None,
    "follow": Share(),
    "follow, sample 0.05": Share(0.05),
    "follow, shard 1/4": Share(1, 1, 4),
}
"""What is measured: the audit that reads everything, and continuous ones with the keys that they judge."""
_PIPELINE = """
[source]
topics = ["{case}.events"]
event_time = {{ field = "ts", unit = "ms" }}
out_of_orderness = "5 s"

[[aggregate]]
name = "totals"
key = ["key"]
sum = ["amount"]
window = "1 min"
"""


def run(rounds: int, cases: list[str], limit: int) -> None:
    """Print records of the input a second, and peak memory. Raises SurecountError if an audit finds a difference."""
    table = MarkdownTable("case", "program", "records/s", "all", "MiB")
    with stage() as on:
        for case in cases:
            pipeline, file = on.pipeline(case, _PIPELINE.format(case=case))
            with err.status(f"{case}: generating {CASES[case].events:,} events"):
                generate(pipeline, CASES[case], lambda _: None)
            with err.status(f"{case}: running the job"):
                on.elapsed(on.start(pipeline, file, bounded=True), limit)
            found: dict[str, list[tuple[float, int]]] = {program: [] for program in PROGRAMS}
            for _ in range(rounds):
                for program, measured in found.items():
                    with err.status(f"{case}: {program}"):
                        measured.append(_in_new_process(file, program))
            for program, measured in found.items():
                rates = [CASES[case].events / seconds for seconds, _ in measured]
                memory = max(size for _, size in measured)
                each = " ".join(f"{rate:,.0f}" for rate in rates)
                table.add_row(case, program, f"{median(rates):,.0f}", each, f"{memory >> 20:,}")
            on.delete([f"{case}.events", *pipeline.topics.all])
    out.print(table)


def _in_new_process(file: Path, program: str) -> tuple[float, int]:
    """Run an audit in a separate process, to measure its peak memory."""
    with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as pool:
        return pool.submit(measure, file, program).result()


def measure(file: Path, program: str) -> tuple[float, int]:
    """Return the seconds that an audit takes, and the peak memory of this process in bytes."""
    pipeline, share = config.load(file), PROGRAMS[program]
    began = time.monotonic()
    if share is None:
        differences = audit(pipeline, bounded=True).difference_count
    else:
        progress: list[Progress] = []
        with tempfile.TemporaryDirectory() as folder:
            store = Store(Path(folder), pipeline.name, share)
            cut = find_cut(aggregate_stage(pipeline), bounded=True, timeout_s=60)
            Follower(pipeline, store, share, on_progress=progress.append).step(cut)
            store.close()
        differences = progress[-1].status.differences
        if not progress[-1].status.windows:
            raise SurecountError(f"{program} has judged no window", exit_code=1)
    seconds = time.monotonic() - began
    if differences:
        raise SurecountError(f"{program} finds {differences:,} differences", exit_code=1)
    return seconds, _peak_memory()


def _peak_memory() -> int:
    """Return the peak memory of this process in bytes. ``getrusage`` would count that of the parent process, too."""
    [peak] = re.findall(r"VmHWM:\s+(\d+) kB", Path("/proc/self/status").read_text())
    return int(peak) << 10
