"""The commands ``surecount backup`` and ``recover``."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

from surecount._util import clock
from surecount._util.wording import plural
from surecount.cli.console import AsJson, Directory, FlinkUrl, PipelineFile, err, out, print_json
from surecount.cli.life import Accept
from surecount.cli.notes import print_wrapped_note
from surecount.cluster.flink.steps import noted
from surecount.cluster.flink.storage import Folder, uri_of
from surecount.cluster.local.stack import DEFAULT_DIRECTORY
from surecount.model.config import Job
from surecount.operate.lifecycle import backup as backups
from surecount.operate.lifecycle import opening
from surecount.operate.lifecycle.clusters import find_cluster
from surecount.operate.lifecycle.control import Control
from surecount.operate.lifecycle.recover import Recovery, bring_files

BackupFolder = Annotated[str, typer.Argument(metavar="BACKUP", help="Use this backup folder, a path or URI.")]


def backup(
    pipeline: PipelineFile,
    folder: BackupFolder,
    directory: Directory = DEFAULT_DIRECTORY,
    flink: FlinkUrl = None,
    as_json: AsJson = False,
) -> None:
    """Back up savepoints, run ledger, topic settings and offsets.

    The jobs stop for a moment. The journal, the statements and the outboxes are part of a backup. Other records
    are not: mirror the topics, or copy the brokers' disks.
    """
    loaded = opening.load(pipeline, directory, flink)
    cluster, environment = find_cluster(directory, flink)
    target = folder_at(folder)
    began = clock.monotonic()
    with err.status("asking Flink") as status:
        made = backups.BackupRun(
            loaded, pipeline, cluster, environment, target, status.update, print_wrapped_note
        ).run()
    if as_json:
        print_json(backups.to_dict(made, target))
        return
    out.print(
        f"{target.uri}: {plural(len(made.jobs), 'jobs')}, {plural(len(made.topics), 'topics')}, "
        f"{plural(len(made.groups) + len(made.sendings), 'other consumer groups')}, "
        f"in {clock.monotonic() - began:.0f} s",
        soft_wrap=True,
    )
    if made.journal is not None:
        out.print(f"it has the journal up to entry {made.journal.entries}, with the statements of closed periods")
    if made.outboxes is not None:
        out.print(f"it has the outboxes of {plural(len(made.outboxes.states), 'readers')}, as they are now")
    for part, instead in backups.NOT_HELD.items():
        out.print(f"{part} are not part of a backup: {instead}", soft_wrap=True)


def recover(
    folder: BackupFolder,
    pipeline: PipelineFile,
    directory: Directory = DEFAULT_DIRECTORY,
    flink: FlinkUrl = None,
    accept: Accept = None,
    dry_run: Annotated[
        bool, typer.Option("--dry-run", help="Only create missing topics, and check whether the jobs can start.")
    ] = False,
    as_json: AsJson = False,
) -> None:
    """Restore a backup on a stack with mirrored or restored topics.

    A missing PIPELINE file is written from the backup. An existing one may have other addresses.
    """
    source = folder_at(folder)
    kept = backups.load(source)
    for path in bring_files(source, kept, pipeline):
        err.print(f"wrote {path} from the backup", soft_wrap=True)
    loaded = opening.load(pipeline, directory, flink)
    cluster, environment = find_cluster(directory, flink)
    with err.status("asking Kafka") as status:
        recovery = Recovery(source, kept, loaded, cluster, status.update)
        made, created = recovery.prepare()
        ids: dict[Job, str] = {}
        refusals = [refusal for refusal in made.refusals if refusal.code not in (accept or ())]
        if dry_run and all(refusal.is_acceptable for refusal in refusals):
            # As if all were accepted, so that one dry run names each code that the recovery needs.
            codes = [*(accept or ()), *(refusal.code for refusal in refusals)]
            lines = [*(f"would be refused: {one}" for one in refusals), "this is a dry run: nothing was restored"]
            with noted("\n".join(lines)):
                recovery.rehearse(made, pipeline, environment, codes, print_wrapped_note)
        elif not dry_run:
            recovery.bring(made, accept or ())
            with noted("the backup is restored; `surecount start` starts the jobs that do not run"):
                control = Control(loaded, pipeline, cluster, environment, status.update, on_note=print_wrapped_note)
                ids = control.start(loaded.jobs, accepted=accept or ())
    if as_json:
        print_json(
            {
                "created": created,
                "jobs": {job.name: job_id for job, job_id in ids.items()},
                "refusals": [refusal.to_dict() for refusal in made.refusals],
                "notes": made.notes,
            }
        )
        return
    if created:
        out.print(f"created {', '.join(created)}", soft_wrap=True)
    for refusal in made.refusals if dry_run else ():
        verdict = f"would be refused: {refusal}" if refusal in refusals else f"accepted: {refusal.message}"
        out.print(verdict, soft_wrap=True)
    if dry_run and not refusals:
        names = ", ".join(job.name for job in loaded.jobs)
        out.print(f"{names} can start from the backup{'' if made.refusals else ' without loss or duplicates'}")
    for note in made.notes:
        out.print(f"note: {note}", soft_wrap=True)
    for job, job_id in ids.items():
        out.print(f"{job.name} runs as {job_id}")


def folder_at(path: str) -> Folder:
    """The folder at a path or URI."""
    return Folder(uri_of(path if ":/" in path else str(Path(path).resolve())))
