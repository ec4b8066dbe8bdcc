"""If Kafka deletes records, the audit accounts for those that were counted, and reports the others as lost."""

from __future__ import annotations

import time
from collections.abc import Callable

import pytest
from confluent_kafka import TopicPartition
from confluent_kafka.admin import AdminClient

from surecount.audit import Report, audit
from surecount.history.ledger import history
from surecount.kafka import clients
from surecount.kafka.reader import DeletedError, TopicReader
from surecount.waiting import wait_until
from tests.support.pipelines import PIPELINE, Running, life_of, results, send, wait_for_checkpoint


def delete_before(run: Running, topic: str, offset: int) -> None:
    """Delete the records before an offset in partition 0."""
    admin = AdminClient(clients.properties(run.pipeline.kafka))
    for deleted in admin.delete_records([TopicPartition(topic, 0, offset)]).values():
        deleted.result(timeout=10)


def audited(run: Running) -> Report:
    return audit(run.pipeline, history=history(run.pipeline, run.flink), timeout_s=60)


def test_the_audit_reports_only_uncounted_deleted_records_as_lost(make: Callable[..., Running]) -> None:
    # The source does not become idle, so the last window stays open.
    run = make(PIPELINE.replace('idle_after = "5 s"', 'idle_after = "1 h"'), partitions=1)
    source = run.pipeline.source.topics[0]
    now = time.time_ns() // 1_000_000
    first = now - now % 5_000 - 3_600_000
    for window in range(10):
        send(run, 10, first + window * 5_000)
    send(run, 1, first + 60_000)
    run.submit()
    wait_for_checkpoint(run, 101)
    wait_until(lambda: len(results(run)) == 10, 60, "the windows' results")

    delete_before(run, source, 45)
    report = audited(run)
    assert report.balanced, report.summary()
    (books,) = report.books
    assert (books.records_in, books.before_cut, books.results, books.open) == (56, 45, 100, 1)

    # A reader notices that its records are deleted. The audit then starts again with a new cut.
    with (
        pytest.raises(DeletedError),
        TopicReader(run.pipeline.kafka, {(source, 0): (0, 9)}, spread_ms=0, timeout_s=9) as r,
    ):
        while not r.done:
            r.poll()

    # Deleted results are no problem, either.
    last_result = run.read(run.pipeline.topics.results)[-1]
    delete_before(run, last_result.topic(), last_result.offset())
    report = audited(run)
    assert report.balanced, report.summary()

    # Input is deleted while the job is stopped.
    life_of(run).stop([run.job])
    send(run, 20, first + 60_000)
    delete_before(run, source, 110)
    report = audited(run)
    assert [(d.kind, d.where) for d in report.differences] == [("deleted_unread", f"{source}-0@101")]
    assert "offsets 101 to 109: deleted unread; up to 9 records are lost" in report.summary()

    # If the job is started anyway, the loss is only a note.
    life_of(run).start([run.job], accepted=["records_gone"])
    wait_for_checkpoint(run, 121)
    report = audited(run)
    assert report.balanced, report.summary()
    assert f"{source}-0@101: offsets 101 to 109 were deleted unread before run 2 began (accepted)" in report.notes
