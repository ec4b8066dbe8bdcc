"""Source topics that are missing, empty or idle, and partitions that are added while a job runs."""

from __future__ import annotations

import json
import time
from collections.abc import Callable

import pytest
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewPartitions

from surecount._util.waiting import wait_until
from surecount.cluster.kafka import clients, topics
from surecount.errors import SurecountError
from surecount.model.refusals import refuse
from surecount.operate.lifecycle.start_plan import of_earlier_output
from tests.support.pipelines import Running, repeated, wait_for_checkpoint

pytestmark = pytest.mark.release

PIPELINE = """
[source]
topics = ["NAME.one", "NAME.empty", "NAME.two"]
event_time = { field = "at.ts", unit = "s" }
out_of_orderness = "1 s"
idle_after = "2 s"
discover_partitions_every = "2 s"

[[aggregate]]
name = "a"
key = ["k"]
window = "1 s"

[checkpoint]
interval = "1 s"
"""


def counts(run: Running) -> dict[str, int]:
    """Return the number of counted records by key."""
    found: dict[str, int] = {}
    for message in run.read(run.pipeline.topics.results) + run.read(run.pipeline.topics.corrections):
        value = json.loads(message.value())
        found[value["key"]["k"]] = found.get(value["key"]["k"], 0) + value["count"]
    return found


def test_windows_close_with_empty_idle_and_new_partitions(make: Callable[..., Running]) -> None:
    run = make(PIPELINE, partitions=1)
    name = run.pipeline.name
    producer = Producer(clients.properties(run.pipeline.kafka))

    def send(topic: str, key: str, partition: int = 0) -> None:
        now = int(time.time())
        producer.produce(f"{name}.{topic}", json.dumps({"at": {"ts": now}, "k": key}).encode(), partition=partition)
        producer.flush()

    job = run.submit(parallelism=4)  # more subtasks than partitions, and one partition is empty
    for number in range(20):
        send(("one", "two")[number % 2], "last")
    wait_until(
        lambda: counts(run) == {"last": 20}, 60, "windows to close without new records", seen=lambda: counts(run)
    )
    assert run.read(run.pipeline.topics.corrections) == []
    send("one", "first")
    send("two", "once")  # this partition becomes idle

    def closes(key: str, number: int) -> Callable[[], bool]:
        # Only newer records advance the watermark.
        def look() -> bool:
            send("one", "beat")
            return counts(run).get(key, 0) >= number

        return look

    wait_until(closes("first", 1), 60, "the first window to close", poll_s=0.5, seen=lambda: counts(run))
    wait_until(closes("once", 1), 60, "the idle partition's window to close", poll_s=0.5, seen=lambda: counts(run))

    admin = AdminClient(clients.properties(run.pipeline.kafka))
    admin.create_partitions([NewPartitions(f"{name}.one", 2)])[f"{name}.one"].result(timeout=10)

    def partition_exists() -> bool:
        return (f"{name}.one", 1) in topics.offsets(run.pipeline.kafka, [f"{name}.one"])

    wait_until(partition_exists, 30, "the new partition")
    producer = Producer(clients.properties(run.pipeline.kafka))
    send("one", "new partition", partition=1)
    wait_until(closes("new partition", 1), 60, "the new partition's window", poll_s=0.5, seen=lambda: counts(run))

    check_that_an_idle_source_commits_its_offsets_with_the_outputs(run, job)
    rejects = len(run.read(run.pipeline.topics.rejects))

    def send_reject() -> None:
        producer.produce(f"{name}.empty", b"no record")
        producer.flush()

    with repeated(send_reject):
        wait_until(lambda: run.read(run.pipeline.topics.rejects)[rejects:], 60, "a further reject")
        send("one", "beside rejects")
        wait_until(closes("beside rejects", 1), 60, "a window beside a partition with only rejects", poll_s=0.5)
    assert run.failures(job) == []


def check_that_an_idle_source_commits_its_offsets_with_the_outputs(run: Running, job: str) -> None:
    """The audit takes both for one state. The connector's own poll would delay the offsets by nine checkpoints."""
    producer = Producer(clients.properties(run.pipeline.kafka))

    def checkpoints() -> int:
        return run.flink.checkpoints(job)["counts"]["completed"]

    delays = []
    for sent in (1, 2, 3):
        producer.produce(f"{run.pipeline.name}.empty", b"no JSON")
        producer.flush()
        wait_until(lambda sent=sent: len(run.read(run.pipeline.topics.rejects)) == sent, 60, "the reject")
        before = checkpoints()
        wait_for_checkpoint(run, sent, topic="empty")
        delays.append(checkpoints() - before)
    assert sorted(delays)[1] <= 2, delays


def test_a_missing_source_topic_is_reported(make: Callable[..., Running]) -> None:
    run = make(PIPELINE, sources=[])
    with pytest.raises(SurecountError, match=rf"{run.pipeline.name}\.one"):
        topics.check_sources(run.pipeline)


def test_a_start_without_state_is_refused_if_there_are_results(make: Callable[..., Running]) -> None:
    run = make(PIPELINE)
    refuse(of_earlier_output(run.pipeline, run.job))
    producer = Producer(clients.properties(run.pipeline.kafka))
    producer.produce(run.pipeline.topics.results, b"an earlier run's")
    producer.flush()
    with pytest.raises(SurecountError, match="earlier run"):
        refuse(of_earlier_output(run.pipeline, run.job))
