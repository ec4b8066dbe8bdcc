"""The one kind of file that the audit keeps: a ZIP archive of tables. Each member has ZIP's checksum.

Rows with an event id are in *parts*, by a hash of that id. A part's ids are a member of their own, as plain numbers.
So a look-up reads 8 bytes for each row of the parts that it needs, and the other columns only if it finds an id.
"""

from __future__ import annotations

import io
import zipfile
from collections.abc import Mapping
from typing import IO, Any

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq

from surecount.audit.offsets.matching import U64
from surecount.audit.spill import Rows, joined_rows, leading_bits, rows_of
from surecount.audit.subtotals.id_set import IdSet

DAMAGE = (zipfile.BadZipFile, pa.ArrowException, ValueError, KeyError, TypeError, EOFError, RuntimeError, OSError)
"""What reading a damaged file may raise."""

Members = Mapping[str, bytes]

_PART_ROWS = 20_000
"""A part has about so many rows at most."""
_IDS = ".u64"
_RISING = ("position", "origin", "time", "watermark", "content", "value")
"""Differences need fewer bits than these columns have."""


def packed(members: Members) -> bytes:
    """The content of a file."""
    content = io.BytesIO()
    with zipfile.ZipFile(content, "w") as archive:
        for name, member in members.items():
            archive.writestr(zipfile.ZipInfo(name), member)
    return content.getvalue()


def parquet(table: pa.Table, **options: Any) -> bytes:
    """A table as a member."""
    sink = pa.BufferOutputStream()
    pq.write_table(table, sink, compression="zstd", write_statistics=False, **options)
    return bytes(sink.getvalue())


def table_from(rows: Rows, without: str = "") -> pa.Table:
    """The columns of some rows."""
    names = [name for name in rows.dtype.names or () if name != without]
    schema = pa.schema(pa.field(name, pa.from_numpy_dtype(rows.dtype[name]), nullable=False) for name in names)
    return pa.table({name: np.ascontiguousarray(rows[name]) for name in names}, schema)


def rows_from(table: pa.Table, kind: np.dtype[np.void]) -> Rows:
    """The rows of a table. Columns that it lacks are 0."""
    return rows_of(kind, len(table), **{name: table[name].to_numpy() for name in table.column_names})


def id_members(rows: Rows, order: str) -> dict[str, bytes]:
    """Divide rows by their column ``id``. Each part is sorted by the column ``order``."""
    bits = _bits(len(rows))
    numbers = leading_bits(rows["id"], bits)
    ordered = np.argsort(rows[order], kind="stable")
    ordered = ordered[np.argsort(numbers[ordered].astype(np.uint16), kind="stable")]
    ends = np.cumsum(np.bincount(numbers, minlength=1 << bits))
    as_bytes = rows.view(f"V{rows.dtype.itemsize}")  # these are copied many times faster
    members = {}
    for number, chosen in enumerate(np.split(ordered, ends[:-1])):
        part = as_bytes.take(chosen).view(rows.dtype)
        members[f"ids-{number}{_IDS}"] = part["id"].tobytes()
        members[f"ids-{number}.parquet"] = _other_columns(part)
    return members


class Archive:
    """Reads a file. It raises one of :data:`DAMAGE` if what it reads is not what was written."""

    def __init__(self, stream: IO[bytes]) -> None:
        self._archive = zipfile.ZipFile(stream)

    def read(self, name: str) -> bytes:
        """A member."""
        return self._archive.read(name)

    def table(self, name: str) -> pa.Table:
        """A member that is a table."""
        return pq.ParquetFile(pa.BufferReader(self.read(name))).read(use_threads=False)

    def id_rows(self, kind: np.dtype[np.void], size: int) -> Rows:
        """All rows with ids. ``size`` is their number."""
        return joined_rows([self._rows(number, self._ids(number), kind) for number in range(1 << _bits(size))])

    def with_ids(self, ids: IdSet, kind: np.dtype[np.void], size: int) -> Rows:
        """Those of the ``size`` rows that have some ids."""
        found = [np.zeros(0, kind)]
        for number in ids.parts(_bits(size)):
            own = self._ids(number)
            is_sought = ids.has(own)
            if is_sought.any():
                found.append(self._rows(number, own, kind)[is_sought])
        return joined_rows(found)

    def _ids(self, number: int) -> U64:
        return np.frombuffer(self.read(f"ids-{number}{_IDS}"), "<u8")

    def _rows(self, number: int, ids: U64, kind: np.dtype[np.void]) -> Rows:
        rows = rows_from(self.table(f"ids-{number}.parquet"), kind)
        rows["id"] = ids
        return rows


def _bits(rows: int) -> int:
    return (rows // _PART_ROWS).bit_length()


def _other_columns(rows: Rows) -> bytes:
    table = table_from(rows, without="id")
    names = table.column_names
    codes = [name for name in names if rows.dtype[name] == np.uint8]
    encodings = {name: "DELTA_BINARY_PACKED" for name in names if name in _RISING}
    return parquet(table, use_dictionary=codes, column_encoding=encodings)
