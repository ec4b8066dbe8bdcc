"""After a restart, a job commits the transactions of its snapshot again. Some are committed, others are aborted."""

from __future__ import annotations

from collections.abc import Callable

import pytest
from confluent_kafka import Producer

from surecount.audit import audit
from surecount.errors import SurecountError
from surecount.flink import metrics
from surecount.flink.transactions import transactions
from surecount.kafka import clients, topics
from surecount.ops.life import Life
from surecount.waiting import wait_until
from tests.support.pipelines import Running, read_committed, take_checkpoint, wait_for_checkpoint

# Checkpoints are only triggered by the test. Every 10 s, brokers abort transactions that exceed their timeout.
PIPELINE = """
[source]
topics = ["NAME.in"]
event_time = { field = "ts", unit = "ms" }

[[aggregate]]
name = "a"
key = ["who"]
window = "1 min"

[checkpoint]
interval = "1 h"

[sink]
transaction_timeout = "10 s"
"""
BAD = 5


def send_rejects(run: Running) -> None:
    producer = Producer(clients.properties(run.pipeline.kafka))
    for _ in range(BAD):
        producer.produce(f"{run.pipeline.name}.in", b"no JSON", partition=0)
    producer.flush()


def failed_commits(run: Running, job: str) -> dict[str, int]:
    metrics.refresh(run.flink)
    return metrics.failed_commits(run.flink, job, [vertex["id"] for vertex in run.flink.vertices(job)])


def test_transactions_that_were_committed_before_a_restart_are_no_failed_commits(make: Callable[..., Running]) -> None:
    run = make(PIPELINE.replace("10 s", "15 min"), partitions=1)
    life = Life(run.pipeline, run.file, run.flink, run.stack.flink_env())
    job = life.start([run.job])[run.job]
    take_checkpoint(run, job)
    send_rejects(run)
    rejects = run.pipeline.topics.rejects
    wait_until(lambda: sum(high for _, high in topics.offsets(run.pipeline.kafka, [rejects]).values()), 60, "rejects")
    take_checkpoint(run, job)
    wait_until(lambda: len(run.read(rejects)) == BAD, 60, "the commit")
    run.flink.cancel(job)
    wait_until(lambda: run.flink.state(job) == "CANCELED", 60, "the job to end")
    job = life.start([run.job])[run.job]

    def committed_before() -> float:
        metrics.refresh(run.flink)
        vertices = run.flink.vertices(job)
        found = [run.flink.metric(job, vertex["id"], "alreadyCommittedCommittables") for vertex in vertices]
        return sum(value for of_vertex in found for _, value in of_vertex)

    wait_until(lambda: committed_before() == 1, 60, "the repeated commit", seen=lambda: failed_commits(run, job))
    assert failed_commits(run, job) == {"results": 0, "corrections": 0, "rejects": 0}


def test_a_snapshot_whose_transactions_were_aborted_is_refused(make: Callable[..., Running]) -> None:
    run = make(PIPELINE, partitions=1)
    life = Life(run.pipeline, run.file, run.flink, run.stack.flink_env())
    job = life.start([run.job])[run.job]
    take_checkpoint(run, job)
    send_rejects(run)

    def read() -> int:
        return max(life.snapshots(run.job).newest.offsets.values(), default=0)

    wait_until(lambda: life.savepoint([run.job]) and read() == BAD, 60, "a savepoint after the last record", seen=read)
    run.flink.cancel(job)
    wait_until(lambda: run.flink.state(job) == "CANCELED", 60, "the job to end")
    newest = life.snapshots(run.job).newest
    assert newest is not None
    ids = {transactional_id for transactional_id, _, _ in newest.committables}
    assert ids

    def states() -> set[str]:
        prefix = run.job.transactional_id_prefix()
        found = transactions(run.pipeline.kafka, run.stack.flink_env(), [prefix])
        return {transaction.state for transaction in found if transaction.id in ids}

    # Waits until the brokers have aborted the transactions.
    assert read_committed(run.pipeline, run.pipeline.topics.rejects, settle_s=90) == []
    wait_until(lambda: states() == {"CompleteAbort"}, 30, "the transactions to be aborted", seen=states)
    with pytest.raises(SurecountError, match=r"transactions that exceeded sink\.transaction_timeout"):
        life.start([run.job])

    # If accepted, the job starts, and the records of those transactions are lost.
    job = life.start([run.job], accepted=["transactions_gone"])[run.job]
    assert life.ledger(run.job).runs()[-1].accepted == ("transactions_gone",)
    wait_until(lambda: failed_commits(run, job).get("rejects"), 60, "the failed commit")
    # The source commits its offsets after a checkpoint. After the savepoint of `stop`, it may end before the commit.
    take_checkpoint(run, job)
    wait_for_checkpoint(run, BAD)
    life.stop([run.job])
    assert run.read(run.pipeline.topics.rejects) == []
    report = audit(run.pipeline)
    assert [difference.kind for difference in report.differences] == ["reject_missing"] * BAD
