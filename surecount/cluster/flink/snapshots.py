"""List and read the snapshots of a job: savepoints and retained checkpoints."""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from surecount._util.waiting import WaitTimeoutError, wait_until
from surecount.cluster.flink import s3
from surecount.cluster.flink.outages import repeatable
from surecount.cluster.flink.rest import Flink
from surecount.cluster.flink.run_ledger import Run, begun
from surecount.cluster.flink.snapshot_metadata import Ask
from surecount.cluster.flink.snapshot_metadata import reader as _reader
from surecount.cluster.flink.storage import Folder, uri_of
from surecount.cluster.kafka.partition import TopicPartition
from surecount.errors import SurecountError

Committable = tuple[str, int, int]
"""Transactional id, producer id and producer epoch of a transaction that is still to be committed."""

SAVEPOINT_DIR, CHECKPOINT_DIR = "execution.checkpointing.savepoint-dir", "execution.checkpointing.dir"

UID_PREFIX = "uid_prefix"
"""The key in a run's ``versions`` for :func:`uid_prefix_of`."""

_COMMITTED = -3
"""The connector's marker for a partition that starts at the offset committed by its consumer group."""

# On a busy machine, the job may complete the next checkpoint before all are read.
_MAX_LISTINGS = 10
_REMOVAL_S = 15.0

_CHECKPOINT = re.compile(r"chk-(\d+)")


@dataclass(frozen=True)
class Snapshot:
    """A checkpoint or savepoint of a job.

    - ``run``: the run that made it.
    - ``max_parallelism``: 0 if the job has no keyed state.
    - ``offsets``: the next offset to read of each partition.
    - ``committables``: transactions that a job must commit when it starts from this snapshot, unless they are
      committed.
    - ``moved``: whether ``offsets`` were translated to topics that were restored from a backup.
    - ``recovery_number``: the recovery number for a run that starts from this snapshot.
    - ``is_final``: whether it is the savepoint of a stop. ``is_even``: whether it has the mark of that placement.
    - ``keeps_drain``: whether it is drained, and knows which windows that has closed. Snapshots up to 0.5.0 do not.
    """

    path: str
    run: Run
    id: int
    at_ms: int
    savepoint: bool
    drained: bool
    max_parallelism: int
    offsets: Mapping[TopicPartition, int]
    committables: tuple[Committable, ...] = ()
    moved: bool = False
    recovery_number: int = 0
    is_final: bool = False
    is_even: bool = False
    keeps_drain: bool = False


@dataclass(frozen=True)
class Folders:
    """The folders in which a Flink cluster keeps savepoints and checkpoints.

    With entropy injection, ``checkpoints`` has only the ``_metadata`` of each checkpoint, which names its other files.
    """

    savepoints: Folder
    checkpoints: Folder

    @classmethod
    def of(cls, flink: Flink) -> Folders:
        """Read both folders from the cluster's configuration.

        Raises SurecountError if one is not set, or is in a store for which commands have no endpoint.
        """
        settings = flink.settings()
        names = (SAVEPOINT_DIR, CHECKPOINT_DIR)
        for name in names:
            if not settings.get(name):
                raise SurecountError(
                    f"{name} is not set on the Flink cluster at {flink.url}: no job could be restored after a failure",
                    f"set {name} in Flink's config.yaml to a folder on durable, shared storage",
                )
        savepoints, checkpoints = (uri_of(settings[name]) for name in names)
        if s3.is_s3(savepoints) or s3.is_s3(checkpoints):
            s3.check_endpoint(settings, os.environ)
        return cls(Folder(savepoints), Folder(s3.without_entropy(checkpoints, settings)))

    def uri_of(self, path: str) -> str:
        """Normalize the path of a snapshot. On S3 it gets the scheme with which the cluster names that folder."""
        uri = uri_of(path)
        for folder in (self.savepoints, self.checkpoints):
            if s3.is_s3(uri) and s3.is_s3(folder.uri) and s3.path_of(uri).startswith(f"{s3.path_of(folder.uri)}/"):
                return f"{folder.uri.partition(':')[0]}:{uri.partition(':')[2]}"
        return uri

    def newest_checkpoint(self, job_id: str) -> Folder | None:
        """The complete checkpoint of a job with the highest number; None if there is none."""
        return next(filter(is_complete, reversed(checkpoints_in(self.checkpoints.folder(job_id)))), None)

    def begun(self, runs: Sequence[Run]) -> Sequence[Run]:
        """The runs without the refused ones at the end.

        A refused run with snapshots is kept: Flink had accepted the same run from another command.
        """
        while runs and runs[-1].refused and not self.paths(runs[-1:]):
            runs = runs[:-1]
        return runs

    def paths(self, runs: Iterable[Run]) -> dict[str, Run]:
        """The paths of all complete snapshots of the ``runs``, each with its run. The oldest run comes first."""
        savepoints = self.savepoints.folders()
        found = {}
        for run in runs:
            checkpoints = self.checkpoints.folder(run.job_id).folders()
            made = [folder for folder in savepoints if folder.name.startswith(savepoint_name(run.job_id))]
            made += [folder for folder in checkpoints if _CHECKPOINT.fullmatch(folder.name)]
            made += [Folder(run.adopted)] if run.adopted else []
            own = (folder for folder in made if folder.name not in run.inherited)
            found.update({folder.uri: run for folder in own if is_complete(folder)})
        return found


def checkpoints_in(of_job: Folder) -> list[Folder]:
    """The folders of a job's checkpoints, complete or not, the oldest first."""
    numbered = {int(match[1]): folder for folder in of_job.folders() if (match := _CHECKPOINT.fullmatch(folder.name))}
    return [numbered[number] for number in sorted(numbered)]


def uid_prefix_of(run: Run) -> str:
    """What the uids of surecount's operators begin with in a run's snapshots. Empty unless it is a user's own job."""
    return run.versions.get(UID_PREFIX, "")


def maker(path: str, runs: Iterable[Run]) -> Run:
    """Find the run that made the snapshot at ``path`` by the folder's name. Raises SurecountError if there is none."""
    if run := made_by(path, runs):
        return run
    raise SurecountError(
        f"{path}: no run of this job in the run ledger has made this snapshot",
        "`surecount snapshots PIPELINE` lists all snapshots; write paths as URIs, such as file:///…",
        exit_code=1,
    )


def made_by(path: str, runs: Iterable[Run]) -> Run | None:
    """Like :func:`maker`, or None. Of several runs with one job id, it is the last that has not inherited it."""
    *parents, name = path.rstrip("/").split("/")
    for run in reversed([*runs]):
        has_its_id = name.startswith(savepoint_name(run.job_id)) or parents[-1:] == [run.job_id]
        if run.adopted == path or (has_its_id and name not in run.inherited):
            return run
    return None


def job_id_in(path: str) -> str | None:
    """The job id in the path of a snapshot. A savepoint has only its first digits, which are filled with zeros."""
    match = re.search(r"/(?:([0-9a-f]{32})/chk-\d+|savepoint-([0-9a-f]{6})-[^/]*)$", path)
    return (match[1] or match[2]).ljust(32, "0") if match else None


def lineage(runs: Sequence[Run]) -> list[Run]:
    """The last accepted run and the runs whose snapshots it descends from, the oldest first."""
    found = begun(runs)[-1:]
    while found and (began := found[0].snapshot) is not None:
        found.insert(0, maker(began, [run for run in runs if run.number < found[0].number]))
    return found


def savepoint_name(job_id: str) -> str:
    """The prefix of the folder names of a job's savepoints."""
    return f"savepoint-{job_id[:6]}-"


def read(find_paths: Callable[[], Mapping[str, Run]], environment: Mapping[str, str]) -> list[Snapshot]:
    """Read the snapshots at the paths that ``find_paths`` returns, the oldest first.

    A running job removes old checkpoints. If one disappears before it is read, there is a newer one, so ``find_paths``
    is called again. ``environment`` is that of Flink's command line.

    Raises SurecountError if a snapshot cannot be read: to start from an older one instead would write results twice.
    Also raises it if the job keeps removing checkpoints faster than they can be read.
    """
    known: dict[str, Snapshot] = {}
    missing: set[str] = set()
    with _reader(environment) as ask:
        for _ in range(_MAX_LISTINGS):
            paths = find_paths()
            new = {path: uid_prefix_of(run) for path, run in paths.items() if path not in known and path not in missing}
            snapshots, gone = _parsed(paths, _answers(ask, new), known.values())
            known |= {snapshot.path: snapshot for snapshot in snapshots}
            if not gone:
                return sorted((known[path] for path in paths if path in known), key=lambda s: (s.run.number, s.id))
            missing.update(gone)
    raise SurecountError(
        f"the job removed {gone[-1]} and earlier checkpoints before they could be read",
        "increase checkpoint.interval or Flink's execution.checkpointing.num-retained, or reduce the load of this "
        "machine",
        exit_code=1,
    )


@repeatable
def _answers(ask: Ask, paths: dict[str, str]) -> list[dict[str, Any]]:
    return ask(paths)


def _parsed(
    paths: Mapping[str, Run], answers: list[dict[str, Any]], known: Iterable[Snapshot] = ()
) -> tuple[list[Snapshot], list[str]]:
    """The snapshots, and the paths of those that no longer exist. ``known`` are snapshots that were read before."""
    readable = [(snapshot.run.job_id, snapshot.id) for snapshot in known]
    readable += [(paths[content["path"]].job_id, content["id"]) for content in answers if "error" not in content]
    snapshots, gone = [], []
    for content in answers:
        if error := content.pop("error", None):
            folder = Folder(content["path"])
            newest = max((number for job_id, number in readable if job_id == paths[folder.uri].job_id), default=0)
            if not _is_gone(folder, newest):
                raise SurecountError(
                    f"{folder.uri} cannot be read: {error}", "restore its files, or choose another snapshot"
                )
            gone.append(folder.uri)
            continue
        run = paths[content["path"]]
        offsets = next_offsets(content.pop("offsets"), run)
        committables = tuple(map(tuple, content.pop("committables")))
        snapshots.append(
            Snapshot(
                **content,
                run=run,
                offsets=offsets,
                committables=committables,
                recovery_number=run.recovery_number,
            )
        )
    return snapshots, gone


def _is_gone(snapshot: Folder, newest: int) -> bool:
    """Whether a snapshot that could not be read was removed. ``newest`` is the highest id that was read of its job.

    Flink may remove the ``_metadata`` of an old checkpoint last. It stays if the JobManager is killed before, or the
    storage is down.
    """
    checkpoint = _CHECKPOINT.fullmatch(snapshot.name)
    if checkpoint and int(checkpoint[1]) < newest:
        return True
    within_s = _REMOVAL_S if checkpoint else 0
    try:
        return wait_until(lambda: not is_complete(snapshot), within_s, "its removal")
    except WaitTimeoutError:
        return False


def next_offsets(offsets: Iterable[tuple[str, int, int]], run: Run) -> dict[TopicPartition, int]:
    """The next offset to read of each partition, from the ``offsets`` in a snapshot of ``run``.

    For a partition without a record read, the snapshot may hold a marker for the committed offset. It is replaced by
    the offset that was committed for the run. Remaining values below 0 stand for the earliest offset.
    """
    began = {(topic, partition): offset for topic, partition, offset in run.offsets}
    found = {(topic, partition): offset for topic, partition, offset in offsets}
    return {
        topic_partition: began.get(topic_partition, offset) if offset == _COMMITTED else offset
        for topic_partition, offset in found.items()
    }


def with_translated_offsets(snapshot: Snapshot, runs: Sequence[Run]) -> Snapshot:
    """After a recovery from a backup, replace a snapshot's offsets by those of the restored topics.

    The run ledger has them for the savepoint in the backup. Raises SurecountError for other snapshots that were made
    before the recovery.
    """
    run = snapshot.run
    if run.moved is None and run.recovery_number == runs[-1].recovery_number:
        return snapshot
    if run.moved is None or run.moved.savepoint != Folder(snapshot.path).name:
        raise SurecountError(
            f"{snapshot.path} was made before the topics were restored from a backup",
            "its offsets do not fit the restored topics; start from a later snapshot",
            exit_code=1,
        )
    offsets = {(topic, partition): offset for topic, partition, offset in run.moved.offsets}
    # Open transactions did not survive: their records were restored with the outputs, or are lost.
    return replace(snapshot, offsets=offsets, committables=(), moved=True, recovery_number=run.recovery_number + 1)


def is_complete(folder: Folder) -> bool:
    """Whether a snapshot has its ``_metadata``, which Flink writes last. Otherwise it is unfinished, or removed."""
    return "_metadata" in folder.files()


def latest(runs: Sequence[Run], snapshots: Iterable[Snapshot]) -> Snapshot | None:
    """The snapshot to continue from: the newest of the last run, or if it made none, the one that it started from.

    None if neither is among the ``snapshots``.
    """
    if not runs:
        return None
    last, known = runs[-1], list(snapshots)
    made = [snapshot for snapshot in known if (snapshot.run.number, snapshot.run.job_id) == (last.number, last.job_id)]
    if made:
        return max(made, key=lambda snapshot: snapshot.id)
    return next((snapshot for snapshot in known if snapshot.path == last.snapshot), None)
