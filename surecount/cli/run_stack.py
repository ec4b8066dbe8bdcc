"""``surecount run --stack``: send files to a temporary Kafka, and run the jobs on a temporary Flink."""

from __future__ import annotations

import signal
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from surecount._util.wording import plural
from surecount.audit.books.report import Report
from surecount.cli.audit import run_audit
from surecount.cli.console import err, marked
from surecount.cli.send import run_send
from surecount.cli.submit import wait_with_progress
from surecount.cluster.flink.rest import Flink
from surecount.cluster.kafka import topics
from surecount.cluster.local.stack import Stack
from surecount.feed.encoders.encoder import Writing
from surecount.feed.send.reading import Reading
from surecount.feed.send.send import Options
from surecount.model.config import Pipeline
from surecount.operate.lifecycle import batch, rejected
from surecount.operate.lifecycle.local_run import Results, no_records
from surecount.operate.lifecycle.submit import submit


def count_on_stack(
    pipeline: Pipeline, file: Path, inputs: Sequence[Path | None], key: str | None, reading: Reading, writing: Writing
) -> tuple[Results, Report, rejected.Rejected]:
    """Return the results with their corrections, the audit's report, and the rejects. ``file`` has the pipeline."""
    err.print("starting Kafka and Flink", style="dim")
    with batch.temporary_stack() as stack:
        local = batch.moved(pipeline, stack.bootstrap_servers, stack.directory.parent)
        sent = _send(local, inputs, Options(None, key=key, reading=reading, writing=writing))
        _count(local, file, stack)
        report = run_audit(local, bounded=True)
        with err.status("adding up results and corrections"):
            results = batch.results(local)
        return results, report, rejected.of_rejects_topic(local, sum(report.rejected_by_reason.values()), sent)


def _done(text: str) -> None:
    err.print(marked("✓", "green", text), soft_wrap=True)


def _send(pipeline: Pipeline, inputs: Sequence[Path | None], options: Options) -> int:
    """Send the files to the first topic, and return the number of records. One partition keeps their order."""
    topics.ensure_source(pipeline, 1)
    sent = 0
    for file in inputs:
        summary = run_send(pipeline, replace(options, file=file))
        if summary.stopped_by is not None:
            signal.raise_signal(summary.stopped_by)
        read_as = f" ({summary.read_as})" if summary.read_as else ""
        _done(f"sent {plural(summary.records, 'records')} of {file or 'standard input'}{read_as}{summary.account}")
        sent += summary.records
    if not sent:
        raise no_records()
    return sent


def _count(pipeline: Pipeline, file: Path, stack: Stack) -> None:
    topics.ensure_outputs(pipeline)
    flink = Flink(stack.flink_url)
    for job in pipeline.jobs:
        with err.status(f"submitting {job.name}"):
            job_id = submit(pipeline, file, flink, stack.flink_env(), job=job, bounded=True)
        _done(f"{job.name} finished after {wait_with_progress(job, flink, job_id):.1f} s")
