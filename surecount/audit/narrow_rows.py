"""Leave out the bytes that are the same in all of some rows, such as the upper halves of times and offsets. Pure."""

from __future__ import annotations

import numpy as np
import numpy.typing as npt

RowBytes = npt.NDArray[np.uint8]
"""A matrix with a line for each row."""

_SIDE_BY_SIDE = 64
"""So many rows are compared as one line. NumPy is slow on short lines."""


class Narrowing:
    """Fits one or more rows. Each then takes ``width`` bytes."""

    __slots__ = ("_first", "_varying", "width")

    def __init__(self, rows: RowBytes) -> None:
        self._first = rows[0].copy()
        in_all = _reduced(np.bitwise_and, rows)
        in_any = _reduced(np.bitwise_or, rows)
        self._varying = np.flatnonzero(in_all != in_any)
        self.width = len(self._varying)

    def narrowed(self, rows: RowBytes) -> bytes:
        """The varying bytes of some of these rows."""
        return rows.take(self._varying, axis=1).tobytes()

    def widened(self, narrowed: bytes, size: int) -> RowBytes:
        """The ``size`` rows with these varying bytes."""
        rows = np.tile(self._first, (size, 1))
        rows[:, self._varying] = np.frombuffer(narrowed, np.uint8).reshape(size, self.width)
        return rows


def _reduced(operation: np.ufunc, rows: RowBytes) -> RowBytes:
    size, width = rows.shape
    whole = size - size % _SIDE_BY_SIDE
    lines = operation.reduce(rows[:whole].reshape(-1, _SIDE_BY_SIDE * width))
    reduced: RowBytes = operation.reduce(np.concatenate([lines.reshape(-1, width), rows[whole:]]))
    return reduced
