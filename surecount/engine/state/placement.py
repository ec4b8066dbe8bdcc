"""Placement: the Flink key of each bucket, which decides the subtask that gets it. Pure.

Flink hashes a key into one of ``state.max_parallelism`` key groups, and gives each subtask a range of groups. A few
keys spread unevenly that way. So the even placement searches for keys whose groups are equally far apart.

State is stored under these keys. No result of :func:`keys` may ever change.
"""

from __future__ import annotations

from functools import cache

import numpy as np
from numpy.typing import NDArray

from surecount.model.spec import EVEN, HASHED

_KEY_LIMIT = 1 << 31
_ROW_HASH = 62
"""``Row.of(key).hashCode() - key``."""
_KEYS_AT_ONCE = 1 << 13
"""How many keys a step of the search hashes. They fit the processor's cache."""


@cache
def keys(placement: str, buckets: int, key_groups: int) -> tuple[int, ...]:
    """Return the Flink key of each bucket. A key is an int32 that is not negative, and ``key % buckets`` is its bucket.

    ``key_groups`` is ``state.max_parallelism``. Raises ValueError for an unknown placement.
    """
    if placement == HASHED:
        return tuple(range(buckets))
    if placement == EVEN:
        groups = _even_groups(buckets, key_groups).tolist()
        return tuple(_least_key(bucket, buckets, group, key_groups) for bucket, group in enumerate(groups))
    raise ValueError(f"unknown placement {placement!r}")


def subtask_of(key: int, parallelism: int, key_groups: int) -> int:
    """Return the index of the subtask to which Flink sends ``Row.of(key)``."""
    group = _groups_of(np.array([key], np.uint32), key_groups)[0]
    return int(group) * parallelism // key_groups


def buckets_by_subtask(placement: str, buckets: int, key_groups: int, parallelism: int) -> list[int]:
    """Return the number of buckets that each subtask gets."""
    if placement == EVEN:
        groups = _even_groups(buckets, key_groups)
    else:
        groups = _groups_of(np.array(keys(placement, buckets, key_groups), np.uint32), key_groups)
    subtasks = groups.astype(np.int64) * parallelism // key_groups
    return list(np.bincount(subtasks, minlength=parallelism).tolist())


def _even_groups(buckets: int, key_groups: int) -> NDArray[np.uint32]:
    """Cut the key groups into one equal slice for each bucket, and return the last group of each slice.

    Any range of groups then has its share of the buckets, rounded up or down.
    """
    slice_ends = np.arange(1, buckets + 1, dtype=np.int64) * key_groups
    return ((slice_ends - 1) // buckets).astype(np.uint32)


def _least_key(bucket: int, buckets: int, group: int, key_groups: int) -> int:
    """Return the least ``bucket + k * buckets`` in a key group.

    Without such an int32, return ``bucket``. That takes thousands of buckets and groups, and then hits one in millions.
    """
    step = buckets * min(_KEYS_AT_ONCE, 4 * key_groups)
    for first in range(bucket, _KEY_LIMIT, step):
        candidates = np.arange(first, min(first + step, _KEY_LIMIT), buckets, dtype=np.uint32)
        hits = candidates[_groups_of(candidates, key_groups) == group]
        if len(hits):
            return int(hits[0])
    return bucket


def _groups_of(row_keys: NDArray[np.uint32], key_groups: int) -> NDArray[np.uint32]:
    """Flink's key group of ``Row.of(key)``: MurmurHash3 of the row's hash code, without its sign, modulo the groups."""
    code = (row_keys + np.uint32(_ROW_HASH)) * np.uint32(0xCC9E2D51)
    code = _rotated(code, 15) * np.uint32(0x1B873593)
    code = _rotated(code, 13) * np.uint32(5) + np.uint32(0xE6546B64)
    code ^= np.uint32(4)
    code ^= code >> np.uint32(16)
    code *= np.uint32(0x85EBCA6B)
    code ^= code >> np.uint32(13)
    code *= np.uint32(0xC2B2AE35)
    code ^= code >> np.uint32(16)
    # The least int32 has no positive counterpart. Flink takes 0 for it.
    magnitude = np.abs(code.view(np.int32)).view(np.uint32) & np.uint32(0x7FFFFFFF)
    divisor = np.uint32(key_groups)
    return magnitude - magnitude // divisor * divisor  # NumPy divides by a constant much faster than it takes `%`


def _rotated(words: NDArray[np.uint32], bits: int) -> NDArray[np.uint32]:
    return words << np.uint32(bits) | words >> np.uint32(32 - bits)
