"""Convert between RFC 3339 texts and milliseconds since 1970."""

from __future__ import annotations

import re
from datetime import date, timedelta
from functools import lru_cache

from surecount.model.spec import FOREVER, NEVER

DAY_MS = 86_400_000

_TIME = re.compile(
    r"([0-9]{4}-[0-9]{2}-[0-9]{2})[Tt]([0-9]{2}):([0-9]{2}):([0-9]{2})(?:\.([0-9]+))?"
    r"([Zz]|[+-][0-9]{2}:[0-9]{2})"
)
_EPOCH = date(1970, 1, 1)
_CYCLE_YEARS, _CYCLE_DAYS = 400, 146_097
"""Dates repeat after so long. ``date`` has only the years from 1 to 9999."""


def parse_rfc3339(text: str) -> int | None:
    """Convert an RFC 3339 time to whole milliseconds since 1970, rounded down. Returns None if the text is not a time.

    Offsets up to 23:59 are accepted, leap seconds are not.
    """
    match = _TIME.fullmatch(text)
    if match is None:
        return None
    day, hour, minute, second, fraction, offset = match.groups()
    days, ahead_s = _days(day), offset_s(offset)
    hours, minutes, seconds = int(hour), int(minute), int(second)
    if days is None or ahead_s is None or hours > 23 or minutes > 59 or seconds > 59:
        return None
    ms = days * DAY_MS + hours * 3_600_000 + minutes * 60_000 + seconds * 1_000
    if fraction:
        ms += int(fraction[:3].ljust(3, "0"))
    return ms - ahead_s * 1_000


@lru_cache(maxsize=4096)
def offset_s(text: str) -> int | None:
    """How far an offset is ahead of UTC. None if it is over 23:59."""
    if text[0] not in "+-":
        return 0
    hours, minutes = int(text[1:3]), int(text[3:].lstrip(":") or 0)
    return None if hours > 23 or minutes > 59 else int(f"{text[0]}1") * (hours * 3_600 + minutes * 60)


def format_rfc3339(ms: int) -> str:
    """Format ``ms`` (since 1970) as a UTC time. Milliseconds are left out if they are 0."""
    days, rest = divmod(ms, DAY_MS)
    seconds, millis = divmod(rest, 1_000)
    fraction = f".{millis:03}" if millis else ""
    return f"{_date(days)}T{seconds // 3600:02}:{seconds // 60 % 60:02}:{seconds % 60:02}{fraction}Z"


def days_until(year: int, month: int, day: int) -> int | None:
    """Days from 1970 to a date; negative for an earlier one. None if there is no such day."""
    cycles, years = divmod(year - _EPOCH.year, _CYCLE_YEARS)
    try:
        return (date(_EPOCH.year + years, month, day) - _EPOCH).days + cycles * _CYCLE_DAYS
    except (ValueError, OverflowError):
        return None


@lru_cache(maxsize=4096)
def _days(text: str) -> int | None:
    return days_until(int(text[:4]), int(text[5:7]), int(text[8:]))


@lru_cache(maxsize=4096)
def _date(days: int) -> str:
    cycles, rest = divmod(days, _CYCLE_DAYS)
    day = _EPOCH + timedelta(days=int(rest))
    return f"{day.year + cycles * _CYCLE_YEARS:04}-{day:%m-%d}"


def days_before(year: int) -> int:
    """Days from 1970 to the first day of ``year``; negative for earlier years."""
    past = year - 1
    return year * 365 + past // 4 - past // 100 + past // 400 - 719_527


@lru_cache(maxsize=4096)
def stored_time(ms: int) -> str:
    """A time in UTC with milliseconds, as a view has it, so that texts are ordered like times."""
    if ms in (NEVER, FOREVER):
        return "" if ms == NEVER else "~"
    text = format_rfc3339(ms)
    return text if "." in text else text.replace("Z", ".000Z")
