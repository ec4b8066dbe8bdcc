"""Measure what monitoring costs: the speed of a job with and without it, and CPU time and memory of its processes."""

from __future__ import annotations

import subprocess
import sys
import time
import uuid
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from statistics import median

from benchmarks.sampling import Usage
from benchmarks.stage import PARTITIONS, TOTALS, Stage, stage
from benchmarks.tables import MarkdownTable
from surecount.cli.console import err, out
from surecount.errors import SurecountError
from surecount.feed.generator.generate import generate
from surecount.feed.generator.options import Options
from tests.support.workspace import feeding

_KEYS = 1_000
_WARM_UP_S = 60
_LIMIT_S = 300
_EVENTS = TOTALS.format(topic="cost.events")


def run(events: int, rounds: int, rate: int, seconds: int) -> None:
    """Print both tables. With monitoring, Prometheus reads the metrics of Flink's processes every 10 s."""
    with stage() as without, stage(monitoring=True, monitoring_port=0) as monitored:
        speed = _speed({"without metrics": without, "with metrics": monitored}, events, rounds)
        cost = _cost(monitored, rate, seconds)
    out.print(speed)
    out.print(cost)


def _speed(stages: dict[str, Stage], events: int, rounds: int) -> MarkdownTable:
    """Run bounded jobs in turns."""
    options = Options(events=events, keys=_KEYS, per_window=_KEYS, partitions=PARTITIONS)
    for name, on in stages.items():
        with err.status(f"{name}: generating {events:,} events"):
            generate(on.pipeline("filled", _EVENTS)[0], options, lambda _: None)
        _bounded(on)  # the JVMs load and compile
    took: dict[str, list[float]] = {name: [] for name in stages}
    for number in range(rounds):
        for name in list(stages)[:: -1 if number % 2 else 1]:
            with err.status(f"round {number + 1}: {name}"):
                took[name].append(_bounded(stages[name]))
    table = MarkdownTable("job", "median s", "all s", "speed", title=f"{events:,} events over {_KEYS:,} keys")
    first = median(next(iter(took.values())))
    for name, found in took.items():
        each = " ".join(f"{one:.1f}" for one in found)
        table.add_row(name, f"{median(found):.2f}", each, f"{first / median(found):.3f}")
    return table


def _bounded(on: Stage) -> float:
    """Run a job until the end of the input. Returns its duration in seconds."""
    pipeline, file = on.pipeline(f"run{uuid.uuid4().hex[:8]}", _EVENTS)
    seconds = on.elapsed(on.start(pipeline, file, bounded=True), _LIMIT_S)
    on.delete(pipeline.topics.all)
    return seconds


def _cost(on: Stage, rate: int, seconds: int) -> MarkdownTable:
    """Watch and audit a job under load."""
    pipeline, file = on.pipeline("live", TOTALS.format(topic="live.events"))
    job = on.start(pipeline, file)
    options = Options(events=rate * (_WARM_UP_S + seconds), keys=_KEYS, rate=rate, partitions=PARTITIONS)
    at = ["--dir", str(on.stack.directory)]
    state = str(on.folder / "audit")
    with ExitStack() as running:
        feeder = running.enter_context(feeding(pipeline, options))
        commands = {
            "surecount monitor": ["monitor", str(file), "--audit", state, *at],
            "surecount audit --follow": ["audit", str(file), "--follow", "--state", state, *at],
        }
        started = {name: running.enter_context(_command(arguments)) for name, arguments in commands.items()}
        pids = {
            **{name: [process.pid] for name, process in started.items()},
            "Prometheus": [on.stack.processes()["prometheus"]],
            "the job's TaskManager and workers": on.processes("taskmanager"),
        }
        with err.status(f"warming up for {_WARM_UP_S} s"):
            time.sleep(_WARM_UP_S)  # a fixed time, since nothing tells when the JVMs have compiled the hot code
        began = time.monotonic()
        usages = {name: running.enter_context(Usage(some.copy)) for name, some in pids.items()}
        with err.status(f"measuring for {seconds} s"):
            feeder.join()
        elapsed_s = time.monotonic() - began
        if ended := [name for name, process in started.items() if process.poll() is not None]:
            raise SurecountError(f"{' and '.join(ended)} ended early", exit_code=1)
    on.flink.cancel(job)
    table = MarkdownTable(
        "process", "cores", "peak MB", title=f"{rate:,} events/s over {_KEYS:,} keys, for {elapsed_s:.0f} s"
    )
    for name, usage in usages.items():
        table.add_row(name, f"{usage.cpu_s / elapsed_s:.3f}", f"{usage.peak_bytes / 1e6:,.0f}")
    return table


@contextmanager
def _command(arguments: list[str]) -> Iterator[subprocess.Popen[bytes]]:
    """Run a command of surecount until the end of the block."""
    command = [sys.executable, "-m", "surecount.cli.main", *arguments]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as process:
        try:
            yield process
        finally:
            process.terminate()
