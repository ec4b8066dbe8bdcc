"""A spool's records get the time of their acceptance, so that Kafka does not delete old events on arrival."""

import json
import shutil

import pytest

from surecount.feed.spool.folder import Folder
from tests.simulation.histories.rules import DAY
from tests.simulation.invoices.team import spool

PIPELINE = """
[source]
topics = ["NAME.in"]
format = "cloudevents"
{more}
[[aggregate]]
name = "daily"
key = ["subject"]
window = "1 day"
"""
EVENT = {"specversion": "1.0", "id": "1", "source": "api", "type": "call", "time": "2024-01-01T00:00:00Z"}
EVENT_MS = 1_704_067_200_000


@pytest.mark.parametrize("is_event_time", [False, True])
def test_kafka_keeps_an_old_event(simulate, monkeypatch, is_event_time):
    run = simulate(PIPELINE.format(more='event_time = "kafka"' if is_event_time else ""))
    monkeypatch.setattr(spool, "FILE", run.file.name)
    began_ms = run.world.now_ms
    assert spool.post(run.world, json.dumps(EVENT).encode(), "application/cloudevents+json") == 200
    run.world.advance(DAY)
    run.world.kafka.apply_retention()
    (record,) = run.world.kafka.records("shop.in")
    _, timestamp_ms = record.timestamp()
    if is_event_time:
        assert timestamp_ms == EVENT_MS
    else:
        assert began_ms <= timestamp_ms < began_ms + 60_000


def test_a_spool_whose_folder_is_lost_is_abandoned(simulate, monkeypatch):
    run = simulate(PIPELINE.format(more=""))
    monkeypatch.setattr(spool, "FILE", run.file.name)
    assert spool.post(run.world, json.dumps(EVENT).encode(), "application/cloudevents+json") == 200
    lost = Folder(run.world.folder / "spool").identity().id
    shutil.rmtree(run.world.folder / "spool")
    run.world.advance(DAY)
    assert f"spool {lost} is abandoned, with 0 events" in run.command("spool abandon", lost)
