"""The starts that the simulation cannot show: of a relay, without a retired topic, and after Flink's drain."""

from __future__ import annotations

import json
import os
import signal
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from confluent_kafka import TopicPartition
from confluent_kafka.admin import AdminClient

from surecount._util.waiting import wait_until
from surecount.cluster.flink.transactions import transactions
from surecount.cluster.kafka import clients, topics
from surecount.cluster.local.stack import Stack
from surecount.errors import SurecountError
from surecount.operate.lifecycle.namesakes import unknown_to_ledger
from tests.support.pipelines import (
    PIPELINE,
    Running,
    changed,
    drain,
    life_of,
    results,
    send,
    wait_for_checkpoint,
)

pytestmark = pytest.mark.release

INGEST = """
[source]
event_time = { field = "ts", unit = "ms" }
event_id = "customer"
deduplicate = "ingest"

[[source.pathway]]
name = "near"
topics = ["NAME.in"]

[[source.pathway]]
name = "far"
topics = ["NAME.far"]
bootstrap_servers = "FAR"

[[aggregate]]
name = "a"
key = ["country"]
window = "1 min"

[checkpoint]
interval = "2 s"
"""


@pytest.fixture
def far(tmp_path: Path) -> Iterator[Stack]:
    """Another Kafka cluster, without Flink."""
    stack = Stack(tmp_path / "far", is_owned=True)
    stack.up(flink=False, kafka_port=0)
    try:
        yield stack
    finally:
        stack.down(purge=True)


@contextmanager
def paused_broker(stack: Stack) -> Iterator[None]:
    """Pause the broker, so that it does not answer."""
    broker = stack.processes()["kafka-1"]
    os.kill(broker, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(broker, signal.SIGCONT)


def test_starts_of_a_relay_that_would_lose_records_are_refused(make: Callable[..., Running], far: Stack) -> None:
    run = make(INGEST.replace("FAR", far.bootstrap_servers), partitions=1)
    name = run.pipeline.name
    now = int(time.time() * 1000)
    far_kafka = run.pipeline.kafka_of(run.pipeline.pathways[1])
    relay_job, ingest_job = jobs = run.pipeline.jobs[:2]
    life_of(run).start([relay_job])
    send(run, 10, now, keys=5, topic="far", kafka=far_kafka)
    wait_for_checkpoint(run, 10, job="relay.far", topic="far", kafka=far_kafka)
    life_of(run).stop([relay_job])
    send(run, 10, now, keys=10, topic="far", kafka=far_kafka)
    admin = AdminClient(clients.properties(far_kafka))
    for deleted in admin.delete_records([TopicPartition(f"{name}.far", 0, 18)]).values():
        assert deleted.result(timeout=10).low_watermark == 18

    # A pathway whose cluster is down stops only its relay. The ingest job is started.
    with paused_broker(far), pytest.MonkeyPatch.context() as impatient:
        impatient.setattr(clients, "TIMEOUT_S", 5.0)
        with pytest.raises(SurecountError, match=r"does not answer(?s:.*)--accept unchecked(?s:.*)ingest was started"):
            life_of(run).start(jobs)
        assert list(life_of(run).running(jobs)) == [ingest_job]
        # The counts below show that another parallelism keeps the relay's offsets.
        life_of(run).start([relay_job], parallelism=2, accepted=["unchecked"])
    # The relay fails, because 8 records that arrived while it was stopped are deleted.
    flink, relay = run.flink, life_of(run).running(jobs)[relay_job].id
    wait_until(lambda: "out of range" in flink.cause(relay), 60, "the relay to fail", seen=lambda: flink.cause(relay))
    flink.cancel(relay)
    wait_until(lambda: flink.state(relay) == "CANCELED", 60, "the relay to end")
    life_of(run).start([relay_job], accepted=["records_gone"])
    wait_for_checkpoint(run, 20, job="relay.far", topic="far", kafka=far_kafka)
    life_of(run).stop([relay_job])
    assert len(run.read(f"{name}.pathway.far")) == 10 + 2
    # The last 10 records had the ids c0 to c9. c0 to c7 were deleted; c8 and c9 are new.
    wait_until(lambda: len(run.read(run.pipeline.topics.clean)) == 5 + 2, 60, "the remaining events in the clean topic")


def test_a_job_continues_without_a_retired_topic_and_after_a_drain(make: Callable[..., Running]) -> None:
    # When Flink drains an idle source, it drops the last watermark. So the source must not become idle.
    both = PIPELINE.replace('idle_after = "5 s"', 'idle_after = "10 min"').replace('"NAME.in"', '"NAME.in", "NAME.old"')
    run = make(both, partitions=1)
    text, kafka, old = run.file.read_text(), run.pipeline.kafka, f"{run.pipeline.name}.old"
    now = int(time.time() * 1000) // 5_000 * 5_000
    life_of(run).start([run.job])

    def namesake() -> str:
        """Nothing has been read yet, so only transactional ids would show another Flink cluster that the job runs."""
        known = transactions(kafka, run.stack.flink_env(), [run.job.transactional_id_prefix()])
        return "".join(map(str, unknown_to_ledger(run.job, {}, known)))

    assert f"transactional ids surecount.{run.pipeline.name}.aggregate." in wait_until(namesake, 60, "the job's ids")
    send(run, 3, now, topic="old")
    wait_for_checkpoint(run, 3, topic="old")
    life_of(run).stop([run.job])

    run = changed(run, text.replace(f', "{old}"', ""))
    life = life_of(run)
    life.start([run.job])
    send(run, 400, now, topic="old")
    send(run, 10, now)
    wait_for_checkpoint(run, 10)
    admin = AdminClient(clients.properties(kafka))
    admin.delete_topics([old])[old].result(30)
    wait_until(lambda: not topics.existing(kafka, [old]), 60, "the topic to be deleted")
    job = life.rescale([run.job], 2)[run.job]
    send(run, 10, now)
    wait_for_checkpoint(run, 20)
    assert run.failures(job) == []

    drain(run, job)
    assert [result["count"] for result in results(run)] == [3 + 20]
    text = run.file.read_text()
    with pytest.raises(SurecountError, match="max parallelism 128"):
        life_of(changed(run, text + "\n[state]\nmax_parallelism = 64\n")).start([run.job])
    run.file.write_text(text)

    # The job was drained before the window had ended: later records of the window are counted in corrections,
    # also in buckets that have had no row.
    life.start([run.job], parallelism=1)
    send(run, 50, now, keys=25)

    def late() -> int:
        return sum(json.loads(correction.value())["count"] for correction in run.read(run.pipeline.topics.corrections))

    wait_until(lambda: late() == 50, 60, "the corrections", seen=late)
