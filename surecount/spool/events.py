"""Events as clients give them, and the bytes in which the spool keeps those of one request."""

from __future__ import annotations

import base64
import struct
from collections.abc import Sequence
from itertools import accumulate, pairwise
from typing import Any, NamedTuple

import orjson

_LENGTH = struct.Struct("<I")

Headers = tuple[tuple[str, str], ...]


class Event(NamedTuple):
    """A record to be sent to Kafka.

    Without a ``topic``, it goes to the first one of the pathway. ``time_ms`` is the record's timestamp, by default the
    time of acceptance.
    """

    value: bytes
    key: str | None = None
    topic: str | None = None
    time_ms: int | None = None
    headers: Headers | None = None

    def to_dict(self) -> dict[str, Any]:
        """Convert to JSON, with the value in Base64."""
        return {**self._asdict(), "value": base64.b64encode(self.value).decode()}


class FilePosition(NamedTuple):
    """A position in a followed file. ``inode`` and ``head``, a hash of its first bytes, tell it from its successor."""

    path: str
    inode: int
    head: str
    byte: int


class Entry(NamedTuple):
    """The events of one request, which the spool accepts together.

    - ``at_ms``: when they were accepted.
    - ``request``: a digest of the request if it had an Idempotency-Key, else empty.
    - ``file``: the position after the events, if they are from a followed file.
    """

    events: Sequence[Event]
    at_ms: int
    request: bytes = b""
    file: FilePosition | None = None


def encode(entry: Entry) -> bytes:
    """Return an entry's bytes: the length of an index, the index in JSON, and the values."""
    values, *others = zip(*entry.events, strict=True)
    index: dict[str, Any] = {"at": entry.at_ms, "size": list(map(len, values))}
    for name, column in zip(Event._fields[1:], others, strict=True):
        if column.count(None) < len(column):
            # One value stands for all if they are equal.
            index[name] = column[:1] if column.count(column[0]) == len(column) else column
    if entry.request:
        index["request"] = entry.request.hex()
    if entry.file is not None:
        index["file"] = tuple(entry.file)
    head = orjson.dumps(index)
    return b"".join((_LENGTH.pack(len(head)), head, *values))


def read_index(payload: bytes) -> dict[str, Any]:
    """Read the index of an entry, without its events."""
    found: dict[str, Any] = orjson.loads(payload[_LENGTH.size : _LENGTH.size + _LENGTH.unpack_from(payload)[0]])
    return found


def decode(payload: bytes) -> Entry:
    """Read what :func:`encode` wrote. Each event has its time."""
    index = read_index(payload)
    at_ms, sizes = index["at"], index["size"]
    values = [payload[begin:end] for begin, end in pairwise(accumulate(sizes, initial=len(payload) - sum(sizes)))]
    request, file = request_of(index), file_of(index)
    if not index.keys() & _COLUMNS:
        return Entry([Event(value, None, None, at_ms) for value in values], at_ms, request, file)
    if "headers" in index:
        index["headers"] = [None if some is None else tuple(map(tuple, some)) for some in index["headers"]]
    keys, topics, times, headers = (_spread(index.get(name), len(values)) for name in Event._fields[1:])
    times = [at_ms if time_ms is None else time_ms for time_ms in times]
    events = list(map(Event, values, keys, topics, times, headers))
    return Entry(events, at_ms, request, file)


def request_of(index: dict[str, Any]) -> bytes:
    """The digest of the request in an index; empty if it had no Idempotency-Key."""
    return bytes.fromhex(index.get("request", ""))


def file_of(index: dict[str, Any]) -> FilePosition | None:
    """The position in a followed file in an index."""
    return FilePosition(*index["file"]) if "file" in index else None


_COLUMNS = frozenset(Event._fields[1:])


def _spread(column: list[Any] | None, count: int) -> list[Any]:
    if column is None:
        return [None] * count
    return column if len(column) == count else column * count
