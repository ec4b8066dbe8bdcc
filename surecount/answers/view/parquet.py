"""Write the rows of an answer or a statement as Parquet, with exact types, in constant memory."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from datetime import datetime
from decimal import Decimal
from itertools import batched
from typing import IO, Any, NamedTuple

import pyarrow as pa
import pyarrow.parquet as pq

from surecount.answers.view.entries import AS_OF, OPEN, PARTIAL
from surecount.answers.view.queries import Query
from surecount.answers.view.sheets import Row, cells_of, columns_of
from surecount.errors import SurecountError
from surecount.history.outputs.measures import KINDS, LOWER_BOUND, PARTIAL_MEASURES, UNSETTLED
from surecount.model.spec import MAX_DIGITS, Aggregate, Field

_ROWS_AT_ONCE = 20_000
_RATIOS = [name for name, kind in KINDS.items() if kind.ratio]
_INCOMPLETE = "incomplete"
_MARKS = (LOWER_BOUND, UNSETTLED, PARTIAL_MEASURES, PARTIAL, _INCOMPLETE)


class _Type(NamedTuple):
    """The type of a column, and what makes its value of a cell."""

    arrow: pa.DataType
    convert: Callable[[Any], Any]


_TIME = _Type(pa.timestamp("ms", "UTC"), datetime.fromisoformat)
_COUNT = _Type(pa.int64(), int)
_FLAG = _Type(pa.bool_(), bool)
_TEXT = _Type(pa.string(), str)
_BY_MEMBER = {
    **dict.fromkeys(("start", "end", AS_OF), _TIME),
    **{kind.time_role: _TIME for kind in KINDS.values() if kind.time_role},
    **dict.fromkeys(("count", "late"), _COUNT),
    **{role: _COUNT for kind in KINDS.values() for role in kind.counting_roles},
    **dict.fromkeys((OPEN, PARTIAL, _INCOMPLETE), _FLAG),
    **dict.fromkeys((LOWER_BOUND, UNSETTLED, PARTIAL_MEASURES), _TEXT),
}


class Written(NamedTuple):
    """How many rows a file has, and how many of them have a mark."""

    rows: int
    marked: int


def write(file: IO[bytes], query: Query, rows: Iterable[Row]) -> Written:
    """Replace the content of a file. Its columns do not depend on the rows. Raises SurecountError."""
    columns = _columns(query)
    types = [_type_of(column, query.aggregate) for column in columns.values()]
    schema = pa.schema([(name, kind.arrow) for name, kind in zip(columns, types, strict=True)])
    file.seek(0)
    file.truncate()
    total = marked = 0
    with pq.ParquetWriter(file, schema, compression="zstd") as writer:
        for batch in batched(rows, _ROWS_AT_ONCE, strict=False):
            cells = zip(*cells_of(batch, columns), strict=True)
            writer.write_batch(pa.record_batch([*map(_array, columns, types, cells)], schema=schema))
            total += len(batch)
            marked += sum(not row.keys().isdisjoint(_MARKS) for row in batch)
    file.seek(0)
    return Written(total, marked)


def as_answered(row: Row) -> Row:
    """A row of a statement, with the terms of its averages where an answer has them."""
    return {**row, **{f"{name}_of": row.get(name, {}) for name in _RATIOS}}


def _columns(query: Query) -> dict[str, str]:
    """Those of CSV, with all marks, and without local times and rounded averages.

    Warehouses read a dot in a name as nesting, and ignore the case of letters.
    """
    columns: dict[str, str] = {}
    of_sheet = columns_of(query, [dict.fromkeys(_MARKS)])
    for head, column in (*of_sheet.items(), (_INCOMPLETE, _INCOMPLETE)):
        if column.partition(".")[0] in ("local_start", *_RATIOS):
            continue
        name = {"start": "window_start", "end": "window_end"}.get(column, head.replace(".", "_"))
        while name.casefold() in map(str.casefold, columns):
            name += "_"
        columns[name] = column
    return columns


def _type_of(column: str, aggregate: Aggregate) -> _Type:
    member, _, name = column.partition(".")
    if member in _BY_MEMBER:
        return _BY_MEMBER[member]
    if member == "key":
        (key,) = (field for field in aggregate.key if field.name == name)
        return _COUNT if key.type == "int" else _of_field(key)
    kind = member.partition("_")[0]
    return _of_field(next(one.field for one in aggregate.measures if (one.kind, one.field.name) == (kind, name)))


def _of_field(field: Field) -> _Type:
    """Integers are decimals, too: their sums outgrow 64 bits."""
    if field.type in ("int", "decimal"):
        return _Type(pa.decimal128(MAX_DIGITS, field.scale), Decimal)
    return {"float": _Type(pa.float64(), float), "bool": _FLAG}.get(field.type, _TEXT)


def _array(name: str, kind: _Type, cells: Sequence[Any]) -> pa.Array:
    try:
        return pa.array([None if cell is None else kind.convert(cell) for cell in cells], kind.arrow)
    except (pa.ArrowInvalid, OverflowError):
        raise SurecountError(
            f"a value of {name} does not fit Parquet's {kind.arrow}", "use --csv or --json, which have all digits"
        ) from None
