"""The commands ``surecount stop``, ``start``, ``savepoint`` and ``rescale``."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import asdict
from pathlib import Path
from typing import Annotated

import typer

from surecount.cli.console import AsJson, Directory, FlinkUrl, PipelineFile, err, out, print_json
from surecount.cli.notes import print_wrapped_note
from surecount.cluster.local.stack import DEFAULT_DIRECTORY
from surecount.model.config import Job, Pipeline
from surecount.model.refusals import codes_of
from surecount.operate.lifecycle import opening
from surecount.operate.lifecycle.clusters import find_cluster
from surecount.operate.lifecycle.control import Control, chosen_jobs
from surecount.operate.lifecycle.restore import LATEST

OnlyJob = Annotated[str | None, typer.Option("--job", help="Choose one job of the pipeline; default: all jobs.")]
From = Annotated[str, typer.Option("--from", metavar="latest|PATH", help="Restore this savepoint or checkpoint.")]
Accept = Annotated[
    list[str] | None,
    typer.Option(
        "--accept",
        metavar="CODE",
        help="Start despite the refusal with this code; repeatable.",
        autocompletion=lambda: codes_of("start"),
    ),
]


def stop(
    pipeline: PipelineFile,
    directory: Directory = DEFAULT_DIRECTORY,
    flink: FlinkUrl = None,
    job: OnlyJob = None,
    as_json: AsJson = False,
) -> None:
    """Stop a pipeline's jobs, each with a savepoint.

    Open windows stay in the savepoint; `surecount start` continues from it. A job that keeps failing is cancelled,
    and continues from its last checkpoint.
    """
    with opened(pipeline, directory, flink) as (loaded, life):
        _print(life.stop_for_good(chosen_jobs(loaded, job)), "savepoint", "stopped with", as_json=as_json)


def start(
    pipeline: PipelineFile,
    directory: Directory = DEFAULT_DIRECTORY,
    flink: FlinkUrl = None,
    job: OnlyJob = None,
    snapshot: From = LATEST,
    parallelism: Annotated[
        int | None, typer.Option(min=1, help="Set the parallelism; default: that of the last run.")
    ] = None,
    accept: Accept = None,
    as_json: AsJson = False,
) -> None:
    """Start stopped jobs, each from its newest savepoint or checkpoint.

    A start that would lose records or count them twice is refused, with a code. --accept CODE starts all the same, and
    the run ledger keeps that.
    """
    with opened(pipeline, directory, flink) as (loaded, life):
        jobs = chosen_jobs(loaded, job, None if snapshot == LATEST else snapshot)
        ids = life.start(jobs, snapshot=snapshot, parallelism=parallelism, accepted=accept or ())
        if not as_json:
            _print_unchanged(jobs, ids, "runs already")
        _print(ids, "job", "runs as", as_json=as_json)


def savepoint(
    pipeline: PipelineFile,
    directory: Directory = DEFAULT_DIRECTORY,
    flink: FlinkUrl = None,
    job: OnlyJob = None,
    as_json: AsJson = False,
) -> None:
    """Take a savepoint of each running job; the jobs keep running."""
    with opened(pipeline, directory, flink) as (loaded, life):
        _print(life.savepoint(chosen_jobs(loaded, job)), "savepoint", "savepoint", as_json=as_json)


def rescale(
    pipeline: PipelineFile,
    parallelism: Annotated[int, typer.Option(min=1, help="Run each job with this parallelism.")],
    directory: Directory = DEFAULT_DIRECTORY,
    flink: FlinkUrl = None,
    job: OnlyJob = None,
    accept: Accept = None,
    as_json: AsJson = False,
) -> None:
    """Restart jobs from savepoints, with another parallelism.

    It says how many subtasks each job can use, and how evenly this parallelism divides its buckets.
    """
    with opened(pipeline, directory, flink) as (loaded, life):
        jobs = chosen_jobs(loaded, job)
        by_job = life.subtasks(jobs, parallelism)
        ids = life.rescale(jobs, parallelism, accept or ())
        if as_json:
            figures = {chosen: asdict(subtasks) for chosen, subtasks in by_job.items()}
            print_json([{"name": new.name, "job": ids[new], "subtasks": figures.get(new)} for new in ids])
            return
        for chosen, subtasks in by_job.items():
            if not subtasks.is_too_many:  # otherwise a note has said it
                out.print(subtasks.describe(chosen.name), soft_wrap=True)
        _print_unchanged(jobs, ids, f"has parallelism {parallelism} already")
        _print(ids, "job", "runs as", as_json=False)


@contextmanager
def opened(file: Path, directory: Path, flink: str | None) -> Iterator[tuple[Pipeline, Control]]:
    """Load a pipeline and connect to its jobs; show the current step on standard error."""
    loaded = opening.load(file, directory, flink)
    client, environment = find_cluster(directory, flink)
    with err.status("asking Flink") as status:
        yield loaded, Control(loaded, file, client, environment, status.update, on_note=print_wrapped_note)


def _print_unchanged(jobs: Iterable[Job], changed: Collection[Job], state: str) -> None:
    for job in jobs:
        if job not in changed:
            out.print(f"{job.name} {state}")


def _print(found: dict[Job, str], kind: str, words: str, *, as_json: bool) -> None:
    if as_json:
        print_json([{"name": job.name, kind: value} for job, value in found.items()])
        return
    for job, value in found.items():
        out.print(f"{job.name} {words} {value or 'no snapshot'}", soft_wrap=True)
