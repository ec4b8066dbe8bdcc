"""Fields outside the value, null keys and filters, through ingest and the aggregate job."""

from __future__ import annotations

import json
import time

import pytest
from confluent_kafka import Producer

from surecount.audit.books.report import Flow
from surecount.audit.run import audit
from surecount.cluster.kafka import clients
from surecount.testing import Record, run
from surecount.testing.stack import LocalStack
from tests.support.pipelines import results

pytestmark = pytest.mark.release

PIPELINE = """
[source]
topics = ["NAME.in"]
event_id = { header = "id" }
deduplicate = "ingest"
event_time = { header = "at", unit = "s" }
where = [{ field = "env", not_one_of = ["test"] }]

[[aggregate]]
name = "origins"
key = [{ kafka = "topic" }, { kafka = "partition" }, { kafka = "key", optional = true }]
window = "30 d"

[[aggregate]]
name = "paid"
where = [{ field = "paid", equals = true }]
key = []
sum = [{ path = ["items", 0], name = "first", type = "float" }]
window = "30 d"
"""


def test_origins_keys_and_headers_are_those_of_the_raw_record(make):
    running = make(PIPELINE)
    topic, now = f"{running.pipeline.name}.in", f"{time.time() - 1:.3f}"
    sent = [
        ("1", 0, b"k", {"paid": True, "items": [0.1]}),
        ("1", 0, b"k", {"paid": True, "items": [0.1]}),
        ("2", 1, None, {"paid": True, "items": [0.2, 5]}),
        ("3", 1, None, {}),
        ("4", 1, b"k", {"env": "test"}),
        ("5", 0, b"\xff", {}),
    ]
    producer = Producer(clients.properties(running.pipeline.kafka))
    for event_id, partition, key, value in sent:
        producer.produce(topic, json.dumps(value), key, partition, headers={"id": event_id, "at": now})
    assert producer.flush(30) == 0
    running.submit_all(bounded=True)
    found = {(*one["key"].values(), one["count"], *one["sum"].values()) for one in results(running)}
    assert found == {(topic, 0, "k", 1), (topic, 1, None, 2), (2, 0.1 + 0.2)}
    report = audit(running.pipeline, bounded=True)
    assert report.balanced, report.summary()
    assert report.ingest.total == Flow(raw_in=6, clean=3, rejected=1, duplicates=1, filtered=1)
    assert [(one.results, one.filtered) for one in report.books] == [(3, 1), (2, 2)]


def test_a_users_test_gives_the_same_on_a_stack_as_without(stack, no_jobs_left, tmp_path):  # noqa: ARG001
    file = tmp_path / "own.toml"
    file.write_text(
        'name = "own"\n[source]\ntopics = ["in"]\nwhere = [{ header = "tenant", prefix = "a" }]\n'
        '[[aggregate]]\nname = "keys"\nkey = [{ kafka = "key" }]\nwindow = "1 d"\n'
    )
    now_ms = time.time_ns() // 1_000_000
    records = [Record({}, now_ms, key="k", headers={"tenant": tenant}) for tenant in ("ada", "bob")]
    outcome = LocalStack(stack).run(file, records)
    assert outcome == run(file, records)
    assert (outcome.accepted, outcome.filtered) == ([0], {"keys": [1]})
