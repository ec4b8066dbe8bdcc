"""Convert the tokens of a field to a column of its type, as :mod:`.values` converts one value."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

import numpy as np
import numpy.typing as npt
import pyarrow as pa
import pyarrow.compute as pc

from surecount.engine.fields import number_columns
from surecount.engine.fields.arrow_columns import offsets, only, to_mask
from surecount.engine.fields.tokens import FALSE, INTEGER, NULL, NUMBER, STRING, TRUE, UNREAD, TokenColumn
from surecount.model import decimals
from surecount.model.spec import MAX_DIGITS, Field, FieldType

Bools = npt.NDArray[np.bool_]


@dataclass(frozen=True)
class TypedColumn:
    """A field in each record of a batch.

    ``values`` are string, bool, float64, or integers (decimals at their scale) as int64 or ``WIDE``. They are null
    unless the field ``is_valid``. A field that ``is_absent`` is missing or null. If it is neither, the record has to be
    read alone.
    """

    values: pa.Array
    is_valid: Bools
    is_absent: Bools

    def filled(self, default: object) -> TypedColumn:
        """Give the absent fields a value."""
        values = pc.if_else(pa.array(self.is_absent), pa.scalar(default, self.values.type), self.values)
        return TypedColumn(values, self.is_valid | self.is_absent, np.zeros_like(self.is_absent))

    def narrowed(self) -> TypedColumn:
        """Return integers as int64. Those that do not fit are no longer valid."""
        return TypedColumn(*number_columns.to_int64(self.values), self.is_absent)


def convert(tokens: TokenColumn, field: Field, *, lenient: bool) -> TypedColumn:
    """Convert tokens to the type of their field."""
    return _CONVERSIONS[field.type](tokens, field, lenient)


def absent(tokens: TokenColumn, field: Field, *, lenient: bool) -> Bools:
    """Return which tokens are missing or stand for null."""
    return _absent_numbers(tokens, lenient=lenient and field.type in ("int", "decimal", "float"))


def rounded_down(tokens: TokenColumn, scale: int) -> TypedColumn:
    """Convert numbers and number texts to integers at a scale, rounded down."""
    values = number_columns.scaled(tokens.texts, _numbers(tokens, with_texts=True), scale, "floor")
    return TypedColumn(*values, _absent_numbers(tokens, lenient=True))


def _strings(tokens: TokenColumn, _field: Field, lenient: bool) -> TypedColumn:
    kinds, texts = tokens.kinds, tokens.texts
    is_valid = kinds == STRING
    if lenient and not is_valid.all():
        is_valid |= (kinds == INTEGER) & (np.diff(offsets(texts)) <= MAX_DIGITS) & ~to_mask(pc.equal(texts, "-0"))
        for kind, word in ((TRUE, "true"), (FALSE, "false")):
            if (is_it := kinds == kind).any():
                texts = pc.if_else(pa.array(is_it), word, texts)
                is_valid |= is_it
    return TypedColumn(only(texts, is_valid), is_valid, kinds <= NULL)


def _booleans(tokens: TokenColumn, _field: Field, lenient: bool) -> TypedColumn:
    is_true, is_false = tokens.kinds == TRUE, tokens.kinds == FALSE
    if lenient and (is_text := tokens.kinds == STRING).any():
        words = pc.ascii_lower(tokens.texts)
        is_true |= is_text & to_mask(pc.equal(words, "true"))
        is_false |= is_text & to_mask(pc.equal(words, "false"))
    is_valid = is_true | is_false
    return TypedColumn(only(pa.array(is_true), is_valid), is_valid, tokens.kinds <= NULL)


def _integers(tokens: TokenColumn, _field: Field, lenient: bool) -> TypedColumn:
    is_integer = tokens.kinds == INTEGER
    rows = _numbers(tokens, with_texts=True) if lenient else is_integer
    if (rows != is_integer).any() and not (is_integer | to_mask(pc.ascii_is_decimal(tokens.texts)))[rows].all():
        values = number_columns.scaled(tokens.texts, rows, 0, None)
    else:
        values = number_columns.integers(tokens.texts, rows)
    return TypedColumn(*values, _absent_numbers(tokens, lenient=lenient))


def _decimals(tokens: TokenColumn, field: Field, lenient: bool) -> TypedColumn:
    rows, texts = _numbers(tokens, with_texts=not field.is_base64), tokens.texts
    if field.is_base64:
        numbers = (decimals.from_base64(text, field.scale) for text in texts.to_pylist())
        decoded = pa.array([None if number is None else str(number) for number in numbers], pa.string())
        is_decoded = (tokens.kinds == STRING) & to_mask(decoded.is_valid())
        rows, texts = rows | is_decoded, pc.if_else(pa.array(is_decoded), decoded, texts)
    values = number_columns.scaled(texts, rows, field.scale, field.rounding)
    return TypedColumn(*values, _absent_numbers(tokens, lenient=lenient))


def _doubles(tokens: TokenColumn, _field: Field, lenient: bool) -> TypedColumn:
    values = number_columns.doubles(tokens.texts, _numbers(tokens, with_texts=lenient))
    return TypedColumn(*values, _absent_numbers(tokens, lenient=lenient))


def _anything(tokens: TokenColumn, _field: Field, _lenient: bool) -> TypedColumn:
    is_valid = (tokens.kinds > NULL) & (tokens.kinds != UNREAD)
    return TypedColumn(only(pa.array(is_valid), is_valid), is_valid, tokens.kinds <= NULL)


def _numbers(tokens: TokenColumn, *, with_texts: bool) -> Bools:
    """Return which tokens are numbers."""
    are_numbers: Bools = (tokens.kinds == INTEGER) | (tokens.kinds == NUMBER)
    if with_texts and (is_text := tokens.kinds == STRING).any():
        are_numbers |= number_columns.are_numbers(tokens.texts, is_text)
    return are_numbers


def _absent_numbers(tokens: TokenColumn, *, lenient: bool) -> Bools:
    is_absent: Bools = tokens.kinds <= NULL
    if lenient:
        is_absent |= (tokens.kinds == STRING) & (np.diff(offsets(tokens.texts)) == 0)
    return is_absent


_CONVERSIONS: dict[FieldType, Callable[[TokenColumn, Field, bool], TypedColumn]] = {
    "string": _strings,
    "bool": _booleans,
    "int": _integers,
    "decimal": _decimals,
    "float": _doubles,
    "any": _anything,
}
