"""Exact sums of integers, decimals and doubles.

- Integers: Arrow's int64 sum overflows silently. So int64 is used only if a bound proves that the sum fits. Otherwise
  the values are split into 32-bit limbs.
- Decimals are integers at their scale (:mod:`surecount.model.decimals`).
- Doubles: each addition would round, and the order of additions changes after a restore. So doubles are summed as
  integers in units of 2**-1074, of which every double is a multiple.
"""

from __future__ import annotations

from fractions import Fraction

import numpy as np
import numpy.typing as npt

INT64_MAX = (1 << 63) - 1
FLOAT_UNIT_BITS = 1074
"""Every double is a multiple of 2**-1074, the smallest subnormal."""

Int64s = npt.NDArray[np.int64]


def int64_sum_is_safe(values: Int64s, rows: int) -> bool:
    """Whether no sum of up to ``rows`` of these values can overflow int64."""
    if len(values) == 0:
        return True
    largest = max(abs(int(values.min())), abs(int(values.max())))
    return largest * rows <= INT64_MAX


def limbs(values: Int64s) -> list[Int64s]:
    """Split into 32-bit limbs, lowest first; the highest is signed. An int64 sum of 2**31 limbs cannot overflow."""
    return [values & 0xFFFFFFFF, values >> 32]


def decimal128_limbs(words: Int64s) -> list[Int64s]:
    """Return the four limbs of Arrow decimal128 values, given as ``(rows, 2)`` little-endian words."""
    low, high = words[:, 0], words[:, 1]
    # The low word is unsigned: a signed shift would repeat its top bit.
    low_top = (low.view(np.uint64) >> np.uint64(32)).view(np.int64)
    return [low & 0xFFFFFFFF, low_top, high & 0xFFFFFFFF, high >> 32]


def float_parts(values: npt.NDArray[np.float64]) -> tuple[list[Int64s], Int64s]:
    """Return finite doubles as ``(limbs, shift)``: each is its joined limbs ``<< shift``, in units of 2**-1074."""
    fraction, exponent = np.frexp(values)
    mantissa = np.ldexp(fraction, 53).astype(np.int64)
    shift = exponent.astype(np.int64) + (FLOAT_UNIT_BITS - 53)
    # The 53 bits of a subnormal end in zeros, so this shift is exact.
    negative = np.minimum(shift, 0)
    return limbs(mantissa >> -negative), shift - negative


def float_limbs(values: npt.NDArray[np.float64]) -> dict[int, Int64s]:
    """Return finite doubles as limbs by position: each is the sum of ``limb << 32 * position`` units of 2**-1074.

    A double lies in three limbs. Only positions that occur are there, at least one. An int64 sum of 2**29 limbs cannot
    overflow.
    """
    (low, high), shift = float_parts(values)
    first, bits = shift >> 5, shift & 31
    low, high = low << bits, high << bits
    parts = (low & 0xFFFFFFFF, (low >> 32) + (high & 0xFFFFFFFF), high >> 32)
    found: dict[int, Int64s] = {}
    for position in np.flatnonzero(np.bincount(first[values != 0])).tolist():
        is_there = first == position
        for step, part in enumerate(parts):
            found[position + step] = found.get(position + step, 0) + part * is_there
    return found or {0: np.zeros(len(values), np.int64)}


def float_from_units(units: int) -> float:
    """Return the double nearest to ``units`` times 2**-1074; raises OverflowError if it is out of range."""
    return units / (1 << FLOAT_UNIT_BITS)


def float_json(units: int) -> str:
    """Return a sum of doubles as a JSON number. Beyond the range of a double it is an integer."""
    try:
        return repr(float_from_units(units))
    except OverflowError:
        return str(round(Fraction(units, 1 << FLOAT_UNIT_BITS)))


def float_remainder(units: int) -> list[float]:
    """Return what :func:`float_json` leaves out, exactly, as a sum of doubles. Each is the nearest to the rest."""
    try:
        units -= _units(float_from_units(units))
    except OverflowError:
        units -= round(Fraction(units, 1 << FLOAT_UNIT_BITS)) << FLOAT_UNIT_BITS
    doubles = []
    while units:
        doubles.append(float_from_units(units))
        units -= _units(doubles[-1])
    return doubles


def _units(double: float) -> int:
    numerator, denominator = double.as_integer_ratio()
    return numerator << FLOAT_UNIT_BITS + 1 - denominator.bit_length()


def to_bytes(value: int) -> bytes:
    """Encode an integer in two's complement, little-endian, in as few bytes as possible."""
    return value.to_bytes(value.bit_length() // 8 + 1, "little", signed=True)


def from_bytes(data: bytes) -> int:
    """Decode the output of :func:`to_bytes`."""
    return int.from_bytes(data, "little", signed=True)
