"""Walk through all values of a batch at once: each step reads one number or string in many values, with numpy.

A step never raises and never leaves the batch's bytes. It gives up the rows in which something is wrong or unusual.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

import numpy as np
import numpy.typing as npt
import pyarrow as pa
import pyarrow.compute as pc

from surecount.engine.fields.arrow_columns import offsets, to_mask
from surecount.engine.fields.binary import value_bytes

Bools = npt.NDArray[np.bool_]
Int64s = npt.NDArray[np.int64]
Words = npt.NDArray[np.uint64]

_FREE_STEPS, _STEPS_PER_ROW = 400, 25
"""A step takes as long as the reference needs for some tens of values. So the more steps a batch has taken, the more
rows the next one needs."""

_PADDING = 16
_ONES = np.uint64(0x0101010101010101)
_HIGH_BITS = np.uint64(0x8080808080808080)
_SQUEEZES = [
    (np.uint64(shift), np.uint64(kept), np.uint64(moved))
    for shift, kept, moved in (
        (1, 0x007F007F007F007F, 0x7F007F007F007F00),
        (2, 0x00003FFF00003FFF, 0x3FFF00003FFF0000),
        (4, 0x000000000FFFFFFF, 0x0FFFFFFF00000000),
    )
]
"""Steps that join the 7 low bits of each byte of a word: in pairs, fours and eights."""
_TAIL = r"[\x80-\xbf]"
_UTF8 = (
    rf"^(?:[\x00-\x7f]|[\xc2-\xdf]{_TAIL}|(?:\xe0[\xa0-\xbf]|[\xe1-\xec\xee\xef]{_TAIL}|\xed[\x80-\x9f]){_TAIL}"
    rf"|(?:\xf0[\x90-\xbf]|[\xf1-\xf3]{_TAIL}|\xf4[\x80-\x8f]){_TAIL}{_TAIL})*$"
)


@dataclass
class Cursor:
    """A position in each of some values, and where these end. ``rows`` ascend. Arrays are replaced, never changed."""

    rows: Int64s
    at: Int64s
    end: Int64s

    def __len__(self) -> int:
        return len(self.rows)

    def part(self, entries: Int64s) -> Cursor:
        """Return a cursor for some ascending entries."""
        if len(entries) == len(self.rows):
            return Cursor(self.rows, self.at, self.end)
        return Cursor(self.rows[entries], self.at[entries], self.end[entries])

    def follow(self, entries: Int64s, part: Cursor) -> None:
        """Move these entries to where their :meth:`part` is."""
        if len(entries) == len(self.rows):
            self.at = part.at
        else:
            self.at = self.at.copy()
            self.at[entries] = part.at


class Walk:
    """The bytes of a binary array. ``is_given_up`` says which rows are left to the reference."""

    def __init__(self, values: pa.Array) -> None:
        content = np.frombuffer(value_bytes(values), np.uint8)
        self._bytes = np.concatenate([content, np.zeros(_PADDING, np.uint8)])
        self._buffer = pa.py_buffer(self._bytes)
        self._words: Words = np.ndarray((len(content) + _PADDING - 7,), "<u8", self._bytes, strides=(1,))
        self._steps = 0
        bounds = offsets(values).astype(np.int64)
        bounds -= bounds[0]
        self.whole = Cursor(np.arange(len(values)), bounds[:-1], bounds[1:])
        self.is_given_up = np.zeros(len(values), bool)

    def give_up(self, cursor: Cursor, where: Bools | None = None) -> None:
        """Leave all rows of a cursor to the reference, or those of a mask."""
        if where is None:
            self.is_given_up[cursor.rows] = True
        elif where.any():
            self.is_given_up[cursor.rows[where]] = True

    def continues(self, cursor: Cursor) -> bool:
        """Whether to take a step. If it is not worth its time, the rows are given up."""
        self._steps += 1
        if self._steps > _FREE_STEPS + _STEPS_PER_ROW * len(cursor):
            self.give_up(cursor)
            return False
        return len(cursor) > 0

    def bytes_at(self, at: Int64s) -> npt.NDArray[np.uint8]:
        """Return the byte at each position."""
        return self._bytes.take(at, mode="clip")

    def words_at(self, at: Int64s) -> Words:
        """Return the 8 bytes from each position on, little-endian."""
        words: Words = self._words[np.minimum(at, len(self._words) - 1)]
        return words

    def fixed(self, cursor: Cursor, dtype: str) -> npt.NDArray[Any]:
        """Read numbers of 4 or 8 bytes."""
        words, size = self.words_at(cursor.at), np.dtype(dtype).itemsize
        cursor.at = cursor.at + size
        return (words if size == 8 else words.astype(np.uint32)).view(dtype)

    def varints(self, cursor: Cursor, max_bytes: int = 10) -> Words:
        """Read varints. Those with more bytes, or more than 64 bits, are given up."""
        at = cursor.at
        first = self.bytes_at(at)
        longer = np.count_nonzero(is_longer := first > 127)
        if 4 * longer > len(at):
            numbers, sizes = self._long_varints(at)
            self.give_up(cursor, sizes > max_bytes)
            cursor.at = at + sizes
            return numbers
        numbers, cursor.at = first.astype(np.uint64), at + 1
        if longer:
            entries = np.flatnonzero(is_longer)
            numbers[entries], sizes = self._long_varints(at[entries])
            self.give_up(cursor.part(entries), sizes > max_bytes)
            cursor.at[entries] += sizes - 1
        return numbers

    def _long_varints(self, at: Int64s) -> tuple[Words, Int64s]:
        """Return numbers and their sizes; 11 for one that is too large."""
        numbers = self.words_at(at)
        stops = ~numbers & _HIGH_BITS
        own = stops - np.uint64(1)
        own ^= stops  # the bits up to the first byte that ends a varint
        numbers &= own
        own &= _ONES
        own *= _ONES
        own >>= np.uint64(56)
        sizes = own.view(np.int64)
        for shift, kept, moved in _SQUEEZES:
            upper = numbers & moved
            upper >>= shift
            numbers &= kept
            numbers |= upper
        if not stops.all():
            entries = np.flatnonzero(stops == 0)
            ninth = self.bytes_at(at[entries] + 8).astype(np.uint64)
            tenth = self.bytes_at(at[entries] + 9) * (ninth >> np.uint64(7))
            numbers[entries] |= (ninth & np.uint64(127)) << np.uint64(56) | tenth << np.uint64(63)
            sizes[entries] = 9 + (ninth > 127) + (tenth > 1)
        return numbers, sizes

    def span(self, cursor: Cursor, sizes: Words | int) -> Cursor:
        """Read so many bytes, and return a cursor for them. Where there are fewer, it is empty."""
        start = np.minimum(cursor.at, cursor.end)
        is_beyond = (sizes > (cursor.end - start).view(np.uint64)) | (cursor.at > start)
        stop = np.add(start, sizes if isinstance(sizes, int) else sizes.view(np.int64))
        if is_beyond.any():
            self.give_up(cursor, is_beyond)
            stop[is_beyond] = start[is_beyond]
        cursor.at = np.maximum(stop, cursor.at)
        return Cursor(cursor.rows, start, stop)

    def binaries(self, span: Cursor) -> pa.Array:
        """Return the bytes of a span as a binary array."""
        # An array of the spans and of what lies between them, of which every second value is taken.
        bounds = np.empty(2 * len(span), np.int32)
        bounds[::2], bounds[1::2] = span.at, span.end
        both = pa.Array.from_buffers(pa.binary(), len(bounds) - 1, [None, pa.py_buffer(bounds), self._buffer])
        return pc.take(both, pa.array(np.arange(0, len(bounds), 2, dtype=np.int32)), boundscheck=False)

    def texts(self, span: Cursor) -> pa.Array:
        """Return the bytes of a span as a string array. Those that are not UTF-8 are given up, and empty."""
        binaries = self.binaries(span)
        if np.frombuffer(value_bytes(binaries), np.uint8).max(initial=0) < 128:
            return binaries.view(pa.string())
        try:
            return binaries.cast(pa.string())
        except pa.ArrowInvalid:
            is_valid = pc.match_substring_regex(binaries, _UTF8)
            self.give_up(span, ~to_mask(is_valid))
            return pc.if_else(is_valid, binaries, b"").view(pa.string())

    def twos_complements(self, span: Cursor) -> Int64s:
        """Return big-endian integers as ``(rows, 2)`` words, the low one first. Those over 16 bytes are given up."""
        sizes = span.end - span.at
        self.give_up(span, sizes > 16)
        head = self.words_at(span.at).byteswap().view(np.int64) >> (-8 * sizes & 63)
        words = np.empty((len(span), 2), np.int64)
        words[:, 0] = head * (sizes > 0)
        words[:, 1] = words[:, 0] >> 63
        if len(wide := np.flatnonzero(sizes > 8)):
            words[wide, 0], words[wide, 1] = self.words_at(span.end[wide] - 8).byteswap().view(np.int64), head[wide]
        return words


def unzigzag(numbers: Words) -> Int64s:
    """Return the signed numbers that zigzag encodes."""
    signed: Int64s = (numbers >> np.uint64(1)).view(np.int64) ^ -(numbers & np.uint64(1)).view(np.int64)
    return signed


def groups(keys: npt.NDArray[Any]) -> Iterator[tuple[int, Int64s]]:
    """Return each distinct integer with its ascending positions."""
    if not len(keys):
        return
    is_usual = keys == keys[len(keys) // 2]
    yield int(keys[len(keys) // 2]), np.flatnonzero(is_usual)
    if len(others := np.flatnonzero(~is_usual)):  # mostly few, or all the same
        others = others[np.argsort(keys[others], kind="stable")]
        ordered = keys[others]
        starts = [0, *(np.flatnonzero(ordered[1:] != ordered[:-1]) + 1).tolist()]
        for key, start, stop in zip(ordered[starts].tolist(), starts, [*starts[1:], len(others)], strict=True):
            yield key, others[start:stop]
