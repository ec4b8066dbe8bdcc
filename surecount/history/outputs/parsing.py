"""Read results, corrections and adjustments (docs/contracts/), and write JSON as the job does."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

import orjson

from surecount.engine.fields.reasons import RejectedError
from surecount.history.outputs.totals import Total, read_differences, read_sums, read_unsettled
from surecount.history.outputs.values import UnreadableError, ordered_text

MALFORMED = (ValueError, LookupError, TypeError, AttributeError, ArithmeticError, RecursionError, RejectedError)
"""What Python raises if a record has another form than an output."""
UNREADABLE = (*MALFORMED, UnreadableError)

_MAX_COUNT = 1 << 48
"""No job counts so many records in one window. A larger count would soon overflow the view's, which have 64 bits."""
_PLAIN = {"aggregate", "key", "start", "end", "count", "sum"}
"""The members of most results, which need no look for other measures and marks."""
_ID = re.compile(r"[a-z]+-[0-9]{1,18}")
_AS_ZEROS = bytes.maketrans(b"123456789", b"0" * 9)
_LONG_NUMBER = b"0" * 19
_ENCODER = json.JSONEncoder(ensure_ascii=False, separators=(",", ":"), check_circular=False, allow_nan=False)


@dataclass(slots=True)
class Adjustment:
    """What an adjustment has besides its differences. ``reason`` is escaped as databases hold it.

    ``total`` replaces the outputs before the offsets ``results`` and ``corrections``, which are listed by partition.
    """

    id: str
    reason: str
    total: Total | None = None
    results: tuple[int, ...] = ()
    corrections: tuple[int, ...] = ()

    @property
    def number(self) -> int:
        """The number of its entry in the journal."""
        return int(self.id.rpartition("-")[2])


Parsed = tuple[Total, int | None, Adjustment | None]
"""What an output adds to its window; its ``late_by_ms``, unless it is a result; and the rest of an adjustment."""


def parse(value: bytes) -> dict[str, Any]:
    """Parse JSON. orjson is faster, but rounds integers of more than 64 bits. Raises ValueError and UnreadableError."""
    try:
        if _LONG_NUMBER not in value.translate(_AS_ZEROS):
            return orjson.loads(value)  # type: ignore[no-any-return]
    except orjson.JSONDecodeError:
        pass
    return _DECODER.decode(value.decode())  # type: ignore[no-any-return]


def parse_all(values: Sequence[bytes]) -> list[dict[str, Any]]:
    """Apply :func:`parse` to many values, with one search for long numbers."""
    if _LONG_NUMBER not in b" ".join(values).translate(_AS_ZEROS):
        with suppress(orjson.JSONDecodeError):
            return [*map(orjson.loads, values)]
    return [*map(parse, values)]


def to_json(members: Any) -> bytes:
    """Spell a value as the job does."""
    return _ENCODER.encode(members).encode()


def read_output(record: Mapping[str, Any]) -> Parsed:
    """Read the members of an output from ``count`` on. Raises UnreadableError, or one of :data:`MALFORMED`."""
    if has_plain_members(record) and is_count(count := record["count"]):
        return Total(count, 0, read_sums(record), False, {}), None, None
    if record.get("version", 1) != 1:
        raise UnreadableError("it was written by a newer version of surecount; rebuild the view with that one")
    count, late_by_ms, about = record["count"], record.get("late_by_ms"), record.get("adjustment")
    if not (is_count(count) or (about and late_by_ms == 0 and type(count) is int and abs(count) <= _MAX_COUNT)):
        raise UnreadableError("its count is out of range")
    if about is not None:
        parts = read_differences(record) | read_unsettled(about)
        return Total(count, count, read_sums(record), False, parts), 0, _adjustment(about)
    total = Total.of(record)
    if late_by_ms is not None:
        if type(late_by_ms) is not int or abs(late_by_ms) >= 1 << 63:
            raise UnreadableError("its late_by_ms is not an integer of 64 bits")
        total.late = count
    return total, late_by_ms, None


def has_plain_members(record: Mapping[str, Any]) -> bool:
    """Whether an output has only the members that each one has."""
    return record.keys() == _PLAIN


def is_count(value: object) -> bool:
    """Whether a result or an ordinary correction may have this count."""
    return type(value) is int and 0 < value <= _MAX_COUNT


def _adjustment(about: Mapping[str, Any]) -> Adjustment:
    if not _ID.fullmatch(about["id"]):
        raise UnreadableError("its adjustment has no id of a journal entry")
    entry, reason = about["id"], ordered_text(about["reason"])
    if about.get("total") is None:
        return Adjustment(entry, reason)
    total = Total.of(about["total"])
    results, corrections = tuple(about["as_of"]["results"]), tuple(about["as_of"]["corrections"])
    if not ({*map(type, (*results, *corrections))} <= {int} and 0 <= total.count <= _MAX_COUNT):
        raise UnreadableError("the total of its adjustment has a count or an offset that is out of range")
    return Adjustment(entry, reason, total, results, corrections)


def _refuse(constant: str) -> None:
    raise UnreadableError(f"it has the value {constant}")


_DECODER = json.JSONDecoder(parse_constant=_refuse)
