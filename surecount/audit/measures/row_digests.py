"""Digest rows in 128 bits, by *tabulation*: each cell is hashed with its column's label, and the hashes are combined
by exclusive or. Pure.

Two different rows collide as rarely as two hashes do. But a value that many rows have is hashed only once.
"""

from __future__ import annotations

import numpy as np
import numpy.typing as npt
import pyarrow as pa
from xxhash import xxh3_128_digest

Words = npt.NDArray[np.int64]
"""A matrix with a line for each row: the high and the low word of its digest."""

_BEFORE_VALUE = b"\xff"  # UTF-8 has neither of these
_NULL = b"\xfe"


def cell_digests(label: str, column: pa.Array) -> Words:
    """The digest of each cell. The columns of a row need different labels: equal digests would cancel each other."""
    encoded = column.dictionary_encode()
    values = encoded.dictionary.to_numpy(zero_copy_only=False).tolist()
    if column.type not in (pa.binary(), pa.large_binary()):
        values = [str(value).encode() for value in values]
    prefix = label.encode() + _BEFORE_VALUE
    texts = [*map(prefix.__add__, values), label.encode() + _NULL]
    words = np.frombuffer(b"".join(map(xxh3_128_digest, texts)), "<i8").reshape(-1, 2)
    numbers = encoded.indices.fill_null(len(values)) if column.null_count else encoded.indices
    digests: Words = words.take(numbers.to_numpy(), axis=0)
    return digests
