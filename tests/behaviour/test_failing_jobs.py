"""A start succeeds only with a checkpoint. A job that keeps failing can be stopped and upgraded, and loses nothing."""

from __future__ import annotations

import json

import pytest

from surecount.operate.lifecycle.control import Control
from tests.simulation.flink.job import Job
from tests.simulation.flink.operators import JobFailureError
from tests.support.pipelines import PIPELINE, life_of, results, send

CAUSE = "ModuleNotFoundError: No module named 'rates'"
BROKEN, FIXED = 'idle_after = "5 s"', 'idle_after = "6 s"'


class Fault:
    """While it ``is_on``, jobs with the setting BROKEN fail: at once, or if it ``needs_a_record``, at their first."""

    is_on = needs_a_record = False


@pytest.fixture
def fault(monkeypatch):
    fault, read = Fault(), Job._read

    def failing_read(job, *, everything):
        if not fault.is_on or job.graph.pipeline.source.idle_after != 5_000:
            return read(job, everything=everything)
        # Its consumer is slow to connect, so that checkpoints complete before each failure.
        if fault.needs_a_record and job._world.now_ms < job.timestamps["RUNNING"] + 3_000:
            return None
        raise JobFailureError(CAUSE)

    monkeypatch.setattr(Job, "_read", failing_read)
    return fault


@pytest.fixture
def failing(simulate, fault):
    """A job that has counted 10 records, and fails since. Another 5 wait."""
    run = simulate(PIPELINE.replace('5 s"\n\n[checkpoint]', '1 d"\n\n[checkpoint]'))
    send(run, 10, run.world.now_ms)
    run.command("submit")
    fault.is_on = True
    send(run, 5, run.world.now_ms)
    run.world.sleep(1)
    return run


def edit(run, old=BROKEN, new=FIXED):
    run.file.write_text(run.file.read_text().replace(old, new))


def assert_counted(run, number):
    run.world.advance(2 * 86_400_000)
    send(run, 1, run.world.now_ms)
    assert run.cluster.settle()
    assert [result["count"] for result in results(run)] == [number]
    run.command("audit")


def test_a_start_has_a_checkpoint_long_before_its_interval(simulate):
    run = simulate(PIPELINE.replace('interval = "1 s"', 'interval = "4 min"'))
    for command in ("submit", "start"):
        send(run, 3, began_ms := run.world.now_ms)
        run.command(command)
        [job] = run.cluster.running
        assert job.checkpoints
        assert run.world.now_ms - began_ms < 15_000
        run.command("stop")


def test_a_first_job_that_fails_is_cancelled_and_can_be_submitted_again(simulate, fault):
    run = simulate(PIPELINE)
    send(run, 10, run.world.now_ms)
    fault.is_on = True
    assert CAUSE in run.command("submit", expect=1)
    assert not run.cluster.running
    edit(run)
    run.command("submit")
    assert_counted(run, 10)


@pytest.mark.parametrize("outage_ms", [0, 3_600_000], ids=["open", "aborted"])
def test_output_of_a_first_job_that_died_before_its_checkpoint_blocks_no_start(simulate, monkeypatch, outage_ms):
    run = simulate(PIPELINE)
    run.produce(f"{run.pipeline.name}.in", "no JSON")
    with monkeypatch.context() as patch:
        patch.setattr(Job, "_checkpoint_if_due", lambda _: None)
        run.submit()
        run.world.sleep(5)
        run.cluster.restart()
    assert run.world.kafka.topics[run.pipeline.topics.rejects].logs[0].end
    run.world.advance(outage_ms + 1)
    send(run, 10, run.world.now_ms)
    run.command("deploy", "--yes")
    assert_counted(run, 10)
    assert len(run.world.kafka.records(run.pipeline.topics.rejects)) == 1


def test_a_checkpoint_before_the_first_record_proves_nothing(simulate, fault):
    run = simulate(PIPELINE)
    send(run, 10, run.world.now_ms)
    fault.is_on = fault.needs_a_record = True
    assert CAUSE in run.command("submit", expect=1)
    assert [job.completed > 0 for job in run.cluster.listed.values()] == [True]


def test_a_start_without_a_checkpoint_fails_and_leaves_the_job(simulate, monkeypatch):
    run = simulate(PIPELINE)
    monkeypatch.setattr(Job, "_checkpoint_if_due", lambda _: None)
    assert "has committed nothing" in " ".join(run.command("submit", expect=1).split())
    assert run.cluster.running


@pytest.mark.parametrize("needs_a_record", [False, True])
def test_a_job_that_keeps_failing_is_upgraded_from_its_last_checkpoint(failing, fault, needs_a_record):
    run, fault.needs_a_record = failing, needs_a_record
    control = Control(run.pipeline, run.file, run.flink, run.stack.flink_env())
    assert control.failing(run.pipeline.jobs) == {run.job: CAUSE}
    assert f"keeps failing: {CAUSE}" in run.command("start", expect=1)
    edit(run)
    [plan] = json.loads(run.attempt("upgrade", "--dry-run", "--json").out)
    assert plan["failure"] == CAUSE
    run.command("upgrade", "--yes")
    assert "/chk-" in life_of(run).ledger(run.job).runs()[-1].snapshot
    assert_counted(run, 15)


def test_a_job_that_keeps_failing_is_stopped_at_its_last_checkpoint(failing):
    said = failing.command("stop")
    assert "/chk-" in said and "rates" in said
    assert not failing.cluster.running
    assert CAUSE in failing.command("start", expect=1)
    edit(failing)
    failing.command("start")
    assert_counted(failing, 15)


def test_an_upgrade_that_fails_too_leaves_the_job_stopped(failing):
    edit(failing, 'interval = "1 s"', 'interval = "2 s"')
    assert "does not run" in failing.command("upgrade", "--yes", expect=1)
    assert not failing.cluster.running
    edit(failing)
    failing.command("start")
    assert_counted(failing, 15)


def test_a_backup_cancels_no_job(failing, tmp_path):
    assert failing.attempt("backup", tmp_path / "backup").code == 1
    assert failing.cluster.running


def test_a_job_that_has_failed_once_is_stopped_with_a_savepoint(simulate):
    run = simulate(PIPELINE)
    run.command("submit")
    run.cluster.kill()
    assert "/savepoint-" in run.command("stop")
