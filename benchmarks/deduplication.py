"""Compare surecount's ingest with Flink SQL's deduplication, on the same topic of ``usage`` records."""

from __future__ import annotations

import uuid
from collections import defaultdict
from collections.abc import Callable, Mapping
from contextlib import closing
from dataclasses import dataclass, replace
from functools import partial
from statistics import median

import numpy as np
import orjson
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

from benchmarks import threads
from benchmarks.cases import CASES, PARTITIONS
from benchmarks.events import Events, fill
from benchmarks.peers.flink_sql.peer import FlinkSql
from benchmarks.peers.work import Work
from benchmarks.sampling import Usage
from benchmarks.session import Session
from benchmarks.stage import Stage
from benchmarks.tables import MarkdownTable
from surecount.cli.console import err, out
from surecount.cluster.kafka.reader import TopicReader
from surecount.cluster.kafka.topics import offsets
from surecount.errors import SurecountError
from surecount.model.config import Kafka

_PIPELINE = """
[source]
topics = ["{topic}"]
format = "cloudevents"
deduplicate = "ingest"
horizon = "1 h"
remember = "1 h"
out_of_orderness = "5 s"

[[aggregate]]
name = "totals"
key = ["subject"]
sum = ["data.tokens"]
window = "1 min"

[checkpoint]
interval = "5 s"

[performance]
batch_records = {batch_records}
"""
_WARM_UP_EVENTS = 200_000

_Start = Callable[[Stage, str], tuple[str, str]]
"""Submits a job that deduplicates a topic. Returns its id, and the topic with each event once."""


@dataclass(frozen=True)
class _Run:
    """Flink's duration of a job, and CPU seconds, peak memory and largest checkpointed state in that time.

    ``threads`` are the CPU seconds by group of threads, if a profile was asked for.
    """

    seconds: float
    cpu_s: float
    peak_bytes: int
    state_bytes: int
    threads: Mapping[str, float]


def run(
    events: int,
    duplicates: float,
    rounds: int,
    limit: int,
    settings: Mapping[str, str],
    *,
    batch_records: int,
    alone: bool,
    heap: bool = False,
    profile: bool = False,
    session: Session | None = None,
) -> None:
    """Print each run, then medians and ratios. Raises SurecountError if a run loses or duplicates an event.

    ``settings`` are Flink settings for all programs. Without a ``session``, the runs get a new stack.
    """
    wanted = replace(CASES["usage"].events, count=events, duplicates=duplicates)
    runs: dict[str, list[_Run]] = defaultdict(list)
    with closing(Session()) as own:
        session = session or own
        on = session.stage(1, settings)
        programs: dict[str, _Start] = {"surecount": partial(_start_surecount, batch_records)}
        if not alone:
            peers = ["flink-sql", *(["flink-sql-heap"] if heap else [])]
            programs |= {name: partial(_start_sql, session, name) for name in peers}
            if not session.warm:
                _rounds(on, replace(wanted, count=min(events, _WARM_UP_EVENTS)), programs, 1, limit, defaultdict(list))
        records = _rounds(on, wanted, programs, rounds, limit, runs, profile=profile)
    table = MarkdownTable("records", "program", "s", "× surecount", "all s", "CPU s", "peak MB", "state MB")
    ours = median(one.seconds for one in runs["surecount"])
    for name, found in runs.items():
        seconds = median(one.seconds for one in found)
        table.add_row(
            f"{records:,}", name, f"{seconds:.1f}", f"{seconds / ours:.2f}",
            " ".join(f"{one.seconds:.1f}" for one in found), f"{median(one.cpu_s for one in found):.1f}",
            f"{max(one.peak_bytes for one in found) / 1e6:,.0f}", f"{max(one.state_bytes for one in found) / 1e6:,.0f}",
        )  # fmt: skip
    out.print(table)
    if profile:
        out.print(threads.table("CPU s, last round", {name: found[-1].threads for name, found in runs.items()}))


def _rounds(
    on: Stage,
    events: Events,
    programs: Mapping[str, _Start],
    rounds: int,
    limit: int,
    runs: dict[str, list[_Run]],
    *,
    profile: bool = False,
) -> int:
    """Fill a topic, and add the runs of the programs on it to ``runs``. Returns the number of its records."""
    with err.status(f"generating {events.count:,} events, {events.duplicates:.0%} of them twice"):
        raw = fill(on.stack.bootstrap_servers, f"raw-{uuid.uuid4().hex[:8]}", PARTITIONS, events, sentinels=False)
    for number in range(rounds):
        for name, start in programs.items():
            with err.status(f"deduplication: {name}"):
                ran = _measure(on, partial(start, on, raw.topic), events, limit, profile=profile)
            runs[name].append(ran)
            line = (
                f"round {number + 1}: deduplication {name} {raw.records:,}: {ran.seconds:.1f} s, {ran.cpu_s:.1f} CPU s"
            )
            out.print(line, highlight=False, soft_wrap=True)
    on.delete([raw.topic])
    return raw.records


def _start_surecount(batch_records: int, on: Stage, topic: str) -> tuple[str, str]:
    toml = _PIPELINE.format(topic=topic, batch_records=batch_records)
    pipeline, file = on.pipeline(f"ingest{uuid.uuid4().hex[:8]}", toml)
    job = on.start(pipeline, file, pipeline.ingest_job, bounded=True)
    return job, pipeline.topics.clean


def _start_sql(session: Session, name: str, on: Stage, topic: str) -> tuple[str, str]:
    peer, clean = session.peer(name), f"sql{uuid.uuid4().hex[:8]}.clean"
    assert isinstance(peer, FlinkSql)
    admin = AdminClient({"bootstrap.servers": on.stack.bootstrap_servers})
    admin.create_topics([NewTopic(clean, PARTITIONS)])[clean].result(timeout=10)
    return peer.submit(Work(on.stack.bootstrap_servers, topic, clean, on.folder / clean), "deduplicate"), clean


def _measure(on: Stage, start: Callable[[], tuple[str, str]], events: Events, limit: int, *, profile: bool) -> _Run:
    sampled = threads.Profile(on) if profile else None
    pids, states = on.processes("jobmanager", "taskmanager"), [0]
    with Usage(lambda: pids) as usage:
        job, clean = start()

        def note_state() -> None:
            completed = on.flink.checkpoints(job)["latest"]["completed"]
            states.append(completed["state_size"] if completed else 0)
            if sampled:
                sampled.sample()

        seconds = on.elapsed(job, limit, note_state)
    began = on.began(job)
    _check(on, clean, events)
    on.delete([clean])
    cpu_s = usage.cpu_between(began, began + seconds)
    return _Run(seconds, cpu_s, usage.peak_bytes, max(states), sampled.groups() if sampled else {})


def _check(on: Stage, topic: str, events: Events) -> None:
    """Raise SurecountError unless the committed records of a topic have the id of each event once."""
    kafka = Kafka(bootstrap_servers=on.stack.bootstrap_servers)
    ids: list[int] = []
    with TopicReader(kafka, offsets(kafka, [topic]), spread_ms=1 << 60, timeout_s=60) as reader:
        while not reader.done:
            for found in reader.poll():
                ids += [int(orjson.loads(message.value() or b"")["id"], 16) for message in found.messages]
    if not np.array_equal(np.sort(ids), np.sort(events.columns(np.arange(events.count)).chance)):
        raise SurecountError(
            f"expected each of {events.count:,} ids once in {topic}, but found {len(ids):,} records "
            f"with {len(set(ids)):,} ids",
            exit_code=1,
        )
