"""A meter whose transactions Kafka aborts after a snapshot has listed them. Only the tests trigger its checkpoints.

Flink commits nothing after a savepoint, as if the job had died before the commit. A producer that takes a
transaction's id aborts it at once, as the broker would at its timeout.
"""

from __future__ import annotations

import json
from collections import Counter

from confluent_kafka import Producer

from surecount._util.waiting import wait_until
from surecount.cluster.kafka import clients, consumer_groups, topics
from tests.support.pipelines import life_of, results

PIPELINE = """
[source]
topics = ["NAME.in"]
event_time = { field = "ts", unit = "ms" }
event_id = "id"
deduplicate = "MODE"
horizon = "30 d"
out_of_orderness = "1 s"
idle_after = "1 h"

[[aggregate]]
name = "daily"
key = ["customer"]
sum = ["tokens"]
window = "1 d"

[checkpoint]
interval = "1 h"
"""
CUSTOMERS, WAIT_S = 40, 180
_JANUARY_MS, _DAY_MS = 1_767_225_600_000, 86_400_000


def send_day(run, day):
    """Send an event of each customer to both partitions, and a bad record to each. That closes the day before."""
    for partition in range(2):
        with Producer(clients.properties(run.pipeline.kafka)) as producer:
            producer.produce(run.pipeline.first_topic, b"no JSON", f"{day}", partition, headers={"by": b"a test"})
        send_events(run, day, partition)


def send_events(run, day, partition):
    with Producer(clients.properties(run.pipeline.kafka)) as producer:
        for number in range(CUSTOMERS):
            event = {"id": f"{day}-{number}", "customer": f"c{number}", "tokens": 25}
            event["ts"] = _JANUARY_MS + day * _DAY_MS + 60_000
            producer.produce(run.pipeline.first_topic, json.dumps(event), event["id"], partition)


def written(run, topic):
    """The number of offsets of a topic, with those of open and aborted transactions."""
    return sum(end for _, end in topics.offsets(run.pipeline.kafka, [topic]).values())


def wait_for_records(run, topic, offsets):
    wait_until(lambda: written(run, topic) >= offsets, WAIT_S, f"records in {topic}", seen=lambda: written(run, topic))


def group_offsets(run, job):
    return consumer_groups.committed(run.pipeline.kafka, job.group_id, topics.offsets(*job.reads))


def savepoint(run, job):
    """Take a savepoint, and return the transactions that wait for their commit."""
    life_of(run).savepoint([job])
    return life_of(run).snapshots(job).newest.committables


def wait_for_restore(run, job_id, count):
    def has_restored():
        is_running = all(vertex["status"] == "RUNNING" for vertex in run.flink.vertices(job_id))
        return run.flink.get(f"/jobs/{job_id}/checkpoints")["counts"]["restored"] >= count and is_running

    wait_until(has_restored, WAIT_S, "the restore", seen=lambda: run.failures(job_id))


def abort(run, committables):
    assert committables
    for transactional_id, _, _ in committables:
        producer = Producer({**clients.properties(run.pipeline.kafka), "transactional.id": transactional_id})
        producer.init_transactions(WAIT_S)


def cancel(flink, job_id):
    flink.cancel(job_id)
    wait_until(lambda: flink.state(job_id) == "CANCELED", WAIT_S, "the job to end")


def check_once(run, days, days_sent):
    """Each of the first ``days`` has one result for each customer, and each day sent has its two rejects."""
    wait_until(lambda: len(results(run)) >= days * CUSTOMERS, WAIT_S, "the results", seen=lambda: len(results(run)))
    found = Counter((row["start"], row["key"]["customer"], row["sum"]["tokens"]) for row in results(run))
    assert len(found) == days * CUSTOMERS and {*found.values()} == {1} and {tokens for *_, tokens in found} == {25}
    rejects = run.read(run.pipeline.topics.rejects)
    assert Counter(reject.key() for reject in rejects) == {b"%d" % day: 2 for day in range(days_sent)}
    assert all(("by", b"a test") in reject.headers() for reject in rejects)
