"""The count and the measures of one key and window, as plain values. Pure.

Records are counted as subtotals are. A tally only lets one row of that count be compared with merged outputs.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import accumulate, pairwise, starmap
from typing import TYPE_CHECKING, Any

import numpy as np

from surecount.audit.books.differences import Mismatch
from surecount.audit.measures import CLASSES, KINDS, Columns
from surecount.audit.measures import Measure as AuditMeasure
from surecount.audit.records.wide_ints import Ints

if TYPE_CHECKING:
    from surecount.model.spec import Field, Measure

Name = tuple[str, str]
"""A measure: its kind, and the name of its field."""
Fields = Mapping[Name, "Field"]
"""The measures of an aggregate, in the order of results."""

ADDITIVE = tuple(kind for kind, measure in CLASSES.items() if measure.is_additive)


def fields_of(measures: Iterable[Measure]) -> dict[Name, Field]:
    """Arrange measures by their names."""
    return {(measure.kind, measure.field.name): measure.field for measure in measures}


@dataclass(slots=True)
class Tally:
    """Some records, or some outputs. A measure without a value is not in ``values``; its class describes one.

    ``errors`` has twice the rounding error that each sum of doubles may have.
    """

    count: int = 0
    values: dict[Name, Any] = field(default_factory=dict)
    errors: dict[Name, int] = field(default_factory=dict)

    def add(self, other: Tally) -> None:
        """Merge another one into this one. Sets may be shared afterwards."""
        self.count += other.count
        for name, theirs in other.values.items():
            plus, ours = CLASSES[name[0]].plus, self.values.get(name)
            self.values[name] = theirs if ours is None else plus(ours, theirs)
        self.allow_for(other)

    def allow_for(self, other: Tally) -> None:
        """Add the rounding errors of another one."""
        for name, error in other.errors.items():
            self.errors[name] = self.errors.get(name, 0) + error

    def negated(self) -> Tally:
        """The count, sums and averages that take this one back."""
        additive = {name: (-value[0], -value[1]) for name, value in self.values.items() if name[0] in ADDITIVE}
        return Tally(-self.count, additive, dict(self.errors))

    def value(self, name: Name) -> Any:
        """The value of a measure as outputs would have it, but exact."""
        return CLASSES[name[0]].as_output(self.values.get(name))

    def agrees(self, other: Tally, name: Name) -> bool:
        """Whether both have the same value, as far as rounding lets them."""
        ours, theirs = self.value(name), other.value(name)
        if name[0] not in ADDITIVE:
            return bool(ours == theirs)
        error = self.errors.get(name, 0) + other.errors.get(name, 0)
        return bool(ours[1] == theirs[1] and 2 * abs(ours[0] - theirs[0]) <= error)

    def shown(self, name: Name, of: Field) -> Any:
        """The value of a measure for people."""
        return CLASSES[name[0]].for_people(of, self.value(name))


def tallies(
    measures: Sequence[AuditMeasure], counts: Ints, columns: Sequence[Columns], groups: Iterable[Sequence[int]]
) -> Iterator[Tally]:
    """Turn each group of a subtotal's rows into a tally. ``columns`` has those of each measure."""
    numbers = counts.tolist()
    by_measure = [
        ((measure.kind, measure.field.name), measure.tally_of_values, measure.values_of(its, len(numbers)))
        for measure, its in zip(measures, columns, strict=True)
    ]
    for rows in groups:
        tally = Tally(sum(map(numbers.__getitem__, rows)))
        for name, tally_of, values in by_measure:
            if own := [value for row in rows if (value := values[row]) is not None]:
                tally.values[name] = tally_of(own)
        yield tally


def tallies_of_events(
    fields: Fields, times: Sequence[int], columns: Sequence[Sequence[Any]], groups: Collection[Sequence[int]]
) -> Iterator[Tally]:
    """The same for groups of single events. ``columns`` has the values for each of ``fields``."""
    rows = [row for group in groups for row in group]
    measures = [KINDS[kind](of) for (kind, _), of in fields.items()]
    own_times = np.array([times[row] for row in rows], np.int64)
    counted = [
        measure.of_records([column[row] for row in rows], own_times)
        for measure, column in zip(measures, columns, strict=True)
    ]
    bounds = pairwise(accumulate(map(len, groups), initial=0))
    return tallies(measures, np.ones(len(rows), np.int64), counted, starmap(range, bounds))


def mismatches(expected: Tally, found: Tally, fields: Fields, names: Iterable[Name]) -> Iterator[Mismatch]:
    """Those of some measures in which two tallies differ."""
    for name in names:
        if not expected.agrees(found, name):
            yield Mismatch(*name, expected.shown(name, fields[name]), found.shown(name, fields[name]))


def additive(names: Iterable[Name]) -> list[Name]:
    """The sums and the averages."""
    return [name for name in names if name[0] in ADDITIVE]
