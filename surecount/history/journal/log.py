"""All entries of a journal, and what follows from them. Pure."""

from __future__ import annotations

import getpass
from dataclasses import dataclass, field, replace
from functools import cached_property
from itertools import pairwise
from typing import TypedDict

from surecount._util import clock
from surecount.history.journal.entries import (
    Close,
    Entry,
    EventId,
    OfRejects,
    Origin,
    Rebuild,
    Recount,
    Span,
    Stored,
    Void,
)


class Head(TypedDict):
    """The members that a new entry gets from its journal."""

    number: int
    at: int
    by: str
    generation: int


@dataclass(frozen=True)
class Journal:
    """The entries, the oldest first. With ``is_hidden``, this user may not read them, and there may be some.

    They are seen from a generation, by default the current one. Closed periods hold for all later generations, and
    void ids until one ends them. Offsets and adjustments mean something only in their own.

    ``ended`` has the entries of each removed pipeline of this name whose books have ended. They decide no number.
    """

    entries: tuple[Entry, ...] = ()
    is_hidden: bool = False
    seen_from: int | None = field(default=None, compare=False)
    ended: tuple[tuple[Entry, ...], ...] = field(default=(), compare=False)

    @cached_property
    def current(self) -> int:
        """The generation that answers for the pipeline."""
        return max((entry.generation for entry in self.entries if isinstance(entry, Rebuild)), default=1)

    @cached_property
    def switched(self) -> frozenset[int]:
        """The generations that answer for the pipeline, or once did."""
        return frozenset({1, *(entry.generation for entry in self.entries if isinstance(entry, Rebuild))})

    @property
    def generation(self) -> int:
        """The generation that the entries are seen from."""
        return self.seen_from or self.current

    @cached_property
    def own(self) -> tuple[Entry, ...]:
        """The entries of this generation that have a cut of its jobs."""
        return tuple(entry for entry in self.with_cuts if entry.generation == self.generation)

    @cached_property
    def with_cuts(self) -> tuple[Recount | Void | Close | Rebuild, ...]:
        """The entries of all generations that say what the jobs had read and written."""
        return tuple(entry for entry in self.entries if isinstance(entry, Recount | Void | Close | Rebuild))

    @cached_property
    def of_rejects(self) -> tuple[OfRejects, ...]:
        """The entries that have dismissed, withheld or replayed rejects, in any generation."""
        return tuple(entry for entry in self.entries if isinstance(entry, OfRejects))

    @cached_property
    def switch(self) -> Rebuild | None:
        """The entry that has made this generation the current one."""
        return next((entry for entry in self.own if isinstance(entry, Rebuild)), None)

    def of_generation(self, generation: int) -> Journal:
        """The same entries, seen from another generation."""
        return replace(self, seen_from=generation)

    def next_head(self) -> Head:
        """What an entry needs that is written now, as in ``Void(**journal.next_head(), …)``."""
        try:
            by = getpass.getuser()
        except (KeyError, OSError):  # in a container, a user may have no name
            by = ""
        return Head(number=len(self.entries) + 1, at=clock.now_ms(), by=by, generation=self.generation)

    def before(self, number: int) -> Journal:
        """The journal as the entry with this number has found it."""
        return Journal(self.entries[: number - 1], seen_from=self.generation)

    @cached_property
    def recounts(self) -> tuple[Recount, ...]:
        """The recounts of this generation, the oldest first."""
        return tuple(entry for entry in self.own if isinstance(entry, Recount))

    @cached_property
    def voids(self) -> tuple[Void, ...]:
        """The voids of this generation, the oldest first."""
        return tuple(entry for entry in self.own if isinstance(entry, Void))

    @cached_property
    def earlier_voids(self) -> tuple[Void, ...]:
        """The voids of earlier generations. This one has never counted their ids, or has taken them out itself."""
        return tuple(entry for entry in self.entries if isinstance(entry, Void) and entry.generation < self.generation)

    @cached_property
    def periods(self) -> dict[str, Close]:
        """The closed periods, by name."""
        return {entry.name: entry for entry in self.entries if isinstance(entry, Close)}

    @cached_property
    def statements(self) -> dict[str, Close]:
        """Like :attr:`periods`, after those of ended books. These have the number of their books, as in ``march@1``."""
        statements: dict[str, Close] = {}
        for number, entries in enumerate(self.ended, 1):
            statements |= {f"{name}@{number}": close for name, close in Journal(entries).periods.items()}
        return statements | self.periods

    @cached_property
    def stored(self) -> dict[str, Stored]:
        """All that has rows in the topic of periods, by a name that is fit for a file."""
        stored: dict[str, Stored] = {close.id: close for close in self.periods.values()}
        for rebuild in (entry for entry in self.entries if isinstance(entry, Rebuild)):
            stored |= {f"{rebuild.id}-{at}": one for at, one in enumerate(rebuild.restated, 1) if one.digest}
        return stored

    @cached_property
    def before_last_close(self) -> Entry | None:
        """Voids are settled up to the cut of this entry. ``close`` settles them, but before it takes its own cut."""
        return next((entry for later, entry in pairwise(reversed(self.own)) if isinstance(later, Close)), None)

    @cached_property
    def ended_ids(self) -> frozenset[int]:
        """The earlier generations whose void ids mean nothing in this one, since another rule has read them."""
        ending = (*(void for void in self.earlier_voids if void.generation in self.switched), *self.voids)
        return frozenset(generation for void in ending for generation in void.ends_ids_of)

    @cached_property
    def void_ids(self) -> dict[EventId, Void]:
        """The void ids that hold in this generation, each with the first entry that names it."""
        holding = [void for void in (*self.earlier_voids, *self.voids) if void.generation not in self.ended_ids]
        return {one: void for void in reversed(holding) for one in void.ids}

    @cached_property
    def void_origins(self) -> dict[Origin, Void]:
        """The void origins, each with the first entry that names it."""
        return {one: void for void in reversed(self.voids) for one in void.origins}

    def recount_of(self, aggregate: str, start: int) -> Recount | None:
        """The newest recount of a window."""
        newest_first = reversed(self.recounts)
        return next((one for one in newest_first if any(span.has(aggregate, start) for span in one.spans)), None)

    @cached_property
    def held_spans(self) -> dict[int, list[Span]]:
        """By the number of each recount, the windows of which it is the newest."""
        return {one.number: self._not_redone(one, one.spans, by_voids=False) for one in self.recounts}

    def unsettled(self) -> list[tuple[Void, Span]]:
        """The windows in which a min, max, latest or distinct may still have void events, each with its void."""
        return [(void, rest) for void in self.voids for rest in self._not_redone(void, void.unsettled, by_voids=True)]

    def left_open(self) -> list[tuple[Recount, Span]]:
        """The windows that were too young for a recount, and that no later one has counted."""
        return [(one, rest) for one in self.recounts for rest in self._not_redone(one, one.left_open, by_voids=False)]

    def counted_open(self) -> list[tuple[Recount, Span]]:
        """The windows whose newest recount has counted them before their end. A recount after it settles them."""
        return [(one, rest) for one in self.recounts for rest in self._not_redone(one, one.open, by_voids=False)]

    def _not_redone(self, entry: Entry, spans: tuple[Span, ...], *, by_voids: bool) -> list[Span]:
        left = list(spans)
        for later in (one for one in self.own if one.number > entry.number):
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
