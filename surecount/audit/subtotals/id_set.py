"""Ids that are sought in many files. All that depends on their number is done once. Pure."""

from __future__ import annotations

import numpy as np

from surecount.audit.outputs.offsets.matching import U64, among
from surecount.audit.records.wide_ints import Ints, Mask
from surecount.audit.scratch.spill import hashed

_SPARE_BITS = 5
"""The table has about 2^5 places for each id, unless it would get too large."""
_MOST_BITS = 26
_UNSURE_BITS = 8
"""The last bits of a hash, which the table ignores."""


class IdSet:
    """A table rules most other ids out, ten times as fast as a binary search.

    It is in the order of a file's parts, so the look-up of one part stays in the processor's cache.
    """

    def __init__(self, ids: U64) -> None:
        self._hashes = np.sort(hashed(ids))
        first, last = self._hashes[[0, -1]].tolist() if len(ids) else (0, 0)
        self.bounds: tuple[int, int] = first, last
        """The least hash of its ids, and the greatest."""
        bits = min(len(ids).bit_length() + _SPARE_BITS, _MOST_BITS)
        self._first = np.uint64(first >> _UNSURE_BITS << _UNSURE_BITS)
        self._shift = np.uint64(max(_UNSURE_BITS, (last - first).bit_length() - bits))
        places = self._places(self._hashes)
        self._is_taken = np.zeros(places.max(initial=0) + 2, bool)  # the last place is for all beyond
        self._is_taken[places] = True

    def __len__(self) -> int:
        return len(self._hashes)

    def parts(self, bits: int) -> list[int]:
        """The numbers of the parts that can have them, in a file that is divided by so many bits."""
        firsts = np.arange(1 << bits, dtype=np.uint64) << np.uint64(63 - bits) << np.uint64(1)
        sizes = np.diff(self._hashes.searchsorted(firsts), append=len(self))
        return [*np.flatnonzero(sizes).tolist()]

    def has(self, ids: U64) -> Mask:
        """Whether each id is one of them."""
        found = np.zeros(len(ids), bool)
        found[self.find(hashed(ids))] = True
        return found

    def find(self, hashes: U64) -> Ints:
        """Which of some hashes are those of its ids."""
        passed = np.flatnonzero(self._is_taken.take(self._places(hashes), mode="clip"))
        return passed[among(hashes[passed], self._hashes)]

    def likely(self, hashes: U64) -> Ints:
        """Which of some hashes are those of its ids, if their last byte is ignored."""
        passed = np.flatnonzero(self._is_taken.take(self._places(hashes), mode="clip"))
        unsure = np.uint64((1 << _UNSURE_BITS) - 1)
        highest = hashes[passed] | unsure
        before = self._hashes.searchsorted(highest & ~unsure)
        return passed[before < self._hashes.searchsorted(highest, "right")]

    def _places(self, hashes: U64) -> Ints:
        return ((hashes - self._first) >> self._shift).view(np.int64)
