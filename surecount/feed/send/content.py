"""Recognise an input by its records, whatever its name, compression, encoding and line ends."""

from __future__ import annotations

import zlib
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from hashlib import blake2b
from itertools import batched, repeat
from typing import Any

from surecount.cluster.kafka.line_records import BLANK

_BATCH_RECORDS = 128


def digest_of(record: bytes) -> str:
    """The digest of a record, as :class:`Content` has it among its samples."""
    return blake2b(record, digest_size=8).hexdigest()


def records_of(lines: Iterable[bytes | None]) -> Iterator[bytes]:
    """Yield the lines that are records, without the blanks around them."""
    return filter(None, map(bytes.strip, filter(None, lines), repeat(BLANK)))


@dataclass(frozen=True)
class Content:
    """The first ``records`` of an input.

    ``crc`` is the CRC-32 of them all. Unlike a hash, it can be continued from its stored value. ``samples`` are the
    digests of the records number 1, 2, 4, 8 and so on.
    """

    records: int = 0
    crc: int = 0
    samples: tuple[str, ...] = ()

    def followed_by(self, lines: Iterable[bytes | None]) -> Content:
        """Return the content after further lines."""
        content = self
        for records in batched(records_of(lines), _BATCH_RECORDS, strict=False):
            content = content.with_records(records)
        return content

    def with_records(self, records: Sequence[bytes]) -> Content:
        """Return the content after further records, as :func:`records_of` yields them."""
        total = self.records + len(records)
        samples = [*self.samples]
        while (number := 1 << len(samples)) <= total:
            samples.append(digest_of(records[number - self.records - 1]))
        return Content(total, zlib.crc32(b"\n".join([*records, b""]), self.crc), tuple(samples))

    def may_continue(self, earlier: Content) -> bool:
        """Whether it has at least as many records as ``earlier``, and the same samples among them."""
        return self.records >= earlier.records and self.samples[: len(earlier.samples)] == earlier.samples

    def begins_like(self, other: Content) -> bool:
        """Whether both have the same first two records, or the same first one if either has no more."""
        compared = min(2, self.records, other.records)
        return compared > 0 and self.samples[:compared] == other.samples[:compared]

    @classmethod
    def parse(cls, stored: Any) -> Content:
        """Read what ``dataclasses.asdict`` has written. Raises ValueError, TypeError or KeyError."""
        content = cls(int(stored["records"]), int(stored["crc"]), tuple(map(str, stored["samples"])))
        if content.records < 0 or len(content.samples) != content.records.bit_length():
            raise ValueError("the samples do not fit the number of records")
        return content
