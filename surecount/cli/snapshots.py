"""The commands ``surecount snapshots list`` and ``prune``."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Annotated, Any

import typer
from rich.text import Text

from surecount.cli.clocks import IN_UTC, Clocks
from surecount.cli.console import (
    AsJson,
    Directory,
    FlinkUrl,
    PipelineFile,
    group_with_default,
    out,
    print_json,
    with_rest_tls,
)
from surecount.cli.life import OnlyJob, opened
from surecount.cluster.flink.rest import Flink
from surecount.cluster.flink.snapshots import Snapshot
from surecount.cluster.local.stack import DEFAULT_DIRECTORY
from surecount.operate.lifecycle.clusters import flink_url
from surecount.operate.lifecycle.control import chosen_jobs
from surecount.operate.lifecycle.life import Listed
from surecount.operate.lifecycle.prune import find

app = group_with_default("list")


@app.command("list")
@with_rest_tls
def list_(
    pipeline: PipelineFile,
    directory: Directory = DEFAULT_DIRECTORY,
    flink: FlinkUrl = None,
    job: OnlyJob = None,
    as_json: AsJson = False,
) -> None:
    """List savepoints and retained checkpoints, by run."""
    with opened(pipeline, directory, flink) as (loaded, life):
        found = [life.snapshots(chosen) for chosen in chosen_jobs(loaded, job)]
    if as_json:
        print_json([_to_dict(listed) for listed in found])
        return
    for listed in found:
        for line in view(listed, Clocks.of(loaded)):
            out.print(line, soft_wrap=True)


@app.command()
@with_rest_tls
def prune(
    pipeline: PipelineFile,
    directory: Directory = DEFAULT_DIRECTORY,
    flink: FlinkUrl = None,
    job: OnlyJob = None,
    keep: Annotated[int, typer.Option(min=1, help="Keep this many of the newest snapshots of each job.")] = 3,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Print what would be removed, and keep it.")] = False,
    as_json: AsJson = False,
) -> None:
    """Remove old snapshots, and files of unfinished ones.

    The run ledger is kept. Flink itself removes the checkpoints of a job's last run.
    """
    rows = []
    with opened(pipeline, directory, flink) as (loaded, life):
        cluster = Flink(flink_url(directory, flink))
        for chosen in chosen_jobs(loaded, job):
            for one in find(life, cluster, chosen, keep):
                size = one.folder.size()
                if not dry_run:
                    one.folder.remove()
                rows.append((chosen.name, one, size))
    if as_json:
        keys = ("name", "path", "run", "what", "bytes")
        print_json([dict(zip(keys, (n, o.folder.uri, o.run, o.what, size), strict=True)) for n, o, size in rows])
        return
    words = "would be removed" if dry_run else "removed"
    for name, one, size in rows:
        out.print(f"{name} {words}: {one.what} of run {one.run}, {size:,} bytes, {one.folder.uri}", soft_wrap=True)
    total = sum(size for *_, size in rows)
    out.print(f"{len(rows)} {words}, {total:,} bytes" if rows else "nothing to remove")


def view(listed: Listed, clocks: Clocks = IN_UTC) -> Iterator[Text]:
    """Show the runs of a job, each with its snapshots. Each path is on a separate line, for copying."""
    known = {snapshot.path: f"{_kind(snapshot)} of run {snapshot.run.number}" for snapshot in listed.snapshots}
    yield Text(listed.job.name, style="bold")
    for run in listed.runs:
        began = f"from {known.get(run.snapshot, run.snapshot)}" if run.snapshot else "from nothing"
        accepted = f", accepting {', '.join(run.accepted)}" if run.accepted else ""
        yield Text(f"  run {run.number}  {_time(run.started_ms, clocks)}  {began}{accepted}")
        for snapshot in (s for s in listed.snapshots if s.run == run):
            newest = ("  newest", "green") if snapshot == listed.newest else ""
            yield Text.assemble(f"    {_kind(snapshot)}  {_time(snapshot.at_ms, clocks)}", newest)
            yield Text(f"      {snapshot.path}")


def _kind(snapshot: Snapshot) -> str:
    kind = "savepoint" if snapshot.savepoint else "checkpoint"
    return f"{kind} {snapshot.id}{', drained' if snapshot.drained else ''}"


def _time(ms: int, clocks: Clocks) -> str:
    return clocks.at(ms - ms % 1000).replace("T", " ")


def _to_dict(listed: Listed) -> dict[str, Any]:
    return {
        "name": listed.job.name,
        "newest": listed.newest.path if listed.newest else None,
        "runs": [
            {
                "number": run.number,
                "job": run.job_id,
                "started_ms": run.started_ms,
                "snapshot": run.snapshot,
                "parallelism": run.parallelism,
                "placement": None if listed.job.is_relay else run.placement,
                "accepted": run.accepted,
                "generation": run.recovery_number,
                "stopped_with": run.stopped_with,
                "config_hash": run.config_hash,
                "code_hash": run.code_hash,
                "versions": run.versions,
            }
            for run in listed.runs
        ],
        "snapshots": [
            {
                "path": snapshot.path,
                "run": snapshot.run.number,
                "id": snapshot.id,
                "at_ms": snapshot.at_ms,
                "savepoint": snapshot.savepoint,
                "drained": snapshot.drained,
                "max_parallelism": snapshot.max_parallelism,
                "offsets": [
                    {"topic": topic, "partition": partition, "offset": offset}
                    for (topic, partition), offset in snapshot.offsets.items()
                ],
            }
            for snapshot in listed.snapshots
        ],
    }
