"""Measure running totals: how soon an event is in an HTTP answer, and what they cost in throughput."""

from __future__ import annotations

import re
import subprocess
import sys
import time
import uuid
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from statistics import median

import numpy as np
import orjson
import requests
from confluent_kafka import Producer

from benchmarks.events import producing
from benchmarks.meter import records
from benchmarks.meter.records import CUSTOMER, PARTITIONS, TYPE, Records
from benchmarks.stage import Stage
from benchmarks.tables import MarkdownTable
from surecount._util.waiting import wait_until
from surecount.cli.console import err, out
from surecount.cluster.kafka import clients, consumer_groups, topics
from surecount.engine.fields.times import to_rfc3339
from surecount.errors import SurecountError
from surecount.model.config import Pipeline

_RATE, _AGGREGATES, _USERS = 1_000, 12, 100
_STEP_S = 0.05
"""So often, events are sent with a probe among them, and the view is asked."""
_WARM_UP_S = 10
_CHANGING, _SLICE = 10_000, 120_000
_INTERVAL_S = 10

_LIVE = """
[source]
topics = ["{name}.events"]
format = "cloudevents"
deduplicate = "inline"
horizon = "1 d"

[checkpoint]
interval = "1 s"
"""
_OF_TYPE = """
[[aggregate]]
name = "tokens_{number}"
where = [{{ field = "type", equals = "{type}{number}" }}]
key = ["subject"]
sum = ["data.tokens"]
running = "1 s"
"""
_WINDOWS = ('window = "1 month"\nmax = ["data.tokens"]\ndistinct = ["data.user"]\n', 'window = "1 h"\n')
_BACKLOG = """
[source]
topics = ["{topic}"]
event_time = {{ field = "time", unit = "rfc3339" }}
idle_after = "1 h"

[checkpoint]
interval = "2 s"

[[aggregate]]
name = "tokens"
key = ["subject"]
sum = ["data.tokens"]
window = "1 month"
"""


def latency(on: Stage, seconds: int) -> None:
    """Print the times from Kafka's acknowledgement of a probe until an HTTP answer counts it, under a meter's load."""
    name = f"live{uuid.uuid4().hex[:8]}"
    aggregates = (_OF_TYPE.format(number=number, type=TYPE) + _WINDOWS[number % 2] for number in range(_AGGREGATES))
    with producing(on.stack.bootstrap_servers, f"{name}.events", PARTITIONS):
        pipeline, file = on.pipeline(name, _LIVE.format(name=name) + "".join(aggregates))
    probes, seen = round((_WARM_UP_S + seconds) / _STEP_S), list[float]()
    with _job(on, pipeline, file), _view(on, file) as url, ThreadPoolExecutor(1) as thread, requests.Session() as http:
        token = file.with_name(f"{name}.token").read_text(encoding="utf-8").strip()
        http.headers["Authorization"] = f"Bearer {token}"
        asked = f"{url}/v1/tokens_0?open=true&key=subject=probe"
        wait_until(lambda: http.get(asked, timeout=15).json().get("as_of", {}).get("complete_until"), 60, "the view")

        def has_all() -> bool:
            if sending.done():
                sending.result()
            count: int = sum(row["count"] for row in http.get(asked, timeout=15).json()["rows"])
            if not len(seen) <= count <= probes:
                raise SurecountError(f"the count of {probes} probes went from {len(seen)} to {count}", exit_code=1)
            seen.extend([time.monotonic()] * (count - len(seen)))
            return count == probes

        sending = thread.submit(_send_live, pipeline, probes)
        wait_until(has_all, _WARM_UP_S + seconds + 120, f"{probes} probes in the answer", _STEP_S, seen=seen.__len__)
        delays = np.subtract(seen, sending.result())[round(_WARM_UP_S / _STEP_S) :]
    table = MarkdownTable("events/s", "probes", "p50 s", "p99 s", "max s", title="from acknowledgement to HTTP")
    table.add_row(f"{_RATE:,}", f"{len(delays):,}", *(f"{delay:.2f}" for delay in np.percentile(delays, [50, 99, 100])))
    out.print(table)


def _send_live(pipeline: Pipeline, probes: int) -> list[float]:
    """Send events, one in twenty twice. Return when each probe was acknowledged."""
    producer, topic, acknowledged = Producer(clients.properties(pipeline.kafka)), pipeline.first_topic, []
    at_once = round(_RATE * _STEP_S)
    drawn, began = records.draw(Records(probes * at_once, types=_AGGREGATES)), time.monotonic()
    for step in range(probes):
        time.sleep(max(0, began + step * _STEP_S - time.monotonic()))
        for row in range(step * at_once, (step + 1) * at_once):
            value = _event(f"{CUSTOMER}{drawn.customer[row]}", int(drawn.type[row]), int(drawn.tokens[row]))
            for copy in range(1 + (row % 20 == 0)):
                producer.produce(topic, value, partition=(row + copy) % PARTITIONS)
        producer.produce(topic, _event("probe", 0, 1), partition=0)
        producer.flush()
        acknowledged.append(time.monotonic())
    return acknowledged


def _event(subject: str, type_: int, tokens: int) -> bytes:
    head = {"specversion": "1.0", "id": str(uuid.uuid4()), "source": "api-gateway", "type": f"{TYPE}{type_}"}
    data = {"user": f"user-{tokens % _USERS}", "tokens": tokens}
    return orjson.dumps(head | {"subject": subject, "time": to_rfc3339(time.time_ns() // 1_000_000), "data": data})


def throughput(on: Stage, keys: int, events: int, rounds: int, intervals: int) -> None:
    """Print the records per second of a job with a backlog, without and with running totals, alternately.

    The topic has one record for each of ``keys`` open keys, and then ``events`` of 10,000 others. Measuring begins when
    the first are counted and their running totals written, and lasts some ``intervals`` of 10 s.
    """
    topic = f"backlog-{uuid.uuid4().hex[:8]}"
    with err.status(f"generating {keys + events:,} records"):
        _fill(on, topic, keys, events)
    rates: dict[str, list[float]] = {"": [], f'running = "{_INTERVAL_S} s"': []}
    for number in range(rounds):
        for setting in sorted(rates, reverse=number % 2 == 0):
            pipeline, file = on.pipeline(f"open{uuid.uuid4().hex[:8]}", _BACKLOG.format(topic=topic) + setting)
            with _job(on, pipeline, file), err.status(f"round {number + 1} {setting}"):
                rates[setting].append(_rate(pipeline, keys, events, intervals * _INTERVAL_S))
    on.delete([topic])
    table = MarkdownTable("setting", "records/s", "all runs", "cost", title=f"{keys + _CHANGING:,} open keys")
    for setting, measured in rates.items():
        each, cost = " ".join(f"{rate:,.0f}" for rate in measured), 1 - median(measured) / median(rates[""])
        table.add_row(setting or "none", f"{median(measured):,.0f}", each, f"{100 * cost:.1f} %")
    out.print(table)


def _fill(on: Stage, topic: str, keys: int, events: int) -> None:
    times, values = next(records.batches(Records(_SLICE, customers=_CHANGING, skew=0), _SLICE))
    quiet = (
        [values[-1].replace(CUSTOMER.encode(), b"%d-" % key) for key in range(first, min(keys, first + _SLICE))]
        for first in range(0, keys, _SLICE)
    )
    with producing(on.stack.bootstrap_servers, topic, PARTITIONS) as send:
        for slices in (quiet, (values[: events - first] for first in range(0, events, _SLICE))):
            for some in slices:
                for partition in range(PARTITIONS):
                    part = some[partition::PARTITIONS]
                    send(partition, [times[-1]] * len(part), part)


def _rate(pipeline: Pipeline, keys: int, events: int, seconds: int) -> float:
    """Return the records per second between two checkpoints."""
    kafka, group = pipeline.kafka, pipeline.aggregate_job.group_id
    partitions = [(pipeline.first_topic, number) for number in range(PARTITIONS)]

    def counted() -> int:
        if (count := sum(consumer_groups.committed(kafka, group, partitions).values())) == keys + events:
            raise SurecountError("the job has read all records before the measurement ended", "raise --events")
        return count

    def next_checkpoint() -> tuple[int, float]:
        before = counted()
        return wait_until(lambda: (count := counted()) > before and count, 120, "a checkpoint", 0.1), time.monotonic()

    def written() -> int:
        return sum(high for _, high in topics.offsets(kafka, [pipeline.running_topic]).values())

    wait_until(lambda: counted() > 2 * keys, 120, "the quiet keys", 0.5)
    if pipeline.has_running:
        wait_until(lambda: written() >= keys, 120, "their running totals", 0.5)
    first, began = next_checkpoint()
    time.sleep(seconds - pipeline.checkpoint.interval / 2_000)
    last, ended = next_checkpoint()
    return (last - first) / (ended - began)


@contextmanager
def _job(on: Stage, pipeline: Pipeline, file: Path) -> Iterator[None]:
    job = on.start(pipeline, file)
    try:
        yield
    finally:
        on.flink.cancel(job)
        wait_until(lambda: on.flink.state(job) == "CANCELED", 60, "the end of the job")


@contextmanager
def _view(on: Stage, file: Path) -> Iterator[str]:
    """Run ``surecount view`` with SQLite, and return its address."""
    command = [sys.executable, "-m", "surecount.cli.main", "view", file.name]
    command += ["--listen", "127.0.0.1:0", "--flink", on.flink.url]
    with subprocess.Popen(command, cwd=file.parent, stdout=subprocess.PIPE, text=True) as view:
        try:
            assert view.stdout is not None
            if (address := re.search(r"http://[\d.:]+", view.stdout.readline())) is None:
                raise SurecountError("the view has not started", exit_code=1)
            yield address[0]
        finally:
            view.terminate()
            view.communicate()
