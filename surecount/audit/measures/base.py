"""What every measure does for the count.

A measure turns records and outputs into columns. A table merges the columns of a window, those of its records apart
from those of its outputs. Then the measure says whether both agree.

The proofs of the journal and of a view merge single outputs. For these, a measure has a *tally*: a plain value, which
its class describes. A field of the type ``any`` is read as a view does, by its spelling.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterator, Mapping, Sequence
from functools import reduce
from typing import TYPE_CHECKING, Any, NamedTuple, Protocol

import numpy as np
import pyarrow as pa

from surecount.audit.books.differences import Mismatch
from surecount.audit.records.wide_ints import Ints, Mask

if TYPE_CHECKING:
    from surecount.model.spec import Field

Columns = Mapping[str, Any]
"""The columns of one measure by name, as numpy or Arrow arrays. A missing column and a null stand for no value."""

REMAINDER = "remainder"
"""The member of outputs with what rounding has left out of float sums."""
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
    - ``is_within``, ``is_beyond``: whether they are certainly in time for their sets, or certainly later
    """

    counts: Ints
    is_bound: Mask
    is_partial: Mask
    is_within: Mask
    is_beyond: Mask


class SeenValues(Protocol):
    """The values that the key and window of each row has had. :class:`.value_sets.WindowSets` keeps them."""

    def add(self, name: str, codes: pa.Array) -> tuple[Mask, Mask]:
        """Add a value of a field, or null, for each row. Returns whether each is new, and whether that is unsure."""

    def doubt_values(self, name: str, codes: pa.Array) -> None:
        """Note that the job may lack these values, which were added."""


class Measure(ABC):
    """One measure of one field.

    - ``kind``: its name in pipeline files
    - ``members``: where outputs have it
    - ``described``: how outputs write it, for people
    - ``is_cancellable``: whether records and outputs that agree can be left out, without an effect on the verdict on
      the rest of their window. Not so for a rounded sum or a minimum.
    - ``needs_sets``: whether it remembers the values of closed windows
    - ``is_additive``: whether adjustments have its difference. ``has_remainder``: whether it has a sum of floats.
    - ``is_in_books``: whether the books show its total
    - ``presence``: the column of a view that is NULL if an output lacks the measure

    Parts of a window that agree each must agree as a whole. So leaving them out never hides a difference.
    """

    kind: str
    members: Sequence[Member]
    described: str
    is_cancellable = False
    needs_sets = False
    is_additive = False
    has_remainder = False
    is_in_books = False
    presence: str

    def __init__(self, field: Field) -> None:
        self.field = field

    @abstractmethod
    def of_records(self, values: Sequence[Any], times: Ints) -> Columns:
        """A row for each record, from the values of the field and the event times."""

    def placed(self, columns: Columns, counts: Ints) -> Columns:  # noqa: ARG002
        """Prepare the columns of a subtotal for :meth:`expected`. Its rows have ``counts`` records each."""
        return columns

    def values_of(self, columns: Columns, rows: int) -> list[Any]:
        """What each row of a subtotal adds to a tally, or None."""
        raise NotImplementedError

    def expected(self, columns: Columns, sets: SeenValues) -> Columns:  # noqa: ARG002
        """What outputs must show of some records, from :meth:`of_records`."""
        return columns

    def given_up(self, columns: Columns, sets: SeenValues) -> Columns:  # noqa: ARG002
        """What stands in for the outputs of records that were expected, and that the job has failed on."""
        return columns

    @abstractmethod
    def read(self, *written: Any) -> Any:
        """The value that an output has, from the parsed JSON of each member. None if it breaks the contract."""

    def read_from(self, output: Mapping[str, Any], *, is_change: bool = False) -> Any:  # noqa: ARG002
        """Like :meth:`read`, from a parsed output. An adjustment ``is_change``. Raises KeyError or TypeError."""
        return self.read(*[output[member.name][self.field.name] for member in self.members])

    def tally(self, value: Any) -> tuple[Any, int]:
        """The tally of a value of :meth:`read`, or None; and twice the rounding error that it may have."""
        return value, 0

    @classmethod
    def tally_of_values(cls, values: Sequence[Any]) -> Any:
        """The tally of one or more of :meth:`values_of`."""
        return reduce(cls.plus, values)

    @classmethod
    def plus(cls, ours: Any, theirs: Any) -> Any:
        """Merge two tallies. ``ours`` may be changed."""
        raise NotImplementedError

    @classmethod
    def as_output(cls, tally: Any) -> Any:
        """The tally that outputs would have. None stands for no values."""
        return tally

    @classmethod
    def for_people(cls, field: Field, tally: Any) -> Any:  # noqa: ARG003
        """Write what :meth:`as_output` gives."""
        return tally

    @classmethod
    def cells(cls, name: str, tally: Any) -> dict[str, Any]:
        """The columns of a view for a tally, as ``COLUMN.FIELD``. NULL is left out."""
        return {f"{cls.kind}.{name}": tally}

    @classmethod
    def of_cells(cls, name: str, cells: Mapping[str, Any]) -> Any:
        """The tally of some :meth:`cells`."""
        return cells.get(f"{cls.kind}.{name}")

    @abstractmethod
    def of_outputs(self, values: Sequence[Any]) -> Columns:
        """A row for each output, from the values of :meth:`read`."""

    @abstractmethod
    def of_written(self, *columns: pa.Array) -> Columns:
        """A row for each output, from members that match their patterns, and then from the lists of a remainder.

        Raises ValueError if one may be wrong.
        """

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
    return np.asarray(column.fill_null(False) if column.null_count else column)
