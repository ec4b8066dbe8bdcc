"""Add up any number of events exactly, part by part."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from itertools import groupby
from typing import Any, NamedTuple

from surecount._util.sorting import Sorted
from surecount.audit.records.plans import AggregatePlan
from surecount.fates.records.events import Event
from surecount.history.outputs.measures import KINDS, Name
from surecount.history.outputs.totals import Total

_MOST_VALUES = 1_000_000
"""So many different values of a field are held in memory."""


class EventColumns(NamedTuple):
    """Events of one configuration: their times, and the values of each measured field."""

    plan: AggregatePlan
    times: Sequence[int]
    values: Mapping[str, Sequence[Any]]

    @classmethod
    def of(cls, event: Event) -> EventColumns:
        """One event."""
        names = (measure.field.name for measure in event.plan.measures)
        return cls(event.plan, [event.time], {name: [event.values.get(name)] for name in names})


class EventTotal:
    """Gives what ``Total.of_events`` would, without holding the events. It has the measures of ``plans``, too."""

    def __init__(self, plans: Iterable[AggregatePlan] = ()) -> None:
        self._plans = {id(plan): plan for plan in plans}
        self._merged = Total(0, 0, {})
        self._sets: defaultdict[Name, _ValueSet] = defaultdict(_ValueSet)

    @property
    def plans(self) -> list[AggregatePlan]:
        """Those that it was given, and those of its events."""
        return [*self._plans.values()]

    def add(self, events: EventColumns) -> None:
        """Add some events."""
        self._plans[id(events.plan)] = events.plan
        values: dict[Name, Any] = {}
        for measure in events.plan.measures:
            name, column = (measure.kind, measure.field.name), events.values[measure.field.name]
            if not KINDS[measure.kind].is_mergeable:
                self._sets[name].add(column)
                continue
            timed: Iterable[tuple[int, Any]] = zip(events.times, column, strict=True)
            if None in column:
                timed = [(time, value) for time, value in timed if value is not None]
            values[name] = KINDS[measure.kind].of_records(measure.field, timed)
        part = Total.of_values(len(events.times), values)
        self._merged = self._merged.joined(part) if self._merged.count else part

    def total(self) -> Total:
        """The total of the events so far."""
        decimals = {one.field.name for plan in self.plans for one in plan.measures if one.field.type == "decimal"}
        values = Total.of_events((), self.plans).values | self._merged.with_decimals(decimals).values
        return Total.of_values(self._merged.count, values | {name: len(held) for name, held in self._sets.items()})


class _ValueSet:
    """Counts different values. Those that do not fit into memory are sorted on disk."""

    def __init__(self) -> None:
        self._recent: set[Any] = set()
        self._earlier: Sorted[tuple[str]] | None = None

    def __del__(self) -> None:
        if self._earlier is not None:
            self._earlier.__exit__()

    def add(self, values: Iterable[Any]) -> None:
        self._recent.update(values)
        self._recent.discard(None)
        if len(self._recent) > _MOST_VALUES:
            self._spill()

    def __len__(self) -> int:
        if self._earlier is None:
            return len(self._recent)
        return sum(1 for _ in groupby(self._spill()))

    def _spill(self) -> Sorted[tuple[str]]:
        if self._earlier is None:
            self._earlier = Sorted()
        # Adding 0.0 makes the two zeros of doubles one value, as they are in a set.
        self._earlier.extend((repr(value + 0.0 if type(value) is float else value),) for value in self._recent)
        self._recent = set()
        return self._earlier
