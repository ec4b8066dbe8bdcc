"""What every measure does for the recount.

A measure turns records and outputs into columns. A table merges the columns of a window, those of its records apart
from those of its outputs. Then the measure says whether both agree.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any, NamedTuple

import numpy as np
import pyarrow as pa

from surecount.audit.books.differences import Mismatch
from surecount.audit.records.wide_ints import Ints, Mask

if TYPE_CHECKING:
    from surecount.audit.measures.value_sets import WindowSets
    from surecount.engine.spec import Field

Columns = Mapping[str, Any]
"""The columns of one measure by name, as numpy or Arrow arrays. A missing column and a null stand for no value."""

SHORT_INT = "(?:0|-?[1-9][0-9]{0,17})"
"""A regular expression for integers that certainly fit into 64 bits."""


class Member(NamedTuple):
    """An object of an output that has a value of the measure, under the name of its field.

    ``pattern`` is a regular expression for the usual spellings, which Arrow reads as the type ``arrow``.
    """

    name: str
    pattern: str
    arrow: pa.DataType


class Marks(NamedTuple):
    """What some outputs say of one measure besides its value, with a row for each.

    - ``counts``: their numbers of records
    - ``is_bound``, ``is_partial``: whether they mark the measure as a lower bound, or as partial
    - ``is_within``, ``is_beyond``: whether they are certainly within the horizon, or certainly later
    """

    counts: Ints
    is_bound: Mask
    is_partial: Mask
    is_within: Mask
    is_beyond: Mask


class Measure(ABC):
    """One measure of one field.

    - ``kind``: its name in pipeline files
    - ``members``: where outputs have it
    - ``described``: how outputs write it, for people
    - ``is_cancellable``: whether records and outputs that agree can be left out, without an effect on the verdict on
      the rest of their window. Not so for a rounded sum or a minimum.
    - ``needs_sets``: whether it remembers values until the horizon

    Parts of a window that agree each must agree as a whole. So leaving them out never hides a difference.
    """

    kind: str
    members: Sequence[Member]
    described: str
    is_cancellable = False
    needs_sets = False

    def __init__(self, field: Field) -> None:
        self.field = field

    @abstractmethod
    def of_records(self, values: Sequence[Any], times: Ints) -> Columns:
        """A row for each record, from the values of the field and the event times."""

    def expected(self, columns: Columns, sets: WindowSets) -> Columns:  # noqa: ARG002
        """What outputs must show of some records, from :meth:`of_records`."""
        return columns

    def given_up(self, columns: Columns, sets: WindowSets) -> Columns:  # noqa: ARG002
        """What stands in for the outputs of records that were expected, and that the job has failed on."""
        return columns

    @abstractmethod
    def read(self, *written: Any) -> Any:
        """The value that an output has, from the parsed JSON of each member. None if it breaks the contract."""

    @abstractmethod
    def of_outputs(self, values: Sequence[Any]) -> Columns:
        """A row for each output, from the values of :meth:`read`."""

    @abstractmethod
    def of_written(self, *columns: pa.Array) -> Columns:
        """A row for each output, from members that match their patterns. Raises ValueError if one may be wrong."""

    def marked(self, columns: Columns, marks: Marks) -> Columns:  # noqa: ARG002
        """The columns of some outputs, with what their marks say."""
        return columns

    def wrong_marks(self, columns: Columns, marks: Marks) -> Iterator[tuple[Mask, str]]:  # noqa: ARG002
        """For each rule about a single output: the outputs that break it, and what is wrong."""
        yield marks.is_bound, f"its {self} is marked as a lower bound, which only a distinct count can be"

    def merge(self, name: str) -> str:  # noqa: ARG002
        """Arrow's aggregate function that merges a column."""
        return "sum"

    def tidy(self, columns: Columns) -> Columns:
        """Prepare merged columns for the next merge."""
        return {name: numbers for name, column in columns.items() if (numbers := ints(column)).any()}

    @abstractmethod
    def agree(self, expected: Columns, found: Columns, outputs: Ints) -> Mask:
        """Whether each row of tidy columns is proven. ``outputs`` says how many outputs a row of ``found`` merges."""

    def may_agree(self, expected: Columns, found: Columns, outputs: Ints) -> Mask:
        """Whether each row is proven, or may be right although the audit lacks the knowledge to prove it."""
        return self.agree(expected, found, outputs)

    @abstractmethod
    def mismatches(self, expected: Columns, found: Columns) -> list[Mismatch]:
        """What to report of a single row that cannot agree, besides its count and its sums."""

    def total(self, columns: Columns) -> int:  # noqa: ARG002
        """All rows together, for the books. These have only sums."""
        return 0

    def shown(self, total: int) -> Any:
        """A total as an output would have it."""
        return total

    def __str__(self) -> str:
        return f"{self.kind} of {self.field.name}"


def ints(column: Any) -> Ints:
    """A numpy or Arrow column of int64 as a numpy array. A null becomes 0."""
    if isinstance(column, np.ndarray):
        return column
    return (column.fill_null(0) if column.null_count else column).to_numpy()  # type: ignore[no-any-return]


def counts(columns: Columns, rows: int, *names: str) -> list[Ints]:
    """Some columns of int64. A missing one is 0."""
    return [ints(columns[name]) if name in columns else np.zeros(rows, np.int64) for name in names]


def mask(column: Any) -> Mask:
    """An Arrow column of booleans as a numpy array. A null becomes false."""
    return np.asarray(column.fill_null(False))
