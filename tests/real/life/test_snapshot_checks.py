"""A job checks its snapshot itself. These starts pass by the checks of `surecount start`, and by the run ledger."""

from __future__ import annotations

import re
import shutil
from contextlib import suppress

import pytest

from surecount._util.waiting import wait_until
from surecount.errors import SurecountError
from surecount.history.evidence.input import failed_jobs
from surecount.history.ledger import history
from tests.support.aborted_output import WAIT_S, cancel, wait_for_records, written
from tests.support.by_hand import flink_run, refusal
from tests.support.faults import broker_away
from tests.support.pipelines import changed, life_of, results, send, take_checkpoint, wait_for_checkpoint

pytestmark = pytest.mark.release


# Checkpoints are only triggered by the test.
PIPELINE = """
[source]
topics = ["NAME.in"]
event_time = { field = "ts", unit = "ms" }
out_of_orderness = "1 s"
idle_after = "1 h"

[checkpoint]
interval = "1 h"

[[aggregate]]
name = "a"
key = ["customer"]
window = "1 d"
"""
ADDED = '[[aggregate]]\nname = "added"\nkey = ["country"]\nwindow = "1 d"\n'
NOON_MS, DAY_MS, KEYS = 1_767_268_800_000, 86_400_000, 8


def close_day(run, day, rows=KEYS):
    """Send the events of the next day, and wait until this day's results are in open transactions."""
    end = written(run, run.pipeline.topics.results)
    send(run, KEYS, NOON_MS + (day + 1) * DAY_MS, keys=KEYS)
    wait_for_records(run, run.pipeline.topics.results, end + rows)


def wait_until_running(run, job_id):
    def runs():
        return all(vertex["status"] == "RUNNING" for vertex in run.flink.vertices(job_id))

    wait_until(runs, WAIT_S, "the job to run", seen=lambda: run.failures(job_id))


def test_no_start_repeats_output_or_takes_state_by_other_rules(make):
    run = make(PIPELINE, partitions=1)
    first = life_of(run).start([run.job], parallelism=2)[run.job]
    take_checkpoint(run, first)
    send(run, KEYS, NOON_MS, keys=KEYS)
    close_day(run, 0)
    old = life_of(run).savepoint([run.job])[run.job]
    close_day(run, 1)
    take_checkpoint(run, first)
    wait_until(lambda: len(results(run)) == 2 * KEYS, WAIT_S, "the commit")

    # A refused start may cost the job that runs a restart, but does not end it.
    assert "the snapshot is not the newest" in refusal_beside_another(run, old)
    assert checkpoint_despite_restarts(run, first)
    assert "the job has no state, but a job has committed" in refusal_beside_another(run, None)
    assert checkpoint_despite_restarts(run, first)

    second = check_one_of_two_jobs_ends(run, first)
    check_other_rules(run, run.flink.savepoint(second, WAIT_S, stop=True))


def refusal_beside_another(run, snapshot):
    """In one TaskManager, the connector fails a sink whose namesake has the same attempt number. It restarts."""
    job_id = flink_run(run, snapshot, {}, parallelism=1)
    wait_until(lambda: run.flink.state(job_id) == "FAILED", WAIT_S, "the refusal", seen=lambda: run.failures(job_id))
    return run.flink.cause(job_id)


def checkpoint_despite_restarts(run, job_id):
    """Return False if the job ends instead."""

    def has_decided():
        if all(vertex["status"] == "RUNNING" for vertex in run.flink.vertices(job_id)):
            with suppress(AssertionError):
                take_checkpoint(run, job_id)
                return True
        return run.flink.state(job_id) == "FAILED"

    wait_until(has_decided, WAIT_S, "a checkpoint, or the end", seen=lambda: run.failures(job_id))
    return run.flink.state(job_id) != "FAILED"


def check_one_of_two_jobs_ends(run, first):
    """Both write the third day's results. The second job starts from a savepoint that is the newest."""
    second = flink_run(run, run.flink.savepoint(first, WAIT_S, stop=False), {}, parallelism=1)
    close_day(run, 2)

    def survivors():
        alive = [job_id for job_id in (second, first) if checkpoint_despite_restarts(run, job_id)]
        return alive if len(alive) < 2 else None

    (survivor,) = wait_until(survivors, WAIT_S, "one job to end")
    (ended,) = {first, second} - {survivor}
    assert re.search("another job of this name|the snapshot is not the newest", run.flink.cause(ended))
    wait_until(lambda: checkpoint_despite_restarts(run, survivor) and len(results(run)) >= 3 * KEYS, WAIT_S, "results")
    assert len(results(run)) == 3 * KEYS
    return survivor


def check_other_rules(run, savepoint):
    text = run.file.read_text()
    cause = refusal(run, flink_run(changed(run, text.replace('"customer"', '"country"')), savepoint, {}))
    assert "aggregate 'a' had key = [customer (string)], but now has [country (string)]" in cause

    # No ledger tells this job that the aggregate is new.
    run = changed(run, text + ADDED)
    job_id = flink_run(run, savepoint, {}, parallelism=2)
    wait_until_running(run, job_id)
    send(run, 1, NOON_MS + 3 * DAY_MS)
    close_day(run, 3, KEYS + 1)
    close_day(run, 4, KEYS + 1)
    take_checkpoint(run, job_id)
    wait_until(lambda: len(results(run)) == 5 * KEYS + 2, WAIT_S, "the commit", seen=lambda: len(results(run)))
    marks = [(row["count"], row.get("partial", False)) for row in results(run) if row["aggregate"] == "added"]
    assert sorted(marks) == [(1, True), (KEYS, False)]
    assert not any(row.get("partial") for row in results(run) if row["aggregate"] == "a")
    cancel(run.flink, job_id)


def put_other_segments(run, topic, other):
    """As if a disk was restored, and producers had sent their backlog since. The leader epoch is the same."""
    with broker_away(run.stack):
        (own,), (others,) = (run.stack.directory.rglob(f"{name}-0") for name in (topic, other))
        for file in own.glob("0*"):
            file.unlink()
        for file in others.glob("0*.log"):
            shutil.copy(file, own)


def test_a_job_ends_if_a_broker_has_other_records_at_the_offsets_read(make):
    run = make(PIPELINE.replace('"NAME.in"', '"NAME.in", "NAME.other"'), partitions=1)
    run = changed(run, run.file.read_text().replace(f', "{run.pipeline.name}.other"', ""))
    topic = run.pipeline.first_topic
    job_id = life_of(run).start([run.job])[run.job]
    send(run, KEYS, NOON_MS, keys=KEYS)
    close_day(run, 0)
    take_checkpoint(run, job_id)
    wait_for_checkpoint(run, 2 * KEYS)

    # Equal values get the same offsets again. Only their timestamps differ.
    for day in range(3):
        send(run, KEYS, NOON_MS + day * DAY_MS, keys=KEYS, topic="other")
    put_other_segments(run, topic, f"{run.pipeline.name}.other")
    wait_until(lambda: run.flink.state(job_id) == "FAILED", WAIT_S, "the end", seen=lambda: run.failures(job_id))
    loss = f"{topic} partition 0 no longer has the record that the job has read at offset {2 * KEYS - 1}"
    assert loss in run.flink.cause(job_id)
    (gap,) = failed_jobs.gaps(history(run.pipeline, run.flink).values(), 0)
    assert f"{topic}-0 has lost its end" in gap.why
    with pytest.raises(SurecountError, match=loss):
        life_of(run).start([run.job])

    job_id = life_of(run).start([run.job], accepted=["records_replaced"])[run.job]
    wait_until(lambda: checkpoint_despite_restarts(run, job_id) and len(results(run)) == 2 * KEYS, WAIT_S, "results")
    assert run.failures(job_id) == []
