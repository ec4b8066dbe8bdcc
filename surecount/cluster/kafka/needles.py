"""Keep the records whose value contains one of some bytes, or that have one of some headers. Pure."""

from __future__ import annotations

from bisect import bisect_right
from itertools import accumulate
from typing import Any

from confluent_kafka import Message

Needle = bytes | tuple[str, bytes]
"""A part of a value, or the name and the whole value of a header."""
Needles = frozenset[Needle] | None
"""A record may be wanted only if it has one of these. None if every record may be."""

_FEW = 16
"""Once more than one of so many records has a needle, it is faster to look into each."""


def sift(messages: list[Message], needles: Needles) -> list[Message]:
    """The records that have a needle."""
    if needles is None:
        return messages
    values: list[Any] = [*map(Message.value, messages)]
    try:
        text = b"".join(values)
    except TypeError:  # a tombstone
        text = b"".join(values := [value or b"" for value in values])
    rows = _with_header(messages, {needle for needle in needles if isinstance(needle, tuple)})
    ends: list[int] = []
    for needle in (needle for needle in needles if isinstance(needle, bytes)):
        # To find one byte is many times faster, and most texts have no backslash.
        at = text.find(needle) if needle[:1] in text else -1
        while at >= 0:
            if len(rows) * _FEW > len(values):
                rows.update([row for row, value in enumerate(values) if needle in value])
                break
            ends = ends or [*accumulate(map(len, values))]
            row = bisect_right(ends, at)
            if at + len(needle) <= ends[row]:
                rows.add(row)
            at = text.find(needle, ends[row])
    return messages if len(rows) == len(messages) else [messages[row] for row in sorted(rows)]


def _with_header(messages: list[Message], wanted: set[tuple[str, bytes]]) -> set[int]:
    lists: list[Any] = [*map(Message.headers, messages)] if wanted else []
    if not any(lists):
        return set()
    return {row for row, headers in enumerate(lists) if headers and not wanted.isdisjoint(headers)}
