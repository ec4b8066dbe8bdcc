"""The command ``surecount upgrade``."""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from typing import Annotated

import typer

from surecount.cli.console import AsJson, Directory, FlinkUrl, PipelineFile, err, out, parsed_option, print_json
from surecount.cli.life import Accept, OnlyJob
from surecount.cli.notes import print_wrapped_note
from surecount.cluster.local.stack import DEFAULT_DIRECTORY
from surecount.errors import SurecountError
from surecount.model.config import Job, parse_duration
from surecount.operate.lifecycle import opening
from surecount.operate.lifecycle.clusters import find_cluster
from surecount.operate.lifecycle.control import Control, chosen_jobs
from surecount.operate.lifecycle.upgrade import as_json, default_within_s, refused
from surecount.operate.lifecycle.upgrade_plan import Plan, recount_command


def upgrade(
    pipeline: PipelineFile,
    directory: Directory = DEFAULT_DIRECTORY,
    flink: FlinkUrl = None,
    job: OnlyJob = None,
    parallelism: Annotated[
        int | None, typer.Option(min=1, help="Set the parallelism; default: that of the last run.")
    ] = None,
    within: Annotated[
        str | None,
        typer.Option(help="Roll back if two checkpoints take longer; default: 2 min + 2 intervals."),
    ] = None,
    accept: Accept = None,
    yes: Annotated[bool, typer.Option("--yes", "-y", help="Do not ask for confirmation.")] = False,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Only print the plan.")] = False,
    as_json_: AsJson = False,
) -> None:
    """Upgrade jobs to the present file and code; roll back on failure.

    The plan is shown first: what changes, and for how long each job is down.
    """
    loaded = opening.load(pipeline, directory, flink)
    within_s = parsed_option("--within", parse_duration, within) / 1000 if within else default_within_s(loaded)
    cluster, environment = find_cluster(directory, flink)
    if as_json_ and not (yes or dry_run):
        raise SurecountError("--json cannot ask for confirmation", "add --yes, or --dry-run for the plan only")
    with err.status("asking Flink") as status:
        work = Control(loaded, pipeline, cluster, environment, status.update, on_note=print_wrapped_note)
        plans = work.plans(chosen_jobs(loaded, job), parallelism)
    if not as_json_:
        _show(plans)
    refused(plans)
    if not as_json_ and (command := recount_command(plans, loaded, shlex.quote(str(pipeline)))):
        out.print("to apply this to the past as well, run afterwards:")
        out.print(f"  {command}", soft_wrap=True)
    ids: dict[Job, str] = {}
    changing = [one for one in plans if one.changes]
    if dry_run:
        work.try_rules([one.job for one in changing], accept or ())
    elif changing:
        if not yes:
            typer.confirm("go on?", abort=True)
        with err.status("checking topics") as status:
            control = Control(loaded, pipeline, cluster, environment, status.update, on_note=print_wrapped_note)
            ids = control.upgrade(plans, within_s=within_s, parallelism=parallelism, accepted=accept or ())
    if as_json_:
        print_json(as_json(plans, ids))
        return
    for upgraded, job_id in ids.items():
        out.print(f"{upgraded.name} runs as {job_id}")


def _show(plans: Sequence[Plan]) -> None:
    """Print each job with its own changes, then the changes that jobs share."""
    by_jobs: dict[tuple[str, ...], list[str]] = {}
    for change in dict.fromkeys(change for one in plans for change in one.changes):
        by_jobs.setdefault(tuple(one.job.name for one in plans if change in one.changes), []).append(change)
    for one in plans:
        name = one.job.name
        if not one.changes:
            out.print(f"{name} stays as it is")
            continue
        down = ""
        if one.downtime:
            down = (
                f"; down for about {one.downtime.total_s:.0f} s (its last checkpoint took"
                f" {one.downtime.checkpoint_s:.1f} s, its last start {one.downtime.start_s:.0f} s)"
            )
        out.print(f"{name}{down}", soft_wrap=True)
        for change in by_jobs.pop((name,), ()):
            out.print(f"  {change}", soft_wrap=True)
    for names, changes in by_jobs.items():
        out.print(f"in {' and '.join(names)}", soft_wrap=True)
        for change in changes:
            out.print(f"  {change}", soft_wrap=True)
