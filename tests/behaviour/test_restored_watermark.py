"""A window stays closed through a restore, also for a key whose bucket had nothing in it."""

import json

import pytest

from surecount._util import clock
from surecount.cluster.kafka import clients
from tests.simulation.histories.rules import iso
from tests.support.pipelines import results

DAY_MS = 86_400_000
PIPELINE = """
[source]
topics = ["NAME.in"]
event_time = { field = "ts", unit = "ms" }
IDS

[[aggregate]]
name = "usage"
key = ["customer"]
window = "1 d"
"""
MODES = {
    "no ids": "",
    "ingest": 'event_id = "id"\ndeduplicate = "ingest"',
    "inline": 'event_id = "id"\ndeduplicate = "inline"',
}


@pytest.mark.parametrize("restarts_by", ["start", "kill"])
@pytest.mark.parametrize("mode", MODES)
def test_late_events_right_after_a_restore_are_adjustments_of_the_closed_period(simulate, mode, restarts_by):
    run = simulate(PIPELINE.replace("IDS", MODES[mode]), partitions=1)
    today = clock.now_ms() // DAY_MS * DAY_MS
    yesterday = today - DAY_MS

    def send(at_ms, customers):
        producer = clients.producer(clients.properties(run.pipeline.kafka))
        for customer in customers:
            event = {"id": f"{customer}-{at_ms}", "ts": at_ms, "customer": customer}
            producer.produce(run.pipeline.first_topic, json.dumps(event).encode())
        producer.flush()

    run.command("submit")
    send(yesterday, ["ada"])
    run.world.advance(3_600_000)
    send(clock.now_ms(), ["ada"])
    run.world.advance(600_000)
    times = "--from", iso(yesterday), "--to", iso(today)
    run.command("close", *times, "--name", "day")

    run.command("stop") if restarts_by == "start" else run.cluster.kill()
    send(yesterday, [f"new {number}" for number in range(40)])
    if restarts_by == "start":
        run.command("start")
    run.cluster.settle()
    send(clock.now_ms(), ["ada"])
    run.cluster.settle()

    later = json.loads(run.command("query", "--period", "day", "--adjustments", "--json"))
    assert (later["totals"]["adjustments"]["count"], len(results(run))) == (40, 1)
