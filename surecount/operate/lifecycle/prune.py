"""Find and remove snapshots that no restore needs.

A restore needs the newest snapshot. Until the last run has made one, that is the snapshot from which it started; Flink
returns to it, too, when the job fails. Checkpoints of one run share files, so they are removed together. Flink itself
removes those of the last run.

A job that has claimed a snapshot continues to use its files, in that snapshot's folder. So a folder also stays while
the metadata of any snapshot that stays names one of its files.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass

from surecount.cluster.flink import state_files
from surecount.cluster.flink.rest import RUNNING_STATES, Flink, NotThereError
from surecount.cluster.flink.run_ledger import Run, job_ids_of_others
from surecount.cluster.flink.snapshots import Folders, Snapshot, maker, savepoint_name
from surecount.cluster.flink.storage import Folder
from surecount.errors import SurecountError
from surecount.model.config import Job
from surecount.operate.lifecycle.life import Life, Listed


@dataclass(frozen=True)
class Removable:
    """A folder to remove, the number of the ``run`` that made it, and ``what`` it holds."""

    folder: Folder
    run: int
    what: str


def find(life: Life, flink: Flink, job: Job, keep: int) -> list[Removable]:
    """Find the removable folders of a job's snapshots. For ``keep`` and errors see :func:`removable`."""
    alive = {one.id for one in flink.jobs() if one.state in RUNNING_STATES}
    folders = Folders.of(flink)
    origins = restored_by(flink, folders, alive)
    listed = life.snapshots(job)
    runs = folders.begun(listed.runs)
    if runs and flink.remembered(runs[-1].job_id) is None and not _was_stopped(runs[-1], listed.newest):
        alive.add(runs[-1].job_id)  # it may run on another cluster
    return removable(listed, folders, alive, job_ids_of_others(folders.savepoints, life.ledger(job)), keep, origins)


def _was_stopped(run: Run, newest: Snapshot | None) -> bool:
    is_own = newest is not None and newest.run.number == run.number
    return bool(run.stopped_with or (newest and is_own and newest.is_final))


def restored_by(flink: Flink, folders: Folders, alive: Collection[str]) -> list[str]:
    """The snapshots that running jobs have restored, unless they have completed a checkpoint since.

    Such a job need not be in any run ledger.
    """
    paths = []
    for job_id in alive:
        try:
            latest = flink.checkpoints(job_id)["latest"]
        except NotThereError:  # it takes no checkpoints, or is being initialized
            continue
        if latest.get("restored") and not latest["completed"]:
            paths.append(folders.uri_of(latest["restored"]["external_path"].removesuffix("/_metadata")))
    return paths


def removable(
    listed: Listed,
    folders: Folders,
    alive: Collection[str],
    others: Collection[str],
    keep: int,
    origins: Collection[str] = (),
) -> list[Removable]:
    """Find the removable folders of a job's snapshots, those of the oldest run first.

    ``keep`` is the number of snapshots to keep, 1 or more. ``alive`` are the ids of Flink jobs that have not ended:
    their folders without metadata may be unfinished snapshots. ``others`` are the job ids in other ledgers, whose
    savepoints are in the same folder. ``origins`` are the paths of more snapshots to keep. Raises SurecountError if the
    newest snapshot is missing, or if the metadata of one that stays cannot be read.
    """
    if listed.newest is None:
        if listed.runs and (began := listed.runs[-1].snapshot):
            raise SurecountError(
                f"nothing was removed: {began}, the newest snapshot of {listed.job}, is missing",
                "restore its files, or choose another snapshot with `surecount start --from`",
                exit_code=1,
            )
        return []
    kept = {snapshot.path for snapshot in kept_snapshots(listed.snapshots, listed.newest, keep)}
    kept.update(origins)
    for run in listed.runs:
        # Flink does not return to a savepoint of a running job, and its first checkpoint may use these files.
        if run.snapshot and run.job_id in alive and folders.newest_checkpoint(run.job_id) is None:
            kept.add(run.snapshot)
    old = [
        *_savepoints(listed, folders, kept, alive, others),
        *_checkpoints(listed.runs, folders, kept, alive),
    ]
    return sorted(unused(old, folders, kept), key=lambda one: (one.run, one.folder.uri))


def unused(old: Sequence[Removable], folders: Folders, kept: Collection[str]) -> list[Removable]:
    """The ``old`` folders without a file that a snapshot needs: a ``kept`` one, or any checkpoint that stays."""
    if not old:
        return []
    files = {candidate: state_files.names_in(candidate.folder) for candidate in old}

    # Any job may have claimed a snapshot, also one of another pipeline, or without a ledger.
    leaving = {candidate.folder for candidate in old}
    staying = [folder for folder in folders.checkpoints.folders() if folder not in leaving]
    staying += map(Folder, kept)

    while staying and files:
        for named in state_files.named_by(staying.pop()):
            for candidate in [candidate for candidate, names in files.items() if names & named]:
                # Its own snapshots stay with it, and may need further folders.
                del files[candidate]
                staying.append(candidate.folder)
    return [*files]


def kept_snapshots(snapshots: Sequence[Snapshot], newest: Snapshot, keep: int) -> list[Snapshot]:
    """Choose ``keep`` snapshots: the one to restore, and the newest of the others."""
    others = sorted((s for s in snapshots if s.path != newest.path), key=lambda s: (s.run.number, s.id))
    return [newest, *others[::-1][: keep - 1]]


def _savepoints(
    listed: Listed, folders: Folders, kept: Collection[str], alive: Collection[str], others: Collection[str]
) -> Iterator[Removable]:
    whole = {snapshot.path for snapshot in listed.snapshots}
    # A folder's name has only the first digits of the job id, so the folder may belong to another ledger.
    shared = tuple(map(savepoint_name, others))
    for folder in folders.savepoints.folders():
        mine = [run for run in listed.runs if folder.name.startswith(savepoint_name(run.job_id))]
        if not mine or folder.uri in kept or folder.name.startswith(shared):
            continue
        run = maker(folder.uri, mine)
        if folder.uri in whole:
            yield Removable(folder, run.number, "savepoint")
        elif run.job_id not in alive and run.job_id != listed.runs[-1].job_id:
            yield Removable(folder, run.number, "part of a savepoint")


def _checkpoints(
    runs: Sequence[Run], folders: Folders, kept: Collection[str], alive: Collection[str]
) -> Iterator[Removable]:
    there = {folder.name: folder for folder in folders.checkpoints.folders()}
    # A launcher may give several runs one job id. They share a folder.
    last_of_ids = {run.job_id: run for run in runs if run.job_id != runs[-1].job_id}
    for run in last_of_ids.values():
        folder = there.get(run.job_id)
        if folder is None or run.job_id in alive or any(path.startswith(f"{folder.uri}/") for path in kept):
            continue
        yield Removable(folder, run.number, "checkpoints")
