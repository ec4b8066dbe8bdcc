"""After a restart, a job commits the transactions of its snapshot again. They are open, committed or aborted."""

from __future__ import annotations

import shutil
from collections.abc import Callable

import pytest
from confluent_kafka import Producer

from surecount._util.waiting import wait_until
from surecount.audit.run import audit
from surecount.cluster.flink import metrics
from surecount.cluster.flink.transactions import transactions
from surecount.cluster.kafka import clients, topics
from tests.support.pipelines import Running, changed, life_of, read_committed, take_checkpoint, wait_for_checkpoint

pytestmark = pytest.mark.release

# Checkpoints are only triggered by the test. Brokers abort transactions that exceed their timeout.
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
transaction_timeout = "15 min"
"""
BAD = 5


def send_rejects(run: Running) -> None:
    producer = Producer(clients.properties(run.pipeline.kafka))
    for _ in range(BAD):
        producer.produce(f"{run.pipeline.name}.in", b"no JSON", partition=0)
    producer.flush()


def write_rejects(run: Running, job: str) -> None:
    """Send bad records, and wait until the job has written their rejects into an open transaction."""

    def written() -> int:
        return sum(high for _, high in topics.offsets(run.pipeline.kafka, [run.pipeline.topics.rejects]).values())

    take_checkpoint(run, job)
    before = written()
    send_rejects(run)
    wait_until(lambda: written() >= before + BAD, 60, "rejects")


def test_a_restart_tells_committed_transactions_from_aborted_ones(make: Callable[..., Running]) -> None:
    run = make(PIPELINE, partitions=1)
    job = check_open_transaction_is_committed(run, life_of(run).start([run.job])[run.job])
    write_rejects(run, job)
    take_checkpoint(run, job)
    wait_until(lambda: len(run.read(run.pipeline.topics.rejects)) == 2 * BAD, 60, "the commit")
    # Like a checkpoint that fails: the sink has begun another transaction, and the older snapshot is restored.
    shutil.rmtree(life_of(run).savepoint([run.job])[run.job].removeprefix("file://"))
    run.flink.cancel(job)
    wait_until(lambda: run.flink.state(job) == "CANCELED", 60, "the job to end")

    run = changed(run, run.file.read_text().replace("15 min", "10 s"))
    job = life_of(run).start([run.job])[run.job]
    check_repeated_commit_is_no_failure(run, job)
    check_aborted_transactions_are_copied(run, job)


def check_open_transaction_is_committed(run: Running, job: str) -> str:
    """Flink commits nothing after a savepoint, as if the job had died before the commit. Returns the next job."""
    life, rejects = life_of(run), run.pipeline.topics.rejects
    write_rejects(run, job)
    life.savepoint([run.job])
    run.flink.cancel(job)
    wait_until(lambda: run.flink.state(job) == "CANCELED", 60, "the job to end")
    assert read_committed(run.pipeline, rejects, settle_s=0) == [], "records are visible before their commit"

    job = life.start([run.job])[run.job]
    wait_until(lambda: len(run.read(rejects)) == BAD, 60, "the commit of the restored transaction")
    return job


def check_repeated_commit_is_no_failure(run: Running, job: str) -> None:
    def committed_before() -> float:
        metrics.refresh(run.flink)
        vertices = run.flink.vertices(job)
        found = [run.flink.metric(job, vertex["id"], "alreadyCommittedCommittables") for vertex in vertices]
        return sum(value for of_vertex in found for _, value in of_vertex)

    wait_until(lambda: committed_before() == 1, 60, "the repeated commit", seen=lambda: run.failures(job))
    assert run.failures(job) == []


def check_aborted_transactions_are_copied(run: Running, job: str) -> None:
    life = life_of(run)
    write_rejects(run, job)
    life.savepoint([run.job])
    run.flink.cancel(job)
    wait_until(lambda: run.flink.state(job) == "CANCELED", 60, "the job to end")
    newest = life.snapshots(run.job).newest
    assert [*newest.offsets.values()] == [3 * BAD]
    ids = {transactional_id for transactional_id, _, _ in newest.committables}
    assert ids

    def states() -> set[str]:
        prefix = run.job.transactional_id_prefix()
        found = transactions(run.pipeline.kafka, run.stack.flink_env(), [prefix])
        return {transaction.state for transaction in found if transaction.id in ids}

    # Waits until the brokers have aborted the transactions.
    assert len(read_committed(run.pipeline, run.pipeline.topics.rejects, settle_s=90)) == 2 * BAD
    wait_until(lambda: states() == {"CompleteAbort"}, 30, "the transactions to be aborted", seen=states)

    # Its next transaction must outlast the start of the job.
    run = changed(run, run.file.read_text().replace("10 s", "15 min"))
    job = life_of(run).start([run.job])[run.job]
    # The source commits its offsets after a checkpoint. After the savepoint of `stop`, it may end before the commit.
    take_checkpoint(run, job)
    wait_for_checkpoint(run, 3 * BAD)
    life_of(run).stop([run.job])
    assert len(run.read(run.pipeline.topics.rejects)) == 3 * BAD
    assert audit(run.pipeline).balanced
