"""Channels to Python workers need little direct memory. A job that loses one fails, says why, and stays exact."""

from __future__ import annotations

import json
import shutil
import time
from pathlib import Path

import pytest
from confluent_kafka.admin import AdminClient, NewTopic

from surecount._util.waiting import wait_until
from surecount.audit.run import audit
from surecount.cluster.flink.bounded import wait_for_end, wait_until_running
from surecount.cluster.kafka import clients
from surecount.cluster.local.stack import Stack
from surecount.operate.lifecycle import failing
from surecount.operate.lifecycle.restore import LATEST
from surecount.operate.lifecycle.submit import submit
from tests.support.commands import run_command, run_for
from tests.support.own_jobs import flink_run, produce
from tests.support.pipelines import PIPELINE, drain, results, running_stack, send, wait_for_checkpoint
from tests.support.usage_events import event_id, usage_event

pytestmark = pytest.mark.release

SUPPORT = Path(__file__).parents[2] / "support"
FAULTY = PIPELINE.replace('topics = ["NAME.in"]', 'topics = ["NAME.in"]\ndecode = "NAME_faults:decode"')
INGEST = """
[source]
topics = ["NAME.in"]
format = "cloudevents"
deduplicate = "ingest"
horizon = "1 h"
remember = "1 h"
out_of_orderness = "5 s"

[[aggregate]]
name = "totals"
key = ["subject"]
sum = ["data.tokens"]
window = "1 min"

[checkpoint]
interval = "5 s"

[performance]
batch_records = 100_000
"""
AT_MS = 1_700_000_000_000
LIMIT_S = 45
"""Far below the 20 minutes after which four expired checkpoints would restart the job."""

CAUSES = {
    "large_state": ("lost the state channel to the Python worker", "direct buffer memory"),
    "cancelled_state": ("lost the state channel to the Python worker",),
    "lost_output": ("channel to the Python worker",),  # PyFlink may see it before the watch does
    "dead_reader": ("lost a channel to the Python worker", "its thread in the worker died", "memory"),
    "killed": ("channel to the Python worker",),
}


@pytest.fixture(scope="module")
def stack(tmp_path_factory, request):
    """A stack with 64 MB of direct memory besides its network buffers: half of Flink's default."""
    running = Stack(tmp_path_factory.mktemp("stack"), is_owned=True)
    settings = {
        "taskmanager.memory.task.off-heap.size": "0",
        "taskmanager.memory.framework.off-heap.size": "64 mb",
        "taskmanager.memory.network.min": "32 mb",
        "taskmanager.memory.network.max": "32 mb",
        "restart-strategy.exponential-delay.max-backoff": "1 s",
        # surecount's jobs must ignore this limit: each test below restarts its job more often.
        "restart-strategy.exponential-delay.attempts-before-reset-backoff": "1",
    }
    with running_stack(running, request, slots=2, flink_settings=settings):
        yield running


def send_backlog(run, events):
    """Send events of the recent past to two partitions. Every tenth comes again 1,000 events later."""
    start_ms = time.time_ns() // 1_000_000 - 600_000
    settings = {"compression.type": "lz4", "linger.ms": 20, "batch.size": 512 * 1024, "queue.buffering.max.messages": 0}
    producer = clients.producer({**clients.properties(run.pipeline.kafka), **settings})
    for newest in range(events):
        for number in (newest, newest - 1_000) if newest % 20 < 2 and newest >= 1_000 else (newest,):
            value = usage_event(number, start_ms + number // 16)
            producer.produce(f"{run.pipeline.name}.in", value, partition=number % 2)
    assert producer.flush(240) == 0


def test_direct_memory_suffices_while_ingest_reads_a_backlog(make):
    # How much memory is used depends on how much slower Python is than the JVM.
    run, events = make(INGEST), 800_000
    send_backlog(run, events)
    job = submit(run.pipeline, run.file, run.flink, run.stack.flink_env(), job=run.pipeline.ingest_job, bounded=True)

    def has_not_failed(_records):
        assert run.failures(job) == []

    wait_for_end(run.flink, job, has_not_failed)
    ids = [json.loads(message.value())["id"] for message in run.read(run.pipeline.topics.clean)]
    assert len(ids) == events
    assert set(map(event_id, range(events))).difference(ids) == set()


def test_a_cancel_under_load_does_not_crash_the_taskmanager(make):
    """A cancelled task frees RocksDB while gRPC's threads still serve its worker, unless Flink stops them first."""
    run, taskmanagers = make(INGEST.replace('interval = "5 s"', 'interval = "1 s"')), None
    send_backlog(run, 1_500_000)
    ingest = run.pipeline.ingest_job
    for _ in range(5):
        job = submit(run.pipeline, run.file, run.flink, run.stack.flink_env(), job=ingest, snapshot=LATEST)
        taskmanagers = taskmanagers or run.stack.taskmanagers()
        wait_until_running(run.flink, job)
        wait_until(lambda job=job: run.flink.checkpoints(job)["counts"]["completed"] > 1, 120, "two checkpoints")
        failing.cancel(run.flink, job)
    assert run.stack.taskmanagers() == taskmanagers
    assert list(run.stack.logs_dir.glob("*-crash.log")) == []


def faulty(make, text=FAULTY):
    run = make(text, partitions=1)
    shutil.copy(SUPPORT / "channel_faults.py", run.file.parent / f"{run.pipeline.name}_faults.py")
    return run


def survive(run, job, fault, counted):
    """Cause a fault after ``counted`` records, and wait until the job has failed and continued. Adds 11 records."""
    send(run, 10, AT_MS, keys=3)
    wait_for_checkpoint(run, counted + 10)
    earlier, file = len(run.flink.failures(job, 16)), run.file.parent / fault
    record = {"ts": AT_MS, "customer": "c0", "amount": 1, "fault": fault, "file": str(file)}
    produce(run.stack, f"{run.pipeline.name}.in", [json.dumps(record)])

    failure = wait_until(lambda: run.flink.failures(job, 16)[earlier:], 60, f"the job to fail on {fault}")[0]

    seconds = failure.at_ms / 1000 - float(file.read_text())
    print(f"{fault}: failed after {seconds:.2f} s: {failure.cause}")
    assert 0 <= seconds < LIMIT_S
    wait_for_checkpoint(run, counted + 11)
    # By now, all tasks of the worker have told their causes.
    failures = run.flink.failures(job, 16)[earlier:]
    assert len(failures) == 1, "one restart gives the job working channels"
    assert all(part in failures[0].cause for part in CAUSES[fault]), failures
    return counted + 11


def assert_exact(run, job, counted):
    drain(run, job)
    corrections = [json.loads(message.value()) for message in run.read(run.pipeline.topics.corrections)]
    assert sum(output["count"] for output in [*results(run), *corrections]) == counted


def test_each_loss_fails_the_job_and_status_names_it(make):
    run = faulty(make)
    job = run.submit()
    taskmanagers = run.stack.taskmanagers()
    counted = survive(run, job, "large_state", 0)

    command = (run.file.parent, "status", "--dir", str(run.stack.directory))
    shown = " ".join(run_command(*command, expect=1).split())
    status = json.loads(run_command(*command, "--json", expect=1))
    [health] = [one for one in status["jobs"] if one["id"] == job]
    doctor = " ".join(run_for(run, "doctor", expect=1).split())
    assert not status["ok"]
    for text in (shown, " ".join([*health["problems"], *health["notes"]]), doctor):
        assert "lost the state channel to the Python worker" in text
        assert "ran out of direct memory: raise taskmanager.memory.task.off-heap.size" in text

    for fault in ("lost_output", "dead_reader", "killed"):
        counted = survive(run, job, fault, counted)
    assert_exact(run, job, counted)
    assert run.stack.taskmanagers() == taskmanagers
    report = audit(run.pipeline)
    assert report.balanced, report.summary()


def test_a_job_without_patches_fails_too(make):
    run = faulty(make, FAULTY + "[performance]\nreplace_internals = false\n")
    job = run.submit()
    counted = survive(run, job, "cancelled_state", 0)
    assert_exact(run, job, survive(run, job, "lost_output", counted))


def test_a_users_job_gets_a_new_worker_for_all_tasks_of_the_slot(make):
    run = faulty(make)
    admin = AdminClient({"bootstrap.servers": run.stack.bootstrap_servers})
    [created] = admin.create_topics([NewTopic(f"{run.pipeline.name}.other", 1)]).values()
    created.result(30)
    # A user's job keeps its restart strategy, and this cluster's allows one restart.
    two_restarts = "-Drestart-strategy.exponential-delay.attempts-before-reset-backoff=2"
    job = flink_run(run.stack, run.file.parent, two_restarts, "-py", SUPPORT / "two_regions_job.py", run.file)
    wait_until_running(run.flink, job)
    before = time.time() * 1000

    counted = survive(run, job, "cancelled_state", 0)

    [other] = [vertex for vertex in run.flink.vertices(job) if "large_list" in vertex["name"]]
    assert other["start-time"] > before, "PyFlink fails each task that has used the worker"

    file = run.file.parent / "large_list"
    produce(run.stack, f"{run.pipeline.name}.other", [str(file)])
    failure = wait_until(lambda: run.flink.failures(job, 16)[1:], 60, "the job to fail on the large list")[0]
    print(f"large_list: failed after {failure.at_ms / 1000 - float(file.read_text()):.2f} s: {failure.cause}")
    assert failure.at_ms / 1000 - float(file.read_text()) < LIMIT_S
    assert "channel to the Python worker" in failure.cause
    send(run, 5, AT_MS)
    counted += 5
    wait_for_checkpoint(run, counted)  # which needs the user's task, too
    assert_exact(run, job, counted)
