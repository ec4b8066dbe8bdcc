"""The number of distinct values. Records are counted if their value is new to the set of their window."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, Any, NamedTuple

import numpy as np
import pyarrow as pa

from surecount.audit.books.differences import Mismatch
from surecount.audit.measures.base import Columns, Marks, Measure, Member, SeenValues, counts, mask
from surecount.audit.measures.codes import codes_of, decoded
from surecount.audit.records.wide_ints import Ints, Mask

if TYPE_CHECKING:
    from surecount.model.spec import Field

_CODE = "code"
_RECORDS = "records"
_MOST = 10**15
"""Larger numbers are wrong. Their sum could wrap."""


class _Sides(NamedTuple):
    """The columns of both sides. Of the records:

    - ``values``: those with a value; ``new``: values that were new; ``unsure``: values that may have been new

    Of the outputs:

    - ``found``: their distinct counts; ``bounds``: how many are marked as lower bounds; ``hidden``: their records
    - ``room``: records that may have a value, which are all but those too late for their set and without a mark
    - ``failed``: records with a value that the job has failed on
    """

    values: Ints
    new: Ints
    unsure: Ints
    found: Ints
    bounds: Ints
    hidden: Ints
    room: Ints
    failed: Ints

    @classmethod
    def of(cls, expected: Columns, found: Columns, rows: int) -> _Sides:
        return cls(*counts(expected, rows, *cls._fields[:3]), *counts(found, rows, *cls._fields[3:]))

    @property
    def least(self) -> Ints:
        """Each record of a lower bound may have had a new value."""
        return np.maximum(self.new - self.hidden - self.failed, 0)

    @property
    def most(self) -> Ints:
        """Each lower bound stands for a value that is not counted."""
        return np.asarray(np.minimum(self.new + self.unsure, self.values - self.failed - self.bounds))

    @property
    def lacks_mark(self) -> Mask:
        return self.values > self.room + self.failed


class Distinct(Measure):
    """An exact distinct count, or a lower bound that is checked from both sides.

    Its tally is the set of the values of records, or the number that outputs have.
    """

    kind, presence, described, needs_sets = "distinct", "distinct", "a number of values", True
    members = (Member(kind, "(?:0|[1-9][0-9]{0,14})", pa.int64()),)

    def __init__(self, field: Field) -> None:
        super().__init__(field)
        self._codes = codes_of(field)

    def of_records(self, values: Sequence[Any], times: Ints) -> Columns:  # noqa: ARG002
        return {_CODE: self._codes.of_values(values)}

    def placed(self, columns: Columns, counts: Ints) -> Columns:
        return {**columns, _RECORDS: counts}

    def values_of(self, columns: Columns, rows: int) -> list[Any]:  # noqa: ARG002
        return decoded(columns[_CODE], self._codes.value)

    def expected(self, columns: Columns, sets: SeenValues) -> Columns:
        is_new, is_unsure = sets.add(self.field.name, columns[_CODE])
        records = columns.get(_RECORDS, np.ones(len(is_new), np.int64))
        has_value = mask(columns[_CODE].is_valid())
        return {"values": records * has_value, "new": is_new.astype(np.int64), "unsure": records * is_unsure}

    def given_up(self, columns: Columns, sets: SeenValues) -> Columns:
        sets.doubt_values(self.field.name, columns[_CODE])
        return {"failed": mask(columns[_CODE].is_valid()).astype(np.int64)}

    def read(self, *written: Any) -> int | None:
        return written[0] if type(written[0]) is int and 0 <= written[0] < _MOST else None

    @classmethod
    def tally_of_values(cls, values: Sequence[Any]) -> Any:
        return {*values}

    @classmethod
    def plus(cls, ours: Any, theirs: Any) -> Any:
        if not isinstance(ours, set):
            return ours + theirs
        ours |= theirs
        return ours

    @classmethod
    def as_output(cls, tally: Any) -> Any:
        return len(tally) if isinstance(tally, set) else tally or 0

    def of_outputs(self, values: Sequence[Any]) -> Columns:
        return {"found": np.array(values, np.int64)}

    def of_written(self, *columns: pa.Array) -> Columns:
        return {"found": columns[0].to_numpy()}

    def marked(self, columns: Columns, marks: Marks) -> Columns:
        room = marks.counts * (marks.is_bound | ~marks.is_beyond)
        bounds = marks.is_bound.astype(np.int64)
        return {**columns, "bounds": bounds, "hidden": marks.counts * bounds, "room": room}

    def wrong_marks(self, columns: Columns, marks: Marks) -> Iterator[tuple[Mask, str]]:
        has_values = columns["found"] > 0
        yield columns["found"] > marks.counts, f"its {self} is greater than its count"
        yield marks.is_bound & has_values, f"its {self} is marked as a lower bound, but is not 0"
        yield marks.is_beyond & has_values, f"its {self} is not 0, but it is later than the job keeps values"
        yield (
            marks.is_bound & marks.is_within,
            f"its {self} is marked as a lower bound, but its set was still kept",
        )

    def agree(self, expected: Columns, found: Columns, outputs: Ints) -> Mask:
        """The count must be right whether or not the unsure values were new."""
        sides = _Sides.of(expected, found, len(outputs))
        is_certain = (sides.new + sides.unsure - sides.hidden <= sides.found) & (sides.found <= sides.new)
        agree: Mask = is_certain & (sides.failed == 0) & self.may_agree(expected, found, outputs)
        return agree

    def may_agree(self, expected: Columns, found: Columns, outputs: Ints) -> Mask:
        sides = _Sides.of(expected, found, len(outputs))
        return (sides.least <= sides.found) & (sides.found <= sides.most) & ~sides.lacks_mark

    def mismatches(self, expected: Columns, found: Columns) -> list[Mismatch]:
        sides, name = _Sides.of(expected, found, 1), self.field.name
        least, most, theirs = (int(column[0]) for column in (sides.least, sides.most, sides.found))
        if most < least:  # there are more marks than values
            return [Mismatch("lower_bound", name, expected=False, found=True)]
        if least <= theirs <= most:
            return [Mismatch("lower_bound", name, expected=True, found=False)]
        return [Mismatch(self.kind, name, least if least == most else {"at_least": least, "at_most": most}, theirs)]
