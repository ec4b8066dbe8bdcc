"""Find a pipeline's snapshots, subtotals and other files, in folders that it shares with other pipelines."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

from surecount.cluster.flink.rest import RUNNING_STATES
from surecount.cluster.flink.run_ledger import job_ids_in
from surecount.cluster.flink.snapshots import savepoint_name, uid_prefix_of
from surecount.cluster.flink.storage import Folder
from surecount.history.generations import own_folder
from surecount.history.stores import SUBTOTALS, store_of
from surecount.model.config import Pipeline
from surecount.operate.keeper.keeper import LEASES
from surecount.operate.lifecycle import prune
from surecount.operate.lifecycle.what_runs import NOTES_VARIABLE, notes_in, notes_on
from surecount.operate.remove.plan import KeptItem, ServiceNote
from surecount.operate.remove.traces import Traces


def snapshots(traces: Traces) -> tuple[list[Folder], list[KeptItem]]:
    """The folders of savepoints and checkpoints to delete, and those that have to stay. Raises SurecountError."""
    folders = traces.folders
    own = job_ids_in(traces.ledgers) | {job.id for job in traces.jobs}
    other_jobs = [job for job in traces.flink.jobs() if job.id not in own]
    others = job_ids_in(ledger for ledger in traces.all_ledgers if ledger not in traces.ledgers)
    others |= {job.id for job in other_jobs}
    of_user = {run.job_id for run in traces.all_runs if uid_prefix_of(run)}
    alive = [job.id for job in other_jobs if job.state in RUNNING_STATES]
    restored = prune.restored_by(traces.flink, folders, alive)

    candidates, kept = [], []
    for folder in (*folders.savepoints.folders(), *folders.checkpoints.folders()):
        if not _is_of(folder, own):
            continue
        # A savepoint's name has only the first digits of a job id, and a launcher may give several jobs one id.
        if _is_of(folder, others):
            kept.append(KeptItem(folder.uri, "it may be of another job"))
        elif _is_of(folder, of_user):
            kept.append(KeptItem(folder.uri, "it has the state of your own job"))
        elif any(f"{path}/".startswith(f"{folder.uri}/") for path in restored):
            kept.append(KeptItem(folder.uri, "another job has started from it"))
        else:
            candidates.append(prune.Removable(folder, 0, "snapshot"))
    unused = prune.unused(candidates, folders, restored)
    kept += [KeptItem(used.folder.uri, "another job uses its files") for used in candidates if used not in unused]
    return [candidate.folder for candidate in unused], kept


def _is_of(folder: Folder, job_ids: set[str]) -> bool:
    return folder.name in job_ids or folder.name.startswith(tuple(map(savepoint_name, job_ids)))


def other_folders(traces: Traces) -> list[Folder]:
    """The subtotals and the lease, and last the run ledgers. Raises SurecountError."""
    savepoints = traces.folders.savepoints
    stores = [store_of(generation, savepoints) for generation in _generations(traces)]
    # These are from before the file had `audit.store`.
    stores += [folder for folder in savepoints.folder(SUBTOTALS).folders() if traces.is_own(folder.name)]
    existing = [folder for folder in dict.fromkeys((*stores, *leases(traces))) if folder.files() or folder.folders()]
    return [*existing, *traces.ledgers]


def leases(traces: Traces) -> list[Folder]:
    """That of ``serve --with-job``."""
    return [data.folder(LEASES).folder(traces.pipeline.name) for data in _data(traces)]


def service_notes(traces: Traces, directory: Path) -> list[ServiceNote]:
    """With these, a service of the next pipeline would begin with this one's rules. Raises SurecountError."""
    folders = [notes_in(directory), *(notes_in(directory, {NOTES_VARIABLE: data.uri}) for data in _data(traces))]
    name = traces.pipeline.name
    return [ServiceNote(folder, note) for folder in dict.fromkeys(folders) for note in notes_on(name, folder)]


def _data(traces: Traces) -> list[Folder]:
    """The ``--data`` of ``serve --with-job``, if the snapshots are in its layout."""
    data, _, name = traces.folders.savepoints.uri.rpartition("/")
    if name != "savepoints" or traces.folders.checkpoints != Folder(data).folder("checkpoints"):
        return []
    return [Folder(data)]


def audit_files(traces: Traces, directory: Path) -> list[Path]:
    """The files and folders of ``audit --follow``, in the place that it has without ``--state``."""
    folders = [own_folder(directory / "audit", generation) for generation in _generations(traces)]
    return sorted(path for folder in folders for path in folder.glob(f"{traces.pipeline.name}.*"))


def _generations(traces: Traces) -> Iterator[Pipeline]:
    return map(traces.pipeline.with_generation, range(1, traces.generations + 1))
