"""`surecount doctor` and `surecount status` on real pipelines: healthy ones, and ones with problems."""

from __future__ import annotations

import json
import os
import re
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from typing import Any
from uuid import uuid4

import pytest
from confluent_kafka import Producer

from surecount._util.waiting import wait_until
from surecount.cli.step_log import LINE
from surecount.cluster.flink import metrics
from surecount.cluster.flink.transactions import Transaction, transactions
from surecount.cluster.kafka import clients, topics
from surecount.cluster.local.layout import FLINK_JARS, flink_home
from surecount.feed.generator.generate import Options, generate
from surecount.operate.doctor import health
from surecount.operate.lifecycle.life import Life
from tests.support.pipelines import PIPELINE, Running, alter, repeated, take_checkpoint

pytestmark = pytest.mark.release


def command(run: Running, *arguments: str, expect: int) -> str:
    """Run a command on the pipeline's stack, check its exit code, and return its output."""
    directory = ("--dir", str(run.stack.directory))
    done = subprocess.run(
        [sys.executable, "-m", "surecount.cli.main", *arguments, *directory],
        capture_output=True, text=True, check=False,
        env={**os.environ, "COLUMNS": "200"},
    )  # fmt: skip
    assert done.returncode == expect, f"{arguments}: exit {done.returncode}\n{done.stdout}\n{done.stderr}"
    return done.stdout + LINE.sub("", done.stderr)


def doctor(run: Running, *, expect: int) -> dict[str, Any]:
    """Run `surecount doctor`, and return its rows by check."""
    return {row["id"]: row for row in json.loads(command(run, "doctor", str(run.file), "--json", expect=expect))}


def findings_of(row: dict[str, Any]) -> str:
    """Return the text of all findings of a check."""
    return "\n".join(finding["seen"] for finding in row["findings"])


def start(run: Running) -> str:
    """Start the aggregate job, and return its id."""
    return Life(run.pipeline, run.file, run.flink, run.stack.flink_env()).start([run.job])[run.job]


def completed(run: Running, job: str) -> int:
    """Return the number of completed checkpoints."""
    return int(run.flink.checkpoints(job)["counts"]["completed"])


def test_doctor_reports_open_transactions_and_wrong_topic_settings(make: Callable[..., Running]) -> None:
    run = make(PIPELINE)
    source = f"{run.pipeline.name}.in"
    refused = run.file.with_name("refused.toml")
    refused.write_text(run.file.read_text() + '\n[sink]\ntransaction_timeout = "1 h"\n')
    output = command(run, "submit", str(refused), expect=1)
    assert "transaction_max_timeout: sink.transaction_timeout is 1 h, and broker 1 allows 15 min" in output
    assert "lower sink.transaction_timeout" in output

    job = start(run)
    generate(run.pipeline, Options(events=2_000, keys=10, disorder_ms=500))
    settings = {"transactional.id": "till-1", "transaction.timeout.ms": 600_000}
    producer = Producer({**clients.properties(run.pipeline.kafka), **settings})
    producer.init_transactions(30)
    producer.begin_transaction()
    for _ in range(3):
        producer.produce(source, b"{}", partition=1)
    producer.flush(30)
    wait_until(lambda: completed(run, job) >= 2, 60, "two checkpoints")

    def all_known() -> dict[str, Any] | None:
        # Workers report their versions after their first records. Flink serves them some seconds later.
        rows = doctor(run, expect=0)
        return rows if all(row["state"] != "unknown" for row in rows.values()) else None

    rows = wait_until(all_known, 60, "a result of every check")
    assert {row["state"] for row in rows.values()} <= {"ok", "warn"}, rows
    assert {id for id, row in rows.items() if row["state"] == "warn"} <= {"last_stable_offset", "open_transactions"}
    blocked = findings_of(rows["last_stable_offset"])
    assert f"{source}: 3 records in 1 partition wait for till-1 (open for " in blocked
    assert f"till: 1 open on {source}, the oldest is till-1 (open for " in findings_of(rows["open_transactions"])
    assert " of 10 min, producer " in blocked
    assert "its workers have python" in findings_of(rows["worker_versions"])
    (zstd,), (log4j,) = FLINK_JARS.glob("zstd-jni-*"), flink_home().glob("lib/log4j-core-*")
    for server in ("the JobManager", "TaskManager taskmanager-1"):
        assert re.search(rf"{server} has .*{zstd.name}", findings_of(rows["jars"]))
        assert re.search(rf"log4j is {log4j.name} here and at .*{server}", findings_of(rows["logging_versions"]))
    assert all(not seen.problems for seen in health.of_jobs(run.flink, [run.job.name]) if seen.id == job)

    producer.abort_transaction(30)

    results = run.pipeline.topics.results
    alter(run.pipeline.kafka, results, "message.timestamp.type", "CreateTime")
    rows = doctor(run, expect=1)
    assert rows["outputs"]["state"] == "fail"
    assert f"topic '{results}' has message.timestamp.type=CreateTime" in findings_of(rows["outputs"])
    fix = f"`surecount topics PIPELINE --apply` sets message.timestamp.type=LogAppendTime on {results}"
    assert fix in rows["outputs"]["mend"]
    assert rows["last_stable_offset"]["state"] == "ok"


def kill_taskmanager_during_a_fetch_of_metrics(run: Running) -> None:
    """Pause the TaskManager until a fetch begins, then kill it. Flink fetches no metrics until ``web.timeout``."""

    def cpu_time() -> Any:
        return run.flink.get("/jobmanager/metrics?get=Status.JVM.CPU.Time")

    pid = run.stack.taskmanagers()["taskmanager-1"]
    os.kill(pid, signal.SIGSTOP)
    try:
        before = cpu_time()
        wait_until(lambda: cpu_time() != before, 60, "a fetch of metrics")
    finally:
        os.kill(pid, signal.SIGKILL)


def test_status_reports_the_restart_after_a_failed_commit(make: Callable[..., Running]) -> None:
    # The only checkpoints are those triggered below, and only the first window closes. Another write after the
    # abort would fail, and restart the job before its commit does.
    settings = PIPELINE.replace('interval = "1 s"', 'interval = "1 h"').replace("5 s", "1 h", 1)
    run = make(settings, partitions=1)
    producer = Producer(clients.properties(run.pipeline.kafka))
    began = time.time_ns() // 1_000_000 // 5_000 * 5_000

    def send(at_ms: int) -> None:
        producer.produce(f"{run.pipeline.name}.in", b'{"ts":%d,"customer":"c","amount":1}' % at_ms)
        producer.flush(30)

    results = run.job.transactional_id_prefix("results")

    def sink_transactions() -> list[Transaction]:
        send(began + 8_000)  # closes the first window once the clock has passed its end
        if not any(high for _, high in topics.offsets(run.pipeline.kafka, [run.pipeline.topics.results]).values()):
            return []  # the question below starts a JVM
        found = transactions(run.pipeline.kafka, run.stack.flink_env())
        return [transaction for transaction in found if transaction.id.startswith(results)]

    job = start(run)
    take_checkpoint(run, job)
    send(began)
    (ongoing,) = wait_until(sink_transactions, 60, "a transaction of the sink")
    topic = run.pipeline.topics.results
    assert (ongoing.state, ongoing.topic_partitions, ongoing.timeout_ms) == ("Ongoing", ((topic, 0),), 900_000)
    assert 0 <= ongoing.age_ms(time.time_ns() // 1_000_000) < 60_000
    # Another producer with this transactional id makes Kafka abort the sink's transaction, so the commit fails.
    Producer({**clients.properties(run.pipeline.kafka), "transactional.id": ongoing.id}).init_transactions(30)

    take_checkpoint(run, job)

    def problems() -> tuple[str, ...]:
        return next(seen.problems for seen in health.of_jobs(run.flink, [run.job.name]) if seen.id == job)

    restarted = re.compile(rf"{run.pipeline.name}\.aggregate restarted [1-9]\d* times?, the last ")
    wait_until(lambda: restarted.search("\n".join(problems())), 60, "the restart", seen=problems)
    assert doctor(run, expect=1)["failed_commits"]["state"] == "ok"  # nothing is lost

    before = wait_until(lambda: metrics.restarts(run.flink, job), 90, "Flink to count the restart", poll_s=1)
    kill_taskmanager_during_a_fetch_of_metrics(run)
    wait_until(lambda: run.stack.status().ok, 60, "the stack to be healthy again", seen=run.stack.status)
    wait_until(lambda: metrics.restarts(run.flink, job) > before, 90, "Flink to fetch metrics again", poll_s=1)
    status = json.loads(command(run, "status", "--json", expect=1))
    (restart_problem,) = [problem for problem in status["problems"] if restarted.match(problem)]
    assert "ago: " in restart_problem  # followed by the exception


REJECTING = """
[source]
topics = ["NAME.in"]
event_id = "id"
deduplicate = "ingest"
event_time = { field = "ts", unit = "ms" }
idle_after = "2 s"

[[aggregate]]
name = "a"
key = ["customer"]
window = "5 s"

[checkpoint]
interval = "1 s"
"""
YEAR_2099_MS = 4_070_908_800_000


def produce(
    run: Running, number: int, at_ms: int, *, partition: int = 0, kafka_ms: int = 0, value: bytes = b""
) -> None:
    """Send records with an event time, or all with the same ``value``. A Kafka timestamp of 0 stands for now."""
    producer = Producer(clients.properties(run.pipeline.kafka))
    for _ in range(number):
        record = value or json.dumps({"id": uuid4().hex, "customer": "c", "amount": 1, "ts": at_ms}).encode()
        producer.produce(f"{run.pipeline.name}.in", record, partition=partition, timestamp=kafka_ms)
    assert producer.flush(30) == 0


def test_status_reports_running_jobs_without_results(make: Callable[..., Running]) -> None:
    """One job rejects most records. The windows of the other wait for a partition that is an hour behind."""
    rejecting = make(REJECTING, partitions=1)
    waiting = make(PIPELINE.replace('idle_after = "5 s"', 'idle_after = "10 s"'))
    alter(
        rejecting.pipeline.kafka, f"{rejecting.pipeline.name}.in", "message.timestamp.after.max.ms", str((1 << 63) - 1)
    )
    life = Life(rejecting.pipeline, rejecting.file, rejecting.flink, rejecting.stack.flink_env())
    job = rejecting.pipeline.ingest_job
    ingest, aggregate = life.start([job])[job], start(waiting)
    now = time.time_ns() // 1_000_000

    def send_with_one_partition_behind() -> None:
        produce(waiting, 1, now - 3_600_000, partition=1)
        produce(waiting, 5, now - 600_000)

    def problems(job: str) -> list[str]:
        checked = health.of_jobs(waiting.flink, [rejecting.pipeline.ingest_job.name, waiting.job.name])
        return next([*seen.problems, *seen.notes] for seen in checked if seen.id == job)

    with repeated(send_with_one_partition_behind):
        produce(rejecting, 100, now)
        # A record of the year 2099 does not advance the watermark, so the records after it are not rejected as late.
        # The topic accepts such timestamps, which is only a warning.
        wait_until(lambda: not problems(ingest), 60, "a job without problems", seen=lambda: problems(ingest))
        produce(rejecting, 1, YEAR_2099_MS, kafka_ms=YEAR_2099_MS)
        produce(rejecting, 100, now)

        def rejects_are_reported() -> bool:
            produce(rejecting, 20, 0, value=b"no record")
            found = "\n".join(problems(ingest))
            assert "beyond_horizon" not in found
            return (
                re.search(r"ingest: \d+ of the last \d+ records were rejected, most of them as not_json", found)
                is not None
            )

        wait_until(rejects_are_reported, 60, "rejects in status", poll_s=1, seen=lambda: problems(ingest))
        rows = doctor(rejecting, expect=1)
        assert rows["timestamp_limit"]["state"] == "warn", rows["timestamp_limit"]
        assert rows["shares"]["state"] == "fail", rows["shares"]
        assert rows["watermarks"]["state"] == "ok", rows["watermarks"]

        waits = f"cannot close before it gets there; it waits for {waiting.pipeline.name}.in partition 1"
        wait_until(
            lambda: [waits in problem for problem in problems(aggregate)] == [True],
            90,
            "status to report waiting windows, and nothing else",
            poll_s=1,
            seen=lambda: problems(aggregate),
        )
        output = command(waiting, "status", expect=1)
        assert f"problem: {waiting.pipeline.name}.aggregate: its watermark is " in output
        assert f"problem: {rejecting.pipeline.name}.ingest: " in output
        assert doctor(waiting, expect=1)["watermarks"]["state"] == "fail"
        assert waiting.read(waiting.pipeline.topics.results) == []

    produce(waiting, 1, now - 600_000, partition=1)
    wait_until(
        lambda: not problems(aggregate), 60, "status to report no waiting windows", seen=lambda: problems(aggregate)
    )
