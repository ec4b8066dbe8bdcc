"""The story of `make test`: each event counts once, whatever happens to transactions, the TaskManager and the broker.

Only the story triggers checkpoints, so it knows what each transaction has. Each day closes the one before.
"""

import os
import signal
from contextlib import suppress

from surecount._util.waiting import wait_until
from surecount.audit.run import audit
from tests.support.aborted_output import (
    CUSTOMERS,
    PIPELINE,
    WAIT_S,
    abort,
    cancel,
    check_once,
    savepoint,
    send_day,
    send_events,
    wait_for_records,
    wait_for_restore,
    written,
)
from tests.support.faults import broker_away
from tests.support.pipelines import life_of, read_committed, results, take_checkpoint
from tests.support.sockets import LOOPBACK, listening_addresses
from tests.support.transactions import write_transaction


def test_each_event_counts_once(make):
    run = make(PIPELINE.replace("MODE", "inline"))
    write_transaction(run.pipeline.kafka, "an aborted producer", run.pipeline.first_topic, "abort")
    job_id = life_of(run).start([run.job])[run.job]

    job_id = end_before_a_commit(run, job_id)
    abort_the_output(run, job_id)
    kill_the_taskmanager_and_the_broker(run, job_id)

    life_of(run).stop([run.job])
    check_once(run, 4, days_sent=5)
    report = audit(run.pipeline)
    assert report.balanced, report.summary()
    (books,) = report.books
    # Each event was sent to both partitions, and those of the second day once more.
    assert (books.results, books.open, books.duplicates) == (4 * CUSTOMERS, CUSTOMERS, 6 * CUSTOMERS)


def close_day(run, day):
    """Send the next day, and wait until this day's results are in an open transaction."""
    end = written(run, run.pipeline.topics.results)
    send_day(run, day + 1)
    wait_for_records(run, run.pipeline.topics.results, end + CUSTOMERS)


def end_before_a_commit(run, job_id):
    """Flink commits nothing after a savepoint, as if the job had died before the commit. Returns the next job."""
    topics = run.pipeline.topics
    take_checkpoint(run, job_id)
    send_day(run, 0)
    close_day(run, 0)
    # Only now has a Python worker made the TaskManager open its gRPC ports.
    assert listening_addresses(run.stack) <= LOOPBACK
    savepoint(run, run.job)
    cancel(run.flink, job_id)
    assert read_committed(run.pipeline, topics.results, settle_s=0) == [], "records are visible before their commit"

    job_id = life_of(run).start([run.job])[run.job]
    wait_until(lambda: len(results(run)) == CUSTOMERS, WAIT_S, "the commit of the restored transaction")
    take_checkpoint(run, job_id)
    assert {reject.value() for reject in run.read(topics.rejects)} == {b"no JSON"}, "rejects of aborted records"
    return job_id


def abort_the_output(run, job_id):
    """A checkpoint lists transactions that Kafka has aborted. The commit fails, and the job copies their records."""
    close_day(run, 1)
    abort(run, savepoint(run, run.job))
    end = written(run, run.pipeline.topics.results)
    take_checkpoint(run, job_id)
    wait_for_restore(run, job_id, 2)
    wait_for_records(run, run.pipeline.topics.results, end + CUSTOMERS)
    assert "writes its records" in str(run.flink.get(f"/jobs/{job_id}/exceptions"))


def kill_the_taskmanager_and_the_broker(run, job_id):
    """Both die with output that no checkpoint has. Only the restored ids can tell the copies that follow."""
    close_day(run, 2)
    with broker_away(run.stack):
        os.kill(run.stack.taskmanagers()["taskmanager-1"], signal.SIGKILL)
    wait_for_restore(run, job_id, 3)
    send_events(run, 1, partition=0)
    send_day(run, 4)

    def has_committed():
        with suppress(AssertionError):  # the broker's first answers may cost the job another restart
            take_checkpoint(run, job_id)
        return len(results(run)) >= 4 * CUSTOMERS

    wait_until(has_committed, WAIT_S, "the results of four days", poll_s=1, seen=lambda: run.failures(job_id))
