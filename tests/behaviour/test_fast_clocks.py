"""A producer whose clock is fast delays its windows, and never stops them."""

import json
import re
from collections import Counter

import pytest

from surecount.history.log import first_records
from tests.simulation import commands
from tests.simulation.histories.rules import ms_of

PIPELINE = """
[source]
topics = ["NAME.in"]
event_time = { field = "ts" }
idle_after = "5 s"
MORE

[checkpoint]
interval = "5 s"

[[aggregate]]
name = "often"
key = []
sum = ["n"]
window = "10 s"
"""
MINUTE = 60_000


def send(run, at_ms):
    run.produce("shop.in", json.dumps({"id": str(at_ms), "ts": at_ms, "n": 1}), timestamp=at_ms)


def status(run):
    done = commands.run(run.world, run.cluster, "status")
    assert done.code == 0, done.out + done.err
    return " ".join((done.out + done.err).split())


def results(run):
    assert run.cluster.settle()
    records = first_records(run.pipeline.kafka, ["shop.results"], most_bytes=100_000, patience_s=1)
    return {ms_of(row["start"]): row["sum"]["n"] for row in (json.loads(record.value()) for record in records)}


@pytest.mark.parametrize(
    "more", ["", 'event_id = "id"\ndeduplicate = "ingest"', 'event_id = "id"\ndeduplicate = "inline"']
)
def test_windows_close_when_the_real_clock_passes_them_and_status_says_why(simulate, more):
    run = simulate(PIPELINE.replace("MORE", more))
    run.command("submit")
    sent = Counter()
    for _ in range(18):
        send(run, at_ms := run.world.now_ms + 90_000)
        sent[at_ms - at_ms % 10_000] += 1
        run.world.advance(10_000)
    due = {start: count for start, count in sent.items() if start + 50_000 < run.world.now_ms}
    closed = results(run)
    assert due
    assert due.items() <= closed.items()
    assert max(closed) + 10_000 <= run.world.now_ms
    assert re.search(r"shop.in partition 0 are (8[5-9]|90) s ahead", status(run))

    run.world.advance(5 * MINUTE)
    assert results(run) == sent
    assert "ahead of" not in status(run)
    run.command("audit")


def test_a_lone_record_from_the_future_closes_nothing_even_when_its_time_has_come(simulate):
    run = simulate(PIPELINE.replace("MORE", "").replace('window = "10 s"', 'window = "1 d"'))
    run.command("submit")
    for at_ms in (ms_of("2024-03-01T08:00:00Z"), run.world.now_ms + 10 * MINUTE):
        send(run, at_ms)
        assert run.cluster.settle()
    run.world.advance(20 * MINUTE)
    assert results(run) == {}
