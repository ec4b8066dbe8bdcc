"""A year of windows that closes at once, because nothing has moved the watermark before."""

import json
import time
from itertools import pairwise

import pytest
from confluent_kafka import Producer

from surecount._util.waiting import wait_until
from surecount.audit.run import audit
from surecount.cluster.flink.bounded import wait_for_end
from surecount.cluster.kafka import clients
from surecount.operate.lifecycle.submit import submit
from tests.support.pipelines import wait_for_checkpoint

pytestmark = pytest.mark.release

HOUR_MS = 3_600_000
HOURS, CUSTOMERS = 365 * 24, 3
PIPELINE = """
[source]
topics = ["NAME.in"]
event_time = { field = "ts", unit = "ms" }
idle_after = "1 h"

[[aggregate]]
name = "a"
key = ["customer"]
sum = ["amount"]
window = "1 h"

[[aggregate]]
name = "b"
key = ["customer"]
distinct = ["amount"]
window = "1 h"

[state]
buckets = 64

[checkpoint]
interval = "500 ms"
"""


def wait_for_limit(run, job_id):
    """The source hears how far the watermark may jump within ``2 * ClosingLimit.EXCHANGE_MS``. No metric shows it."""

    def latest_ms():
        return run.flink.checkpoints(job_id)["latest"]["completed"]["trigger_timestamp"]

    wait_for_checkpoint(run, (HOURS + 1) * CUSTOMERS)
    read_ms = latest_ms()
    wait_until(lambda: latest_ms() > read_ms + 2_500, 60, "checkpoints without records", seen=latest_ms)


@pytest.mark.parametrize("bounded", [False, True])
def test_checkpoints_complete_while_a_year_of_windows_closes(make, bounded):
    run = make(PIPELINE)
    producer = Producer(clients.properties(run.pipeline.kafka) | {"queue.buffering.max.messages": 1_000_000})
    first = (time.time_ns() // 1_000_000 // HOUR_MS - HOURS - 2) * HOUR_MS

    def send(partition, hour, customer, by=producer):
        # With long keys, and few of many buckets in use, few records reach a bucket's share of the limit.
        value = {"ts": first + round(hour * HOUR_MS), "customer": f"{customer:x>300}", "amount": 1}
        by.produce(f"{run.pipeline.name}.in", json.dumps(value).encode(), partition=partition)
        by.poll(0)

    # Partition 1 holds the watermark at the first hour.
    send(1, 0, "early")
    for hour in range(HOURS + 1):
        for customer in range(CUSTOMERS):
            send(0, hour, customer)
    producer.flush()
    # An open transaction keeps a bounded input from ending before its source knows the limit.
    transactional = {"transactional.id": run.pipeline.name, "transaction.timeout.ms": 300_000}
    holding = Producer(clients.properties(run.pipeline.kafka) | transactional)
    holding.init_transactions(60)
    holding.begin_transaction()
    send(0, HOURS, 0, by=holding)
    holding.flush()
    job_id = submit(
        run.pipeline,
        run.file,
        run.flink,
        run.stack.flink_env(),
        bounded=bounded,
        parallelism=1 if bounded else 2,
    )
    wait_for_limit(run, job_id)
    assert run.read(run.pipeline.topics.results) == []
    holding.commit_transaction(60)
    if bounded:
        wait_for_end(run.flink, job_id, lambda _records: None)
    else:
        for partition in (0, 1):
            send(partition, HOURS + 0.5, "next")
        producer.flush()
    expected = 2 * ((HOURS + bounded) * CUSTOMERS + 1)
    written = []

    def is_written():
        written[:] = run.read(run.pipeline.topics.results)
        return len(written) >= expected

    wait_until(is_written, 120, "all results", poll_s=3, seen=lambda: len(written))
    assert len(written) == expected
    assert run.failures(job_id) == []
    # The marker of a commit takes an offset.
    places = sorted((message.partition(), message.offset()) for message in written)
    assert any(earlier[0] == later[0] and later[1] - earlier[1] > 1 for earlier, later in pairwise(places))
    report = audit(run.pipeline, bounded=bounded)
    assert report.balanced, report.summary()
