"""Choose the options with which a table's numbers and times can be read. A doubt that changes a sum is a question."""

from __future__ import annotations

import re
import shlex
from collections.abc import Sequence
from dataclasses import dataclass, replace
from itertools import islice, pairwise

from surecount.errors import SurecountError
from surecount.feed.draft import event_time, measures
from surecount.feed.draft.columns import NULL_WORDS, Column, Value, text_of
from surecount.feed.draft.wishes import question
from surecount.feed.send import formatted_numbers
from surecount.feed.send.reading import Reading
from surecount.feed.send.tables import COMMA_NUMBER, first_date

_CLOCK = re.compile(r" *\d\d?:\d\d(:\d\d([.,]\d+)?)?(\s?[AaPp][Mm])?( [A-Z]{3,5})? *")
_ABBREVIATION = re.compile(r" [A-Z]{3,5}$")
_ONLY_WITH_A_POINT = re.compile(r"-?\d{1,40}\.(\d\d?|\d{4,40})", re.ASCII)
_PROBES = 50


@dataclass(frozen=True)
class _Numbers:
    """A numeric column, with its texts that need a decimal point, need a comma, are open to both, or are not plain."""

    column: Column
    points: list[str]
    commas: list[str]
    unclear: list[str]
    formatted: list[str]

    @property
    def point(self) -> str:
        """The decimal point that its own texts show, if any."""
        return "," if len(self.commas) > len(self.points) else "." if self.points else ""

    @property
    def speaks_for_all(self) -> bool:
        """Whether its point is that of the table. A few texts such as 2,3 may be lists."""
        shown = sum(self.column.counts[text] for text in (*self.points, *self.commas))
        return measures.is_amount(self.column) or 2 * shown > len(self.column.values)


def with_dates(columns: Sequence[Column], reading: Reading) -> tuple[Reading, tuple[str, ...]]:
    """Add ``--trim`` and ``--first-date``, with the reason, if more rows then have a time."""
    most = None
    for column in filter(event_time.has_dates, columns):
        if not (changed := [text for text in column.texts if text != first_date(text.strip())]):
            continue
        dates = {text: first_date(text.strip()) for text in column.texts}
        if most is None:
            most = max((ways[0].valid for ways in event_time.candidates(columns, "UTC", None)), default=0)
        cleaned = Column(column.parts, values=[dates[text_of(value)] for value in column.values])
        if any(way.valid > most for way in event_time.readings(cleaned, "UTC")):
            trim = any(text != text.strip() for text in changed)
            name = column.name if any(dates[text] != text.strip() for text in changed) else None
            note = f"{column.name} has dates such as {changed[0]!r}: read with{Reading(trim=trim, first_date=name)}"
            return replace(reading, trim=reading.trim or trim, first_date=reading.first_date or name), (note,)
    return reading, ()


def completed(columns: Sequence[Column], reading: Reading, delimiter: str | None) -> tuple[Reading, tuple[str, ...]]:
    """Add the options without which records would be rejected or misread, each with its reason.

    Raises SurecountError if nothing shows what the digits of an amount mean.
    """
    notes: list[str] = []
    numeric = [*filter(None, map(_numbers, columns))]
    chosen = {*reading.numbers, *reading.comma_numbers}
    reading = _with_numbers([one for one in numeric if one.column.name not in chosen], reading, notes, delimiter)
    for column in (one.column for one in numeric):
        for word in sorted(NULL_WORDS.intersection(column.counts) - {*reading.nulls}):
            reading = replace(reading, nulls=(*reading.nulls, word))
            notes.append(f"{column.name} has {word} among its numbers: read with --null {word}, in all columns")
    pair = None if reading.join else date_and_clock(columns)
    joined = " ".join(column.name for column in pair or ())
    # The rows of a W3C log have the joined column already.
    if pair and "," not in joined and all(column.name != joined for column in columns):
        reading = replace(reading, join=(pair[0].name, pair[1].name))
        notes.append(f"{pair[1].name} is the time of day of {pair[0].name}: read with{Reading(join=reading.join)}")
    return reading, tuple(notes)


def date_and_clock(columns: Sequence[Column]) -> tuple[Column, Column] | None:
    """The first column of dates that has a time of day beside it for each."""
    for date, clock in (pair for both in pairwise(columns) for pair in (both, both[::-1])):
        is_clock = clock.values and all(_CLOCK.fullmatch(text_of(value)) for value in clock.counts)
        if not is_clock or measures.is_amount(clock):
            continue
        # A remark below the table has neither.
        days = dict(zip(date.rows, map(text_of, date.values), strict=True))
        days = {row: day for row, day in days.items() if event_time.may_be_a_date(day)}
        if [*days] == clock.rows and not any(":" in day for day in days.values()):
            probes: list[Value] = [
                _ABBREVIATION.sub("", f"{day.strip()} {text_of(time).strip()}")
                for day, time in zip(days.values(), clock.values, strict=True)
            ]
            if any(way.valid == len(probes) for way in event_time.readings(Column(("",), values=probes), "UTC")):
                return date, clock
    return None


def _numbers(column: Column) -> _Numbers | None:
    filled = (text for text in column.texts if text and text not in NULL_WORDS)
    probes = [*islice(filled, _PROBES)]
    read, numbers, count = formatted_numbers.read, _Numbers(column, [], [], [], []), 0
    if not column.is_numeric and not any(read(text, ".") or read(text, ",") for text in probes):
        return None
    texts = [*probes, *filled]
    for text in texts:
        if _ONLY_WITH_A_POINT.fullmatch(text):
            numbers.points.append(text)
        elif not text.isdigit():
            with_point, with_comma = read(text, "."), read(text, ",")
            is_plain = text in column.numbers
            has_point, has_comma = bool(with_point or is_plain), bool(with_comma or COMMA_NUMBER.fullmatch(text))
            if not (has_point or has_comma):
                continue
            if has_point != has_comma:
                (numbers.points if has_point else numbers.commas).append(text)
            elif with_point != with_comma:
                numbers.unclear.append(text)
            if not is_plain:
                numbers.formatted.append(text)
        count += column.counts[text]
    return numbers if 2 * count > sum(map(column.counts.__getitem__, texts)) else None


def _with_numbers(numeric: list[_Numbers], reading: Reading, notes: list[str], delimiter: str | None) -> Reading:
    numeric = [one for one in numeric if not measures.is_label(one.column)]
    points: dict[Column, str | None]
    if reading.decimal_comma:  # these texts are converted already
        points = {one.column: "," for one in numeric if one.formatted and one.point != "."}
    else:
        points = {one.column: _point(one, numeric, reading, delimiter) for one in numeric}
        shown = next((one for one in numeric if one.point == "," and one.speaks_for_all), None)
        if shown and "." not in points.values():
            reading = replace(reading, decimal_comma=True)
            notes.append(f"{shown.column.name} has numbers such as {shown.commas[0]}: read with --decimal-comma")
    for one in numeric:
        name, point = one.column.name, points.get(one.column)
        texts = [*one.formatted, *one.unclear] if point == "," else one.formatted
        texts = [text for text in texts if not (reading.decimal_comma and COMMA_NUMBER.fullmatch(text))]
        if not texts or point is None:
            continue
        if point == "," or reading.decimal_comma:
            reading, option = replace(reading, comma_numbers=(*reading.comma_numbers, name)), "--comma-number"
        else:
            reading, option = replace(reading, numbers=(*reading.numbers, name)), "--number"
        notes.append(f"{name} has numbers such as {texts[0].strip()}: read with {option} {shlex.quote(name)}")
    return reading


def _point(numbers: _Numbers, numeric: list[_Numbers], reading: Reading, delimiter: str | None) -> str | None:
    """The decimal point of a column. It is empty if either fits, and None if the column has to stay as it is."""
    if numbers.points and numbers.commas and numbers.unclear:
        raise _question(numbers)
    shown = {one.point for one in numeric if one.point == "." or (one.point and one.speaks_for_all)}
    shown |= {point for point, names in ((".", reading.numbers), (",", reading.comma_numbers)) if names}
    if numbers.point == "," and "," not in shown and (shown or any(one.unclear for one in numeric)):
        return None
    if numbers.point or not numbers.unclear:
        return numbers.point
    if len(shown) == 1:
        return shown.pop()
    # Spreadsheets write semicolons where the comma is the decimal point, and there 1.500 is 1500.
    has_comma_signs = delimiter == ";" or any(one.commas for one in numeric)
    if not numbers.formatted and not has_comma_signs:
        return "."
    if numbers.column.is_numeric or measures.is_amount(numbers.column):
        raise _question(numbers)
    return None


def _question(numbers: _Numbers) -> SurecountError:
    name, text = shlex.quote(numbers.column.name), numbers.unclear[0]
    with_point, with_comma = (read.plain if (read := formatted_numbers.read(text, point)) else text for point in ".,")
    return question(
        f"{numbers.column.name} has numbers such as {text}, and the table does not show what its decimal point is",
        f"choose --number {name} for {with_point}, or --comma-number {name} for {with_comma}",
    )
