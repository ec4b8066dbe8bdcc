"""Convert between RFC 3339 texts and milliseconds since 1970."""

from __future__ import annotations

import re
from functools import lru_cache

from surecount.engine.spec import FOREVER as FOREVER
from surecount.engine.spec import NEVER as NEVER

DAY_MS = 86_400_000

_TIME = re.compile(
    r"([0-9]{4}-[0-9]{2}-[0-9]{2})[Tt]([0-9]{2}):([0-9]{2}):([0-9]{2})(?:\.([0-9]+))?"
    r"(?:[Zz]|([+-])([0-9]{2}):([0-9]{2}))"
)
_MONTH_DAYS = (31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31)


def parse_rfc3339(text: str) -> int | None:
    """Convert an RFC 3339 time to whole milliseconds since 1970, rounded down. Returns None if the text is not a time.

    Offsets up to 23:59 are accepted, leap seconds are not.
    """
    match = _TIME.fullmatch(text)
    if match is None:
        return None
    date, hour, minute, second, fraction, sign, offset_hour, offset_minute = match.groups()
    days = _days(date)
    hours, minutes, seconds = int(hour), int(minute), int(second)
    if days is None or hours > 23 or minutes > 59 or seconds > 59:
        return None
    ms = days * DAY_MS + hours * 3_600_000 + minutes * 60_000 + seconds * 1_000
    if fraction:
        ms += int(fraction[:3].ljust(3, "0"))
    if sign:
        ahead_hours, ahead_minutes = int(offset_hour), int(offset_minute)
        if ahead_hours > 23 or ahead_minutes > 59:
            return None
        ahead = ahead_hours * 3_600_000 + ahead_minutes * 60_000
        ms += ahead if sign == "-" else -ahead
    return ms


def format_rfc3339(ms: int) -> str:
    """Format ``ms`` (since 1970) as a UTC time. Milliseconds are left out if they are 0."""
    days, rest = divmod(ms, DAY_MS)
    seconds, millis = divmod(rest, 1_000)
    fraction = f".{millis:03}" if millis else ""
    return f"{_date(days)}T{seconds // 3600:02}:{seconds // 60 % 60:02}:{seconds % 60:02}{fraction}Z"


def days_until(year: int, month: int, day: int) -> int | None:
    """Days from 1970 to a date; negative for an earlier one. None if there is no such day."""
    if not 1 <= month <= 12 or not 1 <= day <= _MONTH_DAYS[month - 1] + (month == 2 and _is_leap(year)):
        return None
    months = sum(_MONTH_DAYS[: month - 1]) + (month > 2 and _is_leap(year))
    return days_before(year) + months + day - 1


@lru_cache(maxsize=4096)
def _days(date: str) -> int | None:
    return days_until(int(date[:4]), int(date[5:7]), int(date[8:]))


@lru_cache(maxsize=4096)
def _date(days: int) -> str:
    year = 1970 + min(days // 366, days // 365)
    while days_before(year + 1) <= days:
        year += 1
    rest = days - days_before(year)
    month = 0
    while rest >= (length := _MONTH_DAYS[month] + (month == 1 and _is_leap(year))):
        rest -= length
        month += 1
    return f"{year:04}-{month + 1:02}-{rest + 1:02}"


def _is_leap(year: int) -> bool:
    return year % 4 == 0 and (year % 100 != 0 or year % 400 == 0)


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
