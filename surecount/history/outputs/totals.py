"""The count and the measures of some records: read from an output, merged with others, and spelled again."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from fractions import Fraction
from itertools import chain
from typing import Any

from surecount.history.outputs.measures import (
    ADDITIVE,
    KINDS,
    LOWER_BOUND,
    MARKS,
    OTHER_ROLES,
    PARTIAL_MEASURES,
    READINGS,
    REMAINDER,
    ROLES,
    UNSETTLED,
    Name,
    Part,
    Parts,
    by_kind,
    fields_in,
    mark_of,
    merged,
    unsettled_of,
)
from surecount.history.outputs.values import Amount, UnreadableError, add, remainder_of, rounding_of, summand
from surecount.model.spec import Aggregate

MEMBERS = frozenset({*KINDS, PARTIAL_MEASURES, UNSETTLED} - {"sum"})
"""The members of a record that :func:`read_parts` reads."""
_KIND_OF = {kind.presence: kind for kind in KINDS.values()}
_PLACES = {kind: place for place, kind in enumerate(KINDS)}


@dataclass(slots=True)
class Total:
    """A count and measures. ``late`` is the part of ``count`` that came in corrections.

    ``parts`` has the measures besides sums, and the marks. ``is_partial`` is false if only some measures are partial.
    """

    count: int
    late: int
    sums: dict[str, Amount]
    is_partial: bool = False
    parts: Parts = field(default_factory=dict)

    @staticmethod
    def of(record: Mapping[str, Any]) -> Total:
        """Read a result, a correction, a row of a statement, or the ``total`` of an adjustment, from ``count`` on.

        Raises UnreadableError, or Python's errors.
        """
        count, is_partial = record["count"], record.get("partial", False)
        if type(count) is not int or type(is_partial) is not bool:
            raise UnreadableError("its count is not an integer, or its partial is not a boolean")
        if MEMBERS.isdisjoint(record):
            return Total(count, 0, read_sums(record), is_partial, {})
        return Total(count, 0, read_sums(record), is_partial and not record.get(PARTIAL_MEASURES), read_parts(record))

    @staticmethod
    def of_parts(count: int, parts: Parts, *, is_partial: bool = False) -> Total:
        """Make one of parts that include those of sums."""
        others = {part: value for part, value in parts.items() if part[0] in OTHER_ROLES}
        sums = {name: value for (role, name), value in parts.items() if role not in OTHER_ROLES}
        return Total(count, 0, sums, is_partial, others)

    @staticmethod
    def of_values(
        count: int, values: Mapping[Name, Any], *, is_partial: bool = False, **marks: Iterable[Name]
    ) -> Total:
        """Make one of :attr:`values`, and of the measures that have each mark."""
        parts: dict[Part, Any] = {}
        for (kind, name), value in values.items():
            parts |= KINDS[kind].parts(name, value)
        parts |= {(MARKS[mark][kind], name): True for mark, names in marks.items() for kind, name in names}
        return Total.of_parts(count, parts, is_partial=is_partial)

    @staticmethod
    def of_events(events: Sequence[Any], plans: Iterable[Any] = ()) -> Total:
        """Count events, each with its ``time``, its ``values`` by field, and the measures of its own ``plan``.

        The total has the measures of ``plans``, too.
        """
        by_plan: dict[int, list[Any]] = {}
        for event in events:
            by_plan.setdefault(id(event.plan), []).append(event)
        groups = [*((plan, []) for plan in plans), *((several[0].plan, several) for several in by_plan.values())]
        measures: dict[Name, Any] = {}
        # A later configuration has the measures of an earlier one, and tells their order.
        for plan, several in sorted(groups, key=lambda group: -len(group[0].measures)):
            for measure in plan.measures:
                _, timed = measures.setdefault((measure.kind, name := measure.field.name), (measure.field, []))
                timed.append(_timed(several, name))
        values = {name: KINDS[name[0]].of_records(of, chain(*timed)) for name, (of, timed) in measures.items()}
        return Total.of_values(len(events), values)

    @staticmethod
    def empty(aggregate: Aggregate) -> Total:
        """The total of no records, with all measures."""
        return Total.of_events((), [aggregate])

    def add(self, other: Total) -> None:
        """Merge another total into this one. A measure that only one has is dropped, unless this one is empty."""
        self.sums, self.parts = self._merged(other) if self.count else (other.sums, other.parts)
        self.count += other.count
        self.late += other.late
        self.is_partial |= other.is_partial

    def plus(self, other: Total) -> Total:
        """Merge two totals, whose counts may be 0. A measure that only one has is dropped."""
        sums, parts = self._merged(other)
        return Total(self.count + other.count, self.late + other.late, sums, self.is_partial or other.is_partial, parts)

    def changed_by(self, differences: Total) -> Total:
        """Add the differences of an adjustment. They leave alone the measures that they lack."""
        total = self.plus(differences)
        total.sums, total.parts = {**self.sums, **total.sums}, {**self.parts, **total.parts}
        return total

    def joined(self, other: Total) -> Total:
        """Merge two totals, and keep the measures that only one has."""
        total = self.plus(other)
        total.sums = {**self.sums, **other.sums, **total.sums}
        total.parts = {**self.parts, **other.parts, **total.parts}
        return total

    def _merged(self, other: Total) -> tuple[dict[str, Amount], Parts]:
        """New dicts: an output may share the old ones."""
        sums, theirs = {}, other.sums
        for name, mine in self.sums.items():
            if (more := theirs.get(name)) is not None:
                sums[name] = mine + more if type(mine) is int and type(more) is int else add(mine, more)
        return sums, merged(self.parts, other.parts) if self.parts or other.parts else {}

    def minus(self, old: Total) -> Total:
        """Its count, sums and averages, less those of ``old``. What ``old`` lacks is 0."""
        before, mine = old.values, ((name, value) for name, value in self.values.items() if name[0] in ADDITIVE)
        differences = {name: ADDITIVE[name[0]].minus(value, before.get(name)) for name, value in mine}
        return Total.of_values(self.count - old.count, differences)

    def with_decimals(self, decimals: Collection[str]) -> Total:
        """Read the latest values of these fields as numbers. ``"9.50"`` is merged as a text, too, which comes first."""
        parts = {at: value for at, value in self.parts.items() if at[0] != READINGS[0] or at[1] not in decimals}
        return Total(self.count, self.late, self.sums, self.is_partial, parts)

    @property
    def values(self) -> dict[Name, Any]:
        """The value of each measure that it has, in the order of results. The class of each kind describes it."""
        others = [(_KIND_OF[role], name) for role, name in self.parts if role in _KIND_OF]
        values = {("sum", name): value for name, value in self.sums.items()}
        for kind, name in sorted(others, key=lambda measure: _PLACES[measure[0].name]):
            values[kind.name, name] = kind.value(name, self.parts)
        return values

    @property
    def rounding(self) -> dict[Name, float]:
        """For each sum of doubles, how far it may be from the exact sum of its records."""
        sums = {name: ADDITIVE[name[0]].sum_in(value) for name, value in self.values.items() if name[0] in ADDITIVE}
        return {name: rounding for name, total in sums.items() if (rounding := rounding_of(total)) is not None}

    def agrees(self, other: Total, name: Name) -> bool:
        """Whether both have the same value of a measure, but for the rounding of outputs without a remainder."""
        kind = KINDS[name[0]]
        ours, theirs = (
            kind.value(name[1], {**one.parts, ("sum", name[1]): one.sums.get(name[1])}) for one in (self, other)
        )
        if ours == theirs or name[0] not in ADDITIVE:
            return bool(ours == theirs)
        additive = ADDITIVE[name[0]]
        mine, its = (rounding_of(additive.sum_in(value)) or 0.0 for value in (ours, theirs))
        differences = additive.parts(name[1], additive.minus(ours, theirs))
        if any(value for (role, _), value in differences.items() if ROLES[role].is_count):
            return False
        # Two neighbouring doubles differ by exactly the rounding of both.
        distance = max(abs(Fraction(value)) for value in differences.values())
        return bool(distance <= max(mine, its) or distance < mine + its)

    def marked(self, mark: str) -> frozenset[Name]:
        """Those of its measures that have a mark."""
        roles = {role: kind for kind, role in MARKS[mark].items()}
        names = frozenset(
            (roles[role], name) for (role, name), is_set in self.parts.items() if role in roles and is_set
        )
        return names and names.intersection(self.values)

    @property
    def lower_bound(self) -> frozenset[Name]:
        """The distinct counts that may be too low."""
        return self.marked(LOWER_BOUND)

    @property
    def partial_measures(self) -> frozenset[Name]:
        """The measures that lack the records from before an upgrade."""
        return self.marked(PARTIAL_MEASURES)

    @property
    def unsettled(self) -> frozenset[Name]:
        """The measures that may still have void events."""
        return self.marked(UNSETTLED)

    @property
    def is_marked(self) -> bool:
        """Whether it says that it may be wrong."""
        return self.is_partial or any(map(self.marked, MARKS))

    def members(self) -> dict[str, Any]:
        """The members of a result from ``count`` on."""
        members = self._spelled(is_difference=False)
        if self.parts and (lower_bound := self.lower_bound):
            members[LOWER_BOUND] = by_kind(lower_bound)
        if self.is_partial:
            members["partial"] = True
        elif self.parts and (partial_measures := self.partial_measures):
            members |= {"partial": True, PARTIAL_MEASURES: by_kind(partial_measures)}
        if self.parts and (unsettled := self.unsettled):
            members[UNSETTLED] = by_kind(unsettled)
        return members

    def differences(self) -> dict[str, Any]:
        """The members of an adjustment that are differences: the count, sums and averages, and their remainder."""
        return self._spelled(is_difference=True)

    def _spelled(self, *, is_difference: bool) -> dict[str, Any]:
        members: dict[str, Any] = {"count": self.count, "sum": {}}
        remainders: dict[str, dict[str, list[float]]] = {}
        for (kind, name), value in self.values.items():
            additive = ADDITIVE.get(kind)
            if not is_difference:
                spelled = KINDS[kind].spelled(value)
            else:
                spelled = additive.spelled_difference(value) if additive else {}
            for member, written in spelled.items():
                members.setdefault(member, {})[name] = written
            if additive and spelled[kind] is not None and (remainder := remainder_of(additive.sum_in(value))):
                remainders.setdefault(kind, {})[name] = remainder
        return members | {REMAINDER: remainders} if remainders else members


def _timed(events: Iterable[Any], name: str) -> Iterator[tuple[int, Any]]:
    """The times and the values of a field, of those events that have one."""
    for event in events:
        if (value := event.values.get(name)) is not None:
            yield event.time, value


def read_sums(record: Mapping[str, Any]) -> dict[str, Amount]:
    """Read the member ``sum``, with its remainder."""
    sums, left_out = {**record["sum"]}, record[REMAINDER].get("sum", {}) if REMAINDER in record else ()
    for name, value in sums.items():
        if type(value) is not int or left_out:
            sums[name] = summand(value, left_out.get(name) if left_out else None)
    return sums


def read_parts(record: Mapping[str, Any]) -> dict[Part, Any]:
    """Read the measures of a result or a correction, besides its sums. Raises UnreadableError, or Python's errors."""
    parts: dict[Part, Any] = {}
    for member, kind in KINDS.items():
        if member in MEMBERS and member in record:
            for name, value in record[member].items():
                parts |= kind.read(name, value, record)
    for member, names in record.get(PARTIAL_MEASURES, {}).items():
        if not (member in KINDS and {*fields_in(names)} <= record[member].keys()):
            raise UnreadableError("its partial_measures name a measure that it does not have")
        parts |= {(mark_of(member), name): True for name in names}
    return parts | read_unsettled(record) if UNSETTLED in record else parts


def read_unsettled(record: Mapping[str, Any]) -> dict[Part, Any]:
    """Read the mark ``unsettled`` of an adjustment, or of its total."""
    marks = record.get(UNSETTLED, {})
    if not marks.keys() <= KINDS.keys():
        raise UnreadableError("it marks an unknown measure as unsettled")
    return {(unsettled_of(kind), name): True for kind, names in marks.items() for name in fields_in(names)}


def read_differences(record: Mapping[str, Any]) -> dict[Part, Any]:
    """Read the differences of an adjustment, besides its count and its sums."""
    parts: dict[Part, Any] = {}
    for member in ADDITIVE.keys() & MEMBERS:
        for name, value in record.get(member, {}).items():
            parts |= ADDITIVE[member].read_difference(name, value, record)
    return parts
