"""The count and the measures of one key and window, as plain values. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from surecount.audit.books.differences import Mismatch
from surecount.audit.measures import CLASSES

if TYPE_CHECKING:
    from surecount.engine.spec import Field, Measure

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

    @classmethod
    def of_events(
        cls, fields: Fields, times: Sequence[int], columns: Sequence[Sequence[Any]], rows: list[int]
    ) -> Tally:
        """Count some rows. ``columns`` has the values for each of ``fields``."""
        tally = cls(len(rows))
        for (name, of), column in zip(fields.items(), columns, strict=True):
            if timed := [(times[row], value) for row in rows if (value := column[row]) is not None]:
                tally.values[name] = CLASSES[name[0]].tally_of_records(of, timed)
        return tally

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


def mismatches(expected: Tally, found: Tally, fields: Fields, names: Iterable[Name]) -> Iterator[Mismatch]:
    """Those of some measures in which two tallies differ."""
    for name in names:
        if not expected.agrees(found, name):
            yield Mismatch(*name, expected.shown(name, fields[name]), found.shown(name, fields[name]))


def additive(names: Iterable[Name]) -> list[Name]:
    """The sums and the averages."""
    return [name for name in names if name[0] in ADDITIVE]
