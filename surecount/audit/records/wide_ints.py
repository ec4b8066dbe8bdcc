"""Columns of exact integers of any size, for sums that must neither wrap nor round.

A column is stored as digits in base 2^40: one int64 array for each place in which any integer has a digit. Small
integers have one place. Those of ``surecount.audit.records.exact`` have few, too, as most of their low digits are zero.
"""

from __future__ import annotations

import struct
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any

import numpy as np
import numpy.typing as npt

Ints = npt.NDArray[np.int64]
Mask = npt.NDArray[np.bool_]
Digits = Mapping[int, Ints]
"""The digits of a column, by place. Once carried, they are from -2^39 to 2^39 - 1, and an integer is zero if and only
if all of its digits are. Up to 2^23 carried digits can be added."""

BITS = 40
_HALF = 1 << (BITS - 1)
_MASK = (1 << BITS) - 1


def int64(values: Sequence[Any], null: int | None = None) -> Ints:
    """Convert Python ints, with ``null`` in the place of None. Raises OverflowError for any other value."""
    column = np.empty(len(values), np.int64)
    try:
        # Twice as fast as numpy.
        struct.Struct(f"{len(values)}q").pack_into(column.data, 0, *values)
    except struct.error as error:
        if null is None:
            raise OverflowError(str(error)) from error
        return int64([null if value is None else value for value in values])
    return column


def of_int64(values: Ints) -> Digits:
    """Make a column of int64 values."""
    digits = {0: values}
    if not len(values) or (values.max() < _HALF and values.min() >= -_HALF):
        return digits
    return carried(digits)


def of_doubles(values: npt.NDArray[np.float64]) -> Digits:
    """Make a column of finite doubles, in units of 2^-1074."""
    bits = np.abs(values).view(np.int64)
    exponents = bits >> 52
    mantissas = (bits & ((1 << 52) - 1) | (exponents > 0).astype(np.int64) << 52) * np.where(values < 0, -1, 1)
    places, shifts = np.divmod(np.maximum(exponents - 1, 0), BITS)
    high = mantissas >> (BITS - shifts)
    low = (mantissas - (high << (BITS - shifts))) << shifts
    digits: dict[int, Ints] = {}
    for place in np.unique(places[mantissas != 0]).tolist():
        for at, part in ((place, low), (place + 1, high)):
            digits[at] = np.add(np.where(places == place, part, 0), digits.get(at, 0))
    return carried(digits)


def of_ints(values: Sequence[Any]) -> Digits:
    """Make a column of Python ints. None counts as 0."""
    with suppress(OverflowError):
        return of_int64(int64(values, null=0))
    digits: dict[int, Ints] = {}
    for row, value in enumerate(value or 0 for value in values):
        place = ((value & -value).bit_length() - 1) // BITS if value else 0
        value >>= place * BITS
        while value:
            digit = ((value + _HALF) & _MASK) - _HALF
            if place not in digits:
                digits[place] = np.zeros(len(values), np.int64)
            digits[place][row] = digit
            value = (value - digit) >> BITS
            place += 1
    return digits


def carried(digits: Digits) -> Digits:
    """Carry from place to place, after digits were added."""
    found = dict(digits)
    place = min(found, default=0)
    while place <= max(found, default=-1):
        if place in found:
            values = found[place]
            # Adding _HALF first could overflow. The subtraction may wrap, and its result is right.
            carry = (values >> BITS) + ((values >> (BITS - 1)) & 1)
            if carry.any():
                found[place] = values - (carry << BITS)
                found[place + 1] = found[place + 1] + carry if place + 1 in found else carry
        place += 1
    return found


def to_ints(digits: Digits, rows: int) -> list[int]:
    """Return a column of ``rows`` integers as Python ints."""
    found = [0] * rows
    for place, values in digits.items():
        for row in np.flatnonzero(values).tolist():
            found[row] += int(values[row]) << (place * BITS)
    return found
