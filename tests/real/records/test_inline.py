"""Inline deduplication on a real cluster: the parts in the JVM, with several subtasks."""

import json
import time

import numpy as np
import pytest
from confluent_kafka import Producer

from surecount._util.waiting import wait_until
from surecount.audit.run import audit
from surecount.cluster.kafka import clients
from surecount.history import dropped
from surecount.history.ledger import history
from surecount.history.log import KafkaLog
from tests.support.pipelines import changed, life_of

pytestmark = pytest.mark.release

PIPELINE = """
[source]
topics = ["NAME.in", "NAME.silent"]
event_time = { field = "ts", unit = "ms" }
event_id = "id"
deduplicate = "inline"
horizon = "2 s"
remember = "2 s"
out_of_orderness = "0 s"
idle_after = "1 s"

[checkpoint]
interval = "500 ms"

[[aggregate]]
name = "a"
key = ["customer"]
sum = ["amount"]
window = "5 s"
running = "1 s"
"""


def test_ids_follow_records_and_not_the_clock_and_rejects_for_age_are_whole(make):
    run = make(PIPELINE, partitions=1)
    pipeline, topic, sent = run.pipeline, run.pipeline.first_topic, []
    producer, log = Producer(clients.properties(pipeline.kafka)), KafkaLog(pipeline.kafka)
    began = int(time.time() // 60 - 10) * 60_000

    def fate(name, after_ms, amount=1):
        sent.append(json.dumps({"id": name, "ts": began + after_ms, "customer": "ada", "amount": amount}).encode())
        producer.produce(topic, sent[-1], b"key", headers={"trace": b"\xff"})
        producer.flush()

        def listed():
            return (
                dropped.DroppedList(log, pipeline.dropped_topic).fates((topic, 0), np.array([len(sent) - 1])).codes[0]
            )

        wait_until(lambda: listed() != dropped.UNREAD, 120, "the list", poll_s=0.3)
        return listed()

    # At least one subtask has no partition.
    run.submit(parallelism=3)
    assert fate("a", 0) == dropped.KEPT
    wait_until(lambda: run.read(pipeline.topics.results), 60, "the clock to pass the horizon", poll_s=0.5)
    assert [fate("a", 0), fate("a", 0, 7), fate("b", 0)] == [dropped.DUPLICATE, dropped.DIFFERING, dropped.KEPT]
    assert fate("c", 60_000) == dropped.KEPT
    wait_until(lambda: fate("a", 0) == dropped.TOO_OLD, 60, "the silent subtasks to follow")

    # The restored job has no watermark, and no sink of running totals.
    life_of(run).stop(pipeline.jobs)
    run = changed(run, run.file.read_text().replace('running = "1 s"', ""))
    life_of(run).start(run.pipeline.jobs, parallelism=1)
    assert [fate("a", 0, 9), fate("c", 60_000)] == [dropped.TOO_OLD, dropped.DUPLICATE]
    log.close()

    report = audit(run.pipeline, history=history(run.pipeline, run.flink))
    assert report.balanced, report.summary()
    rejects = [(one.key(), one.value(), dict(one.headers())["trace"]) for one in run.read(pipeline.topics.rejects)]
    assert rejects == [(b"key", value, b"\xff") for value in sent[-3:-1]]
