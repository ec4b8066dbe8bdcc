"""The job's class for each kind of measure."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any, ClassVar

import numpy as np
import orjson
import pyarrow as pa
import pyarrow.compute as pc

from surecount.engine.fields import numbers, times
from surecount.engine.fields.arrow_columns import TYPES, WIDE, decimal128_words, only, to_list, to_mask
from surecount.engine.fields.numbers import Int64s
from surecount.engine.windowing.measures.base import Grouped, Measure, Merge, json_integers, listing
from surecount.model import decimals
from surecount.model.measure_traits import MeasureKind
from surecount.model.spec import Field


class Sum(Measure):
    """An exact sum. Nulls add nothing.

    In partials it is int64 or, if *wide*, binary: an integer of any size
    (:func:`surecount.engine.fields.numbers.to_bytes`). Sums of decimals are integers at their scale. Sums of doubles
    are integers in units of 2**-1074.
    """

    kind: ClassVar[MeasureKind] = "sum"

    def type(self, *, is_wide: bool) -> pa.DataType:
        return pa.binary() if is_wide else pa.int64()

    def merge(self, column: pa.Array) -> Merge:
        if column.type == pa.binary():
            return Merge({"rows": listing(len(column))}, lambda grouped: _sum_rows(column, grouped["rows"]))
        limbs = _limbs(column)
        return Merge(
            {str(at): (pa.array(limb), "sum") for at, limb in limbs.items()},
            lambda grouped: _join({at: grouped[str(at)] for at in limbs}, is_wide=column.type == pa.float64()),
        )

    def finish(self, column: pa.Array) -> list[str]:
        totals = integers(column)
        match self.field.type:
            case "decimal":
                return [f'"{decimals.decimal_text(total, self.field.scale)}"' for total in totals]
            case "float":
                return [*map(numbers.float_json, totals)]
        return [*map(str, totals)]

    def remainders(self, column: pa.Array) -> pa.Array | None:
        if self.field.type != "float" or column.type != pa.binary():
            return None
        rows = map(numbers.float_remainder, integers(column))
        return pa.array([f"[{','.join(map(repr, doubles))}]" if doubles else None for doubles in rows], pa.string())

    def empty(self, rows: int) -> pa.Array:
        return pa.array(np.zeros(rows, np.int64))

    def widened(self, column: pa.Array) -> pa.Array:
        return _binary(to_list(column))


class Average(Sum):
    """An exact sum and the number of values, as a struct. Readers divide."""

    kind = "avg"

    def type(self, *, is_wide: bool) -> pa.DataType:
        return pa.struct([("sum", super().type(is_wide=is_wide)), ("count", pa.int64())])

    def lift(self, fields: Mapping[str, pa.Array], _time_ms: Int64s) -> pa.Array:
        values = fields[self.field.column]
        return _counted(values, _ones(values))

    def merge(self, column: pa.Array) -> Merge:
        totals, counts = column.flatten()
        adding = super().merge(totals)

        def added(grouped: Grouped) -> pa.Array:
            return _counted(adding.result(grouped), grouped["count"])

        return Merge({**adding.inputs, "count": (counts, "sum")}, added)

    def finish(self, column: pa.Array) -> list[str]:
        totals, counts = column.flatten()
        rows = zip(super().finish(totals), to_list(counts), strict=True)
        return [f'{{"sum":{total},"count":{count}}}' if count else "null" for total, count in rows]

    def remainders(self, column: pa.Array) -> pa.Array | None:
        return super().remainders(column.flatten()[0])

    def empty(self, rows: int) -> pa.Array:
        zeros = super().empty(rows)
        return _counted(zeros, zeros)

    def widened(self, column: pa.Array) -> pa.Array:
        totals, counts = column.flatten()
        return _counted(super().widened(totals), counts)


class Distinct(Sum):
    """The number of different values.

    The values travel beside the partials (:mod:`surecount.engine.windowing.distinct_values`). Its column counts them
    with their repetitions, until its bucket replaces that by the number of values that are new to the window.
    """

    kind = "distinct"

    def lift(self, fields: Mapping[str, pa.Array], _time_ms: Int64s) -> pa.Array:
        return _ones(fields[self.field.column])

    def finish(self, column: pa.Array) -> list[str]:
        return [*map(str, to_list(column))]

    def texts(self, column: pa.Array) -> dict[str, pa.Array]:
        return {self.kind: json_integers(column)}


class _Picked(Measure):
    """In partials it has the type of its field's column, and is null if there was no value."""

    def type(self, *, is_wide: bool) -> pa.DataType:
        return WIDE if is_wide else TYPES[self.field.type]

    def lift(self, fields: Mapping[str, pa.Array], _time_ms: Int64s) -> pa.Array:
        values = fields[self.field.column]
        # -0.0 + 0.0 is 0.0. Otherwise the order of records would decide between the two.
        return pc.add(values, 0.0) if self.field.type == "float" else values

    def merge(self, column: pa.Array) -> Merge:
        return Merge({"values": (column, self.kind)}, lambda grouped: grouped["values"])

    def finish(self, column: pa.Array) -> list[str]:
        values = to_list(column.drop_null())
        match self.field.type:
            case "int":
                texts = [str(int(value)) for value in values]
            case "decimal":
                texts = [f'"{decimals.decimal_text(int(value), self.field.scale)}"' for value in values]
            case "float":
                texts = [*map(repr, values)]
            case _:
                texts = [orjson.dumps(value).decode() for value in values]
        return _with_nulls(texts, column)


class Least(_Picked):
    """The least value."""

    kind = "min"


class Greatest(_Picked):
    """The greatest value."""

    kind = "max"


class Latest(_Picked):
    """The value with the greatest event time; of several, the greatest. In partials it is a struct of both."""

    kind = "latest"

    def type(self, *, is_wide: bool) -> pa.DataType:
        return pa.struct([("time", pa.int64()), ("value", super().type(is_wide=is_wide))])

    def lift(self, fields: Mapping[str, pa.Array], time_ms: Int64s) -> pa.Array:
        values = super().lift(fields, time_ms)
        return _timed(only(pa.array(time_ms), to_mask(values.is_valid())), values)

    def merge(self, column: pa.Array) -> Merge:
        time_ms, values = column.flatten()

        def latest(grouped: Grouped) -> pa.Array:
            rows, groups = grouped["rows"].flatten(), grouped["rows"].value_parent_indices()
            # Null, and so kept, for the rows of a group without values: each group stays, in its place.
            is_latest = pc.equal(time_ms.fill_null(-1).take(rows), grouped["time"].take(groups)).fill_null(True)
            tied = pa.table({"group": groups.filter(is_latest), "value": values.take(rows.filter(is_latest))})
            if tied.num_rows > len(grouped["time"]):
                tied = tied.group_by("group", use_threads=False).aggregate([("value", "max")]).sort_by("group")
            return _timed(grouped["time"], tied.drop_columns("group").column(0).combine_chunks())

        return Merge({"time": (time_ms, "max"), "rows": listing(len(column))}, latest)

    def finish(self, column: pa.Array) -> list[str]:
        return super().finish(column.flatten()[1])

    def members(self, column: pa.Array) -> dict[str, list[str]]:
        time_ms = column.flatten()[0]
        texts = [f'"{times.to_rfc3339(ms)}"' for ms in to_list(time_ms.drop_null())]
        return {self.kind: self.finish(column), f"{self.kind}_time": _with_nulls(texts, time_ms)}


KINDS: Mapping[MeasureKind, Callable[[Field, str], Measure]] = {
    measure.kind: measure for measure in (Sum, Least, Greatest, Average, Latest, Distinct)
}


def _ones(values: pa.Array) -> pa.Array:
    """Return 1 for each value, and 0 for each null."""
    if not values.null_count:
        return pa.array(np.ones(len(values), np.int64))
    return values.is_valid().cast(pa.int64())


def _counted(totals: pa.Array, counts: pa.Array) -> pa.Array:
    return pa.StructArray.from_arrays([totals, counts], ["sum", "count"])


def integers(column: pa.Array | pa.ChunkedArray) -> list[int]:
    """Return a column of sums as Python integers."""
    values = to_list(column)
    return [*map(numbers.from_bytes, values)] if column.type == pa.binary() else values


def _limbs(column: pa.Array) -> dict[int, Int64s]:
    """Split numbers into limbs whose sums cannot overflow. The limb at position p counts ``2**(32 * p)`` times."""
    if column.null_count:
        column = column.fill_null(pa.scalar(0, column.type))
    if column.type == WIDE:
        return dict(enumerate(numbers.decimal128_limbs(decimal128_words(column))))
    values = column.to_numpy()
    if column.type == pa.float64():
        return numbers.float_limbs(values)
    return dict(enumerate([values] if numbers.int64_sum_is_safe(values, len(values)) else numbers.limbs(values)))


def _join(limbs: dict[int, pa.Array], *, is_wide: bool) -> pa.Array:
    """Combine the sums of limbs: int64 if all totals fit and the sum is not always wide."""
    if len(limbs) == 1 and not is_wide:
        return limbs[0]
    lowest = min(limbs)
    shifted: Any = sum(limb.to_numpy().astype(object) << 32 * (at - lowest) for at, limb in limbs.items())
    totals = shifted << 32 * lowest
    return _binary(totals.tolist()) if is_wide else _narrowest(totals.tolist())


def _narrowest(totals: list[int]) -> pa.Array:
    try:
        return pa.array(totals, pa.int64())
    except (OverflowError, pa.ArrowInvalid):
        return _binary(totals)


def _sum_rows(column: pa.Array, rows: pa.Array) -> pa.Array:
    """Return the sum of a column of wide integers for each list of rows."""
    units = integers(column)
    return _binary([sum(units[row] for row in group) for group in rows.to_pylist()])


def _binary(values: Sequence[int]) -> pa.Array:
    return pa.array([numbers.to_bytes(value) for value in values], pa.binary())


def _timed(time_ms: pa.Array, values: pa.Array) -> pa.Array:
    return pa.StructArray.from_arrays([time_ms, values], ["time", "value"])


def _with_nulls(texts: list[str], column: pa.Array) -> list[str]:
    """Return the texts of a column's values, with ``null`` in the other rows."""
    if not column.null_count:
        return texts
    left = iter(texts)
    return [next(left) if is_valid else "null" for is_valid in to_list(column.is_valid())]
