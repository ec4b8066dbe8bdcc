"""What follows from the causes of a rebuild's differences: the windows that lack records, and the refusals. Pure."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from surecount._util.wording import plural
from surecount.history.evidence.doubts import Doubt
from surecount.history.journal import advice
from surecount.history.journal.entries import Cut, Rebuild, Shortfall, Span
from surecount.history.outputs.totals import Total
from surecount.history.periods.bounds import shown
from surecount.model.refusals import RECORDS_GONE
from surecount.operate.doctor.formatting import first_few
from surecount.operate.rebuild.causes import MISSING, UNEXPLAINED, Pair, hull

_ONE_AT_A_TIME = (
    "if a rule has changed, too, now or by an upgrade, first rebuild by the earlier rules, and then by the new ones, "
    "each time with the next `generation`"
)

ZoneOf = Callable[[str], str]
"""The zone in which doubts name the times of an aggregate, or for an empty name those of all."""


class Findings(NamedTuple):
    """``lacks_until`` is the latest event time of a record that is missing, and ``shortfalls`` are its evidence."""

    lacks_until: int | None
    shortfalls: tuple[Shortfall, ...]
    doubts: tuple[Doubt, ...]


class Counts(NamedTuple):
    """The new generation: its closed ``windows`` at a ``cut``, and ``pairs`` of all windows that are remembered.

    If it has read copies that lack records, they may lack any with an event time up to ``before_copies``.
    """

    cut: Cut
    windows: Mapping[Span, Total]
    pairs: Sequence[Pair]
    before_copies: int = -1


def findings(
    counts: Counts, causes: Mapping[Span, str], earlier: Rebuild | None, planned_until: int | None, zone_of: ZoneOf
) -> Findings:
    """``earlier`` is the switch to the old generation. The plan knows of records missing up to ``planned_until``."""
    shortfalls: list[Shortfall] = []
    lacking: list[tuple[int, str]] = []
    for pairs in _with_cause(counts.pairs, causes, MISSING):
        windows = hull([pair.window for pair in pairs])
        lacks = sum(pair.lacking for pair in pairs)
        shortfalls.append(Shortfall(windows, had=_count_in(counts, windows) + lacks, lacks=lacks))
        if planned_until is None or pairs[-1].window.begin > planned_until:
            named = advice.named(windows, zone_of(windows.aggregate))
            why = f"{named} has {plural(lacks, 'records')} fewer than before, by the {_sources(pairs)}"
            lacking.append((max(_until(pairs[-1], counts), counts.before_copies), why))
    if earlier is not None and earlier.lacks_until is not None:
        for shortfall in earlier.shortfalls:
            if not _is_restored(shortfall, earlier, counts):
                shortfalls.append(shortfall)
                named = advice.named(shortfall.windows, zone_of(shortfall.windows.aggregate))
                why = f"{named} still lacks the records that {earlier.id} has missed"
                lacking.append((earlier.lacks_until, why))
    limits = [until for until, _ in lacking] + ([] if planned_until is None else [planned_until])
    unexplained = _with_cause(counts.pairs, causes, UNEXPLAINED)
    doubts = (*_of_missing(lacking, zone_of("")), *_of_unexplained(unexplained, zone_of))
    return Findings(max(limits, default=None), tuple(dict.fromkeys(shortfalls)), doubts)


def _with_cause(pairs: Iterable[Pair], causes: Mapping[Span, str], cause: str) -> list[list[Pair]]:
    """By aggregate, in the order of time."""
    by_aggregate: defaultdict[str, list[Pair]] = defaultdict(list)
    for pair in pairs:
        if causes.get(pair.window) == cause:
            by_aggregate[pair.window.aggregate].append(pair)
    return [*by_aggregate.values()]


def _until(last: Pair, counts: Counts) -> int:
    """If a window has lost all its records, the raw topics may also lack those of the next one that has some."""
    if last.after.count:
        return last.window.end - 1
    name, _, end = last.window
    later = (window.begin for window in counts.windows if window.aggregate == name and window.begin >= end)
    return max(end - 1, min(later, default=counts.cut.closed_until))


def _within(counts: Counts, windows: Span) -> list[Pair]:
    name, begin, end = windows
    return [
        pair
        for pair in counts.pairs
        if pair.window.aggregate == name and begin < pair.window.end and pair.window.begin < end
    ]


def _count_in(counts: Counts, windows: Span) -> int:
    return sum(pair.after.count for pair in _within(counts, windows))


def _is_restored(shortfall: Shortfall, earlier: Rebuild, counts: Counts) -> bool:
    """Windows that were open have got further records in any case. They have to gain on the old generation."""
    windows = shortfall.windows
    if windows.end <= earlier.cut.closed_until:
        closed = (
            total.count for window, total in counts.windows.items() if windows.has(window.aggregate, window.begin)
        )
        return sum(closed) >= shortfall.had
    return sum(pair.after.count - pair.before.total.count for pair in _within(counts, windows)) >= shortfall.lacks


def _of_missing(lacking: Sequence[tuple[int, str]], zone: str) -> Iterator[Doubt]:
    if lacking:
        until = shown(max(until for until, _ in lacking), zone)
        problem = (
            f"{first_few([why for _, why in lacking])}: the windows that start until {until} cannot be rebuilt whole, "
            "and answers would mark them as incomplete"
        )
        fix = f"let the raw topics have the whole history, and rebuild with the next `generation`; {_ONE_AT_A_TIME}"
        yield Doubt(RECORDS_GONE, problem, fix)


def _of_unexplained(by_aggregate: Iterable[Sequence[Pair]], zone_of: ZoneOf) -> Iterator[Doubt]:
    for pairs in by_aggregate:
        windows = hull([pair.window for pair in pairs])
        zone = zone_of(windows.aggregate)
        problem = (
            f"{advice.named(windows, zone)} differs from the {_sources(pairs)}, although no rule is known to have "
            "changed, and no record to be missing or later"
        )
        name, start, end = pairs[0].window
        explain = f"surecount explain PIPELINE {name} --from {shown(start, zone)} --to {shown(end, zone)}"
        fix = (
            f"`{explain} --key FIELD=VALUE` lists the old generation's records; look for copies with other values, "
            f"and for a function that depends on more than its record; {_ONE_AT_A_TIME}"
        )
        yield Doubt(UNEXPLAINED, problem, fix)


def _sources(pairs: Iterable[Pair]) -> str:
    return " and the ".join(sorted({source for pair in pairs for source in pair.before.sources}))
