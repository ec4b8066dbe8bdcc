"""Topics that are recreated or overtaken by retention under a running job: it fails, and `start` names the gap."""

from __future__ import annotations

import time
from collections.abc import Callable

import pytest
from confluent_kafka import TopicPartition
from confluent_kafka.admin import AdminClient

from surecount._util.waiting import wait_until
from surecount.audit.run import audit
from surecount.cluster.kafka import clients
from surecount.errors import SurecountError
from surecount.history.ledger import history
from surecount.operate.doctor import health, topic_ids
from tests.support.faults import frozen
from tests.support.pipelines import PIPELINE, Running, changed, life_of, recreate, send, wait_for_checkpoint

pytestmark = pytest.mark.release


def cancel_after_failure(run: Running, job: str, cause: str) -> None:
    """Wait until a job has failed with this cause, and end its restarts."""
    flink = run.flink
    wait_until(lambda: cause in flink.cause(job), 60, "the job to fail", seen=lambda: flink.cause(job))
    flink.cancel(job)
    wait_until(lambda: flink.state(job) == "CANCELED", 60, "the job to end")


def test_a_running_job_skips_no_records(make: Callable[..., Running]) -> None:
    # No window closes, so the job writes nothing to the recreated output topic.
    run = make(PIPELINE.replace('idle_after = "5 s"', 'idle_after = "10 min"'), partitions=1)
    prompt_fetches = '[kafka]\nproperties = { "fetch.min.bytes" = "1" }'
    run = changed(run, run.file.read_text().replace("[kafka]", prompt_fetches))
    output, source = run.pipeline.topics.corrections, run.pipeline.source.topics[0]
    at_ms = time.time_ns() // 1_000_000 // 5_000 * 5_000
    send(run, 100, at_ms)
    job = life_of(run).start([run.job])[run.job]
    wait_for_checkpoint(run, 100)

    def problems() -> list[str]:
        seen = next(seen for seen in health.of_jobs(run.flink, [run.job.name]) if seen.id == job)
        return [problem for problem in seen.problems if "recreated" in problem]

    def differences(number: int) -> list[tuple[str, str]]:
        report = audit(run.pipeline, history=history(run.pipeline, run.flink), timeout_s=60)
        return [(difference.kind, difference.where) for difference in report.differences[:number]]

    def check_reported(*recreated: str) -> None:
        found = problems()
        assert len(found) == len(recreated)
        for topic, problem in zip(recreated, found, strict=True):
            assert f"{topic} was deleted and recreated while the job" in problem
        (ledger_entry,) = life_of(run).ledger(run.job).runs()
        findings = topic_ids.check_job("aggregate", ledger_entry, topic_ids.current_ids(run.pipeline, run.job))
        assert [finding.state for finding in findings] == ["fail"] * len(recreated)
        assert differences(len(recreated)) == [("topic_made_anew", topic) for topic in recreated]

    assert problems() == [] and differences(1) == []
    recreate(run, output)
    check_reported(output)
    # The job sees the new topic only when that has grown beyond the job's offset.
    with frozen(run.stack.processes()["taskmanager-1"]):
        recreate(run, source)
        send(run, 300, at_ms)
    wait_until(lambda: run.flink.state(job) == "FAILED", 60, "the job to end", seen=lambda: run.flink.cause(job))
    assert "was deleted and recreated" in run.flink.cause(job)
    assert source in run.flink.cause(job)

    with pytest.raises(SurecountError, match="its records before offset 100 of partition 0 would be skipped"):
        life_of(run).start([run.job])
    # If accepted, the job continues at that offset. The new topic's first 100 records stay lost.
    job = life_of(run).start([run.job], accepted=["topic_made_anew"])[run.job]
    wait_for_checkpoint(run, 300)

    # Retention overtakes the running job. A fetch that is under way gets the first of these records only.
    with frozen(run.stack.processes()["taskmanager-1"]):
        send(run, 1, at_ms)
        send(run, 699, at_ms)
        admin = AdminClient(clients.properties(run.pipeline.kafka))
        for deleted in admin.delete_records([TopicPartition(source, 0, 990)]).values():
            deleted.result(timeout=10)
    cancel_after_failure(run, job, "out of range")
    with pytest.raises(SurecountError, match=r"offsets 30[01] to 989 are deleted"):
        life_of(run).start([run.job])
