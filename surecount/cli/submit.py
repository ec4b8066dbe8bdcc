"""The commands ``surecount submit`` and ``jobs``."""

from __future__ import annotations

import dataclasses
from typing import Annotated

import typer

from surecount.cli.console import AsJson, Directory, FlinkUrl, PipelineFile, err, out, print_json, progress, table
from surecount.cli.life import Accept
from surecount.cli.notes import print_wrapped_note
from surecount.cluster.flink import bounded as bounded_runs
from surecount.cluster.flink.rest import Flink
from surecount.cluster.kafka import patterns, topics
from surecount.cluster.local.stack import DEFAULT_DIRECTORY
from surecount.model.config import Job
from surecount.operate.lifecycle import opening
from surecount.operate.lifecycle.clusters import find_cluster, flink_url
from surecount.operate.lifecycle.control import Control, chosen_jobs
from surecount.operate.lifecycle.life import Submitted
from surecount.operate.lifecycle.restore import LATEST


def submit(
    pipeline: PipelineFile,
    directory: Directory = DEFAULT_DIRECTORY,
    flink: FlinkUrl = None,
    job: Annotated[str | None, typer.Option(help="Submit only this job; default: all jobs of the pipeline.")] = None,
    parallelism: Annotated[int, typer.Option(min=1, help="Run each job with this parallelism.")] = 1,
    bounded: Annotated[
        bool, typer.Option(help="Stop at the topics' present end, close all windows, and wait for it.")
    ] = False,
    snapshot: Annotated[
        str | None,
        typer.Option("--from", metavar="latest|PATH", help="Restore this savepoint or checkpoint; default: none."),
    ] = None,
    accept: Accept = None,
    as_json: AsJson = False,
) -> None:
    """Submit a pipeline's jobs to a Flink cluster.

    Missing output topics are created. Without --from, the output topics must be empty: to continue stopped jobs, use
    `surecount start`.
    """
    loaded = opening.load(pipeline, directory, flink)
    chosen = chosen_jobs(loaded, job, None if snapshot == LATEST else snapshot)
    cluster, environment = find_cluster(directory, flink)
    done: list[dict[str, object]] = []
    status = err.status("asking Flink")

    def on_step(step: str) -> None:
        status.update(step)
        status.start()

    def wait(waited_for: Job, job_id: str) -> float:
        status.stop()
        return wait_with_progress(waited_for, cluster, job_id)

    def report(submitted: Submitted) -> None:
        status.stop()
        name, state, seconds = submitted.job.name, submitted.state, submitted.seconds
        done.append({"job": submitted.id, "name": name, "state": state, "seconds": seconds})
        if not as_json:
            out.print(f"{name} {state} after {seconds:.1f} s, job {submitted.id}")

    try:
        with status:
            Control(loaded, pipeline, cluster, environment, on_step, on_note=print_wrapped_note).submit(
                chosen, parallelism=parallelism, bounded=bounded, snapshot=snapshot, accepted=accept or (),
                wait=wait, on_submitted=report,
            )  # fmt: skip
    finally:
        if as_json and done:  # also if a relay has failed
            print_json(done)


def wait_with_progress(job: Job, cluster: Flink, job_id: str) -> float:
    """Wait for the end of a bounded job with a progress bar, and return the seconds that it took."""
    total = sum(high - low for low, high in topics.offsets(*patterns.reads(job)).values())
    with progress("records", total) as bar:
        return bounded_runs.wait_for_end(cluster, job_id, bar, job=job, on_note=print_wrapped_note)


def jobs(directory: Directory = DEFAULT_DIRECTORY, flink: FlinkUrl = None, as_json: AsJson = False) -> None:
    """List the jobs of a Flink cluster, with their states and ids."""
    found = Flink(flink_url(directory, flink)).jobs()
    if as_json:
        print_json([dataclasses.asdict(job) for job in found])
        return
    shown = table("job", "state")
    shown.add_column("id", no_wrap=True)
    for job in found:
        shown.add_row(job.name, job.state, job.id)
    out.print(shown if found else "no jobs")
