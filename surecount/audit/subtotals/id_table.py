"""Rows with an event id, as members of an :mod:`.archive`: a table in *blocks*, and an index in *parts*. Pure.

- The table is in the order of event times, so times and offsets take few bits. It lacks the ids.
- A *repeat* is a row that has the id, the time and the digests of the row before it. It stores none of them.
- The index has the id and the number of each other row. It is divided by a hash of the id.

So a look-up reads about 8 bytes for each row of the parts that it needs, and a block only if it finds an id.
"""

from __future__ import annotations

from functools import lru_cache
from typing import NamedTuple

import numpy as np

from surecount.audit.outputs.offsets.matching import U64
from surecount.audit.outputs.offsets.origins import OFFSET_BITS
from surecount.audit.records.wide_ints import Ints, Mask
from surecount.audit.scratch.spill import Rows, hashed, joined_rows, leading_bits, taken_rows, unhashed
from surecount.audit.subtotals.archive import Archive
from surecount.audit.subtotals.byte_planes import Column, PlaneReader, encoded, steps_of, values_of
from surecount.audit.subtotals.id_set import IdSet

_PART_ROWS = 20_000
"""A part has about so many rows at most."""
_BLOCK_ROWS = 16_384
_DIGESTS = ("check", "content", "value")
_POSITIONS = ("position", "origin")
_ID_BITS_IN_ORDER = 15
"""So many bits fit beside a time, and bring the rows of one id together."""
_PARTITION = np.dtype("<u2")
_SIZE_BYTES = 4
_FRONT_BYTES = 7
"""Of the hash of an id. The number of its part tells the bits before them, and a plane has those after them."""
_BYTE = np.uint64(8)
_SHARED_BITS = 32
"""So many bits of a hash choose the task that judges an id."""


class _Layout(NamedTuple):
    """The columns besides ``id`` and ``time``. Those that are ``rising`` change little within a partition."""

    digests: list[str]
    rising: list[str]
    codes: list[str]
    planes: int


def id_members(rows: Rows) -> dict[str, bytes]:
    """The members for rows with the columns ``id``, ``time``, ``watermark``, and ``position`` or ``origin``."""
    few_bits = rows["id"].view(np.int64) & ((1 << _ID_BITS_IN_ORDER) - 1)
    order = np.argsort(rows["time"] << _ID_BITS_IN_ORDER | few_bits, kind="stable")
    members = {}
    is_indexed = np.zeros(len(rows), bool)
    for number, begin in enumerate(range(0, len(rows), _BLOCK_ROWS)):
        block = taken_rows(rows, order[begin : begin + _BLOCK_ROWS])
        is_new = ~_are_repeats(block)
        is_indexed[begin : begin + _BLOCK_ROWS] = is_new
        members[f"rows-{number}"] = _block_member(block, is_new)

    row_numbers = np.flatnonzero(is_indexed)
    ids = rows["id"][order[row_numbers]]
    bits = _bits(len(rows))
    parts = leading_bits(ids, bits)
    ends = np.cumsum(np.bincount(parts, minlength=1 << bits))
    by_part = np.argsort(parts.astype(np.uint16), kind="stable")
    for number, chosen in enumerate(np.split(by_part, ends[:-1])):
        members[f"ids-{number}"] = _part_member(ids[chosen], row_numbers[chosen], bits)
    return members


def hashes_of_part(number: int, parts: int) -> tuple[int, int]:
    """The first and the last hash of one of so many equal parts of all ids. Stored verdicts rest on these bounds."""
    begin = -(-(number << _SHARED_BITS) // parts)
    end = -(-(number + 1 << _SHARED_BITS) // parts)
    return begin << 64 - _SHARED_BITS, (end << 64 - _SHARED_BITS) - 1


class IdTable:
    """Reads ``size`` rows of a ``kind``. It raises one of :data:`.archive.DAMAGE` if they are not what was written."""

    def __init__(self, archive: Archive, kind: np.dtype[np.void], size: int) -> None:
        self._archive = archive
        self._kind = kind
        self._size = size
        self._bits = _bits(size)

    def all(self) -> Rows:
        """All rows."""
        ids = np.zeros(self._size, np.uint64)
        for number in range(1 << self._bits):
            own_ids, row_numbers = self._part(number).entries()
            ids[row_numbers] = own_ids
        rows = np.empty(self._size, self._kind)
        for number, begin in enumerate(range(0, self._size, _BLOCK_ROWS)):
            block = rows[begin : begin + _BLOCK_ROWS]
            block["id"] = ids[self._fill(block, number)]
        return rows

    def with_ids(self, sought: IdSet) -> Rows:
        """The rows with some ids."""
        found_ids = [np.zeros(0, np.uint64)]
        found_numbers = [np.zeros(0, np.int64)]
        for number in sought.parts(self._bits):
            part = self._part(number)
            likely = sought.likely(part.hash_fronts)
            if len(likely):
                ids, row_numbers = part.entries()
                chosen = likely[sought.has(ids[likely])]
                found_ids.append(ids[chosen])
                found_numbers.append(row_numbers[chosen])
        return self._rows_at(np.concatenate(found_ids), np.concatenate(found_numbers))

    def in_part(self, number: int, parts: int) -> Rows:
        """The rows whose ids are in one of so many equal parts of all hashes."""
        if parts == 1:
            return self.all()
        found_ids = []
        found_numbers = []
        first, last = map(np.uint64, hashes_of_part(number, parts))
        # The file's own parts divide the same hashes, by their leading bits.
        for own in range((number << self._bits) // parts, -(-(number + 1 << self._bits) // parts)):
            ids, row_numbers = self._part(own).entries()
            hashes = hashed(ids)
            is_inside = (first <= hashes) & (hashes <= last)
            found_ids.append(ids[is_inside])
            found_numbers.append(row_numbers[is_inside])
        return self._rows_at(np.concatenate(found_ids), np.concatenate(found_numbers))

    def _rows_at(self, ids: U64, row_numbers: Ints) -> Rows:
        """The rows of some entries of the index, with their repeats."""
        order = np.argsort(row_numbers)
        ids = ids[order]
        row_numbers = row_numbers[order]
        found = [np.zeros(0, self._kind)]
        for number in np.unique(row_numbers // _BLOCK_ROWS).tolist():
            block = np.empty(min(_BLOCK_ROWS, self._size - number * _BLOCK_ROWS), self._kind)
            indexed = self._fill(block, number)
            chosen = np.flatnonzero(np.isin(indexed, row_numbers, kind="table"))
            rows = taken_rows(block, chosen)
            rows["id"] = ids[row_numbers.searchsorted(indexed[chosen])]
            found.append(rows)
        return joined_rows(found)

    def _part(self, number: int) -> _IndexPart:
        return _IndexPart(self._archive.read(f"ids-{number}"), number, self._bits)

    def _fill(self, block: Rows, number: int) -> Ints:
        """Set all columns but ``id``. Returns the number by which the index knows each row."""
        layout = _layout(self._kind)
        size = len(block)
        planes = PlaneReader(self._archive.read(f"rows-{number}"), layout.planes)
        is_new = np.unpackbits(planes.column(np.uint8, -(-size // 8)), count=size).view(bool)
        new_rows = np.flatnonzero(is_new)
        of_rows = np.cumsum(is_new) - 1
        block["time"] = values_of(planes.column(np.uint64, len(new_rows)), np.int64)[of_rows]
        for name in layout.digests:
            block[name] = planes.column(self._kind[name], len(new_rows))[of_rows]
        by_partition = np.argsort(planes.column(_PARTITION, size), kind="stable")
        for name in layout.rising:
            block[name][by_partition] = values_of(planes.column(np.uint64, size), self._kind[name])
        for name in layout.codes:
            block[name] = planes.column(self._kind[name], size)
        indexed: Ints = new_rows[of_rows] + number * _BLOCK_ROWS
        return indexed


class _IndexPart:
    """``hash_fronts`` are the hashes of its ids, of which only the first 56 bits are certain."""

    def __init__(self, content: bytes, number: int, bits: int) -> None:
        size = int.from_bytes(content[:_SIZE_BYTES], "little")
        # Each word begins one byte early, and loses that byte.
        words: U64 = np.ndarray(size, "<u8", content, _SIZE_BYTES - 1, strides=(_FRONT_BYTES,))
        self.hash_fronts = words >> _BYTE
        self.hash_fronts <<= np.uint64(max(8 - bits, 0))
        self.hash_fronts |= np.uint64(number << 64 - bits)
        self._rest = memoryview(content)[_SIZE_BYTES + size * _FRONT_BYTES :]

    def entries(self) -> tuple[U64, Ints]:
        """Its ids, and the numbers of their rows."""
        size = len(self.hash_fronts)
        planes = PlaneReader(self._rest, 1 + 4)
        hashes = self.hash_fronts | planes.column(np.uint8, size)
        return unhashed(hashes), np.cumsum(planes.column("<u4", size), dtype=np.int64)


def _part_member(ids: U64, row_numbers: Ints, bits: int) -> bytes:
    hashes = hashed(ids)
    last_bits = max(8 - bits, 0)
    words = (hashes >> np.uint64(last_bits)).astype("<u8")
    fronts = words.view(np.uint8).reshape(-1, 8)[:, :_FRONT_BYTES]
    ends = hashes.astype(np.uint8) & np.uint8((1 << last_bits) - 1)
    rest = encoded([ends, np.diff(row_numbers, prepend=0).astype("<u4")])
    return len(ids).to_bytes(_SIZE_BYTES, "little") + fronts.tobytes() + rest


def _block_member(block: Rows, is_new: Mask) -> bytes:
    layout = _layout(block.dtype)
    partitions = (block[layout.rising[0]] >> np.uint64(OFFSET_BITS)).astype(_PARTITION)
    by_partition = np.argsort(partitions, kind="stable")
    columns: list[Column] = [np.packbits(is_new), steps_of(block["time"][is_new])]
    columns += [block[name][is_new] for name in layout.digests]
    columns.append(partitions)
    columns += [steps_of(block[name][by_partition]) for name in layout.rising]
    columns += [block[name] for name in layout.codes]
    return encoded(columns)


def _are_repeats(block: Rows) -> Mask:
    are_repeats = np.arange(len(block)) > 0
    for name in ("id", "time", *_layout(block.dtype).digests):
        are_repeats[1:] &= block[name][1:] == block[name][:-1]
    return are_repeats


@lru_cache
def _layout(kind: np.dtype[np.void]) -> _Layout:
    names = kind.names or ()
    digests = [name for name in names if name in _DIGESTS]
    rising = [*(name for name in names if name in _POSITIONS), "watermark"]
    codes = [name for name in names if name not in ("id", "time", *digests, *rising)]
    planes = 1 + _PARTITION.itemsize + kind.itemsize - kind["id"].itemsize
    return _Layout(digests, rising, codes, planes)


def _bits(rows: int) -> int:
    return (rows // _PART_ROWS).bit_length()
