"""Convert the rows of a Parquet file to JSON objects, by columns. Numbers keep their exact values."""

from __future__ import annotations

import base64
import io
import math
from collections.abc import Iterator
from decimal import Decimal
from functools import partial
from itertools import chain, islice, repeat
from typing import Any, BinaryIO

import numpy as np
import orjson
import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.parquet as pq

from surecount._util.wording import plural
from surecount.feed.send import json_columns
from surecount.feed.send.json_columns import JsonColumn
from surecount.feed.send.reading import LONGEST, UnreadableError, repeated, too_long

_BATCH_ROWS = 8_192
_PREFIXED_ROWS = 32
"""Where values share their beginnings, the size in the file says nothing about theirs."""
_PROBED_ROWS = 256
_BATCH_BYTES = 2 << 20
_WORST_BATCH_BYTES = 32 << 20
"""What a batch may take if each value is the longest of its dictionary."""
_WORST_LISTS_BYTES = 256 << 20
_WORST_LISTS_FACTOR = 16
_PIECE_BYTES = 512 << 10
_BUFFER_BYTES = 64 << 10
_YEARS_OF_NANOSECONDS = range(1678, 2262)


def lines(file: BinaryIO) -> Iterator[bytes]:
    """Yield each row as a line of JSON. Raises UnreadableError if the file is damaged."""
    return chain.from_iterable(map(io.BytesIO, texts(file)))


def texts(file: BinaryIO) -> Iterator[bytes]:
    """Yield the same lines, many at a time."""
    try:
        metadata, count = pq.ParquetFile(file).metadata, 0
        for number in range(metadata.num_row_groups):
            for rows in _RowGroup(file, metadata, number).lines():
                sizes = json_columns.sizes_of(rows)
                if sizes.max(initial=0) > LONGEST:
                    raise too_long(f"row {count + int(sizes.argmax()) + 1:,}")
                count += len(rows)
                step = max(1, _PIECE_BYTES * len(rows) // int(sizes.sum() + 1))
                for start in range(0, len(rows), step):
                    yield bytes(json_columns.bytes_of(rows[start : start + step]))
        if count != (stated := sum(metadata.row_group(at).num_rows for at in range(metadata.num_row_groups))):
            raise OSError(f"it has {plural(count, 'rows')}, and says that it has {stated:,}")
    except (pa.ArrowException, OSError, UnicodeError, orjson.JSONEncodeError) as error:
        raise UnreadableError(f"it cannot be read as Parquet: {error}", "copy or export the file again") from error


class _RowGroup:
    """A row group, in batches that are small enough for the longest of its repeated values."""

    def __init__(self, file: BinaryIO, metadata: Any, number: int) -> None:
        group = metadata.row_group(number)
        self._number, self._schema, self._rows = number, metadata.schema, group.num_rows
        self._chunks = [*map(group.column, range(group.num_columns))]
        self._opened = partial(
            pq.ParquetFile, file, metadata=metadata, buffer_size=_BUFFER_BYTES, page_checksum_verification=True
        )

    def lines(self) -> Iterator[pa.StringArray]:
        """Yield the lines of one or many rows at a time."""
        batch_rows = self._rows_by_stored_size()
        worst_bytes = self._worst_bytes(batch_rows)
        # One row may have all the values of a list. Other columns are read without their dictionary: with it, Arrow
        # copies all distinct values so far into each batch.
        coded = [at for at, size in worst_bytes.items() if self._has_huge_lists(at, size)]
        worst = sum(size for at, size in worst_bytes.items() if at not in coded)
        batch_rows = max(1, min(batch_rows, _WORST_BATCH_BYTES * self._rows // (worst + 1)))
        read = partial(self._batches, batch_rows, coded)

        int96 = [at for at, one in enumerate(self._chunks) if one.physical_type == "INT96"]
        is_flat = not any("." in self._chunks[at].path_in_schema for at in int96)
        wide_batches = read("us", int96 if is_flat else None) if int96 else repeat(None)
        for batch, wide in zip(read("ns"), wide_batches, strict=False):
            if not coded and batch.num_columns and (wide is None or (is_flat and _fit_nanoseconds(wide))):
                yield _json_objects(batch.schema.names, batch.columns, "\n")
                continue
            rows = _objects(batch.schema.names, batch.columns)
            if wide is not None:
                rows = [*map(_unwrapped, rows, _objects(wide.schema.names, wide.columns))]
            yield from _dumped(rows)

    def _rows_by_stored_size(self) -> int:
        # In JSON, a value has two bytes at least.
        size = sum(
            max(one.total_uncompressed_size, one.num_values * max(2, self._schema.column(at).length))
            for at, one in enumerate(self._chunks)
        )
        if size > LONGEST * max(1, self._rows):
            raise too_long(f"a row of row group {self._number + 1:,}")
        most = _PREFIXED_ROWS if any("DELTA_BYTE_ARRAY" in one.encodings for one in self._chunks) else _BATCH_ROWS
        return max(1, min(most, _BATCH_BYTES * self._rows // (size + 1)))

    def _worst_bytes(self, batch_rows: int) -> dict[int, int]:
        """The size of each column that has a dictionary of texts, if all its values were the longest one."""
        sizes = {}
        for at, one in enumerate(self._chunks):
            encodings = str(one.encodings)
            if one.physical_type != "BYTE_ARRAY" or "DICTIONARY" not in encodings or "DELTA" in encodings:
                continue
            # The first value brings the dictionary, and empty lists may come before it.
            batches = self._batches(min(batch_rows, _PROBED_ROWS), [at], "ns", [at])
            longest = (_longest_in_dictionary(batch.column(0)) for batch in batches)
            sizes[at] = one.num_values * next((size for size in longest if size is not None), 0)
        return sizes

    def _has_huge_lists(self, at: int, worst_bytes: int) -> bool:
        allowed = max(_WORST_LISTS_BYTES, _WORST_LISTS_FACTOR * self._chunks[at].total_uncompressed_size)
        return bool(self._schema.column(at).max_repetition_level) and worst_bytes > allowed

    def _batches(
        self, rows: int, coded: list[int], unit: str, columns: list[int] | None = None
    ) -> Iterator[pa.RecordBatch]:
        parquet = self._opened(read_dictionary=coded, coerce_int96_timestamp_unit=unit)
        yield from parquet.reader.iter_batches(rows, [self._number], columns, use_threads=False)


def _longest_in_dictionary(column: pa.Array) -> int | None:
    """The size of the longest value in the dictionary of a column with one leaf; None if it has no value yet."""
    kind = column.type
    if isinstance(kind, pa.BaseExtensionType):
        return _longest_in_dictionary(column.storage)
    if pa.types.is_dictionary(kind):
        longest: int | None = pc.max(pc.binary_length(column.dictionary)).as_py()
        return longest
    if pa.types.is_struct(kind):
        return _longest_in_dictionary(column.field(0))
    return _longest_in_dictionary(column.values) if pa.types.is_nested(kind) else 0


def _fit_nanoseconds(times: pa.RecordBatch) -> bool:
    years = (pc.min_max(pc.year(column)).as_py().values() for column in times.columns)
    return all(year is None or year in _YEARS_OF_NANOSECONDS for year in chain.from_iterable(years))


def _dumped(rows: list[dict[str, Any]]) -> Iterator[pa.StringArray]:
    """The lines of rows that may be far longer than they are in memory, a few at a time."""
    lines, size = [], 0
    for row in rows:
        lines.append(orjson.dumps(row, option=orjson.OPT_APPEND_NEWLINE))
        size += len(lines[-1])
        if size > _PIECE_BYTES:
            yield json_columns.strings(lines)
            lines, size = [], 0
    yield json_columns.strings(lines)


def _json_objects(names: list[str], columns: list[pa.Array], end: str = "") -> pa.StringArray:
    _check_names(names)
    return json_columns.objects(dict(zip(names, map(_json, columns), strict=True)), end)


def _json(column: pa.Array) -> JsonColumn:
    """What orjson makes of :func:`_values`. Arrow does the work for the common types."""
    kind, types = column.type, pa.types
    if types.is_dictionary(kind):
        return _json(column.dictionary_decode())
    if types.is_string(kind) or types.is_large_string(kind):
        column.validate(full=True)
        return json_columns.of_strings(column.cast(pa.string()))
    if types.is_integer(kind) or types.is_boolean(kind):
        return JsonColumn(column.cast(pa.string()))
    if types.is_timestamp(kind):
        return JsonColumn(_times(column), '"')
    if types.is_date(kind):
        return JsonColumn(column.cast(pa.string()), '"')
    if types.is_struct(kind) and kind.num_fields:
        return JsonColumn(_where_valid(column, _json_objects([member.name for member in kind], column.flatten())))
    if types.is_float64(kind) and not pc.is_finite(column).false_count:
        # Arrow would write 1.0 as 1.
        numbers = json_columns.numbers_of(column, np.float64)
        listed = json_columns.strings([orjson.dumps(numbers, option=orjson.OPT_SERIALIZE_NUMPY)[1:-1]])
        return JsonColumn(_where_valid(column, pc.split_pattern(listed, ",").values))
    if types.is_decimal(kind) and b"E" not in bytes(json_columns.bytes_of(texts := column.cast(pa.string()))):
        return JsonColumn(texts)
    return JsonColumn(json_columns.strings([*map(orjson.dumps, _values(column))]))


def _where_valid(column: pa.Array, texts: pa.StringArray) -> pa.StringArray:
    return pc.if_else(column.is_valid(), texts, json_columns.text(None)) if column.null_count else texts


def _times(column: pa.TimestampArray) -> pa.StringArray:
    # Without its zone, a column shows UTC.
    texts = pc.replace_substring(column.cast(pa.timestamp(column.type.unit)).cast(pa.string()), " ", "T")
    return (
        pc.binary_join_element_wise(texts, json_columns.text(""), json_columns.text("Z")) if column.type.tz else texts
    )


def _check_names(names: list[str]) -> None:
    if twice := repeated(names):
        raise UnreadableError(f"two columns are named {twice!r}", "give each column its own name")


def _unwrapped(fine: Any, wide: Any) -> Any:
    """Nanoseconds wrap around outside the years 1677 to 2262. There, take the same time in microseconds."""
    if isinstance(fine, dict):
        return {name: _unwrapped(value, wide.get(name, value)) for name, value in fine.items()}
    if isinstance(fine, list):
        return [*map(_unwrapped, fine, wide)]
    return wide if isinstance(fine, str) and fine[:4] != wide[:4] else fine


def _objects(names: list[str], columns: list[pa.Array]) -> list[dict[str, Any]]:
    _check_names(names)
    return [dict(zip(names, row, strict=True)) for row in zip(*map(_values, columns), strict=True)]


def _values(column: pa.Array) -> list[Any]:
    """The values of a column, as orjson writes them."""
    kind, types = column.type, pa.types
    if isinstance(kind, pa.BaseExtensionType):
        return _values(column.storage)
    if types.is_dictionary(kind):
        used = column.indices.dictionary_encode(null_encoding="encode")
        return [*map(_values(column.dictionary.take(used.dictionary)).__getitem__, used.indices.to_pylist())]
    if types.is_struct(kind):
        objects = _objects([member.name for member in kind], column.flatten())
        return [row if is_valid else None for row, is_valid in zip(objects, column.is_valid().to_pylist(), strict=True)]
    if types.is_map(kind):
        entries = pa.list_(pa.struct([kind.key_field, kind.item_field]))
        return [None if pairs is None else _map(pairs) for pairs in _values(column.cast(entries))]
    if types.is_nested(kind):
        items, sizes = iter(_values(column.flatten())), pc.list_value_length(column).to_pylist()
        lists = [None if size is None else list(islice(items, size)) for size in sizes]
        if max(map(_text_length, lists), default=0) > LONGEST:
            raise too_long("a list")
        return lists
    if types.is_timestamp(kind):
        column = _times(column)
    elif types.is_duration(kind):
        column = column.cast(pa.int64())
    elif types.is_temporal(kind):
        column = column.cast(pa.string())
    elif types.is_float16(kind):
        column = column.cast(pa.float64())
    elif types.is_float32(kind):
        # The shortest text that means this float: 0.1, not 0.10000000149011612.
        column = column.cast(pa.string()).cast(pa.float64())
    values: list[Any] = column.to_pylist()
    return values if types.is_integer(kind) or types.is_string(kind) else [scalar(value) for value in values]


def _text_length(value: Any) -> int:
    if isinstance(value, list | dict):
        return sum(map(_text_length, value.values() if isinstance(value, dict) else value))
    return len(value) if isinstance(value, str) else 0


def _map(pairs: list[dict[str, Any]]) -> dict[str, Any]:
    entries = (pair.values() for pair in pairs)
    return {key if isinstance(key, str) else orjson.dumps(key).decode(): value for key, value in entries}


def scalar(value: Any) -> Any:
    """Return a decimal, a float or bytes as orjson has to write them."""
    if isinstance(value, Decimal):
        return orjson.Fragment(f"{value:f}")
    if isinstance(value, float) and not math.isfinite(value):
        # As text, it rejects the record only if the pipeline uses the field. orjson would write null.
        return str(Decimal(value))
    if isinstance(value, bytes):
        try:
            return value.decode()
        except UnicodeDecodeError:
            return base64.b64encode(value).decode()
    return value
