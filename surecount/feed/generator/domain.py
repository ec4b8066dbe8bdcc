"""Find the values of a field that meet some conditions, and values that fail them."""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from itertools import count

from surecount.engine.fields import reasons
from surecount.errors import SurecountError
from surecount.feed.generator.field_types import FieldType, Value, spot, type_of
from surecount.model import spec

_NARROW = (1 << 63) - 1
_SAMPLES = 100

Routes = Mapping[str, tuple[Value, ...]]
"""The values that the places ``topic`` and ``partition`` can have."""


@dataclass(frozen=True)
class Domain:
    """The values of a field that meet some conditions.

    They are from ``low`` to ``high``, among ``allowed`` if that is not None, not among ``excluded``, and begin with
    ``prefix``. If the field must be ``absent``, there are none. Decimals are integers at their scale. Without
    conditions, numbers are from ``-limit`` to ``limit``.
    """

    field: spec.Field
    limit: int | float
    low: int | float
    high: int | float
    allowed: tuple[Value, ...] | None
    excluded: tuple[Value, ...] = ()
    prefix: str = ""
    absent: bool = False

    def __contains__(self, value: Value) -> bool:
        fits = value.startswith(self.prefix) if isinstance(value, str) else self._in_bounds(value)
        listed = self.allowed is None or value in self.allowed
        return fits and listed and value not in self.excluded and not self.absent

    def _in_bounds(self, value: int | float) -> bool:
        return not self.limit or self.low <= value <= self.high

    @property
    def type(self) -> FieldType:
        """The field's type."""
        return type_of(self.field)

    @property
    def unchecked(self) -> bool:
        """Whether all values pass."""
        return self == self.meeting_nothing()

    @property
    def size(self) -> int | float:
        """The number of values that pass."""
        if self.absent or self.low > self.high:
            return 0
        if self.allowed is not None:
            return len(self.allowed)
        return self.high - self.low + 1 - len(self.excluded) if self.type.is_countable else math.inf

    def meeting(self, *conditions: spec.Condition) -> Domain:
        """Return the values that also meet these conditions. A condition of an unrelated type is left out."""
        domain = self
        for condition in conditions:
            domain = domain._meeting(condition)
        return domain

    def _meeting(self, condition: spec.Condition) -> Domain:
        other = type_of(condition.field)
        if condition.absent:
            return replace(self, absent=True)
        if condition.field.type != self.field.type and not (other.limit and self.limit):
            return self
        low, high = (
            own if bound is None else tighter(own, self.type.bound(other.exact(bound), step))
            for own, bound, tighter, step in ((self.low, condition.low, max, 1), (self.high, condition.high, min, -1))
        )
        shorter, longer = sorted((self.prefix, condition.prefix or ""), key=len)
        listed = replace(self, low=low, high=high, prefix=longer, excluded=())
        excluded = tuple(value for value in dict.fromkeys((*self.excluded, *condition.excluded)) if value in listed)
        narrowed = replace(listed, excluded=excluded)
        if not longer.startswith(shorter):
            return replace(narrowed, allowed=())
        lists = [values for values in (self.allowed, condition.allowed) if values is not None]
        if not lists:
            return narrowed
        allowed = (value for value in dict.fromkeys(lists[0]) if value in lists[-1] and value in narrowed)
        return replace(narrowed, allowed=tuple(allowed))

    def first(self, values: int) -> int:
        """Return the integer from which ``values`` integers pass; 0 if possible."""
        return int(min(max(self.low, 0), self.high - values - len(self.excluded) + 1))

    def integers(self, first: int, numbers: Iterable[int]) -> list[int]:
        """Return the passing integers that have these numbers, if they are counted from ``first`` on."""
        found = [first + number for number in numbers]
        for left_out in sorted(int(value) for value in self.excluded if int(value) >= first):
            found = [value + (value >= left_out) for value in found]
        return found

    def string(self, text: str) -> str:
        """Return a passing string that contains ``text``."""
        text = self.prefix + text
        while text in self.excluded:
            text += "_"
        return text

    def numbered(self, numbers: Iterable[int], values: int, width: int = 1) -> list[Value]:
        """Return a value for each number below ``values``; they differ if the domain is large enough."""
        values = int(min(values, self.size))
        numbers = [number % values for number in numbers]
        if self.allowed is not None:
            return [self.allowed[number] for number in numbers]
        if self.limit:
            return [*self.integers(self.first(values), numbers)]
        name = self.field.parts[-1]
        return [self.string(f"{name}-{number:0{width}d}") for number in numbers]

    def text(self, value: Value) -> str:
        """Format a value as JSON."""
        return self.type.text(value)

    def some(self) -> list[Value]:
        """Return some passing values: all allowed ones, or short texts, or numbers, from 0 on if possible."""
        if self.allowed is not None:
            return [*self.allowed]
        if not self.limit:
            return self.numbered(range(10), 10)
        start = min(max(self.low, 0), self.high)
        numbers = dict.fromkeys(min(start + number, self.high) for number in range(_SAMPLES))
        return [number for number in numbers if number in self] or self.numbered([0], 1)

    def samples(self) -> list[str]:
        """Return :meth:`some` values as JSON."""
        return [self.text(value) for value in self.some()]

    def outside(self) -> dict[str, Value]:
        """Return a failing value for each reason that a check with these conditions has; it fails for no other."""
        if self.absent:
            return {reasons.NOT_ALLOWED: self.meeting_nothing().some()[0]} if self.is_only_absent else {}
        found: dict[str, Value] = {}
        if self.allowed is None and not self.excluded:
            if self.low > -self.limit:
                found[reasons.BELOW_MINIMUM] = self.type.beyond(self.low, -1)
            if self.high < self.limit:
                found[reasons.ABOVE_MAXIMUM] = self.type.beyond(self.high, 1)
        if (unlisted := self._unlisted()) is not None:
            found[reasons.NOT_ALLOWED] = unlisted
        return found

    @property
    def is_only_absent(self) -> bool:
        """Whether the only condition is that the field is absent."""
        return self.absent and replace(self, absent=False).unchecked

    def meeting_nothing(self) -> Domain:
        """Return all values of the type."""
        return Domain(self.field, self.limit, -self.limit, self.limit, self.type.values)

    def faults(self) -> dict[str, str]:
        """Return the values of :meth:`outside` as JSON."""
        return {reason: self.text(value) for reason, value in self.outside().items()}

    def _unlisted(self) -> Value | None:
        """Return a value within the bounds that fails a list or the prefix."""
        if self.excluded:
            return self.excluded[0]
        if self.type.values is not None:
            return next((value for value in self.type.values if value not in self), None)
        if self.allowed is None and not self.prefix:
            return None
        if not self.limit:
            name = "else" if self.prefix.startswith("o") else "other"
            return next(text for number in count() if (text := f"{name}-{number}") not in self)
        number = next(number for number in count(self.first(1)) if number not in self)
        return number if number <= self.high else None


def domains(data: spec.Spec, routes: Routes | None = None) -> dict[str, Domain]:
    """Return the values that pass the checks, for each place of a record; raise SurecountError if there are none."""
    found: dict[str, Domain] = {}
    for field in sorted(data.named, key=lambda field: field.type == "any"):
        if spot(field) not in found:
            found[spot(field)] = domain_of(data, field, routes or {})
    if empty := next((domain for domain in found.values() if domain.size <= 0 and not domain.absent), None):
        raise SurecountError(
            f"no value of {empty.field.name!r} passes all of its checks", "correct the [[source.check]] tables"
        )
    return found


def domain_of(data: spec.Spec, field: spec.Field, routes: Routes) -> Domain:
    """Return the values at a field's place that pass the checks, and that all its numeric fields can read."""
    there = [other for other in data.named if other.place == field.place]
    if field.type == "any":
        field = next((other for other in there if other.type != "any"), field)
    if type_of(field).limit:
        field = min((field, *(other for other in there if type_of(other).limit)), key=lambda one: type_of(one).rank)
    is_narrow = field.type == "int" and any(other.column in data.narrow for other in there)
    limit = _NARROW if is_narrow else type_of(field).limit
    whole = Domain(field, limit, -limit, limit, routes.get(field.place.kind, type_of(field).values))
    return whole.meeting(*(check for check in data.checks if check.field.place == field.place))
