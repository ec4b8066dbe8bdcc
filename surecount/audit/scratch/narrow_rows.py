"""Leave out the bytes that are the same in all of some rows, such as the upper halves of times and offsets. Pure."""

from __future__ import annotations

from functools import lru_cache

import numpy as np
import numpy.typing as npt

RowBytes = npt.NDArray[np.uint8]
"""A matrix with a line for each row."""

_SIDE_BY_SIDE = 64
"""So many rows are compared as one line. NumPy is slow on short lines."""


class Narrowing:
    """Fits one or more rows. Each then takes ``width`` bytes. The two rows ``sample`` give the same narrowing."""

    __slots__ = ("_first", "_stretches", "sample", "width")

    def __init__(self, rows: RowBytes) -> None:
        self._first = rows[0].tobytes()
        self.sample = np.stack([_reduced(np.bitwise_and, rows), _reduced(np.bitwise_or, rows)])
        varies = self.sample[0] != self.sample[1]
        self._stretches = _stretches(len(varies), tuple(np.flatnonzero(varies).tolist()))
        self.width = int(varies.sum())

    def narrowed(self, rows: RowBytes) -> bytes:
        """The varying bytes of some of these rows."""
        wide, narrow = self._stretches
        return rows.reshape(-1).view(wide).astype(narrow).tobytes()

    def widened(self, narrowed: bytes, size: int) -> RowBytes:
        """The ``size`` rows with these varying bytes."""
        wide, narrow = self._stretches
        rows = np.frombuffer(bytearray(self._first) * size, np.uint8)
        if self.width:
            rows.view(wide)[:] = np.frombuffer(narrowed, narrow)
        return rows.reshape(size, -1)


@lru_cache(maxsize=256)
def _stretches(width: int, varying: tuple[int, ...]) -> tuple[np.dtype[np.void], np.dtype[np.void]]:
    """Two types with a field for each stretch of varying bytes: that of a whole row, and one without gaps."""
    begins = [at for at in varying if at - 1 not in varying]
    ends = [at + 1 for at in varying if at + 1 not in varying]
    fields = {
        "names": [*map(str, begins)],
        "formats": [f"V{end - begin}" for begin, end in zip(begins, ends, strict=True)],
    }
    return np.dtype({**fields, "offsets": begins, "itemsize": width}), np.dtype(fields)  # type: ignore[call-overload]


def _reduced(operation: np.ufunc, rows: RowBytes) -> RowBytes:
    size, width = rows.shape
    whole = size - size % _SIDE_BY_SIDE
    lines = operation.reduce(rows[:whole].reshape(-1, _SIDE_BY_SIDE * width))
    reduced: RowBytes = operation.reduce(np.concatenate([lines.reshape(-1, width), rows[whole:]]))
    return reduced
