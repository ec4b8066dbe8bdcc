"""Ids that are sought in many files. All that depends on their number is done once. Pure."""

from __future__ import annotations

import numpy as np

from surecount.audit.outputs.offsets.matching import U64, among
from surecount.audit.records.wide_ints import Ints, Mask
from surecount.audit.scratch.spill import hashed

_WORD_IDS_BITS = 2
"""A word of the table stands for up to 2^2 ids, unless the table would get too large."""
_MOST_BITS = 23
_UNSURE_BITS = 8
"""The last bits of a hash, which the table ignores."""


def _patterns() -> U64:
    """4,096 words in which up to four bits are set."""
    seeds = hashed(np.arange(4_096, dtype=np.uint64))
    patterns = np.zeros(len(seeds), np.uint64)
    for shift in (40, 46, 52, 58):
        patterns |= np.uint64(1) << (seeds >> np.uint64(shift) & np.uint64(63))
    return patterns


_PATTERNS = _patterns()


class IdSet:
    """A table rules most other ids out, ten times as fast as a binary search.

    It is a Bloom filter: the first bits of a hash choose a word, and later ones a pattern that is set in it.
    It is in the order of a file's parts, so the look-up of one part stays in the processor's cache.
    """

    def __init__(self, ids: U64) -> None:
        self._hashes = np.sort(hashed(ids))
        first, last = self._hashes[[0, -1]].tolist() if len(ids) else (0, 0)
        self.bounds: tuple[int, int] = first, last
        """The least hash of its ids, and the greatest."""
        bits = min(max(len(ids).bit_length() - _WORD_IDS_BITS, 1), _MOST_BITS)
        self._first = np.uint64(first >> _UNSURE_BITS << _UNSURE_BITS)
        self._shift = np.uint64(max(_UNSURE_BITS, (last - first).bit_length() - bits))
        places = self._places(self._hashes)
        self._words = np.zeros(places.max(initial=0) + 2, np.uint64)  # the last place is for all beyond
        np.bitwise_or.at(self._words, places, _patterns_of(self._hashes))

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
        passed = self._passing(hashes)
        return passed[among(hashes[passed], self._hashes)]

    def likely(self, hashes: U64) -> Ints:
        """Which of some hashes are those of its ids, if their last byte is ignored."""
        passed = self._passing(hashes)
        unsure = np.uint64((1 << _UNSURE_BITS) - 1)
        highest = hashes[passed] | unsure
        before = self._hashes.searchsorted(highest & ~unsure)
        return passed[before < self._hashes.searchsorted(highest, "right")]

    def _passing(self, hashes: U64) -> Ints:
        """Which of some hashes the table does not rule out."""
        patterns = _patterns_of(hashes)
        words = self._words.take(self._places(hashes), mode="clip")
        words &= patterns
        return np.flatnonzero(words == patterns)

    def _places(self, hashes: U64) -> Ints:
        places = hashes - self._first
        places >>= self._shift
        return places.view(np.int64)


def _patterns_of(hashes: U64) -> U64:
    numbers = hashes >> np.uint64(_UNSURE_BITS)
    numbers &= np.uint64(len(_PATTERNS) - 1)
    return _PATTERNS.take(numbers.view(np.int64), mode="clip")
