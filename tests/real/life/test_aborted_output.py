"""Output that Kafka has aborted is written again, once: with two subtasks, a kill during the copy, and a rescale."""

from __future__ import annotations

import os
import signal
from pathlib import Path

import pytest

from surecount.audit.run import audit
from surecount.cluster.flink.snapshots import Folders
from tests.support.aborted_output import (
    CUSTOMERS,
    PIPELINE,
    abort,
    cancel,
    check_once,
    group_offsets,
    savepoint,
    send_day,
    wait_for_records,
    wait_for_restore,
    written,
)
from tests.support.pipelines import life_of, read_committed, take_checkpoint

pytestmark = pytest.mark.release


def allow_one_more_checkpoint(run, job, job_id):
    """Flink may take one right after a restore, which would commit the copy. Files take the place of the later ones."""
    last = life_of(run).snapshots(job).newest.id
    folder = Path(Folders.of(run.flink).checkpoints.folder(job_id).uri.removeprefix("file://"))
    for number in range(last + 2, last + 12):
        (folder / f"chk-{number}").touch()


def test_inline_output_survives_a_refused_commit_a_kill_and_a_rescale(make):
    run = make(PIPELINE.replace("MODE", "inline"))
    job, topic = run.job, run.pipeline.topics.results
    job_id = life_of(run).start([job], parallelism=2)[job]
    take_checkpoint(run, job_id)
    send_day(run, 0)
    send_day(run, 1)
    wait_for_records(run, topic, CUSTOMERS)
    abort(run, savepoint(run, job))
    allow_one_more_checkpoint(run, job, job_id)

    # The next checkpoint lists the aborted transactions, and later ones that are open. Its commits fail.
    end = written(run, topic)
    send_day(run, 2)
    wait_for_records(run, topic, end + CUSTOMERS)
    end = written(run, topic)
    take_checkpoint(run, job_id)
    wait_for_restore(run, job_id, 1)
    wait_for_records(run, topic, end + 2 * CUSTOMERS)
    assert "writes its records" in str(run.flink.get(f"/jobs/{job_id}/exceptions"))
    assert read_committed(run.pipeline, topic, settle_s=0) == []
    assert not any(group_offsets(run, job).values()), "the view would take the output for complete"

    # The copy is not committed yet, so it is aborted, and made again. Then once more, by three subtasks.
    end = written(run, topic)
    os.kill(run.stack.taskmanagers()["taskmanager-1"], signal.SIGKILL)
    wait_for_records(run, topic, end + 2 * CUSTOMERS)
    wait_for_restore(run, job_id, 2)
    cancel(run.flink, job_id)
    take_checkpoint(run, life_of(run).start([job], parallelism=3)[job])

    check_once(run, 2, days_sent=3)
    assert audit(run.pipeline).balanced  # it reads the list of dropped records by its order


def send_and_wait(run, day):
    end = written(run, run.pipeline.topics.clean)
    send_day(run, day)
    wait_for_records(run, run.pipeline.topics.clean, end + CUSTOMERS)


def test_both_jobs_write_their_output_again_with_fewer_subtasks(make):
    run = make(PIPELINE.replace("MODE", "ingest"))
    ingest, aggregate, topics = run.pipeline.ingest_job, run.job, run.pipeline.topics
    ingest_id = life_of(run).start([ingest], parallelism=2)[ingest]
    take_checkpoint(run, ingest_id)
    for day in range(3):
        send_and_wait(run, day)
        committables = savepoint(run, ingest)  # it also sends the watermark on, which the next day's records carry

    cancel(run.flink, ingest_id)
    abort(run, committables)
    ingest_id = life_of(run).start([ingest], parallelism=1)[ingest]
    take_checkpoint(run, ingest_id)

    # The aggregate job starts without state, although the ingest job has written to their common topic of rejects.
    aggregate_id = life_of(run).start([aggregate], parallelism=2)[aggregate]
    wait_for_records(run, topics.results, CUSTOMERS)
    take_checkpoint(run, aggregate_id)
    end = written(run, topics.results)
    # The restored job has lost its watermark, so the second of these days closes the next two windows.
    for day in (3, 4):
        send_and_wait(run, day)
        take_checkpoint(run, ingest_id)
    wait_for_records(run, topics.results, end + 2 * CUSTOMERS)
    committables = savepoint(run, aggregate)
    cancel(run.flink, aggregate_id)
    abort(run, committables)
    take_checkpoint(run, life_of(run).start([aggregate], parallelism=1)[aggregate])

    assert len(run.read(topics.clean)) == 5 * CUSTOMERS
    check_once(run, 3, days_sent=5)
    assert audit(run.pipeline).balanced
