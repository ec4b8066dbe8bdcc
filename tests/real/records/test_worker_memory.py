"""A Python worker that reaches its memory limit does not end the TaskManager, and `status` names the limit."""

from __future__ import annotations

from collections.abc import Callable

import pytest
from confluent_kafka import Producer

from surecount._util.waiting import wait_until
from surecount.audit.run import audit
from surecount.cluster.kafka import clients
from surecount.operate.doctor import health
from tests.support.pipelines import PIPELINE, Running, wait_for_checkpoint

pytestmark = pytest.mark.release

DECODE = """
import json

kept = []

def decode(value):
    found = json.loads(value)
    taken = bytearray(found["megabytes"] << 20)
    if found["keep"]:
        kept.append(taken)
    return found
"""
LIMITED = PIPELINE.replace('topics = ["NAME.in"]', 'topics = ["NAME.in"]\ndecode = "NAME_memory:decode"').replace(
    "[[aggregate]]", '[performance]\nworker_memory = "512 MiB"\n\n[[aggregate]]'
)


def send(run: Running, megabytes: int, number: int, *, keep: bool = False) -> None:
    producer = Producer(clients.properties(run.pipeline.kafka))
    for at in range(number):
        record = f'{{"ts": {1_700_000_000_000 + at}, "customer": "c", "amount": 1, "megabytes": {megabytes}, '
        producer.produce(f"{run.pipeline.name}.in", f'{record}"keep": {str(keep).lower()}}}'.encode())
    assert producer.flush(60) == 0


def test_a_record_beyond_the_memory_limit_is_rejected_and_a_full_worker_is_reported(
    make: Callable[..., Running],
) -> None:
    run = make(LIMITED, partitions=1)
    (run.file.parent / f"{run.pipeline.name}_memory.py").write_text(DECODE)
    taskmanagers = {row["id"] for row in run.flink.get("/taskmanagers")["taskmanagers"]}
    job = run.submit()
    send(run, 1, 50)
    send(run, 2_000, 1)
    send(run, 1, 50)
    wait_for_checkpoint(run, 101)

    assert run.failures(job) == []
    [reject] = run.read(run.pipeline.topics.rejects)
    assert b"MemoryError" in dict(reject.headers())["surecount.detail"]
    report = audit(run.pipeline)
    assert report.balanced, report.summary()

    send(run, 20, 100, keep=True)

    def problems() -> list[str]:
        checked = health.of_jobs(run.flink, [run.job.name])
        return [problem for one in checked if one.id == job for problem in one.problems]

    named = "reached its memory limit of 512 MiB: raise performance.worker_memory"
    wait_until(lambda: any(named in problem for problem in problems()), 120, "status to name the memory limit")
    assert {row["id"] for row in run.flink.get("/taskmanagers")["taskmanagers"]} == taskmanagers
    assert len(run.read(run.pipeline.topics.rejects)) == 1, "a record was rejected"
