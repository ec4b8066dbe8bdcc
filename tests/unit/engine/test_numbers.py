"""Exact sums of integers, decimals and floats, which neither wrap nor round."""

from __future__ import annotations

from fractions import Fraction

import numpy as np
from hypothesis import example, given
from hypothesis import strategies as st

from surecount.engine.fields import numbers

INT64 = st.integers(-(1 << 63), (1 << 63) - 1)
FINITE = st.floats(allow_nan=False, allow_infinity=False)


def joined(limbs: list[int]) -> int:
    return sum(value << (32 * position) for position, value in enumerate(limbs))


@given(st.lists(INT64, min_size=1, max_size=50))
@example([(1 << 63) - 1] * 3)
@example([-(1 << 63)] * 3)
def test_limbs_sum_to_the_sum_of_any_int64(values: list[int]) -> None:
    parts = numbers.limbs(np.array(values, np.int64))
    assert joined([int(p.sum()) for p in parts]) == sum(values)


@given(st.lists(st.integers(-(10**38) + 1, 10**38 - 1), min_size=1, max_size=20))
def test_decimal128_limbs_sum_to_the_sum_of_38_digits(values: list[int]) -> None:
    data = b"".join(value.to_bytes(16, "little", signed=True) for value in values)
    parts = numbers.decimal128_limbs(np.frombuffer(data, np.int64).reshape(-1, 2))
    assert joined([int(p.sum()) for p in parts]) == sum(values)


@given(st.lists(INT64, max_size=20), st.integers(1, 100))
def test_a_sum_that_is_reported_as_safe_fits_into_64_bits(values: list[int], rows: int) -> None:
    array = np.array(values, np.int64)
    if numbers.int64_sum_is_safe(array, rows) and values:
        assert max(abs(v) for v in values) * rows < 1 << 63


@given(st.lists(FINITE, max_size=30))
@example([8.988465674311579e307, 8.98846567431158e307, -1.0])
@example([5e-324, -5e-324, 1.7976931348623157e308, 2.2250738585072014e-308, -0.0])
def test_float_units_are_exact_and_order_independent(values: list[float]) -> None:
    def units(doubles: list[float]) -> int:
        return sum(int(limb.sum()) << 32 * at for at, limb in numbers.float_limbs(np.array(doubles)).items())

    total = units(values)
    assert Fraction(total, 1 << numbers.FLOAT_UNIT_BITS) == sum(map(Fraction, values))
    assert total == units(values[::-1])
    try:
        # Not math.fsum, which overflows on its way to sums that fit.
        nearest = float(sum(map(Fraction, values)))
    except OverflowError:
        assert int(numbers.float_json(total)) == round(sum(map(Fraction, values)))
    else:
        assert numbers.float_from_units(total) == nearest


@given(st.integers())
def test_bytes_round_trip(value: int) -> None:
    assert numbers.from_bytes(numbers.to_bytes(value)) == value
