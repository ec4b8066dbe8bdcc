"""The digests of distinct values in a state of ``audit --follow`` up to version 7: BLAKE2b of a whole row. Pure.

They cannot be converted. So their sets are still asked, until their windows are forgotten.
"""

from __future__ import annotations

from collections.abc import Sequence
from hashlib import blake2b

import numpy as np
import pyarrow as pa

from surecount.audit.measures.codes import CODE, joined, of_times
from surecount.audit.measures.row_digests import Words
from surecount.audit.records.wide_ints import Ints

_SEPARATOR = b"\xff"
_NULL = b"\xfe"


def of_windows(starts: Ints, keys: Sequence[pa.Array]) -> Words:
    """Those of each key and window."""
    return _digests(_parts(starts, keys))


def of_values(starts: Ints, keys: Sequence[pa.Array], name: str, codes: pa.Array) -> Words:
    """Those of a field's value in each key and window. That of a null means nothing."""
    return _digests([*_parts(starts, keys), pa.scalar(name.encode(), CODE), codes.fill_null(b"")])


def _parts(starts: Ints, keys: Sequence[pa.Array]) -> list[pa.Array]:
    texts = (key if key.type == pa.binary() else key.cast(pa.string()) for key in keys)
    return [of_times(starts), *(text.cast(CODE).fill_null(_NULL) for text in texts)]


def _digests(parts: Sequence[pa.Array]) -> Words:
    texts = joined(*parts, separator=_SEPARATOR).to_numpy(zero_copy_only=False)
    digests = b"".join([blake2b(text, digest_size=16).digest() for text in texts])
    return np.frombuffer(digests, "<i8").reshape(-1, 2)
