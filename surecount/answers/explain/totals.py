"""Add up events, or results and corrections, exactly; and compare the two. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from surecount.audit.records import exact
from surecount.audit.records.plans import AggregatePlan
from surecount.history.outputs.measures import ADDITIVE, KINDS, MARKS, REMAINDER, Name
from surecount.history.outputs.parsing import read_output
from surecount.history.outputs.totals import Total
from surecount.history.outputs.values import EXACT
from surecount.model.spec import Field


def shown(field: Field, value: Any) -> Any:
    """An exact value as results spell it."""
    return exact.decimal_text(value, field.scale) if field.type == "decimal" and value is not None else value


def units(field: Field, value: Any) -> int:
    """An exact value as an int that can be added."""
    return 0 if value is None else exact.float_units(value) if field.type == "float" else value


class Totals:
    """A ``total`` of events, or of outputs, with the measures of some plans. ``unsure`` are further inexact ones."""

    def __init__(self, *plans: AggregatePlan, total: Total | None = None) -> None:
        self.fields: dict[Name, Field] = {(m.kind, m.field.name): m.field for plan in plans for m in plan.measures}
        self.total = total or Total(0, 0, {})
        self.unsure: set[Name] = set()
        self._plans = plans

    @property
    def count(self) -> int:
        """The number of events."""
        return self.total.count

    @property
    def inexact(self) -> set[Name]:
        """The measures that outputs mark as incomplete."""
        return self.unsure.union(*map(self.total.marked, MARKS))

    @property
    def sums(self) -> dict[Name, int]:
        """The sums, also those of averages, as :func:`units` gives them."""
        found = {}
        for name, value in self.total.values.items():
            if name[0] in ADDITIVE and (field := self.fields.get(name)):
                total: Any = ADDITIVE[name[0]].sum_in(value)
                found[name] = units(field, total if field.type == "float" else int(EXACT.scaleb(total, field.scale)))
        return found

    @property
    def errors(self) -> dict[Name, int]:
        """Twice the rounding error that each float sum may have, in its units."""
        return {name: 2 * exact.float_units(rounding) for name, rounding in self.total.rounding.items()}

    def add_output(self, output: Mapping[str, Any]) -> Totals:
        """Add a parsed result, correction or adjustment. Raises as ``read_output``."""
        self.total = self.total.joined(read_output(output)[0] if "adjustment" in output else Total.of(output))
        return self

    def merge(self, other: Totals) -> Totals:
        """Add the totals of another key or window. Distinct counts then mean nothing."""
        self.total = self.total.joined(other.total)
        return self

    def differences(self, listed: Totals) -> Iterator[tuple[str, Any, Any]]:
        """Where these outputs differ from the totals of events: the figure, and both values."""
        if self.count != listed.count:
            yield "count", self.count, listed.count
        compared = self.total.values.keys() - self.inexact
        for kind, name in self.fields:
            if (kind, name) in compared and not self.total.agrees(listed.total, (kind, name)):
                yield f"{kind} of {name}", self.written()[kind][name], listed.written()[kind][name]

    def written(self, *, with_distinct: bool = True) -> dict[str, Any]:
        """The count and the measures, as a result spells them."""
        decimals = {name for (_, name), field in self.fields.items() if field.type == "decimal"}
        values = Total.of_events((), self._plans).joined(self.total).with_decimals(decimals).values
        wanted = (name for name in values if name in self.fields and (with_distinct or KINDS[name[0]].is_mergeable))
        members = Total.of_values(self.count, {name: values[name] for name in wanted}).members()
        members.pop(REMAINDER, None)
        return members
