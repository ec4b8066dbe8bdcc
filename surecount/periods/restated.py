"""How a rebuilt generation differs from the statement of a period. These rows are adjustments of the period.

Each is spelled like an adjustment, with ``total`` in place of ``adjustment``. They are stored like a statement.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from heapq import merge
from itertools import groupby
from typing import Any

from surecount.config import Pipeline
from surecount.engine.times import to_rfc3339
from surecount.journal.entries import Rebuild, Restated, Span
from surecount.journal.parts import read_statement
from surecount.outputs.parsing import parse
from surecount.outputs.totals import Total
from surecount.periods import rows

_STATED, _REBUILT = 0, 1
_NO_PARTITION = -1
"""Sorts these rows before the corrections of their window."""


def differences(stated: Iterable[bytes], rebuilt: Iterable[bytes]) -> Iterator[dict[str, Any]]:
    """Compare two sorted sets of rows. Yields the keys and windows whose numbers differ."""
    ordered = merge(_ordered(stated, _STATED), _ordered(rebuilt, _REBUILT), key=lambda item: item[:2])
    for _, same in groupby(ordered, lambda item: item[0]):
        by_side = {side: row for _, side, row in same}
        before, after = (Total.of(by_side[side]) if side in by_side else None for side in (_STATED, _REBUILT))
        if before and after and _agree(before, after):
            continue
        row = next(iter(by_side.values()))
        identity = {name: row[name] for name in ("aggregate", "key", "start", "end")}
        nothing = (before or after).minus(before or after)  # type: ignore[union-attr, arg-type]
        change = (after or nothing).minus(before or nothing)
        yield identity | change.differences() | {"total": after.members() if after else {"count": 0, "sum": {}}}


def _ordered(lines: Iterable[bytes], side: int) -> Iterator[tuple[tuple[str, int, bytes, int], int, rows.Row]]:
    return ((rows.order_of(row), side, row) for row in map(rows.read, lines))


def _agree(before: Total, after: Total) -> bool:
    shared = before.values.keys() & after.values.keys()
    return before.count == after.count and all(after.agrees(before, name) for name in shared)


def adjustments(pipeline: Pipeline, switch: Rebuild, period: str, span: Span) -> Iterator[dict[str, Any]]:
    """The stored rows of some windows, as the corrections topic would have them. Raises SurecountError."""
    restated = _of_period(switch, period)
    for number, line in enumerate(read_statement(pipeline, restated) if restated.digest else ()):
        row = parse(line)
        if span.has(row["aggregate"], rows.ms_of(row["start"])):
            about = {"id": switch.id, "reason": switch.reason, "total": row.pop("total")}
            yield row | {"late_by_ms": 0, "adjustment": about, "partition": _NO_PARTITION, "offset": number}


def why_incomplete(switch: Rebuild, period: str, span: Span) -> str | None:
    """Say why the stored rows are not all differences of some windows."""
    if span.aggregate not in _of_period(switch, period).totals:
        return f"{switch.id} could not compare {span.aggregate}, which it counts with other keys, windows or measures"
    if switch.lacks_until is not None and span.begin <= switch.lacks_until:
        return f"{switch.id} lacked raw records until {to_rfc3339(switch.lacks_until)}, and left these windows out"
    return None


def _of_period(switch: Rebuild, period: str) -> Restated:
    return next(one for one in switch.restated if one.name == period)
