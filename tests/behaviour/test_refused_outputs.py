"""An output that the view cannot read, or that its database refuses, costs no other one."""

from surecount.answers.view.database import Database
from surecount.answers.view.fill import fill_once
from surecount.cluster.kafka import clients
from tests.simulation.meter import Meter
from tests.support.view_batches import record


def test_the_neighbours_of_a_refused_result_are_written(simulate, monkeypatch):
    meter = Meter(simulate)
    meter.send(5)
    meter.live_until("2025-01-03")
    pipeline = meter.run.pipeline
    monkeypatch.chdir(meter.run.file.parent)
    values = [record(f"customer {number}", aggregate="daily") for number in range(9)]
    values[2] = b"no result"
    values[5] = record(aggregate="wide", sum={f"s{number}": 1 for number in range(2_001)})
    producer = clients.producer(clients.properties(pipeline.kafka))
    for value in values:
        producer.produce(pipeline.topics.results, value, partition=0)
    assert not producer.flush(60)

    unreadable, refused = fill_once(pipeline, Database("shop", pipeline.view))

    assert "not a result" in unreadable.reason
    assert "too many columns" in refused.reason
    assert (unreadable.lost, refused.lost, refused.first_offset - unreadable.first_offset) == (1, 1, 3)
    rows = meter.ask("query", "daily", "--from", "2026-01-31", "--to", "2026-02-01")["rows"]
    assert {row["key"]["customer"]: row["count"] for row in rows} == {f"customer {n}": 1 for n in (0, 1, 3, 4, 6, 7, 8)}
