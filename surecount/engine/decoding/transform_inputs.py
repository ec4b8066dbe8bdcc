"""Make the table that a transform gets: a row for each record, and a column for each of ``source.fields``.

Records are read by columns. Those that this does not certainly accept are read one by one, which names the reason.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from decimal import Decimal
from itertools import chain
from typing import Any

import numpy as np
import pyarrow as pa

from surecount.engine.decoding.column_rules import Bools, ColumnRules, ColumnSource, with_aliases
from surecount.engine.decoding.formats import Part
from surecount.engine.decoding.verdicts import FieldReader, Record
from surecount.engine.fields import document_columns, reasons, strict_json, typed_columns, values
from surecount.engine.fields.arrow_columns import TYPES, WIDE
from surecount.engine.fields.reasons import RejectedError
from surecount.engine.fields.tokens import ARRAY, NULL, OBJECT, TokenColumn
from surecount.engine.fields.typed_columns import TypedColumn
from surecount.model.spec import MAX_DIGITS, RECORD_COLUMN, Field, Input, Spec

_INT64 = range(-(1 << 63), 1 << 63)


def of_columns(inputs: Sequence[Input], spec: Spec, part: Part, documents: Sequence[Any] = ()) -> pa.Table:
    """Return the records of a part whose fields are certainly valid. Arrays are read in their ``documents``."""
    columns, is_valid = _columns(inputs, spec, part.columns, documents, len(part.rows))
    table, is_valid = pa.table({**columns, RECORD_COLUMN: part.rows}), is_valid & part.are_read
    return table if is_valid.all() else table.filter(pa.array(is_valid))


def source_of(documents: Sequence[Any], spec: Spec) -> ColumnSource:
    """Return the fields of documents."""

    def at_place(field: Field) -> TokenColumn:
        return document_columns.tokens_of(document_columns.at(documents, field.place.parts))

    return with_aliases(at_place, lenient=spec.lenient)


def _arrays(documents: Sequence[Any], field: Field) -> Sequence[Any]:
    """Return what each document has at the first of a field's places that is not null."""
    arrays = document_columns.at(documents, field.place.parts)
    for alias in field.aliases:
        others = document_columns.at(documents, alias.parts)
        arrays = [other if array is None else array for array, other in zip(arrays, others, strict=True)]
    return arrays


def _columns(
    inputs: Sequence[Input], spec: Spec, source: ColumnSource, documents: Sequence[Any], size: int
) -> tuple[dict[str, pa.Array], Bools]:
    """Return columns by name, and in which rows all are certainly valid."""
    columns, are_valid = {}, np.ones(size, bool)
    rules = ColumnRules(spec, source, np.zeros(size, np.int64))
    for one in inputs:
        if one.is_array:
            columns[one.field.name], is_valid = _lists(one, spec, _arrays(documents, one.field))
        else:
            columns[one.field.name], is_valid = _singles(one.field, rules.column(one.field))
        are_valid &= is_valid
    return columns, are_valid


def _singles(field: Field, column: TypedColumn) -> tuple[pa.Array, Bools]:
    column = column.narrowed() if field.type == "int" else column
    found = column.values.cast(WIDE).view(_type(field)) if field.type == "decimal" else column.values
    return found, column.is_valid | (column.is_absent & field.optional)


def _lists(array: Input, spec: Spec, arrays: Sequence[Any]) -> tuple[pa.Array, Bools]:
    field, kinds = array.field, document_columns.kinds_of(arrays)
    lists = [one if type(one) is list else () for one in arrays]
    items, ends = [*chain.from_iterable(lists)], np.cumsum([0, *map(len, lists)], dtype=np.int32)
    if array.each:
        members, are_valid = _columns(array.each, spec, source_of(items, spec), items, len(items))
        of_items = document_columns.kinds_of(items)
        are_valid = (are_valid & (of_items == OBJECT)) | ((of_items == NULL) & field.optional)
        column = pa.StructArray.from_arrays([*members.values()], [*members], mask=pa.array(of_items != OBJECT))
    else:
        tokens = document_columns.tokens_of(items)
        column, are_valid = _singles(field, typed_columns.convert(tokens, field, lenient=spec.lenient))
    has_invalid = np.diff(np.cumsum(np.append(0, ~are_valid))[ends]) > 0
    is_valid = ((kinds == ARRAY) & ~has_invalid) | ((kinds == NULL) & field.optional)
    return pa.ListArray.from_arrays(pa.array(ends), column, mask=pa.array(kinds != ARRAY)), is_valid


def of_values(inputs: Sequence[Input], records: Mapping[int, Mapping[str, Any]]) -> pa.Table:
    """Return records, given what :func:`read` has returned for each, by its row."""
    columns = pa.array([*records.values()], _struct(inputs)).flatten()
    names = [one.field.name for one in inputs]
    return pa.table([*columns, np.array([*records], np.int64)], [*names, RECORD_COLUMN])


def read(inputs: Sequence[Input], record: Record, spec: Spec) -> dict[str, Any]:
    """Return the values of one record, or of one object in an array, by name; raises RejectedError."""
    reader, found = FieldReader(record, spec), {}
    for one in inputs:
        field = one.field
        for place in field.places if field.place.kind == "value" else ():
            strict_json.reject_duplicates(record.document, place)
        value = (reader.optional if field.optional else reader.required)(one.found)
        if value is not None:
            value = _items(one, record, spec) if one.is_array else _for_arrow(value, field)
        found[field.name] = value
    return found


def _items(array: Input, record: Record, spec: Spec) -> list[Any]:
    items, located = FieldReader(record, spec).find(array.found)
    label = values.label(located)
    if not isinstance(items, list | tuple):
        raise RejectedError(reasons.MISTYPED_FIELD, f"{label} is {values.json_type(items)}, not an array")
    found = []
    for index, item in enumerate(items):
        try:
            found.append(_item(array, item, record, spec))
        except RejectedError as error:
            if error.reason != reasons.NULL_FIELD or not array.field.optional or isinstance(item, Mapping):
                raise RejectedError(error.reason, f"item {index} of {label}: {error.detail}") from None
            found.append(None)
    return found


def _item(array: Input, item: Any, record: Record, spec: Spec) -> Any:
    if item is None:
        raise RejectedError(reasons.NULL_FIELD, "it is null")
    if not array.each:
        return _for_arrow(values.convert(item, array.field, lenient=spec.lenient), array.field)
    if not isinstance(item, Mapping):
        raise RejectedError(reasons.MISTYPED_FIELD, f"it is {values.json_type(item)}, not an object")
    return read(array.each, replace(record, document=item), spec)


def _for_arrow(value: Any, field: Field) -> Any:
    if field.type == "int" and value not in _INT64:
        detail = f'{values.label(field)} has more than 64 bits; type = "decimal" accepts it'
        raise RejectedError(reasons.INTEGER_TOO_LARGE, detail)
    return Decimal(f"{value}e-{field.scale}") if field.type == "decimal" else value


def _type(field: Field) -> pa.DataType:
    return pa.decimal128(MAX_DIGITS, field.scale) if field.type == "decimal" else TYPES[field.type]


def _struct(inputs: Sequence[Input]) -> pa.DataType:
    def column(one: Input) -> pa.DataType:
        item = _struct(one.each) if one.each else _type(one.field)
        return pa.list_(item) if one.is_array else item

    return pa.struct([(one.field.name, column(one)) for one in inputs])
