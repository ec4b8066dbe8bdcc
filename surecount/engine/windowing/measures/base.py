"""What the class of each measure has to do."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import ClassVar

import numpy as np
import pyarrow as pa

from surecount.engine.fields.numbers import Int64s
from surecount.model.measure_traits import MeasureKind
from surecount.model.spec import Field

Grouped = Mapping[str, pa.Array]


@dataclass(frozen=True)
class Merge:
    """A measure's part in Arrow's grouping by key.

    ``inputs`` are columns by name, each with the function that Arrow applies to its groups. ``result`` gets the grouped
    columns by the same names, and returns the measure's column.
    """

    inputs: Mapping[str, tuple[pa.Array, str]]
    result: Callable[[Grouped], pa.Array]


def listing(rows: int) -> tuple[pa.Array, str]:
    """Return the input of a :class:`Merge` that lists the row numbers of each group."""
    return pa.array(np.arange(rows, dtype=np.int32)), "list"


def json_integers(column: pa.Array) -> pa.Array:
    """Return each integer of a column as JSON."""
    texts = column.cast(pa.string())
    return texts.fill_null("null") if column.null_count else texts


@dataclass(frozen=True)
class Measure(ABC):
    """A measure of a field. ``column`` is its name in partials, ``kind`` the member of results that contains it."""

    field: Field
    column: str
    kind: ClassVar[MeasureKind]

    @abstractmethod
    def type(self, *, is_wide: bool) -> pa.DataType:
        """Return the type of its column in partials. It is *wide* if it holds integers of more than 64 bits."""

    def lift(self, fields: Mapping[str, pa.Array], _time_ms: Int64s) -> pa.Array:
        """Return a column in which each record is a group of its own, given the fields and event times of records."""
        return fields[self.field.column]

    @abstractmethod
    def merge(self, column: pa.Array) -> Merge:
        """Say how to merge the rows of a key. The order of rows must not matter."""

    @abstractmethod
    def finish(self, column: pa.Array) -> list[str]:
        """Return each row of a merged column as JSON."""

    def members(self, column: pa.Array) -> dict[str, list[str]]:
        """Return the JSON of each row for each member of results in which the measure appears."""
        return {self.kind: self.finish(column)}

    def texts(self, column: pa.Array) -> dict[str, pa.Array]:
        """Return :meth:`members` as columns of strings."""
        if column.type == pa.int64() and self.field.type != "decimal" and self.field.type != "float":
            return {self.kind: json_integers(column)}
        return {member: pa.array(texts, pa.string()) for member, texts in self.members(column).items()}

    def remainders(self, _column: pa.Array) -> pa.Array | None:
        """Return what rounding has left out of each row as a JSON array, or null. None if it does not round."""
        return None

    def empty(self, rows: int) -> pa.Array:
        """Return a column of partials for keys that had no value."""
        return pa.nulls(rows, self.type(is_wide=False))

    def concat(self, columns: Sequence[pa.Array]) -> pa.Array:
        """Concatenate columns of partials."""
        if len({column.type for column in columns}) > 1:
            wide = self.type(is_wide=True)
            columns = [column if column.type == wide else self.widened(column) for column in columns]
        return columns[0] if len(columns) == 1 else pa.concat_arrays(columns)

    def widened(self, column: pa.Array) -> pa.Array:
        """Convert a column that is not wide to the wide type."""
        return column.cast(self.type(is_wide=True))
