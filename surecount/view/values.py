"""Exact numbers, times and texts, as the view reads and stores them. Pure."""

from __future__ import annotations

import re
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from decimal import Context, Decimal, Inexact
from functools import lru_cache
from typing import Any

from surecount.engine.spec import Field
from surecount.engine.times import from_rfc3339

EXACT = Context(prec=6_000, Emax=999_999, Emin=-999_999, traps=[Inexact])
"""Adds any two sums exactly: those of floats have up to 5,000 digits, from 1e-324 up to integers of 4,300 digits."""

Amount = int | Decimal

_USUAL_TIME = re.compile(r"\d{4}-\d\d-\d\dT(?:[01]\d|2[0-3]):\d\d:\d\d(\.\d{3})?Z", re.ASCII)
_ESCAPED = re.compile("\x01([\x01\x02])")


class UnreadableError(Exception):
    """A record is not a result or a correction of docs/records.md. The message says why."""


def add(one: Amount, other: Amount) -> Amount:
    """Add two sums exactly. A decimal keeps its scale."""
    if type(one) is int and type(other) is int:
        return one + other
    return EXACT.add(one, other)


def amount(value: object) -> Decimal:
    """Read a number that is no integer."""
    if type(value) is str:
        number, digits = Decimal(value), len(value)
    elif type(value) is Decimal:
        number, digits = value, len(value.as_tuple().digits)
    else:
        raise UnreadableError("a measure is not a number")
    if not number.is_finite() or abs(number.adjusted()) > 4_300 or digits > 4_300:
        raise UnreadableError("a measure is out of range")
    return number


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
    return nearest if abs(nearest) != float("inf") else int(value)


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
    at = datetime(1970, 1, 1, tzinfo=UTC) + timedelta(milliseconds=ms)
    return at.isoformat(timespec="milliseconds").replace("+00:00", "Z")


def ms_of(time: str) -> int:
    """Read a time in :func:`moment`'s format as ms since 1970."""
    return round(datetime.fromisoformat(time).timestamp() * 1000)
