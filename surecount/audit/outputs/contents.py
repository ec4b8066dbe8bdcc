"""Compare records by digests of their contents: key, value, timestamp and headers."""

from __future__ import annotations

from collections.abc import Mapping
from hashlib import blake2b, sha256
from typing import Any

from confluent_kafka import Message

from surecount.audit.outputs.results import MalformedError
from surecount.audit.records.rules import Envelope
from surecount.audit.records.sizes import usable

Headers = Mapping[str, str | bytes | None]
"""Headers by name. Of several headers with one name, only the last is kept, as in earlier versions."""

PREFIX = "surecount."
_RENAMED = "producer."
"""Prefix of producers' headers whose names begin with ``surecount.``. Jobs rename them, and may do so repeatedly."""
_NONE: Headers = {}
HEAD_BYTES = 1_000
LARGE_BYTES = 1 << 20


def headers_of(message: Message) -> Headers:
    """The headers of a record."""
    given = message.headers()
    return dict(given) if given else _NONE


def header(headers: Headers, name: str) -> str:
    """The text of the header ``surecount.NAME``. Raises MalformedError."""
    value = headers.get(PREFIX + name)
    if value is None:
        raise MalformedError(f"it has no header surecount.{name}")
    if isinstance(value, str):
        return value
    try:
        return value.decode("utf-8")
    except UnicodeDecodeError as error:
        raise MalformedError(f"its header surecount.{name} is not UTF-8") from error


def header_ms(headers: Headers, name: str) -> int:
    """The header ``surecount.NAME`` as a time in ms. Raises MalformedError."""
    text = header(headers, name)
    try:
        ms = int(text)
    except ValueError:
        ms = 1 << 63
    if not -(1 << 63) <= ms < 1 << 63:
        raise MalformedError(f"its header surecount.{name} is {text!r}")
    return ms


def digest(*parts: bytes | None) -> int:
    """A 64-bit digest of ``parts``. None and empty bytes differ."""
    encoded = b"".join([b"-" if part is None else b"%d:%b" % (len(part), part) for part in parts])
    return int.from_bytes(blake2b(encoded, digest_size=8).digest(), "little")


def comparable(value: bytes | None, written: Headers = _NONE, *, digest_above: int = LARGE_BYTES) -> bytes | None:
    """The value to compare. One of more than ``digest_above`` bytes is replaced by its SHA-256.

    A job writes a reject without its value if it is too large for Kafka. Then ``written``, the headers of that output,
    have the value's SHA-256, and its first :data:`HEAD_BYTES`.
    """
    if value is None:
        sha256_header, head = written.get(f"{PREFIX}sha256"), written.get(f"{PREFIX}head")
        if not sha256_header:
            return None
        stated = sha256_header.encode() if isinstance(sha256_header, str) else sha256_header
        head = head.encode() if isinstance(head, str) else head or b""
        return head if sha256(head).hexdigest().encode() == stated else b"sha256 " + stated
    return b"sha256 " + sha256(value).hexdigest().encode() if len(value) > digest_above else value


def comparable_key(key: bytes | None, limit: int | None = None) -> bytes | None:
    """The key to compare. None for one that jobs may omit from a reject, under a size ``limit`` of records."""
    return None if key is None or len(key) > (_MAX_KEY_BYTES if limit is None else usable(limit) // 2) else key


_MAX_KEY_BYTES = 31 << 20

OMITTED = 0
"""The digest of an output that lacks parts of its record, by its header ``surecount.omitted``. It matches any content.
"""


def is_reserved(name: str) -> bool:
    """Whether a header is one that the jobs add or rename."""
    while name.startswith(_RENAMED):
        name = name.removeprefix(_RENAMED)
    return name.startswith(PREFIX)


def envelope_of(message: Message) -> Envelope:
    """The parts of a record besides its value."""
    topic, partition = message.topic() or "", message.partition() or 0
    return Envelope(message.key(), headers_of(message), topic, partition, envelope_size(message))


def envelope_size(message: Message) -> int:
    """The bytes of the key, and for each header 8, the length of its name in UTF-16 units, and that of its value."""
    headers: Any = message.headers() or ()
    size = len(message.key() or b"")
    for name, value in headers:
        size += 8 + len(name.encode("utf-16-le")) // 2 + len(value or b"")
    return size
