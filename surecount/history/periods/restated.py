"""The rows that a switch stores for a period, in the topic of periods and like a statement.

1. The old generation's rows in the period's list of adjustments, each with its ``id``.
2. How the new generation differs from the statement and all rows so far. Each of these is spelled like an adjustment,
   with ``total`` in place of ``adjustment``.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from heapq import merge
from itertools import groupby
from typing import Any, NamedTuple

from surecount.history.evidence import continuous
from surecount.history.journal.entries import Close, Kept, Rebuild
from surecount.history.journal.parts import read_statement
from surecount.history.outputs.measures import ADDITIVE, Name
from surecount.history.outputs.parsing import parse
from surecount.history.outputs.totals import Total, read_differences, read_sums
from surecount.history.periods import rows
from surecount.model.config import Pipeline

_STATED, _TOLD, _REBUILT = 0, 1, 2
_NO_PARTITION = -1
"""Sorts the differences of a switch before the corrections of its generation."""


class Stored(NamedTuple):
    """A row, as the corrections topic of its ``generation`` has it or would have it.

    It is not ``is_listed`` if billing may have been told of it before, under another id.
    """

    generation: int
    row: dict[str, Any]
    is_listed: bool


class Difference(NamedTuple):
    """A row to store. With ``is_amount``, its count or a sum or an average differs, and not only another measure."""

    row: dict[str, Any]
    is_amount: bool


class _Billed(NamedTuple):
    """A key and window after its adjustments.

    ``added`` has its count, sums and averages. ``whole`` has the other measures, unless an adjustment lacks its total.
    """

    added: Total
    whole: Total | None


def differences(
    stated: Iterable[bytes], told: Iterable[bytes], rebuilt: Iterable[bytes], billed: Mapping[str, Collection[Name]]
) -> Iterator[Difference]:
    """Yield the keys and windows that are not as billing was told. ``billed`` are the measures of each aggregate.

    All rows are sorted like a statement. The ``told`` rows of one key and window are in the order of the list.
    """
    sides = _ordered(stated, _STATED), _ordered(told, _TOLD), _ordered(rebuilt, _REBUILT)
    for (aggregate, *_), same in groupby(merge(*sides, key=lambda item: item[:2]), lambda item: item[0]):
        by_side: tuple[list[rows.Row], ...] = [], [], []
        for _, side, row in same:
            by_side[side].append(row)
        measures = billed[aggregate]
        before = _billed(by_side[_STATED], by_side[_TOLD])
        after = Total.of(by_side[_REBUILT][0]) if by_side[_REBUILT] else None
        is_amount = not _have_same_amounts(before.added, after, measures)
        if is_amount or not _have_same_others(before.whole, after, measures):
            identity = {name: row[name] for name in ("aggregate", "key", "start", "end")}
            yield Difference(identity | _change(before.added, after), is_amount)


def _ordered(lines: Iterable[bytes], side: int) -> Iterator[tuple[rows.Order, int, rows.Row]]:
    # Outputs have their floats as the job has written them.
    read = parse if side == _TOLD else rows.read
    return ((rows.order_of(row), side, row) for row in map(read, lines))


def _billed(stated: Sequence[rows.Row], told: Sequence[rows.Row]) -> _Billed:
    added = Total.of(stated[0]) if stated else Total(0, 0, {})
    whole: Total | None = added
    for row in told:
        if (adjustment := row.get("adjustment")) is not None:
            change = Total(row["count"], 0, read_sums(row), False, read_differences(row))
            whole = Total.of(adjustment["total"]) if adjustment.get("total") else None
        else:
            change = Total.of(row)
            if whole is not None:
                whole = whole.plus(change) if whole.count else change
        added = added.joined(change)
    return _Billed(added, whole)


def _have_same_amounts(before: Total, after: Total | None, measures: Collection[Name]) -> bool:
    after = after or before.minus(before)
    shared = before.values.keys() & after.values.keys() & {name for name in measures if name[0] in ADDITIVE}
    return before.count == after.count and all(after.agrees(before, name) for name in shared)


def _have_same_others(before: Total | None, after: Total | None, measures: Collection[Name]) -> bool:
    if before is None or after is None:
        return True
    shared = before.values.keys() & after.values.keys() & {name for name in measures if name[0] not in ADDITIVE}
    # A number that may be wrong is no reason to change a bill.
    shared -= after.lower_bound | after.unsettled
    return all(after.agrees(before, name) for name in shared)


def _change(before: Total, after: Total | None) -> dict[str, Any]:
    if after is None:
        return before.minus(before).minus(before).differences() | {"total": {"count": 0, "sum": {}}}
    return after.minus(before).differences() | {"total": after.members()}


def stored_rows(pipeline: Pipeline, switch: Rebuild, close: Close) -> Iterator[Stored]:
    """The rows that a switch has stored for a period. Raises SurecountError."""
    restated, kept = continuous.restated_by(switch, close), switch.kept.get(close.name, Kept())
    for number, line in enumerate(read_statement(pipeline, restated) if restated.digest else ()):
        row = parse(line)
        if number < kept.rows:
            yield Stored(row.pop("generation"), row, is_listed=True)
            continue
        about = {"id": switch.id, "reason": switch.reason, "total": row.pop("total")}
        row |= {"late_by_ms": 0, "adjustment": about, "partition": _NO_PARTITION, "offset": number}
        yield Stored(switch.generation, row, is_listed=row["aggregate"] not in kept.forgotten)
