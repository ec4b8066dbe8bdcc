"""The set of one ``distinct`` measure in one window of a bucket. It is in the store, and never in memory as a whole.

The set is a tree. Each *node* has a log of segments with values (:mod:`surecount.engine.windowing.distinct_values`),
which may repeat. A node that is *split* has 16 children, one for each next digit of the hashes.

- Appending writes a segment to the root, and reads none. A full node is read, and passes its values on to its children.
  So each value is written about once for each level, and 10 million values need three levels.
- Counting reads one node at a time, together with the values that its ancestors hold for it.
- A late value has to be looked up at once. The nodes on its way are emptied and split until its leaf is small. The next
  late value finds that work done, and reads little.

Segments are named ``set|WINDOW|DIGITS|NUMBER|FIELD``. Without a number, the segment lists the children of a node, as
JSON. The owner of the set stores its root.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

import numpy as np
import orjson

from surecount.engine.fields.numbers import Int64s
from surecount.engine.state.store import Store
from surecount.engine.windowing.distinct_values import Bools, Values
from surecount.engine.windowing.value_hashes import Hashes, Rows

PARTS = 16
_FULL = 1 << 18
"""The number of values at which a node is emptied. It bounds the memory: they take 4 to 9 MiB."""
_SMALL = 1 << 13
"""The most values that a leaf may have to look up a late one."""
_TRICKLE = 16
"""The last so many segments of a node are merged if they are small even together."""


@dataclass
class Node:
    """The number of values in each of a node's segments, and whether it has children."""

    sizes: list[int] = field(default_factory=list)
    is_split: bool = False

    @classmethod
    def from_json(cls, content: dict[str, Any]) -> Node:
        """Read what orjson has made of a node."""
        return cls(**content)


class DistinctSet:
    """A set whose segments are in ``store``. Its methods change ``root`` in place."""

    def __init__(self, store: Store, window: str, field_name: str, root: Node) -> None:
        self._store, self._window, self._field, self._root = store, window, field_name, root

    def append(self, encoded: bytes) -> None:
        """Add encoded values, without finding out which are new."""
        self._append(self._root, "", encoded)

    def count(self, keys: Hashes) -> Int64s:
        """Return the number of different values of each key. ``keys`` must contain all keys of the set."""
        names = _names(keys)
        order = np.argsort(names)
        names, counts = names[order], np.zeros(len(keys), np.int64)
        for values in self._leaves(self._root, "", []):
            counts[order[np.searchsorted(names, _names(values.keys))]] += values.distinct_counts()
        return counts

    def insert(self, values: Values) -> Int64s:
        """Add values, and return the number of new ones for each of their keys."""
        return values.take(np.flatnonzero(self._insert(self._root, "", values))).counts()

    def remove(self) -> None:
        """Remove all segments."""
        self._remove(self._root, "")

    def _append(self, node: Node, digits: str, encoded: bytes) -> None:
        if not self._write(node, digits, encoded):
            return
        size = sum(node.sizes)
        # There are many leaves, so each is read when it has grown fourfold: repeated values must not pile up. Most sets
        # are only a root, which is then written once and read once.
        if size >= _FULL or (digits and not node.is_split and size >= max(4 * node.sizes[0], _FULL // 4)):
            values = Values.joined(self._pop(node, digits))
            values = values if node.is_split else values.unique()
            if node.is_split or len(values) > _FULL // 2:
                self._pass_on(node, digits, values)
            else:
                self._write(node, digits, values.encode())
        elif len(node.sizes) >= _TRICKLE and sum(node.sizes[-_TRICKLE:]) <= _SMALL:
            values = Values.joined(self._pop(node, digits, len(node.sizes) - _TRICKLE))
            self._write(node, digits, values.unique().encode())

    def _pass_on(self, node: Node, digits: str, values: Values) -> None:
        children = self._children(node, digits)
        for digit, rows in _parts(values, len(digits)):
            self._append(children[digit], f"{digits}{digit:x}", values.take(rows).trimmed().encode())
        self._write_children(node, digits, children)

    def _leaves(self, node: Node, digits: str, inherited: list[Values]) -> Iterator[Values]:
        """Return all values below a node, in parts that have no value in common. Each has each of its keys once."""
        if not node.is_split:
            if parts := [*inherited, *self._read(node, digits)]:
                yield Values.joined(parts)
            return
        passed: dict[int, list[Values]] = {}
        if inherited or node.sizes:
            values = Values.joined([*inherited, *self._read(node, digits)])
            passed = {digit: [values.take(rows).trimmed()] for digit, rows in _parts(values, len(digits))}
            del values
        for digit, child in enumerate(self._children(node, digits)):
            yield from self._leaves(child, f"{digits}{digit:x}", passed.pop(digit, []))

    def _insert(self, node: Node, digits: str, values: Values) -> Bools:
        """Add values below a node, and return which are new."""
        if not node.is_split and sum(node.sizes) <= _SMALL:
            both = Values.joined([*self._read(node, digits), values])
            are_first = both.are_first()
            are_new = are_first[len(both) - len(values) :]
            if are_new.any() or len(node.sizes) > 1:
                self._drop(node, digits)
                self._write(node, digits, both.take(np.flatnonzero(are_first)).trimmed().encode())
            return are_new
        if node.sizes:
            self._pass_on(node, digits, Values.joined(self._pop(node, digits)).unique())
        children, are_new = self._children(node, digits), np.zeros(len(values), bool)
        for digit, rows in _parts(values, len(digits)):
            are_new[rows] = self._insert(children[digit], f"{digits}{digit:x}", values.take(rows).trimmed())
        self._write_children(node, digits, children)
        return are_new

    def _remove(self, node: Node, digits: str) -> None:
        self._drop(node, digits)
        if node.is_split:
            for digit, child in enumerate(self._children(node, digits)):
                self._remove(child, f"{digits}{digit:x}")
            self._store.remove_segment(self._name(digits, ""))
            node.is_split = False

    def _name(self, digits: str, number: int | str) -> str:
        return f"set|{self._window}|{digits}|{number}|{self._field}"

    def _write(self, node: Node, digits: str, encoded: bytes) -> int:
        """Add a segment to a node, unless it has no values. Return their number."""
        if size := len(Values.decode(encoded)):
            self._store.write_segment(self._name(digits, len(node.sizes)), encoded)
            node.sizes.append(size)
        return size

    def _read(self, node: Node, digits: str, first: int = 0) -> list[Values]:
        return [Values.decode(self._store.read_segment(self._name(digits, n))) for n in range(first, len(node.sizes))]

    def _drop(self, node: Node, digits: str, first: int = 0) -> None:
        for number in range(first, len(node.sizes)):
            self._store.remove_segment(self._name(digits, number))
        del node.sizes[first:]

    def _pop(self, node: Node, digits: str, first: int = 0) -> list[Values]:
        parts = self._read(node, digits, first)
        self._drop(node, digits, first)
        return parts

    def _children(self, node: Node, digits: str) -> list[Node]:
        if not node.is_split:
            return [Node() for _ in range(PARTS)]
        return [*map(Node.from_json, orjson.loads(self._store.read_segment(self._name(digits, ""))))]

    def _write_children(self, node: Node, digits: str, children: list[Node]) -> None:
        self._store.write_segment(self._name(digits, ""), orjson.dumps(children))
        node.is_split = True


def _names(keys: Hashes) -> Any:
    """Return hashes as strings of 16 bytes, which numpy can sort and search."""
    return np.ascontiguousarray(keys).view("S16")[:, 0]


def _parts(values: Values, position: int) -> Iterator[tuple[int, Rows]]:
    """Return each digit that occurs at a position of the hashes, 0 to 31, with the rows that have it."""
    digits = values.hashes.view(np.uint8)[:, position // 2] >> 4 * (position % 2) & PARTS - 1
    order = np.argsort(digits, kind="stable")
    bounds = np.searchsorted(digits.take(order), np.arange(1, PARTS, dtype=np.uint8))
    return ((digit, rows) for digit, rows in enumerate(np.split(order, bounds)) if len(rows))
