"""Compress columns of integers by *planes*: the first bytes of all values, then their second bytes, and so on. Pure.

Each plane is compressed alone. So a column takes about as many bits as its values vary, whatever its type.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any

import numpy as np
import numpy.typing as npt
import pyarrow as pa

from surecount.audit.outputs.offsets.matching import U64

Column = npt.NDArray[Any]

_LENGTH = np.dtype("<u4")
_ZSTD = pa.Codec("zstd", compression_level=1)
_ONE = np.uint64(1)


def encoded(columns: Sequence[Column]) -> bytes:
    """The lengths of all planes, and then the planes."""
    planes = [_compressed(plane) for column in columns for plane in _planes_of(column)]
    return np.array([*map(len, planes)], _LENGTH).tobytes() + b"".join(planes)


class PlaneReader:
    """Reads the columns of :func:`encoded` in their order. ``planes`` is the number of bytes of all their types."""

    def __init__(self, content: bytes | memoryview, planes: int) -> None:
        self._content = memoryview(content)
        self._lengths = iter(np.frombuffer(content, _LENGTH, planes).tolist())
        self._position = planes * _LENGTH.itemsize

    def column(self, kind: npt.DTypeLike, size: int) -> Column:
        """The next column, which has ``size`` values."""
        values = np.zeros(size, kind)
        width = values.dtype.itemsize
        for number in range(width):
            length = next(self._lengths)
            plane = self._content[self._position : self._position + length]
            self._position += length
            if length:
                plain = plane if length == size else _ZSTD.decompress(plane, size)
                values.view(np.uint8)[number::width] = np.frombuffer(plain, np.uint8)
        return values


def steps_of(values: Column) -> U64:
    """The differences between 64-bit values, in zigzag encoding: small ones are small whatever their sign."""
    steps = np.asarray(np.diff(values.view(np.int64), prepend=0), np.int64)
    return np.asarray((steps << 1) ^ (steps >> 63)).view(np.uint64)


def values_of(steps: U64, kind: npt.DTypeLike) -> Column:
    """Undo :func:`steps_of`."""
    return np.cumsum((steps >> _ONE) ^ -(steps & _ONE)).view(kind)


def _planes_of(column: Column) -> Iterator[Column]:
    as_bytes = np.ascontiguousarray(column).view(np.uint8)
    width = column.dtype.itemsize
    return (np.ascontiguousarray(as_bytes[number::width]) for number in range(width))


def _compressed(plane: Column) -> bytes:
    """Nothing for zeros, and the plane itself unless compression makes it shorter."""
    if not plane.any():
        return b""
    compressed: bytes = _ZSTD.compress(plane, asbytes=True)
    return compressed if len(compressed) < len(plane) else plane.tobytes()
