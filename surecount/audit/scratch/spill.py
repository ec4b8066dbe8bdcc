"""Divide more rows than fit into memory by a hash of one column, in a temporary file that has no name."""

from __future__ import annotations

import tempfile
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from typing import IO, Any, NamedTuple

import numpy as np
import numpy.typing as npt

from surecount.audit.scratch.narrow_rows import Narrowing
from surecount.errors import SurecountError

Rows = npt.NDArray[np.void]
"""An array with named columns."""

ROWS = 100_000
"""So many rows are in memory at once, unless they all have the same key."""
_CACHED_ROWS = 8_192
"""So many rows fit into a processor's cache."""
_BITS = 7
_PARTS = 1 << _BITS
_FACTOR = np.uint64(0x9E3779B97F4A7C15)
_INVERSE = np.uint64(pow(int(_FACTOR), -1, 1 << 64))


@contextmanager
def writing(file: IO[bytes] | None) -> Iterator[IO[bytes]]:
    """Give a temporary file to write to, a new one for None. Raises SurecountError if its folder is full."""
    try:
        yield (file := file or tempfile.TemporaryFile())  # noqa: SIM115
        file.flush()
    except OSError as error:
        with suppress(OSError):  # a later close would fail on the same buffer, and hide this error
            if file is not None:
                file.close()
        message = f"the audit cannot write a temporary file: {error.strerror or error}"
        raise SurecountError(message, "set TMPDIR to a folder with 100 or more free bytes for each record") from error


def rows_of(kind: np.dtype[np.void], size: int, **columns: Any) -> Rows:
    """Make rows of columns or single values. The other columns are 0."""
    rows = np.zeros(size, kind)
    for name, column in columns.items():
        rows[name] = column
    return rows


def joined_rows(several: Sequence[Rows]) -> Rows:
    """Concatenate arrays with the same columns. As plain bytes, they are copied many times faster."""
    kind = several[0].dtype
    joined: Rows = np.concatenate([rows.view(f"V{kind.itemsize}") for rows in several]).view(kind)
    return joined


def taken_rows(rows: Rows, numbers: npt.NDArray[np.int64]) -> Rows:
    """The rows with some numbers. As plain bytes, they are copied many times faster."""
    taken: Rows = rows.view(f"V{rows.dtype.itemsize}").take(numbers).view(rows.dtype)
    return taken


def hashed(keys: npt.NDArray[np.uint64]) -> npt.NDArray[np.uint64]:
    """The hashes by which a spill divides keys. No two keys have the same."""
    return keys * _FACTOR


def unhashed(hashes: npt.NDArray[np.uint64]) -> npt.NDArray[np.uint64]:
    """Undo :func:`hashed`."""
    return hashes * _INVERSE


def leading_bits(keys: npt.NDArray[np.uint64], bits: int) -> npt.NDArray[np.int64]:
    """Number keys by the first bits of the hash by which a spill divides them. Its parts have few numbers each."""
    return ((hashed(keys) >> np.uint64(1)) >> np.uint64(63 - bits)).astype(np.int64)


class _Chunk(NamedTuple):
    """Rows of a table at a ``position`` of the file. ``bounds`` has the first row of each part."""

    table: str
    kind: np.dtype[np.void]
    narrowing: Narrowing
    position: int
    bounds: npt.NDArray[np.int64]


class Spill:
    """Tables with a column ``key``. Its methods raise SurecountError if the file cannot be written.

    It holds ``scale`` times :data:`ROWS`.
    """

    def __init__(self, key: str, level: int = 0, scale: int = 1) -> None:
        self._key, self._level, self._scale = key, level, scale
        self._rows = scale * ROWS
        self._waiting: dict[str, list[Rows]] = {}
        self._size = 0
        self._file: IO[bytes] | None = None
        self._chunks: list[_Chunk] = []

    def close(self) -> None:
        """Delete the file."""
        if self._file is not None:
            self._file.close()

    @property
    def has_file(self) -> bool:
        """Whether its rows did not fit into memory. Only then can :meth:`parts` be called again."""
        return self._file is not None

    def add(self, table: str, rows: Rows) -> None:
        """Add rows to a table."""
        if len(rows):
            self._waiting.setdefault(table, []).append(rows)
            self._size += len(rows)
            if self._size > self._rows:
                self._store()

    def parts(self) -> Iterator[dict[str, Rows]]:
        """Yield all rows of some keys at a time, by table and in their order. Empty tables are left out."""
        if self._file is None:
            yield {table: joined_rows(self._waiting.pop(table)) for table in [*self._waiting]}
            return
        self._store()
        firsts, first = sum(bounds for *_, bounds in self._chunks), 0
        while first < _PARTS:
            end = max(first + 1, int(np.searchsorted(firsts, firsts[first] + self._rows, "right")) - 1)  # type: ignore[index]
            # The hash has bits for nine levels.
            if firsts[end] - firsts[first] > self._rows and self._level < 8:  # type: ignore[index]
                with closing(Spill(self._key, self._level + 1, self._scale)) as finer:
                    for table, rows in self._read(first, end):
                        finer.add(table, rows)
                    yield from finer.parts()
            else:
                tables: dict[str, list[Rows]] = {}
                for table, rows in self._read(first, end):
                    tables.setdefault(table, []).append(rows)
                if tables:
                    yield {table: joined_rows(tables.pop(table)) for table in [*tables]}
            first = end

    def _read(self, first: int, end: int) -> Iterator[tuple[str, Rows]]:
        assert self._file is not None
        for table, kind, narrowing, position, bounds in self._chunks:
            if size := int(bounds[end] - bounds[first]):
                self._file.seek(position + int(bounds[first]) * narrowing.width)
                rows = narrowing.widened(self._file.read(size * narrowing.width), size)
                yield table, rows.reshape(-1).view(kind)

    def _store(self) -> None:
        with writing(self._file) as file:
            self._file = file
            for table, some in self._waiting.items():
                rows = joined_rows(some)
                hashes = hashed(rows[self._key]) << np.uint64(_BITS * self._level)
                parts = (hashes >> np.uint64(64 - _BITS)).astype(np.uint8)
                bounds = np.concatenate([[0], np.cumsum(np.bincount(parts, minlength=_PARTS))])
                as_bytes = rows.view(np.uint8).reshape(len(rows), -1)
                narrowing = Narrowing(as_bytes)
                self._chunks.append(_Chunk(table, rows.dtype, narrowing, file.tell(), bounds))
                for chosen in np.array_split(np.argsort(parts, kind="stable"), 1 + len(rows) // _CACHED_ROWS):
                    file.write(narrowing.narrowed(as_bytes.take(chosen, axis=0)))
        self._waiting, self._size = {}, 0
