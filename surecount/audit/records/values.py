"""The types of fields.

A type converts what a record has to an exact value: a str, an int, a bool, a float, or for a decimal the integer at its
scale. It also knows how its values are added.
"""

from __future__ import annotations

import binascii
import math
import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from decimal import Decimal
from typing import TYPE_CHECKING, Any, ClassVar, NamedTuple

import numpy as np
import numpy.typing as npt
import pyarrow as pa
import pyarrow.compute as pc

from surecount.audit.records import exact, reasons, wide_ints
from surecount.audit.records.reasons import RejectedError
from surecount.audit.records.strict_json import Number
from surecount.audit.records.wanted import MAX_DECIMAL_BYTES, decimal_of
from surecount.audit.records.wide_ints import Digits, Mask

if TYPE_CHECKING:
    from surecount.model.spec import Field

MISTYPED = object()
"""The value of a field whose path leads through another type."""

_SURROGATE = re.compile("[\ud800-\udfff]")
_INT64_LIMIT = 1 << 63
_INT_LIMIT = 10**exact.MAX_DIGITS
_DOUBLE_DIGITS = 15
"""No two numbers of so many digits have the same nearest double."""


class Column(NamedTuple):
    """The exact values of a field. ``failed`` rows break a rule. They and null rows are ``empty``, and have None."""

    values: list[Any]
    failed: Mask
    empty: Mask


class ValueType:
    """The type of one field. ``lenient`` takes other spellings, ``narrow`` limits an int to 64 bits.

    This base class takes any value, as a condition with ``exists`` does.
    """

    arrow: ClassVar[pa.DataType] = pa.null()
    """The type of a column of keys."""

    def __init__(self, field: Field, *, lenient: bool = False, narrow: bool = False) -> None:
        self._field, self._lenient, self._narrow = field, lenient, narrow
        self.default = field.default

    def is_null(self, value: object) -> bool:
        """Whether a value is null, or stands for null."""
        is_lenient_number = self._lenient and self._field.type in ("int", "decimal", "float")
        return value is None or (is_lenient_number and isinstance(value, str) and not value)

    def first_of(self, columns: Sequence[list[Any]]) -> list[Any]:
        """Merge the columns of a field's names: each row gets its first value that is not null."""
        merged, *later = columns
        for column in later:
            merged = [other if self.is_null(value) else value for value, other in zip(merged, column, strict=True)]
        return merged

    def read(self, value: object) -> Any:  # noqa: ARG002
        """Convert a value other than None. Returns None if it stands for null. Raises RejectedError."""
        return True

    def read_all(self, values: list[Any]) -> Column:
        """Convert a column of parsed JSON, in which bytes are the text of a number."""
        converted, rest = self._read_plain(values)
        column = Column(converted, np.zeros(len(values), bool), np.zeros(len(values), bool))
        nulls = []
        for row in rest:
            value = values[row]
            if value is not None:
                try:
                    if value is MISTYPED:
                        raise RejectedError(reasons.MISTYPED_FIELD)
                    value = self.read(Number(value, "ascii") if type(value) is bytes else value)
                except RejectedError:
                    value, column.failed[row] = None, True
            if value is None and not column.failed[row]:
                value = self.default
            converted[row] = value
            if value is None:
                nulls.append(row)
        column.empty[nulls] = True
        return column

    def _read_plain(self, values: list[Any]) -> tuple[list[Any], Sequence[int]]:
        """Convert the usual values at once. Returns a column, and the other rows, with all nulls.

        The column is a new list if there are other rows.
        """
        return [True] * len(values), [row for row, value in enumerate(values) if value is None or value is MISTYPED]

    def digits(self, values: Sequence[Any]) -> Digits:
        """Make a column of values that can be added exactly."""
        return wide_ints.of_ints(values)

    def shown(self, total: int) -> Any:
        """A sum of :meth:`digits` as a result has it."""
        return total

    def _number(self, value: object, *, texts: bool) -> str | None:
        """The text of a number, or None if it stands for null. ``texts`` says whether a string may hold it."""
        if isinstance(value, Number):
            return value
        if isinstance(value, str):
            if self._lenient and not value:
                return None
            if texts and exact.is_number(value):
                return value
        elif isinstance(value, int | float | Decimal) and not isinstance(value, bool):
            # The text of a float is the shortest that reads as the same float.
            number = Decimal(str(value) if isinstance(value, float) else value)
            if not number.is_finite():
                raise RejectedError(reasons.NOT_FINITE)
            return str(number)
        raise RejectedError(reasons.MISTYPED_FIELD)


class _String(ValueType):
    arrow = pa.binary()

    def read(self, value: object) -> str:
        if isinstance(value, str) and not isinstance(value, Number) and not _SURROGATE.search(value):
            return value
        if not self._lenient:
            raise RejectedError(reasons.MISTYPED_FIELD)
        return str(value).lower() if isinstance(value, bool) else str(_integer(value))

    def _read_plain(self, values: list[Any]) -> tuple[list[Any], Sequence[int]]:
        with suppress(TypeError):
            "".join(values)  # the fastest test that all are strings
            return values, ()
        return [*values], _not_of(values, str)


class _Bool(ValueType):
    arrow = pa.bool_()

    def read(self, value: object) -> bool:
        if isinstance(value, bool):
            return value
        if self._lenient and isinstance(value, str) and value.isascii() and value.lower() in ("true", "false"):
            return value.lower() == "true"
        raise RejectedError(reasons.MISTYPED_FIELD)

    def _read_plain(self, values: list[Any]) -> tuple[list[Any], Sequence[int]]:
        return [*values], _not_of(values, bool)


class _Int(ValueType):
    arrow = pa.int64()

    def read(self, value: object) -> int | None:
        if not self._lenient:
            return self._limited(_integer(value))
        text = self._number(value, texts=True)
        if text is None:
            return None
        if not exact.is_whole(text):
            raise RejectedError(reasons.MISTYPED_FIELD)
        return self._limited(exact.unscaled(text, 0))

    def _limited(self, number: int | None) -> int:
        if number is None or (self._narrow and not -_INT64_LIMIT <= number < _INT64_LIMIT):
            raise RejectedError(reasons.INTEGER_TOO_LARGE)
        return number

    def _read_plain(self, values: list[Any]) -> tuple[list[Any], Sequence[int]]:
        with suppress(OverflowError):
            # A bool passes for 0 or 1.
            small = np.flatnonzero(wide_ints.int64(values) >> 1 == 0).tolist()
            if bool not in map(type, map(values.__getitem__, small)):
                return values, ()
        rest = _not_of(values, int)
        if self._lenient and any(values[row] is not None for row in rest):
            return _short_numbers(values, 0)
        column = [*values]
        for row in rest:
            column[row] = 0
        with suppress(OverflowError):
            wide_ints.int64(column)
            return column, rest
        return column, range(len(values))


class EpochTime(_Int):
    """A time since 1970: an int in its unit. A lenient one may have a fraction, which is kept to thousandths."""

    def read(self, value: object) -> Any:
        if not self._lenient:
            return super().read(value)
        text = self._number(value, texts=True)
        if text is None:
            return None
        whole, thousandths = self._limited(exact.unscaled(text, 0, "floor")), exact.unscaled(text, 3, "floor")
        return whole if thousandths is None or not thousandths % 1_000 else exact.Thousandths(thousandths)


class _Decimal(ValueType):
    def read(self, value: object) -> int | None:
        text = self._number(value, texts=True)
        if text is None:
            return None
        unscaled = exact.unscaled(text, self._field.scale, self._field.rounding)
        if unscaled is None:
            raise RejectedError(reasons.TOO_MANY_DECIMALS)
        return unscaled

    def _read_plain(self, values: list[Any]) -> tuple[list[Any], Sequence[int]]:
        return _short_numbers(values, self._field.scale)

    def shown(self, total: int) -> str:
        return exact.decimal_text(total, self._field.scale)


class _Base64(_Decimal):
    """A decimal of Kafka Connect. A string holds the bytes of its unscaled value."""

    def read(self, value: object) -> int | None:
        scale = self._field.scale
        if isinstance(value, Mapping):  # with its own scale
            written, value = value.get("scale"), value.get("value")
            is_scale = type(written) in (int, Number) and re.fullmatch(r"-?([0-9]{1,3}|1000)", str(written))
            if not is_scale or type(value) is not str or not value:
                raise RejectedError(reasons.MISTYPED_FIELD)
            scale = int(str(written))
        if isinstance(value, str) and not isinstance(value, Number) and value:
            try:
                unscaled = binascii.a2b_base64(value, strict_mode=True)
            except ValueError as error:
                raise RejectedError(reasons.MISTYPED_FIELD) from error
            if len(unscaled) > MAX_DECIMAL_BYTES:
                raise RejectedError(reasons.MISTYPED_FIELD)
            value = decimal_of(unscaled, scale)
        return super().read(value)

    def _read_plain(self, values: list[Any]) -> tuple[list[Any], Sequence[int]]:
        return [*values], range(len(values))


class _Float(ValueType):
    def read(self, value: object) -> float | None:
        text = self._number(value, texts=self._lenient)
        if text is None:
            return None
        if not math.isfinite(number := float(text)):
            raise RejectedError(reasons.NOT_FINITE)
        return number

    def _read_plain(self, values: list[Any]) -> tuple[list[Any], Sequence[int]]:
        types = set(map(type, values))
        doubles = _floats(_only(values, types, {int, bytes}))
        if self._lenient and str in types:
            doubles = np.where(np.isnan(doubles), _short_doubles(values, types), doubles)
        return doubles.tolist(), np.flatnonzero(~np.isfinite(doubles)).tolist()

    def digits(self, values: Sequence[Any]) -> Digits:
        return wide_ints.of_doubles(np.nan_to_num(np.array(values, np.float64)))

    def shown(self, total: int) -> float | int:
        return exact.nearest_float(total)


_TYPES: dict[str, type[ValueType]] = {
    "any": ValueType,
    "string": _String,
    "bool": _Bool,
    "int": _Int,
    "decimal": _Decimal,
    "float": _Float,
}


def type_of(field: Field, *, lenient: bool = False, narrow: bool = False) -> ValueType:
    """The type of a field."""
    return (_Base64 if field.is_base64 else _TYPES[field.type])(field, lenient=lenient, narrow=narrow)


def _integer(value: object) -> int:
    """An integer of up to 38 digits that is written without fraction and exponent. Raises RejectedError."""
    if isinstance(value, Number) and (digits := value.lstrip("-")).isdigit():
        value = int(value) if len(digits) <= exact.MAX_DIGITS else _INT_LIMIT
    if not isinstance(value, int) or isinstance(value, bool):
        raise RejectedError(reasons.MISTYPED_FIELD)
    if not -_INT_LIMIT < value < _INT_LIMIT:
        raise RejectedError(reasons.INTEGER_TOO_LARGE)
    return value


def _not_of(values: list[Any], plain: type) -> list[int]:
    """The rows whose values have another type."""
    return [row for row, value in enumerate(values) if type(value) is not plain]


def _only(values: list[Any], types: set[type], kept: set[type]) -> list[Any]:
    return values if types <= kept else [value if type(value) in kept else None for value in values]


def _floats(numbers: list[Any]) -> npt.NDArray[np.float64]:
    """The nearest doubles of ints and texts of numbers. None becomes NaN, and so may all if one is out of range."""
    try:
        return np.array(numbers, np.float64)
    except OverflowError:
        return np.full(len(numbers), np.nan)


def _short_doubles(values: list[Any], types: set[type]) -> npt.NDArray[np.float64]:
    """Ints and plain numbers of up to 15 digits as doubles, also in strings. The others become NaN."""
    doubles = _floats(_only(values, types, {int})) if int in types else np.full(len(values), np.nan)
    if written := types & {bytes, str}:
        strings = pa.array(_only(values, types, written), pa.string())
        is_short = pc.less_equal(pc.binary_length(strings), _DOUBLE_DIGITS)
        is_plain = pc.and_(is_short, pc.match_substring_regex(strings, r"^-?[0-9]+(\.[0-9]+)?$"))
        numbers = pc.if_else(is_plain, strings, None).cast(pa.float64()).to_numpy(zero_copy_only=False)
        doubles = np.where(np.isnan(numbers), doubles, numbers)
    return doubles


def _short_numbers(values: list[Any], scale: int) -> tuple[list[Any], Sequence[int]]:
    """Convert numbers that have up to 15 digits at a scale, and need no rounding, to integers at that scale.

    If an integer of 15 digits gives the same double, it is that number.
    """
    if scale > _DOUBLE_DIGITS:
        return [*values], range(len(values))
    doubles = _short_doubles(values, set(map(type, values)))
    with np.errstate(over="ignore", invalid="ignore"):
        unscaled = np.rint(doubles * 10.0**scale)
        is_exact = (np.abs(unscaled) < 10.0**_DOUBLE_DIGITS) & (unscaled / 10.0**scale == doubles)
    return np.where(is_exact, unscaled, 0).astype(np.int64).tolist(), np.flatnonzero(~is_exact).tolist()
