"""All measures on a real cluster: with late records, a killed worker, and an upgrade that adds measures."""

from __future__ import annotations

import json
import os
import signal
import time
from collections.abc import Callable
from contextlib import suppress
from typing import Any

import pytest
from confluent_kafka import Producer

from surecount import Client
from surecount._util.waiting import wait_until
from surecount.audit.run import audit
from surecount.cluster.kafka import clients, consumer_groups
from surecount.history.ledger import history
from tests.support.commands import run_for
from tests.support.measures_model import expected, merged, milliseconds
from tests.support.pipelines import Running, changed, life_of

pytestmark = pytest.mark.release

BEFORE = """
[source]
topics = ["NAME.in"]
event_time = { field = "ts", unit = "ms" }
out_of_orderness = "1 s"
idle_after = "1 h"
horizon = "1 min"

[checkpoint]
interval = "1 s"

[[aggregate]]
name = "a"
key = ["who"]
window = "10 s"
running = "1 s"
sum = ["amount"]
max = ["amount"]
distinct = ["user"]
"""
MORE = """
min = ["tax"]
avg = ["amount", { field = "weight", type = "float", optional = true }]
latest = [{ field = "user", type = "string" }]
"""
ADDED = {"sum": ["tax"], "min": ["tax"], "avg": ["amount", "weight"], "latest": ["user"], "distinct": ["tax"]}
HOT = 280_000
"""Enough values for a set of two levels."""


def with_more(text: str) -> str:
    text = text.replace('sum = ["amount"]', 'sum = [{ field = "tax", type = "decimal", scale = 2 }, "amount"]')
    return text.replace('distinct = ["user"]', 'distinct = ["tax", "user"]') + MORE


class Sender:
    """Sends records to the only partition, and remembers them for the model."""

    def __init__(self, run: Running) -> None:
        self._run = run
        self.start = (int(time.time()) // 10 - 60) * 10_000
        self.records: list[dict[str, Any]] = []
        self.unseen = [["a", kind, name] for kind, names in ADDED.items() for name in names]

    def send(self, second: int, users: range, who: str | None = None) -> None:
        """Send a record for each user, and wait until a checkpoint has them."""
        pipeline = self._run.pipeline
        producer, partition = Producer(clients.properties(pipeline.kafka)), (pipeline.source.topics[0], 0)
        for user in users:
            record = {
                "ts": self.start + 1_000 * second + user % 7,
                "who": who or f"c{user % 3}",
                "user": f"user {user}" * (1 + user % 9),
                "amount": (user - 20) * 10 ** (30 if user % 11 == 0 else 0),
                "tax": f"{user % 5}.25",
                "weight": user / 4 if user % 2 else None,
            }
            self.records.append({**record, "unseen": self.unseen})
            producer.produce(partition[0], json.dumps(record).encode(), partition=0)
            if user % 50_000 == 0:
                producer.flush()
        producer.flush()

        def committed() -> int:
            return consumer_groups.committed(pipeline.kafka, self._run.job.group_id, [partition]).get(partition, 0)

        wait_until(lambda: committed() == len(self.records), 240, "a checkpoint with all records", seen=committed)


def outputs(run: Running, topic: str) -> list[dict[str, Any]]:
    return [json.loads(message.value()) for message in run.read(topic)]


def wait_for(run: Running, topic: str, records: int) -> None:
    """Wait until the outputs in a topic have counted so many records."""

    def counted() -> int:
        return sum(output["count"] for output in outputs(run, topic))

    wait_until(lambda: counted() == records, 180, f"{records} records in {topic}", 1, seen=counted)


def wait_for_running(run: Running, records: list[dict[str, Any]]) -> None:
    """Wait until the running totals without a tombstone are those of these records."""
    aggregates = run.pipeline.spec().aggregates

    def totals() -> Any:
        newest = {message.key(): message.value() for message in run.read(run.pipeline.running_topic)}
        return merged((json.loads(value) for value in newest.values() if value is not None), aggregates)

    wait_until(lambda: totals() == expected(records, aggregates), 60, "the running totals", 0.5, seen=totals)


def test_measures_stay_exact_through_late_records_a_kill_and_an_upgrade(
    make: Callable[..., Running], monkeypatch: Any
) -> None:
    run = make(BEFORE, partitions=1)
    sender, results, corrections = Sender(run), run.pipeline.topics.results, run.pipeline.topics.corrections
    job_id = life_of(run).start([run.job])[run.job]
    sender.send(0, range(HOT), "hot")
    sender.send(12, range(30))
    wait_for(run, results, HOT)
    sender.send(1, range(HOT - 10, HOT + 10), "hot")

    workers = run.stack.workers("taskmanager-1")
    assert workers
    for worker in workers:
        with suppress(ProcessLookupError):  # one of an earlier test may just be ending
            os.kill(worker.pid, signal.SIGKILL)
    sender.send(2, range(HOT, HOT + 20), "hot")
    sender.send(13, range(20, 40))

    assert run.failures(job_id)
    wait_for_running(run, [record for record in sender.records if record["ts"] >= sender.start + 10_000])

    run = changed(run, with_more(run.file.read_text()))
    plan = run_for(run, "upgrade", "--yes", "--parallelism", "2")
    assert "min of tax (decimal, scale 2) is added: it is null in closed windows" in " ".join(plan.split())
    sender.unseen = []
    sender.send(3, range(HOT + 15, HOT + 25), "hot")
    sender.send(14, range(35, 50))
    sender.send(25, range(30))
    sender.send(75, range(1))  # the first window is now beyond the horizon, and the second is not
    wait_for(run, results, HOT + 95)
    sender.send(15, range(45, 55))
    within = [*sender.records]
    sender.send(4, range(HOT + 20, HOT + 30), "hot")
    wait_for(run, corrections, 70)

    aggregates, written = run.pipeline.spec().aggregates, outputs(run, results) + outputs(run, corrections)
    beyond = [output for output in written if output.get("late_by_ms", 0) > 60_000]
    assert sum(output["count"] for output in beyond) == 10
    assert [output for output in written if "lower_bound" in output] == beyond
    assert all(output["lower_bound"] == {"distinct": ["tax", "user"]} for output in beyond)
    uncounted = [["a", "distinct", "tax"], ["a", "distinct", "user"]]
    too_late = [{**record, "unseen": uncounted} for record in sender.records[len(within) :]]
    closed = [record for record in within + too_late if record["ts"] < sender.start + 70_000]
    assert merged(written, aggregates) == expected(closed, aggregates)
    for output in written:
        is_partial = "min" in output and milliseconds(output["start"]) < sender.start + 20_000
        assert (output.get("partial"), output.get("partial_measures")) == (
            (True, ADDED) if is_partial else (None, None)
        )

    wait_for_running(run, [record for record in within if record["ts"] >= sender.start + 70_000])
    monkeypatch.chdir(run.file.parent)
    client = Client(run.file, flink=run.flink.url)
    client.update_view()
    rows = client.query(open=True).rows
    assert [row["count"] for row in rows if row.get("open")] == [1]
    assert sum(row["count"] for row in rows) == len(sender.records)

    report = audit(run.pipeline, history=history(run.pipeline, run.flink))
    assert report.balanced, report.summary()
