"""Find the shapes of a pipeline's events: which fields an event has, and which values they take.

Without ``where``, there is one shape. With it, each aggregate gets a shape that meets its conditions, so that kinds of
event may contradict each other. Further shapes are wanted by no aggregate.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from surecount.errors import SurecountError
from surecount.feed.generator.domain import Domain, Routes, domain_of
from surecount.feed.generator.field_types import spot
from surecount.model import spec

ROUTE = ("topic", "partition")
"""The places that say where a record is sent. Every record has them."""


class _ImpossibleError(Exception):
    """No valid event meets the conditions of an aggregate; the message says why."""


@dataclass(frozen=True)
class Shape:
    """The fields of some events: their ``domains`` by place, and the places that are null in some of them.

    ``wanted_by`` has the aggregates that may want such an event. All events meet the conditions ``made_for``.
    """

    domains: Mapping[str, Domain]
    nullable: frozenset[str] = frozenset()
    wanted_by: tuple[spec.Aggregate, ...] = ()
    made_for: tuple[spec.Condition, ...] = ()

    def contains(self, place: spec.Place) -> bool:
        """Whether the place is an object or an array with fields of this shape."""
        return any(is_inside(domain.field.place, place) for domain in self.domains.values())

    def blocks(self, place: spec.Place) -> bool:
        """Whether the way to a place leads through a value of another type."""
        for other in (domain.field.place for domain in self.domains.values()):
            if is_inside(place, other):
                return True
            fork = next((pair for pair in zip(place.parts, other.parts, strict=False) if pair[0] != pair[1]), None)
            if fork and place.kind == other.kind == "value" and type(fork[0]) is not type(fork[1]):
                return True
        return False

    def may_meet(self, condition: spec.Condition) -> bool:
        """Whether some event of this shape could meet a condition."""
        domain = self.domains.get(spot(condition.field))
        if domain is None:
            return not (condition.absent if self.contains(condition.field.place) else condition.required)
        is_null = spot(condition.field) in self.nullable and not condition.required
        return is_null or domain.meeting(condition).size > 0


def is_inside(inner: spec.Place, outer: spec.Place) -> bool:
    """Whether a place is a part of the object or array at another."""
    return inner.kind == outer.kind == "value" and inner.parts[:-1][: len(outer.parts)] == outer.parts


def shapes(data: spec.Spec, steady: Mapping[str, Domain], routes: Routes, notes: list[str]) -> tuple[Shape, ...]:
    """Return the shapes; an aggregate wants all events of the first. Raise SurecountError if none can be counted.

    ``steady`` has the domains of the event time and the ids, which are the same in all shapes.
    """
    counted: list[Shape] = []
    problems = []
    for aggregate in data.aggregates:
        try:
            shape = _counted(data, aggregate, steady, routes)
        except _ImpossibleError as error:
            problems.append(f"no valid event can be made for {aggregate.name!r}: {error}")
            continue
        if shape not in counted:
            counted.append(shape)
    if not counted:
        raise SurecountError(problems[0], "correct the conditions in where and [[source.check]]")
    notes += problems
    return (*counted, *_filtered(data, counted[0], steady, routes))


def _counted(data: spec.Spec, aggregate: spec.Aggregate, steady: Mapping[str, Domain], routes: Routes) -> Shape:
    """Return a shape for one aggregate, with the fields of all others that may want it, too."""
    conditions = (*data.where, *aggregate.where)
    wanting = [aggregate]
    while True:
        shape = _with_fields(data, wanting, conditions, steady, routes)
        more = [other for other in data.aggregates if other not in wanting and all(map(shape.may_meet, other.where))]
        if not more:
            return replace(shape, made_for=aggregate.where)
        wanting = [other for other in data.aggregates if other in wanting or other in more]


def _with_fields(
    data: spec.Spec,
    wanting: Sequence[spec.Aggregate],
    conditions: Sequence[spec.Condition],
    steady: Mapping[str, Domain],
    routes: Routes,
) -> Shape:
    required, optional = data.needs(wanting)
    required += tuple(condition.field for condition in conditions if condition.required)
    always = [field for field in data.named if field.place.kind in ROUTE]
    fields = [*required, *optional, *(condition.field for condition in conditions), *always]
    absent = [condition.field.place for condition in (*conditions, *data.checks) if condition.absent]
    needed = {spot(field) for field in (*required, *always)}
    found: dict[str, Domain] = {}
    for field in sorted(fields, key=lambda field: field.type == "any"):
        name = spot(field)
        if name in found or (field.type == "any" and Shape(found).contains(field.place)):
            continue
        domain = steady.get(name) or domain_of(data, field, routes)
        domain = domain.meeting(*(condition for condition in conditions if condition.field.place == field.place))
        if domain.size <= 0 or any(is_inside(field.place, outer) for outer in absent):
            if name in needed:
                raise _ImpossibleError(f"no value of {field.name!r} meets all conditions")
        elif Shape(found).blocks(field.place) or Shape(found).contains(field.place):
            raise _ImpossibleError(f"{field.name!r} and another field need different types at one place")
        else:
            found[name] = domain
    return Shape(found, frozenset(found.keys() - needed), tuple(wanting))


def _filtered(data: spec.Spec, counted: Shape, steady: Mapping[str, Domain], routes: Routes) -> Iterator[Shape]:
    """Yield a shape that fails each condition of the source, and one that fails a condition of every aggregate.

    They have the event time and the fields of conditions only, as other kinds of event would.
    """
    kept = {spot(condition.field) for condition in data.filters} | set(steady)
    bare = Shape({n: d for n, d in counted.domains.items() if n in kept or d.field.place.kind in ROUTE})

    def failing(shape: Shape, condition: spec.Condition) -> Shape | None:
        name, place = spot(condition.field), condition.field.place
        if name in steady or shape.contains(place) or shape.blocks(place):
            return None
        whole = domain_of(data, condition.field, routes)
        passing = whole.meeting(condition)
        near = () if place.kind in ROUTE else passing.outside().values()
        values = tuple(value for value in dict.fromkeys((*near, *whole.some())) if value not in passing)
        fails_if_absent = condition.required and place.kind not in ROUTE and condition.field.default is None
        if not values:
            without = Shape({other: domain for other, domain in shape.domains.items() if other != name})
            return without if fails_if_absent else None
        nullable = {name} if fails_if_absent else set()
        domain = replace(whole.meeting_nothing(), allowed=values)
        return Shape({**shape.domains, name: domain}, (shape.nullable - {name}) | nullable)

    def is_wanted(shape: Shape, aggregate: spec.Aggregate) -> bool:
        return all(map(shape.may_meet, (*data.where, *aggregate.where)))

    found = [shape for condition in data.where if (shape := failing(bare, condition))]
    for aggregate in data.aggregates:
        if is_wanted(bare, aggregate):
            bare = next(filter(None, (failing(bare, condition) for condition in aggregate.where)), bare)
    for shape in (*found, bare):
        if not any(is_wanted(shape, aggregate) for aggregate in data.aggregates):
            yield shape
