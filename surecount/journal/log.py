"""All entries of a journal, and what follows from them. Pure."""

from __future__ import annotations

import getpass
from dataclasses import dataclass
from functools import cached_property
from itertools import pairwise
from typing import TypedDict

from surecount import clock
from surecount.journal.entries import Close, Entry, EventId, Origin, Recount, Span, Void


class Head(TypedDict):
    """The members that a new entry gets from its journal."""

    number: int
    at: int
    by: str


@dataclass(frozen=True)
class Journal:
    """The entries, the oldest first. With ``is_hidden``, this user may not read them, and there may be some."""

    entries: tuple[Entry, ...] = ()
    is_hidden: bool = False

    def next_head(self) -> Head:
        """What an entry needs that is written now, as in ``Void(**journal.next_head(), …)``."""
        try:
            by = getpass.getuser()
        except (KeyError, OSError):  # in a container, a user may have no name
            by = ""
        return Head(number=len(self.entries) + 1, at=clock.now_ms(), by=by)

    def before(self, number: int) -> Journal:
        """The journal as the entry with this number has found it."""
        return Journal(self.entries[: number - 1])

    @cached_property
    def recounts(self) -> tuple[Recount, ...]:
        """The recounts, the oldest first."""
        return tuple(entry for entry in self.entries if isinstance(entry, Recount))

    @cached_property
    def voids(self) -> tuple[Void, ...]:
        """The voids, the oldest first."""
        return tuple(entry for entry in self.entries if isinstance(entry, Void))

    @cached_property
    def periods(self) -> dict[str, Close]:
        """The closed periods, by name."""
        return {entry.name: entry for entry in self.entries if isinstance(entry, Close)}

    @cached_property
    def before_last_close(self) -> Entry | None:
        """Voids are settled up to the cut of this entry. ``close`` settles them, but before it takes its own cut."""
        return next((entry for later, entry in pairwise(reversed(self.entries)) if isinstance(later, Close)), None)

    @cached_property
    def void_ids(self) -> dict[EventId, Void]:
        """The void ids, each with the first entry that names it."""
        return {one: void for void in reversed(self.voids) for one in void.ids}

    @cached_property
    def void_origins(self) -> dict[Origin, Void]:
        """The void origins, each with the first entry that names it."""
        return {one: void for void in reversed(self.voids) for one in void.origins}

    def recount_of(self, aggregate: str, start: int) -> Recount | None:
        """The newest recount of a window."""
        newest_first = reversed(self.recounts)
        return next((one for one in newest_first if any(span.has(aggregate, start) for span in one.spans)), None)

    def unsettled(self) -> list[tuple[Void, Span]]:
        """The windows in which a min, max, latest or distinct may still have void events, each with its void."""
        return [(void, rest) for void in self.voids for rest in self._not_redone(void, void.unsettled, by_voids=True)]

    def left_open(self) -> list[tuple[Recount, Span]]:
        """The windows that were too young for a recount, and that no later one has counted."""
        return [(one, rest) for one in self.recounts for rest in self._not_redone(one, one.left_open, by_voids=False)]

    def _not_redone(self, entry: Entry, spans: tuple[Span, ...], *, by_voids: bool) -> list[Span]:
        left = list(spans)
        for later in self.entries[entry.number :]:
            settled = later.settled if by_voids and isinstance(later, Void) else ()
            for done in later.spans if isinstance(later, Recount) else settled:
                left = [rest for span in left for rest in without(span, done)]
        return left


def without(span: Span, other: Span) -> list[Span]:
    """The parts of a span that another one lacks."""
    if span.aggregate != other.aggregate:
        return [span]
    parts = (span._replace(end=min(span.end, other.begin)), span._replace(begin=max(span.begin, other.end)))
    return [part for part in parts if part.begin < part.end]
