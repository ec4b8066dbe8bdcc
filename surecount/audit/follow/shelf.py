"""What a continuous audit keeps beyond its state: a folder of archives that never change, and a head that names them.

A commit replaces the head. So the head's positions and the archives always belong together, whenever the process or
the machine stops. One process writes, and any may read.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any, NamedTuple

from surecount._util import private
from surecount._util.durable import sync
from surecount._util.versions import version_of
from surecount.audit.count.durable import replace_file, unusable
from surecount.audit.subtotals.archive import DAMAGE, Archive, Members, packed
from surecount.audit.subtotals.manifest import checked_json, parse_checked
from surecount.audit.subtotals.times import Times, as_times
from surecount.errors import SurecountError

VERSION = 3
AT_ONCE = 16
"""So many small archives of one level become one of the next."""
_HEAD = "head.json"
_SUFFIX = ".zip"


class Shelved(NamedTuple):
    """An archive: its number of rows, their times, and how often it was merged."""

    name: str
    rows: int
    times: Times
    level: int


class Shelf:
    """The last commit in a folder, and the changes since. Its methods raise SurecountError."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.head: dict[str, Any] = {}
        """Empty before the first commit."""
        self._committed: list[Shelved] = []
        self._last_number = 0
        if (folder / _HEAD).exists():
            with self._reading(_HEAD):
                content = parse_checked((folder / _HEAD).read_bytes())
                version_of(content, VERSION, str(folder))
                self.head = content["head"]
                self._last_number = content["last_number"]
                self._committed = [
                    Shelved(name, rows, as_times(times), level) for name, rows, times, level in content["archives"]
                ]
        self.archives = [*self._committed]

    @contextmanager
    def opened(self, shelved: Shelved) -> Iterator[Archive]:
        """Read an archive within a block."""
        with self._reading(shelved.name), (self.folder / shelved.name).open("rb") as stream:
            yield Archive(stream)

    def add(self, members: Members, rows: int, times: Times, level: int = 0) -> None:
        """Write an archive. It counts from the next commit on."""
        self._last_number += 1
        shelved = Shelved(f"{self._last_number}{_SUFFIX}", rows, times, level)
        self._write(shelved.name, packed(members))
        self.archives.append(shelved)

    def drop(self, archives: Collection[Shelved]) -> None:
        """Let the next commit delete some archives."""
        self.archives = [one for one in self.archives if one not in archives]

    def to_merge(self, most_rows: int) -> list[Shelved]:
        """Archives that should become one, with ``most_rows`` at most. Mostly there are none."""
        by_level: defaultdict[int, list[Shelved]] = defaultdict(list)
        for one in self.archives:
            if one.rows <= most_rows // AT_ONCE:
                by_level[one.level].append(one)
        return next((some[:AT_ONCE] for some in by_level.values() if len(some) >= AT_ONCE), [])

    def commit(self, head: Mapping[str, Any]) -> None:
        """Replace the head. Then delete what it does not name, also the leftovers of a crash."""
        archives = [[*one] for one in self.archives]
        content = {"version": VERSION, "head": head, "last_number": self._last_number, "archives": archives}
        self._write(_HEAD, checked_json(content))
        self.head = {**head}
        self._committed = [*self.archives]
        named = {_HEAD, *(one.name for one in self.archives)}
        try:
            for file in self.folder.iterdir():
                if file.name not in named and _SUFFIX in file.suffixes:
                    file.unlink()
        except OSError as error:
            raise unusable(self.folder, error) from error

    def roll_back(self) -> None:
        """Forget the changes since the last commit."""
        self.archives = [*self._committed]

    def _write(self, name: str, content: bytes) -> None:
        try:
            if not self.folder.is_dir():
                private.make_folder(self.folder)
                sync(self.folder.parent)
        except OSError as error:
            raise unusable(self.folder, error) from error
        replace_file(self.folder / name, lambda file: file.write(content))

    @contextmanager
    def _reading(self, name: str) -> Iterator[None]:
        try:
            yield
        except PermissionError as error:
            raise unusable(self.folder / name, error) from error
        except MemoryError:  # Arrow's is also one of DAMAGE
            raise
        except DAMAGE as error:
            hint = (
                f"restore it; or delete {self.folder}: the audit then reads again what Kafka still has, and can no "
                "longer prove what Kafka has deleted"
            )
            raise SurecountError(f"{self.folder / name} is missing or damaged: {error}", hint) from error
