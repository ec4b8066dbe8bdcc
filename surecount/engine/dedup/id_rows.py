"""Event ids with what ingest keeps of their records, and their encoding as a page.

A page is a header, then the columns: both words of the ids, 8 bytes each; the digests, 4 bytes each; the event times
and the ends of their slices. The last two are differences from their least value, in 0, 1, 2, 4 or 8 bytes.
"""

from __future__ import annotations

import struct
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Self

import numpy as np
import numpy.typing as npt

Words = npt.NDArray[np.uint64]
Int64s = npt.NDArray[np.int64]
Bools = npt.NDArray[np.bool_]

ENDLESS = 1 << 62
"""Later than any event time. It is the end of a void id."""

_HEADER = struct.Struct("<IqqBB2x")  # rows; the least time and end; the bytes of a time and of an end
_FIRST, _SECOND, _TIME, _END, _DIGEST = range(5)


@dataclass(frozen=True)
class IdRows:
    """Rows of ids. ``words`` has the shape ``(5, rows)``.

    A migrated id may be *untimed*: only its slice is known. Its ``time`` is ``~start``, below 0.
    """

    words: Words

    @classmethod
    def of(cls, ids: Words, time: Int64s | int, end: Int64s | int, digests: npt.ArrayLike) -> IdRows:
        """Make rows of ``(n, 2)`` ids."""
        rows = cls(np.empty((5, len(ids)), np.uint64))
        rows.words[:_TIME], rows.time[:], rows.end[:], rows.digests[:] = ids.T, time, end, digests
        return rows

    @classmethod
    def joined(cls, parts: Sequence[Self]) -> Self:
        """Concatenate any number of parts."""
        if len(parts) == 1:
            return parts[0]
        return cls(np.concatenate([part.words for part in parts], axis=1) if parts else np.empty((5, 0), np.uint64))

    def __len__(self) -> int:
        return int(self.words.shape[1])

    def __getitem__(self, chosen: slice | Int64s | Bools) -> IdRows:
        if isinstance(chosen, slice):
            return IdRows(self.words[:, chosen])
        return IdRows(self.words.take(np.flatnonzero(chosen) if chosen.dtype == bool else chosen, axis=1))

    @property
    def first(self) -> Words:
        """The first word of each id."""
        return self._column(_FIRST)

    @property
    def time(self) -> Int64s:
        """Event times, in ms."""
        return self._column(_TIME).view(np.int64)

    @property
    def end(self) -> Int64s:
        """The end of each row's slice, in ms."""
        return self._column(_END).view(np.int64)

    @property
    def earliest_ms(self) -> Int64s:
        """Event times; for an untimed row, the first millisecond of its slice."""
        return np.where(self.time < 0, ~self.time, self.time)

    @property
    def latest_ms(self) -> Int64s:
        """Event times; for an untimed row, the last millisecond of its slice."""
        return np.where(self.time < 0, self.end - 1, self.time)

    @property
    def digests(self) -> Words:
        """The digests of the records' values; 0 is unknown."""
        return self._column(_DIGEST)

    def are_near(self, times: Int64s, horizon_ms: int) -> Bools:
        """Return whether each row may be at most the horizon from the time at its position."""
        return (self.earliest_ms - horizon_ms <= times) & (times <= self.latest_ms + horizon_ms)

    def sorted(self) -> IdRows:
        """Sort by the first word."""
        return self[_order(self.first)]

    def untimed_slices(self) -> set[tuple[int, int]]:
        """Return start and end of each slice that has untimed rows."""
        untimed = self[self.time < 0]
        slices = set()
        while len(untimed):
            slices.add((~int(untimed.time[0]), int(untimed.end[0])))
            untimed = untimed[(untimed.time != untimed.time[0]) | (untimed.end != untimed.end[0])]
        return slices

    def among(self, wanted: Words) -> IdRows:
        """Return the rows with one of some sorted first words, which must not be none."""
        return self[wanted.take(np.searchsorted(wanted, self.first), mode="clip") == self.first]

    def with_first(self, wanted: Words) -> IdRows:
        """Like :meth:`among`, and faster for few words. The rows must be sorted, and the words distinct."""
        if len(self) <= len(wanted):
            return self.among(wanted)
        starts = np.searchsorted(self.first, wanted)
        is_here = self.first.take(starts, mode="clip") == wanted
        starts = starts[is_here]
        counts = np.searchsorted(self.first, wanted[is_here], "right") - starts
        return self[np.repeat(starts - np.cumsum(counts) + counts, counts) + np.arange(counts.sum())]

    def earliest_equal(self) -> Int64s:
        """Return for each row the first row with its id."""
        earliest, order = np.arange(len(self)), _order(self.first)
        first = self.first[order]
        shared = np.flatnonzero(first[1:] == first[:-1])
        if len(shared):
            # Sorting by several columns is slow, so only rows that share their first word take part.
            is_tied = np.zeros(len(self), bool)
            is_tied[order[shared]] = is_tied[order[shared + 1]] = True
            tied = np.flatnonzero(is_tied)
            keys = self.words[:_TIME].take(tied, axis=1)
            order = np.lexsort(keys)
            tied, keys = tied[order], keys.take(order, axis=1)
            begins = np.append(True, (keys[:, 1:] != keys[:, :-1]).any(axis=0))
            earliest[tied] = tied[begins][np.cumsum(begins) - 1]
        return earliest

    def encode(self) -> bytes:
        """Encode as a page."""
        (least_time, time_bytes, times), (least_end, end_bytes, ends) = narrowed(self.time), narrowed(self.end)
        header = _HEADER.pack(len(self), least_time, least_end, time_bytes, end_bytes)
        return b"".join([header, self.words[:_TIME].tobytes(), self.digests.astype("<u4").tobytes(), times, ends])

    @classmethod
    def decode(cls, page: bytes) -> Self:
        """Decode a page."""
        count, least_time, least_end, time_bytes, end_bytes = _HEADER.unpack_from(page)
        words, at = np.empty((5, count), np.uint64), _HEADER.size
        for column, size in ((_FIRST, 8), (_SECOND, 8), (_DIGEST, 4), (_TIME, time_bytes), (_END, end_bytes)):
            words[column] = np.frombuffer(page, f"<u{size}", count, at) if size else 0
            at += size * count
        rows = cls(words)
        rows.time[:] += least_time
        rows.end[:] += least_end
        return rows

    def _column(self, number: int) -> Words:
        column: Words = self.words[number]
        return column


def _order(words: Words) -> Int64s:
    """Like ``argsort``, but faster for hashes: sort them with their positions in place of the last bits."""
    last_bits = np.uint64((1 << len(words).bit_length()) - 1)
    packed = words & ~last_bits
    packed |= np.arange(len(words), dtype=np.uint64)
    packed.sort()
    order: Int64s = (packed & last_bits).view(np.int64)
    ordered = words.take(order)
    return np.argsort(words) if (ordered[1:] < ordered[:-1]).any() else order


def narrowed(values: Int64s) -> tuple[int, int, bytes]:
    """Return the least value, the bytes that a difference from it needs, and these differences."""
    least, most = (int(values.min()), int(values.max())) if len(values) else (0, 0)
    if least == most:
        return least, 0, b""
    kind = np.min_scalar_type(most - least)
    return least, kind.itemsize, (values - least).astype(kind).tobytes()
