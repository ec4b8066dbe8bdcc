"""Windows close while the job runs, with event times in Kafka timestamps or in fields."""

from __future__ import annotations

import json
import time
from collections.abc import Callable
from datetime import UTC, datetime, timedelta, timezone
from itertools import count, cycle

import pytest
from confluent_kafka import Producer

from surecount._util.waiting import wait_until
from surecount.audit.run import audit
from surecount.cluster.kafka import clients
from tests.support.pipelines import Running, alter, results, wait_for_checkpoint

pytestmark = pytest.mark.release

PIPELINE = """
[source]
topics = ["NAME.in"]
event_time = EVENT_TIME
out_of_orderness = "1 s"

[[aggregate]]
name = "a"
key = ["k"]
window = "1 s"

[checkpoint]
interval = "1 s"
"""


YEAR_S = 365 * 86_400
ZONES = cycle([timezone(timedelta(hours=5, minutes=30)), timezone(-timedelta(hours=3))])


def rfc3339_in_two_zones(now: float) -> str:
    """Format a time, by turns in a zone east and west of Greenwich."""
    return datetime.fromtimestamp(now, UTC).astimezone(next(ZONES)).isoformat(timespec="milliseconds")


def test_windows_close_by_kafka_timestamps_and_records_from_the_future_make_no_others_late(
    make: Callable[..., Running],
) -> None:
    run = make(PIPELINE.replace("EVENT_TIME", '"kafka"'), partitions=1)
    alter(run.pipeline.kafka, run.pipeline.first_topic, "message.timestamp.after.max.ms", str((1 << 63) - 1))
    producer = Producer(clients.properties(run.pipeline.kafka))
    run.submit()
    sent = count(1)

    def send(key: str, records: int = 1, ahead_s: int = 0) -> int:
        at_ms = int((time.time() + ahead_s) * 1000)
        for _ in range(records):
            producer.produce(run.pipeline.first_topic, json.dumps({"k": key}).encode(), timestamp=at_ms)
            end = next(sent)
        producer.flush()
        return end

    def counts_when_closed(key: str) -> list[int]:
        def closed() -> list[int]:
            send("beat")  # only newer records advance the watermark
            return [result["count"] for result in results(run) if result["key"]["k"] == key]

        return wait_until(closed, 60, f"the result of {key}", poll_s=0.5)

    send("first")
    assert counts_when_closed("first") == [1]
    for ahead_s in (55 * 60, 73 * YEAR_S):
        wait_for_checkpoint(run, send("future", ahead_s=ahead_s))
        send(f"after {ahead_s}", 10)
        assert counts_when_closed(f"after {ahead_s}") == [10]
    assert not run.read(run.pipeline.topics.corrections)
    assert not run.read(run.pipeline.topics.rejects)


BY_ID = PIPELINE.replace("EVENT_TIME", '{ field = "ts", unit = "rfc3339" }\nevent_id = "id"\ndeduplicate = "ingest"')


def test_windows_close_by_times_in_two_zones_if_all_kafka_timestamps_are_invalid(make: Callable[..., Running]) -> None:
    # The pipeline has an ingest job, because that copies Kafka timestamps to the clean topic.
    run = make(BY_ID, partitions=1)
    producer = Producer(clients.properties(run.pipeline.kafka))
    jobs = run.submit_all()
    ids = count()

    def send(key: str) -> None:
        now = time.time()
        for stamp in (-1, 1, int(now)):
            value = json.dumps({"ts": rfc3339_in_two_zones(now), "k": key, "id": str(next(ids))})
            producer.produce(f"{run.pipeline.name}.in", value.encode(), timestamp=stamp)
        producer.flush()

    def closed() -> list[int]:
        send("beat")
        values = [json.loads(message.value()) for message in run.read(run.pipeline.topics.results)]
        return [value["count"] for value in values if value["key"]["k"] == "first"]

    send("first")
    assert wait_until(closed, 60, "the first window's result", poll_s=0.5) == [3]
    assert run.failures(*jobs.values()) == []
    assert {message.timestamp()[1] for message in run.read(run.pipeline.topics.clean)} == {0}
    assert not run.read(run.pipeline.topics.corrections)
    assert not run.read(run.pipeline.topics.rejects)
    report = audit(run.pipeline)
    assert report.balanced, report.summary()
