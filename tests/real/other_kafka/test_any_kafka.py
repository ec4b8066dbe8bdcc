"""Pipelines on the oldest supported Kafka, whose topics may take no more than Kafka's default of 1 MB.

``SURECOUNT_TEST_KAFKA=3.9.1`` runs these tests on another version of Kafka 3.
"""

from __future__ import annotations

import json
import os
import random
import signal
import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator

import pytest
from confluent_kafka import KafkaError, Producer

from surecount._util.waiting import wait_until
from surecount.audit.run import audit
from surecount.cluster.kafka import clients, consumer_groups, topics
from surecount.cluster.local.stack import Stack
from surecount.fates.rejects.replay import replay
from surecount.history.ledger import history
from surecount.model.config import Job
from tests.support.brokers import KAFKA_DEFAULT_BYTES, restricted
from tests.support.commands import run_for
from tests.support.pipelines import Running, alter, results, running_stack
from tests.support.terminal import invoke

pytestmark = pytest.mark.release

VERSION = os.environ.get("SURECOUNT_TEST_KAFKA", "3.6.2")
AGGREGATE = """
[[aggregate]]
name = "a"
key = ["k"]
window = "1 h"
[checkpoint]
interval = "2 s"
"""
DIRECT = """
[sink]
compression = "snappy"
[source]
topics = ["NAME.in"]
event_time = { field = "ts" }
"""
# By another name, the same broker counts as another cluster.
INGESTED = """
[topics]
duplicates = "NAME.duplicates"
[source]
event_time = { field = "ts" }
event_id = "id"
deduplicate = "ingest"
[[source.pathway]]
name = "near"
topics = ["NAME.in"]
[[source.pathway]]
name = "far"
topics = ["NAME.far"]
bootstrap_servers = "localhost:PORT"
"""
Record = tuple[bytes, bytes | None, list[tuple[str, bytes]]]


@pytest.fixture(scope="module")
def stack(tmp_path_factory: pytest.TempPathFactory, request: pytest.FixtureRequest) -> Iterator[Stack]:
    running = Stack(tmp_path_factory.mktemp("any-kafka"), is_owned=True)
    with (
        restricted(tmp_path_factory.mktemp("policy"), KAFKA_DEFAULT_BYTES, VERSION) as settings,
        running_stack(running, request, settings, slots=3),
    ):
        assert f"Kafka version: {VERSION}" in (running.logs_dir / "kafka-1.log").read_text()
        yield running


def event(name: str, key: str = "small", pad: int = 0) -> bytes:
    return json.dumps({"id": name, "ts": int(time.time() * 1000), "k": key, "pad": "x" * pad}).encode()


def hard_records(prefix: str) -> Iterator[Record]:
    """Five valid records and 306 invalid ones. All fit into a topic of 1 MB when zstd has compressed them."""
    chance = random.Random(1)
    yield event(f"{prefix} fits", pad=1_000_000), None, []
    yield event(f"{prefix} no copy", pad=1_040_000), None, []
    yield event(f"{prefix} long key", "k" * 500_000), None, []
    yield event(f"{prefix} no result", "k" * 600_000), None, []
    yield event(f"{prefix} header"), None, [("trace", b"h" * 2_000_000)]
    yield event(f"{prefix} huge", pad=5_000_000), None, []
    yield b"no JSON", b"k" * 2_000_000, []
    yield b"no JSON" * 1_000, None, [(f"h{number}", b"h" * 100) for number in range(20_000)]
    # Incompressible, just below and above what a reject can hold.
    yield from ((b"\xff" + chance.randbytes(size), None, []) for size in (1_014_000, 1_045_000))
    # The producer learns that this topic compresses well, and is then surprised.
    yield from ((b"x" * 100_000, None, []) for _ in range(240))
    yield from ((b"\xff" + chance.randbytes(100_000), None, []) for _ in range(60))
    yield b"", None, []


def produce(run: Running, topic: str, records: Iterable[Record]) -> None:
    failures: list[KafkaError] = []
    settings = {"compression.type": "zstd", "message.max.bytes": 10_000_000, "batch.size": 500_000}
    producer = Producer({**clients.properties(run.pipeline.kafka), **settings})
    for value, key, headers in records:
        name = f"{run.pipeline.name}.{topic}"
        producer.produce(name, value, key, headers=headers, on_delivery=lambda error, _: failures.append(error))
    assert producer.flush(120) == 0
    assert not any(failures)


def rejects(run: Running) -> Counter[tuple[str, str]]:
    """The number of rejects by reason, and by what they lack."""
    found = Counter[tuple[str, str]]()
    for message in run.read(run.pipeline.topics.rejects):
        headers = dict(message.headers())
        lacks = "parts" if "surecount.omitted" in headers else "value" if "surecount.sha256" in headers else ""
        found[headers["surecount.reason"].decode(), lacks] += 1
    return found


def wait_until_read(run: Running) -> None:
    """Wait until each job in turn has committed all of its input, but for a transaction marker at the end."""
    with_markers = {*run.pipeline.written, run.pipeline.topics.replay}
    for job in run.pipeline.jobs:

        def is_read(job: Job = job) -> bool:
            ends = topics.offsets(*job.reads)
            committed = consumer_groups.committed(job.source, job.group_id, [*ends])
            return all(committed.get(one, 0) >= end - (one[0] in with_markers) for one, (_, end) in ends.items())

        wait_until(is_read, 240, f"{job.name} to read its input")


def test_records_that_do_not_fit_are_written_with_their_digest(make: Callable[..., Running]) -> None:
    run = make(DIRECT + AGGREGATE, partitions=1)
    produce(run, "in", hard_records(""))

    run.submit(bounded=True)

    assert {len(result["key"]["k"]): result["count"] for result in results(run)} == {len("small"): 3, 500_000: 1}
    assert rejects(run) == {
        ("record_too_large", ""): 1,
        ("value_too_large", "value"): 1,
        ("not_json", "parts"): 2,
        ("not_json", ""): 240,
        ("invalid_utf8", ""): 61,
        ("invalid_utf8", "value"): 1,
        ("empty", ""): 1,
    }
    # The audit goes by the limit that the run had.
    alter(run.pipeline.kafka, run.pipeline.topics.results, "max.message.bytes", "200000")
    report = audit(run.pipeline, history=history(run.pipeline, run.flink), bounded=True)
    assert report.balanced, report.summary()

    alter(run.pipeline.kafka, f"{run.pipeline.name}.in", "max.message.bytes", "500000")
    replayed = replay(run.pipeline, ["invalid_utf8", "record_too_large"])
    assert replayed.replayed.total() == 61
    assert (
        replayed.left_out["invalid_utf8", f"it is too large for {run.pipeline.name}.in (max.message.bytes=500000)"] == 1
    )


def test_a_pipeline_with_ingest_survives_a_kill_and_a_stop(make: Callable[..., Running], stack: Stack) -> None:
    port = stack.bootstrap_servers.rpartition(":")[2]
    run = make(INGESTED.replace("PORT", port) + AGGREGATE, sources=[])
    invoke("topics", run.file, "--apply", "--partitions", "1")
    produce(run, "in", hard_records("near"))
    produce(run, "far", hard_records("far"))

    jobs = run.submit_all()
    wait_until_read(run)
    assert run.failures(*jobs.values()) == []
    os.kill(stack.taskmanagers()["taskmanager-1"], signal.SIGKILL)
    again = [(event("near fits", pad=1_000_000), None, []), (event("new"), None, []), (event("new"), None, [])]
    produce(run, "far", again)
    wait_until_read(run)
    run_for(run, "stop")
    run_for(run, "start")
    assert replay(run.pipeline, ["empty"]).replayed.total() == 2
    wait_until_read(run)

    run_for(run, "doctor")
    run_for(run, "audit", "--timeout", "4 min")
    outputs = run.pipeline.topics
    clean = {json.loads(message.value())["id"] for message in run.read(outputs.clean)}
    assert clean == {"new", *(f"{way} {name}" for way in ("near", "far") for name in ("fits", "long key", "no result"))}
    assert len(run.read(outputs.duplicates)) == 2
    # The aggregate job rejects the two keys whose results would not fit.
    assert rejects(run)["record_too_large", ""] == 2
