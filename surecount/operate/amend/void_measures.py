"""What is left of one key and window without its void events. Pure.

Count, sums and averages are subtracted. The other measures are computed again from the events that stay, if all of
these are known. If not, a measure is *unsettled*, unless an event that stays shows that the void cannot matter.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from surecount.fates.records.event_totals import EventColumns, EventTotal
from surecount.fates.records.events import Event
from surecount.history.outputs.measures import ADDITIVE, KINDS, Name
from surecount.history.outputs.totals import Total


@dataclass(frozen=True)
class Change:
    """The members of an adjustment. ``unsettled`` is also in ``total``, if there is one."""

    difference: Total
    total: Total | None
    unsettled: frozenset[Name]


def needs_others(void: Sequence[Event], written: Total | None) -> bool:
    """Whether :func:`change` can use the events that stay. ``written`` is None for a window that is open."""
    if written is not None and written.count == len(void):
        return False
    gone = Total.of_events(void)
    at_stake = _at_stake(gone, gone, EventTotal(event.plan for event in void).total(), written)
    return bool(at_stake if written is None else gone.rounding or written.unsettled or at_stake)


def change(void: Sequence[Event], others: Iterable[EventColumns] | None, written: Total | None) -> Change:
    """Take events out of a key and window.

    ``others`` are those of its other events that Kafka still has, or None if they were not read. They are read once.
    ``written`` is its total, if it is closed and Kafka has its outputs.
    """
    if written is not None and written.count == len(void):
        others = ()
    added = EventTotal(event.plan for event in void)
    for events in others or ():
        added.add(events)
    staying = added.total()
    for event in void:
        added.add(EventColumns.of(event))
    plans, both = added.plans, added.total()
    taken = Total.of_events(void, plans)
    less = Total.of_events((), plans).minus(taken)
    at_stake = _at_stake(Total.of_events(void), both, staying, written)
    if written is None:
        return Change(less, None, at_stake)
    zeros = written.minus(written)
    if not taken.values:  # no event is left to name the sums, which a consumer expects
        less.sums = zeros.sums
    values, unsettled, lower_bound = (
        written.values | written.minus(taken).values,
        written.unsettled,
        written.lower_bound,
    )
    if others is not None and _adds_up(both, written):
        # A sum of doubles is replaced, too: an output without a remainder may have lost the small values.
        exact = {name: value for name, value in staying.values.items() if name in values}
        # Such a sum, or an unsettled measure, may have no event left.
        gone = (unsettled | written.rounding.keys()) - taken.values.keys()
        exact |= {name: zeros.values.get(name, None if KINDS[name[0]].is_mergeable else 0) for name in gone}
        values, unsettled, lower_bound = values | exact, unsettled.difference(exact), lower_bound.difference(exact)
    else:
        unsettled |= at_stake.intersection(values)
    marks = {"unsettled": unsettled, "lower_bound": lower_bound, "partial_measures": written.partial_measures}
    total = Total.of_values(written.count - len(void), values, is_partial=written.is_partial, **marks)
    return Change(less, total, unsettled)


def _at_stake(void: Total, with_void: Total, without_void: Total, written: Total | None) -> frozenset[Name]:
    """The measures that may owe their value to a void event."""
    gone, both, staying = void.values, with_void.values, without_void.values
    stated = written.values if written else {}

    def may_be_written(name: Name) -> bool:
        """The written value may stem from an earlier void event. Then the measure is unsettled already."""
        return not KINDS[name[0]].is_mergeable or stated.get(name) in (None, gone[name])

    changed = (name for name in gone if name[0] not in ADDITIVE and both[name] != staying[name])
    return frozenset(filter(may_be_written, changed))


def _adds_up(events: Total, written: Total) -> bool:
    """Whether these are all events of a total. What may be rounded, or is marked as inexact, cannot tell."""
    ours, theirs = events.values, written.values
    compared = (ours.keys() & theirs.keys()) - written.unsettled - written.lower_bound - written.rounding.keys()
    return events.count == written.count and all(ours[name] == theirs[name] for name in compared)
