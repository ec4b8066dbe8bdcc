"""The list of a store's files.

The folder decides which files exist, and each file describes itself. The manifest only saves opening them all. So
writers need no lock: whoever finds it out of date or damaged writes it again.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Any

from xxhash import xxh3_64_hexdigest

from surecount.audit.records.times import NEVER
from surecount.audit.subtotals.archive import DAMAGE
from surecount.audit.subtotals.file_format import File, Opened
from surecount.errors import SurecountError
from surecount.history.log import Offsets
from surecount.history.stores import Folder
from surecount.journal.entries import offsets, positions
from surecount.kafka.partition import TopicPartition
from surecount.versions import version_of

VERSION = 1
SUFFIX = ".zip"
_NAME = "manifest.json"
_UNLISTED = 32
"""The manifest is written again once it lacks so many files."""


class LostFileError(SurecountError):
    """A file is missing or damaged. The manifest no longer has it."""


class Manifest:
    """The files in a folder. Its methods raise SurecountError if the folder cannot be reached.

    The files before the positions ``expired`` were removed for their age. They had no event after ``expired_ms``.
    """

    def __init__(self, folder: Folder) -> None:
        self.folder = folder
        self.files: dict[str, File] = {}
        self.expired: dict[TopicPartition, int] = {}
        self.expired_ms = NEVER
        self._listed: set[str] = set()
        self._unreadable: set[str] = set()

    def refresh(self) -> None:
        """Take in what other processes have written and removed."""
        names = {*self.folder.files()}
        if _NAME in names and not (self.files and self.files.keys() <= names):
            self._load()
        self.files = {name: file for name, file in self.files.items() if name in names}
        for name in sorted(names - self.files.keys() - self._unreadable):
            if name.endswith(SUFFIX):
                with suppress(LostFileError), self.opened(name) as opened:
                    self.files[name] = opened.file

    def add(self, file: File, content: bytes) -> None:
        """Write a file."""
        self.folder.write(file.name, content)
        self.files[file.name] = file
        self._unreadable.discard(file.name)
        if len(self.files.keys() - self._listed) >= _UNLISTED:
            self.save()

    def remove(self, name: str) -> None:
        """Delete a file."""
        self.files.pop(name, None)
        self.folder.delete(name)

    def expire(self, ends: Offsets, until_ms: int) -> None:
        """Note that files are removed for their age."""
        self.expired |= {at: max(end, self.expired.get(at, 0)) for at, end in ends.items()}
        self.expired_ms = max(self.expired_ms, until_ms)

    def save(self) -> None:
        """Write the manifest."""
        files = [file.to_json() for file in self.files.values()]
        expired = {"expired": positions(self.expired.items()), "expired_ms": self.expired_ms}
        self.folder.write(_NAME, checked_json({"version": VERSION, "files": files, **expired}))
        self._listed = {*self.files}

    @contextmanager
    def opened(self, name: str) -> Iterator[Opened]:
        """Read a file within a block. Raises LostFileError."""
        try:
            with self.folder.opened(name) as stream:
                yield Opened(stream, name)
        except (SurecountError, *DAMAGE) as error:
            self.folder.files()  # a store that does not answer has lost nothing
            self.files.pop(name, None)
            self._unreadable.add(name)
            raise LostFileError(f"{self.folder.uri}: {name} is missing or damaged, and is counted again") from error

    def _load(self) -> None:
        with suppress(SurecountError, *DAMAGE):
            content = parse_checked(self.folder.read(_NAME))
            version_of(content, VERSION, _NAME)
            listed = {file.name: file for file in map(File.of_json, content["files"])}
            self.files |= {name: file for name, file in listed.items() if name not in self._unreadable}
            self._listed = {*listed}
            self.expire(offsets(content["expired"]), content["expired_ms"])


def checked_json(content: object) -> bytes:
    """A line of JSON, and a line with its checksum."""
    line = json.dumps(content, separators=(",", ":")).encode()
    return b'%b\n"%b"\n' % (line, xxh3_64_hexdigest(line).encode())


def parse_checked(lines: bytes) -> Any:
    """Read these two lines. Raises ValueError."""
    line, checksum = lines.splitlines()
    if json.loads(checksum) != xxh3_64_hexdigest(line):
        raise ValueError("its checksum differs")
    return json.loads(line)
