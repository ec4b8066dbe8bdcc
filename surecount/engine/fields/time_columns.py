"""Read a column of event times that are texts, as :mod:`surecount.engine.fields.time_texts` reads one."""

from __future__ import annotations

from collections.abc import Callable
from functools import cache, partial

import numpy as np
import numpy.typing as npt
import pyarrow as pa
import pyarrow.compute as pc

from surecount.engine.fields.text_cursor import Bools, Cursor, Int32s
from surecount.engine.fields.time_texts import DAY_S, NAME_LETTERS, WORDS, Step, named_offset_s, steps_of, zone_offset_s
from surecount.model.spec import MAX_EVENT_TIME_MS, EventTime

Int64s = npt.NDArray[np.int64]
Parts = dict[str, Int32s]
"""Numbers by the code of a format. ``f`` is in ms, and ``z`` in seconds. ``Z`` has five bits for each letter."""

_YEARS = 10_000
_DATE_BYTES = len("2026-01-31")
_MAX_DECIMALS = 64
_MOST_NAMES = 8
_NO_OFFSET = DAY_S


def to_ms(texts: pa.Array, rows: Bools, time: EventTime) -> tuple[Int64s, Bools]:
    """Return ms since 1970 for a string array, and which of the chosen ``rows`` are certainly such a time."""
    cursor = Cursor(texts, rows)
    if time.format is None:
        parts, has_offset = _iso8601(cursor, is_rfc3339=time.unit == "rfc3339")
    else:
        parts = _formatted(cursor, time.format)
        has_offset = cursor.all if "z" in parts or "Z" in parts else ~cursor.all
    ok = cursor.ok & cursor.is_at_end()
    seconds = _days(parts, ok).astype(np.int64) * DAY_S + _second_of_day(parts, ok)
    if time.date_zone:
        ok &= has_offset | (pc.binary_length(texts).fill_null(0).to_numpy() == _DATE_BYTES)
        time = time.of_dates
    if time.zone is None:
        ok &= has_offset
    elif (is_local := ok & ~has_offset).any():
        seconds[is_local] -= _zone_offsets_s(
            seconds[is_local], partial(zone_offset_s, zone=time.zone, rules=time.rules)
        )
    if "z" in parts:
        seconds -= parts["z"]
    elif "Z" in parts:
        offsets_s = _named_offsets_s(seconds, parts["Z"], ok, time)
        ok &= offsets_s != _NO_OFFSET
        seconds -= offsets_s
    return np.add(seconds * 1000, parts.get("f", 0)), ok


def from_local(local_ms: Int64s, time: EventTime) -> Int64s:
    """Apply :func:`surecount.engine.fields.time_texts.from_local` to an array."""
    if time.zone is None:
        return local_ms
    instants = local_ms.copy()
    in_range = (local_ms >= 0) & (local_ms <= MAX_EVENT_TIME_MS)
    if in_range.any():
        offset_at = partial(zone_offset_s, zone=time.zone, rules=time.rules)
        instants[in_range] -= 1000 * _zone_offsets_s(local_ms[in_range] // 1000, offset_at)
    return instants


def _iso8601(cursor: Cursor, *, is_rfc3339: bool) -> tuple[Parts, Bools]:
    """Return the parts of the texts, and which have an offset."""
    every = cursor.all
    parts = {"Y": cursor.number(4, 4, every)}
    for code in "md":
        cursor.expect(b"-", every)
        parts[code] = cursor.number(2, 2, every)
    has_time = cursor.take(b"Tt" if is_rfc3339 else b"Tt ", every)
    if is_rfc3339:
        cursor.require(has_time, every)
    parts["H"] = cursor.number(2, 2, has_time)
    cursor.expect(b":", has_time)
    parts["M"] = cursor.number(2, 2, has_time)
    has_seconds = cursor.take(b":", has_time)
    if is_rfc3339:
        cursor.require(has_seconds, every)
    parts["S"] = cursor.number(2, 2, has_seconds)
    parts["f"] = cursor.milliseconds(_MAX_DECIMALS, cursor.take(b"." if is_rfc3339 else b".,", has_seconds))
    if is_rfc3339:
        parts["z"] = _offset_s(cursor, every, needs_colon=True)
        return parts, every
    has_offset = has_time & ~cursor.is_at_end()
    cursor.take(b" ", has_offset)
    is_named = cursor.take(b"U", has_offset)
    cursor.expect(b"TC", is_named)
    parts["z"] = _offset_s(cursor, has_offset & ~is_named, needs_colon=False)
    return parts, has_offset


def _offset_s(cursor: Cursor, where: Bools, *, needs_colon: bool, least_digits: int = 2) -> Int32s:
    is_negative = cursor.peek() == ord("-")
    is_signed = where & (is_negative | (cursor.peek() == ord("+")))
    cursor.require(cursor.take(b"Zz+-", where), where)
    if not (is_signed & cursor.ok).any():
        return np.zeros(len(where), np.int32)
    hours = cursor.number(least_digits, 2, is_signed)
    has_colon = cursor.take(b":", is_signed)
    if needs_colon:
        cursor.require(has_colon, is_signed)
    minutes = cursor.number(2, 2, has_colon | (is_signed & cursor.is_digit()))
    cursor.require((hours <= 23) & (minutes <= 59), where)
    seconds: Int32s = (hours * 3600 + minutes * 60) * (1 - 2 * is_negative.astype(np.int32))
    return seconds


def _formatted(cursor: Cursor, text_format: str) -> Parts:
    every, parts = cursor.all, {}
    for step in steps_of(text_format):
        if step.digits is not None:
            least, most = step.digits
            parts[step.code] = (
                cursor.milliseconds(most, every) if step.code == "f" else cursor.number(least, most, every)
            )
        elif step.code == ".f":
            parts["f"] = cursor.milliseconds(9, cursor.take(b".", every))
        elif step.code == "Z":
            parts["Z"] = _name(cursor)
        elif step.code in WORDS:
            parts[step.code] = cursor.word(WORDS[step.code], every)
        elif step.code == "z":
            has_name = Step("Z") in steps_of(text_format)
            parts["z"] = _offset_s(cursor, every, needs_colon=False, least_digits=1 if has_name else 2)
        else:
            cursor.expect(step.text.encode(), every)
            while step.text == " " and (cursor.take(b" ", every) & cursor.ok).any():
                pass
    return parts


def _name(cursor: Cursor) -> Int32s:
    """Read a zone's abbreviation, as a number whose digits to the base 32 are its letters, from the last. A is 1."""
    least, most = NAME_LETTERS
    name, where = np.zeros(len(cursor.all), np.int32), cursor.all
    for place in range(most):
        letter = (cursor.peek() | np.uint8(0x20)).astype(np.int32) - (ord("a") - 1)
        where = where & (letter >= 1) & (letter <= 26)
        if place < least:
            cursor.require(where, cursor.all)
        name += (letter * where) << 5 * place
        cursor.advance(where)
    return name


def _named_offsets_s(local_s: Int64s, names: Int32s, rows: Bools, time: EventTime) -> Int64s:
    """Return the offsets that the names of :func:`_name` mean at local times, or else ``_NO_OFFSET``."""

    def offset_s(second: int, name: str) -> int:
        offset = named_offset_s(second, name, time)
        return _NO_OFFSET if offset is None else offset

    offsets_s = np.full(len(names), _NO_OFFSET, np.int64)
    # A zone has few names. Any others are left to the reference.
    for number in pc.unique(names[rows]).to_pylist()[:_MOST_NAMES]:
        letters = (number >> shift & 31 for shift in range(0, number.bit_length(), 5))
        name = "".join(chr(ord("A") - 1 + letter) for letter in letters)
        has_name = rows & (names == number)
        offsets_s[has_name] = _zone_offsets_s(local_s[has_name], partial(offset_s, name=name))
    return offsets_s


@cache
def _first_days() -> Int32s:
    """Return the first day of each month from the year 0 on, in days since 1970."""
    months = np.arange(-1970 * 12, (_YEARS - 1970) * 12 + 1).astype("datetime64[M]")
    return months.astype("datetime64[D]").astype(np.int32)


def _days(parts: Parts, ok: Bools) -> Int32s:
    """Return days since 1970, and clear ``ok`` where there is no such day."""
    year = parts["Y"] if "Y" in parts else parts["y"] + np.where(parts["y"] >= 69, 1900, 2000)
    if "j" in parts:
        month, day, months = year * 12, parts["j"], 12
    else:
        in_year = parts["m"] - 1 if "m" in parts else parts["b"] if "b" in parts else parts["B"]
        ok &= (in_year >= 0) & (in_year < 12)
        month, day, months = year * 12 + in_year, parts["d"], 1
    month = month.astype(np.intp)
    days: Int32s = _first_days().take(month, mode="clip") + day - 1
    ok &= (day >= 1) & (days < _first_days()[months:].take(month, mode="clip"))
    return days


def _second_of_day(parts: Parts, ok: Bools) -> Int32s:
    """Return seconds since midnight, and clear ``ok`` where there is no such time."""
    none = np.zeros(len(ok), np.int32)
    hour, minute, second = (parts.get(code, none) for code in "HMS")
    if "I" in parts:
        ok &= (parts["I"] >= 1) & (parts["I"] <= 12)
        hour = parts["I"] % 12 + 12 * parts["p"]
    ok &= (hour <= 23) & (minute <= 59) & (second <= 59)
    return hour * 3600 + minute * 60 + second


def _zone_offsets_s(local_s: Int64s, zone: Callable[[int], int], spans_s: tuple[int, ...] = (DAY_S, 900, 1)) -> Int64s:
    """Return a zone's offset at local times. The zone is asked about each day, and more finely where clocks change."""
    span_s = spans_s[0]
    spans = pa.array(local_s // span_s).dictionary_encode()
    starts = (spans.dictionary.to_numpy() * span_s).tolist()
    first, last = (np.array([zone(start + at) for start in starts]) for at in (0, span_s - 1))
    span = spans.indices.to_numpy()
    found: Int64s = first[span]
    if (first != last).any():
        is_changing = (first != last)[span]
        found[is_changing] = _zone_offsets_s(local_s[is_changing], zone, spans_s[1:])
    return found
