"""Read the sampled rows of a table by columns. Arrow finds equal cells, so each text becomes one Python object."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from itertools import compress

import numpy as np
import orjson
import pyarrow as pa
import pyarrow.json

from surecount.engine.fields.arrow_columns import to_list
from surecount.feed.draft.columns import MANY_TEXTS, MOST_FIELDS, UNNAMEABLE, Column, columns_of
from surecount.feed.send.json_columns import numbers_of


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
    numbers = [*range(len(rows))]
    return [_column(name, table[name].combine_chunks(), numbers) for name in names], len(rows)


def _column(name: str, cells: pa.StringArray, row_numbers: list[int]) -> Column:
    encoded = cells.drop_null().dictionary_encode()
    texts = to_list(encoded.dictionary)
    codes = numbers_of(encoded.indices, np.int32)
    rows = compress(row_numbers, to_list(cells.is_valid())) if cells.null_count else row_numbers
    column = Column((name,), [*rows], np.array(texts, object)[codes].tolist(), len(cells))

    # These cached properties are known already.
    column.counts = Counter()
    dict.update(column.counts, zip(texts, np.bincount(codes).tolist(), strict=True))
    column.types = {str} if texts else set()
    column.texts = texts
    column.codes = codes.astype(np.int64)
    if len(texts) >= MANY_TEXTS:
        column.arrow_texts = encoded.dictionary
    return column
