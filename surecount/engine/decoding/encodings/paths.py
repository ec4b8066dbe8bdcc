"""The tree of the paths that a pipeline reads in a value, and the columns that a walk finds at them."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field

import numpy as np
import pyarrow as pa

from surecount.engine.decoding.encodings.cells import Cells, Marks, Texts
from surecount.engine.decoding.encodings.logical import dates_at
from surecount.engine.decoding.encodings.walk import Int64s
from surecount.engine.fields.arrow_columns import only
from surecount.engine.fields.tokens import ARRAY, MISSING, OBJECT, UNREAD, Parts, TokenColumn
from surecount.engine.fields.typed_columns import TypedColumn
from surecount.model.spec import SCHEMA_MEMBER, EventTime, Field, Input, Spec


@dataclass(eq=False)
class Node:
    """A path, with the used members and items below it.

    - ``is_field``: whether a field ends here.
    - ``items``: the paths that a transform reads in every item of an array here. Only documents have these.
    - ``unit``: the unit in which a timestamp is wanted here; None for its text.
    - ``dates``: the setting by which a date is read here, unless it is its midnight in UTC.
    - ``cells``: what a walk has found. Rows without cells lack the path, or have null.
    """

    children: dict[str | int, Node] = field(default_factory=dict)
    is_field: bool = False
    items: Node | None = None
    unit: str | None = None
    dates: EventTime | None = None
    cells: list[Cells] = field(default_factory=list)

    @classmethod
    def root(cls, spec: Spec) -> Node:
        """Return a new tree for the fields of a spec."""
        root = cls()
        for used in spec.used:
            if used.place.kind == "value":
                node = root.at(used.place.parts)
                node.is_field, node.unit = True, spec.timestamp_units.get(used.place.parts)
                node.dates = dates_at(used.place.parts, spec.event_time)
        root._add_arrays(spec.transform.inputs if spec.transform else ())
        return root

    def _add_arrays(self, inputs: Sequence[Input]) -> None:
        for one in inputs:
            for place in one.field.places if one.field.place.kind == "value" else ():
                node = self.at(place.parts)
                if one.is_array:
                    node.items = node.items or Node()
                    node.items._add_arrays(one.each)

    def at(self, parts: Parts) -> Node:
        """Return the node at a path below this one. It is added if it is new."""
        node = self
        for part in parts:
            node = node.children.setdefault(part, Node())
        return node

    def put(self, *cells: Cells) -> None:
        """Note values that are neither objects nor arrays."""
        for some in cells:
            self._add(some, None)

    def put_schema(self, rows: Int64s, name: str) -> None:
        """Note the full name of the type of these records."""
        if SCHEMA_MEMBER in self.children:
            self.children[SCHEMA_MEMBER].put(Texts(rows, pa.repeat(name, len(rows))))

    def open(self, rows: Int64s, kind: int) -> None:
        """Note an OBJECT or an ARRAY in these rows."""
        self._add(Marks(rows, kind), {OBJECT: str, ARRAY: int}[kind])

    def _add(self, cells: Cells, parts_type: type | None) -> None:
        if not len(cells.rows):
            return
        if self.is_field:
            self.cells.append(cells)
        for part, child in self.children.items():
            if type(part) is not parts_type:  # the path leads through another type
                child.put(Marks(cells.rows, UNREAD))

    def column(self, wanted: Field, count: int) -> TokenColumn | TypedColumn:
        """Return what was found here in ``count`` rows: as numbers of a field if all are such, else as tokens."""
        numbers = [cells.numbers(wanted) for cells in self.cells]
        typed = [some for some in numbers if some is not None]
        if not typed or len(typed) < len(numbers):
            return self._tokens(count)
        if len(typed) == 1 and len(typed[0]) == count:
            values, is_absent = typed[0], np.zeros(count, bool)
        else:
            values, is_absent = np.zeros(count, typed[0].dtype), np.ones(count, bool)
            for cells, some in zip(self.cells, typed, strict=True):
                values[cells.rows], is_absent[cells.rows] = some, False
        is_valid = ~is_absent & np.isfinite(values)
        return TypedColumn(only(pa.array(values), is_valid), is_valid, is_absent)

    def _tokens(self, count: int) -> TokenColumn:
        kinds, texts = np.full(count, MISSING, np.uint8), []
        for cells in self.cells:
            kinds[slice(None) if len(cells.rows) == count else cells.rows], some = cells.tokens()
            if some is not None:
                texts.append((cells.rows, some))
        return TokenColumn(kinds, scattered(texts, count, pa.string()))


def scattered(arrays: Sequence[tuple[Int64s, pa.Array]], count: int, kind: pa.DataType) -> pa.Array:
    """Return ``count`` strings or bytes, from arrays with their ascending positions. All others are empty."""
    if len(arrays) == 1 and len(arrays[0][0]) == count:
        return arrays[0][1]
    sources, first = np.zeros(count, np.int32), 1
    for positions, _ in arrays:
        sources[positions] = np.arange(first, first := first + len(positions), dtype=np.int32)
    return pa.concat_arrays([pa.array([""], kind), *(array for _, array in arrays)]).take(pa.array(sources))
