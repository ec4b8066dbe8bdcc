"""The values of a ``distinct`` measure as hashes (:mod:`.value_hashes`), each with its key."""

from __future__ import annotations

import struct
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import pairwise
from typing import ClassVar, Self

import numpy as np
import numpy.typing as npt
import pyarrow as pa

from surecount.engine.fields.arrow_columns import to_mask
from surecount.engine.windowing import value_hashes
from surecount.engine.windowing.value_hashes import Hashes, Rows

Bools = npt.NDArray[np.bool_]


_SAMPLE = 500
"""So many values show whether those of a batch repeat."""
_HEADER = struct.Struct("<II")  # number of values, number of keys


@dataclass(frozen=True)
class Values:
    """Pairs of key and value. ``hashes`` tell the pairs apart. Pair i has the key whose hash is ``keys[owners[i]]``."""

    hashes: Hashes
    owners: Rows
    keys: Hashes
    _KEY_WORDS: ClassVar[int] = 2

    def __len__(self) -> int:
        return len(self.hashes)

    @classmethod
    def of(cls, column: pa.Array, rows: Rows, owners: Rows, keys: Hashes) -> Values:
        """Hash some rows of a field's column, each with its key. Nulls are left out."""
        if column.null_count:
            is_valid = to_mask(column.is_valid())[rows]
            rows, owners = rows[is_valid], owners[is_valid]
        return cls(value_hashes.of_pairs(keys.take(owners, axis=0), column, rows), owners, keys)

    @classmethod
    def joined(cls, parts: Sequence[Self]) -> Self:
        """Concatenate at least one list of values. Each key is then there once."""
        keys = np.concatenate([part.keys for part in parts])
        order, is_first = _sorted(keys)
        numbers = np.empty(len(keys), np.min_scalar_type(np.count_nonzero(is_first)))
        numbers[order] = np.cumsum(is_first) - 1
        of_parts = np.split(numbers, np.cumsum([len(part.keys) for part in parts[:-1]], dtype=np.int64))
        owners = np.concatenate([new.take(part.owners) for new, part in zip(of_parts, parts, strict=True)])
        return cls(np.concatenate([part.hashes for part in parts]), owners, keys.take(order[is_first], axis=0))

    @classmethod
    def decode(cls, data: bytes) -> Self:
        """Decode the output of :meth:`encode`."""
        values, keys = _HEADER.unpack_from(data)
        words = np.frombuffer(data, np.uint64, 2 * values + cls._KEY_WORDS * keys, _HEADER.size)
        owners = np.frombuffer(data, np.min_scalar_type(keys), values, _HEADER.size + words.nbytes)
        return cls(words[: 2 * values].reshape(-1, 2), owners, words[2 * values :].reshape(-1, cls._KEY_WORDS))

    def encode(self) -> bytes:
        """Return both numbers, the hashes, the keys, and the owners in as few bytes each as the number of keys."""
        owners = self.owners.astype(np.min_scalar_type(len(self.keys)))
        return b"".join([_HEADER.pack(len(self), len(self.keys)), self.hashes.data, self.keys.data, owners.data])

    def take(self, rows: Rows) -> Self:
        """Return some of the values."""
        return type(self)(self.hashes.take(rows, axis=0), self.owners.take(rows), self.keys)

    def are_first(self) -> Bools:
        """Return which pairs have not occurred before."""
        order, is_first = _sorted(self.hashes)
        are_first = np.ones(len(self), bool)
        are_first[order[~is_first]] = False
        return are_first

    def unique(self) -> Self:
        """Return each pair once."""
        order, is_first = _sorted(self.hashes)
        return self if is_first.all() else self.take(order.compress(is_first))

    def counts(self) -> npt.NDArray[np.intp]:
        """Return the number of values of each key."""
        return np.bincount(self.owners, minlength=len(self.keys))

    def distinct_counts(self) -> npt.NDArray[np.intp]:
        """Return the number of different values of each key."""
        order, is_first = _sorted(self.hashes)
        return np.bincount(self.owners.take(order.compress(is_first)), minlength=len(self.keys))

    def trimmed(self) -> Self:
        """Leave out the keys that have no value."""
        is_used = self.counts() > 0
        if is_used.all():
            return self
        return type(self)(self.hashes, (np.cumsum(is_used) - 1).take(self.owners), self.keys[is_used])


def encoded(values: Values, bounds: Sequence[int]) -> Iterator[bytes]:
    """Encode the values of each range of keys between two ``bounds``. The ``owners`` must be sorted.

    Repetitions are left out for as long as that saves an eighth. The set finds the others.
    """
    rows = np.searchsorted(values.owners, np.array(bounds, values.owners.dtype)).tolist()
    has_repetitions = True
    for (first, end), (low, high) in zip(pairwise(bounds), pairwise(rows), strict=True):
        part = Values(values.hashes[low:high], values.owners[low:high] - first, values.keys[first:end])
        if has_repetitions:
            part = part.unique()
            has_repetitions = high - low < _SAMPLE or 8 * len(part) <= 7 * (high - low)
        yield part.encode()


def _sorted(hashes: Hashes) -> tuple[Rows, Bools]:
    """Return the rows in an order in which equal hashes are adjacent, earlier rows first, and which are the first."""
    # Sorting numbers is several times faster than argsort. So the lowest bits of the first word make way for the row.
    low = np.uint64((1 << len(hashes).bit_length()) - 1)
    packed = hashes[:, 0] & ~low
    packed |= np.arange(len(hashes), dtype=np.uint64)
    packed.sort()
    is_first = np.ones(len(hashes), bool)
    np.greater(packed[1:] ^ packed[:-1], low, out=is_first[1:])
    order = (packed & low).view(np.int64)
    tied = np.flatnonzero(~is_first)
    if not np.array_equal(hashes.take(order[tied], axis=0), hashes.take(order[tied - 1], axis=0)):
        order = np.lexsort((hashes[:, 1], hashes[:, 0]))
        is_first[1:] = (hashes[order[1:]] != hashes[order[:-1]]).any(axis=1)
    return order, is_first
