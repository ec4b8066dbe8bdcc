"""Both audits with a journal on a real broker. The test writes what the job and the commands would."""

from __future__ import annotations

import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition

from surecount._util.waiting import WaitTimeoutError
from surecount.audit.count.state import Store
from surecount.audit.follow import entries
from surecount.audit.follow.follow import Follower, Progress
from surecount.audit.run import audit
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.settings import Topic
from surecount.cluster.kafka.topics import ids_of
from surecount.cluster.local.stack import Stack
from surecount.history.cuts.consistent_cut import find_cut
from surecount.history.cuts.stages import aggregate_stage
from surecount.history.journal.writing import append
from surecount.history.versions import Past
from surecount.model.config import Kafka
from tests.support.journaled_job import JournaledJob, use
from tests.support.topics_in_memory import dump

pytestmark = pytest.mark.release

WAIT_S = 120


class ProvenError(Exception):
    """Ends a continuous audit."""


def test_entries_are_proven_and_an_open_transaction_of_a_command_raises_no_alarm(
    broker: Stack, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    kafka, client = Kafka(bootstrap_servers=broker.bootstrap_servers), {"bootstrap.servers": broker.bootstrap_servers}
    names = ("in", "results", "corrections", "rejects")
    Admin(kafka).create([Topic(name, 1 + (name == "in"), 1, {"retention.ms": "-1"}) for name in names])
    job = JournaledJob(ingest=False, least=2)
    job.topic_id = ids_of(kafka, ["results"])["results"]
    job.send(use("a", 0, 10), use("missed", 0, 1), use("b", 1, 7, "bob"), use("c", 1, 8, "bob"))
    job.advance(3)
    job.change(least=0)
    job.advance(3)  # a new run has no watermark
    job.recount()
    job.void("c")
    interval = job.pipeline.checkpoint.model_copy(update={"interval": 300})
    pipeline = job.pipeline.model_copy(update={"kafka": kafka, "checkpoint": interval})
    history, producer, copied = {"aggregate": Past(job.versions)}, Producer(client), set()

    def checkpoint() -> None:
        for (topic, partition), log in job.topics.messages.items():
            for message in (one for one in log if id(one) not in copied):
                copied.add(id(message))
                producer.produce(topic, message.value(), message.key(), partition, timestamp=message.timestamp()[1])
        assert not producer.flush(WAIT_S)
        with closing(Consumer({**client, "group.id": pipeline.aggregate_job.group_id})) as group:
            read = [TopicPartition(*one, end) for one, (_, end) in job.cut().sources.items()]
            group.commit(offsets=read, asynchronous=False)

    checkpoint()
    assert {one.kind for one in audit(pipeline, history=history).differences} == {"adjustment_unexpected"}
    for entry in job.entries:
        append(pipeline, job.journal.before(entry.number), entry)
    proven = []

    def until_proven(progress: Progress) -> None:
        assert not progress.findings.count, progress
        proven.append(progress.to_dict())
        if progress.status.entries == 2:
            raise ProvenError

    monkeypatch.setattr(entries, "SETTLING_MS", 0)
    with closing(Store(tmp_path / "audit", "shop")) as store, pytest.raises(ProvenError):
        Follower(pipeline, store, past=lambda: history["aggregate"], on_progress=until_proven).run(pytest.fail)
    assert (proven[-1]["voided"], proven[-1]["adjustments"], proven[-1]["unproven_entries"]) == (1, 2, 0)

    # The open transaction hides a correction that the job has committed, while input keeps coming.
    command = Producer({**client, "transactional.id": "command", "transaction.timeout.ms": 600_000})
    command.init_transactions(WAIT_S)
    command.begin_transaction()
    adjustment = job.topics.messages["corrections", 0][-1]
    command.produce("corrections", adjustment.value(), adjustment.key())
    assert not command.flush(WAIT_S)
    job.send(use("late", 2, 4))
    checkpoint()
    is_done = threading.Event()

    def keep_sending() -> None:
        while not is_done.wait(0.05):
            producer.produce("in", dump(use("more", 9, 1)))

    with ThreadPoolExecutor() as threads:
        threads.submit(keep_sending)
        try:
            with pytest.raises(WaitTimeoutError, match="corrections-0 has an open transaction"):
                find_cut(aggregate_stage(pipeline), bounded=False, timeout_s=5)
            audited = threads.submit(audit, pipeline, history=history)
            command.abort_transaction(WAIT_S)
            report = audited.result(2 * WAIT_S)
            # The job's own open transaction delays no cut.
            command.begin_transaction()
            command.produce("corrections", job.topics.messages["corrections", 0][-1].value())
            assert not command.flush(WAIT_S)
            assert not find_cut(aggregate_stage(pipeline), bounded=False, timeout_s=WAIT_S).quiet
            command.abort_transaction(WAIT_S)
        finally:
            is_done.set()
    producer.flush(WAIT_S)
    assert report.verdict().splitlines() == [
        "books balance: 5 records in = 3 in results + 1 in corrections + 0 filtered + 1 voided + 0 rejected"
        " + 0 duplicates + 0 in open windows",
        "journal: 1 recount, 1 void, 2 adjustments",
    ]
