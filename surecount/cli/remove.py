"""The command ``surecount remove``."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from typing import Annotated

import typer

from surecount._util.wording import plural
from surecount.cli.console import AsJson, Directory, FlinkUrl, PipelineFile, err, out, print_json
from surecount.cli.notes import print_wrapped_note
from surecount.cluster.local.stack import DEFAULT_DIRECTORY
from surecount.errors import SurecountError
from surecount.history.journal.newest import with_newest
from surecount.model import config
from surecount.operate.remove.cluster import cluster_of
from surecount.operate.remove.plan import RemovalPlan
from surecount.operate.remove.run import Remover


def remove(
    pipeline: PipelineFile,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Only print the plan.")] = False,
    yes: Annotated[bool, typer.Option("--yes", "-y", help="Do not ask for confirmation.")] = False,
    is_all: Annotated[
        bool, typer.Option("--all", help="Also delete the journal, the statements and the outboxes.")
    ] = False,
    as_json: AsJson = False,
    directory: Directory = DEFAULT_DIRECTORY,
    flink: FlinkUrl = None,
) -> None:
    """Stop a pipeline's jobs, and delete their topics, snapshots and tables.

    It shows a plan, and asks. It never deletes raw topics, or what another pipeline uses. End `serve` first.

    If the command is killed, run it again: it continues. Afterwards, `deploy` can use the name again.
    """
    written = config.load(pipeline)
    asks = not (yes or dry_run)
    if asks and (as_json or not sys.stdin.isatty()):
        problem = "--json cannot ask" if as_json else "there is no terminal to ask"
        raise SurecountError(problem, "add --yes, or --dry-run for the plan only")
    cluster, environment = cluster_of(directory, flink)
    remover = Remover(with_newest(written), pipeline, cluster, environment, directory, is_all, print_wrapped_note)
    with err.status("planning") as status:
        plan = remover.plan(status.update)
    for line in () if as_json else _lines(plan, written.name):
        out.print(line, soft_wrap=True, markup=False)

    changes = not (dry_run or plan.is_empty)
    if changes:
        if asks:
            typer.confirm(f"remove {written.name}? This cannot be undone", abort=True)
        with err.status("removing") as status:
            remover.carry_out(plan, status.update)
    if as_json:
        print_json({"changed": changes, "dry_run": dry_run, "plan": plan.to_dict()})
    elif not plan.is_empty:
        out.print("dry run: nothing was changed" if dry_run else f"removed {written.name}")


def _lines(plan: RemovalPlan, name: str) -> Iterator[str]:
    yield f"nothing to do: {name} has nothing to remove" if plan.is_empty else "what remove does:"
    yield from (f"  cancel {job.name}" for job in plan.jobs)
    if plan.transactional_ids:
        yield "  end the transactions of its jobs"
    lists = {
        "topics": plan.topics,
        "consumer groups": [group.name for group in plan.groups],
        "folders": [folder.uri for folder in (*plan.snapshots, *plan.folders)],
        "files": plan.files,
    }
    for kind, items in lists.items():
        if items:
            yield f"  delete {plural(len(items), kind)}:"
            yield from (f"    {item}" for item in items)
    yield from (f"  drop its tables in {tables}" for tables in plan.tables)
    if plan.kept:
        yield "what stays:"
        yield from (f"  {item.name}: {item.why}" for item in plan.kept)
    yield from (f"! {warning}" for warning in plan.warnings)
