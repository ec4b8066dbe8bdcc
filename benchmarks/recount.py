"""Compare ``surecount recount`` with the aggregate job on the same ``usage`` records, beside a running pipeline."""

from __future__ import annotations

import subprocess
import sys
import threading
import time
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

import orjson

from benchmarks.cases import CASES, PARTITIONS
from benchmarks.events import Events, Filled, fill
from benchmarks.peers.ours.peer import Ours
from benchmarks.session import Session
from benchmarks.stage import TOTALS, Stage
from benchmarks.tables import markdown
from benchmarks.truth import Results
from surecount.cli.console import err, out
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.reader import TopicReader
from surecount.engine.fields.times import to_rfc3339
from surecount.errors import SurecountError
from surecount.feed.generator.options import Options
from surecount.model.config import Pipeline
from tests.support.workspace import feeding

_PIPELINE = """
[source]
topics = ["{topic}"]
event_time = {{ field = "time", unit = "rfc3339" }}
out_of_orderness = "5 s"
{event_id}

[[aggregate]]
name = "totals_0"
key = ["subject"]
sum = ["data.tokens"]
window = "1 min"

[checkpoint]
interval = "5 s"
"""
_HEADS = (
    "records", "event ids", "aggregate job s", "recount's job s", "speed", "whole command s",
    "checkpoints completed", "failed", "results",
)  # fmt: skip
_WARM_UP_EVENTS = 300_000
_RATE = 1_000
"""Events a second of the pipeline that runs all the time."""
_LIMIT_S = 300


def run(session: Session, count: int) -> None:
    """Print a row without event ids and one with them. Raises SurecountError if a recount is wrong.

    The aggregate job is the same in both: it reads the raw records, and removes no duplicates.
    """
    on, rows = session.stage(2), []
    events = replace(CASES["usage"].events, count=count)
    warm_up, source = (_filled(on, replace(events, count=size)) for size in (min(count, _WARM_UP_EVENTS), count))
    with _running(on) as running:
        _counted(on, warm_up, has_ids=False)
        aggregate_s = 0.0
        for has_ids in (False, True):
            pipeline, file, seconds = _counted(on, source, has_ids=has_ids)
            aggregate_s = aggregate_s or seconds
            before = on.flink.checkpoints(running)["counts"]
            command_s = _recount(on, file, source.start_ms, source.start_ms + events.windows * events.window_ms)
            after = on.flink.checkpoints(running)["counts"]
            [job] = [job.id for job in on.flink.jobs() if job.name == f"{pipeline.name}.recount"]
            job_s = on.elapsed(job, _LIMIT_S)
            rows.append([
                f"{count:,}", "yes" if has_ids else "no", f"{aggregate_s:.1f}", f"{job_s:.1f}",
                f"{aggregate_s / job_s:.0%}", f"{command_s:.1f}",
                *(str(after[outcome] - before[outcome]) for outcome in ("completed", "failed")),
                _wrong(on, pipeline, Results(events, source.start_ms)) or "exact",
            ])  # fmt: skip
            on.delete(pipeline.written)
    on.delete([warm_up.topic, source.topic])
    out.print(markdown(_HEADS, rows), highlight=False, soft_wrap=True, markup=False)
    if wrong := [row[-1] for row in rows if row[-1] != "exact"]:
        raise SurecountError(f"recounts: {'; '.join(wrong)}", exit_code=1)


def _filled(on: Stage, events: Events) -> Filled:
    with err.status(f"generating {events.count:,} events"):
        return fill(on.stack.bootstrap_servers, f"raw-{uuid.uuid4().hex[:8]}", PARTITIONS, events, sentinels=False)


@contextmanager
def _running(on: Stage) -> Iterator[str]:
    """Run the aggregate job of another pipeline under a steady load, and give its id."""
    name, stop = f"live{uuid.uuid4().hex[:8]}", threading.Event()
    pipeline, file = on.pipeline(name, TOTALS.format(topic=f"{name}.in"))
    job = on.start(pipeline, file)
    try:
        with feeding(pipeline, Options(events=_RATE * 3_600, keys=1_000, rate=_RATE, pace_ms=200), stop):
            yield job
            stop.set()
    finally:
        on.flink.cancel(job)


def _counted(on: Stage, source: Filled, *, has_ids: bool) -> tuple[Pipeline, Path, float]:
    """Run the jobs of a new pipeline to the end of its input. Also returns the seconds of the last."""
    ids = 'event_id = ["id"]\ndeduplicate = "ingest"' if has_ids else ""
    toml = _PIPELINE.format(topic=source.topic, event_id=ids)
    pipeline, file = on.pipeline(f"usage{uuid.uuid4().hex[:8]}", toml)
    with err.status(f"counting {source.records:,} records"):
        seconds = [on.elapsed(on.start(pipeline, file, job, bounded=True), _LIMIT_S) for job in pipeline.jobs]
    return pipeline, file, seconds[-1]


def _recount(on: Stage, file: Path, begin_ms: int, end_ms: int) -> float:
    """Run the command, and return its seconds. It has to find that the jobs have counted right."""
    command = [
        sys.executable, "-m", "surecount.cli.main", "recount", str(file), "--from", to_rfc3339(begin_ms),
        "--to", to_rfc3339(end_ms), "--reason", "benchmark", "--yes", "--json", "--dir", str(on.stack.directory),
    ]  # fmt: skip
    began = time.monotonic()
    with err.status("recounting"):
        done = subprocess.run(command, capture_output=True, text=True, check=False)
    seconds = time.monotonic() - began
    if done.returncode or orjson.loads(done.stdout)["id"]:
        raise SurecountError(
            f"the recount has failed, or has changed numbers:\n{done.stdout}{done.stderr}", exit_code=1
        )
    return seconds


def _wrong(on: Stage, pipeline: Pipeline, results: Results) -> str:
    """Compare the totals of the pipeline's only recount with the truth."""
    ranges, parse = topics.offsets(pipeline.kafka, [pipeline.journal_topics.recounts]), Ours(on).parse
    with TopicReader(pipeline.kafka, ranges, spread_ms=0, timeout_s=60) as reader:
        while not reader.done:
            for message in (message for found in reader.poll() for message in found.messages):
                if (message.key() or b"").startswith(b"{"):  # not a receipt
                    results.add(*parse(message.value() or b""))
    return results.wrong()
