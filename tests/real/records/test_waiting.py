"""An outage is not a bad record: a job waits for its registry, or for a function that raises Retry."""

from __future__ import annotations

import time
from collections.abc import Callable

import pytest
from confluent_kafka import Producer

from surecount._util.waiting import wait_until
from surecount.cluster.kafka import clients, topics
from surecount.operate.doctor import health
from tests.support.order_schemas import varint
from tests.support.pipelines import PIPELINE, Running, read_committed, results, wait_for_checkpoint
from tests.support.small_registry import framed, small_registry

pytestmark = pytest.mark.release

SCHEMA = 'syntax = "proto3"; message Sale { int64 ts = 1; string customer = 2; int64 amount = 3; }'
PATIENCE_S = 180


def produce(run: Running, partition: int, *values: bytes) -> None:
    with Producer(clients.properties(run.pipeline.kafka)) as producer:
        for value in values:
            producer.produce(f"{run.pipeline.name}.in", value, partition=partition)
        producer.flush()


def sale(schema_id: int, ms: int) -> bytes:
    return framed(schema_id, b"\0\x08" + varint(ms) + b"\x12\x03ada\x18\x05")


def wait_for_problem(run: Running, job_id: str, text: str) -> None:
    def problems() -> str:
        return "\n".join(next(job.problems for job in health.of_jobs(run.flink, [run.job.name]) if job.id == job_id))

    wait_until(lambda: text in problems(), PATIENCE_S, f"status to say {text!r}", poll_s=3, seen=problems)


def failed_checkpoints(run: Running, job_id: str) -> int:
    return int(run.flink.checkpoints(job_id)["counts"]["failed"])


def test_a_job_waits_for_its_registry_past_checkpoint_timeouts_and_can_be_cancelled(make: Callable[..., Running]):
    start = (time.time_ns() // 10**6 - 3_600_000) // 600_000 * 600_000
    with small_registry() as registry:
        for schema_id in (1, 2, 3):
            registry.add(schema_id, "PROTOBUF", SCHEMA)
        settings = f'format = "protobuf"\nregistry = {{ url = "{registry.url}" }}\n\n[[aggregate]]'
        text = PIPELINE.replace("[[aggregate]]", settings).replace('window = "5 s"', 'window = "10 min"')
        run = make(text + 'timeout = "5 s"\n')
        for partition in (0, 1):
            produce(run, partition, sale(1, start))
        job_id = run.submit(parallelism=2)
        wait_for_checkpoint(run, 1)

        registry.fault, failed = (404, b"<html>a proxy's page</html>"), failed_checkpoints(run, job_id)
        produce(run, 0, sale(2, start + 1), sale(1, start + 700_000))
        subject = f"?subject={run.pipeline.first_topic}-value"
        wait_until(lambda: f"/schemas/ids/2{subject}" in registry.asked, PATIENCE_S, "the job to ask for the new id")
        produce(run, 1, sale(1, start + 700_000))  # it would close the window if partition 0 counted as idle
        wait_for_problem(run, job_id, "does not answer like a registry: HTTP 404")
        # Flink's own limit is 3.
        wait_until(lambda: failed_checkpoints(run, job_id) > failed + 4, PATIENCE_S, "checkpoints to expire", poll_s=1)
        registry.fault = None

        [result] = wait_until(lambda: results(run), PATIENCE_S, "the first window", poll_s=1)
        assert (result["count"], result["sum"]) == (3, {"amount": 15})
        assert run.read(run.pipeline.topics.rejects) == run.read(run.pipeline.topics.corrections) == []
        assert run.failures(job_id) == []

        registry.fault, managers = (503, b""), run.flink.get("/taskmanagers")["taskmanagers"]
        produce(run, 0, sale(3, start + 700_001))
        wait_until(lambda: f"/schemas/ids/3{subject}" in registry.asked, PATIENCE_S, "the job to ask for the third id")
        run.flink.cancel(job_id)
        # After 180 s, Flink would end the TaskManager.
        wait_until(lambda: run.flink.state(job_id) == "CANCELED", 150, "the job to be cancelled")
        assert [one["id"] for one in run.flink.get("/taskmanagers")["taskmanagers"]] == [one["id"] for one in managers]


LOOKUP = """
from pathlib import Path
from surecount import Retry

def decode(value):
    if value == b"lookup" and Path(DOWN).exists():
        raise Retry("the database is down")
    return {"customer": "ada", "amount": 1, "ts": 1_700_000_000_000} if value != b"bad" else None
"""


def test_a_wait_longer_than_the_transaction_timeout_loses_nothing(make: Callable[..., Running], tmp_path) -> None:
    """One subtask waits, and the other has written a reject, whose transaction the broker aborts meanwhile."""
    text = PIPELINE.replace("[[aggregate]]", 'decode = "NAME_lookup:decode"\n\n[[aggregate]]')
    run = make(text + 'timeout = "6 s"\n[sink]\ntransaction_timeout = "20 s"\n')
    (down := tmp_path / "down").touch()
    (tmp_path / f"{run.pipeline.name}_lookup.py").write_text(LOOKUP.replace("DOWN", repr(str(down))))
    job_id = run.submit(parallelism=2)
    produce(run, 0, b"lookup")
    wait_for_problem(run, job_id, "your function raised Retry: the database is down")
    produce(run, 1, b"bad")
    rejects_topic = [run.pipeline.topics.rejects]

    def is_aborted() -> bool:
        """The reject, and the marker after it."""
        return sum(end for _, end in topics.offsets(run.pipeline.kafka, rejects_topic).values()) >= 2

    wait_until(is_aborted, PATIENCE_S, "the broker to abort the reject", poll_s=1)
    assert read_committed(run.pipeline, run.pipeline.topics.rejects, settle_s=0) == []
    down.unlink()

    wait_for_checkpoint(run, 1)
    rejects = wait_until(lambda: run.read(run.pipeline.topics.rejects), PATIENCE_S, "the reject", poll_s=1)
    assert [message.value() for message in rejects] == [b"bad"]
    assert [result["count"] for result in wait_until(lambda: results(run), PATIENCE_S, "the result", poll_s=1)] == [1]
