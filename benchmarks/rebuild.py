"""The benchmark ``rebuild``: the whole command, against the time that the same job takes to catch up alone."""

from __future__ import annotations

import json
import subprocess
import sys
import time
import uuid
from collections.abc import Sequence
from pathlib import Path

from benchmarks.live import reference
from benchmarks.live.backlog import filled
from benchmarks.meter.records import Records
from benchmarks.session import Session
from benchmarks.stage import Stage
from benchmarks.tables import markdown
from surecount._util.waiting import wait_until
from surecount.cli.console import out
from surecount.cluster.kafka import consumer_groups, topics
from surecount.errors import SurecountError
from surecount.model import config
from tests.support import reference_meter

_HEADS = "events", "job alone s", "rebuild s", "× the job", "µs an event"
_WARM_UP_EVENTS = 100_000
_LIMIT_S = 3_600


def run(session: Session, sizes: Sequence[int]) -> None:
    """Print a row for each number of events. Raises SurecountError if a rebuild fails, or differs from the old job."""
    on = session.stage(reference.SLOTS, reference.SETTINGS)
    _measure(on, _WARM_UP_EVENTS, rebuilds=False)
    rows = []
    for events in sizes:
        job_s, rebuild_s = _measure(on, events)
        figures = f"{job_s:.1f}", f"{rebuild_s:.1f}", f"{rebuild_s / job_s:.2f}", f"{rebuild_s / events * 1e6:.1f}"
        rows.append([f"{events:,}", *figures])
    out.print(markdown(_HEADS, rows), highlight=False, soft_wrap=True, markup=False)


def _measure(on: Stage, events: int, *, rebuilds: bool = True) -> tuple[float, float]:
    """Submit a pipeline and wait until it has committed the backlog. Then rebuild it, while it runs."""
    name = f"rebuild{uuid.uuid4().hex[:8]}"
    file = on.folder / f"{name}.toml"
    with filled(on, Records(events), events) as backlog:
        body = f'{reference_meter.toml(backlog.topic)}\n[kafka]\nbootstrap_servers = "{on.stack.bootstrap_servers}"\n'
        file.write_text(f'name = "{name}"\n{body}')
        began = time.monotonic()
        _command(on, "submit", file)
        catch_up(config.load(file))
        job_s = time.monotonic() - began
        began = time.monotonic()
        if rebuilds:
            file.write_text(f'name = "{name}"\ngeneration = 2\n{body}')
            done = json.loads(_command(on, "rebuild", file, "--reason", "a benchmark", "--yes", "--json"))
            if any(one["differing"] for one in done["from_old"]):
                raise SurecountError(f"the generations differ: {done['from_old']}", exit_code=1)
        rebuild_s = time.monotonic() - began
        _command(on, "stop", file)
    return job_s, rebuild_s


def catch_up(pipeline: config.Pipeline) -> None:
    """Wait until the aggregate job has committed all of its source topics."""
    ends = {at: end for at, (_, end) in topics.offsets(pipeline.kafka, pipeline.source.topics).items()}
    with consumer_groups.asking(pipeline.kafka, pipeline.aggregate_job.group_id, [*ends]) as committed:
        wait_until(lambda: {at: one[0] for at, one in committed().items()} == ends, _LIMIT_S, "the job", 0.25)


def _command(on: Stage, command: str, file: Path, *arguments: str) -> str:
    line = [sys.executable, "-m", "surecount.cli.main", command, str(file), "--dir", str(on.stack.directory)]
    done = subprocess.run([*line, *arguments], capture_output=True, text=True, check=False, timeout=_LIMIT_S)
    if done.returncode:
        raise SurecountError(f"surecount {command} has failed: {done.stderr[-2_000:]}", exit_code=1)
    return done.stdout
