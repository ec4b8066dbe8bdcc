"""The bounds of a period: it leaves no usage between two statements, and it has rows. Pure.

A *gap* is a time between two statements of an aggregate that no statement has. The time before the first statement is
no gap, since a team may begin to bill at any time. A gap without usage is harmless.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from itertools import pairwise
from typing import NamedTuple

from surecount.history.evidence.doubts import Doubt
from surecount.history.evidence.once import Interval, Neighbours, WindowAt
from surecount.history.journal.entries import Close
from surecount.model.refusals import EMPTY, GAP

_PERIOD = "the period"


class Gap(NamedTuple):
    """The ``times`` between the periods ``earlier`` and ``later``, which are named for people.

    - ``windows``: the times of the windows that may have its usage.
    - ``cure``: the bounds of a period that bills it, and that leaves no other gap.
    - ``is_new``: whether the period that is being closed makes it. Otherwise an earlier close has checked it.
    """

    times: Interval
    earlier: str
    later: str
    windows: Interval
    cure: Interval
    is_new: bool


class Usage(NamedTuple):
    """What some ``aggregates`` have in a gap, described for people. It ``is_certain`` unless outputs are deleted."""

    gap: Gap
    aggregates: Sequence[str]
    description: str
    is_certain: bool = True


class _Billed(NamedTuple):
    times: Interval
    name: str
    has_accepted_gap: bool


def gaps_of(neighbours: Neighbours) -> dict[Gap, list[str]]:
    """The gaps to check for usage once the period is closed, each with the aggregates that have it."""
    gaps: dict[Gap, list[str]] = {}
    for aggregate, window_at in neighbours.windows.items():
        for gap in _gaps(neighbours.period, neighbours.billing(aggregate), window_at):
            gaps.setdefault(gap, []).append(aggregate)
    return gaps


def _gaps(period: Interval, statements: Sequence[Close], window_at: WindowAt) -> Iterator[Gap]:
    billed = [_Billed(Interval(close.begin, close.end), close.name, GAP in close.accepted) for close in statements]
    # Closing the same times again must not make an accepted gap pass as proven.
    billed = [other for other in billed if not (other.times == period and other.has_accepted_gap)]
    known = [times for times, _, _ in _between(billed)]
    for times, earlier, later in _between([*billed, _Billed(period, _PERIOD, has_accepted_gap=False)]):
        is_new = times not in known
        if not is_new and (earlier.has_accepted_gap or later.has_accepted_gap):
            continue
        # Less than a window remains only after a change of the windows. `Neighbours` then asks for a bridge.
        if (whole_windows := _within(times, window_at)).begin >= whole_windows.end:
            continue
        # Each part of a known gap would be refused for the other part, so only all of it can be closed.
        unbilled = next((wider for wider in known if wider.contains(times)), times)
        windows = Interval(window_at(times.begin).begin, whole_windows.end)
        yield Gap(times, earlier.name, later.name, windows, _within(unbilled, window_at), is_new)


def _between(billed: Sequence[_Billed]) -> Iterator[tuple[Interval, _Billed, _Billed]]:
    """The times that none of these periods has, each with the period before it and the period after it."""
    outermost: list[_Billed] = []
    for period in sorted(billed, key=lambda period: (period.times.begin, -period.times.end)):
        if not outermost or period.times.end > outermost[-1].times.end:
            outermost.append(period)
    for earlier, later in pairwise(outermost):
        if earlier.times.end < later.times.begin:
            yield Interval(earlier.times.end, later.times.begin), earlier, later


def _within(times: Interval, window_at: WindowAt) -> Interval:
    """The whole windows of some times. If there are none, its end is not after its begin."""
    return Interval(window_at(times.begin - 1).end, window_at(times.end).begin)


def of_usage(usage: Usage, neighbours: Neighbours, by_default: Collection[str]) -> Doubt:
    """The doubt about a gap. ``by_default`` are the aggregates that ``close`` takes without ``--aggregate``."""
    gap = usage.gap
    problem = (
        f"between {gap.earlier} and {gap.later}, the time {neighbours.from_to(gap.times)} would be in no statement, "
        f"and {usage.description}"
    )
    command = neighbours.close_command(gap.cure)
    if {*usage.aggregates} != {*by_default}:
        command = " --aggregate ".join([command, *usage.aggregates])
    if gap.cure.contains(neighbours.period):
        fix = f"close all the time between the two statements instead: `{command}`"
    else:
        fix = f"bill that time first, with `{command}`, and close again"
    if not usage.is_certain:
        fix = f"if the view has run all the time, run `surecount view PIPELINE --once`, and close again; or {fix}"
    return Doubt(GAP, problem, f"--to is exclusive, so each period has to begin at the --to of the last one; {fix}")


def of_empty(neighbours: Neighbours) -> Doubt:
    """The doubt about a period without rows. Its name would be taken for good."""
    aggregate = next(iter(neighbours.windows))
    fix = f"check --from and --to: `surecount query PIPELINE {aggregate} --group-by window` shows when there was usage"
    if last := max(neighbours.billing(aggregate), key=lambda close: close.end, default=None):
        fix += f", and the last period, {last.name}, ends at {neighbours.shown(last.end)}"
    fix += "; if the bounds are right, check the pipeline's topics and filters; a time without usage needs no period"
    return Doubt(EMPTY, f"the period has no rows {neighbours.from_to(neighbours.period)}", fix)
