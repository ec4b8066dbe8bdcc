"""The commands ``surecount submit`` and ``jobs``."""

from __future__ import annotations

import dataclasses
from contextlib import nullcontext
from typing import Annotated

import typer

from surecount import config
from surecount.cli.clusters import find_cluster, flink_url
from surecount.cli.console import AsJson, Directory, FlinkUrl, PipelineFile, err, out, print_json, progress, table
from surecount.cli.life import Accept, chosen_jobs, prepare
from surecount.config import Job
from surecount.flink import bounded as bounded_runs
from surecount.flink import submit as submitting
from surecount.flink.rest import Flink
from surecount.flink.restore import LATEST
from surecount.flink.steps import Step
from surecount.kafka import topics
from surecount.local.stack import DEFAULT_DIRECTORY
from surecount.ops.life import Troubles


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
    loaded = config.load(pipeline)
    chosen = chosen_jobs(loaded, job, None if snapshot == LATEST else snapshot)
    cluster, environment = find_cluster(directory, flink)
    prepare(loaded, (cluster, environment), chosen[:1] if bounded else chosen, parallelism, accept or ())
    if snapshot is None:
        for one in chosen:
            submitting.check_outputs_empty(loaded, one)
    done = {}
    troubles = Troubles()
    for one in chosen:
        # A relay may fail while other jobs go on, but a bounded run without its records would be incomplete.
        with nullcontext() if bounded else troubles.of(one):
            with err.status("asking Flink") as status:
                job_id = submitting.submit(
                    loaded, pipeline, cluster, environment,
                    job=one, parallelism=parallelism, bounded=bounded, snapshot=snapshot, accepted=accept or (),
                    on_step=status.update,
                )  # fmt: skip
                if not bounded:
                    status.update(Step.AWAITING.of(one.name))
                    seconds = bounded_runs.wait_until_running(cluster, job_id)
                submitting.confirm(one, cluster, job_id, status.update)
            if bounded:
                seconds = _wait_for_end(one, cluster, job_id)
            state = cluster.state(job_id)
            done[one] = {"job": job_id, "name": one.name, "state": state, "seconds": seconds}
            if not as_json:
                out.print(f"{one.name} {state} after {seconds:.1f} s, job {job_id}")
    if as_json:
        print_json([*done.values()])
    troubles.check(done)


def _wait_for_end(job: Job, cluster: Flink, job_id: str) -> float:
    total = sum(high - low for low, high in topics.offsets(*job.reads).values())
    with progress("records", total) as bar:
        return bounded_runs.wait_for_end(cluster, job_id, bar)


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
