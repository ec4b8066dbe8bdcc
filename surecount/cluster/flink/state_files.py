"""Which files of state the metadata of snapshots refers to.

Flink names each such file by a random UUID, and ``_metadata`` has that name as plain text, whatever the kind of state.
So the name alone tells a file, and no JVM has to understand the snapshots of other jobs. A path would not do: for a
file of a claimed native savepoint, a checkpoint has only the name.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from surecount.cluster.flink.snapshots import checkpoints_in, is_complete
from surecount.cluster.flink.storage import Folder
from surecount.errors import SurecountError

_UUID = re.compile(rb"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}")
_MAX_LISTINGS = 20


def names_in(folder: Folder) -> set[bytes]:
    """The UUIDs of the files of state in a folder and its subfolders."""
    return {uuid for name in folder.all_files() for uuid in _UUID.findall(name.encode())}


def named_by(folder: Folder) -> Iterator[set[bytes]]:
    """The UUIDs in each snapshot of a folder, which is a snapshot itself, or has the checkpoints of a job.

    The job may run meanwhile. Its later checkpoints use only new files, and files of the newest one that is read here.
    Raises SurecountError if a snapshot cannot be read, or if the job removes its checkpoints faster than they are read.
    """
    if (named := _read(folder)) is not None:
        yield named
        return
    read: set[Folder] = set()
    listed = checkpoints_in(folder)
    for _ in range(_MAX_LISTINGS):
        # The oldest first: if one is gone, a later one was complete before.
        for checkpoint in listed:
            if checkpoint not in read and (named := _read(checkpoint)) is not None:
                read.add(checkpoint)
                yield named
        if listed and listed[-1] in read:
            return
        before, listed = listed, checkpoints_in(folder)
        if listed == before:
            return
    raise SurecountError(
        f"nothing was removed: the checkpoints in {folder.uri} were replaced before they could be read",
        "run the command again, or increase Flink's execution.checkpointing.num-retained",
        exit_code=1,
    )


def _read(snapshot: Folder) -> set[bytes] | None:
    """The UUIDs in a snapshot's metadata. None if it is unfinished, or removed."""
    if not is_complete(snapshot):
        return None
    try:
        return set(_UUID.findall(snapshot.read("_metadata")))
    except SurecountError:
        if is_complete(snapshot):
            raise
        return None
