"""Find the records of a batch that may break a rule which the fast parser does not check.

The parser skips what no field needs, without a look at its UTF-8 or its depth. Of two members with one name it keeps
the last.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence

import msgspec
import numpy as np
import numpy.typing as npt
import pyarrow as pa

from surecount.audit.records import rules
from surecount.audit.records.wide_ints import Ints, Mask, int64

_QUOTE = ord('"')
_SHORT_ESCAPES = dict(zip('"\\/\b\f\n\r\t', b'"\\/bfnrt', strict=True))
_WORD = 8
_SLICE = 1 << 17
"""So many bytes are compared at once, to stay in the CPU's cache."""


class Screen:
    """The bytes of some records, one after another."""

    def __init__(self, values: Sequence[bytes]) -> None:
        self._values = values
        self._lengths = int64([*map(len, values)])
        self._offsets: Ints = np.concatenate([[0], np.cumsum(self._lengths)])
        self._text = b"".join([*values, bytes(_WORD)])
        self._bytes = np.frombuffer(self._text, np.uint8)
        # The eight bytes from each position on.
        self._words: npt.NDArray[np.uint64]
        self._words = np.ndarray(len(self._text) - _WORD + 1, "<u8", self._text, strides=(1,))

    def unparsable(self, max_value_bytes: int) -> Mask:
        """Whether each record is too large, nests too deeply, or is not UTF-8."""
        found = self._lengths > max_value_bytes
        # Valid JSON needs two bytes for each level. A shorter text cannot exhaust the parser's stack either.
        if self._lengths.max(initial=0) > 2 * rules.MAX_DEPTH:
            brackets = self._counts(self._where(lambda some: some | 0x20 == ord("{")))
            for row in np.flatnonzero(~found & (brackets > rules.MAX_DEPTH)).tolist():
                found[row] = rules.is_too_deep(self._values[row])
        if not self._text.isascii() and not self._is_utf8():
            for row in np.flatnonzero(self._counts(self._where(lambda some: some > 127))).tolist():
                found[row] |= self._values[row].decode(errors="ignore").encode() != self._values[row]
        return found

    def may_repeat(self, names: Collection[str]) -> Mask:
        """Whether each record may have one of these names twice: its text is there twice, or may have escapes."""
        found = np.zeros(len(self._lengths), bool)
        for at in self._find([b'"%b"' % name.encode() for name in names]):
            if not self._is_one_each(at):
                found |= self._counts(at) > 1
        if b"\\" in self._text:
            found |= self._counts(self._escapes_of("".join(names))) > 0
        return found

    def _where(self, test: Callable[[npt.NDArray[np.uint8]], Mask], reach: int = 0) -> Ints:
        """The positions that pass a test, which may look ``reach`` bytes further."""
        begins = range(0, len(self._bytes), _SLICE)
        return np.concatenate([test(self._bytes[at : at + _SLICE + reach])[:_SLICE].nonzero()[0] + at for at in begins])

    def _counts(self, at: Ints) -> Ints:
        """How many of some ascending positions are in each record."""
        return np.diff(np.searchsorted(at, self._offsets))

    def _is_one_each(self, at: Ints) -> bool:
        offsets = self._offsets
        return len(at) == len(self._lengths) and bool(((offsets[:-1] <= at) & (at < offsets[1:])).all())

    def _is_utf8(self) -> bool:
        buffers = [None, pa.py_buffer(self._offsets), pa.py_buffer(self._text)]
        try:
            pa.Array.from_buffers(pa.large_string(), len(self._lengths), buffers).validate(full=True)
        except pa.ArrowInvalid:
            return False
        return True

    def _find(self, texts: list[bytes]) -> Iterator[Ints]:
        """The positions of each of some texts in quotes."""

        def may_begin(some: npt.NDArray[np.uint8]) -> Mask:
            found, following = np.zeros(len(some) - 1, bool), some[1:]
            for letter in letters:
                found |= following == letter
            found &= some[:-1] == _QUOTE
            return found

        letters = {text[1] for text in texts}
        candidates = self._where(may_begin, reach=1)
        first_words = self._words[candidates + 1]
        for text in texts:
            at = candidates.compress(_begin_with(first_words, text[1:]))
            for begin in range(1 + _WORD, len(text), _WORD):
                at = at[_begin_with(self._words[np.minimum(at + begin, len(self._words) - 1)], text[begin:])]
            yield at

    def _escapes_of(self, characters: str) -> Ints:
        """The positions of escapes that stand for one of these characters."""
        at = self._where(lambda some: some == ord("\\"))
        letters = self._bytes[at + 1]
        # The bit 0x20 makes a hexadecimal letter small, and digits have it.
        digits = (self._words[at] >> 16 | 0x20202020) & 0xFFFFFFFF
        units = np.frombuffer(characters.encode("utf-16-be").hex().encode(), "<u4")
        short = [letter for character, letter in _SHORT_ESCAPES.items() if character in characters]
        found: Ints = at[np.isin(letters, short) | ((letters == ord("u")) & np.isin(digits, units))]
        return found


def _begin_with(words: npt.NDArray[np.uint64], text: bytes) -> Mask:
    part = text[:_WORD]
    found: Mask = words & ((1 << 8 * len(part)) - 1) == int.from_bytes(part, "little")
    return found


def has_unique_names(value: bytes) -> bool:
    """Whether a text is certainly JSON in which no object has a name twice.

    The parser keeps one member of a name, so it would write fewer quotes than it has read.
    """
    try:
        written = msgspec.json.encode(msgspec.json.decode(value))
    except msgspec.DecodeError:
        return False
    return value.count(b'"') + value.count(b"\\u0022") == written.count(b'"')
