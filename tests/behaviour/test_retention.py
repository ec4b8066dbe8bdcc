"""If Kafka deletes records, the audit accounts for those that were counted, and reports the others as lost."""

from __future__ import annotations

import pytest

from surecount._util import clock
from surecount._util.waiting import wait_until
from surecount.audit.books.report import Report
from surecount.audit.run import audit
from surecount.cluster.kafka.reader import DeletedError, TopicReader
from surecount.history.ledger import history
from tests.simulation.pipelines import Simulated
from tests.support.pipelines import PIPELINE, life_of, results, wait_for_checkpoint


def send(run: Simulated, number: int, at_ms: int) -> None:
    for _ in range(number):
        run.produce(run.pipeline.first_topic, b'{"ts":%d,"customer":"ada","amount":1}' % at_ms)


def audited(run: Simulated) -> Report:
    return audit(run.pipeline, history=history(run.pipeline, run.flink), timeout_s=60)


def test_the_audit_reports_only_uncounted_deleted_records_as_lost(simulate):
    # The source does not become idle, so the last window stays open.
    run = simulate(PIPELINE.replace('idle_after = "5 s"', 'idle_after = "1 h"'))
    source = run.pipeline.source.topics[0]
    now = clock.now_ms()
    first = now - now % 5_000 - 3_600_000
    for window in range(10):
        send(run, 10, first + window * 5_000)
    send(run, 1, first + 60_000)
    run.submit()
    wait_for_checkpoint(run, 101)
    wait_until(lambda: len(results(run)) == 10, 60, "the windows' results")

    run.delete_before(source, 45)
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
    run.delete_before(last_result.topic(), last_result.offset())
    report = audited(run)
    assert report.balanced, report.summary()

    # Input is deleted while the job is stopped.
    life_of(run).stop([run.job])
    send(run, 20, first + 60_000)
    run.delete_before(source, 110)
    report = audited(run)
    assert [(d.kind, d.where) for d in report.differences] == [("deleted_unread", f"{source}-0@101")]
    assert "offsets 101 to 109: deleted unread; up to 9 records are lost" in report.summary()

    # If the job is started anyway, the loss is only a note.
    life_of(run).start([run.job], accepted=["records_gone"])
    wait_for_checkpoint(run, 121)
    report = audited(run)
    assert report.balanced, report.summary()
    assert f"{source}-0@101: offsets 101 to 109 were deleted unread before run 2 began (accepted)" in report.notes
