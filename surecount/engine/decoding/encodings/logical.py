"""The values that timestamps, dates, decimals and bytes stand for in a document."""

from __future__ import annotations

from base64 import b64encode
from collections.abc import Mapping
from datetime import datetime, timedelta
from decimal import Decimal
from typing import Any, Literal

from surecount.engine.fields.time_texts import from_local
from surecount.engine.fields.tokens import Parts
from surecount.model.spec import EventTime, Place, TimeUnit

Style = Literal["utc", "local", "date"]
"""How a time is written as text."""

NS = {"d": 86_400 * 10**9, "s": 10**9, "ms": 10**6, "us": 10**3, "ns": 1}
"""The length of each unit in nanoseconds."""
MAX_DECIMAL_BYTES = 64
MAX_SCALE = 1_000

_EPOCH = datetime(1970, 1, 1)


class _TimeText(str):
    ns: int
    style: Style


class _TimeNumber(int):
    ns: int
    style: Style


def time(ns: int, style: Style) -> str | int:
    """Return the text of a time, or beyond the years 1 to 9999 its ms. :func:`convert_times` recognises both."""
    seconds, fraction = divmod(ns, NS["s"])
    value: _TimeText | _TimeNumber
    try:
        text = (_EPOCH + timedelta(seconds=seconds)).isoformat()
    except OverflowError:
        value = _TimeNumber(ns // NS["ms"])
    else:
        decimals = f".{fraction:09}".removesuffix("000").removesuffix("000") if fraction else ""
        value = _TimeText(text[:10] if style == "date" else text + decimals + "Z" * (style == "utc"))
    value.ns, value.style = ns, style
    return value


def convert_times(document: dict[str, Any], units: Mapping[Parts, TimeUnit], event_time: EventTime) -> None:
    """Replace the times at these paths with integers in these units. See :func:`dates_at` for the event time."""
    for parts, unit in units.items():
        parent: Any = None
        value: Any = document
        for part in parts:
            parent = value
            if isinstance(part, int):
                value = parent[part] if isinstance(parent, list) and part < len(parent) else None
            else:
                value = parent.get(part) if isinstance(parent, dict) else None
        if not isinstance(value, _TimeText | _TimeNumber):
            continue
        dates = dates_at(parts, event_time) if value.style == "date" else None
        if dates is None:
            parent[parts[-1]] = value.ns // NS[unit]
        elif dates.zone is not None:
            parent[parts[-1]] = from_local(value.ns // NS["ms"], dates) * NS["ms"] // NS[unit]


def dates_at(parts: Parts, event_time: EventTime) -> EventTime | None:
    """Return the setting by which a date at a path becomes a number; None for its midnight in UTC.

    If that setting has no zone, the date stays a text.
    """
    if event_time.date_zone is None or event_time.field is None or event_time.is_text:
        return None
    return event_time.of_dates if Place("value", tuple(parts)) in event_time.field.places else None


def decimal(unscaled: bytes, scale: int) -> int | Decimal:
    """Return the number whose digits are a big-endian two's complement."""
    number = int.from_bytes(unscaled, "big", signed=True)
    return Decimal(f"{number}E{-scale}") if scale else number


def binary(content: bytes) -> str:
    """Return the text of bytes."""
    return b64encode(content).decode()
