"""Read one event time that is a text: RFC 3339, its relatives in ISO 8601, or a format (docs/contracts/fields.md).

This is the reference. :mod:`surecount.engine.fields.time_columns` reads whole columns.
"""

from __future__ import annotations

import re
from calendar import isleap
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import date, datetime, timedelta
from functools import cache
from io import BytesIO
from zoneinfo import ZoneInfo

from surecount.engine.fields import reasons, times
from surecount.engine.fields.reasons import RejectedError
from surecount.model.spec import MAX_EVENT_TIME_MS, EventTime, ZoneRules

DAY_S = 86_400
_EPOCH = datetime(1970, 1, 1)
_MONTHS = "january february march april may june july august september october november december"
_WEEKDAYS = "monday tuesday wednesday thursday friday saturday sunday"
WORDS = {
    "B": tuple(_MONTHS.split()),
    "b": tuple(name[:3] for name in _MONTHS.split()),
    "A": tuple(_WEEKDAYS.split()),
    "a": tuple(name[:3] for name in _WEEKDAYS.split()),
    "p": ("am", "pm"),
}
"""The words of each code, in lower case."""
NAME_LETTERS = (2, 5)
"""The least and the most letters of a zone's abbreviation."""
_DIGITS = {"Y": (4, 4), "y": (2, 2), "j": (1, 3), "f": (1, 9), **dict.fromkeys("mdHIMS", (1, 2))}

_OFFSET = r"[+-]\d\d(?::?\d\d)?"
ZONE_NAME = r"^(?:(.*(?:Z|[+-]\d\d:?\d\d))(?:\[[\w/+-]+\]| \([^()]+\))|(.* [+-]\d{4}) [A-Z0-9+-]+(?: m=[0-9.+-]+)?)$"
"""A time with the name of its zone, of Java, JavaScript or Go. One of the groups has the time."""
_ISO8601 = re.compile(
    r"(?P<Y>\d{4})-(?P<m>\d\d)-(?P<d>\d\d)"
    rf"(?:[Tt ](?P<H>\d\d):(?P<M>\d\d)(?::(?P<S>\d\d)(?:[.,](?P<f>\d+))?)?(?: ?(?P<z>[Zz]|UTC|{_OFFSET}))?)?",
    re.ASCII,
)


@dataclass(frozen=True)
class Step:
    """A part of a format: a ``code`` without its %, or else ``text`` that stands for itself.

    ``digits`` are the least and most digits of a number.
    """

    code: str = ""
    text: str = ""
    digits: tuple[int, int] | None = None


@cache
def steps_of(text_format: str) -> tuple[Step, ...]:
    """Split a valid format. A run of blanks becomes one step with a single blank."""
    parts = re.findall(r"%\.f|%.| +|.", text_format, re.DOTALL)
    codes = ["", *(part[1:] if part[0] == "%" and part != "%%" else "" for part in parts), ""]
    steps = []
    for part, before, code, after in zip(parts, codes, codes[1:], codes[2:], strict=False):
        digits = _DIGITS.get(code)
        if digits and code != "f" and (before in _DIGITS or after in _DIGITS):
            digits = (digits[1], digits[1])
        steps.append(Step(code, digits=digits) if code else Step(text=part[0]))
    return tuple(steps)


@cache
def _pattern(text_format: str) -> re.Pattern[str]:
    steps = steps_of(text_format)
    return re.compile("".join(_step_pattern(step, has_name=Step("Z") in steps) for step in steps), re.ASCII)


def _step_pattern(step: Step, *, has_name: bool) -> str:
    if not step.code:
        return " ++" if step.text == " " else re.escape(step.text)
    if step.code == ".f":
        return r"(?:\.(?P<f>\d{1,9}))?"
    if step.digits:
        pattern = rf"\d{{{step.digits[0]},{step.digits[1]}}}"
    elif step.code in WORDS:
        pattern = f"(?i:{'|'.join(WORDS[step.code])})"
    elif step.code == "Z":
        # A name keeps all its letters: the Z of MEZ is no offset.
        pattern = f"(?i:utc|gmt)|[A-Za-z]{{{NAME_LETTERS[0]},{NAME_LETTERS[1]}}}+"
    elif has_name:  # as in GMT+2
        pattern = r"[Zz]|[+-]\d{1,2}+(?::?\d\d)?"
    else:
        pattern = f"[Zz]|{_OFFSET}"
    return f"(?P<{step.code}>{pattern})"


def to_ms(text: str, time: EventTime) -> int:
    """Convert a text to ms since 1970, rounded down; raises RejectedError if it is not such a time."""
    if time.zone_name and (named := re.fullmatch(ZONE_NAME, text, re.ASCII)):
        text = named[1] or named[2]
    if time.format is None and time.unit == "rfc3339":
        try:
            return times.from_rfc3339(text)
        except RejectedError as error:
            setting = setting_for(text)
            raise RejectedError(error.reason, error.detail + (f"; {setting} accepts it" if setting else "")) from None
    match = (_ISO8601 if time.format is None else _pattern(time.format)).fullmatch(text)
    if match is None:
        kind = "an ISO 8601 time; a format reads other texts" if time.format is None else f"a time as {time.format!r}"
        raise RejectedError(reasons.EVENT_TIME_OUT_OF_RANGE, f"{text[:60]!r} is not {kind}")
    try:
        return _ms({code: part for code, part in match.groupdict().items() if part is not None}, time)
    except ValueError as error:
        raise RejectedError(reasons.EVENT_TIME_OUT_OF_RANGE, f"{text[:60]!r}: {error}") from error


def setting_for(text: str) -> str | None:
    """Return the settings of the event time that read a text, if it is an ISO 8601 time."""
    for zone, setting in ((None, 'unit = "iso8601"'), ("UTC", 'unit = "iso8601" with a zone')):
        try:
            to_ms(text, EventTime("", "iso8601", zone))
        except RejectedError:
            continue
        return setting
    return None


def _ms(parts: Mapping[str, str], time: EventTime) -> int:
    """Return the time of the parts of a text, by code; raises ValueError."""
    numbers = {code: int(parts[code]) for code in _DIGITS if code in parts and code != "f"}
    numbers |= {code: WORDS[code].index(parts[code].lower()) for code in WORDS if code in parts}
    hour, minute, second = (numbers.get(code, 0) for code in "HMS")
    if "I" in numbers:
        hour = numbers["I"] % 12 + 12 * numbers["p"] if 1 <= numbers["I"] <= 12 else 24
    if hour > 23 or minute > 59 or second > 59:
        raise ValueError("there is no such time of day")
    local_s = _days(numbers) * DAY_S + hour * 3600 + minute * 60 + second
    if "z" in parts:
        offset_s = _stated_offset_s(parts["z"])
    elif "Z" in parts:
        if (named_s := named_offset_s(local_s, parts["Z"].upper(), time)) is None:
            if time.abbreviations:
                raise ValueError(f"{time.zone} does not use {parts['Z']} at that time")
            raise ValueError(f'{parts["Z"]} is read only with its zone, such as zone = "America/New_York"')
        offset_s = named_s
    elif time.date_zone and "H" not in parts:
        offset_s = zone_offset_s(local_s, time.date_zone, time.rules)
    elif time.zone is None:
        raise ValueError('it has no offset; a zone accepts it, such as zone = "UTC"')
    else:
        offset_s = zone_offset_s(local_s, time.zone, time.rules)
    return (local_s - offset_s) * 1000 + int(parts.get("f", "")[:3].ljust(3, "0"))


def _days(numbers: Mapping[str, int]) -> int:
    """Return the days since 1970 of a date; raises ValueError."""
    year = numbers["Y"] if "Y" in numbers else numbers["y"] + (1900 if numbers["y"] >= 69 else 2000)
    # Python has no year 0. The calendar repeats after 400 years, which have 146,097 days.
    year, earlier = (year, 0) if year else (400, 146_097)
    if "j" in numbers:
        if not 1 <= numbers["j"] <= 365 + isleap(year):
            raise ValueError("the year has no such day")
        ordinal = date(year, 1, 1).toordinal() + numbers["j"] - 1
    else:
        month = numbers["m"] if "m" in numbers else numbers.get("b", numbers.get("B", 0)) + 1
        ordinal = date(year, month, numbers["d"]).toordinal()
    return ordinal - earlier - _EPOCH.toordinal()


def _stated_offset_s(text: str) -> int:
    if text[0] not in "+-":
        return 0
    hours, minutes = int(text[1:3].rstrip(":")), int(text[3:].lstrip(":") or 0)
    if hours > 23 or minutes > 59:
        raise ValueError("its UTC offset is out of range")
    return (hours * 3600 + minutes * 60) * (-1 if text[0] == "-" else 1)


def from_local(local_ms: int, time: EventTime) -> int:
    """Return the instant of a number in ms that stands for a local time in ``time.zone``.

    Without a zone it stays as it is, and so does a number outside the years 1970 to 9998.
    """
    if time.zone is None or not 0 <= local_ms <= MAX_EVENT_TIME_MS:
        return local_ms
    return local_ms - 1000 * zone_offset_s(local_ms // 1000, time.zone, time.rules)


def zone_offset_s(local_s: int, zone: str, rules: tuple[ZoneRules, ...] = ()) -> int:
    """Return a zone's offset at a local time, in seconds. Where clocks change, it is the offset before the change.

    Without ``rules``, those of this machine apply.
    """
    for edition in reversed(rules):
        offset_s = _offset_s(_zone_of(edition.tzif), local_s)
        if edition.since_ms is None or (local_s - offset_s) * 1000 >= edition.since_ms:
            return offset_s
    return _offset_s(ZoneInfo(zone), local_s)


def named_offset_s(local_s: int, name: str, time: EventTime) -> int | None:
    """Return the offset that an abbreviation in upper case means at a local time, or None if it is not in use then.

    It tells the two hours apart that have one local time when clocks are set back.
    """
    if name in ("UTC", "GMT"):
        return 0
    if not time.abbreviations or time.zone is None:
        return None
    local = _EPOCH + timedelta(seconds=max(local_s, -2 * DAY_S))
    editions = [(edition.since_ms, _zone_of(edition.tzif)) for edition in reversed(time.rules)]
    for since_ms, zone in editions or [(None, ZoneInfo(time.zone))]:
        for candidate in (local, local.replace(fold=1)):
            offset_s = int((zone.utcoffset(candidate) or timedelta()).total_seconds())
            applies = since_ms is None or (local_s - offset_s) * 1000 >= since_ms
            if applies and (zone.tzname(candidate) or "").upper() == name:
                return offset_s
    return None


@cache
def _zone_of(tzif: bytes) -> ZoneInfo:
    return ZoneInfo.from_file(BytesIO(tzif))


def _offset_s(zone: ZoneInfo, local_s: int) -> int:
    # Earlier times are before 1970 in any zone, and the year 0 is beyond datetime.
    offset = zone.utcoffset(_EPOCH + timedelta(seconds=max(local_s, -2 * DAY_S)))
    return int(offset.total_seconds()) if offset else 0
