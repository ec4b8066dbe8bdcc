"""Check the sums of a draft against its sample: for readings of a counter, and for records that repeat an event."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator, Sequence
from itertools import combinations, repeat
from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from surecount._util.wording import plural
from surecount.feed.draft import measures
from surecount.feed.draft.columns import Column, Value, text_of

Ints = NDArray[np.int64]

_FEWEST_RISES = 3
_RISES_OF_A_COUNTER = 10
_RISES_PER_RESET = 10
_RISES_OF_STEPS = 2
_OF_ONE_REQUEST = {"sc-bytes", "cs-bytes", "time-taken"}
"""Amounts that the W3C log format defines for a single request."""
_MOST_SERIES_FIELDS = 8
_MOST_PAIRED_FIELDS = 4
_MOST_COPIES = 10
"""Records with one id, on average. A field with larger groups names a kind of events."""
_MOST_REMARKS = 3
_ID_NAME = re.compile(r"(id|uuid|guid|ulid)\d*")
_OF_EVENTS = "event|request|req|message|msg|transaction|txn?|order|invoice|call|response|trace"
_OF_STEPS = re.compile(f"{_OF_EVENTS}|run|job|task|session|conversation|thread|parent")
_GLUED_ID_NAME = re.compile(f"({_OF_EVENTS})id")
_EVENT_ID_PATH = re.compile(rf"(?i)({_OF_EVENTS})[\W_]?id$")
_WEAK_ID_WORDS = {"key", "no", "nr", "number", "ref", "reference", "hash", "token"}
_UUID = re.compile(r"(?i)[0-9a-f]{8}(-?[0-9a-f]{4}){3}-?[0-9a-f]{12}")


class RepeatedId(NamedTuple):
    """A remark on a field like an id. It ``may_be_event_id`` by its name, and since most repeats look like copies."""

    field: Column
    fact: str
    text: str
    may_be_event_id: bool


class Rising(NamedTuple):
    """A remark on a sum that only rises. It ``is_likely`` a counter if it rises too often for chance."""

    text: str
    is_likely: bool


def id_of_copies(fields: Sequence[Column], all_fields: Sequence[Column]) -> Column | None:
    """Return a field that is named like an event's id, and repeats only in records that are equal in all fields."""
    named = [field for field in fields if _is_like_an_id(field) and _may_name_events(field, ()) and not field.nulls]
    for field in sorted(named, key=lambda field: field.name.lower() != "id"):
        repeats = _repeats(field, None)
        if not repeats or "" in field.counts:
            continue
        if all(other.by_row.get(first) == other.by_row.get(row) for other in all_fields for first, row in repeats):
            return field
    return None


def counters(
    sums: Sequence[Column], keys: Sequence[Column], others: Sequence[Column], order: Sequence[int]
) -> Iterator[Rising]:
    """Yield a remark for each summed field that only rises: in all records, or in those of each key or other field.

    ``order`` has the rows by their event times.
    """
    sums = [column for column in sums if column.name not in _OF_ONE_REQUEST]
    if not sums:
        return
    fields = measures.keys(others)[:_MOST_SERIES_FIELDS]
    likeliest = [*keys, *fields][:_MOST_PAIRED_FIELDS]
    series = [(), tuple(keys), *((field,) for field in (*keys, *fields)), *combinations(likeliest, 2)]
    rows = 1 + max([*order, *(column.rows[-1] for column in (*sums, *keys, *fields) if column.rows)], default=0)
    by_time = np.array(order, np.int64)
    codes = {field: _codes(field, rows)[by_time] for field in (*keys, *fields)}
    neighbours = {group: _neighbours([codes[field] for field in group], len(order)) for group in series}
    for column in sums:
        readings = _readings(column, rows)[by_time]
        for group, (places, series_numbers) in neighbours.items():
            rises = _rises(readings[places], series_numbers, _ordinary_rises(column, group))
            if rises >= _FEWEST_RISES:
                within = f" for each {' and '.join(field.name for field in group)}" if group else ""
                text = (
                    f"{column.name} only rises{within}, as a counter does. If it is one, its sum means nothing: the "
                    "usage is its max less the max of the window before. Use max in place of sum."
                )
                yield Rising(text, rises >= _RISES_OF_A_COUNTER)
                break


def _codes(field: Column, rows: int) -> Ints:
    """A number below ``rows`` for the value in each row, or ``rows`` for none. Equal values get equal numbers."""
    codes = np.full(rows, rows, np.int64)
    codes[field.rows] = field.codes
    return codes


def _readings(column: Column, rows: int) -> NDArray[np.float64]:
    """The number in each row, or NaN."""
    readings = np.full(rows, np.nan)
    floats = {value: float(text_of(value)) for value in column.numbers}  # twice as fast as from a Decimal
    readings[column.rows] = [*map(floats.get, column.values, repeat(np.nan))]
    return readings


def _neighbours(codes: Sequence[Ints], rows: int) -> tuple[Ints, Ints]:
    """Sort rows into a series for each combination of codes. Return their places, and the number of their series."""
    combined = np.zeros(rows, np.int64)
    for own in codes:
        combined = combined * (own.max(initial=0) + 1) + own
        if len(codes) > 2:  # keep the product small
            combined = np.unique(combined, return_inverse=True)[1]
    places = np.argsort(combined, kind="stable")
    return places, combined[places]


def _ordinary_rises(amount: Column, group: Sequence[Column]) -> int:
    """How often an amount may rise in each series without being a counter.

    The steps of a trace or an order come in a fixed order, often the cheap ones first. And a price goes up one day.
    """
    for field in group:
        is_of_steps = _is_like_an_id(field) or any(map(_OF_STEPS.fullmatch, field.words))
        if is_of_steps and not measures.names_a_party(field):
            return _RISES_OF_STEPS
    return int(measures.is_money(amount))


def _rises(readings: NDArray[np.float64], series: Ints, ordinary: int) -> int:
    """How often readings rise within their series, beyond the ``ordinary`` rises of each; 0 if they also fall.

    A counter may be reset now and then.
    """
    is_read = np.isfinite(readings)
    readings, series = readings[is_read], series[is_read]
    steps = np.where(np.diff(series) == 0, np.diff(readings), 0)
    if (steps > 0).sum() < _RISES_PER_RESET * (steps < 0).sum():
        return 0
    # After a 0, a reading and an amount are the same number, so that rise tells nothing.
    _, rises = np.unique(series[1:][(steps > 0) & (readings[:-1] != 0)], return_counts=True)
    return int(np.maximum(rises - ordinary, 0).sum())


def repeated_ids(
    fields: Sequence[Column],
    event_id: Sequence[Column],
    keys: Sequence[Column],
    sums: Sequence[Column],
    time: Column | None,
) -> list[RepeatedId]:
    """Return a remark for each field that is like an id, and has a value in several records that count."""
    counted = _first_of_each(event_id) if event_id else None
    remarks = []
    for field in sorted(filter(_is_like_an_id, fields), key=lambda field: -len(field.counts)):
        repeats = _repeats(field, counted)
        if not repeats:
            continue
        has_small_groups = len(field.values) <= _MOST_COPIES * len(field.counts)
        compared = [*sums, *keys]
        # Equal amounts are evidence only if amounts vary. Else the times have to agree, unless repeats are rare.
        is_common = 2 * len(repeats) > len(field.values)
        if time is not None and is_common and not (has_small_groups and any(map(_varies, sums))):
            compared.append(time)
        unlike = sum(any(one.by_row.get(first) != one.by_row.get(row) for one in compared) for first, row in repeats)
        if 2 * unlike < len(repeats) or (has_small_groups and _may_name_events(field, keys)):
            differing = f", {unlike:,} of them with other values" if unlike else ""
            option = f"--event-id {shlex.quote(field.name)}"
            hint = f"If they are copies, give {option}."
            if 2 * unlike >= len(repeats):
                hint = f"These are no copies: {option} would count only the first of each."
            fact = f"{plural(len(repeats), 'records repeat', of=field.total)} a value of {field.name}{differing}"
            may_be_event_id = 2 * unlike < len(repeats) and has_small_groups and not measures.names_a_party(field)
            may_be_event_id |= 2 * unlike < len(repeats) and bool(_EVENT_ID_PATH.search(field.name))
            remarks.append(RepeatedId(field, fact, f"{fact}. Assumed: all count. {hint}", may_be_event_id))
    return remarks[:_MOST_REMARKS]


def _may_name_events(field: Column, keys: Sequence[Column]) -> bool:
    """Whether a name is that of an event's id, and not that of a customer's or another group's."""
    if _EVENT_ID_PATH.search(field.name):
        return True
    return _has_id_name(field) and not measures.names_a_party(field) and field not in keys


def _has_id_name(field: Column) -> bool:
    last = "".join(field.words[-1:])
    return bool(_ID_NAME.fullmatch(last) or _GLUED_ID_NAME.fullmatch(last)) or "idempotency" in field.words


def _is_like_an_id(field: Column) -> bool:
    if field.kind not in ("string", "int") or not field.values:
        return False
    has_uuids = all(_UUID.fullmatch(text_of(value)) for value in field.values[:10])
    return _has_id_name(field) or has_uuids or not _WEAK_ID_WORDS.isdisjoint(field.words[-1:])


def _first_of_each(event_id: Sequence[Column]) -> set[int]:
    """The rows that deduplication keeps."""
    first: dict[tuple[Value | None, ...], int] = {}
    for row in event_id[0].rows:
        first.setdefault(tuple(field.by_row.get(row) for field in event_id), row)
    return {*first.values()}


def _repeats(field: Column, counted: set[int] | None) -> list[tuple[int, int]]:
    """Each counted row that repeats a value, after the first row with that value."""
    if len(field.counts) == len(field.values):
        return []
    first: dict[Value, int] = {}
    pairs = []
    for row, value in field.by_row.items():
        if value != "" and (counted is None or row in counted) and first.setdefault(value, row) != row:
            pairs.append((first[value], row))
    return pairs


def _varies(column: Column) -> bool:
    """Whether two records at random would mostly have different values."""
    return 2 * sum(times**2 for times in column.counts.values()) <= len(column.values) ** 2
