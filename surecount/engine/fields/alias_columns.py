"""Merge the columns of a field and of its aliases: in each record, the first value that is not absent counts."""

from __future__ import annotations

from collections.abc import Callable

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from surecount.engine.fields import typed_columns
from surecount.engine.fields.arrow_columns import WIDE
from surecount.engine.fields.tokens import TokenColumn
from surecount.engine.fields.typed_columns import Bools, TypedColumn
from surecount.model.spec import Field

Column = TokenColumn | TypedColumn


def merged(source: Callable[[Field], Column], field: Field, *, lenient: bool) -> Column:
    """Return a field of each record. ``source`` returns the column at a field's own place."""
    column = source(field)
    for alternative in field.alternatives:
        is_absent = _absent(column, field, lenient)
        if not is_absent.any():
            break
        other = source(alternative)
        if isinstance(column, TokenColumn) and isinstance(other, TokenColumn):
            texts = pc.if_else(pa.array(is_absent), other.texts, column.texts)
            column = TokenColumn(np.where(is_absent, other.kinds, column.kinds), texts)
        else:
            column = _filled(_typed(column, field, lenient), _typed(other, field, lenient))
    return column


def _absent(column: Column, field: Field, lenient: bool) -> Bools:
    if isinstance(column, TypedColumn):
        return column.is_absent
    return typed_columns.absent(column, field, lenient=lenient)


def _typed(column: Column, field: Field, lenient: bool) -> TypedColumn:
    return column if isinstance(column, TypedColumn) else typed_columns.convert(column, field, lenient=lenient)


def _filled(column: TypedColumn, other: TypedColumn) -> TypedColumn:
    """Take the other column's entry wherever the first one's is absent."""
    own_values, other_values = column.values, other.values
    if WIDE in (own_values.type, other_values.type):
        own_values, other_values = own_values.cast(WIDE), other_values.cast(WIDE)
    return TypedColumn(
        pc.if_else(pa.array(column.is_absent), other_values, own_values),
        column.is_valid | (column.is_absent & other.is_valid),
        column.is_absent & other.is_absent,
    )
