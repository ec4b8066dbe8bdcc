"""The folder of a spool: its names, its lock, and its identity.

| file | holds |
|---|---|
| ``lock`` | nothing; the process that uses the folder locks it |
| ``spool.json`` | the spool's id, its newest segment, and positions in followed files |
| ``segments/NUMBER.log`` | frames with events; NUMBER is that of the first event |
| ``segments/NUMBER.keys`` | digests of the requests in that segment |
| ``position.json`` | what the forwarder knows (:mod:`surecount.feed.spool.position`) |
| ``aside.jsonl`` | events that Kafka refuses (:mod:`surecount.feed.spool.aside`) |
| ``dismissed.json`` | how many of them someone has dealt with |
| ``damaged/`` | copies of damaged bytes |
"""

from __future__ import annotations

import fcntl
import os
import re
import secrets
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import orjson
from xxhash import xxh3_64_hexdigest

from surecount._util import private
from surecount._util.durable import replacing, sync
from surecount._util.versions import version_of
from surecount.errors import SurecountError
from surecount.feed.spool.events import FilePosition
from surecount.feed.spool.keys import DIGEST_BYTES, KEPT

VERSION = 1
"""The version of all files of the folder."""
HEAD = "surecount spool %d %s\n"
"""The first line of each segment, with version and id."""
HEAD_BYTES = len(HEAD % (VERSION, "0" * 16))
_HEAD = re.compile(rb"surecount spool (\d) ([0-9a-f]{16})\n")


@dataclass(frozen=True)
class Identity:
    """What a spool is. ``newest`` is the first number of its newest segment, which has to exist; -1 before the first.

    ``files`` has the positions in followed files before the newest segment, by path.
    """

    id: str
    newest: int = -1
    files: Mapping[str, FilePosition] = field(default_factory=dict)

    @property
    def secret(self) -> int:
        """The seed of the checksums."""
        return int(self.id, 16)


class Folder:
    """A spool's folder. Raises SurecountError if it cannot be used."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.segments_path = path / "segments"
        self.identity_file = path / "spool.json"
        self.position_file = path / "position.json"
        self.aside_file = path / "aside.jsonl"
        self.dismissed_file = path / "dismissed.json"
        self._lock: int | None = None

    def create(self) -> None:
        """Create the folder if it is missing, for this user only, and wait until the disk has its name."""
        new = [path for path in (self.path, *self.path.parents) if not path.exists()]
        try:
            private.make_folder(self.path)
            private.make_folder(self.segments_path)
            for path in new:
                sync(path.parent)
        except OSError as error:
            raise SurecountError(f"{self.path}: {error.strerror}", "name a folder that you can write") from error

    def lock(self) -> None:
        """Lock the folder until the process ends. Raises SurecountError if another process has it."""
        self._lock = os.open(self.path / "lock", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        if not self._try_lock(self._lock):
            raise SurecountError(
                f"another spool uses {self.path}", "stop it, or name another folder: each spool needs its own"
            )

    def unlock(self) -> None:
        """Let other processes use the folder."""
        if self._lock is not None:
            os.close(self._lock)
            self._lock = None

    @property
    def is_used(self) -> bool:
        """Whether a process has locked the folder."""
        try:
            file = os.open(self.path / "lock", os.O_RDWR)
        except OSError:
            return False
        try:
            return not self._try_lock(file)
        finally:
            os.close(file)

    @staticmethod
    def _try_lock(file: int) -> bool:
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return False
        return True

    def segments(self) -> list[int]:
        """The first number of each segment, in order."""
        return sorted(int(file.stem) for file in self.segments_path.glob("*.log") if file.stem.isdecimal())

    def segment(self, first: int) -> Path:
        """The file of a segment."""
        return self.segments_path / f"{first:020}.log"

    def keys(self, first: int) -> Path:
        """The file with the digests of a segment's requests."""
        return self.segments_path / f"{first:020}.keys"

    def keys_files(self) -> list[int]:
        """The segments whose requests are in a file, also those that are deleted since, in order."""
        return sorted(int(file.stem) for file in self.segments_path.glob("*.keys") if file.stem.isdecimal())

    def save_keys(self, first: int, digests: bytes) -> None:
        """Save the digests of a segment's requests, and delete files that are not needed any more."""
        with self.keys(first).open("wb") as file:
            file.write(digests)
            file.flush()
            os.fsync(file.fileno())
        newer = 0
        for one in reversed(self.keys_files()):
            size = self.keys(one).stat().st_size
            if (newer >= KEPT * DIGEST_BYTES or not size) and not self.segment(one).exists():
                self.keys(one).unlink(missing_ok=True)
            newer += size

    def identity(self) -> Identity | None:
        """The spool's identity; None if the folder is new.

        If ``spool.json`` is missing or damaged, it comes from the segments, without positions in files. Raises
        SurecountError if no file tells it, or if a newer version wrote the folder.
        """
        content = read_json(self.identity_file)
        if content is not None:
            version_of(content, VERSION, str(self.path))
            files = {path: FilePosition(*position) for path, position in content["files"].items()}
            return Identity(content["id"], content["newest"], files)
        numbers = self.segments()
        for first in reversed(numbers):
            with self.segment(first).open("rb") as file:
                if found := _HEAD.match(file.read(HEAD_BYTES)):
                    version_of({"version": int(found[1]) or 1}, VERSION, str(self.path))
                    return Identity(found[2].decode(), numbers[-1])
        if numbers:
            raise SurecountError(
                f"{self.path} is damaged: neither spool.json nor a segment has the spool's id",
                "restore spool.json from a backup, or use another folder",
            )
        return None

    def save_identity(self, identity: Identity) -> None:
        """Replace ``spool.json``."""
        files = {path: tuple(position) for path, position in identity.files.items()}
        content = {"version": VERSION, "id": identity.id, "newest": identity.newest, "files": files}
        write_json(self.identity_file, content)

    def set_aside(self, name: str, data: bytes) -> Path:
        """Keep a copy of damaged bytes, and return its file."""
        copies = self.path / "damaged"
        private.make_folder(copies)
        file = copies / name
        file.write_bytes(data)
        return file


def new_identity() -> Identity:
    """A new spool."""
    return Identity(secrets.token_hex(8))


def moved(identity: Identity, newest: int, files: Mapping[str, FilePosition]) -> Identity:
    """The identity with another newest segment, and newer positions in files."""
    return replace(identity, newest=newest, files={**identity.files, **files})


def read_json(file: Path) -> Any:
    """The content of a file that :func:`write_json` wrote; None if it is missing or damaged."""
    try:
        content = orjson.loads(file.read_bytes())
    except (OSError, orjson.JSONDecodeError):
        return None
    # Files of earlier versions have no checksum.
    return (
        content if isinstance(content, dict) and content.pop("checksum", None) in (None, _checksum(content)) else None
    )


def _checksum(content: Mapping[str, object]) -> str:
    return xxh3_64_hexdigest(orjson.dumps(content))


def write_json(file: Path, content: Mapping[str, object]) -> None:
    """Replace a file in one step, and wait until the disk has it."""
    with replacing(file) as stream:
        stream.write(orjson.dumps({**content, "checksum": _checksum(content)}))
