"""A small random sample of an input's records, which does not depend on their order. Pure.

It has the smallest hashes of the records, as a "k minimum values" sketch has. Every distinct record has the same chance
to be among them. So their share in another file estimates the share of all records that this file repeats.
"""

from __future__ import annotations

import struct
from base64 import b64decode, b64encode
from collections.abc import Iterable, Iterator, Sequence, Set
from dataclasses import dataclass

from xxhash import xxh3_64_intdigest

SIZE = 128
"""With so many hashes, a share has a standard error of at most 4.4 %. They fit into a consumer group's metadata."""
_ALL_HASHES = 1 << 64
_HASH_BYTES = 8
_LEAST_MATCHES = 8
"""An estimate from fewer matches may be chance."""


def hashes_of(records: Iterable[bytes]) -> Iterator[int]:
    """Yield the hash of each record."""
    return map(xxh3_64_intdigest, records)


@dataclass(frozen=True)
class Sketch:
    """Up to :data:`SIZE` hashes in ascending order. They stay packed, since each note about an input has a sketch."""

    packed: bytes = b""

    @property
    def hashes(self) -> tuple[int, ...]:
        """The hashes, unpacked."""
        return struct.unpack(f">{len(self.packed) // _HASH_BYTES}Q", self.packed)

    @property
    def is_exact(self) -> bool:
        """Whether it has all distinct records of its input."""
        return len(self.packed) < SIZE * _HASH_BYTES

    @property
    def limit(self) -> int:
        """The input has no other record with a smaller hash."""
        return _ALL_HASHES if self.is_exact else int.from_bytes(self.packed[-_HASH_BYTES:])

    def followed_by(self, records: Iterable[bytes]) -> Sketch:
        """Return the sketch after further records."""
        # Of a long input, hardly any record passes this filter.
        smaller = {*filter(self.limit.__gt__, hashes_of(records))}
        if not smaller:
            return self
        smallest = sorted(smaller.union(self.hashes))[:SIZE]
        return Sketch(struct.pack(f">{len(smallest)}Q", *smallest))

    def is_mostly_among(self, present: Set[int]) -> bool:
        """Whether a file with the ``present`` hashes may repeat more than half of the input's records."""
        hashes = self.hashes
        matches = len(present & {*hashes})
        # An estimate needs a margin. A third is almost four standard errors below a half.
        return matches * (2 if self.is_exact else 3) > len(hashes)

    def __str__(self) -> str:
        return b64encode(self.packed).decode()

    @classmethod
    def parse(cls, text: str) -> Sketch:
        """Read what ``str`` has written. Raises ValueError or TypeError."""
        packed = b64decode(text, validate=True)
        if len(packed) % _HASH_BYTES or len(packed) > SIZE * _HASH_BYTES:
            raise ValueError(f"a sketch of {len(packed)} bytes")
        return cls(packed)


def is_mostly_repeated(records: int, present: Set[int], sketches: Sequence[Sketch]) -> bool:
    """Whether half of a file's ``records`` seem to be in the inputs of some sketches. It has the ``present`` hashes."""
    # A match in a large input stands for many records, but a few such matches must not decide.
    heaviest = max(1.0, records / 2 / _LEAST_MATCHES)
    weights: dict[int, float] = {}
    for sketch in sketches:
        weight = min(heaviest, _ALL_HASHES / max(1, sketch.limit))
        for match in present & {*sketch.hashes}:
            weights[match] = min(weight, weights.get(match, weight))
    return bool(weights) and 2 * sum(weights.values()) >= records
