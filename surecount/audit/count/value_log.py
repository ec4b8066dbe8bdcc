"""The distinct values of a continuous audit on disk. A month's sets are large, so a save appends only the new values.

The file has Arrow streams, each with some values of one set. The state says how much of it counts. So both belong
together, whenever the process or the machine stops.
"""

from __future__ import annotations

import os
import zlib
from collections import defaultdict
from collections.abc import Mapping
from pathlib import Path
from typing import IO, NamedTuple

import pyarrow as pa

from surecount._util import private
from surecount._util.durable import sync
from surecount.audit.count.durable import read_table, unusable, write_table

_NAME = b"set"
_PIECE_ROWS = 500_000
_BLOCK_BYTES = 1 << 20
_SPARE_BYTES = 1 << 20
_MOST_GROWTH = 2
"""Forgotten values stay in the file, until it is so many times as large as the sets."""


class Extent(NamedTuple):
    """What counts: the first ``size`` bytes of the file with a ``number``. They have this CRC-32."""

    number: int = 0
    size: int = 0
    checksum: int = 0


class ValueLog:
    """The files ``PATH-1``, ``PATH-2`` …, of which a state needs one at most."""

    def __init__(self, path: Path) -> None:
        self._folder = path.parent
        self._prefix = f"{path.name}-"
        self._committed = Extent()

    def read(self, extent: Extent) -> dict[str, pa.Table]:
        """The sets, which may have forgotten values. Raises OSError, and ValueError for a missing or damaged file."""
        if not extent.size:
            return {}
        path = self._path(extent.number)
        if not path.exists():
            raise ValueError(f"{path.name} is missing")
        pieces = defaultdict(list)
        with path.open("rb") as file:
            if _checksum(file, extent.size) != extent.checksum:
                raise ValueError(f"the checksum of {path.name} differs")
            file.seek(0)
            while file.tell() < extent.size:
                piece = read_table(file)
                pieces[piece.schema.metadata[_NAME].decode()].append(piece)
        return {name: pa.concat_tables(its) for name, its in pieces.items()}

    def write(self, sets: Mapping[str, pa.Table], saved_rows: Mapping[str, int]) -> Extent:
        """Make sets durable, whose first ``saved_rows`` were in the last commit. Raises SurecountError."""
        most_bytes = _MOST_GROWTH * sum(table.nbytes for table in sets.values()) + _SPARE_BYTES
        try:
            if any(saved_rows.values()) and 0 < self._committed.size <= most_bytes:
                new = {name: table.slice(saved_rows[name]) for name, table in sets.items()}
                return self._append(self._committed, new)
            return self._begin(sets) if sets else Extent()
        except OSError as error:
            raise unusable(self._folder, error) from error

    def commit(self, extent: Extent) -> None:
        """Note that the saved state has this extent, and delete the other files. Raises SurecountError."""
        self._committed = extent
        try:
            for number in self._numbers() - {extent.number}:
                self._path(number).unlink()
        except OSError as error:
            raise unusable(self._folder, error) from error

    def _begin(self, sets: Mapping[str, pa.Table]) -> Extent:
        number = max(self._numbers(), default=0) + 1
        private.make_file(self._path(number))
        sync(self._folder)
        return self._append(Extent(number), sets)

    def _append(self, extent: Extent, sets: Mapping[str, pa.Table]) -> Extent:
        with self._path(extent.number).open("r+b") as file:
            file.seek(extent.size)
            for name, table in sets.items():
                named = table.replace_schema_metadata({_NAME: name})
                for first in range(0, len(named), _PIECE_ROWS):
                    write_table(file, named.slice(first, _PIECE_ROWS))
            file.flush()
            os.fsync(file.fileno())
            size = file.tell()
            file.seek(extent.size)
            return Extent(extent.number, size, _checksum(file, size, extent.checksum))

    def _numbers(self) -> set[int]:
        names = (file.name for file in self._folder.iterdir())
        endings = (name.removeprefix(self._prefix) for name in names if name.startswith(self._prefix))
        return {int(ending) for ending in endings if ending.isdecimal()}

    def _path(self, number: int) -> Path:
        return self._folder / f"{self._prefix}{number}"


def _checksum(file: IO[bytes], end: int, so_far: int = 0) -> int:
    while block := file.read(min(_BLOCK_BYTES, end - file.tell())):
        so_far = zlib.crc32(block, so_far)
    return so_far
