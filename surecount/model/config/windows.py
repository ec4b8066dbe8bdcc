"""The settings ``window``, ``zone`` and ``anchor`` of an aggregate, and the :class:`Window` that they describe."""

from __future__ import annotations

import re
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import replace
from datetime import date, datetime, timedelta
from typing import Annotated, Any

from pydantic import AfterValidator, BeforeValidator, PlainSerializer, PlainValidator, ValidationInfo, WithJsonSchema

from surecount.model.config.base import is_stored
from surecount.model.config.units import format_duration, parse_duration
from surecount.model.config.zones import check_zone, installed_rules, zone_names
from surecount.model.spec import DAY_MS, Aggregate, Window, Zone, ZoneRules

_DAYS = {"day": 1, "week": 7}
_MONTHS = {"month": 1, "quarter": 3, "year": 12}
_CALENDAR = re.compile(r"(\d{1,9})\s*(day|week|month|quarter|year)s?")
_ANCHOR = re.compile(r"\d{4}-\d\d-\d\d([T ]\d\d:\d\d(:\d\d)?)?")
_EPOCH, _FIRST_MONDAY = datetime(1970, 1, 1), datetime(1970, 1, 5)
_SHORTEST, _LONGEST = "1 s", "30 d"


def _length(value: object, info: ValidationInfo) -> int | str:
    if isinstance(value, str) and (match := _CALENDAR.fullmatch(value.strip())):
        count, unit = int(match[1]), match[2]
        # A longer window of the year 9998 would end after 9999.
        if not 1 <= count <= (365 // _DAYS[unit] if unit in _DAYS else 12 // _MONTHS[unit]):
            raise ValueError(f"{value!r} is outside the range 1 day to 1 year")
        return f"{count} {unit}{'s' * (count > 1)}"
    try:
        ms = parse_duration(value)
    except ValueError as error:
        raise ValueError(f"{error}, or days, weeks, months, quarters or a year, such as '1 month'") from None
    if not parse_duration(_SHORTEST) <= ms <= parse_duration(_LONGEST) and not is_stored(info):
        hint = "; longer windows follow the calendar, such as '1 month'" if ms > DAY_MS else ""
        raise ValueError(f"{value!r} is outside the range {_SHORTEST} to {_LONGEST}{hint}")
    return ms


def _text(length: int | str) -> str:
    return length if isinstance(length, str) else format_duration(length)


def _zone(name: str, info: ValidationInfo) -> str:
    if not is_stored(info):  # a run has its own rules, maybe of a zone that this tzdata lacks
        check_zone(name)
    return name


def _anchor(value: object) -> str:
    text = value.isoformat() if isinstance(value, date) else value  # TOML has dates without quotes
    if isinstance(text, str) and _ANCHOR.fullmatch(text):
        with suppress(ValueError):
            at = datetime.fromisoformat(text)
            return at.isoformat(timespec="seconds" if at.second else "minutes")
    raise ValueError(f"{text!r} is not a local time; write a date and a time without offset: '2026-01-15T00:00'")


_SCHEMA = {
    "type": "string",
    "pattern": r"^\d+\s*(ms|s|min|h|d|(day|week|month|quarter|year)s?)$",
    "description": f"{_SHORTEST} to {_LONGEST}, or 1 day to 1 year",
}
WindowLength = Annotated[
    Any,
    PlainValidator(_length),
    PlainSerializer(_text, return_type=str, when_used="json"),
    WithJsonSchema(_SCHEMA),
]
"""A length in ms, or units of the calendar as text."""
ZoneName = Annotated[str, AfterValidator(_zone)]
Anchor = Annotated[str, BeforeValidator(_anchor)]


def rules_of(zone: str, aggregates: Iterable[Aggregate]) -> tuple[ZoneRules, ...]:
    """The rules that the first aggregate in a zone follows. None, which stands for the installed ones, without one."""
    return next((one.window.rules for one in aggregates if one.window.zone_name == zone), ())


def window_of(
    length: int | str, zone: str | None = None, anchor: str | None = None, rules: tuple[ZoneRules, ...] = ()
) -> Window:
    """The windows of valid settings. The zone follows ``rules``, or else the installed tzdata.

    Settings that differ only in spelling give equal windows, such as ``"1 quarter"`` and ``"3 months"``.
    """
    match = _CALENDAR.fullmatch(length) if isinstance(length, str) else None
    count, unit = (int(match[1]), match[2]) if match else (0, "")
    at = datetime.fromisoformat(anchor) if anchor else _FIRST_MONDAY if unit == "week" else _EPOCH
    if unit in _MONTHS:
        months = count * _MONTHS[unit]
        in_month, month = _ms(at) - _ms(datetime(at.year, at.month, 1)), 12 * (at.year - 1970) + at.month - 1
        window = Window(min(31 * months, 366) * DAY_MS, months, in_month, month % months)
    else:
        ms = count * _DAYS[unit] * DAY_MS if match else length if isinstance(length, int) else parse_duration(length)
        window = Window(ms, anchor_ms=_ms(at) % ms)
    if zone is not None and zone != "UTC":
        window = replace(window, zone=Zone(zone, rules or ((installed_rules(zone),) if zone in zone_names() else ())))
    where = f" in {zone}" if window.zone else ""
    return replace(window, text=f"{_text(length)}{where}{f' from {anchor}' if anchor else ''}")


def memory_of(longest_window_ms: int) -> int:
    """The memory of a pipeline with this longest window, in ms: twice that, and a week."""
    return 2 * longest_window_ms + 7 * DAY_MS


def _ms(local: datetime) -> int:
    return (local - _EPOCH) // timedelta(milliseconds=1)
