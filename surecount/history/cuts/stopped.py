"""Find the jobs that do not run, although records wait for them."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack

from surecount.cluster.flink.launchers import may_run
from surecount.cluster.flink.rest import Flink
from surecount.cluster.kafka.reader import NoAnswerError
from surecount.cluster.kafka.refusals import NoBrokerError
from surecount.history.cuts.progress import Progress
from surecount.history.ledger import finished_run
from surecount.model.config import Job, Pipeline


def stopped_jobs(pipeline: Pipeline, flink: Flink | None) -> list[Job]:
    """The jobs that ``surecount start`` would start. Without a cluster, nothing is known of them."""
    if flink is None:
        return []
    return [job for job in pipeline.jobs if not may_run(job.name, flink) and finished_run(job, flink) is None]


def backlogs(pipeline: Pipeline, flink: Flink | None) -> Iterator[str]:
    """Say, for each stopped job, what it has not read. Raises SurecountError."""
    for job in stopped_jobs(pipeline, flink):
        try:
            unread = _unread(job, flink)
        except (NoBrokerError, NoAnswerError):
            if not job.is_relay:
                raise
            continue  # its pathway is down, and the audit says so
        if unread:
            yield f"{job.name} does not run, and has not read all records: {'; '.join(unread)}"


def _unread(job: Job, flink: Flink | None) -> list[str]:
    with ExitStack() as stack:
        progress = Progress(job, [], flink, stack)
        return progress.unread(progress.sample(), progress.inputs.stable())
