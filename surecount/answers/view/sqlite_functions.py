"""Exact numbers in SQLite, whose own have 64 bits. Larger ones, and decimals, are texts there.

Other programs cannot compare such texts, so each amount also has a column with the nearest number.

SQL calls these functions by the names in :func:`register`.
"""

from __future__ import annotations

import operator
import sqlite3
from decimal import Context, Decimal
from functools import reduce
from typing import Any

from surecount.answers.view.records import EXACT, Amount, add
from surecount.answers.view.tables import lite_number

Stored = int | str | None
_AT_ONCE = 1_000
_MAX_EXPONENT = 1_000_000


def register(connection: sqlite3.Connection) -> None:
    """Make the functions known to a connection."""
    # It fails beyond 64 bits, as PostgreSQL does. SQLite's own + would continue with floating-point numbers.
    connection.create_function("count_add", 2, operator.add, deterministic=True)
    connection.create_function("nearest_number", 1, nearest_number, deterministic=True)
    connection.create_function("nearest_to_text", 1, float, deterministic=True)
    connection.create_function("exact_add", 2, exact_add, deterministic=True)
    connection.create_function("exact_total", 3, exact_total, deterministic=True)
    connection.create_function("exact_order", 1, exact_order, deterministic=True)
    connection.create_aggregate("exact_sum", 1, ExactSum)  # type: ignore[arg-type]
    connection.create_function("exact_least", 2, _least, deterministic=True)
    connection.create_function("exact_greatest", 2, _greatest, deterministic=True)
    connection.create_function("exact_quotient", 2, _quotient, deterministic=True)
    connection.create_aggregate("exact_min", 1, _Min)  # type: ignore[arg-type]
    connection.create_aggregate("exact_max", 1, _Max)  # type: ignore[arg-type]
    connection.create_aggregate("exact_latest", 2, _Latest)  # type: ignore[arg-type]


def nearest_number(value: Stored) -> int | float | None:
    """Return a number that SQLite compares by its value. Beyond the largest double, it is infinite."""
    return float(value) if isinstance(value, str) else value


def exact_add(one: Stored, other: Stored) -> Stored:
    """Add two numbers, as ``+`` does in PostgreSQL for ``numeric``. NULL counts as nothing."""
    if one is None or other is None:
        return other if one is None else one
    return lite_number(add(_number(one), _number(other)))


class ExactSum:
    """``sum()`` for exact numbers."""

    def __init__(self) -> None:
        self._values: list[Any] = []

    def step(self, value: Stored) -> None:
        """Add a value."""
        if value is not None:
            self._values.append(value)
            if len(self._values) > _AT_ONCE:
                self._values = [self.finalize()]

    def finalize(self) -> Stored:
        """Return the sum."""
        if str not in map(type, self._values):
            return lite_number(sum(self._values)) if self._values else None
        return lite_number(reduce(EXACT.add, map(Decimal, self._values)))


def exact_total(short: int | None, scale: int, others: Stored) -> Stored:
    """Add a sum of numbers without their decimal points, which had ``scale`` decimals, and a sum of others."""
    if short is None:
        return others
    return exact_add(lite_number(EXACT.scaleb(Decimal(short), -scale)) if scale else short, others)


def exact_order(value: Stored) -> bytes:
    """Return bytes that are sorted like numbers. NULL counts as 0."""
    number = Decimal(value or 0)
    if not number:
        return b"1"
    digits = "".join(map(str, number.as_tuple().digits)).rstrip("0").encode()
    exponent = b"%07d" % (_MAX_EXPONENT + number.adjusted())
    if number > 0:
        return b"2" + exponent + digits
    # The larger the digits, the smaller the number. So is a longer one with the same beginning.
    return b"0" + bytes(ord("0") + ord("9") - digit for digit in exponent + digits) + b"~"


def _least(one: Stored, other: Stored) -> Stored:
    return one if other is None or (one is not None and _number(one) <= _number(other)) else other


def _greatest(one: Stored, other: Stored) -> Stored:
    return one if other is None or (one is not None and _number(one) >= _number(other)) else other


def _quotient(total: Stored, count: Stored) -> Stored:
    if total is None or not count:
        return None
    return lite_number(Context(prec=len(str(total)) + 40).divide(Decimal(total), Decimal(count)))


class _Min:
    def __init__(self) -> None:
        self._value: Stored = None

    def step(self, value: Stored) -> None:
        self._value = _least(self._value, value)

    def finalize(self) -> Stored:
        return self._value


class _Max(_Min):
    def step(self, value: Stored) -> None:
        self._value = _greatest(self._value, value)


class _Latest:
    def __init__(self) -> None:
        self._time = ""
        self._value: Stored = None

    def step(self, time: str | None, value: Stored) -> None:
        if time is not None and value is not None and time >= self._time:
            self._time, self._value = time, value if time > self._time else _greatest(self._value, value)

    def finalize(self) -> Stored:
        return self._value


def _number(value: Any) -> Amount:
    return value if type(value) is int else Decimal(value)
