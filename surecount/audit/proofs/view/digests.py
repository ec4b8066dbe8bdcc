"""Rows as keys and numbers, and the arithmetic of digests: each number is weighted by a hash of its row key. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from decimal import Decimal
from functools import lru_cache
from hashlib import blake2b

RowKey = tuple[str | int | bool | None, ...]
"""What identifies a row, such as a table, a key and a window."""
Numbers = Mapping[str, int | Decimal | None]
"""Numbers of a row by name. None counts as 0."""

PRIME = (1 << 127) - 1


def hash_of(row_key: RowKey) -> int:
    """The weight of a row."""
    return int.from_bytes(blake2b(repr(row_key).encode("utf-8", "surrogatepass"), digest_size=15).digest(), "little")


@lru_cache(maxsize=4096)
def name_weight(name: str) -> int:
    """The weight of a column."""
    return hash_of((name,))


def residue(number: int | Decimal) -> int:
    """The number in the field of integers modulo a prime, in which 1/10 is an integer, too."""
    if isinstance(number, int):
        return number % PRIME
    numerator, denominator = number.as_integer_ratio()
    return numerator * _inverse(denominator) % PRIME


@lru_cache(maxsize=4096)
def _inverse(denominator: int) -> int:
    return pow(denominator, -1, PRIME)
