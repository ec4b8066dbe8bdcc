"""The benchmark ``footprint``: memory and disk of the reference meter with default settings, beside ``size``.

At the meter's rate, a run ends long before an id leaves the horizon. Spread over 75 days, the events outlast the
meter's memory, so most ids are only on disk, and the oldest are deleted. The model gets the rate of the slice.
"""

from __future__ import annotations

import time
import uuid
from collections import defaultdict
from collections.abc import Iterator, Mapping
from contextlib import suppress

import psutil

from benchmarks.live import reference
from benchmarks.live.backlog import Backlog, filled
from benchmarks.live.jobs import Submitted, of_surecount
from benchmarks.meter.records import Records
from benchmarks.meter.totals import read_lines
from benchmarks.peers.ours.peer import Ours
from benchmarks.session import Session
from benchmarks.stage import Stage
from benchmarks.tables import markdown
from surecount.cli.console import err, out
from surecount.cluster.kafka import consumer_groups
from surecount.errors import SurecountError
from surecount.model import config
from surecount.model.config import Pipeline
from surecount.operate.lifecycle import sizing
from surecount.operate.lifecycle.measure_sizes import VALUE_STATE_BYTES
from tests.support import reference_meter

_SETTINGS = {"taskmanager.memory.process.size": "8 gb"}
_TASKMANAGER = "taskmanager-1"
_DAY_MS = 86_400_000
_VALUE_BYTES = 200
_KEY_BYTES = len("customer-000000")
_CHECKPOINT, _ON_DISK, _WORKER, _JVM = "checkpoint", "RocksDB's folder", "Python worker", "TaskManager's JVM"


def run(session: Session, events: int, days: int | None, limit_s: int) -> None:
    """Print the highest sizes. The events are spread over ``days``, or else come at the meter's rate.

    Raises SurecountError if the job fails or has wrong results.
    """
    span_ms = days * _DAY_MS if days else events
    session.close()  # a JVM keeps the memory that an earlier job has touched
    on = session.stage(1, _SETTINGS)
    with filled(on, Records(events, has_old_copies=True), span_ms) as backlog:
        pipeline, peaks = _measure(on, backlog, limit_s)
    modelled = _modelled(pipeline, events, span_ms)
    rows = [[what, _megabytes(peaks[what]), _megabytes(size)] for what, size in modelled.items()]
    rows.append([_JVM, _megabytes(peaks[_JVM]), "–"])  # it fills the heap that it is given
    out.print(markdown(("peak of", "measured MB", "model MB"), rows), highlight=False, soft_wrap=True, markup=False)


def _measure(on: Stage, backlog: Backlog, limit_s: int) -> tuple[Pipeline, Mapping[str, int]]:
    """Run the job until a checkpoint has all records. Returns its pipeline, and the highest sizes in bytes."""
    name = f"footprint{uuid.uuid4().hex[:8]}"
    peaks: dict[str, int] = defaultdict(int)
    deadline = time.monotonic() + limit_s
    # A bounded job would close all windows before its last checkpoint.
    with err.status("counting"), of_surecount(Ours(on), name, backlog.topic, 1, ids="") as job:
        is_done = False
        while not is_done:
            time.sleep(0.5)
            is_done = _committed_records(job, backlog.topic) == backlog.records
            for what, size in _sizes(on, job.run.job):
                peaks[what] = max(peaks[what], size)
            if cause := on.flink.cause(job.run.job):
                raise SurecountError(f"the job has failed: {cause}", exit_code=1)
            if time.monotonic() > deadline:
                raise SurecountError(f"not finished after {limit_s} s", exit_code=1)
        job.drain(limit_s)
        if wrong := reference.wrong(backlog.results, read_lines(job.kafka, job.outputs)):
            raise SurecountError(f"results: {wrong}", exit_code=1)
    return config.load(on.folder / f"{name}.toml"), peaks


def _committed_records(job: Submitted, topic: str) -> int:
    partitions = [(topic, number) for number in range(reference_meter.PARTITIONS)]
    return sum(consumer_groups.committed(job.kafka, job.group, partitions).values())


def _sizes(on: Stage, job_id: str) -> Iterator[tuple[str, int]]:
    for checkpoint in on.flink.checkpoints(job_id)["history"]:
        yield _CHECKPOINT, checkpoint["state_size"]
    with suppress(FileNotFoundError):  # RocksDB deletes files meanwhile
        files = on.stack.directory.glob(f"**/job_{job_id}_op_*/db/*")
        yield _ON_DISK, sum(file.stat().st_size for file in files)
    yield _JVM, psutil.Process(on.stack.taskmanagers()[_TASKMANAGER]).memory_info().rss
    for worker in on.stack.workers(_TASKMANAGER):
        with suppress(psutil.NoSuchProcess):
            yield _WORKER, worker.process.memory_info().rss


def _modelled(pipeline: Pipeline, events: int, span_ms: int) -> dict[str, float]:
    """Return the model's sizes in bytes. A slice that is shorter than the horizon has only its own ids and values."""
    customers = Records(events).customers
    load = sizing.Load(
        events * 1000 / span_ms, customers, _VALUE_BYTES, _KEY_BYTES, slots=1, values=customers * reference.USERS
    )
    within = min(events, sizing.ids(pipeline, load))
    beyond = min(events - within, sizing.remembered_ids(pipeline, load))
    sets = min(sizing.distinct_bytes(pipeline, load), VALUE_STATE_BYTES * events)
    state = sizing.state_bytes(pipeline, load) + sets + sizing.id_state_bytes(within, beyond)
    return {_CHECKPOINT: state, _ON_DISK: state, _WORKER: sizing.worker_bytes(pipeline, load, within)}


def _megabytes(size: float) -> str:
    return f"{size / 1e6:,.0f}"
