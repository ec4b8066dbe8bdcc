"""Write Arrow's columns as lines of JSON, without a Python object for each value.

The bytes are those that orjson writes for the same rows: ``send`` knows a file by them.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import lru_cache
from typing import Any, NamedTuple

import numpy as np
import numpy.typing as npt
import orjson
import pyarrow as pa
import pyarrow.compute as pc

_QUOTE, _BACKSLASH, _BLANK = b'"\\ '
_SCANNED_BYTES = 1 << 20


class JsonColumn(NamedTuple):
    """The JSON of each value of a column. ``quote`` is still to be put around its ``texts``. A null stays one."""

    texts: pa.StringArray
    quote: str = ""


def strings(values: Sequence[bytes | None]) -> pa.StringArray:
    """Make a column. ``pa.array``, ``pa.scalar`` and ``to_numpy`` would import pandas, which takes a second."""
    ends = np.cumsum([0, *(len(value or b"") for value in values)])
    if ends[-1] >= 1 << 31:
        raise pa.ArrowCapacityError("a column has over 2 GiB in a few rows")
    valid = np.packbits([value is not None for value in values], bitorder="little") if None in values else None
    return pa.StringArray.from_buffers(
        len(values),
        pa.py_buffer(ends.astype(np.int32)),
        pa.py_buffer(b"".join(filter(None, values))),
        None if valid is None else pa.py_buffer(valid),
    )


@lru_cache(maxsize=4_096)
def text(value: str | None) -> pa.StringScalar:
    """A constant for Arrow's functions."""
    return strings([None if value is None else value.encode()])[0]


def numbers_of(column: pa.Array, kind: type[np.generic]) -> npt.NDArray[Any]:
    """The numbers of a column of this type. A null has any value."""
    return np.frombuffer(column.buffers()[1] or b"", kind, len(column), column.offset * np.dtype(kind).itemsize)


def bytes_of(column: pa.StringArray) -> memoryview:
    """All strings of a column in a row."""
    _, offsets, data = column.buffers()
    if data is None:
        return memoryview(b"")
    starts = np.frombuffer(offsets, np.int32)
    return memoryview(data)[starts[column.offset] : starts[column.offset + len(column)]]


def sizes_of(column: pa.StringArray) -> npt.NDArray[np.int32]:
    """The size of each string in bytes. A null has any size."""
    return numbers_of(pc.binary_length(column), np.int32)


def of_strings(column: pa.StringArray) -> JsonColumn:
    """Escape strings, which have to be valid UTF-8."""
    data = np.frombuffer(bytes_of(column), np.uint8)
    special: set[int] = set()
    for start in range(0, len(data), _SCANNED_BYTES):
        part = data[start : start + _SCANNED_BYTES]
        special.update(code for code in (_BACKSLASH, _QUOTE) if (part == code).any())
        if part.min() < _BLANK:
            special.update(np.unique(part[part < _BLANK]).tolist())
    # The backslash has the highest code. It has to be first, since each escape adds one.
    for character in map(chr, sorted(special, reverse=True)):
        column = pc.replace_substring(column, character, orjson.dumps(character)[1:-1])
    return JsonColumn(column, '"')


def objects(columns: Mapping[str, JsonColumn], end: str = "") -> pa.StringArray:
    """The JSON object of each row, and ``end`` after it. There has to be a column."""
    parts = []
    before = "{"
    for name, (texts, quote) in columns.items():
        if texts.null_count:
            texts, quote = _with_nulls(texts, quote), ""
        parts += [text(f"{before}{orjson.dumps(name).decode()}:{quote}"), texts]
        before = f"{quote},"
    return pc.binary_join_element_wise(*parts, text(before.removesuffix(",") + "}" + end), text(""))


def _with_nulls(texts: pa.StringArray, quote: str) -> pa.StringArray:
    if quote:
        texts = pc.binary_join_element_wise(text(quote), texts, text(quote), text(""))
    return pc.coalesce(texts, text("null"))
