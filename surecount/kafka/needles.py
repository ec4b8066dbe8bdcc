"""Keep the records whose value contains one of some bytes. Pure."""

from __future__ import annotations

from bisect import bisect_right
from itertools import accumulate
from typing import Any

from confluent_kafka import Message

Needles = frozenset[bytes] | None
"""A record may be wanted only if its value has one of these. None if every record may be."""


def sift(messages: list[Message], needles: Needles) -> list[Message]:
    """The records whose value has a needle."""
    if needles is None:
        return messages
    values: list[Any] = [*map(Message.value, messages)]
    try:
        text = b"".join(values)
    except TypeError:  # a tombstone
        text = b"".join(values := [value or b"" for value in values])
    rows: set[int] = set()
    ends: list[int] = []
    for needle in needles:
        # To find one byte is many times faster, and most texts have no backslash.
        at = text.find(needle) if needle[:1] in text else -1
        while at >= 0:
            ends = ends or [*accumulate(map(len, values))]
            row = bisect_right(ends, at)
            if at + len(needle) <= ends[row]:
                rows.add(row)
            at = text.find(needle, ends[row])
    return [messages[row] for row in sorted(rows)]
