"""What the numbers have to be, by the manual: sets of events, added up with fractions. It imports no product code."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterable
from dataclasses import dataclass, field
from decimal import Decimal
from fractions import Fraction
from typing import Any

from tests.simulation.histories.rules import ENVS, HORIZON, Event, Rules

Window = tuple[str, int]
"""An aggregate and a start."""
Cells = dict[tuple[int, tuple[str, ...]], list[Event]]
"""Events by start and key."""


def _exact(events: Iterable[Event]) -> float:
    return float(sum(Fraction(event["seconds"]) for event in events))


FIGURES: dict[str, Callable[[list[Event]], Any]] = {
    "count": len,
    "sum.amount": lambda events: sum(event["amount"] for event in events),
    "sum.price": lambda events: str(sum((Decimal(event["price"]) for event in events), Decimal("0.00"))),
    "sum.seconds": _exact,
    "min.amount": lambda events: min(event["amount"] for event in events),
    "max.amount": lambda events: max(event["amount"] for event in events),
    "avg_of.seconds": lambda events: {"sum": _exact(events), "count": len(events)},
    "latest.user": lambda events: max((event["ts"], event["user"]) for event in events)[1],
    "distinct.user": lambda events: len({event["user"] for event in events}),
}


@dataclass
class Model:
    rules: Rules
    events: dict[str, Event] = field(default_factory=dict)
    """All that were sent, by id."""
    counted: dict[str, set[str]] = field(default_factory=lambda: defaultdict(set))
    """By aggregate, the events that count."""
    void: set[str] = field(default_factory=set)
    passed: set[str] = field(default_factory=set)
    """The events that ingest has passed."""
    too_old: list[tuple[int, str]] = field(default_factory=list)
    """The rejects that a replay would send: when each came, and its event."""
    left_out: list[str] = field(default_factory=list)
    """The events of rejects that a replay has left out, since they counted. Later replays look at these again."""
    records: int = 0
    sent_ms: dict[str, int] = field(default_factory=dict)
    """When the first record of each event was sent."""
    times: dict[str, set[int]] = field(default_factory=lambda: defaultdict(set))
    """The event times of each event's records."""
    reread: dict[str, set[int]] = field(default_factory=dict)
    """Those that a rebuild has read. It reads partitions in another order, so any of them may count."""

    # Where an answer may have a mark. Elsewhere a mark would hide a fault.
    amended: set[Window] = field(default_factory=set)
    """The windows of voids and recounts: a measure may be unsettled."""
    beyond_sets: set[Window] = field(default_factory=set)
    """Those with events beyond the horizon: a distinct count may be a lower bound."""
    added_ms: dict[str, int] = field(default_factory=dict)
    """When an upgrade added an aggregate, or measures to it. Windows that had begun may be partial."""
    recounted: set[Window] = field(default_factory=set)
    """The windows that were recounted since their aggregate was last added to."""
    left_open: set[Window] = field(default_factory=set)
    """Those that a recount has left out, as they were open."""
    counted_open: set[Window] = field(default_factory=set)
    """Those that a recount has counted while they were open, and none since. A key may have a partial row at once."""

    upgraded_ms: int = -1
    """When an upgrade last changed the rules."""
    filtered_ms: int = -1
    """When one last changed the filter. Windows that had begun may be partial."""
    earlier_envs: set[str] = field(default_factory=set)
    """Those of this generation's earlier filters."""
    came_old: set[str] = field(default_factory=set)
    """The events with a record that came beyond the horizon."""
    were_too_old: Counter[str] = field(default_factory=Counter)
    marked: set[str] = field(default_factory=set)
    """The events whose copies ingest drops since a recount has taken them in."""
    warned: set[Window] = field(default_factory=set)
    """Those of events of which a replay or void has said that it cannot tell whether they count."""

    def send(self, event: Event, now_ms: int) -> None:
        """The event is either far within the horizon, or far beyond it."""
        self.events.setdefault(name := event["id"], event)
        self.sent_ms.setdefault(name, now_ms)
        self.times[name].add(event["ts"])
        self.records += 1
        if event["ts"] < now_ms - HORIZON:
            self.came_old.add(name)
        if name in self.void or not self.rules.passes(event):
            return
        if event["ts"] < now_ms - HORIZON and self.rules.has_ids and not self.rules.remembers:
            self.too_old.append((now_ms, name))
            self.were_too_old[name] += 1
        else:
            self._count_unless_copy(name, now_ms)

    def take_despite_age(self, name: str, sent_ms: int) -> None:
        """A restored job has not rejected an old record. So it counts its event, unless it is a copy."""
        self.too_old.remove((sent_ms, name))
        self.were_too_old -= Counter([name])
        self._count_unless_copy(name, sent_ms)

    def _count_unless_copy(self, name: str, now_ms: int) -> None:
        if name not in self.passed and name not in self.marked:
            self._count(name, now_ms)

    def _count(self, name: str, now_ms: int) -> None:
        self.passed.add(name)
        event = self.events[name]
        for aggregate in self.rules.aggregates:
            window = self.window(aggregate, event)
            if event["ts"] < now_ms - HORIZON:
                self.beyond_sets.add(window)
            if self.rules.counts(aggregate, event):
                if (
                    aggregate in self.added_ms or self.filtered_ms >= 0
                ):  # the job marks its correction, and does not know of a recount
                    self.recounted.discard(window)
                self.counted[aggregate].add(name)

    def replay(self, now_ms: int, *, has_warned: bool) -> None:
        if has_warned:
            self.warn_of(name for _, name in self.too_old)
            # Rejects that a replay has left out are looked at again, and may reach an aggregate that was added since.
            unsure = [name for name in self.were_too_old if self.window("daily", self.events[name]) in self.warned]
            self.warned |= {self.window(one, self.events[name]) for name in unsure for one in self.added_ms}
        uncounted = self.uncounted_since_replay()
        self.left_out = [name for name in self.left_out if name not in uncounted]
        self.left_out += [name for _, name in self.too_old if not self.is_missing(name)]
        for _, name in self.too_old:
            if self.is_missing(name) and name not in self.passed and self.rules.passes(self.events[name]):
                self._count(name, now_ms)
        self.too_old.clear()

    def uncounted_since_replay(self) -> list[str]:
        """The events that a replay has left out, and that a recount by a narrower filter has taken out since."""
        return [name for name in self.left_out if self.is_missing(name) and not self.rules.passes(self.events[name])]

    def is_missing(self, name: str) -> bool:
        """Whether an event counts nowhere, and is not void. A replay may send no other."""
        return name not in self.void and not any(name in names for names in self.counted.values())

    def would_lower(self, begin: int) -> bool:
        """Whether a recount from ``begin`` on would take an event out, or add one with a negative number."""
        for name, event in self.events.items():
            is_negative = min(event["amount"], event["seconds"]) < 0
            for aggregate in self.rules.aggregates if event["ts"] >= begin else ():
                counts, is_due = name in self.counted[aggregate], self.is_due(aggregate, name)
                if counts != is_due and (counts or is_negative):
                    return True
        return False

    def counts_everywhere(self, name: str) -> bool:
        """In a window with a warning, the model may count what a replay has withheld."""
        windows = {self.window(aggregate, self.events[name]) for aggregate in self.rules.aggregates}
        return not windows & self.warned and all(name in self.counted[aggregate] for aggregate, _ in windows)

    def warn_of(self, names: Iterable[str]) -> None:
        self.warned |= {self.window(one, self.events[name]) for name in names for one in self.rules.aggregates}

    def forget_rejects(self, before_ms: int) -> None:
        self.too_old = [(at_ms, name) for at_ms, name in self.too_old if at_ms >= before_ms]

    def make_void(self, names: Collection[str]) -> None:
        self.void |= {*names}
        for aggregate, counted in self.counted.items():
            counted -= {*names}
            self.amended |= {self.window(aggregate, self.events[name]) for name in names}

    @property
    def counted_envs(self) -> tuple[str, ...]:
        """Those that any filter of this generation has let pass."""
        return tuple(env for env in ENVS if env in self.earlier_envs or env in self.rules.envs)

    def upgrade(self, rules: Rules, now_ms: int) -> None:
        for aggregate, is_added in (
            ("daily", rules.has_added_measures != self.rules.has_added_measures),
            ("large", rules.has_added_aggregate != self.rules.has_added_aggregate),
        ):
            if is_added:
                self.added_ms[aggregate] = now_ms
                self.recounted = {window for window in self.recounted if window[0] != aggregate}
        if {*rules.envs} != {*self.rules.envs}:
            self.filtered_ms = now_ms
            self.earlier_envs |= {*self.rules.envs}
            self.recounted.clear()
        self.upgraded_ms = now_ms if rules != self.rules else self.upgraded_ms
        self.rules = rules

    def recount(
        self, begin: int, end: int, now_ms: int, names: Collection[str] = (), with_open: Collection[str] = ()
    ) -> None:
        """The windows that overlap the range get the events that the present rules count.

        Open ones get them only in the aggregates ``with_open``.
        """
        for aggregate in names or self.rules.aggregates:
            open_start = self.rules.window(aggregate, now_ms)[0]
            self.counted_open -= {(aggregate, start) for start in self._starts(aggregate, begin, min(end, open_start))}
            if open_start < end:
                (self.counted_open if aggregate in with_open else self.left_open).add((aggregate, open_start))
            for name, event in self.events.items():
                start, until = self.rules.window(aggregate, event["ts"])
                if start < end and begin < until and (until <= now_ms or aggregate in with_open):
                    self.counted[aggregate].discard(name)
                    if self.is_due(aggregate, name):
                        self.counted[aggregate].add(name)
                        self.marked.add(name)
                    window = aggregate, start
                    self.amended.add(window)
                    if until <= now_ms:
                        self.recounted.add(window)
                    for marked in (self.beyond_sets, self.warned):
                        marked.discard(window)

    def _starts(self, aggregate: str, begin: int, end: int) -> list[int]:
        """Of the windows that a recount has counted while open, those that overlap a range."""
        starts = (start for name, start in self.counted_open if name == aggregate and start < end)
        return [start for start in starts if begin < self.rules.window(aggregate, start)[1]]

    def rebuild(self, rules: Rules, now_ms: int, too_old: Counter[str], rejected: Collection[str]) -> None:
        """All events count by these rules, but the ``rejected`` ones only in the closed windows of a recount."""
        self.rules, self.upgraded_ms, self.filtered_ms, self.added_ms = rules, -1, -1, {}
        self.counted.clear()
        self.counted_open.clear()
        self.reread = {name: {*times} for name, times in self.times.items()}
        for names in (self.passed, self.marked, self.recounted, self.left_open, self.warned, self.earlier_envs):
            names.clear()
        for name, event in self.events.items():
            if event["ts"] < now_ms - HORIZON and name in self.came_old:
                self.beyond_sets |= {self.window(aggregate, event) for aggregate in rules.aggregates}
            if name not in self.void and name not in rejected and rules.passes(event):
                self._count(name, event["ts"])
        # A record is voided again, also in an aggregate that the first void did not know.
        voided = {self.window(aggregate, self.events[name]) for aggregate in rules.aggregates for name in self.void}
        self.amended |= {(one, start) for one, start in voided if self.rules.window(one, start)[1] > now_ms}
        self.too_old = [(now_ms, name) for name in too_old.elements()]
        self.were_too_old = too_old
        self.left_out.clear()
        for aggregate in rules.aggregates:
            if times := [self.events[name]["ts"] for name in too_old if self.is_due(aggregate, name)]:
                self.recount(min(times), max(times) + 1, now_ms, [aggregate])

    def may_follow_recount(self, names: Iterable[str]) -> None:
        """These events came while a recount ran. After its cut, they are corrections with the job's mark."""
        marking = self.rules.aggregates if self.filtered_ms >= 0 else self.added_ms
        for name in names:
            self.recounted -= {self.window(one, self.events[name]) for one in marking if name in self.counted[one]}

    def is_due(self, aggregate: str, name: str) -> bool:
        """Whether a bill by the present rules has to have an event."""
        return name not in self.void and self.rules.counts(aggregate, self.events[name])

    def may_be_latest(self, user: str, events: list[Event]) -> bool:
        """Whether a choice among the copies that a rebuild has read gives this ``latest.user``."""
        times = [(self.reread.get(event["id"], {event["ts"]}), event["user"]) for event in events]
        at_least = max((min(some), name) for some, name in times)
        return any(name == user and (max(some), name) >= at_least for some, name in times)

    def may_be_partial(self, aggregate: str, start: int) -> bool:
        return (aggregate, start) in self.counted_open or (
            start <= max(self.added_ms.get(aggregate, -1), self.filtered_ms)
            and (aggregate, start) not in self.recounted
        )

    def window(self, aggregate: str, event: Event) -> Window:
        return aggregate, self.rules.window(aggregate, event["ts"])[0]

    def cells(self, aggregate: str, begin: int, end: int, *, due: bool = False) -> Cells:
        """The events that count in the windows within a range; with ``due``, those that a bill has to have."""
        cells: Cells = defaultdict(list)
        for name, event in self.events.items():
            start, until = self.rules.window(aggregate, event["ts"])
            counts = self.is_due(aggregate, name) if due else name in self.counted[aggregate]
            if counts and begin <= start and until <= end:
                cells[start, self.rules.key(aggregate, event)].append(event)
        return dict(cells)
