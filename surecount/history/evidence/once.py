"""Once: no event is in two bills, and none falls between two. Pure.

The periods of an aggregate are apart, or one lies within another. After a change of its zone or window, the bound of an
earlier statement may cut a window. No period of that aggregate can then begin or end there, and the rest of the window
needs a *bridge*: an aggregate whose windows fit it.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from surecount._util.wording import plural
from surecount.engine.fields.times import to_rfc3339
from surecount.history.evidence.doubts import Doubt
from surecount.history.journal.advice import recount_command
from surecount.history.journal.entries import Close, Span
from surecount.model.config.generations import REBUILD
from surecount.model.config.units import format_duration
from surecount.model.refusals import COPIES, INCOMPLETE, OVERLAP
from surecount.model.spec import DAY_MS

VOID_COPIES = f"take out the later records with `surecount void PIPELINE --accept {COPIES} --reason TEXT`"

_LONGEST_WINDOW_MS = 30 * DAY_MS
"""The limit of the setting ``window`` for a fixed length."""


class Interval(NamedTuple):
    """The times from ``begin`` to before ``end``, in ms since 1970."""

    begin: int
    end: int

    def meets(self, other: Interval) -> bool:
        """Whether both have some time."""
        return self.begin < other.end and other.begin < self.end

    def contains(self, other: Interval) -> bool:
        """Whether it has all times of the other."""
        return self.begin <= other.begin and other.end <= self.end


class Search(NamedTuple):
    """The search for the first records of retries. It has to reach ``reach_ms`` before a period.

    - ``lost``: the times of deleted records whose ids nobody has stored
    - ``unsearched``: the times of deleted records whose earlier copies nobody has sought
    """

    reach_ms: int
    lost: Sequence[Interval]
    unsearched: Sequence[Interval]


WindowAt = Callable[[int], Interval]
"""The window of an aggregate that has a time."""


class _Conflict(NamedTuple):
    """A statement that a period does not fit, for one aggregate.

    ``bound`` is the statement's bound that is in or near the period. ``rest`` is what the statement leaves of the
    window which that bound cuts; None if it cuts none.
    """

    aggregate: str
    statement: Close
    bound: int
    rest: Interval | None


@dataclass(frozen=True)
class Neighbours:
    """Compares a ``period`` that is being closed with the ``statements`` of the journal.

    - ``windows``: for each of the period's aggregates, its present windows
    - ``present``: the names of all aggregates of the pipeline
    - ``shown``: writes a time so that commands can read it
    """

    period: Interval
    windows: Mapping[str, WindowAt]
    statements: Sequence[Close]
    present: Collection[str]
    shown: Callable[[int], str]

    def doubts(self) -> Iterator[Doubt]:
        """A doubt if times would be in two statements, or else if some would be in none."""
        overlaps: list[_Conflict] = []
        gaps: list[_Conflict] = []
        for aggregate in self.windows:
            for statement in [*self._statements_of(aggregate), *self._bridges_of(aggregate)]:
                overlaps += self._overlaps(aggregate, statement)
                gaps += self._gaps(aggregate, statement)
        if overlaps:
            yield self._overlap_doubt(_like_the_last(overlaps))
        elif gaps:
            yield self._gap_doubt(_like_the_last(gaps))

    def nested(self) -> list[str]:
        """The names of the statements that lie within the period, or in which it lies."""
        names: dict[str, None] = {}
        for aggregate in self.windows:
            for statement in self._statements_of(aggregate):
                times = _times_of(statement)
                if times.contains(self.period) or self.period.contains(times):
                    names[statement.name] = None
        return [*names]

    def billing(self, aggregate: str) -> list[Close]:
        """The statements that have billed an aggregate's events: its own, and its bridges."""
        bridges = []
        for bridge in self._bridges_of(aggregate):
            # If the period's windows fit, no bridge was needed. It is then the first statement of another aggregate.
            bounds = _times_of(bridge)
            if any(window_at(bound).begin != bound for window_at in self.windows.values() for bound in bounds):
                bridges.append(bridge)
        return [*self._statements_of(aggregate), *bridges]

    def _statements_of(self, aggregate: str) -> list[Close]:
        """The statements that have billed an aggregate's events, also under a name that the pipeline no longer has.

        Nothing records a new name. So any aggregate may have had a former one, unless it was closed for that time, too.
        """
        own = [statement for statement in self.statements if aggregate in statement.totals]
        inherited = []
        for statement in self.statements:
            has_former_name = any(name not in self.present for name in statement.totals)
            if has_former_name and not any(_times_of(statement).meets(_times_of(other)) for other in own):
                inherited.append(statement)
        return sorted([*own, *inherited], key=lambda statement: statement.end)

    def _bridges_of(self, aggregate: str) -> list[Close]:
        """The statements outside the period that continue an aggregate's own, by aggregates never closed before."""
        own = self._statements_of(aggregate)
        ends = {statement.end for statement in own}
        closed_before: set[str] = set()
        bridges = []
        for statement in self.statements:
            times = _times_of(statement)
            is_new = closed_before.isdisjoint(statement.totals)
            closed_before.update(statement.totals)
            if is_new and times.begin in ends and not any(times.meets(_times_of(other)) for other in own):
                ends.add(times.end)
                bridges.append(statement)
        return [bridge for bridge in bridges if not self.period.contains(_times_of(bridge))]

    def _overlaps(self, aggregate: str, statement: Close) -> Iterator[_Conflict]:
        """The bounds of a statement that are within the period, unless it is a part of the period's windows."""
        times = _times_of(statement)
        for bound in times:
            if self.period.begin < bound < self.period.end:
                rest = self._rest(aggregate, times, bound)
                if rest is not None or not self.period.contains(times):
                    yield _Conflict(aggregate, statement, bound, rest)

    def _gaps(self, aggregate: str, statement: Close) -> Iterator[_Conflict]:
        """The parts of windows between a statement and the period that no statement has."""
        times = _times_of(statement)
        for bound in times:
            rest = self._rest(aggregate, times, bound)
            if rest is None or self.period.meets(times):
                continue
            is_adjacent = rest.end == self.period.begin or rest.begin == self.period.end
            if is_adjacent and not self._is_billed(aggregate, rest):
                yield _Conflict(aggregate, statement, bound, rest)

    def _rest(self, aggregate: str, statement: Interval, bound: int) -> Interval | None:
        """The part of the window at a statement's bound that is outside the statement. None if the bound fits."""
        window = self.windows[aggregate](bound)
        if window.begin == bound:
            return None
        return Interval(bound, window.end) if bound == statement.end else Interval(window.begin, bound)

    def _is_billed(self, aggregate: str, rest: Interval) -> bool:
        """Whether a statement of the aggregate has these times, or a bridge, which begins or ends with them."""
        if any(_times_of(statement).contains(rest) for statement in self._statements_of(aggregate)):
            return True
        return any(_times_of(statement) == rest for statement in self.statements)

    def _overlap_doubt(self, conflicts: Sequence[_Conflict]) -> Doubt:
        _, statement, bound, _ = conflicts[0]
        both = Interval(max(statement.begin, self.period.begin), min(statement.end, self.period.end))
        problem = (
            f"the period overlaps {statement.name}: the events of {_names(conflicts)} {self.from_to(both)} would be "
            "in two statements"
        )
        billed = Interval(bound, bound)
        if any(conflict.rest for conflict in conflicts):
            billed = _bridge_of(conflicts)
            has_own_part = bound == statement.end and billed.end < self.period.end
            if not (has_own_part and self._is_billed(conflicts[0].aggregate, billed)):
                return Doubt(OVERLAP, problem, self._bridge_fix(conflicts))
        own = Interval(billed.end, self.period.end) if bound == statement.end else Interval(self.period.begin, bound)
        return Doubt(OVERLAP, problem, f"close only the rest: `{self.close_command(own)}`")

    def _gap_doubt(self, conflicts: Sequence[_Conflict]) -> Doubt:
        problem = (
            f"between {conflicts[0].statement.name} and the period, the events of {_names(conflicts)} "
            f"{self.from_to(_bridge_of(conflicts))} would be in no statement"
        )
        return Doubt(OVERLAP, problem, self._bridge_fix(conflicts))

    def _bridge_fix(self, conflicts: Sequence[_Conflict]) -> str:
        """Say how to bill the rest of the windows that a statement's bound cuts."""
        bridge = _bridge_of(conflicts)
        names = [f"{conflict.aggregate}_bridge" for conflict in conflicts]
        recount = recount_command(Span(" --aggregate ".join(names), *bridge))
        close = " --aggregate ".join([self.close_command(bridge), *names])
        anchor = to_rfc3339(bridge.begin - bridge.begin % 1000).removesuffix("Z")
        settings = f'window = "{format_duration(_bridge_window_ms(bridge))}" and anchor = "{anchor}"'
        return (
            f"the windows have changed since {conflicts[0].statement.name}, so bill the time {self.from_to(bridge)} "
            f"on its own: copy the [[aggregate]] {_names(conflicts)} as {', '.join(names)}, without a zone and with "
            f"{settings}; run `surecount upgrade PIPELINE`, and once that time is over `{recount}` and `{close}`"
        )

    def close_command(self, times: Interval) -> str:
        """The command that closes some times."""
        return f"surecount close PIPELINE --from {self.shown(times.begin)} --to {self.shown(times.end)} --name NAME"

    def from_to(self, times: Interval) -> str:
        """Name some times for people."""
        return f"from {self.shown(times.begin)} to {self.shown(times.end)}"


def of_copies(counted_twice: str, differing: Sequence[str], cure: str, beyond_void: int) -> Iterator[Doubt]:
    """The doubt that follows from the audit's comparison of the records that share an id.

    ``counted_twice`` describes the ids of which several records count, if there are any. ``differing`` describes the
    dropped copies that would have given other numbers. ``cure`` says how to count each id once, and is empty if no
    command can. So many repeats are ``beyond_void``, since nobody has their records.
    """
    problems, fixes = [], []
    if counted_twice:
        problems.append(counted_twice)
    if counted_twice and cure:
        fixes.append(f"to count each id once, {cure}")
    if beyond_void:
        fixes.append(
            f"Kafka has deleted {plural(beyond_void, 'later records')} before the audit could note them, so only "
            "your billing system can credit these"
        )
    if differing:
        problems += differing
        fixes.append(
            "if the records of an id are different events, or the wrong one counts, run `surecount void PIPELINE --id "
            "ID`, and send the right ones with new ids"
        )
    if problems:
        fixes.append(f"if source.event_id is not unique, correct it, {REBUILD}")
        yield Doubt(COPIES, "; ".join(problems), "; ".join(fixes))


def of_search(search: Search, neighbours: Neighbours, code: str, *, has_all_records: bool) -> Iterator[Doubt]:
    """A doubt with this ``code`` if a retry may count again in a period, and no search could have seen it.

    A first record matters if it is in the period itself, or if a statement of the time before has billed it.
    """
    period, shown = neighbours.period, neighbours.shown
    fix = "no command brings these ids back; keep the audit's subtotals, and run `serve` all the time"
    unseen = [times for times in (*search.lost, *search.unsearched) if times.meets(period)]
    if unseen and not has_all_records:
        problem = (
            "a retry with another event time may count again unseen: Kafka has deleted records up to about "
            f"{shown(max(times.end for times in unseen))}, and the continuous audit has not compared their ids"
        )
        yield Doubt(code, problem, fix)
        return
    # What Kafka had deleted before the first run is in no bill.
    billing = [statement for statement in neighbours.statements if INCOMPLETE not in statement.accepted]
    for times in reversed(search.lost):
        lost = Interval(max(times.begin, period.begin - search.reach_ms), min(times.end, period.begin))
        if lost.begin < lost.end and (names := [one.name for one in billing if _times_of(one).meets(lost)]):
            problem = (
                f"an event of {', '.join(names)} may count again unseen: Kafka has deleted records up to about "
                f"{shown(lost.end)}, and the audit's subtotals lack their ids"
            )
            yield Doubt(code, problem, fix)
            return


def _times_of(statement: Close) -> Interval:
    return Interval(statement.begin, statement.end)


def _like_the_last(conflicts: Sequence[_Conflict]) -> list[_Conflict]:
    """The conflicts at the latest bound, one for each aggregate. One cure serves them all."""
    last = max(conflicts, key=lambda conflict: conflict.bound)
    alike = (conflict for conflict in conflicts if (conflict.statement, conflict.bound) == (last.statement, last.bound))
    return [*alike]


def _names(conflicts: Sequence[_Conflict]) -> str:
    return ", ".join(conflict.aggregate for conflict in conflicts)


def _bridge_of(conflicts: Sequence[_Conflict]) -> Interval:
    """The times from a statement's bound to the farthest end of a window that it cuts."""
    rests = [conflict.rest for conflict in conflicts if conflict.rest]
    return Interval(min(rest.begin for rest in rests), max(rest.end for rest in rests))


def _bridge_window_ms(bridge: Interval) -> int:
    """The longest window that divides a bridge evenly."""
    length = bridge.end - bridge.begin
    windows = -(-length // _LONGEST_WINDOW_MS)
    while length % windows:
        windows += 1
    return length // windows
