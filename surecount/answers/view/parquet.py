"""Write the rows of an answer or a statement as Parquet, with exact types, in constant memory."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from datetime import date, datetime
from decimal import Decimal
from itertools import batched
from typing import IO, Any, NamedTuple, Protocol

import pyarrow as pa
import pyarrow.parquet as pq

from surecount.answers.view.entries import AS_OF, DATE, OPEN, PARTIAL
from surecount.answers.view.queries import Query
from surecount.answers.view.sheets import INCOMPLETE, Row, cells_of, columns_of
from surecount.answers.view.spans import local_date
from surecount.errors import SurecountError
from surecount.history.outputs.measures import KINDS, LOWER_BOUND, PARTIAL_MEASURES, REMAINDER, UNSETTLED
from surecount.model.config.windows import rules_of
from surecount.model.spec import MAX_DIGITS, Aggregate, Field

_ROWS_AT_ONCE = 2_000
_ROWS_IN_GROUP = 50_000
_RATIOS = [name for name, kind in KINDS.items() if kind.ratio]
_MARKS = (LOWER_BOUND, UNSETTLED, PARTIAL_MEASURES, PARTIAL, INCOMPLETE)


class _Type(NamedTuple):
    """The type of a column, and what makes its value of a cell."""

    arrow: pa.DataType
    convert: Callable[[Any], Any]


_TIME = _Type(pa.timestamp("ms", "UTC"), datetime.fromisoformat)
_COUNT = _Type(pa.int64(), int)
_FLAG = _Type(pa.bool_(), bool)
_TEXT = _Type(pa.string(), str)
_DOUBLES = _Type(pa.list_(pa.float64()), lambda items: [*map(float, items)])
_BY_MEMBER = {
    REMAINDER: _DOUBLES,
    DATE: _Type(pa.date32(), date.fromisoformat),
    **dict.fromkeys(("start", "end", AS_OF), _TIME),
    **{kind.time_role: _TIME for kind in KINDS.values() if kind.time_role},
    **dict.fromkeys(("count", "late"), _COUNT),
    **{role: _COUNT for kind in KINDS.values() for role in kind.counting_roles},
    **dict.fromkeys((OPEN, PARTIAL, INCOMPLETE), _FLAG),
    **dict.fromkeys((LOWER_BOUND, UNSETTLED, PARTIAL_MEASURES), _TEXT),
}


class Written(NamedTuple):
    """How many rows a file has, and how many of them have a mark."""

    rows: int
    marked: int


class Batch(Protocol):
    """Some rows, by columns."""

    def __len__(self) -> int: ...

    def cells(self, column: str) -> Sequence[Any]:
        """As :meth:`.RowBatch.cells`."""


def write(file: IO[bytes], query: Query, batches: Iterable[Batch]) -> Written:
    """Replace the content of a file. Its columns do not depend on the rows. Raises SurecountError."""
    columns = _columns(query)
    types = [_type_of(column, query.aggregate) for column in columns.values()]
    schema = pa.schema([(name, kind.arrow) for name, kind in zip(columns, types, strict=True)])
    file.seek(0)
    file.truncate()
    total = marked = 0
    with pq.ParquetWriter(file, schema, compression="zstd") as writer:
        group: list[pa.RecordBatch] = []
        for batch in batches:
            cells = {
                column: _dates(query, batch) if column == DATE else batch.cells(column) for column in columns.values()
            }
            group.append(pa.record_batch([*map(_array, columns, types, cells.values())], schema=schema))
            total += len(batch)
            marked += sum(map(any, zip(*(cells[mark] for mark in _MARKS), strict=True)))
            if sum(map(len, group)) >= _ROWS_IN_GROUP:
                writer.write_table(pa.Table.from_batches(group))
                group = []
        if group:
            writer.write_table(pa.Table.from_batches(group))
    file.seek(0)
    return Written(total, marked)


def _dates(query: Query, batch: Batch) -> list[str]:
    """A window has the date of its own zone, and a group of windows that of the zone in which it was asked for."""
    zone = query.aggregate.window.zone_name if query.span in (None, "window") else query.zone_name
    rules, starts = rules_of(zone, [query.aggregate]), batch.cells("start")
    dates = {start: local_date(start, zone, rules) for start in {*starts}}
    return [*map(dates.__getitem__, starts)]


def batches_of_statement(rows: Iterable[Row]) -> Iterator[Batch]:
    """Gather the rows of a statement for :func:`write`."""
    return map(_StatementBatch, batched(rows, _ROWS_AT_ONCE, strict=False))


class _StatementBatch:
    def __init__(self, rows: Sequence[Row]) -> None:
        # An answer has the terms of an average under another name.
        self._rows = [{**row, **{f"{name}_of": row.get(name, {}) for name in _RATIOS}} for row in rows]

    def __len__(self) -> int:
        return len(self._rows)

    def cells(self, column: str) -> Sequence[Any]:
        member, _, of_sum = column.partition(".")
        if member != REMAINDER:
            return [cell for [cell] in cells_of(self._rows, {column: column})]
        role, _, name = of_sum.partition(".")
        kind = role.partition("_")[0]
        return [
            None if total is None else row.get(REMAINDER, {}).get(kind, {}).get(name, [])
            for row, total in zip(self._rows, self.cells(of_sum), strict=True)
        ]


def _columns(query: Query) -> dict[str, str]:
    """Those of CSV, with the date, all marks and remainders, and without local times and rounded averages.

    Warehouses read a dot in a name as nesting, and ignore the case of letters.
    """
    columns: dict[str, str] = {}
    plain = columns_of(query)
    marks = [item for item in columns_of(query, [dict.fromkeys(_MARKS)]).items() if item[0] not in plain]
    remainders = [(column, column) for column in _remainders(query.aggregate)]
    dates = [(DATE, DATE)] if "start" in plain.values() else []
    for head, column in (*plain.items(), *dates, *remainders, *marks):
        if column.partition(".")[0] in ("local_start", "local_end", *_RATIOS):
            continue
        name = {"start": "window_start", "end": "window_end"}.get(column, head.replace(".", "_"))
        while name.casefold() in map(str.casefold, columns):
            name += "_"
        columns[name] = column
    return columns


def _remainders(aggregate: Aggregate) -> Iterator[str]:
    """A sum of floats is exact only with what rounding has left out of it."""
    for measure in aggregate.measures:
        kind = KINDS[measure.kind]
        if kind.is_additive and measure.field.type == "float":
            yield f"{REMAINDER}.{kind.shown_roles[0]}.{measure.field.name}"


def _type_of(column: str, aggregate: Aggregate) -> _Type:
    member, _, name = column.partition(".")
    if member in _BY_MEMBER:
        return _BY_MEMBER[member]
    if member == "key":
        (key,) = (field for field in aggregate.key if field.name == name)
        return _of_field(key)
    kind = member.partition("_")[0]
    return _of_field(next(one.field for one in aggregate.measures if (one.kind, one.field.name) == (kind, name)))


def _of_field(field: Field) -> _Type:
    """An integer is no decimal: pandas would take it for an object, and Polars would divide it without a fraction."""
    if field.type == "decimal":
        return _Type(pa.decimal128(MAX_DIGITS, field.scale), Decimal)
    return {"int": _COUNT, "float": _Type(pa.float64(), float), "bool": _FLAG}.get(field.type, _TEXT)


def _array(name: str, kind: _Type, cells: Sequence[Any]) -> pa.Array:
    try:
        return pa.array([None if cell is None else kind.convert(cell) for cell in cells], kind.arrow)
    except (pa.ArrowInvalid, OverflowError):
        hint = "use --csv or --json, which have all digits"
        hint += '; or give the field type = "decimal", and rebuild' if kind is _COUNT else ""
        raise SurecountError(f"a value of {name} does not fit Parquet's {kind.arrow}", hint) from None
