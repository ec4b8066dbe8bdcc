"""Find the field with the event time, and how its values are written."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from itertools import compress

import numpy as np

from surecount._util import clock
from surecount.engine.fields import time_columns, time_texts
from surecount.engine.fields.reasons import RejectedError
from surecount.engine.windowing import window_bounds
from surecount.feed.draft.columns import Column, Value, text_of
from surecount.feed.draft.wishes import question
from surecount.model.spec import DAY_MS, MAX_EVENT_TIME_MS, EventTime, TimeUnit, Window

_DATES = (
    "%d/%m/%Y", "%m/%d/%Y", "%d.%m.%Y", "%d-%m-%Y", "%m-%d-%Y", "%Y/%m/%d", "%Y.%m.%d", "%Y-%m-%d", "%Y%m%d",
    "%d/%m/%y", "%m/%d/%y", "%d.%m.%y", "%d %b %Y", "%d-%b-%Y", "%d-%b-%y", "%d/%b/%Y", "%b %d, %Y", "%b %d %Y",
    "%d %B %Y", "%B %d, %Y", "%a, %d %b %Y", "%A, %B %d, %Y",
    "%d-%m-%y", "%m-%d-%y", "%y/%m/%d", "%y-%m-%d", "%y.%m.%d", "%Y.%m.%d.",
)  # fmt: skip
_CLOCKS = ("%H:%M", "%H:%M:%S", "%H:%M:%S.%f", "%I:%M %p", "%I:%M:%S %p", "%I:%M:%S\u202f%p", "%H%M%S", "%H:%M:%S%.f")
_BETWEEN = {"%d/%b/%Y": (":",), "%Y%m%d": ("T", "", " "), "%Y-%m-%d": (" ", ", ", "T")}
_FORMATS = (
    *_DATES,
    *(
        f"{date}{between}{time}{offset}"
        for date in _DATES
        for between in _BETWEEN.get(date, (" ", ", "))
        for time in _CLOCKS
        for offset in ("", " %z", "%z", " %Z", " %Z%z", " %Z %z", " %Z (%z)")
    ),
    "%Y-%m-%dZ",
    "%a %b %d %H:%M:%S %z %Y",
    "%a %b %d %H:%M:%S %Y",
    "%a %b %d %H:%M:%S %Z %Y",
    "%a %b %d %H:%M:%S %Z%z %Y",
    "%a %b %d %I:%M:%S %p %Z %Y",
    "%a %b %d %Y %H:%M:%S GMT%z",
)
_CODE = re.compile(r"%\.?.")
_MAY_BE_A_DATE = re.compile(r"\d{1,4}[-/. ]\w{1,9}[-/. ]\d{2}|\d{8}(\d{6}|T\d|$)|\w{3,9},? +(\w{3,9} +)?\d{1,2},? \w")
_HAS_A_DATE = re.compile(r"^(?! *\d\d?:\d\d\S*( [A-Za-z]+)* *$).*((19|20)\d\d|\d:\d\d)")
"""A year or a time of day, but not a time of day alone."""
_SERIAL_OF_1970, _SERIAL_OF_2000 = 25_569, 36_526
_PER_SECOND: dict[TimeUnit, int] = {"s": 1, "ms": 10**3, "us": 10**6, "ns": 10**9}
# From 1990 to 2100. No two units share a number in this range.
_EPOCH_S = (631_152_000, 4_102_444_800)
_PROBES = 8
_TIME_WORDS = {
    "time", "timestamp", "ts", "date", "datetime", "at", "created", "start", "when", "epoch", "t", "day",
    "rowtime", "windowstart",
}  # fmt: skip
_OTHER_TIMES = {
    "end", "updated", "modified", "expires", "expiry", "deleted", "due", "birth", "last", "received", "windowend",
    "export", "exported", "ingest", "ingested", "ingestion", "loaded", "synced", "processed",
}  # fmt: skip
"""Words for the end of an event, and for what has happened to its record since."""
_CLOSE_MS = 60_000


@dataclass(frozen=True)
class Times:
    """A field that holds times, and how to read them."""

    column: Column
    style: EventTime

    @cached_property
    def ms(self) -> dict[Value, int]:
        """The time of each value that is one, in ms since 1970."""
        by_columns = _by_columns(self.column, self.style)
        if len(by_columns) == len(self.column.counts):
            return by_columns
        read = ((value, by_columns.get(value) or _ms(self.column, value, self.style)) for value in self.column.counts)
        return {value: ms for value, ms in read if ms is not None}

    @cached_property
    def by_row(self) -> dict[int, int]:
        """The time of each row that has one."""
        times = zip(self.column.rows, map(self.ms.get, self.column.values), strict=True)
        return {row: ms for row, ms in times if ms is not None}

    @cached_property
    def valid(self) -> int:
        """The number of records that have such a time."""
        return sum(map(self.column.counts.__getitem__, self.ms))

    @property
    def is_complete(self) -> bool:
        """Whether nearly all records have such a time."""
        return self.valid >= 0.95 * self.column.total

    @property
    def are_dates(self) -> bool:
        """Whether the values have neither a time of day nor an offset."""
        if self.style.format is None and self.style.unit == "iso8601":
            return all(len(text_of(value)) == len("2026-01-31") for value in self.ms)
        return self.style.is_date

    @property
    def are_midnights(self) -> bool:
        """Whether there are times on several days, and all are at midnight in UTC."""
        return len(self.ms) > 1 and not any(ms % DAY_MS for ms in self.ms.values())

    @property
    def needs_lenient(self) -> bool:
        """Whether an epoch time is a text, or has a fraction."""
        return not self.style.is_text and not all(isinstance(value, bytes) and value.isdigit() for value in self.ms)


def _by_columns(column: Column, style: EventTime) -> dict[Value, int]:
    """Return the times that the job's reader of columns is certain of. It only pays for many texts."""
    if not style.is_text or column.types != {str} or (texts := column.arrow_texts) is None:
        return {}
    times_ms, is_read = time_columns.to_ms(texts, np.ones(len(texts), bool), style)
    return dict(compress(zip(column.counts, times_ms.tolist(), strict=True), is_read.tolist()))


def _ms(column: Column, value: Value, style: EventTime) -> int | None:
    if style.is_text:
        try:
            return time_texts.to_ms(value, style) if isinstance(value, str) else None
        except RejectedError:
            return None
    if (number := column.numbers.get(value)) is None:
        return None
    if style.unit == "d":
        return time_texts.from_local(int(number) * DAY_MS, style)
    per_second = _PER_SECOND[style.unit]
    if not _EPOCH_S[0] * per_second <= number < _EPOCH_S[1] * per_second:
        return None
    return time_texts.from_local(int(number * 1000 / per_second), style)


def has_serial_dates(column: Column) -> bool:
    """Whether a field has only numbers that, as a spreadsheet's days since 1900, are from 2000 to next year."""
    last = _SERIAL_OF_1970 + clock.now_ms() // DAY_MS + 365
    return column.is_numeric and all(_SERIAL_OF_2000 <= number <= last for number in column.numbers.values())


def may_be_a_date(text: str) -> bool:
    """Whether a text begins as dates do, after any blanks."""
    return bool(_MAY_BE_A_DATE.match(text.strip()))


def has_dates(column: Column) -> bool:
    """Whether one of a field's first values may be a date."""
    return any(may_be_a_date(text_of(value)) for value in column.values[:_PROBES])


def has_time_name(column: Column) -> bool:
    """Whether the name of a field says that it is a time."""
    return not (_TIME_WORDS | _OTHER_TIMES).isdisjoint(column.words)


def is_other_time(column: Column) -> bool:
    """Whether the name of a field says that it is not the time of the event itself."""
    words = {*column.words}
    return bool(words & _OTHER_TIMES) or {"billing", "period"} <= words


def has_unread_times(column: Column) -> bool:
    """Whether the first values of a field look like times, by its name or by their date and clock."""
    texts = [value for value in column.values[:_PROBES] if isinstance(value, str) and value not in column.numbers]
    if has_time_name(column):
        return any(_HAS_A_DATE.match(text[:200]) for text in texts)
    return any(may_be_a_date(text) and len(text) < 50 and re.search(r"\d:\d\d", text) for text in texts)


def readings(column: Column, zone: str, time_format: str | None = None) -> list[Times]:
    """Return the ways that read most of a field's values as times: none, one, or several that give different times."""
    distinct = list(column.counts)
    probes = distinct[:: max(1, len(distinct) // _PROBES)]
    plain = [EventTime("", "rfc3339"), EventTime("", "iso8601"), EventTime("", "iso8601", zone)]
    zone_of_numbers = zone if column.is_local_time else None
    plain += [EventTime("", unit, zone_of_numbers) for unit in _PER_SECOND] if column.is_numeric else []
    plain += [EventTime("", "d", zone_of_numbers)] if column.declared_kind == "time" and column.is_numeric else []
    has_zone_name = any(re.fullmatch(time_texts.ZONE_NAME, text_of(value)[:200]) for value in probes)
    is_date = any(_MAY_BE_A_DATE.match(text_of(value)) for value in probes)
    formats = [time_format] if time_format else _formats_for(probes) if is_date else ()
    formatted = (_style(text, zone) for text in formats)
    for styles in (() if time_format else plain, formatted):
        best: list[Times] = []
        for style in (replace(one, zone_name=has_zone_name and not one.abbreviations) for one in styles):
            if sum(_ms(column, value, style) is not None for value in probes) * 3 < len(probes):
                continue
            times = Times(column, style)
            if times.valid * 2 > len(column.values) and (not best or times.valid > best[0].valid):
                best = [times]
            elif best and times.valid == best[0].valid and all(times.ms != other.ms for other in best):
                best.append(times)
            if best and best[0].valid == len(column.values) and style.format is None:
                break
        if best:
            return _plausible(best)
    return []


def _formats_for(probes: Sequence[Value]) -> Iterator[str]:
    """Yield the known formats, without those whose signs no probe has: compiling a format takes long."""
    signs = {*"".join(map(text_of, probes))}
    for text in _FORMATS:
        if signs.issuperset(_CODE.sub("", text)):
            yield text


def _style(time_format: str, zone: str) -> EventTime:
    if "%z" in time_format or ("%Z" in time_format and zone == "UTC"):
        return EventTime("", format=time_format)
    return EventTime("", zone=zone, format=time_format, abbreviations="%Z" in time_format)


def _plausible(ways: list[Times]) -> list[Times]:
    """Leave out the readings of dates such as 28/03/25 that the data speaks against."""

    def span(way: Times) -> int:
        return max(way.ms.values()) - min(way.ms.values())

    def is_unlikely(way: Times) -> bool:
        """Whether a leading year spreads close days over years. Monthly and yearly rows do have one day."""
        days = {re.findall(r"\d+", text_of(value))[2].lstrip("0") for value in way.ms}
        if (way.style.format or "").startswith("%y."):  # so rare that the data must speak for it
            return days != {"1"} and any(span(way) >= span(other) for other in year_last)
        return days != {"1"} and any(span(way) > max(2 * span(other), 300 * DAY_MS) for other in year_last)

    year_last = [way for way in ways if not (way.style.format or "").startswith("%y")]
    ways = [way for way in ways if way in year_last or not year_last or not is_unlikely(way)]
    # An export does not reach years into the future.
    return [way for way in ways if max(way.ms.values()) < clock.now_ms() + 365 * DAY_MS] or ways


def candidates(columns: Sequence[Column], zone: str, time_format: str | None) -> list[list[Times]]:
    """Return the readings of each field that holds times, the likeliest event time first."""
    # An id or an amount may be as large as an epoch time.
    plausible = [one for one in columns if has_time_name(one) or not one.is_numeric or one.declared_kind == "time"]
    found = [ways for column in plausible if (ways := readings(column, zone, time_format))]

    def rank(ways: list[Times]) -> tuple[bool, bool, bool, bool, bool, int]:
        column, times = ways[0].column, ways[0]
        is_named_so = {*column.words} <= {"event", "time", "timestamp", "ts", "datetime"}
        return (
            times.is_complete,
            not is_other_time(column),
            column.is_instant,
            is_named_so,
            has_time_name(column),
            len(times.ms),
        )

    return sorted(found, key=rank, reverse=True)


def only(ways: list[Times]) -> Times:
    """Return the one reading of a field. Raises SurecountError if its dates fit several formats."""
    if len(ways) > 1:
        first, second = ways[:2]
        example = next(value for value, ms in first.ms.items() if second.ms.get(value) != ms)
        raise question(
            f"{first.column.name} has dates such as {text_of(example)}, and none shows which number is the day",
            "choose " + " or ".join(f"--time-format '{one.style.format}'" for one in ways),
        )
    return ways[0]


def is_ruled_out(other: Times, chosen: Times) -> bool:
    """Whether a field cannot be the event time instead of the chosen one: by its name, or as records lack it."""
    if is_other_time(chosen.column):
        return is_other_time(other.column) and chosen.is_complete and not other.is_complete
    return is_other_time(other.column) or (chosen.is_complete and not other.is_complete)


def moves_records(other: Times, chosen: Times, windows: Sequence[Window], *, is_whole: bool) -> bool:
    """Whether another field would put a record in another window. Of a part of the input, it must also be close."""
    pairs = [(ms, other.by_row[row]) for row, ms in chosen.by_row.items() if row in other.by_row]
    own, others = np.array(pairs, np.int64).reshape(-1, 2).clip(0, MAX_EVENT_TIME_MS).T
    gaps = own - others
    if other.are_dates and not chosen.are_dates and (np.abs(gaps - DAY_MS // 2) < DAY_MS).all():
        return False  # it is the day of the chosen time, in some zone
    if not is_whole and (np.abs(gaps) > _CLOSE_MS).any():
        return True
    return any((window_bounds.starts(window, own) != window_bounds.starts(window, others)).any() for window in windows)
