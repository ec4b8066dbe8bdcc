"""Read Avro values of one schema by columns, as :mod:`surecount.engine.decoding.encodings.avro_values` reads one."""

from __future__ import annotations

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from surecount.engine.decoding.encodings import cells, logical
from surecount.engine.decoding.encodings.avro_schema import FREE_VALUES, MAX_DEPTH, Type
from surecount.engine.decoding.encodings.paths import Node
from surecount.engine.decoding.encodings.walk import Cursor, Int64s, Walk, groups, unzigzag
from surecount.engine.fields.arrow_columns import to_list, to_mask
from surecount.engine.fields.tokens import ARRAY, FALSE, OBJECT

_ONE = np.uint64(1)
_OBJECTS = ("record", "map")


def read(walk: Walk, cursor: Cursor, root: Type, node: Node) -> None:
    """Note in ``node`` what the values from the cursor on have at its paths."""
    reader = _Reader(walk)
    if root.weight >= FREE_VALUES or root.kind not in (*_OBJECTS, "union"):
        walk.give_up(cursor)
        return
    reader.read(cursor, root, node, 0)
    walk.give_up(cursor, cursor.at != cursor.end)
    if reader.values is not None:
        walk.give_up(cursor, reader.values[cursor.rows] + root.weight > FREE_VALUES + 2 * reader.sizes(cursor))


class _Reader:
    """``values`` has for each row at least the number of its values in unions, arrays and maps, once there are any."""

    def __init__(self, walk: Walk) -> None:
        self._walk = walk
        self.values: Int64s | None = None

    def sizes(self, cursor: Cursor) -> Int64s:
        """Return at most the length of each value without its prefix."""
        return cursor.end - self._walk.whole.at[cursor.rows] - 5

    def read(self, cursor: Cursor, of: Type, node: Node | None, depth: int) -> None:
        walk = self._walk
        match of.kind:
            case "union":
                self._union(cursor, of, node, depth)
            case "record" | "array" | "map" if depth == MAX_DEPTH:
                walk.give_up(cursor)
            case "record" if of.is_number and node is not None:
                self._scaled(cursor, node, depth)
            case "record":
                if node is not None:
                    node.open(cursor.rows, OBJECT)
                    if not depth:
                        node.put_schema(cursor.rows, of.name)
                for name, inner in of.fields.items():
                    self.read(cursor, inner, node and node.children.get(name), depth + 1)
            case "array" | "map":
                self._blocks(cursor, of, node, depth + 1)
            case "float" | "double" if node is None:
                cursor.at = cursor.at + (4 if of.kind == "float" else 8)
            case "float" | "double":
                assert node is not None
                with np.errstate(invalid="ignore"):  # a signalling NaN
                    doubles = walk.fixed(cursor, "<f4" if of.kind == "float" else "<f8").astype(np.float64, copy=False)
                node.put(cells.Doubles(cursor.rows, doubles))
            case "int" | "long" | "enum" | "boolean":
                self._number(cursor, of, node)
            case "string":
                texts = walk.texts(self._span(cursor))
                if node is not None:
                    node.put(cells.Texts(cursor.rows, texts))
            case "bytes" | "fixed":
                self._binary(self._span(cursor) if of.kind == "bytes" else walk.span(cursor, of.size), of, node)

    def _scaled(self, cursor: Cursor, node: Node, depth: int) -> None:
        """Read decimals that have their own scales."""
        scales = unzigzag(self._walk.varints(cursor))
        words = self._walk.twos_complements(self._span(cursor))
        is_odd = (scales < -logical.MAX_SCALE) | (scales > logical.MAX_SCALE) | (depth == 0)
        self._walk.give_up(cursor, is_odd)
        for scale, chosen in groups(np.where(is_odd, 0, scales)):
            node.put(cells.wide(cursor.rows[chosen], words[chosen], scale))

    def _union(self, cursor: Cursor, of: Type, node: Node | None, depth: int) -> None:
        indexes = self._indexes(cursor, len(of.inner))
        for index, entries in groups(indexes.astype(np.uint8) if len(of.inner) < 256 else indexes):
            branch = of.inner[index] if index < len(of.inner) else Type("null")
            if depth == 0 and branch.kind not in _OBJECTS:
                self._walk.give_up(cursor.part(entries))
            elif branch.kind != "null":
                if branch.kind == "record":
                    entries = entries[self._spend(cursor.part(entries), branch.weight)]
                if self._walk.continues(part := cursor.part(entries)):
                    self.read(part, branch, node, depth)
                    cursor.follow(entries, part)

    def _blocks(self, cursor: Cursor, of: Type, node: Node | None, depth: int) -> None:
        """Read the first item of all rows, then the second, and so on."""
        walk, item = self._walk, of.inner[0]
        if node is not None:
            node.open(cursor.rows, ARRAY if of.kind == "array" else OBJECT)
        wanted = {} if node is None else node.children
        is_seen = {name: np.zeros(len(walk.is_given_up), bool) for name in wanted if isinstance(name, str)}
        ends, entries = cursor.at.copy(), np.arange(len(cursor))
        active, left, index = cursor.part(entries), np.zeros(len(cursor), np.int64), 0
        while True:
            if len(starting := np.flatnonzero(left == 0)):
                part = active.part(starting)
                left[starting] = self._block_count(part, item)
                active.follow(starting, part)
            if not (goes_on := (left > 0) & ~walk.is_given_up[active.rows]).all():
                ends[entries] = active.at
                kept = np.flatnonzero(goes_on)
                active, entries, left = active.part(kept), entries[kept], left[kept]
            if not walk.continues(active):
                break
            if of.kind == "array":
                self.read(active, item, wanted.get(index), depth)
            else:
                keys, is_other = walk.texts(self._span(active)), np.ones(len(active), bool)
                for name, seen in is_seen.items():
                    if len(matching := np.flatnonzero(to_mask(pc.equal(keys, name)))):
                        walk.give_up(part := active.part(matching), seen[part.rows])
                        seen[part.rows], is_other[matching] = True, False
                        self.read(part, item, wanted[name], depth)
                        active.follow(matching, part)
                if len(others := np.flatnonzero(is_other)):
                    self.read(part := active.part(others), item, None, depth)
                    active.follow(others, part)
            left, index = left - 1, index + 1
        cursor.at = ends

    def _block_count(self, cursor: Cursor, item: Type) -> Int64s:
        counts = unzigzag(self._walk.varints(cursor))
        if len(sized := np.flatnonzero(counts < 0)):
            self._walk.varints(part := cursor.part(sized))
            cursor.follow(sized, part)
            counts = np.abs(counts)
        is_odd = (counts < 0) | (counts > cursor.end - cursor.at)
        self._walk.give_up(cursor, is_odd)
        counts[is_odd] = 0
        self._spend(cursor, counts * item.weight)
        return counts

    def _spend(self, cursor: Cursor, values: Int64s | int) -> Int64s:
        """Count values, and return the entries that may continue."""
        if self.values is None:
            self.values = np.zeros(len(self._walk.is_given_up), np.int64)
        self.values[cursor.rows] = spent = self.values[cursor.rows] + values
        if spent.max() >= FREE_VALUES:
            self._walk.give_up(cursor, spent > FREE_VALUES + 2 * self.sizes(cursor))
        return np.flatnonzero(~self._walk.is_given_up[cursor.rows])

    def _number(self, cursor: Cursor, of: Type, node: Node | None) -> None:
        walk, rows = self._walk, cursor.rows
        if of.kind == "enum":
            indexes = self._indexes(cursor, len(of.symbols))
            if node is not None:
                node.put(cells.Texts(rows, pa.array([*of.symbols, ""]).take(pa.array(indexes))))
            return
        numbers = walk.varints(cursor, 1 if of.kind == "boolean" else 10)
        if of.kind != "long":
            walk.give_up(cursor, numbers > (1 if of.kind == "boolean" else (1 << 32) - 1))
        if node is None:
            return
        if of.kind == "boolean":
            node.put(cells.Marks(rows, FALSE + (numbers > 0)))
        elif of.time is None:
            node.put(cells.Integers(rows, unzigzag(numbers)))
        elif of.time[1] == "date" and node.dates is not None:
            node.put(*cells.local_dates(rows, unzigzag(numbers), node.dates))
        else:
            node.put(*cells.times(rows, unzigzag(numbers), *of.time, node.unit))

    def _binary(self, span: Cursor, of: Type, node: Node | None) -> None:
        walk = self._walk
        if node is None:
            if of.scale is not None:
                walk.give_up(span, span.end - span.at > logical.MAX_DECIMAL_BYTES)
        elif of.scale is not None:
            node.put(cells.wide(span.rows, walk.twos_complements(span), of.scale))
        elif of.is_uuid:
            digits = (content.hex() for content in to_list(walk.binaries(span)))
            texts = [f"{uuid[:8]}-{uuid[8:12]}-{uuid[12:16]}-{uuid[16:20]}-{uuid[20:]}" for uuid in digits]
            node.put(cells.Texts(span.rows, pa.array(texts, pa.string())))
        else:
            node.put(cells.Texts(span.rows, walk.binaries(span)))

    def _indexes(self, cursor: Cursor, count: int) -> Int64s:
        """Read indexes below ``count``. Others are given up, and returned as ``count``."""
        indexes = np.minimum(self._sizes(cursor), np.uint64(count)).view(np.int64)
        self._walk.give_up(cursor, indexes == count)
        return indexes

    def _span(self, cursor: Cursor) -> Cursor:
        return self._walk.span(cursor, self._sizes(cursor))

    def _sizes(self, cursor: Cursor) -> np.ndarray[tuple[int, ...], np.dtype[np.uint64]]:
        """Read numbers that must not be negative. A negative one becomes huge."""
        numbers = self._walk.varints(cursor)
        return numbers >> _ONE | numbers << np.uint64(63)
