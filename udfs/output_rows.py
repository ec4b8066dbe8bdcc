"""Turn blocks of results, corrections and running totals into the elements of a user's streams."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from datetime import datetime
from decimal import Decimal
from itertools import count
from typing import Any, Literal

from pyflink.common import Row
from pyflink.datastream import ProcessFunction

from surecount.engine.windowing import result_blocks
from surecount.model.spec import MAX_DIGITS, Aggregate, Measure
from surecount.udfs.rows import RUNNING

ColumnType = Literal["string", "int", "decimal", "float", "bool", "any", "time"]


@dataclass(frozen=True)
class Column:
    """A column of an aggregate's rows. ``path`` leads to its value in an output."""

    name: str
    type: ColumnType
    path: tuple[str, ...]
    scale: int = 0
    absent: int | None = None
    """Its value if an output has none."""


_WINDOW = (
    Column("window_start", "time", ("start",)),
    Column("window_end", "time", ("end",)),
    Column("count", "int", ("count",)),
)
_LATE = Column("late", "int", ("late",), absent=0)
_AS_OF = Column("as_of", "time", ("as_of",))
_PARTIAL = Column("partial", "bool", ("partial",), absent=False)


def columns_of(aggregate: Aggregate, *, running: bool) -> list[Column]:
    """Return the columns, named as in the view (docs/contracts/tables.md). The last one is ``partial``."""
    taken = {column.name for column in (*_WINDOW, _LATE, _AS_OF, _PARTIAL)}

    def unique(column: Column) -> Column:
        # Avro and Parquet take no dot in a name, and most databases ignore the case of letters.
        name = base = column.name.replace(".", "_")
        numbers = count(2)
        while name.casefold() in taken:
            name = f"{base}_{next(numbers)}"
        taken.add(name.casefold())
        return replace(column, name=name)

    keys = [unique(Column(field.name, field.type, ("key", field.name))) for field in aggregate.key]
    measures = [unique(column) for measure in aggregate.measures for column in _of_measure(measure)]
    return [*keys, *_WINDOW, _AS_OF if running else _LATE, *measures, _PARTIAL]


def _of_measure(measure: Measure) -> list[Column]:
    kind, field, traits = measure.kind, measure.field, measure.traits
    name, path = field.name, (kind, field.name)
    if traits.keeps_set:
        return [Column(f"{kind}_{name}", "int", path)]
    if not traits.is_sum:
        picked = [Column(f"{kind}_{name}", field.type, path, field.scale)]
        if traits.time_member:
            picked.append(Column(f"{traits.time_member}_{name}", "time", (traits.time_member, name)))
        return picked
    # A sum of integers outgrows 64 bits.
    total = Column(name, "float" if field.type == "float" else "decimal", path, field.scale, absent=0)
    if not traits.has_count:
        return [total]
    return [
        replace(total, name=f"{kind}_sum_{name}", path=(*path, "sum")),
        Column(f"{kind}_count_{name}", "int", (*path, "count"), absent=0),
    ]


class TypedRows(ProcessFunction):
    """Emits a row for each result and correction of an aggregate, or else for each of its running totals."""

    def __init__(self, aggregate: Aggregate, *, running: bool) -> None:
        self._head = f'{{"aggregate":"{aggregate.name}",'
        self._columns = columns_of(aggregate, running=running)
        self._names = [column.name for column in self._columns]
        self._wants_running = running

    def process_element(self, element: Row, _context: Any) -> Iterator[Row]:
        kind, block = element
        if (kind == RUNNING) != self._wants_running:
            return
        for _, text in result_blocks.records(block):
            if text.startswith(self._head):
                row = Row(*self._values(json.loads(text)))  # orjson would round an integer of over 64 bits
                row.set_field_names(self._names)
                yield row

    def _values(self, output: dict[str, Any]) -> list[Any]:
        if "late_by_ms" in output:
            output["late"] = output["count"]
        if "lower_bound" in output:
            output["partial"] = True
        values = []
        for column in self._columns:
            try:
                values.append(_typed(_value_in(output, column), column))
            except OverflowError:
                # No record may stop the job, and Flink would store a null without a trace.
                values.append(None)
                output["partial"] = True
        return values


class RunningTexts(ProcessFunction):
    """Emits each running total as JSON. It leaves out the tombstones, which only a compacted topic needs."""

    def process_element(self, element: Row, _context: Any) -> Iterator[str]:
        kind, block = element
        if kind == RUNNING:
            yield from (text for _, text in result_blocks.records(block) if text)


def _value_in(output: Mapping[str, Any], column: Column) -> Any:
    value: Any = output
    for member in column.path:
        value = value.get(member)
        if value is None:
            return column.absent
    return value


def _typed(value: Any, column: Column) -> Any:
    """Return what PyFlink takes for a JSON value. Raises OverflowError if it does not fit the column's type."""
    if value is None:
        return None
    match column.type:
        case "time":
            return datetime.fromisoformat(value.removesuffix("Z"))
        case "float":
            return float(value)
        case "decimal":
            number = Decimal(value)
            if number and number.adjusted() >= MAX_DIGITS - column.scale:
                raise OverflowError
            return number
    return value
