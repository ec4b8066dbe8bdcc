"""Idle, stopped and crashed jobs continue after the broker has forgotten their transactions and offsets."""

from __future__ import annotations

import json
import time
from collections.abc import Callable, Iterator

import pytest
from confluent_kafka import Producer, TopicPartition
from confluent_kafka.admin import AdminClient

from surecount._util.waiting import wait_until
from surecount.cluster.flink import metrics
from surecount.cluster.flink.transactions import ask, transactions
from surecount.cluster.kafka import clients, consumer_groups, topics
from surecount.cluster.local.stack import Stack
from surecount.errors import SurecountError
from tests.support.by_hand import flink_run, refusal
from tests.support.pipelines import Running, changed, life_of, read_committed, running_stack, send, take_checkpoint
from tests.support.transactions import TRANSACTION_RECORDS, write_transaction

pytestmark = pytest.mark.release

# Checkpoints are only triggered by the test.
PIPELINE = """
[source]
topics = ["NAME.in"]
event_time = { field = "ts", unit = "ms" }
out_of_orderness = "1 s"
idle_after = "1 h"

[[aggregate]]
name = "a"
key = ["customer"]
window = "1 min"

[checkpoint]
interval = "1 h"

[sink]
transaction_timeout = "15 min"
"""
FORGETFUL = {
    # An id must outlast the start of a task, which takes it before its Python worker runs.
    "transactional.id.expiration.ms": "12000",
    "transaction.remove.expired.transaction.cleanup.interval.ms": "500",
    "transaction.abort.timed.out.transaction.cleanup.interval.ms": "500",
    "producer.id.expiration.ms": "2000",
    "producer.id.expiration.check.interval.ms": "500",
}
EVENTS = 5
FIRST_MS = (time.time_ns() // 60_000_000_000 - 30) * 60_000
PATIENCE_S = 120


@pytest.fixture(scope="module")
def stack(tmp_path_factory: pytest.TempPathFactory, request: pytest.FixtureRequest) -> Iterator[Stack]:
    running = Stack(tmp_path_factory.mktemp("forgetting"), is_owned=True)
    with running_stack(running, request, slots=2, kafka_settings=FORGETFUL):
        yield running


def end_of(run: Running, topic: str) -> int:
    return sum(high for _, high in topics.offsets(run.pipeline.kafka, [topic]).values())


def write(run: Running, topic: str, produce: Callable[[], None]) -> None:
    """Send records, and wait until the job has written to a topic."""
    before = end_of(run, topic)
    produce()
    wait_until(lambda: end_of(run, topic) > before, PATIENCE_S, f"a record in {topic}")


def close_window(run: Running, minute: int) -> None:
    """Send the events of the next minute, and wait until this minute's result is in an open transaction."""
    # The job then expects the next window to close soon, so its batches do not wait for as long as an id lasts.
    write(run, run.pipeline.topics.results, lambda: send(run, EVENTS, FIRST_MS + (minute + 1) * 60_000 + 59_900))


def reject(run: Running) -> None:
    with Producer(clients.properties(run.pipeline.kafka)) as producer:
        producer.produce(f"{run.pipeline.name}.in", b"no JSON", partition=0)


def counts(run: Running, topic: str) -> list[int]:
    return [json.loads(message.value())["count"] for message in run.read(topic)]


def admin_of(run: Running) -> AdminClient:
    return AdminClient(clients.properties(run.pipeline.kafka))


def forget(run: Running, prefix: str) -> None:
    """Wait until the broker has forgotten all transactional ids with a prefix."""

    def known() -> list[str]:
        found = transactions(run.pipeline.kafka, run.stack.flink_env(), [prefix])
        return [transaction.id for transaction in found if transaction.id.startswith(prefix)]

    wait_until(lambda: not known(), PATIENCE_S, "the ids to expire", poll_s=4, seen=known)


def forget_offsets(run: Running) -> None:
    """Brokers keep offsets for at least a minute. Their expiry removes the group, as this does."""
    admin = admin_of(run)
    admin.delete_consumer_groups([run.job.group_id])[run.job.group_id].result(30)


def delete_records(run: Running, topic: str, before: int) -> None:
    admin = admin_of(run)
    for deleted in admin.delete_records([TopicPartition(topic, 0, before)]).values():
        deleted.result(30)


def wait_for_commits(run: Running, job: str, *, skipped: int) -> None:
    """Wait until the job runs, and has settled so many restored transactions."""

    def counted() -> float:
        metrics.refresh(run.flink)
        vertices = [vertex["id"] for vertex in run.flink.vertices(job)]
        return sum(value for at in vertices for _, value in run.flink.metric(job, at, "alreadyCommittedCommittables"))

    def has_settled() -> bool:
        is_running = all(vertex["status"] == "RUNNING" for vertex in run.flink.vertices(job))
        return is_running and counted() == skipped

    wait_until(has_settled, PATIENCE_S, "the restored commits", poll_s=1, seen=lambda: (counted(), run.failures(job)))


def cancel(run: Running, job: str) -> None:
    run.flink.cancel(job)
    wait_until(lambda: run.flink.state(job) == "CANCELED", PATIENCE_S, "the job to end")


def test_a_job_continues_whatever_the_broker_forgets(make: Callable[..., Running]) -> None:
    run = make(PIPELINE, partitions=1)
    job = life_of(run).start([run.job])[run.job]
    check_idle_job(run, job)
    run, job = check_stopped_job(run, job)
    check_crashed_job(run, job)
    check_recovered_job(run)


def check_idle_job(run: Running, job: str) -> None:
    """Its next record finds the id expired. Flink restarts it from a checkpoint whose transaction is forgotten, too."""
    take_checkpoint(run, job)
    send(run, EVENTS, FIRST_MS)
    close_window(run, 0)
    take_checkpoint(run, job)
    forget(run, run.job.transactional_id_prefix())
    close_window(run, 1)
    wait_for_commits(run, job, skipped=1)
    take_checkpoint(run, job)
    assert counts(run, run.pipeline.topics.results) == [EVENTS] * 2


def check_stopped_job(run: Running, job: str) -> tuple[Running, str]:
    """The topic settles the transaction of its result. Of that of its reject, no trace is left."""
    write(run, run.pipeline.topics.rejects, lambda: reject(run))
    close_window(run, 2)
    savepoint = life_of(run).stop([run.job])[run.job]
    forget(run, run.job.transactional_id_prefix())
    forget_offsets(run)
    delete_records(run, run.pipeline.topics.rejects, end_of(run, run.pipeline.topics.rejects))

    cause = refusal(run, flink_run(run, savepoint, {}))
    assert f"not found in {run.pipeline.topics.rejects}" in cause
    cure = cause.partition("SURECOUNT_TRANSACTIONS=")[2].split()[0]
    job = flink_run(run, savepoint, {"SURECOUNT_TRANSACTIONS": cure})
    wait_for_commits(run, job, skipped=2)
    cancel(run, job)

    run = changed(run, run.file.read_text().replace("15 min", "10 s"))
    job = life_of(run).start([run.job])[run.job]
    wait_for_commits(run, job, skipped=2)
    assert counts(run, run.pipeline.topics.results) == [EVENTS] * 3
    return run, job


def crash(run: Running, job: str, minute: int) -> str:
    """End the job between a snapshot and its commit. The transaction times out, and is forgotten."""
    take_checkpoint(run, job)
    close_window(run, minute)
    savepoint = life_of(run).savepoint([run.job])[run.job]  # Flink commits nothing after a savepoint
    cancel(run, job)
    forget(run, run.job.transactional_id_prefix())
    return savepoint


def check_crashed_job(run: Running, job: str) -> None:
    """Its result is written again, unless Kafka has deleted it."""
    topic = run.pipeline.topics.results
    crash(run, job, 3)
    job = life_of(run).start([run.job])[run.job]
    wait_until(lambda: counts(run, topic) == [EVENTS] * 4, PATIENCE_S, "the copy", seen=lambda: counts(run, topic))

    # The marker of the abort stays, and the record before it goes.
    savepoint = crash(run, job, 4)
    delete_records(run, topic, end_of(run, topic) - 1)
    assert topic in refusal(run, flink_run(run, savepoint, {}))
    with pytest.raises(SurecountError, match="--accept transactions_gone"):
        life_of(run).start([run.job])
    run = changed(run, run.file.read_text().replace("10 s", "15 min"))
    job = life_of(run).start([run.job], accepted=["transactions_gone"])[run.job]
    take_checkpoint(run, job)
    close_window(run, 5)
    take_checkpoint(run, job)
    assert counts(run, topic) == [EVENTS]
    cancel(run, job)


def check_recovered_job(run: Running) -> None:
    """After a recovery, a job starts at its group's offsets. It keeps them, also if it reads no record."""
    source = f"{run.pipeline.name}.in"
    offsets = {(source, 0): end_of(run, source)}
    consumer_groups.commit(run.pipeline.kafka, run.job.group_id, offsets)
    job = flink_run(run, None, {}, recovery_number=1)
    wait_for_commits(run, job, skipped=0)
    take_checkpoint(run, job)
    forget_offsets(run)
    take_checkpoint(run, job)

    def committed() -> object:
        return consumer_groups.committed(run.pipeline.kafka, run.job.group_id, offsets)

    wait_until(lambda: committed() == offsets, PATIENCE_S, "the offsets of the checkpoint", seen=committed)


def test_a_topic_settles_transactions_of_version_1_far_from_its_end(make: Callable[..., Running]) -> None:
    """librdkafka ends a transaction without raising its epoch. Each new producer takes the id's next epoch."""
    run = make(PIPELINE, partitions=3)
    kafka, topic, name = run.pipeline.kafka, f"{run.pipeline.name}.in", f"{run.pipeline.name}.pooled"
    committed, aborted, fenced, last = (
        write_transaction(kafka, name, topic, end) for end in ("commit", "abort", None, "commit")
    )
    assert len(read_committed(run.pipeline, topic)) == 2 * TRANSACTION_RECORDS

    # An id that Kafka does not know stands for a forgotten one.
    expected = {
        (name, *committed): "COMMITTED",
        ("forgotten", *aborted): "ABORTED",
        ("forgotten", *fenced): "ABORTED",
        ("forgotten", *last): "COMMITTED",
        ("forgotten", last[0] + 1, 0): "UNKNOWN",
    }
    assert ask(kafka, run.stack.flink_env(), written=dict.fromkeys(expected, topic)).outcomes == expected
