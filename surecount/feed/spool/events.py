"""Events as clients give them, and the bytes in which the spool keeps those of one request."""

from __future__ import annotations

import base64
import struct
from array import array
from collections.abc import Sequence
from itertools import accumulate, pairwise
from operator import itemgetter
from typing import Any, NamedTuple, overload

import orjson

_LENGTH = struct.Struct("<I")
_AT_ONCE = 20_000
"""The events of a larger entry are made when they are needed."""

Headers = tuple[tuple[str, str], ...]


class Event(NamedTuple):
    """A record to be sent to Kafka.

    Without a ``topic``, it goes to the first one of the pathway. ``time_ms`` is the record's timestamp if that is the
    pipeline's event time. Otherwise, and by default, the record gets the time of acceptance.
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
    values, *others = (list(map(field, entry.events)) for field in _FIELDS)
    index: dict[str, Any] = {"at": entry.at_ms, "size": list(map(len, values))}
    for name, column in zip(_COLUMNS, others, strict=True):
        if column.count(None) < len(column):
            # One value stands for all if they are equal.
            index[name] = column[:1] if column.count(column[0]) == len(column) else column
    if entry.request:
        index["request"] = entry.request.hex()
    if entry.file is not None:
        index["file"] = tuple(entry.file)
    head = orjson.dumps(index)
    # A join takes 80 bytes for each of its parts.
    parts = [b"".join(values[at : at + _AT_ONCE]) for at in range(0, len(values), _AT_ONCE)]
    return b"".join((_LENGTH.pack(len(head)), head, *parts))


def read_index(payload: bytes) -> dict[str, Any]:
    """Read the index of an entry, without its events."""
    found: dict[str, Any] = orjson.loads(payload[_LENGTH.size : _LENGTH.size + _LENGTH.unpack_from(payload)[0]])
    return found


def decode(payload: bytes, *, keeps_times: bool = True) -> Entry:
    """Read what :func:`encode` wrote. Each event has a time: that of acceptance, unless it ``keeps_times``."""
    index = read_index(payload)
    if not keeps_times:
        index.pop("time_ms", None)
    events = _Stored(payload, index)
    return Entry(events[:] if len(events) <= _AT_ONCE else events, index["at"], request_of(index), file_of(index))


class _Stored(Sequence[Event]):
    """The events in the bytes of an entry."""

    def __init__(self, payload: bytes, index: dict[str, Any]) -> None:
        self._payload, self._at_ms = payload, index["at"]
        self._offsets = array("q", accumulate(index["size"], initial=len(payload) - sum(index["size"])))
        if "headers" in index:
            index["headers"] = [None if some is None else tuple(map(tuple, some)) for some in index["headers"]]
        self._columns = [index.get(name, _NONE) for name in _COLUMNS] if index.keys() & _COLUMNS else None

    def __len__(self) -> int:
        return len(self._offsets) - 1

    @overload
    def __getitem__(self, at: int) -> Event: ...
    @overload
    def __getitem__(self, at: slice) -> list[Event]: ...
    def __getitem__(self, at: int | slice) -> Event | list[Event]:
        if isinstance(at, int):
            number = range(len(self))[at]
            return self[number : number + 1][0]
        first, end, _ = at.indices(len(self))
        payload, at_ms = self._payload, self._at_ms
        values = [payload[begin:after] for begin, after in pairwise(self._offsets[first : end + 1])]
        if self._columns is None:
            return [Event(value, None, None, at_ms) for value in values]
        keys, topics, times, headers = (
            column * len(values) if len(column) == 1 else column[first:end] for column in self._columns
        )
        times = [at_ms if time_ms is None else time_ms for time_ms in times]
        return list(map(Event, values, keys, topics, times, headers))


def request_of(index: dict[str, Any]) -> bytes:
    """The digest of the request in an index; empty if it had no Idempotency-Key."""
    return bytes.fromhex(index.get("request", ""))


def file_of(index: dict[str, Any]) -> FilePosition | None:
    """The position in a followed file in an index."""
    return FilePosition(*index["file"]) if "file" in index else None


_FIELDS = tuple(map(itemgetter, range(len(Event._fields))))
_COLUMNS = Event._fields[1:]
_NONE = [None]
