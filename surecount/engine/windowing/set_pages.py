"""The sets of one ``distinct`` measure in a bucket, for all windows of a family, in a tree of pages.

The values lie in the order of their rows (:mod:`surecount.engine.windowing.window_pages`), and may repeat.

- While a window is open, nobody needs to know which values are new. They are appended.
- Closing counts the values of a page of rows, a leaf at a time. They stay in the tree for late values.
- A late value is looked up at once.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Any, ClassVar

import numpy as np

from surecount.engine.fields.numbers import Int64s
from surecount.engine.state.page_tree import PageTree, Root, Rows, Words
from surecount.engine.state.store import Store
from surecount.engine.windowing.distinct_values import Bools, Values
from surecount.engine.windowing.value_hashes import Hashes
from surecount.engine.windowing.window_pages import WindowPage

_MEMBER_BITS = np.uint64(16)
_LOWER_HALF = np.uint64(0xFFFFFFFF)


class _SaltedValues(Values):
    """Values whose hashes, and those of their keys, are combined with the salt of their window by exclusive or.

    Each key has a third word: the end of its window in the upper 48 bits, and its member in the lower 16.
    """

    _KEY_WORDS: ClassVar[int] = 3


@dataclass(frozen=True)
class SetPage:
    """Values of several windows. The class is its own :class:`~surecount.engine.state.page_tree.PageFormat`."""

    values: _SaltedValues

    @classmethod
    def of(cls, values: Values, salts: Hashes, members: Int64s, ends: Int64s) -> SetPage:
        """Assign values to windows. The other arguments have an entry for each of their keys."""
        keys = np.column_stack([values.keys ^ salts, ends.view(np.uint64) << _MEMBER_BITS | members.view(np.uint64)])
        return cls(_SaltedValues(values.hashes ^ salts.take(values.owners, axis=0), values.owners, keys))

    def __len__(self) -> int:
        return len(self.values)

    @cached_property
    def times(self) -> Int64s:
        """The end of each value's window."""
        ends = (self.values.keys[:, 2] >> _MEMBER_BITS).view(np.int64)
        is_one = len(ends) and ends.min() == ends.max()
        return np.broadcast_to(ends[0], len(self)) if is_one else ends.take(self.values.owners)

    @cached_property
    def hashes(self) -> Words:
        """Where each value lies among those of its time: 32 bits of its key, and then 32 of its own."""
        hashes: Words = (self.values.keys[:, 0] & ~_LOWER_HALF).take(self.values.owners)
        # The lowest bytes first, as the values of a leaf are sorted by the upper ones.
        hashes |= self.values.hashes[:, 0].astype(np.uint32).byteswap()
        return hashes

    def of_member(self, member: int, becomes: int) -> SetPage:
        """Return the values of one member, for a family in which it has another index."""
        is_member = self.values.keys[:, 2].astype(np.uint16) == member
        page = self.take(np.flatnonzero(is_member.take(self.values.owners)))
        keys = page.values.keys.copy()
        keys[:, 2] = keys[:, 2] >> _MEMBER_BITS << _MEMBER_BITS | np.uint64(becomes)
        return SetPage(_SaltedValues(page.values.hashes, page.values.owners, keys))

    def take(self, rows: Rows) -> SetPage:
        """Return some of the values."""
        return SetPage(self.values.take(rows).trimmed())

    def encode(self) -> bytes:
        """Encode it like other :class:`~surecount.engine.windowing.distinct_values.Values`."""
        return self.values.encode()

    @staticmethod
    def decode(data: bytes) -> SetPage:
        return SetPage(_SaltedValues.decode(data))

    @staticmethod
    def joined(pages: Sequence[SetPage]) -> SetPage:
        return SetPage(_SaltedValues.joined([page.values for page in pages]))

    @staticmethod
    def merged(page: SetPage) -> SetPage:
        return SetPage(page.values.unique())


class SetTree(PageTree[SetPage]):
    """The sets of a measure."""

    def __init__(self, store: Store, name: str, root: Root) -> None:
        super().__init__(store, name, root, SetPage)

    def add_encoded(self, data: bytes) -> None:
        """Add an encoded page, which may be empty."""
        if len(page := SetPage.decode(data)):
            self.append(data, int(page.times.min()), int(page.times.max()))

    def count(self, rows: WindowPage) -> Int64s:
        """Return the number of different values of each row. The rows must be merged."""
        names = _names(rows.identities)
        order = np.argsort(names)
        names, counts = names[order], np.zeros(len(rows), np.int64)
        first, last = int(rows.times.min()), int(rows.times.max())
        lowest, highest = rows.hashes[rows.times == first].min(), rows.hashes[rows.times == last].max() | _LOWER_HALF
        for page in self.scan((first, int(lowest)), (last, int(highest)), np.sort(rows.hashes)):
            of_page = _names(page.values.keys[:, :2])
            at = np.searchsorted(names, of_page).clip(max=len(names) - 1)
            is_wanted = names[at] == of_page
            counts[order[at[is_wanted]]] += page.values.distinct_counts()[is_wanted]
        return counts

    def insert(self, page: SetPage, is_chosen: Bools) -> Int64s:
        """Add the chosen values, and return the number of new ones for each key of the page."""
        late = SetPage(page.values.take(np.flatnonzero(is_chosen)))
        are_new = np.zeros(len(late), bool)

        def add_new(rows: Rows, stored: SetPage | None) -> SetPage:
            both = late.take(rows) if stored is None else SetPage.joined([stored, late.take(rows)])
            are_new[rows] = both.values.are_first()[len(both) - len(rows) :]
            return late.take(rows[are_new[rows]])

        self.look_up(late.times, late.hashes, add_new)
        return late.values.take(np.flatnonzero(are_new)).counts()


def _names(keys: Hashes) -> Any:
    """Return hashes as strings of 16 bytes, which numpy can sort and search."""
    return np.ascontiguousarray(keys).view("S16")[:, 0]
