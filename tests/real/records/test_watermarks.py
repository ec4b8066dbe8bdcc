"""Watermarks follow the event times of each partition, and the clock while no records arrive."""

from __future__ import annotations

import json
import time
from collections.abc import Callable
from pathlib import Path

import pytest
from confluent_kafka import Producer

from surecount._util.waiting import wait_until
from surecount.audit.run import audit
from surecount.cluster.kafka import clients
from tests.support.pipelines import PIPELINE, Running, alter, wait_for_checkpoint

pytestmark = pytest.mark.release

HOUR_MS = 3_600_000
YEAR_MS = 365 * 86_400_000
INGESTED = PIPELINE.replace('idle_after = "5 s"', 'idle_after = "5 s"\nevent_id = "id"\ndeduplicate = "ingest"')


def now_ms() -> int:
    return time.time_ns() // 1_000_000


def counted(run: Running) -> int:
    """Return the number of records that results count."""
    return sum(json.loads(message.value())["count"] for message in run.read(run.pipeline.topics.results))


def producer_of(run: Running) -> Producer:
    return Producer(clients.properties(run.pipeline.kafka) | {"queue.buffering.max.messages": 1_000_000})


DECODE = """
def decode(value):
    moment, customer = value.decode().split(";")
    return {"ts": int(moment), "customer": customer, "amount": 1}
"""


def test_history_through_a_decode_function_makes_no_correction(make: Callable[..., Running], tmp_path: Path) -> None:
    """Count 300,000 records that are a year old, and whose Kafka timestamps are of today."""
    run = make(PIPELINE.replace('topics = ["NAME.in"]', 'topics = ["NAME.in"]\ndecode = "NAME_history:decode"'))
    (tmp_path / f"{run.pipeline.name}_history.py").write_text(DECODE)
    producer, first = producer_of(run), now_ms() - YEAR_MS
    for number in range(300_000):
        # Each partition is in order. Partition 1 is a minute behind, and may be read faster or slower.
        at_ms = first + number - 60_000 * (number % 2)
        producer.produce(f"{run.pipeline.name}.in", b"%d;c%d" % (at_ms, number % 5), partition=number % 2)
        producer.poll(0)
    producer.flush()
    run.submit()
    wait_until(lambda: counted(run) == 300_000, 90, "all in results", poll_s=1, seen=lambda: counted(run))
    assert run.read(run.pipeline.topics.corrections) == []
    report = audit(run.pipeline)
    assert report.balanced, report.summary()


def test_records_from_the_future_do_not_make_others_late(make: Callable[..., Running]) -> None:
    """The partition is idle between them. ``test_event_times`` has Kafka's timestamps, and a busy partition."""
    run = make(PIPELINE.replace("5 s", "2 s"), partitions=1)
    alter(run.pipeline.kafka, f"{run.pipeline.name}.in", "message.timestamp.after.max.ms", str((1 << 63) - 1))
    producer = producer_of(run)
    run.submit()

    def send(at_ms: int) -> None:
        value = json.dumps({"ts": at_ms, "customer": "c", "amount": 1})
        producer.produce(f"{run.pipeline.name}.in", value.encode(), timestamp=at_ms)
        producer.flush()

    send(now_ms())
    wait_until(lambda: counted(run) == 1, 60, "the first result", poll_s=0.5)
    for number, ahead_ms in enumerate((55 * 60_000, 73 * YEAR_MS)):
        send(now_ms() + ahead_ms)
        wait_for_checkpoint(run, 2 + 11 * number)
        for _ in range(10):
            send(now_ms())
        expected = 1 + 10 * (number + 1)
        wait_until(
            lambda end=expected: counted(run) == end, 60, "the others in results", 0.5, seen=lambda: counted(run)
        )
    assert run.read(run.pipeline.topics.corrections) == []
    assert run.read(run.pipeline.topics.rejects) == []


@pytest.mark.parametrize("toml", [PIPELINE, INGESTED], ids=["direct", "ingested"])
def test_a_day_of_events_after_a_quiet_time_is_counted_and_the_clock_closes_the_last_window(
    make: Callable[..., Running], toml: str
) -> None:
    """Each job has two subtasks, with two partitions each. All are idle when the events arrive.

    Partition 0 can be read first. The events of the others wait in a transaction for longer than ``idle_after``.
    """
    run = make(toml.replace('after = "5 s"', 'after = "2 s"').replace('window = "5 s"', 'window = "1 h"'), partitions=4)
    reader = run.pipeline.jobs[0].short_name
    # At a full hour, so that the clock takes long to close the window of the event "after".
    topic, first, events = f"{run.pipeline.name}.in", (now_ms() // HOUR_MS - 48) * HOUR_MS, 20_000
    jobs = run.submit_all(parallelism=2)
    plain = producer_of(run)
    transactional = Producer(clients.properties(run.pipeline.kafka) | {"transactional.id": topic})
    transactional.init_transactions()

    def send(producer: Producer, event_id: str, at_ms: int, partition: int) -> None:
        value = json.dumps({"ts": at_ms, "customer": "c", "amount": 1, "id": event_id})
        producer.produce(topic, value.encode(), partition=partition)

    def wait_for_checkpoints(number: int) -> None:
        def completed() -> int:
            return int(run.flink.get(f"/jobs/{jobs[reader]}/checkpoints")["counts"]["completed"])

        end = completed() + number
        wait_until(lambda: completed() >= end, 120, f"{number} checkpoints", poll_s=0.5)

    send(plain, "before", first, 0)
    plain.flush()
    wait_for_checkpoint(run, 1, job=reader)
    wait_for_checkpoints(6)
    transactional.begin_transaction()
    for number in range(events):
        if number % 4:
            send(transactional, str(number), first + number * 4_320, number % 4)
    transactional.flush()
    for number in range(0, events, 4):
        send(plain, str(number), first + number * 4_320, 0)
    plain.flush()
    wait_for_checkpoint(run, 1 + events // 4, job=reader)
    wait_for_checkpoints(6)
    transactional.commit_transaction()
    # Only one subtask gets this event. The other has to follow it, or the day's last windows stay open.
    send(plain, "after", first + 30 * HOUR_MS, 0)
    plain.flush()

    def outputs() -> tuple[int, int, int]:
        topics = run.pipeline.topics
        corrected = sum(json.loads(message.value())["count"] for message in run.read(topics.corrections))
        return counted(run), corrected, len(run.read(topics.rejects))

    wait_until(lambda: sum(outputs()) > events, 120, "all events of the day", poll_s=2, seen=outputs)
    in_results, corrected, rejected = outputs()
    assert (in_results + corrected, rejected) == (events + 1, 0)
    # While ingest waits, the clean topic is idle, and the clock closes the windows behind it.
    assert corrected == 0 or run.pipeline.has_ingest

    # No record follows this one, which is at the end of its window.
    send(plain, "last", first + 32 * HOUR_MS - 1, 0)
    plain.flush()
    expected = (in_results + 2, corrected, 0)
    wait_until(lambda: outputs() == expected, 120, "the last window's result", poll_s=1, seen=outputs)
    assert run.failures(*jobs.values()) == []
