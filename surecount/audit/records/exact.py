"""Exact sums: every sum of the audit is a Python int.

- An int is itself.
- A decimal is its unscaled value: 12.34 at scale 2 is 1234.
- A float is a multiple of 2^-1074, the smallest positive double. Every double is a whole multiple of it.
"""

from __future__ import annotations

import math
import re
from typing import Literal

MAX_DIGITS = 38
_FLOAT_BITS = 1074
_ONE = 1 << _FLOAT_BITS
# Every JSON number, and texts such as "+1", ".5" and "007".
_NUMBER = re.compile(r"([+-]?)(?=\.?[0-9])([0-9]*)(?:\.([0-9]*))?(?:[eE]([+-]?)([0-9]+))?")
# A longer exponent is out of every range, so it is cut off.
_EXPONENT_DIGITS = 12


class Thousandths(int):
    """A number with a fraction, as a whole number of thousandths."""

    __slots__ = ()


class Units(int):
    """A float sum that is known exactly, in units of 2^-1074."""

    __slots__ = ()


def is_number(text: str) -> bool:
    """Whether a text is an optional sign, digits with an optional point, and an optional exponent."""
    return _NUMBER.fullmatch(text) is not None


def is_whole(text: str) -> bool:
    """Whether a number has no fraction. Raises ValueError if the text is not a number."""
    return _split(text)[2] >= 0


def unscaled(text: str, scale: int, rounding: Literal["half-even", "half-up", "floor"] | None = None) -> int | None:
    """Convert a number's text to its unscaled value at ``scale`` decimals.

    Returns None if the number has more than 38 digits at that scale, or more decimals and there is no ``rounding``.
    Trailing zeros do not count. Raises ValueError if the text is not a number.
    """
    sign, digits, exponent = _split(text)
    shift = exponent + scale
    whole_digits = len(digits) + shift
    if not digits:
        return 0
    if whole_digits > MAX_DIGITS or (shift < 0 and rounding is None):
        return None
    if shift >= 0:
        return int(sign + digits + "0" * shift)
    # The digits that are cut off do not end in 0, so they compare with a half as texts do.
    size, rest = (int("0" + digits[:whole_digits]), digits[whole_digits:]) if whole_digits >= 0 else (0, "0")
    if rounding == "floor":
        size += sign == "-"
    else:
        size += rest > "5" or (rest == "5" and (rounding == "half-up" or size % 2 == 1))
    return None if size >= 10**MAX_DIGITS else -size if sign == "-" else size


def _split(text: str) -> tuple[str, str, int]:
    """The sign of a number, its digits without zeros at either end, and the power of ten of the last one."""
    match = _NUMBER.fullmatch(text)
    if match is None:
        raise ValueError(f"{text!r} is not a number")
    sign, whole, decimals, exponent_sign, exponent = match.groups(default="")
    digits = (whole + decimals).lstrip("0")
    significant = digits.rstrip("0")
    if not significant:
        return "", "", 0
    power = int(exponent_sign + (exponent.lstrip("0")[: _EXPONENT_DIGITS + 1] or "0"))
    return sign, significant, power - len(decimals) + len(digits) - len(significant)


def decimal_text(value: int, scale: int) -> str:
    """Format an unscaled value with exactly ``scale`` decimals."""
    sign, digits = "-" if value < 0 else "", str(abs(value)).rjust(scale + 1, "0")
    return f"{sign}{digits[:-scale]}.{digits[-scale:]}" if scale else sign + digits


def float_units(value: float) -> int:
    """Convert a finite double, or an int, to units of 2^-1074."""
    if type(value) is Units:
        return value
    numerator, denominator = value.as_integer_ratio()
    return numerator << (_FLOAT_BITS + 1 - denominator.bit_length())


def nearest_float(units: int) -> float | int:
    """Convert units of 2^-1074 to the nearest double, or to the nearest int beyond the range of a double."""
    try:
        return units / _ONE
    except OverflowError:
        return (units + (_ONE >> 1)) >> _FLOAT_BITS


def rounding(value: float | int) -> int:
    """Twice the largest rounding error of ``value``, in units of 2^-1074.

    For a double that is the distance to its neighbour.
    """
    return float_units(math.ulp(value)) if isinstance(value, float) else 0 if type(value) is Units else 2 * _ONE


def with_remainder(value: float | int, remainder: object) -> Units | None:
    """Add what rounding has left out of a sum. None unless each double is the nearest to what is still left."""
    if type(remainder) is not list or {*map(type, remainder)} != {float} or not all(remainder):
        return None
    total = rest = float_units(value) + sum(map(float_units, remainder))
    for part in (value, *remainder):
        if not is_rounding_error(rest := rest - float_units(part), [part]):
            return None
    return Units(total)


def is_rounding_error(residual: int, parts: list[float | int]) -> bool:
    """Whether rounding alone can explain ``residual``: the exact sum less the sum of ``parts``, in units of 2^-1074.

    A single part must be the double nearest to the exact sum. Each of several parts may be off by half the distance to
    its neighbouring doubles. An int beyond the range of a double may be truncated or rounded.
    """
    if len(parts) == 1 and isinstance(parts[0], float):
        return nearest_float(residual + float_units(parts[0])) == parts[0]
    return 2 * abs(residual) <= sum(map(rounding, parts))
