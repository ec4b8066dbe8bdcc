"""Rows in a bucket's state, ordered by a time and a hash. No segment is over a few MiB, however many rows there are.

It is a B-tree whose nodes have buffers. Each node has a log of segments, and each segment is one encoded *page* of rows
in any order.

- Appending writes a segment to the root, and reads none. A full node passes its rows on to its children. A full leaf is
  merged, and split if it is still large. So a row is written about once for each level, and two levels hold 50 MiB.
- Each segment notes the range of its times, so only those are read that a question concerns.
- A look-up empties the nodes on its way, and splits its leaf until that is small. The next one finds this work done.

Segments are named ``NAME|NUMBER``. The children of a node are listed in a segment, too, as JSON. The owner of the tree
stores its :class:`Root`.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from itertools import pairwise
from typing import Any, NamedTuple, Protocol, Self, TypeVar

import numpy as np
import numpy.typing as npt
import orjson

from surecount.engine.fields.numbers import Int64s
from surecount.engine.state.store import Store

Words = npt.NDArray[np.uint64]
Rows = npt.NDArray[np.intp]
Position = tuple[int, int]
"""A time, and a hash of 64 bits."""

NEVER = 1 << 63
"""Later than any time."""
FULL_BYTES = 4 << 20
"""The size at which a node is emptied."""
SMALL_BYTES = 128 << 10
"""The most that a look-up reads of a leaf without splitting it."""
FANOUT = 32
"""The most children that a node has. It has at most twice as many segments."""

_SAMPLE = 32
"""So many rows for each new leaf choose where a page is split."""


class Page(Protocol):
    """Rows in memory. Rows that belong together must have the same time and hash."""

    def __len__(self) -> int: ...
    @property
    def times(self) -> Int64s: ...
    @property
    def hashes(self) -> Words: ...
    def take(self, rows: Rows) -> Self: ...
    def encode(self) -> bytes: ...


P = TypeVar("P", bound=Page)


class PageFormat(Protocol[P]):
    """Decodes pages, concatenates at least one, and merges the rows of a page that belong together."""

    def decode(self, data: bytes) -> P: ...
    def joined(self, pages: Sequence[P]) -> P: ...
    def merged(self, page: P) -> P: ...


class Segment(NamedTuple):
    """A segment's number, the bytes of its rows, and their earliest and latest time."""

    number: int
    size: int
    low: int
    high: int


@dataclass
class Node:
    """The rows from ``start`` to before the next node's. The first child of a node also has all earlier rows.

    ``children`` is the segment that lists them. Its size and times are those of all rows below this node.
    """

    start: Position = (0, 0)
    segments: list[Segment] = field(default_factory=list)
    children: Segment | None = None

    @property
    def contents(self) -> list[Segment]:
        """The segments that stand for all rows in and below this node."""
        return self.segments if self.children is None else [*self.segments, self.children]

    @property
    def low(self) -> int:
        """The earliest time in and below this node, or :data:`NEVER`."""
        return min([segment.low for segment in self.contents], default=NEVER)

    def to_json(self) -> list[Any]:
        """Return what orjson can write."""
        return [self.start, [*map(tuple, self.segments)], self.children and tuple(self.children)]

    @classmethod
    def from_json(cls, content: list[Any]) -> Node:
        """Read the output of :meth:`to_json`."""
        (time, hash_), segments, children = content
        return cls((time, hash_), [*map(Segment._make, segments)], children and Segment._make(children))


@dataclass
class Root:
    """The top node of a tree, and the number of its next segment."""

    node: Node = field(default_factory=Node)
    next: int = 0

    def to_json(self) -> list[Any]:
        """Return what orjson can write: at most a few kB."""
        return [self.node.to_json(), self.next]

    @classmethod
    def from_json(cls, content: list[Any]) -> Root:
        """Read the output of :meth:`to_json`."""
        return cls(Node.from_json(content[0]), content[1])


class PageTree[P: Page]:
    """A tree whose segments are in ``store``. Its methods change ``root`` in place.

    A look-up merges a leaf of which it would read over ``most_read`` segments.
    The private methods that change a node return the nodes that take its place: none, itself, or several.
    """

    def __init__(
        self, store: Store, name: str, root: Root, page_format: PageFormat[P], most_read: int = sys.maxsize
    ) -> None:
        self._store, self._name, self._root, self._format = store, name, root, page_format
        self._most_read = most_read

    @property
    def first(self) -> int:
        """The earliest time of a row, or :data:`NEVER`."""
        return self._root.node.low

    @property
    def last(self) -> int:
        """The latest time of a row, or ``-NEVER``."""
        return max([segment.high for segment in self._root.node.contents], default=-NEVER)

    @property
    def size(self) -> int:
        """The bytes of all rows."""
        return sum(segment.size for segment in self._root.node.contents)

    def add(self, page: P) -> None:
        """Add rows."""
        if len(page):
            self.append(*_encoded(page))

    def append(self, data: bytes, low: int, high: int) -> None:
        """Add an encoded page, whose earliest time is ``low`` and whose latest is ``high``."""
        self._set_root(self._append(self._root.node, data, low, high))

    def merge_small(self) -> None:
        """Merge the newest segments if they are many and small. A scan pays more for each than for its rows."""
        if sum(segment.size < SMALL_BYTES // FANOUT for segment in self._root.node.segments) >= FANOUT // 2:
            self._merge_newest(self._root.node)

    def pop(self, until: int) -> P | None:
        """Remove and return the first leaf's rows with times up to ``until``, not merged. None if there are no more."""
        if self.first > until:
            return None
        popped: list[P] = []
        self._set_root(self._pop(self._root.node, until, popped))
        return popped[0]

    def drop(self, until: int) -> int:
        """Remove all rows with times up to ``until``. Return the latest of these times, or ``-NEVER``."""
        times = [-NEVER]
        self._set_root(self._drop(self._root.node, until, times))
        return max(times)

    def scan(self, first: Position, last: Position, near: Words | None = None) -> Iterator[P]:
        """Return the rows from ``first`` to ``last``, and maybe others of these times, a leaf at a time, not merged.

        With ``near``, only rows are sure to come whose hashes have the upper half of one of these sorted words.
        """
        return (page for page, _ in self.leaves(first, last, near))

    def leaves(self, first: Position, last: Position, near: Words | None) -> Iterator[tuple[P, Position | None]]:
        """Like :meth:`scan`, each page with the position from which a later scan can continue. None after the last."""
        return self._scan(self._root.node, first, last, near, [], None)

    def look_up(self, times: Int64s, hashes: Words, visit: Callable[[Rows, P | None], P | None]) -> None:
        """Call ``visit`` for each leaf that would have some of these positions.

        It gets their indexes, and a page with all rows at these positions, or None. The page has other rows, too, and
        is not merged. It may return rows to add, which must be at these positions.
        """
        if len(times):
            self._set_root(self._look_up(self._root.node, _Probes(times, hashes, np.arange(len(times))), visit))

    def time_after(self, size: int, since: int = -NEVER) -> int:
        """Return the time by which the rows after ``since`` have about ``size`` bytes, or else :data:`NEVER`.

        It reads no rows, and takes those of a segment to be spread evenly over its times.
        """
        segments, lists = [*self._root.node.segments], [self._root.node.children]
        while True:
            below = [segment for segment in lists if segment is not None and segment.high > since]
            time = _time_after([*below, *(segment for segment in segments if segment.high > since)], size, since)
            if time == NEVER or not (opened := [segment for segment in below if segment.low <= time]):
                return time
            children = [child for segment in opened for child in self._list(segment)]
            segments += [segment for child in children for segment in child.segments]
            lists = [*(segment for segment in below if segment.low > time), *(child.children for child in children)]

    def _append(self, node: Node, data: bytes, low: int, high: int) -> list[Node]:
        if len(data) + sum(segment.size for segment in node.segments) >= FULL_BYTES:
            page = self._format.joined([*self._take(node), self._format.decode(data)])
            if node.children is None:
                page = self._format.merged(page)
                return self._leaves(node.start, page, FULL_BYTES // 2)
            return self._parents(node, self._pass_on(self._children(node), [page]))
        node.segments.append(self._write(data, low, high))
        if len(node.segments) >= 2 * FANOUT:
            self._merge_newest(node)
        return [node]

    def _merge_newest(self, node: Node) -> None:
        """Merge the newer half of the segments, and each older one that is no larger than all after it."""
        first = len(node.segments) // 2
        while first and node.segments[first - 1].size <= sum(segment.size for segment in node.segments[first:]):
            first -= 1
        newest = set(node.segments[first:])
        page = self._format.merged(self._format.joined(self._take(node, newest.__contains__)))
        node.segments.append(self._write(*_encoded(page)))

    def _leaves(self, start: Position, page: P, most: int) -> list[Node]:
        """Write a page as one leaf or, if it has over ``most`` bytes, as several of about half that size."""
        data, low, high = _encoded(page)
        if len(data) > most and (pivots := _pivots(page, min(FANOUT, -(-2 * len(data) // most)))):
            del data
            parts = _parts(page.times, page.hashes, pivots)
            starts = [start, *pivots]
            return [leaf for at, rows in parts for leaf in self._leaves(starts[at], page.take(rows), most)]
        return [Node(start, [self._write(data, low, high)])]

    def _pass_on(self, children: list[Node], pages: list[P]) -> list[Node]:
        if not pages:
            return children
        page = self._format.joined(pages)
        for at, rows in reversed(_parts(page.times, page.hashes, [child.start for child in children[1:]])):
            children[at : at + 1] = self._append(children[at], *_encoded(page.take(rows)))
        return children

    def _parents(self, node: Node, children: list[Node]) -> list[Node]:
        """Give a node other children. It is split if they are too many, and takes the place of an only one."""
        if node.children is not None:
            self._remove(node.children)
            node.children = None
        if len(children) > FANOUT:
            children = self._pass_on(children, self._take(node))
            count = len(children) // (FANOUT // 2)
            groups = [children[a:b] for a, b in pairwise(len(children) * at // count for at in range(count + 1))]
            parents = [Node(group[0].start, [], self._write_list(group)) for group in groups]
            parents[0].start = node.start
            return parents
        if len(children) == 1:
            node.segments, node.children = children[0].segments + node.segments, children[0].children
        elif children:
            node.children = self._write_list(children)
        return [node] if node.contents else []

    def _set_root(self, nodes: list[Node]) -> None:
        while len(nodes) > 1:
            nodes = self._parents(Node(), nodes)
        self._root.node = nodes[0] if nodes else Node()

    def _pop(self, node: Node, until: int, popped: list[P]) -> list[Node]:
        pages = self._take(node, lambda segment: segment.low <= until)
        if node.children is None:
            page = self._format.joined(pages)
            is_due = page.times <= until
            if not is_due.all():
                node.segments.append(self._write(*_encoded(page.take(np.flatnonzero(~is_due)))))
                page = page.take(np.flatnonzero(is_due))
            popped.append(page)
            return [node] if node.segments else []
        children = self._pass_on(self._children(node), pages)
        return self._parents(node, self._pop(children[0], until, popped) + children[1:])

    def _drop(self, node: Node, until: int, times: list[int]) -> list[Node]:
        if node.low > until:
            return [node]
        for segment in node.segments:
            if segment.high <= until:
                self._remove(segment)
                times.append(segment.high)
        node.segments = [segment for segment in node.segments if segment.high > until]
        for page in self._take(node, lambda segment: segment.low <= until):
            is_kept = page.times > until
            times.append(int(page.times[~is_kept].max()))
            node.segments.append(self._write(*_encoded(page.take(np.flatnonzero(is_kept)))))
        if node.children is not None and node.children.low <= until:
            return self._parents(node, [n for child in self._children(node) for n in self._drop(child, until, times)])
        return [node] if node.contents else []

    def _scan(
        self, node: Node, first: Position, last: Position, near: Words | None, inherited: list[P], end: Position | None
    ) -> Iterator[tuple[P, Position | None]]:
        pages = inherited
        for segment in node.segments:
            if segment.low <= last[0] and first[0] <= segment.high:
                page = self._read(segment)
                if segment.low < first[0] or last[0] < segment.high:
                    page = page.take(np.flatnonzero((first[0] <= page.times) & (page.times <= last[0])))
                pages.append(page)
        if node.children is None or last[0] < node.children.low or node.children.high < first[0]:
            yield from [(self._format.joined(pages), end)] if pages else []
            return
        children, passed = self._children(node), dict[int, P]()
        pivots = [child.start for child in children[1:]]
        if pages:
            page = self._format.joined(pages)
            pages.clear()
            passed = {at: page.take(rows) for at, rows in _parts(page.times, page.hashes, pivots)}
            del page
        for at in range(sum(pivot <= first for pivot in pivots), 1 + sum(pivot <= last for pivot in pivots)):
            following = pivots[at] if at < len(pivots) and pivots[at] <= last else end
            if near is None or _has_any(max(first, pivots[at - 1]) if at else first, following or last, near):
                of_child = [passed.pop(at)] if at in passed else []
                yield from self._scan(children[at], first, last, near, of_child, following)

    def _look_up(
        self, node: Node, probes: _Probes, visit: Callable[[Rows, P | None], P | None], *, may_split: bool = True
    ) -> list[Node]:
        if node.children is not None:
            children = self._children(node)
            before = [child.to_json() for child in children]
            children = self._look_in(self._pass_on(children, self._take(node, probes.concern)), probes, visit)
            return [node] if [child.to_json() for child in children] == before else self._parents(node, children)
        segments = [*filter(probes.concern, node.segments)]
        if may_split and (sum(segment.size for segment in segments) > SMALL_BYTES or len(segments) > self._most_read):
            page = self._format.merged(self._format.joined(self._take(node)))
            return self._look_in(self._leaves(node.start, page, SMALL_BYTES // 2), probes, visit, may_split=False)
        added = visit(probes.rows, self._format.joined([*map(self._read, segments)]) if segments else None)
        return [node] if added is None or not len(added) else self._append(node, *_encoded(added))

    def _look_in(
        self, nodes: list[Node], probes: _Probes, visit: Callable[[Rows, P | None], P | None], *, may_split: bool = True
    ) -> list[Node]:
        for at, rows in reversed(_parts(probes.times, probes.hashes, [node.start for node in nodes[1:]])):
            nodes[at : at + 1] = self._look_up(nodes[at], probes.take(rows), visit, may_split=may_split)
        return nodes

    def _take(self, node: Node, is_wanted: Callable[[Segment], bool] = lambda _: True) -> list[P]:
        """Read and remove some of a node's segments."""
        wanted, pages = [*filter(is_wanted, node.segments)], []
        node.segments = [segment for segment in node.segments if segment not in wanted]
        for segment in wanted:
            pages.append(self._read(segment))
            self._remove(segment)
        return pages

    def _read(self, segment: Segment) -> P:
        return self._format.decode(self._store.read_segment(f"{self._name}|{segment.number}"))

    def _write(self, data: bytes, low: int, high: int) -> Segment:
        self._root.next += 1
        self._store.write_segment(f"{self._name}|{self._root.next - 1}", data)
        return Segment(self._root.next - 1, len(data), low, high)

    def _remove(self, segment: Segment) -> None:
        self._store.remove_segment(f"{self._name}|{segment.number}")

    def _children(self, node: Node) -> list[Node]:
        return [] if node.children is None else self._list(node.children)

    def _list(self, segment: Segment) -> list[Node]:
        return [*map(Node.from_json, orjson.loads(self._store.read_segment(f"{self._name}|{segment.number}")))]

    def _write_list(self, children: list[Node]) -> Segment:
        _, sizes, lows, highs = zip(*(segment for child in children for segment in child.contents), strict=True)
        written = self._write(orjson.dumps([child.to_json() for child in children]), min(lows), max(highs))
        return written._replace(size=sum(sizes))


@dataclass(frozen=True)
class _Probes:
    """Positions to look up, with their indexes."""

    times: Int64s
    hashes: Words
    rows: Rows

    def take(self, rows: Rows) -> _Probes:
        return _Probes(self.times[rows], self.hashes[rows], self.rows[rows])

    def concern(self, segment: Segment) -> bool:
        return bool(((segment.low <= self.times) & (self.times <= segment.high)).any())


def _has_any(first: Position, last: Position, near: Words) -> bool:
    """Return whether a hash from ``first`` to ``last`` may have the upper half of one of these sorted words."""
    at = int(np.searchsorted(near, np.uint64(first[1] >> 32 << 32)))
    return first[0] < last[0] or (at < len(near) and int(near[at]) >> 32 <= last[1] >> 32)


def _encoded(page: Page) -> tuple[bytes, int, int]:
    times = page.times
    return page.encode(), int(times.min()), int(times.max())


def _time_after(segments: list[Segment], size: int, since: int) -> int:
    if sum(segment.size for segment in segments) <= size:
        return NEVER
    _, sizes, lows, highs = np.array(segments, np.float64).T
    befores = np.maximum(lows - 1, since)
    times = np.unique([befores, highs])
    totals = ((times[:, None] - befores).clip(0, highs - befores) / (highs - lows + 1)) @ sizes
    if (at := int(np.searchsorted(totals, size, "right"))) == len(times):
        return NEVER
    return int(np.ceil(np.interp(size, totals[at - 1 : at + 1], times[at - 1 : at + 1]) + 0.25))


def _pivots(page: Page, parts: int) -> list[Position]:
    """Return positions that split a page into parts of similar size, none of them empty. There may be no such."""
    step = max(1, len(page) // (_SAMPLE * parts))
    sample = sorted({*zip(page.times[::step].tolist(), page.hashes[::step].tolist(), strict=True)})
    return [sample[at] for at in sorted({len(sample) * part // parts for part in range(parts)} - {0})]


def _parts(times: Int64s, hashes: Words, pivots: list[Position]) -> list[tuple[int, Rows]]:
    """Divide rows by sorted pivots. Return the number of each part that has any, with its rows in order."""
    if not len(times):
        return []
    low, high = int(times.min()), int(times.max())
    numbers = np.full(len(times), sum(time < low for time, _ in pivots), np.min_scalar_type(len(pivots)))
    for time, hash_ in pivots:
        if low <= time <= high:
            is_after = hashes >= np.uint64(hash_)
            numbers += is_after if low == high else (times > time) | (is_after & (times == time))
    order, ends = np.argsort(numbers, kind="stable"), np.cumsum(np.bincount(numbers)).tolist()
    return [(at, order[first:end]) for at, (first, end) in enumerate(pairwise([0, *ends])) if first < end]
