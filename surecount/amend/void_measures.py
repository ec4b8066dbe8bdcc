"""What is left of one key and window without its void events. Pure.

Count, sums and averages are subtracted. The other measures are computed again from the events that stay, if all of
these are known. If not, a measure is *unsettled*, unless an event that stays shows that the void cannot matter.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from decimal import Decimal
from fractions import Fraction
from typing import TYPE_CHECKING, Any

from surecount.amend.adjustments import difference
from surecount.amend.merging import ADDITIVE, Name, Total, spelled
from surecount.engine.spec import Field, Measure

if TYPE_CHECKING:
    from surecount.explain.trail import Event


@dataclass(frozen=True)
class Change:
    """The members of an adjustment. ``unsettled`` is also in ``total``, if there is one."""

    difference: Total
    total: Total | None
    unsettled: frozenset[Name]


def needs_others(void: Sequence[Event], written: Total | None) -> bool:
    """Whether :func:`change` can use the events that stay. ``written`` is None for a window that is open."""
    if written is None:
        return bool(_at_stake(void, (), None))
    if written.count == len(void):
        return False
    has_doubles = any(one.kind in ADDITIVE and one.field.type == "float" for one in _measures(void).values())
    return has_doubles or bool(written.unsettled or _at_stake(void, (), written))


def change(void: Sequence[Event], others: Sequence[Event] | None, written: Total | None) -> Change:
    """Take events out of a key and window.

    ``others`` are those of its other events that Kafka still has, or None if they were not read. ``written`` is its
    total, if it is closed and Kafka has its outputs.
    """
    if written is not None and written.count == len(void):
        others = ()
    measures = _measures([*void, *(others or ())])
    taken = _total(void, measures)
    less = difference(_total((), measures), taken)
    if written is None:
        return Change(less, None, _at_stake(void, others or (), None))
    zeros = difference(written, written).values
    if not measures:  # no event is left to name the sums, which a consumer expects
        less.values = {name: zero for name, zero in zeros.items() if name[0] == "sum" and name not in written.lacking}
    total = replace(written, count=written.count - len(void), values=dict(written.values))
    total.values |= difference(written, taken).values
    if others is not None and _adds_up(_total([*void, *others], measures), written):
        # A sum of doubles is replaced, too: what was written is rounded, and may have lost the small values.
        exact = {name: value for name, value in _total(others, measures).values.items() if name in written.values}
        # Such a sum, or an unsettled measure, may have no event left.
        gone = ((written.unsettled | written.rounding.keys()) & written.values.keys()) - measures.keys()
        exact |= {name: zeros.get(name, 0 if name[0] == "distinct" else None) for name in gone}
        total.values |= exact
        total.unsettled, total.lower_bound = total.unsettled - exact.keys(), total.lower_bound - exact.keys()
    else:
        total.unsettled |= _at_stake(void, others or (), written) & written.values.keys()
    total.unsettled -= total.lacking
    return Change(less, total, total.unsettled)


def _at_stake(void: Sequence[Event], others: Sequence[Event], written: Total | None) -> frozenset[Name]:
    """The measures that may owe their value to a void event."""
    found = set()
    for name, measure in _measures(void).items():
        if measure.kind in ADDITIVE or not (gone := _values(void, measure)):
            continue
        staying = _values(others, measure)
        if measure.kind == "distinct":
            matters = not {*gone} <= {*staying}
        else:
            best = min if measure.kind == "min" else max
            matters = not staying or best(*gone, *staying) != best(staying)
            # The written value may stem from an earlier void event. Then the measure is unsettled already.
            if written is not None and written.values.get(name) is not None:
                matters &= _as_total(measure, best(gone)) == written.values[name]
        if matters:
            found.add(name)
    return frozenset(found)


def _adds_up(events: Total, written: Total) -> bool:
    """Whether these are all events of a total. What is rounded, or marked as inexact, cannot tell."""
    inexact = written.unsettled | written.lower_bound | written.lacking | written.rounding.keys()
    compared = (events.values.keys() & written.values.keys()) - inexact
    return events.count == written.count and all(events.values[name] == written.values[name] for name in compared)


def _measures(events: Iterable[Event]) -> dict[Name, Measure]:
    """The measures of the configurations that have counted some events. A later one has those of an earlier one."""
    plans = {id(event.plan): event.plan for event in events}.values()
    layouts = sorted((plan.measures for plan in plans), key=len, reverse=True)
    return {(one.kind, one.field.name): one for layout in layouts for one in layout}


def _values(events: Sequence[Event], measure: Measure) -> list[Any]:
    """The values that a measure has got, in a form that orders them as it does."""
    name, plans = measure.field.name, {id(event.plan): event.plan for event in events}
    having = {
        number
        for number, plan in plans.items()
        if any((one.kind, one.field.name) == (measure.kind, name) for one in plan.measures)
    }
    found = [
        (event.time, value)
        for event in events
        if id(event.plan) in having and (value := event.values.get(name)) is not None
    ]
    return found if measure.kind == "latest" else [value for _, value in found]


def _total(events: Sequence[Event], measures: dict[Name, Measure]) -> Total:
    total = Total(len(events))
    for name, measure in measures.items():
        values = _values(events, measure)
        if measure.kind in ADDITIVE:
            is_float = measure.field.type == "float"
            added = sum(map(Fraction, values), Fraction()) if is_float else _number(measure.field, sum(values))
            total.values[name] = added if measure.kind == "sum" else (added, len(values))
        elif measure.kind == "distinct":
            total.values[name] = len({*values})
        else:
            best = min if measure.kind == "min" else max
            total.values[name] = _as_total(measure, best(values)) if values else None
    return total


def _as_total(measure: Measure, value: Any) -> Any:
    """One of :func:`_values` as a Total has it."""
    if measure.kind == "latest":
        return value[0], spelled(_number(measure.field, value[1]))
    return _number(measure.field, value)


def _number(field: Field, value: Any) -> Any:
    """A decimal gets its scale, and -0.0 is 0.0."""
    if field.type == "decimal":
        return Decimal(f"{value}e-{field.scale}")
    return value + 0.0 if field.type == "float" else value
