"""Exact numbers, times and texts, as outputs have them and as the view stores them."""

from __future__ import annotations

import math
import re
from collections.abc import Sequence
from contextlib import suppress
from datetime import datetime
from decimal import Context, Decimal, Inexact
from functools import lru_cache, reduce
from typing import Any

from surecount.engine.fields.times import from_rfc3339, to_rfc3339
from surecount.model.spec import Field

EXACT = Context(prec=6_000, Emax=999_999, Emin=-999_999, traps=[Inexact])
"""Adds any two sums exactly: those of floats have up to 5,000 digits, from 1e-324 up to integers of 4,300 digits."""

Amount = int | Decimal

_USUAL_TIME = re.compile(r"\d{4}-\d\d-\d\dT(?:[01]\d|2[0-3]):\d\d:\d\d(\.\d{3})?Z", re.ASCII)
_ESCAPED = re.compile("\x01([\x01\x02])")


class UnreadableError(Exception):
    """A record is not a result or a correction of docs/contracts/records.md. The message says why."""


class Double(Decimal):
    """A number of a float field. A sum has all digits of its doubles, so it is rounded only when it is written.

    An output without a remainder may be exact, or of a release that wrote none. ``rounding`` is how far such outputs
    may have taken a sum from that of its records.
    """

    __slots__ = ("rounding",)
    rounding: float


def double(value: Amount | float | str, rounding: float = 0.0) -> Double:
    """Make a Double."""
    made = Double(value)
    made.rounding = rounding
    return made


def rounding_of(value: object) -> float | None:
    """The ``rounding`` of a Double. None for other values."""
    return getattr(value, "rounding", None)


def add(one: Amount, other: Amount) -> Amount:
    """Add two sums exactly. A decimal keeps its scale."""
    if type(one) is int and type(other) is int:
        return one + other
    if type(one) is Double or type(other) is Double:
        mine, theirs = getattr(one, "rounding", 0.0), getattr(other, "rounding", 0.0)
        rounding = math.nextafter(mine + theirs, math.inf) if mine and theirs else mine + theirs  # never too small
        return double(EXACT.add(one, other), rounding)
    return EXACT.add(one, other)


def add_all(values: Sequence[Any]) -> Amount:
    """Add one or more sums exactly."""
    kinds = {*map(type, values)}
    if kinds == {int}:
        return sum(values)
    return reduce(EXACT.add if kinds == {Decimal} else add, values)  # type: ignore[no-any-return]


def minus(one: Amount, other: Amount) -> Amount:
    """Subtract two sums exactly."""
    if type(other) is Double:
        return add(one, double(other.copy_negate(), other.rounding))
    return add(one, other.copy_negate() if isinstance(other, Decimal) else -other)


def amount(value: object) -> Decimal:
    """Read a number that is no integer. A double is read as its shortest text, which keeps the order of doubles."""
    if type(value) is float:
        number, digits = double(repr(value)), 0
    elif type(value) is str:
        number, digits = Decimal(value), len(value)  # type: ignore[assignment]
    elif type(value) is Decimal:
        number, digits = value, len(value.as_tuple().digits)  # type: ignore[assignment]
    else:
        raise UnreadableError("a measure is not a number")
    if not number.is_finite() or abs(number.adjusted()) > 4_300 or digits > 4_300:
        raise UnreadableError("a measure is out of range")
    return number


def summand(value: Any, remainder: Any = None) -> Amount:
    """Read a sum of an output, with the list of doubles that rounding has left out of it."""
    if remainder is None:
        if type(value) is not float:
            return value if type(value) is int else amount(value)
        total, rounding = Decimal(value), math.ulp(value) / 2
    elif type(value) in (float, int) and type(remainder) is list and {*map(type, remainder)} == {float}:
        total, rounding = reduce(EXACT.add, map(Decimal, remainder), Decimal(value)), 0.0
    else:
        raise UnreadableError("a remainder is not a list of doubles, or is not that of a float")
    if not total.is_finite():
        raise UnreadableError("a measure is out of range")
    return double(total, rounding)


def remainder_of(total: Amount) -> list[float]:
    """What :func:`spelled` leaves out of a sum: each item is the double nearest to what is still left.

    Empty also for a sum that no doubles add up to. Views of earlier releases have such sums, which are rounded already.
    """
    remainder: list[float] = []
    rest = EXACT.subtract(total, Decimal(spelled(total))) if type(total) is Double else Decimal()
    while item := float(rest):
        remainder.append(item)
        rest = EXACT.subtract(rest, Decimal(item))
    return [] if rest else remainder


def spelled(value: Any) -> Any:
    """Write a value as results do: a decimal as a text, a Double as the nearest double or else the nearest integer."""
    if type(value) is Double:
        return nearest + 0.0 if math.isfinite(nearest := float(value)) else round(value)
    return format(value if value else value.copy_abs(), "f") if type(value) is Decimal else value


def typed(value: Amount, field: Field) -> Amount:
    """Give a number from a database the type of its field."""
    return double(value) if field.type == "float" else summand(number(value, field))


def of_record(field: Field, value: Any) -> Any:
    """Convert a value of a record, in which a decimal is unscaled."""
    if field.type == "decimal":
        return Decimal(f"{value}e-{field.scale}")
    return amount(value + 0.0) if field.type == "float" else value


def sum_of_records(field: Field, values: Sequence[Any]) -> Any:
    """Add values of records exactly."""
    if field.type == "float":
        return double(reduce(EXACT.add, map(Decimal, values), Decimal()))
    return of_record(field, sum(values))


def number(value: Any, field: Field) -> int | float | str | None:
    """Write a number of a field: a decimal as a text with its scale, a float as the nearest double.

    If the type is unknown, a number with decimals is a text with all of them.
    """
    if value is not None and field.type == "any":
        return text if "." in (text := f"{Decimal(value):f}") else int(value)
    if value is None or field.type == "int":
        return None if value is None else int(value)
    if field.type == "decimal":
        return f"{Decimal(value):.{field.scale}f}"
    nearest = float(value)
    return nearest if math.isfinite(nearest) else round(Decimal(value))


def ordered_text(text: str) -> str:
    """Escape NUL, which PostgreSQL lacks, so that texts keep their order. Raises UnicodeError for a lone surrogate."""
    text.encode()
    return text.replace("\x01", "\x01\x02").replace("\0", "\x01\x01")


def shown_text(stored: str) -> str:
    """Undo :func:`ordered_text`."""
    return _ESCAPED.sub(lambda escape: chr(ord(escape[1]) - 1), stored)


@lru_cache(maxsize=4096)
def moment(text: str) -> str:
    """Write an RFC 3339 time with milliseconds in UTC, so that texts are ordered like times."""
    if (usual := _USUAL_TIME.fullmatch(text)) is not None:  # as jobs write it, and a row may have a window of its own
        with suppress(ValueError):
            datetime.fromisoformat(text)
            return text if usual[1] else f"{text[:-1]}.000Z"
    return format_ms(from_rfc3339(text))


def format_ms(ms: int) -> str:
    """Write a time in ms since 1970 as :func:`moment` does."""
    return to_rfc3339(ms, always_ms=True)


def ms_of(time: str) -> int:
    """Read a time in :func:`moment`'s format as ms since 1970."""
    return round(datetime.fromisoformat(time).timestamp() * 1000)
