"""Check the ids, keys and times of a draft, whether they are guessed or named: a tool may have rewritten them."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Collection, Sequence
from typing import NamedTuple

from surecount._util.wording import agreeing, plural
from surecount.feed.draft.columns import Column, Value, text_of

# A spreadsheet shows a long number with an exponent, and a double has no more than 15 certain digits.
_ROUNDED = re.compile(r"-?(\d([.,]\d+)?[eE]\+\d+|\d{16,}\.0+)")
_CERTAIN_DIGITS = 15
_WHOLE_NUMBER = re.compile(r"0*(\d+)(\.0+)?")


class Repeats(NamedTuple):
    """How many records repeat an event id, how many of these are ``unlike`` its first, and a sentence on that."""

    total: int
    unlike: int
    fact: str


def repeats(
    event_id: Sequence[Column], compared: Sequence[Column], time: Column | None, rows: Collection[int]
) -> Repeats:
    """Compare each of these rows that repeats an event id with the first row that has it."""
    first: dict[tuple[Value | None, ...], int] = {}
    pairs = []
    for row in event_id[0].rows:
        if row in rows:
            earlier = first.setdefault(tuple([field.by_row.get(row) for field in event_id]), row)
            if earlier != row:
                pairs.append((earlier, row))
    # A copy may have another time, or the number of its attempt. But then most records are no copies.
    if time is not None and len(pairs) > len(first):
        compared = [*compared, time]
    unlike = [row for earlier, row in pairs if any(_differ(field, earlier, row) for field in compared)]
    names = ", ".join(field.name for field in event_id)
    fact = f"{plural(len(pairs), 'records repeat')} a value of {names}"
    if unlike:
        example = ", ".join(text_of(field.by_row.get(unlike[0], ""))[:40] for field in event_id)
        fact += f", and {len(unlike):,} {agreeing(len(unlike), 'differ')} from its first, as with {example!r}"
    return Repeats(len(pairs), len(unlike), fact)


def _differ(field: Column, *rows: int) -> bool:
    """Whether two rows have other values. An amount may be spelled in two ways, as 5 and 5.0 are."""
    earlier, later = (field.by_row.get(row, "") for row in rows)
    return earlier != later and field.numbers.get(earlier, earlier) != field.numbers.get(later, later)


def rounded(field: Column) -> str | None:
    """Describe a value that has lost its last digits, so that it may stand for several ids, keys or times."""
    for text in field.texts:
        if _ROUNDED.fullmatch(text):
            return f"{field.name} has values such as {text[:40]}, which a spreadsheet or a double may have rounded"
    return None


def cut_off(field: Column) -> str | None:
    """Describe long numbers that all have only zeros after their 15th digit, as a spreadsheet leaves them."""
    long = [text for text in field.texts if len(text) > _CERTAIN_DIGITS and text.isdigit()]
    if len(long) < 2 or any(text[_CERTAIN_DIGITS:].strip("0") for text in long):
        return None
    return f"{field.name} has values such as {long[0][:40]}, whose last digits a spreadsheet may have set to zero"


def lookalikes(field: Column) -> str | None:
    """Describe two values that differ only in blanks, in how accents are stored, or in zeros around a number."""
    first: dict[str, str] = {}
    for text in field.texts:
        seen = " ".join(unicodedata.normalize("NFC", text).split())
        if number := _WHOLE_NUMBER.fullmatch(seen):
            seen = number[1]
        if (earlier := first.setdefault(seen, text)) != text:
            return f"{field.name} has {earlier[:40]!a} and {text[:40]!a}, which look alike but would count apart"
    return None
