"""Partials: counts and measures per key. In pages (:mod:`.window_pages`), each row has its window.

Layout:

- 1 byte with the version, and 3 bytes of padding.
- A little-endian integer. Bit i is set if the column of measure i is wide. In version 1 it has 4 bytes. In version 2,
  8 more bytes follow for each 64 measures beyond the first 32, or part of that.
- An Arrow IPC record batch, without its schema: the key columns, ``count`` as int64, and a column for each measure
  (:mod:`surecount.engine.windowing.measures`). Optional keys may be null.

Version 1 has only sums. Pages have it only for aggregates without measures.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import lru_cache

import numpy as np
import numpy.typing as npt
import pyarrow as pa

from surecount.engine.fields import numbers
from surecount.engine.fields.arrow_columns import TYPES
from surecount.engine.state.store import UnknownVersionError
from surecount.engine.windowing import measures
from surecount.engine.windowing.measures.base import listing
from surecount.model.spec import Aggregate

VERSION = 2
_BITS_AT = 4


@lru_cache(256)
def schema(aggregate: Aggregate, wide: int) -> pa.Schema:
    """Return the columns ``k0…``, ``count``, ``s0…``. Bit i of ``wide`` says that measure i is wide."""
    columns = [(f"k{i}", TYPES[field.type]) for i, field in enumerate(aggregate.key)]
    found = [(one.column, one.type(is_wide=bool(wide >> i & 1))) for i, one in enumerate(measures.of(aggregate))]
    return pa.schema([*columns, ("count", pa.int64()), *found])


def version_for(aggregate: Aggregate) -> int:
    """Return the lowest version that can hold the partials of an aggregate."""
    return VERSION if aggregate.others or len(aggregate.sums) > 32 else 1


def encode(partial: pa.RecordBatch, aggregate: Aggregate) -> bytes:
    """Encode a batch with the columns of :func:`schema`."""
    wide, types, version = 0, partial.schema, version_for(aggregate)
    for i, measure in enumerate(measures.of(aggregate)):
        wide |= (types.field(measure.column).type != measure.type(is_wide=False)) << i
    body: bytes = partial.serialize().to_pybytes()
    return (version | wide << 8 * _BITS_AT).to_bytes(_header_bytes(version, aggregate), "little") + body


def decode(data: bytes | memoryview, aggregate: Aggregate) -> pa.RecordBatch:
    """Decode the output of :func:`encode`; raises UnknownVersionError."""
    if (version := data[0]) not in (1, VERSION):
        raise UnknownVersionError(f"the partial has version {version}; this code reads versions 1 to {VERSION}")
    size = _header_bytes(version, aggregate)
    wide = int.from_bytes(data[_BITS_AT:size], "little")
    return pa.ipc.read_record_batch(pa.py_buffer(data)[size:], schema(aggregate, wide))


def _header_bytes(version: int, aggregate: Aggregate) -> int:
    """Return a multiple of 8, so that the Arrow data is aligned."""
    return 8 if version == 1 else 8 * -(-(8 * _BITS_AT + len(aggregate.measures)) // 64)


def keys(partial: pa.RecordBatch, aggregate: Aggregate) -> list[pa.Array]:
    """Return the key columns."""
    return [partial.column(f"k{i}") for i in range(len(aggregate.key))]


def converted(partial: pa.RecordBatch, was: Aggregate, now: Aggregate) -> pa.RecordBatch:
    """Give a partial the measures that its aggregate has now. Those that it lacks have had no values."""
    had = {(measure.kind, measure.field.name): partial.column(measure.column) for measure in measures.of(was)}
    columns = {name: partial.column(name) for name in partial.schema.names[: len(now.key) + 1]}
    for measure in measures.of(now):
        columns[measure.column] = had.get((measure.kind, measure.field.name), measure.empty(partial.num_rows))
    return pa.record_batch(columns)


def concat(partials: Sequence[pa.RecordBatch], aggregate: Aggregate) -> pa.RecordBatch:
    """Concatenate partials."""
    names = [*(f"k{i}" for i in range(len(aggregate.key))), "count"]
    columns = {name: pa.concat_arrays([partial.column(name) for partial in partials]) for name in names}
    for measure in measures.of(aggregate):
        columns[measure.column] = measure.concat([partial.column(measure.column) for partial in partials])
    return pa.record_batch(columns)


def merged_by(
    partial: pa.RecordBatch, labels: Sequence[numbers.Int64s], aggregate: Aggregate
) -> tuple[pa.RecordBatch, npt.NDArray[np.intp]]:
    """Merge the rows that have the same key and ``labels``. Also return one of the merged rows for each."""
    by = {f"l{i}": pa.array(column) for i, column in enumerate(labels)}
    columns = dict(zip(partial.schema.names, partial.columns, strict=True)) | by
    first = measures.Merge({"row": (listing(len(partial))[0], "min")}, lambda grouped: grouped["row"])
    grouped = _group(columns, [*partial.schema.names[: len(aggregate.key)], *by], aggregate, {"first": first})
    firsts = grouped.pop("first").to_numpy()
    return pa.record_batch({name: column for name, column in grouped.items() if name not in by}), firsts


def group(table: pa.Table, by: list[str], aggregate: Aggregate, *, with_rows: bool = False) -> pa.RecordBatch:
    """Merge ``count`` and the column of each measure, grouped by the columns ``by``.

    ``with_rows`` adds the column ``rows``, which lists the row numbers of each group.
    """
    more = {"rows": measures.Merge({"all": listing(len(table))}, lambda grouped: grouped["all"])} if with_rows else {}
    return pa.record_batch(_group({name: _whole(table[name]) for name in table.schema.names}, by, aggregate, more))


def _group(
    table: Mapping[str, pa.Array], by: list[str], aggregate: Aggregate, more: Mapping[str, measures.Merge]
) -> dict[str, pa.Array]:
    merges = {**{one.column: one.merge(table[one.column]) for one in measures.of(aggregate)}, **more}
    # Arrow lists rows only by a key.
    inputs = {name: table[name] for name in by} or {"all": pa.array(np.zeros(len(table["count"]), np.int8))}
    grouping, functions = [*inputs], [("count", "sum")]
    inputs["count"] = table["count"]
    for column, one in merges.items():
        for name, (values, function) in one.inputs.items():
            inputs[f"{column}_{name}"] = values
            functions.append((f"{column}_{name}", function))
    result = pa.table(inputs).group_by(grouping, use_threads=False).aggregate(functions)
    grouped = {name: _whole(result.column(name)) for name in result.schema.names}
    columns = [grouped[name] for name in [*by, "count_sum"]]
    for column, one in merges.items():
        columns.append(one.result({name: grouped[f"{column}_{name}_{how}"] for name, (_, how) in one.inputs.items()}))
    return dict(zip([*by, "count", *merges], columns, strict=True))


def _whole(column: pa.ChunkedArray) -> pa.Array:
    return column.chunk(0) if column.num_chunks == 1 else column.combine_chunks()
