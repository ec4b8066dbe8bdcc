"""Whole jobs in the simulation: an aggregate that is renamed, and ``source.transform`` behind ingest."""

from __future__ import annotations

import json
import shutil
from collections import Counter

import pytest

from surecount.cluster.kafka import clients
from tests.simulation.commands import run
from tests.simulation.flink import Cluster
from tests.simulation.world import START_MS, World
from tests.support import orders_transform as orders

DAY_MS = 86_400_000
DAYS = """
[source]
topics = ["p.in"]
event_time = { field = "ts", unit = "ms" }
out_of_orderness = "1 s"
idle_after = "1 h"

[[aggregate]]
name = "a"
key = ["customer"]
window = "1 d"
"""
ORDERS = """
[source]
topics = ["p.in"]
event_time = { field = "ts" }
event_id = "id"
deduplicate = "ingest"
where = [{ field = "shelf", not_one_of = ["low"] }]
transform = "simulated_orders:items"
fields = [{ field = "items", each = ["sku", { field = "price", type = "decimal", scale = 2 }] }]

[[aggregate]]
name = "top"
key = ["customer", "shelf"]
sum = [{ field = "price", type = "decimal", scale = 2 }]
window = "1 min"
"""


class Simulated:
    """The pipeline ``p``, and its commands."""

    def __init__(self, world, cluster):
        self.world, self.cluster = world, cluster
        world.kafka.create_topic("p.in", 1)

    def define(self, toml):
        head = f'name = "p"\n[kafka]\nbootstrap_servers = "{self.cluster.bootstrap_servers}"\n'
        (self.world.folder / "p.toml").write_text(head + toml)

    def send(self, values):
        producer = clients.producer({"bootstrap.servers": self.cluster.bootstrap_servers})
        for value in values:
            producer.produce("p.in", value)
        producer.flush()

    def do(self, command, *arguments):
        done = run(self.world, self.cluster, command, "p.toml", *arguments)
        assert done.code == 0, done.out + done.err
        return done

    def results(self):
        return [json.loads(message.value()) for message in self.world.kafka.records("p.results")]


@pytest.fixture
def pipeline(tmp_path):
    with World(1, tmp_path) as world, Cluster(world) as cluster:
        yield Simulated(world, cluster)


def test_both_names_write_their_part_of_the_day_marked_as_partial(pipeline):
    noon_ms = START_MS - 3 * DAY_MS + DAY_MS // 2

    def send(number, at_ms):
        pipeline.send([b'{"ts": %d, "customer": "c"}' % at_ms] * number)

    pipeline.define(DAYS)
    send(120, noon_ms)
    pipeline.do("submit")
    assert pipeline.cluster.settle()
    pipeline.do("stop")

    pipeline.define(DAYS.replace('name = "a"', 'name = "b"'))
    send(3, noon_ms + 1)
    send(5, noon_ms + DAY_MS)
    send(1, noon_ms + 2 * DAY_MS)  # closes the two days before it
    pipeline.do("start")
    assert pipeline.cluster.settle()

    written = sorted((result["aggregate"], result["count"], result.get("partial")) for result in pipeline.results())
    assert written == [("a", 120, True), ("b", 3, True), ("b", 5, None)]
    books = pipeline.do("audit", "--json").json()["books"]
    assert [(one["aggregate"], one["results"], one["open"]) for one in books] == [("a", 120, 0), ("b", 8, 1)]


def test_orders_count_once_with_all_their_items_and_bad_ones_are_rejected_alone(pipeline, tmp_path):
    pipeline.define(ORDERS)
    shutil.copy(orders.__file__, tmp_path / "simulated_orders.py")
    values = [*orders.orders(1, 3_000)]
    pipeline.send([*values, *values[:500]])
    pipeline.do("submit", "--bounded")

    report = pipeline.do("audit", "--bounded", "--json").json()

    verdicts = [orders.model("items", value) for value in values]
    counts, cents = Counter(), Counter()
    for name, _, key, price in (event for events in verdicts if not isinstance(events, str) for event in events):
        if name == "top":
            counts[key[0]] += 1
            cents[key[0]] += price
    for result in pipeline.results():
        counts[result["key"]["customer"]] -= result["count"]
        cents[result["key"]["customer"]] -= int(result["sum"]["price"].replace(".", ""))
    assert counts == cents == Counter(ada=0, bob=0)
    assert (report["balanced"], report["notes"]) == (True, [])
    assert report["books"][0]["more_events"] > 1_000
    assert report["ingest"]["duplicates"] > 100
    failed = [
        headers["surecount.detail"]
        for message in pipeline.world.kafka.records("p.rejects")
        if (headers := dict(message.headers()))["surecount.reason"] == b"transform_failed"
    ]
    assert failed == [b"ValueError: no such article"] * [*verdicts, *verdicts[:500]].count("transform_failed")
