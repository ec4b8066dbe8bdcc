"""Read the sampled rows of a table by columns."""

from __future__ import annotations

from collections.abc import Sequence

import orjson
import pyarrow as pa
import pyarrow.json

from surecount.feed.draft.columns import MOST_FIELDS, UNNAMEABLE, Column, columns_of


def columns_of_rows(rows: Sequence[bytes]) -> tuple[list[Column], int]:
    """Return what :func:`columns_of` does, for one or more lines whose members are all strings or null."""
    names = [*orjson.loads(rows[0])]
    if len(names) > MOST_FIELDS or any(map(UNNAMEABLE.search, names)):
        return columns_of(rows)
    schema = pa.schema([(name, pa.string()) for name in names])
    try:
        table = pyarrow.json.read_json(
            pa.py_buffer(b"".join(rows)),
            pyarrow.json.ReadOptions(use_threads=False),
            pyarrow.json.ParseOptions(explicit_schema=schema, unexpected_field_behavior="error"),
        )
    except pa.ArrowInvalid:  # a later header adds a column, or a row is longer than Arrow's blocks
        return columns_of(rows)
    return [Column.of_cells(name, table[name].combine_chunks()) for name in names], len(rows)
