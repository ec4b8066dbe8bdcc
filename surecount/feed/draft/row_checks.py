"""Check whether the rows of a sample add up: some may be versions of a total, or refunds."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator, Sequence
from decimal import Decimal
from itertools import pairwise
from typing import NamedTuple

from surecount._util.wording import plural
from surecount.feed.draft import measures
from surecount.feed.draft.columns import Column, Value, text_of

_TAKES_BACK = re.compile(
    r"(?i)refund|charge.?back|revers(al|ed)|cancel|storno|gutschrift|erstattung|credit.?(note|memo)"
    r"|dispute|rembours|reembols|rimbors|terugbetal"
    r"|(?<![a-z])(return(s|ed)?|void(ed)?|withdrawal|declined|failed)(?![a-z])|^credit$"
)
_CHANGES_A_ROW = re.compile(r"(?i)[-+]?[ud]|(update|delete)[-\w]*|modify|remove|replace")
_ADDS_A_ROW = {"i", "+i", "insert"}
# Debit and credit, as banks and ledgers abbreviate them.
_SIDES = {"cr": "dr", "c": "d", "h": "s", "haben": "soll"}
_OPERATION_WORDS = {"op", "operation"}
_VERSION_WORDS = {"version", "seq", "sequence", "offset", "revision"}
_MOST_TYPES = 20
_FEWEST_RISES = 3


class Versions(NamedTuple):
    """A remark on rows that share key and time. If their amounts only rise, they ``are_likely`` versions."""

    text: str
    are_likely: bool


def versions(time: Column, sums: Sequence[Column], keys: Sequence[Column], others: Sequence[Column]) -> Versions | None:
    """Remark on rows that differ only in their amounts, as the updates of a stream's windowed total do.

    ``others`` are the fields without a role, except for times.
    """
    telling = [*keys, *(column for column in others if _tells_rows_apart(column))]
    if any(len(column.counts) == column.total for column in (time, *telling)):
        return None  # no two rows agree
    groups: dict[tuple[Value | None, ...], list[int]] = {}
    for row, value in time.by_row.items():
        groups.setdefault((value, *(column.by_row.get(row) for column in telling)), []).append(row)
    repeats = [pair for rows in groups.values() for pair in pairwise(rows)]
    steps = {column: [*_steps(column, repeats)] for column in sums}
    if not any(steps.values()):
        return None
    rising = [column for column, own in steps.items() if len(own) >= _FEWEST_RISES and min(own) > 0]
    how = f"and {rising[0].name} only rises among them" if rising else "with other amounts"
    text = (
        f"{plural(len(repeats), 'records repeat', of=time.total)} the key and time of an earlier one, {how}. "
        "If they are new versions of a total, their sum is too high: let their producer write only the "
        "last, or use max in windows as long as the producer's."
    )
    return Versions(text, bool(rising))


def is_of_window(time: Column) -> bool:
    """Whether a time is named like the bound of another stream's window."""
    return any(part.lower().startswith(("window", "bucket")) for part in time.parts)


def _tells_rows_apart(column: Column) -> bool:
    """Whether rows with different values are different events. Versions differ in their other measures, too."""
    if not _VERSION_WORDS.isdisjoint(column.words):
        return False
    return not column.is_numeric or measures.is_label(column)


def _steps(column: Column, pairs: Sequence[tuple[int, int]]) -> Iterator[Decimal]:
    """How much an amount changes from the first row of each pair to the second, where it does."""
    for rows in pairs:
        earlier, later = (column.numbers.get(column.by_row.get(row, "")) for row in rows)
        if earlier is not None and later is not None and earlier != later:
            yield later - earlier


def taking_back(sums: Sequence[Column], keys: Sequence[Column], others: Sequence[Column]) -> Iterator[str]:
    """Yield a remark for each field that marks records as refunds or the like, although their amounts are positive."""
    for column in others:
        if not 1 < len(column.counts) + bool(column.nulls) <= _MOST_TYPES:
            continue
        marks = [value for value in column.counts if _marks_taking_back(column, value)]
        rows = [row for row, value in column.by_row.items() if value in marks] if marks else []
        if any(_is_positive(amount, row) for amount in sums for row in rows):
            shown = ", ".join(text_of(value)[:40] or "true" for value in marks[:5])
            options = " ".join(f"--key {shlex.quote(key.name)}" for key in (*keys, column))
            yield (
                f"{plural(len(rows), 'records have', of=column.total)} {column.name} = {shown}, "
                f"and their positive amounts are added to the others. To keep them apart, give {options}."
            )


def _marks_taking_back(column: Column, value: Value) -> bool:
    if value is True or text_of(value).lower() in ("true", "yes"):
        return "deleted" in column.words or bool(_TAKES_BACK.search(" ".join(column.words)))
    text, all_texts = text_of(value).lower(), {text_of(other).lower() for other in column.counts}
    names_operations = not (_OPERATION_WORDS.isdisjoint(column.words[-1:]) and _ADDS_A_ROW.isdisjoint(all_texts))
    if (names_operations and _CHANGES_A_ROW.fullmatch(text)) or all_texts == {text, _SIDES.get(text)}:
        return True
    is_a_name = isinstance(value, str) and len(value) <= 40 and "/" not in value
    return is_a_name and bool(_TAKES_BACK.search(text_of(value)))


def _is_positive(amount: Column, row: int) -> bool:
    return amount.numbers.get(amount.by_row.get(row, ""), 0) > 0
