"""Compare expected rejects with those in the rejects topic.

Rejects are summed up as digests for each chunk of offsets, so memory does not grow with the number of records.
"""

from __future__ import annotations

from typing import NamedTuple

from surecount.audit.outputs.contents import (
    HEAD_BYTES,
    LARGE_BYTES,
    OMITTED,
    PREFIX,
    Headers,
    comparable,
    comparable_key,
    digest,
    header,
)
from surecount.audit.outputs.results import MalformedError
from surecount.audit.records.reasons import BEYOND_HORIZON, RECORD_TOO_LARGE

CHUNK = 100_000
"""The number of offsets in a chunk."""

ChunkId = tuple[str, int, int]
"""``(topic, partition, offset // CHUNK)``."""


class Reject(NamedTuple):
    """A rejected record: its topic, partition and offset, the reason code, and a digest of its key and value."""

    topic: str
    partition: int
    offset: int
    reason: str
    content: int

    @property
    def chunk(self) -> ChunkId:
        return self.topic, self.partition, self.offset // CHUNK


def is_reject_of(job: str, headers: Headers) -> bool:
    """Whether ``job`` wrote a record of the rejects topic. All jobs of a pipeline share this topic."""
    return headers.get(f"{PREFIX}job") in (job, job.encode())


def is_of_recount(headers: Headers) -> bool:
    """Whether a recount wrote a record of the rejects topic. The proof of its entry covers these."""
    return f"{PREFIX}entry" in headers


def parse_reject(headers: Headers, key: bytes | None, value: bytes | None, limit: int | None = None) -> Reject:
    """Read a record of the rejects topic, which was written under a size ``limit``. Raises MalformedError.

    With inline deduplication, it is named by where the job has read it, and its stated origin is part of its content.
    """
    topic, partition, offset, reason = (header(headers, name) for name in ("topic", "partition", "offset", "reason"))
    content = content_under(limit, reason, key, value, headers)
    if f"{PREFIX}read_at" in headers:
        is_omitted = reason == BEYOND_HORIZON and f"{PREFIX}omitted" in headers
        content = OMITTED if is_omitted else with_origin(content, header(headers, "pathway"), topic, partition, offset)
        topic, _, rest = header(headers, "read_at").partition(":")
        partition, _, offset = rest.partition(":")
    if not (partition.isascii() and partition.isdigit() and offset.isascii() and offset.isdigit()):
        raise MalformedError(f"its partition is {partition!r} and its offset {offset!r}")
    return Reject(topic, int(partition), int(offset), reason, content)


def with_origin(content: int, *origin: str | int) -> int:
    """Add pathway, topic, partition and offset to the digest of a reject, unless that is not compared."""
    return content and digest(*(str(part).encode() for part in (content, *origin)))


def content_under(limit: int | None, reason: str, key: bytes | None, value: bytes | None, written: Headers) -> int:
    """The digest of a reject, the same with and without the parts that a size ``limit`` lets a job leave out.

    Without a limit, smaller values are compared as they are: the state of a continuous audit has such digests.
    """
    digest_above = LARGE_BYTES if limit is None else HEAD_BYTES
    return reject_content(reason, comparable_key(key, limit), comparable(value, written, digest_above=digest_above))


def reject_content(reason: str, key: bytes | None, comparable_value: bytes | None) -> int:
    """The digest of a reject. That of a record which is too large to copy is not compared."""
    return 0 if reason == RECORD_TOO_LARGE else digest(comparable_key(key), comparable_value)


class RejectDigests:
    """Per chunk, digests of expected rejects less those in the rejects topic."""

    def __init__(self) -> None:
        # Chunk → count and sum of 64-bit digests, of expected less found rejects. Chunks without a difference are
        # dropped.
        self._chunks: dict[ChunkId, tuple[int, int]] = {}

    def expect(self, reject: Reject) -> None:
        """Add a reject that the input requires."""
        self._book(reject, 1)

    def find(self, reject: Reject) -> None:
        """Add a reject of the rejects topic."""
        self._book(reject, -1)

    def _book(self, reject: Reject, sign: int) -> None:
        count, total = self._chunks.get(reject.chunk, (0, 0))
        reject_digest = digest(b"%d" % reject.offset, reject.reason.encode(), b"%d" % reject.content)
        count, total = count + sign, total + sign * reject_digest
        if count or total:
            self._chunks[reject.chunk] = count, total
        else:
            del self._chunks[reject.chunk]

    def uneven(self) -> list[ChunkId]:
        """The chunks in which rejects differ, in order."""
        return sorted(self._chunks)
