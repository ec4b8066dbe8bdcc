"""`status` and the doctor name a lost channel to Python, and say what to do."""

from __future__ import annotations

from dataclasses import replace

import pytest

from surecount.cluster.flink.lost_channels import plain_cause
from surecount.cluster.flink.rest import Flink, FlinkJob
from surecount.operate.doctor import health
from surecount.operate.doctor.job_rules import check_restarts
from tests.support.healthy_pipeline import JOB, NOW

STATE = "lost the state channel to the Python worker: "
DIRECT = "java.lang.OutOfMemoryError: Cannot reserve 4194304 bytes of direct buffer memory"
ENDED = "lost the control channel to the Python worker: the worker has ended (its stream was closed)"
CANCELLED = "org.apache.beam.vendor.grpc.v1p69p0.io.grpc.StatusRuntimeException: CANCELLED: client cancelled"
CLOSED = "RuntimeError: Channel closed prematurely."


def cause_of(thrown, monkeypatch):
    trace = f"org.apache.flink.runtime.JobException: Recovery\nCaused by: {thrown}\n\tat A.b(A.java:1)\n"
    answer = {"exceptionHistory": {"entries": [{"timestamp": NOW, "stacktrace": trace}]}}
    monkeypatch.setattr(Flink, "get", lambda *_: answer)
    return Flink("http://127.0.0.1:1").cause("id")


@pytest.mark.parametrize(
    ("thrown", "named", "advice"),
    [
        (f"java.io.IOException: {STATE}{DIRECT}", STATE + DIRECT, "raise taskmanager.memory.task.off-heap.size"),
        (DIRECT, DIRECT, "raise taskmanager.memory.task.off-heap.size"),
        (f"java.io.IOException: {ENDED}", ENDED, "a Python worker has ended"),
        (CANCELLED, f"lost a channel to the Python worker: {CANCELLED}", "a Python worker has ended"),
        (CLOSED, f"lost a channel to the Python worker: {CLOSED}", "with a new worker"),
    ],
)
def test_a_restart_has_the_cause_and_advice(thrown, named, advice, monkeypatch):
    job = replace(JOB, restarts=1, restarted_ms=NOW - 9_000, cause=cause_of(thrown, monkeypatch))
    finding = check_restarts(job, NOW)
    assert (finding.state, finding.seen.partition(" ago: ")[2]) == ("fail", named)
    assert advice in finding.mend
    shown = health._health(FlinkJob(job.id, job.name, "RUNNING", 0), [finding])
    assert (shown.problems, shown.notes) == ((finding.seen,), (finding.mend,))


def test_another_cause_stays_as_it_is(monkeypatch):
    thrown = "java.io.IOException: No space left on device"
    job = replace(JOB, restarts=1, restarted_ms=NOW - 9_000, cause=cause_of(thrown, monkeypatch))
    assert (job.cause, check_restarts(job, NOW).mend) == (thrown, "")


def test_the_watch_explains_a_loss_that_another_task_has_reported_first() -> None:
    of_watch = "lost the state channel to the Python worker: its stream was closed"
    assert plain_cause("CANCELLED: Multiplexer hanging up", "other", f"java.io.IOException: {of_watch}") == of_watch
    assert plain_cause("ValueError: a price", of_watch) == "ValueError: a price"
