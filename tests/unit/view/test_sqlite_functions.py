"""SQLite adds and sorts numbers of any size exactly."""

from __future__ import annotations

from fractions import Fraction
from typing import Any

from hypothesis import given

from tests.support.sqlite_numbers import NUMBERS, table_of


@given(NUMBERS)
def test_rows_are_sorted_by_value(numbers: list[Any]) -> None:
    found = [Fraction(x or 0) for (x,) in table_of(numbers).execute("SELECT x FROM t ORDER BY exact_order(x)")]
    assert found == sorted(Fraction(number or 0) for number in numbers)
