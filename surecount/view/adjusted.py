"""Merge the outputs of a key and window that has adjustments, in any order. Pure.

Its numbers are the total of the newest adjustment that has one, merged with the outputs since. Without such a total,
they are its results and corrections, plus the differences of its adjustments. docs/journal.md has the rules.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace
from decimal import Decimal
from typing import Any, NamedTuple

import orjson

from surecount.view.measures import LOWER_BOUND, ROLES, mark_of, merged, unsettled_of
from surecount.view.records import Adjustment, Total, Window
from surecount.view.tables import lite_number
from surecount.view.values import add

Output = tuple[int, int, Window]
"""A result, correction or adjustment, after its partition and offset."""


def total_of(window: Window) -> Total:
    """Return a result or a correction as a total, to which others can be added."""
    late = 0 if window.late_by_ms is None else window.count
    return Total(window.count, late, window.sums, window.is_partial, window.parts)


class Correction(NamedTuple):
    """A correction as its table has it. ``adjustment`` is the id, if it is one."""

    partition: int
    offset: int
    late_by_ms: int
    adjustment: str | None
    total: Total

    @classmethod
    def of(cls, output: Output) -> Correction:
        """Convert a record of the corrections topic."""
        partition, offset, window = output
        adjustment = window.adjustment.id if window.adjustment else None
        return cls(partition, offset, window.late_by_ms or 0, adjustment, total_of(window))


@dataclass(slots=True)
class Adjusted:
    """What has to be kept of a key and window, besides its corrections.

    - ``ordinary``: its results and ordinary corrections, merged; None before the first one.
    - ``newest``: the newest adjustment that has a total.
    - ``results``: single results, by partition and offset.
    - ``has_unlisted``: whether ``results`` lacks some that were merged before the first adjustment was read.
    """

    ordinary: Total | None = None
    newest: Adjustment | None = None
    results: dict[tuple[int, int], Total] = field(default_factory=dict)
    has_unlisted: bool = False

    @property
    def in_results(self) -> int:
        """The count of all results that were read."""
        return self.ordinary.count - self.ordinary.late if self.ordinary else 0

    def add(self, output: Output, *, is_merged: bool = False) -> None:
        """Take note of an output. ``is_merged`` if ``ordinary`` has it already."""
        partition, offset, window = output
        if (adjustment := window.adjustment) is not None:
            if adjustment.total and (self.newest is None or _number(adjustment.id) > _number(self.newest.id)):
                self.newest = adjustment
            return
        total = total_of(window)
        if not is_merged:
            self.ordinary = total if self.ordinary is None else plus(self.ordinary, total)
        if window.late_by_ms is None:
            self.results[partition, offset] = total

    def lacks_results(self, corrections: Iterable[Correction]) -> bool:
        """Whether a result from after the newest total was read before it, and is not listed. The counts tell that.

        A closed window gets a further result only from a job that was started without its state.
        """
        newest = self.newest
        if not self.has_unlisted or newest is None or newest.total is None:
            return False
        replaced = newest.total.count - sum(one.total.count for one in corrections if not self._is_later(one))
        return self.in_results > replaced + sum(one.count for one in self._later_results())

    def merged(self, corrections: Sequence[Correction], horizon_ms: int) -> Total | None:
        """The row of the key and window, given all its corrections and adjustments. None if it has no row."""
        later = [one for one in corrections if self._is_later(one)]
        if self.newest is None:
            row = self.ordinary
        else:
            row = self.newest.total
            assert row is not None
            ordinary = [(one, 0) for one in self._later_results()]
            ordinary += [(_not_partial(one.total), one.late_by_ms) for one in later if not one.adjustment]
            for total, late_by_ms in ordinary:
                more = _unsettled(total) if late_by_ms <= horizon_ms else total
                # An empty total has no record that could lack a measure.
                row = plus(row, more) if row.count else _changed(more, row)
        if row is None:  # the window is still open, or its result has not been read
            return None
        for one in later:
            if one.adjustment:
                row = _changed(row, one.total)
        late = sum(one.total.count for one in corrections)
        return Total(row.count, late, row.sums, row.is_partial, row.parts) if row.count else None

    def _is_later(self, correction: Correction) -> bool:
        """Whether the newest total lacks a correction."""
        if self.newest is None:
            return True
        is_after = _is_from(self.newest.corrections, correction.partition, correction.offset)
        return is_after and correction.adjustment != self.newest.id

    def _later_results(self) -> list[Total]:
        offsets = self.newest.results if self.newest else ()
        return [total for at, total in self.results.items() if _is_from(offsets, *at)]

    def to_json(self) -> str:
        """Write it as JSON. What a total has replaced is left out."""
        ordinary, newest = self.ordinary, self.newest
        content = {
            "ordinary": ordinary and _written(Total(ordinary.count, ordinary.late, {}) if newest else ordinary),
            "newest": newest
            and newest.total
            and (newest.id, _written(newest.total), newest.results, newest.corrections),
            "results": [
                (*at, _written(one)) for at, one in self.results.items() if not newest or _is_from(newest.results, *at)
            ],
            "has_unlisted": self.has_unlisted,
        }
        return orjson.dumps(content).decode()

    @classmethod
    def of_json(cls, text: str) -> Adjusted:
        """Read the output of :meth:`to_json`."""
        content = orjson.loads(text)
        ordinary, newest = content["ordinary"], content["newest"]
        return cls(
            ordinary and _read(*ordinary),
            newest and Adjustment(newest[0], "", _read(*newest[1]), tuple(newest[2]), tuple(newest[3])),
            {(partition, offset): _read(*total) for partition, offset, total in content["results"]},
            content["has_unlisted"],
        )


def plus(one: Total, other: Total) -> Total:
    """Merge two totals, whose counts may be 0. A measure that only one has is dropped."""
    sums = {name: add(value, other.sums[name]) for name, value in one.sums.items() if name in other.sums}
    parts = merged(one.parts, other.parts) if one.parts or other.parts else {}
    return Total(one.count + other.count, one.late + other.late, sums, one.is_partial or other.is_partial, parts)


def _changed(row: Total, differences: Total) -> Total:
    """Add the differences of an adjustment. They leave alone the measures that they lack."""
    added = plus(row, differences)
    return replace(added, sums={**row.sums, **added.sums}, parts={**row.parts, **added.parts})


def _not_partial(total: Total) -> Total:
    """The job marks each correction of a window that began before an upgrade. Only the total knows if that holds."""
    return replace(total, parts={at: value for at, value in total.parts.items() if not at[0].startswith(mark_of(""))})


def _unsettled(total: Total) -> Total:
    """Mark the distinct counts of an output after a total. The job has counted by its own sets, not the total's."""
    names = [name for role, name in total.parts if role == "distinct" and not total.parts.get((LOWER_BOUND, name))]
    return replace(total, parts={**total.parts, **{(unsettled_of("distinct"), name): True for name in names}})


def _is_from(offsets: Sequence[int], partition: int, offset: int) -> bool:
    return partition >= len(offsets) or offset >= offsets[partition]


def _number(adjustment: str) -> int:
    return int(adjustment.rpartition("-")[2])


def _written(total: Total) -> tuple[Any, ...]:
    sums = {name: lite_number(value) for name, value in total.sums.items()}
    parts = [
        (role, name, lite_number(value) if ROLES[role].holds == "number" else value)
        for (role, name), value in total.parts.items()
    ]
    return total.count, total.late, sums, total.is_partial, parts


def _read(count: int, late: int, sums: dict[str, Any], is_partial: bool, parts: list[Any]) -> Total:
    amounts = {name: Decimal(value) if type(value) is str else value for name, value in sums.items()}
    values = {
        (role, name): Decimal(value) if type(value) is str and ROLES[role].holds == "number" else value
        for role, name, value in parts
    }
    return Total(count, late, amounts, is_partial, values)
