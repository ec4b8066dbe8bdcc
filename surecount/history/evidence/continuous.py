"""Continuous: what billing was told stays true. Pure.

The adjustments of a period are one list for all generations. It only grows, and each row has an id that never changes.
A switch stores the rows that the old generation had in the list, and adds what the new one counts beyond them.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Collection, Iterable, Iterator
from hashlib import sha256

from surecount.history.journal.entries import Close, Entry, Rebuild, Recount, Restated, Span, Void
from surecount.history.journal.log import Journal

LATE = "late"
"""The cause of a late correction. The cause of an adjustment is the id of its entry."""


def row_id(cause: str, identity: bytes) -> str:
    """The id by which billing settles a row. ``identity`` tells it from the other rows of its cause."""
    return f"{cause}-{sha256(identity).hexdigest()[:16]}"


def restated_by(switch: Rebuild, close: Close) -> Restated:
    """What a later switch has stored for a period."""
    return next(period for period in switch.restated if period.name == close.name)


def switches_of(journal: Journal, close: Close) -> list[Rebuild]:
    """The switches whose stored rows are in the list of a period, the oldest first.

    A switch of release 0.4.0 has replaced all earlier rows, and billing may have settled its own. So it is the first.
    """
    switches: list[Rebuild] = []
    for entry in journal.entries[close.number :]:
        if isinstance(entry, Rebuild):
            if close.name not in entry.kept:
                switches.clear()
            switches.append(entry)
    return switches


def why_not_compared(switch: Rebuild, close: Close, span: Span) -> str | None:
    """Say why a switch has not added the difference of some windows."""
    if span.aggregate not in restated_by(switch, close).totals:
        return f"{switch.id} could not compare {span.aggregate}, which it counts with other keys, windows or measures"
    if switch.lacks_until is not None and span.begin <= switch.lacks_until:
        return f"{switch.id} lacked raw records of these windows, and left them out"
    return None


def why_forgotten(journal: Journal, close: Close, aggregate: str) -> str | None:
    """Say why nobody knows all rows that billing was told. No later rebuild brings them back."""
    for switch in switches_of(journal, close):
        if (kept := switch.kept.get(close.name)) is not None:
            why = kept.forgotten.get(aggregate)
        else:  # release 0.4.0 has dropped the earlier rows, and has put nothing in their place
            why = why_not_compared(switch, close, Span(aggregate, close.begin, close.end))
        if why is not None:
            return why
    return None


def why_incomplete(journal: Journal, close: Close, span: Span) -> str | None:
    """Say why a statement and the rows that switches have stored may not add up to the current generation."""
    switches = switches_of(journal, close)
    if not switches:
        return None
    return why_forgotten(journal, close, span.aggregate) or why_not_compared(switches[-1], close, span)


def remarks(journal: Journal, close: Close, aggregate: str) -> Iterator[str]:
    """What billing has to know about a switch of release 0.4.0."""
    for switch in switches_of(journal, close)[:1]:
        if close.name not in switch.kept and restated_by(switch, close).totals.get(aggregate, {}).get("rows"):
            yield (
                f"{switch.id} is of release 0.4.0, so its rows include all earlier adjustments; if you have settled "
                "some of these, settle only the rest"
            )


def told_entries(journal: Journal, after: int) -> Iterator[Entry]:
    """The entries above a number that a current generation has written. What a rebuild repeats is in no list."""
    current = 1
    for entry in journal.with_cuts:
        if isinstance(entry, Rebuild):
            current = entry.generation
        elif entry.number > after and entry.generation == current:
            yield entry


class Unseen:
    """The voids and recounts among some entries that have changed numbers, and that a store does not have.

    ``seen`` are the ids of the entries whose adjustments it has.
    """

    def __init__(self, entries: Iterable[Entry], seen: Collection[str]) -> None:
        self._voided_times: list[int] = []
        self._recounted: list[Span] = []
        for entry in entries:
            if not isinstance(entry, Recount | Void) or entry.id in seen or not entry.adjustments.records:
                continue
            if isinstance(entry, Recount):
                self._recounted += entry.spans
            else:
                self._voided_times += [taken.event_time for taken in entry.taken]
        self._voided_times.sort()

    def voided(self, span: Span) -> int:
        """At most so many records of the store's windows are void now."""
        return bisect_left(self._voided_times, span.end) - bisect_left(self._voided_times, span.begin)

    def is_recounted(self, span: Span) -> bool:
        """Whether a recount may have changed the store's windows in any way."""
        return any(
            aggregate == span.aggregate and begin < span.end and span.begin < end
            for aggregate, begin, end in self._recounted
        )
