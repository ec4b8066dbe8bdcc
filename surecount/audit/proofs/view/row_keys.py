"""The rows of a view's tables to which a result or a correction adds, as docs/guides/queries.md describes them.

Each aggregate has three tables. A row key is a tuple that begins with the table and the aggregate, and ends with
start and end of the window. Between them it has:

- ``WINDOWS``: name and value of each key field
- ``ALL_KEYS``: nothing
- ``CORRECTIONS``: partition, offset, name and value of each key field

The numbers of a row are ``count``, ``late`` and ``late_by_ms``, and its measures as ``COLUMN.FIELD``, such as
``sum.amount`` and ``avg_count.tokens``. A measure without values is left out.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from decimal import Decimal
from functools import lru_cache
from hashlib import sha256
from typing import Any, NamedTuple

from surecount.audit.measures import CLASSES
from surecount.audit.measures.base import REMAINDER
from surecount.audit.measures.extremes import ORDERED
from surecount.audit.outputs.results import MalformedError
from surecount.audit.proofs.adjustments.outputs import Stated, Untyped, of_any_type
from surecount.audit.proofs.adjustments.tally import Name, Tally
from surecount.audit.proofs.view.digests import Numbers, RowKey
from surecount.audit.records import times
from surecount.audit.records.times import stored_time

WINDOWS, ALL_KEYS, CORRECTIONS = "windows", "windows of all keys", "corrections"

ID, REASON = "adjustment.id", "adjustment.reason"
"""An adjustment has these in ``CORRECTIONS``."""
_COUNTING = [kind for kind, measure in CLASSES.items() if measure.needs_sets]
OF_ONE_KEY = ("lower_bound.", *(f"{mark}{kind}." for kind in _COUNTING for mark in ("", "partial_", "unsettled_")))
"""How the names of the numbers begin that ``ALL_KEYS`` lacks."""

KEY_BYTES = 2_400
"""A view cuts the texts of a key that would be longer."""
_PRESENT = {measure.presence: measure for measure in CLASSES.values()}
_MARKS = {f"{mark}_{kind}": (mark, kind) for mark in ("partial", "unsettled") for kind in CLASSES}
_MARKS |= {"lower_bound": ("lower_bound", _COUNTING[0])}
_PLAIN = {"aggregate", "key", "start", "end", "count", "sum", REMAINDER, "late_by_ms"}
"""The members of most outputs, which need no look for other measures and marks."""
_UNTYPED = Untyped()
_DOUBLES, _DECIMALS = json.JSONDecoder(), json.JSONDecoder(parse_float=Decimal)


class Source(NamedTuple):
    """The record of some numbers. An adjustment has an ``entry``, and may have a ``total`` as of some offsets."""

    partition: int
    offset: int
    late_by_ms: int | None
    entry: str | None = None
    total: dict[str, Any] | None = None
    as_of: dict[str, list[int]] | None = None


class Sourced(dict[str, Any]):
    """The numbers that a record adds to ``WINDOWS``."""

    __slots__ = ("source",)
    source: Source


def rows_of(
    partition: int, offset: int, value: bytes | None, *, is_rounded: bool = False
) -> Iterator[tuple[RowKey, Numbers]]:
    """What a record adds to each row. Nothing for a malformed record, which the audit of the jobs reports.

    It ``is_rounded`` if a view of an earlier release has read it: a float sum as its text, and without its remainder.
    """
    try:
        record: dict[str, Any] = (_DECIMALS if is_rounded else _DOUBLES).decode((value or b"").decode())
        about = record.get("adjustment")
        for members in (record, about and about.get("total")) if is_rounded else ():
            (members or {}).pop(REMAINDER, None)
        aggregate, key, late_by_ms = record["aggregate"], record["key"], record.get("late_by_ms")
        fields = [part for name, of_key in key.items() for part in (name, stored_key(of_key, len(key)))]
        window = stored_time(_ms(record["start"])), stored_time(_ms(record["end"]))
        source = Source(partition, offset, late_by_ms)
        told: dict[str, Any] = {}
        if about:
            adjustment = _UNTYPED.about(about)
            stated = _UNTYPED.stated(record, is_strict=True, is_change=True)
            cells = cells_of(stated._replace(unsettled=adjustment.unsettled))
            told = {ID: adjustment.entry, REASON: adjustment.reason.translate(ORDERED)}
            total, as_of = (cells_of(adjustment.total), {**adjustment.as_of}) if adjustment.total else (None, None)
            source = Source(partition, offset, late_by_ms, adjustment.entry, total, as_of)
        elif record.keys() <= _PLAIN and type(record["count"]) is int:
            cells = {"count": record["count"]}
            for name, one in record["sum"].items():
                cells[f"sum.{name}"] = one if type(one) is int else of_any_type(("sum", name)).read_from(record)
        else:
            cells = cells_of(_UNTYPED.stated(record, is_strict=True))
    except (MalformedError, ValueError, KeyError, TypeError, AttributeError, ArithmeticError):
        return
    numbers = Sourced(cells, late=0 if late_by_ms is None else cells["count"])
    numbers.source = source
    yield (WINDOWS, aggregate, *fields, *window), numbers
    yield (ALL_KEYS, aggregate, *window), numbers if record.keys().isdisjoint(_COUNTING) else of_all_keys(numbers)
    if late_by_ms is not None:
        row_key = (CORRECTIONS, aggregate, partition, offset, *fields, *window)
        yield row_key, {**cells, "late_by_ms": late_by_ms, **told}


def of_all_keys(numbers: Mapping[str, Any]) -> dict[str, Any]:
    """Those numbers of a key that are merged over all keys."""
    return {name: numbers[name] for name in _of_all_keys(*numbers)}


@lru_cache(maxsize=4096)
def _of_all_keys(*names: str) -> list[str]:
    return [name for name in names if not name.startswith(OF_ONE_KEY)]


def cells_of(stated: Stated) -> dict[str, Any]:
    """The count, the measures and the marks of a row."""
    cells: dict[str, Any] = {"count": stated.tally.count}
    for name in stated.has:
        cells |= CLASSES[name[0]].cells(name[1], stated.tally.values.get(name))
        if name[0] in _COUNTING:
            cells[f"lower_bound.{name[1]}"] = name in stated.lower_bound
    if stated.partial_measures or stated.unsettled:
        marks = {"partial": stated.partial_measures, "unsettled": stated.unsettled}
        cells |= {f"{mark}_{kind}.{field}": True for mark, names in marks.items() for kind, field in names}
    return cells


def stated_of(cells: Mapping[str, Any]) -> Stated:
    """Undo :func:`cells_of`."""
    has, marks = _columns(*cells)
    values = {name: value for name in has if (value := CLASSES[name[0]].of_cells(name[1], cells)) is not None}
    if not any(cells[column] for column in marks):
        return Stated(Tally(cells["count"], values, {}), has)
    lower_bound, unsettled, partial = (
        frozenset(name for column, (its, name) in marks.items() if its == mark and cells[column])
        for mark in ("lower_bound", "unsettled", "partial")
    )
    return Stated(Tally(cells["count"], values, {}), has, lower_bound, unsettled, False, partial)


@lru_cache(maxsize=4096)
def _columns(*names: str) -> tuple[frozenset[Name], dict[str, tuple[str, Name]]]:
    """The measures of a row with these columns, and for each column of a mark, that mark and its measure."""
    split = [(name, *name.partition(".")[::2]) for name in names]
    has = frozenset((_PRESENT[column].kind, field) for _, column, field in split if column in _PRESENT)
    return has, {
        name: (_MARKS[column][0], (_MARKS[column][1], field)) for name, column, field in split if column in _MARKS
    }


def stored_key(value: str | int | bool | None, fields: int) -> str | int | bool | None:
    """The value of a key field as databases hold it, in a key with this number of ``fields``.

    NUL and the escape character ␀ are escaped. A long text is cut, and its SHA-256 follows.
    """
    if value is None or isinstance(value, int):  # also a boolean
        return value
    text = str(value)
    escaped = text.replace("␀", "␀␀").replace("\0", "␀0")
    data, limit = escaped.encode(), KEY_BYTES // fields
    if len(data) <= limit:
        return escaped
    kept = data[: max(0, limit - 80)].decode(errors="ignore").rstrip("␀")
    return f"{kept}␀#{sha256(text.encode()).hexdigest()}"


@lru_cache(maxsize=4096)
def _ms(text: str) -> int:
    ms = times.parse_rfc3339(text)
    if ms is None:
        raise ValueError(f"{text!r} is not a time")
    return ms
