"""Let a job's snapshots be restored after their folder was moved or copied to another path.

Savepoints name their files by relative paths. Checkpoints and the run ledger have absolute ones, which this rewrites.
Each file is replaced at once, and each path is judged by itself, so a rewrite can be killed and repeated.
"""

from __future__ import annotations

import re
from collections.abc import Collection

from surecount.cluster.flink.run_ledger import Ledger
from surecount.cluster.flink.snapshots import Folders, checkpoints_in, is_complete

_METADATA = "_metadata"
_LENGTH_BYTES = 2
_STATE_FILE = re.compile(
    rb"(?s)(?P<length>..)(?P<path>(?:file|s3[ap]?):/[^\x00-\x1f]*?"
    rb"/(?P<below>(?P<job>[0-9a-f]{32})/(?:shared|taskowned|chk-\d+)/[0-9a-f-]{36}))"
)
"""A path as Java's ``writeUTF`` stores it. ``_metadata`` is read from start to end, so a path may change its length."""


def relocate(folders: Folders, name: str) -> bool:
    """Point the checkpoints and the run ledger of the job ``name`` at ``folders``. Returns whether a path has changed.

    The job must not run. Raises SurecountError.
    """
    ledger = Ledger(folders.savepoints, name)
    known = ledger.known()
    of_jobs = {folder.name: folder for folder in folders.checkpoints.folders() if folder.name in known}
    savepoints = {folder.name: folder for folder in folders.savepoints.folders()}

    def present(snapshot: str) -> str:
        *parents, last = snapshot.split("/")
        if parents and parents[-1] in of_jobs:
            return of_jobs[parents[-1]].folder(last).uri
        return savepoints[last].uri if last in savepoints else snapshot

    has_changed = ledger.rename_snapshots(present)
    for of_job in of_jobs.values():
        for checkpoint in filter(is_complete, checkpoints_in(of_job)):
            metadata = checkpoint.read(_METADATA)
            if (moved := with_folder(metadata, folders.checkpoints.uri, of_jobs)) != metadata:
                checkpoint.write(_METADATA, moved)
                has_changed = True
    return has_changed


def with_folder(metadata: bytes, checkpoints: str, job_ids: Collection[str]) -> bytes:
    """A checkpoint's ``_metadata`` in which the files of these jobs are below the URI ``checkpoints``."""
    folder = checkpoints.replace("file://", "file:", 1).encode()  # as Flink writes it

    def moved(match: re.Match[bytes]) -> bytes:
        if int.from_bytes(match["length"]) != len(match["path"]) or match["job"].decode() not in job_ids:
            return match[0]
        path = folder + b"/" + match["below"]
        return len(path).to_bytes(_LENGTH_BYTES) + path

    return _STATE_FILE.sub(moved, metadata)
