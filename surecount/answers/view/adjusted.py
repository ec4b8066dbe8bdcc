"""What the view keeps of a key and window that has adjustments, to merge later outputs with. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from decimal import Decimal
from typing import Any

import orjson

from surecount.answers.view.records import Adjustment, Total, Window
from surecount.answers.view.tables import lite_number
from surecount.history.outputs import merging
from surecount.history.outputs.measures import ROLES

Output = tuple[int, int, Window]
"""A result, correction or adjustment, after its partition and offset."""


def total_of(window: Window) -> Total:
    """Return a result or a correction as a total, to which others can be added."""
    late = 0 if window.late_by_ms is None else window.count
    return Total(window.count, late, window.sums, window.is_partial, window.parts)


@dataclass(slots=True)
class Adjusted(merging.Merging):
    """``has_unlisted``: whether ``results`` lacks some that were merged before the first adjustment was read."""

    has_unlisted: bool = False

    @property
    def in_results(self) -> int:
        """The count of all results that were read."""
        return self.ordinary.count - self.ordinary.late if self.ordinary else 0

    def add(self, output: Output, *, is_merged: bool = False) -> None:
        """Take note of an output. ``is_merged`` if ``ordinary`` has it already."""
        partition, offset, window = output
        self.take(partition, offset, (total_of(window), window.late_by_ms, window.adjustment), is_merged=is_merged)

    def lacks_results(self, corrections: Iterable[merging.Correction]) -> bool:
        """Whether a result from after the newest total was read before it, and is not listed. The counts tell that.

        A closed window gets a further result only from a job that was started without its state.
        """
        newest = self.newest
        if not self.has_unlisted or newest is None or newest.total is None:
            return False
        replaced = newest.total.count - sum(one.total.count for one in corrections if not self.is_later(one))
        return self.in_results > replaced + sum(one.count for one in self.later_results().values())

    def merged(self, corrections: Sequence[merging.Correction], kept_ms: int) -> Total | None:
        """The row of the key and window, given all its corrections and adjustments. None if it has no row."""
        row = self.total(corrections, kept_ms)
        return row if row and row.count else None

    def to_json(self) -> str:
        """Write it as JSON. What a total has replaced is left out."""
        ordinary, newest = self.ordinary, self.newest
        content = {
            "ordinary": ordinary and _written(Total(ordinary.count, ordinary.late, {}) if newest else ordinary),
            "newest": newest
            and newest.total
            and (newest.id, _written(newest.total), newest.results, newest.corrections),
            "results": [(*at, _written(one)) for at, one in self.later_results().items()],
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
