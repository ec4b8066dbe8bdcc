"""The list of a store's files.

The folder decides which files exist, and each file describes itself. The manifest only saves opening them all. So
writers need no lock: whoever finds it out of date or damaged writes it again.

Of sealed :mod:`.volumes`, it has only the series. Whoever changes such a volume, or misses a file of it, deletes its
index. Then the subfolder decides again.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, suppress
from itertools import groupby
from typing import IO, Any, TypeVar, cast

from xxhash import xxh3_64_hexdigest

from surecount._util import clock
from surecount._util.versions import version_of
from surecount.audit.subtotals import volumes
from surecount.audit.subtotals.archive import DAMAGE
from surecount.audit.subtotals.file_format import File, Opened
from surecount.audit.subtotals.volumes import Index, Series, index_of, is_index, volume_of
from surecount.cluster.kafka.partition import TopicPartition
from surecount.errors import SurecountError
from surecount.history.journal.entries import offsets, positions
from surecount.history.log import Offsets
from surecount.history.stores import Folder
from surecount.model.spec import NEVER

T = TypeVar("T")

VERSION = 2
SUFFIX = ".zip"
_NAME = "manifest.json"
_UNLISTED = 32
"""The manifest is written again once it lacks so many files."""
_VERIFIED_AT_ONCE = 8


class LostFileError(SurecountError):
    """A file is missing or damaged. The manifest no longer has it."""


class _WatchedStream:
    """Tells a failed read from damage. Readers of archives report both in the same way."""

    def __init__(self, stream: IO[bytes]) -> None:
        self._stream = stream
        self.has_failed = False

    def read(self, size: int | None = None) -> bytes:
        try:
            return self._stream.read() if size is None or size < 0 else self._stream.read(size)
        except OSError:
            self.has_failed = True
            raise

    def seek(self, offset: int, whence: int = 0) -> int:
        position = self._stream.seek(offset, whence)
        if position > self._stream.size():  # type: ignore[attr-defined]
            raise EOFError("a damaged offset points beyond the end")  # reading there would look like a failure
        return position

    def __getattr__(self, name: str) -> Any:
        return getattr(self._stream, name)


@contextmanager
def reading(folder: Folder, name: str) -> Iterator[IO[bytes]]:
    """Read a file within a block. Raises LostFileError, or SurecountError if it only cannot be read now."""
    watched = None
    try:
        with folder.opened(name) as stream:
            watched = _WatchedStream(stream)
            yield cast(IO[bytes], watched)
    except MemoryError:  # Arrow's is also one of DAMAGE
        raise
    except (SurecountError, *DAMAGE) as error:
        is_unread = watched is None or watched.has_failed
        if folder.has(name) and is_unread:
            message = error.message if isinstance(error, SurecountError) else "a request has failed"
            raise SurecountError(f"{name} cannot be read now: {message}") from error
        raise LostFileError(f"{folder.uri}: {name} is missing or damaged") from error


class Manifest:
    """The files in a folder. Its methods raise SurecountError if the folder cannot be reached.

    The files before the positions ``expired`` were removed for their age. They had no event after ``expired_ms``.
    """

    def __init__(self, folder: Folder) -> None:
        self.folder = folder
        self.expired: dict[TopicPartition, int] = {}
        self.expired_ms = NEVER
        self._heads: dict[str, Sequence[File]] = {}
        """That of each file, and the series of each index."""
        self._indexes: dict[int, list[str]] = {}
        """By volume. Writers that seal one at the same time may leave several."""
        self._volumes: set[int] = set()
        self._listed: set[str] = set()
        self._ignored: set[str] = set()
        self._verified = clock.now_ms()  # not 0, or a process that is often restarted would never reach the last

    def heads(self) -> dict[str, File]:
        """The series of sealed volumes and the files of the others, by name."""
        return {head.name: head for heads in self._heads.values() for head in heads}

    def refresh(self) -> None:
        """Take in what other processes have written and removed."""
        at_top = self.folder.files()
        names = self._present(at_top)
        if _NAME in at_top and not (self._heads and self._heads.keys() <= names):
            self._load(names)
        self._heads = {name: heads for name, heads in self._heads.items() if name in names}
        self._take_in(names)

    def verify(self) -> None:
        """Look into the next few sealed volumes. So a lost file is missed while Kafka still has its records."""
        sealed = sorted(filter(is_index, self._heads))
        for _ in sealed[:_VERIFIED_AT_ONCE]:
            self._verified += 1
            index = sealed[self._verified % len(sealed)]
            if not volumes.is_index_for(index, self._listing(volume_of(index))):
                self.unseal(volume_of(index))

    def add(self, file: File, content: bytes) -> None:
        """Write a file."""
        self.unseal(volume_of(file.name))
        folder, name = self._place(file.name)
        folder.write(name, content)
        self._heads[file.name] = [file]
        self._ignored.discard(file.name)
        if len(self._heads.keys() - self._listed) >= _UNLISTED:
            self.save()

    def remove(self, names: Iterable[str]) -> None:
        """Delete files, and those of series."""
        for volume, of_volume in groupby(sorted(names, key=volume_of), volume_of):
            files = [file for name in of_volume for file in self._names_in(name)]
            self.unseal(volume)
            for file in files:
                self._heads.pop(file, None)
                folder, name = self._place(file)
                folder.delete(name)

    def remove_empty(self, before: int) -> None:
        """Delete the subfolders of earlier volumes that have no files."""
        for volume in self._volumes - {*map(volume_of, self._heads)}:
            if volume < before and not self._listing(volume):
                self.folder.folder(str(volume)).remove()

    def seal(self, volume: int, rows: Sequence[Sequence[File]]) -> None:
        """Write the index of a volume, unless it has other files, too. Each of the ``rows`` becomes a series."""
        names = {file.name for row in rows for file in row}
        if names != self._listing(volume):
            return
        index, content = volumes.encode(volume, rows)
        self.folder.write(index, content)
        self._ignored.discard(index)
        self._indexes.setdefault(volume, []).append(index)
        self._heads[index] = self._read_heads(index)
        for name in names:
            self._heads.pop(name, None)

    def unseal(self, volume: int) -> None:
        """Take the files of a volume instead of its series. A user who may not write does that for this process."""
        if volume not in self._indexes:
            return
        names = self._listing(volume) - self._ignored
        for name in self._indexes.pop(volume):
            self._heads.pop(name, None)
            with suppress(SurecountError), self.index(name) as index:
                files = (file for series in index.series for file in index.files(series.name))
                self._heads |= {file.name: [file] for file in files if file.name in names}
            self._ignored.add(name)
            with suppress(SurecountError):
                self.folder.delete(name)
                self._ignored.discard(name)
        self._take_in(names)
        with suppress(SurecountError):
            self.save()

    def expire(self, ends: Offsets, until_ms: int) -> None:
        """Note that files are removed for their age."""
        self.expired |= {at: max(end, self.expired.get(at, 0)) for at, end in ends.items()}
        self.expired_ms = max(self.expired_ms, until_ms)

    def save(self) -> None:
        """Write the manifest."""
        self._load(set())  # another process may have noted that more has expired
        heads = {name: [head.to_json() for head in its] for name, its in self._heads.items()}
        expired = {"expired": positions(self.expired.items()), "expired_ms": self.expired_ms}
        self.folder.write(_NAME, checked_json({"version": VERSION, "heads": heads, **expired}))
        self._listed = {*heads}

    def opened(self, name: str) -> AbstractContextManager[Opened]:
        """Read a file within a block. Raises LostFileError, or SurecountError if it only cannot be read now."""
        return self._reading(name, Opened)

    def index(self, name: str) -> AbstractContextManager[Index]:
        """Read an index within a block. Raises LostFileError."""
        return self._reading(name, Index)

    @contextmanager
    def _reading(self, name: str, reader: Callable[[IO[bytes], str], T]) -> Iterator[T]:
        folder, in_folder = self._place(name)
        try:
            with reading(folder, in_folder) as stream:
                yield reader(stream, name)
        except LostFileError as error:
            self._heads.pop(name, None)
            self._ignored.add(name)
            self.unseal(volume_of(name))
            raise LostFileError(f"{self.folder.uri}: {name} is missing or damaged, and is counted again") from error

    def _present(self, at_top: Sequence[str]) -> set[str]:
        """One index of each sealed volume, and the files of the others."""
        self._volumes = {int(one.name) for one in self.folder.folders() if one.name.isdecimal()}
        indexes: dict[int, list[str]] = {}
        for name in filter(is_index, at_top):
            if name not in self._ignored:
                indexes.setdefault(volume_of(name), []).append(name)
        names = {name for name in at_top if name.endswith(SUFFIX)}
        for volume in self._volumes:
            names.update(indexes[volume][:1] if volume in indexes else self._listing(volume))
        self._indexes = indexes
        return names - self._ignored

    def _listing(self, volume: int) -> set[str]:
        return {f"{volume}/{name}" for name in self.folder.folder(str(volume)).files() if name.endswith(SUFFIX)}

    def _place(self, name: str) -> tuple[Folder, str]:
        subfolder, _, in_folder = name.rpartition("/")
        return self.folder.folder(subfolder) if subfolder else self.folder, in_folder

    def _names_in(self, name: str) -> list[str]:
        if not index_of(name):
            return [name]
        with suppress(LostFileError), self.index(index_of(name)) as index:
            return [*index.times(name)]
        return []

    def _take_in(self, names: set[str]) -> None:
        failure = None
        for name in sorted(names - self._heads.keys()):
            try:
                self._heads[name] = self._read_heads(name)
            except LostFileError:
                continue
            except SurecountError as error:
                self.folder.files()  # if the store does not answer at all, do not wait for each file
                failure = error
        if failure is not None:
            raise failure

    def _read_heads(self, name: str) -> Sequence[File]:
        if is_index(name):
            with self.index(name) as index:
                return index.series
        with self.opened(name) as opened:
            return [opened.file]

    def _load(self, names: set[str]) -> None:
        try:
            lines = self.folder.read(_NAME)
        except SurecountError:
            if self.folder.has(_NAME):  # only it knows what has expired, so it must not be written without that
                raise
            return
        with suppress(SurecountError, *DAMAGE):
            content = parse_checked(lines)
            version_of(content, VERSION, _NAME)
            self.expire(offsets(content["expired"]), content["expired_ms"])
            listed = content["heads"]
            for name in sorted(names.intersection(listed) - self._heads.keys()):
                kind = Series if is_index(name) else File
                self._heads[name] = [*map(kind.of_json, listed[name])]
            self._listed = {*listed}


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
