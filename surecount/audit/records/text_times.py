"""Read event times that are texts: RFC 3339, ISO 8601, or a format of ``strptime`` codes (docs/contracts/fields.md)."""

from __future__ import annotations

import re
from collections.abc import Sequence
from contextlib import suppress
from functools import lru_cache
from typing import TYPE_CHECKING

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from surecount.audit.records import times
from surecount.audit.records.local_times import zone_of
from surecount.audit.records.times import DAY_MS, offset_s
from surecount.audit.records.wide_ints import Ints
from surecount.model.spec import NEVER

if TYPE_CHECKING:
    from surecount.model.spec import EventTime

_MONTHS = [
    *("january", "february", "march", "april", "may", "june"),
    *("july", "august", "september", "october", "november", "december"),
]
_WEEKDAYS = ["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"]
_MONTH_NUMBERS = {name[:3]: number for number, name in enumerate(_MONTHS, start=1)}
_OFFSET = "[+-][0-9]{2}(?::?[0-9]{2})?"
_DATE = "(?P<Y>[0-9]{4})-(?P<m>[0-9]{2})-(?P<d>[0-9]{2})"
_MINUTE = "(?P<H>[0-9]{2}):(?P<M>[0-9]{2})"
# Each group has the name of the strptime code for its part.
_UNITS = {
    "rfc3339": rf"{_DATE}[Tt]{_MINUTE}:(?P<S>[0-9]{{2}})(?:\.(?P<f>[0-9]+))?(?P<z>[Zz]|[+-][0-9]{{2}}:[0-9]{{2}})",
    "iso8601": rf"{_DATE}(?:[Tt ]{_MINUTE}(?::(?P<S>[0-9]{{2}})(?:[.,](?P<f>[0-9]+))?)?"
    rf"(?: ?(?P<z>[Zz]|UTC|{_OFFSET}))?)?",
}
_NUMBERS = {"Y": (4, 4), "y": (2, 2), "j": (1, 3), "f": (1, 9), **dict.fromkeys("mdHIMS", (1, 2))}
"""The least and the most digits of each code for a number."""
_WORDS = {
    "p": "(?P<p>(?i:am|pm))",
    "b": f"(?P<b>(?i:{'|'.join(_MONTH_NUMBERS)}))",
    "B": f"(?P<b>(?i:{'|'.join(_MONTHS)}))",
    "a": f"(?i:{'|'.join(name[:3] for name in _WEEKDAYS)})",
    "A": f"(?i:{'|'.join(_WEEKDAYS)})",
    "z": f"(?P<z>[Zz]|{_OFFSET})",
    "Z": "(?P<Z>(?i:utc|gmt)|[A-Za-z]{2,5}+)",
    ".f": r"(?:\.(?P<f>[0-9]{1,9}))?",
    "%": "%",
}

# The usual times, which Arrow converts. Each names a day that exists, as one wrong text would fail the whole column.
_USUAL_DAY = (
    "(?:20[0-9]{2}-(?:(?:0[1-9]|1[0-2])-(?:0[1-9]|1[0-9]|2[0-8])|(?:0[13-9]|1[0-2])-(?:29|30)|(?:0[13578]|1[02])-31)"
    "|20(?:[02468][048]|[13579][26])-02-29)"
)
_USUAL_CLOCK = r"(?:[01][0-9]|2[0-3]):[0-5][0-9]:[0-5][0-9](?:\.[0-9]{1,9})?"
_USUAL = {
    "rfc3339": f"^{_USUAL_DAY}T{_USUAL_CLOCK}(?:Z|[+-](?:[01][0-9]|2[0-3]):[0-5][0-9])$",
    "iso8601": f"^{_USUAL_DAY}[T ]{_USUAL_CLOCK}(?:Z|[+-](?:[01][0-9]|2[0-3])(?::?[0-5][0-9])?)$",
}
_USUAL_LOCAL = f"^{_USUAL_DAY}(?:[T ]{_USUAL_CLOCK})?$"


class TextTimes:
    """Reads the times of one ``event_time`` setting, as whole ms since 1970. A text that is no time gives ``NEVER``."""

    def __init__(self, setting: EventTime) -> None:
        has_unit = setting.format is None
        self._match = re.compile(
            _UNITS[setting.unit] if has_unit else _pattern(setting.format or ""), re.ASCII
        ).fullmatch
        self._usual = _USUAL[setting.unit] if has_unit else None
        self._zone = zone_of(setting)
        self._zone_of_names = self._zone if setting.abbreviations else None
        self._zone_of_dates = self._zone or zone_of(setting.of_dates)

    def read(self, text: str) -> int:
        """Convert one text."""
        match = self._match(text)
        if match is None:
            return NEVER
        part = match.groupdict().get
        days = _days(part("Y"), part("y"), part("m"), part("b"), part("d"), part("j"))
        hour, minute, second = int(part("H") or 0), int(part("M") or 0), int(part("S") or 0)
        if half := part("p"):
            hour = int(match["I"])
            hour = hour % 12 + 12 * (half.lower() == "pm") if 1 <= hour <= 12 else 24
        if days is None or hour > 23 or minute > 59 or second > 59:
            return NEVER
        local_s = days * (DAY_MS // 1_000) + hour * 3_600 + minute * 60 + second
        if offset := part("z"):
            has_one_digit = len(offset.partition(":")[0]) == len("+2")
            ahead_s = offset_s(f"{offset[0]}0{offset[1:]}" if has_one_digit else offset)
        elif name := part("Z"):
            ahead_s = self._ahead_s_by_name(name.lower(), local_s)
        else:
            zone = self._zone if part("H") else self._zone_of_dates
            ahead_s = zone.ahead_s(local_s) if zone else None
        if ahead_s is None:
            return NEVER
        return (local_s - ahead_s) * 1_000 + int((part("f") or "")[:3].ljust(3, "0"))

    def _ahead_s_by_name(self, name: str, local_s: int) -> int | None:
        if name in {"utc", "gmt"}:
            return 0
        return self._zone_of_names.names(local_s).get(name) if self._zone_of_names else None

    def read_all(self, texts: Sequence[str | None]) -> Ints:
        """Convert a column of texts."""
        column = np.full(len(texts), NEVER, np.int64)
        if self._usual is not None:
            strings = pa.array(texts, pa.string())
            rows, instants = _cast(strings, self._usual, "UTC")
            column[rows] = instants
            if self._zone is not None and len(rows) < len(texts):
                rows, local = _cast(strings, _USUAL_LOCAL, None)
                column[rows] = self._zone.instants(local)
        rest = np.flatnonzero(column == NEVER)
        others = [texts[row] for row in rest.tolist()]
        known = {text: NEVER if text is None else self.read(text) for text in set(others)}
        column[rest] = [known[text] for text in others]
        return column


def _cast(strings: pa.Array, pattern: str, zone: str | None) -> tuple[Ints, Ints]:
    """The rows that match a pattern, and their times in ms."""

    def converted(chosen: pa.Array) -> Ints:
        return chosen.cast(pa.timestamp("ns", zone)).cast(pa.int64()).to_numpy() // 1_000_000  # type: ignore[no-any-return]

    if _are_like_the_first(strings, pattern):
        with suppress(pa.ArrowInvalid):  # one of them names a day or an hour that does not exist
            return np.arange(len(strings)), converted(strings)
    matches = pc.match_substring_regex(strings, pattern).fill_null(fill_value=False)
    return np.flatnonzero(matches.to_numpy(zero_copy_only=False)), converted(strings.filter(matches))


def _are_like_the_first(strings: pa.Array, pattern: str) -> bool:
    """Whether the first text matches, and the others differ from it only in the digits after its century.

    This takes a fifth of the time of matching all.
    """
    if not len(strings) or strings.null_count or not re.fullmatch(pattern, first := strings[0].as_py()):
        return False
    _, offsets, text = strings.buffers()
    if (np.diff(np.frombuffer(offsets, np.int32, len(strings) + 1)) != len(first)).any():
        return False
    lowest, highest = ((first[:2] + re.sub("[0-9]", digit, first[2:])).encode() * len(strings) for digit in "09")
    letters = np.frombuffer(text, np.uint8, len(lowest))
    return bool(((np.frombuffer(lowest, np.uint8) <= letters) & (letters <= np.frombuffer(highest, np.uint8))).all())


def _pattern(layout: str) -> str:
    """Translate a format to a regular expression."""
    tokens = re.findall(r"%\.f|%.| +|.", layout, re.DOTALL)
    codes = ["", *(token[1:] if token[0] == "%" else "" for token in tokens), ""]
    pattern = ""
    for token, before, code, after in zip(tokens, codes, codes[1:], codes[2:], strict=False):
        if code in _NUMBERS:
            least, most = _NUMBERS[code]
            touches = code != "f" and (before in _NUMBERS or after in _NUMBERS)
            pattern += f"(?P<{code}>[0-9]{{{most if touches else least},{most}}})"
        elif code == "z" and "Z" in codes:
            pattern += "(?P<z>[Zz]|[+-][0-9]{1,2}+(?::?[0-9]{2})?)"
        else:
            pattern += _WORDS[code] if code else " +" if token[0] == " " else re.escape(token)
    return pattern


@lru_cache(maxsize=4096)
def _days(
    year: str | None, short_year: str | None, month: str | None, name: str | None, day: str | None, nth: str | None
) -> int | None:
    """The days from 1970 to a date. None if there is no such day."""
    number = int(year) if year else 1969 + (int(short_year or 0) - 69) % 100
    if nth is None:
        return times.days_until(number, _MONTH_NUMBERS[name[:3].lower()] if name else int(month or 0), int(day or 0))
    days = times.days_before(number) + int(nth) - 1
    return days if times.days_before(number) <= days < times.days_before(number + 1) else None
