"""Hold the model of ``surecount size`` against jobs that read a backlog at full speed.

Their TaskManager has the memory that the model suggests. So a run that ends shows that this is enough.
"""

from __future__ import annotations

import tomllib
from collections import defaultdict
from collections.abc import Iterator
from contextlib import suppress

import psutil

from benchmarks.stage import PARTITIONS, Stage, stage
from benchmarks.tables import MarkdownTable
from surecount.cli.console import err, out
from surecount.feed.generator.generate import generate
from surecount.feed.generator.options import Options
from surecount.model import config
from surecount.model.config import Job, Pipeline
from surecount.operate.lifecycle import sizing
from surecount.operate.lifecycle.sizing import Load

_KINDS = ("aggregate", "ingest")
_KEYS = (1_000, 1_000_000)
_VALUE_BYTES = 80
"""About the size of a generated event of these pipelines."""
_WINDOW_S = 3600
_TASKMANAGER = "taskmanager-1"
_HEAP, _DIRECT, _NETWORK = (
    "Status.JVM.Memory.Heap.Used", "Status.JVM.Memory.Direct.MemoryUsed", "Status.Shuffle.Netty.TotalMemory",
)  # fmt: skip

_PIPELINE = """
[source]
topics = ["NAME.events"]
event_time = { field = "ts", unit = "ms" }
out_of_orderness = "2 s"
EVENT_ID

[[aggregate]]
name = "totals"
key = ["key"]
sum = ["amount"]
window = "1 h"

[checkpoint]
interval = "2 s"
"""


def run(events: int, limit: int) -> None:
    """Print the highest figures of each job beside the model's. All events are in one window and one horizon."""
    table = MarkdownTable("job", "keys", "what", "measured", "model", title=f"{events:,} events, one slot")
    for kind in _KINDS:
        toml = _PIPELINE.replace("EVENT_ID", 'event_id = "id"\ndeduplicate = "ingest"' if kind == "ingest" else "")
        with stage(slots=1, settings=_memory(toml, events)) as on:
            for keys in (sizes := sorted({min(keys, events) for keys in _KEYS})):
                name = f"{kind}-{keys}"
                pipeline, file = on.pipeline(name, toml.replace("NAME", name))
                job = pipeline.job(kind)
                with err.status(f"{name}: generating"):
                    generate(pipeline, Options(events, keys, per_window=events // keys, partitions=PARTITIONS))
                if keys == sizes[0]:
                    warm_up, warm_up_file = on.pipeline(f"{name}-first", toml.replace("NAME", name))
                    with err.status(f"{name}: warming up"):  # the JVMs load and compile
                        on.elapsed(on.start(warm_up, warm_up_file, warm_up.job(kind), bounded=True), limit)
                with err.status(f"{name}: running"):
                    found = _measure(on, on.start(pipeline, file, job, bounded=True), limit)
                on.delete(pipeline.source.topics)
                for what, model in _model(pipeline, job, events, keys):
                    scale, unit = (1, "s") if what == "time" else (1_000_000, "MB")
                    measured = f"{found[what] / scale:,.1f} {unit}"
                    table.add_row(kind, f"{keys:,}", what, measured, f"{model / scale:,.1f} {unit}")
    out.print(table)


def _memory(toml: str, events: int) -> dict[str, str]:
    """The memory settings that the model suggests for the most keys."""
    pipeline = config.parse({"name": "p", **tomllib.loads(toml)}, "p.toml")
    found = sizing.estimate(pipeline, _load(events, _KEYS[-1])).settings
    return {name: value for name, value in found.items() if name.startswith("taskmanager.memory.")}


def _load(events: int, keys: int) -> Load:
    return Load(events / _WINDOW_S, keys, _VALUE_BYTES, slots=1)


def _measure(on: Stage, job_id: str, limit: int) -> dict[str, float]:
    """Wait for the end of a job. Returns its seconds, and the highest memory and state in bytes."""
    peaks: dict[str, float] = defaultdict(float)

    def sample() -> None:
        for what, size in _sizes(on, job_id):
            peaks[what] = max(peaks[what], size)

    peaks["time"] = on.elapsed(job_id, limit, sample)
    sample()
    return peaks


def _sizes(on: Stage, job_id: str) -> Iterator[tuple[str, float]]:
    [taskmanager] = on.flink.get("/taskmanagers")["taskmanagers"]
    rows = on.flink.get(f"/taskmanagers/{taskmanager['id']}/metrics?get={_HEAP},{_DIRECT},{_NETWORK}")
    metrics = {row["id"]: float(row["value"]) for row in rows}
    yield "heap", metrics.get(_HEAP, 0)
    yield "direct", metrics.get(_DIRECT, 0) - metrics.get(_NETWORK, 0)  # the model leaves out Flink's network buffers
    for row in on.flink.checkpoints(job_id)["history"]:
        yield "state", row["state_size"]
    for worker in on.stack.workers(_TASKMANAGER):
        with suppress(psutil.NoSuchProcess):
            yield "worker", worker.process.memory_info().rss


def _model(pipeline: Pipeline, job: Job, events: int, keys: int) -> Iterator[tuple[str, float]]:
    load = _load(events, keys)
    needs = {need.what: need.amount for need in sizing.estimate(pipeline, load).needs}
    yield "time", sizing.START_S + events * sizing.seconds_per_record(pipeline, job, load)
    yield "heap", needs["heap"]
    yield "direct", needs["direct"]
    yield "worker", needs["managed, Python"]
    ids = sizing.ID_STATE_BYTES * sizing.ids(pipeline, load)
    yield "state", ids if job.kind == "ingest" else sizing.state_bytes(pipeline, load)
