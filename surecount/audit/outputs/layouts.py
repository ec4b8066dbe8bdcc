"""Which measures the outputs of an aggregate have, and in which members. An upgrade may add some."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from surecount.audit.measures import Measure, measures_of
from surecount.audit.measures.base import Member
from surecount.audit.records.plans import AggregatePlan


class Layout:
    """The measures of the outputs of one version, by their indexes in the plan.

    ``members`` has the objects after ``count`` by name, each with its fields. Both are in the order of outputs.
    """

    def __init__(self, measures: Mapping[int, Measure]) -> None:
        self.measures = measures
        self.members: dict[str, dict[str, Member]] = {"sum": {}}
        for measure in measures.values():
            for member in measure.members:
                self.members.setdefault(member.name, {})[measure.field.name] = member
        self.names = [(name, [*fields]) for name, fields in self.members.items()]
        """The names of the members and of their fields."""
        self.remainders: dict[str, list[str]] = {}
        """The fields that may have a remainder, by kind."""
        for measure in (one for one in measures.values() if one.has_remainder):
            self.remainders.setdefault(measure.kind, []).append(measure.field.name)

    def indexes(self, mark: Any) -> tuple[int, ...] | None:
        """The measures that a mark such as ``{"max":["f"]}`` names. None if it has others, or another order."""
        if not isinstance(mark, dict) or not all(isinstance(names, list) and names for names in mark.values()):
            return None
        named = [(kind, name) for kind, names in mark.items() for name in names]
        found = {index: (one.kind, one.field.name) for index, one in self.measures.items()}
        found = {index: pair for index, pair in found.items() if pair in named}
        return tuple(found) if named and [*found.values()] == named else None


def layouts_of(plan: AggregatePlan) -> Sequence[Layout]:
    """The layouts of an aggregate, the newest first."""
    measures = measures_of(plan)
    return [Layout({index: measures[index] for index in indexes}) for indexes in reversed(plan.layouts)]
