"""What ``surecount watch`` knows of the windows that have closed, over all their keys."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

from surecount._util.foreign_text import visible
from surecount._util.wording import amount
from surecount.answers.view.adjusted import total_of
from surecount.answers.view.records import Total, UnreadableError, read
from surecount.answers.view.spans import local_time
from surecount.answers.view.totals import measures_of
from surecount.model.measure_traits import TRAITS
from surecount.model.spec import Aggregate, Measure

_LONGEST_VALUE = 40


@dataclass
class _Measured:
    """The measures of a window. Distinct counts of keys cannot be added, so ``most`` has the largest of each field."""

    total: Total = field(default_factory=lambda: Total(0, 0, {}))
    most: dict[Measure, int] = field(default_factory=dict)

    def add(self, aggregate: Aggregate, value: bytes) -> None:
        window = read(value)
        self.total.add(total_of(window))
        for measure in aggregate.with_sets:
            if (count := window.parts.get((measure.kind, measure.field.name))) is not None:
                self.most[measure] = max(count, self.most.get(measure, 0))


@dataclass
class ClosedWindows:
    """Totals of the results read so far: keys and records by (aggregate, start).

    ``aggregates`` give zones and measures, by name.
    """

    windows: dict[tuple[str, str], list[int]] = field(default_factory=dict)
    unreadable: int = 0
    _changed: set[tuple[str, str]] = field(default_factory=set)
    """Windows with results since the last call of ``settled``."""
    _changed_before: set[tuple[str, str]] = field(default_factory=set)
    """Windows with results between the two last calls."""
    aggregates: Mapping[str, Aggregate] = field(default_factory=dict)
    _ends: dict[tuple[str, str], str] = field(default_factory=dict)
    _measured: dict[tuple[str, str], _Measured] = field(default_factory=dict)

    def add(self, value: bytes | None) -> None:
        """Add one result; a record that is not a result counts as ``unreadable``."""
        try:
            result = json.loads(value or b"")
            window, count = (str(result["aggregate"]), str(result["start"])), int(result["count"])
            if window[0] in self.aggregates and self.aggregates[window[0]].others:
                self._measured.setdefault(window, _Measured()).add(self.aggregates[window[0]], value or b"")
        except (ValueError, KeyError, TypeError, OverflowError, RecursionError, UnreadableError):
            self.unreadable += 1
            return
        entry = self.windows.setdefault(window, [0, 0])
        entry[0] += 1
        entry[1] += count
        self._changed.add(window)
        self._ends[window] = str(result.get("end", window[1]))

    def local_start(self, name: str, start: str) -> str:
        """Return the start of a window on the clock of its aggregate's zone."""
        zone = self.aggregates[name].window.zone_name if name in self.aggregates else "UTC"
        try:
            return local_time(start, zone)
        except ValueError:
            return start

    def measures(self, name: str, start: str) -> str:
        """Describe a window's measures over all keys; empty if its aggregate has only sums."""
        return ", ".join(self._described(name, start)) if (name, start) in self._measured else ""

    def _described(self, name: str, start: str) -> Iterator[str]:
        aggregate, measured = self.aggregates[name], self._measured[name, start]
        row, (keys, _) = measures_of(aggregate, measured.total), self.windows[name, start]
        for measure in aggregate.measures:
            kind, of = measure.kind, measure.field.name
            if measure in measured.most:
                yield f"{kind} {of} {measured.most[measure]:,}" + (" at most in a key" if keys > 1 else "")
            else:
                yield f"{kind} {of} {_text(row[kind][of], TRAITS[kind].needs_numbers)}"

    def settled(self) -> list[tuple[str, str, int, int]]:
        """Return aggregate, start, keys and count of windows whose results seem complete.

        Those are windows that had results before the last call, and none since.
        """
        done = self._changed_before - self._changed
        self._changed_before, self._changed = self._changed, set()
        return [row for row in self.newest(len(self.windows)) if row[:2] in done]

    def newest(self, number: int) -> list[tuple[str, str, int, int]]:
        """Return aggregate, start, keys and count of the newest windows, the one that ends last at the end."""
        rows = [(name, start, keys, count) for (name, start), (keys, count) in self.windows.items()]
        return sorted(rows, key=lambda row: (self._ends.get(row[:2], row[1]), row[1]))[-number:]

    def keep_newest(self, number: int) -> None:
        """Drop all but the newest windows, and those not yet settled."""
        keep = {(name, start) for name, start, _, _ in self.newest(number)} | self._changed | self._changed_before
        self.windows = {key: entry for key, entry in self.windows.items() if key in keep}
        self._ends = {key: end for key, end in self._ends.items() if key in keep}
        self._measured = {key: measured for key, measured in self._measured.items() if key in keep}


def _text(value: Any, is_number: bool) -> str:
    if type(value) is int or (is_number and isinstance(value, str)):
        return amount(value)
    text = f"{value:,.6g}" if isinstance(value, float) else value if isinstance(value, str) else json.dumps(value)
    return visible(text if len(text) <= _LONGEST_VALUE else f"{text[:_LONGEST_VALUE]}…")
