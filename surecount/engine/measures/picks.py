"""Measures that pick one of the values: ``min``, ``max`` and ``latest``."""

from __future__ import annotations

from collections.abc import Mapping

import orjson
import pyarrow as pa
import pyarrow.compute as pc

from surecount.engine import decimals, times
from surecount.engine.arrow_columns import TYPES, WIDE, only, to_list, to_mask
from surecount.engine.measures.base import Grouped, Measure, Merge, listing
from surecount.engine.numbers import Int64s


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
        return {"latest": self.finish(column), "latest_time": _with_nulls(texts, time_ms)}


def _timed(time_ms: pa.Array, values: pa.Array) -> pa.Array:
    return pa.StructArray.from_arrays([time_ms, values], ["time", "value"])


def _with_nulls(texts: list[str], column: pa.Array) -> list[str]:
    """Return the texts of a column's values, with ``null`` in the other rows."""
    if not column.null_count:
        return texts
    left = iter(texts)
    return [next(left) if is_valid else "null" for is_valid in to_list(column.is_valid())]
