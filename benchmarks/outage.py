"""Kill the cluster of one of two pathways for a while, measure gaps in the results, and audit."""

from __future__ import annotations

import json
import os
import signal
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from datetime import datetime

from confluent_kafka import Consumer, TopicPartition

from benchmarks.stage import PARTITIONS, Stage, stage
from benchmarks.tables import MarkdownTable
from surecount._util.waiting import WaitTimeoutError, wait_until
from surecount.audit.books.report import Report
from surecount.audit.run import audit
from surecount.cli.console import err, out
from surecount.cluster.flink.rest import Flink
from surecount.cluster.kafka import clients, topics
from surecount.cluster.local.spec import SUPERVISOR
from surecount.cluster.local.stack import Stack
from surecount.feed.generator.options import Options
from surecount.model.config import Pipeline
from tests.support.workspace import feeding, kafka_only

IDLE_AFTER_S = 30
"""The default of ``source.idle_after``."""
_WINDOW_MS = _INTERVAL_MS = 2_000
"""Results wait for their window and for the checkpoints of three jobs. With 5 s each, that alone would reach the
allowed gap."""
_KEYS = 100
_LONGEST_OUTAGE_S = 85
"""How long a cluster stays down to wait for results. The generator gives up after 120 s."""

_PIPELINE = f"""
[source]
event_time = {{{{ field = "ts", unit = "ms" }}}}
event_id = "id"
deduplicate = "ingest"
out_of_orderness = "2 s"
idle_after = "{{idle_after_s}} s"

[[source.pathway]]
name = "east"
topics = ["outage.east"]

[[source.pathway]]
name = "west"
topics = ["outage.west"]
bootstrap_servers = "{{west}}"

[[aggregate]]
name = "totals"
key = ["key"]
sum = ["amount"]
window = "{_WINDOW_MS} ms"

[checkpoint]
interval = "{_INTERVAL_MS} ms"
"""


@dataclass(frozen=True, order=True)
class Gap:
    """A time without results. ``until_s`` is its end, in seconds since sending began."""

    seconds: float = 0.0
    until_s: float = 0.0

    def __str__(self) -> str:
        return f"{self.seconds:.1f}, until {self.until_s:.0f} s"


@dataclass(frozen=True)
class Outage:
    """The measurements of an outage.

    - ``events``: events sent on each pathway.
    - ``cold_gap``, ``gap``: the longest time without readable results before the kill, while JVMs warm up, and after
      it.
    - ``allowed_s``: the longest gap allowed.
    - ``continued``: whether a window that began after the kill had its results while the cluster was down.
    - ``restarts``: restarts by job.
    """

    events: int
    cold_gap: Gap
    gap: Gap
    allowed_s: int
    continued: bool
    restarts: dict[str, int]
    report: Report


def run(rate: int, before_s: int, away_s: int, after_s: int, idle_after_s: int) -> None:
    """Print gaps, restarts and the audit."""
    with stage(slots=4) as on:
        seen = measure(on, rate, before_s, away_s, after_s, idle_after_s)
    seen.report.print(out)
    table = MarkdownTable(
        "events", "outage s", "gap before", "gap after", "allowed s", "restarts",
        title=f"{rate:,} events/s on each pathway, killed after {before_s} s",
    )  # fmt: skip
    restarts = ", ".join(f"{job} {number}" for job, number in seen.restarts.items())
    gaps = (str(seen.cold_gap), str(seen.gap))
    table.add_row(f"{seen.events:,}", str(away_s), *gaps, str(seen.allowed_s), restarts)
    out.print(table)


def measure(
    on: Stage, rate: int, before_s: int, away_s: int, after_s: int, idle_after_s: int, *, until_results: bool = False
) -> Outage:
    """Send all events on both pathways. Meanwhile, kill the cluster of the pathway west with ``kill -9``, and restart
    it.

    The allowed gap is ``idle_after_s``, the pipeline's setting, plus 10 s. With ``until_results``, the cluster
    stays down after ``away_s`` until results continue without it.
    """
    with kafka_only(on) as west:
        pipeline, file = on.pipeline("outage", _PIPELINE.format(west=west.bootstrap_servers, idle_after_s=idle_after_s))
        jobs = {job.short_name: on.start(pipeline, file, job) for job in pipeline.jobs}
        start = time.time_ns() // 1_000_000 // _WINDOW_MS * _WINDOW_MS
        events = rate * (before_s + away_s + after_s)
        gaps = _Gaps(pipeline, before_s)
        with ThreadPoolExecutor(1) as pool, ExitStack() as feeders:
            for pathway in pipeline.pathways:
                options = Options(
                    events=events, keys=_KEYS, rate=rate, start_ms=start, partitions=PARTITIONS, pathway=pathway.name
                )
                feeder = feeders.enter_context(feeding(pipeline, options))
            outage = pool.submit(_outage, west, gaps, before_s, away_s, _LONGEST_OUTAGE_S if until_results else away_s)
            with err.status(f"{rate:,} events/s on two pathways"):
                while feeder.is_alive() or not outage.done():
                    gaps.poll()
        restarts = {job: _restarts(on.flink, job_id) for job, job_id in jobs.items()}
        gaps.close()
        with err.status("auditing"):
            report = audit(pipeline, timeout_s=240)
    return Outage(events, gaps.before, gaps.after, idle_after_s + 10, outage.result(), restarts, report)


def _restarts(flink: Flink, job_id: str) -> int:
    return int(flink.checkpoints(job_id)["counts"]["restored"])


def _outage(west: Stack, gaps: _Gaps, before_s: int, least_s: int, most_s: int) -> bool:
    """Kill the cluster and its supervisor, and restart it on the same port. Returns whether results had continued.

    It stays down for ``least_s``, and up to ``most_s`` until they do.
    """
    time.sleep(before_s)
    port = int(west.bootstrap_servers.rpartition(":")[2])
    found = west.processes()
    for name in sorted(found, key=lambda name: name != SUPERVISOR):
        os.kill(found[name], signal.SIGKILL)
    killed, continued = time.time(), False
    time.sleep(least_s)
    with suppress(WaitTimeoutError):
        continued = wait_until(lambda: gaps.newest_start > killed, most_s - least_s, "results of a later window")
    west.up(flink=False, kafka_port=port)
    return continued


class _Gaps:
    """Reads committed results, and keeps the longest gap before and after ``split_s`` seconds."""

    def __init__(self, pipeline: Pipeline, split_s: float) -> None:
        self.before = self.after = Gap()
        self.newest_start = 0.0
        """The start of the newest window with a result, in seconds since 1970."""
        self._split_s = split_s
        self._began = time.monotonic()
        self._last: float | None = None
        settings = {"group.id": "outage", "enable.auto.commit": False, "isolation.level": "read_committed"}
        self._consumer = Consumer({**clients.properties(pipeline.kafka), **settings})
        found = topics.offsets(pipeline.kafka, [pipeline.topics.results])
        self._consumer.assign([TopicPartition(topic, partition, 0) for topic, partition in found])

    def poll(self) -> None:
        if results := [message for message in self._consumer.consume(10_000, 0.2) if not message.error()]:
            start = datetime.fromisoformat(json.loads(results[-1].value() or b"")["start"])
            self.newest_start = max(self.newest_start, start.timestamp())
            self._end_gap()
            self._last = time.monotonic()

    def close(self) -> None:
        """End the last gap."""
        self._end_gap()
        self._consumer.close()

    def _end_gap(self) -> None:
        if self._last is None:
            return
        now = time.monotonic()
        gap = Gap(now - self._last, now - self._began)
        if gap.until_s < self._split_s:
            self.before = max(self.before, gap)
        else:
            self.after = max(self.after, gap)
