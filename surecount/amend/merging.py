"""The total of one key and window: read from outputs, merged, and spelled again (docs/measures.md). Pure."""

from __future__ import annotations

import json
import math
import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from decimal import MAX_EMAX, MAX_PREC, MIN_EMIN, Context, Decimal
from fractions import Fraction
from typing import Any, NamedTuple

import orjson

from surecount.engine import times
from surecount.engine.spec import MEASURE_KINDS, Aggregate, Field

Name = tuple[str, str]
"""A measure: its kind, and the name of its field."""
Number = int | Decimal | Fraction
"""An exact sum of ints, of decimals with their scale, or of doubles."""

ADDITIVE = ("sum", "avg")
_EXACT = Context(MAX_PREC, Emin=MIN_EMIN, Emax=MAX_EMAX)
_LONG_NUMBER = re.compile(rb"[:\s-]\d{19}")


class Output(NamedTuple):
    """A result, or a record of the corrections topic."""

    is_correction: bool
    partition: int
    offset: int
    value: bytes


@dataclass(slots=True)
class Total:
    """A count and measures. ``values`` has, by kind:

    - ``sum``: a Number. ``avg``: a Number and the number of values. ``distinct``: an int.
    - ``min``, ``max``: an int, Decimal or float, or None.
    - ``latest``: the event time in ms and the value as JSON has it, or None.

    ``lacking`` are the measures that only some of the merged outputs have; they are null in answers. ``rounding`` is
    how far a sum of doubles may be from the exact sum of its records. The other fields are the marks.
    """

    count: int = 0
    values: dict[Name, Any] = field(default_factory=dict)
    lacking: frozenset[Name] = frozenset()
    rounding: dict[Name, float] = field(default_factory=dict)
    partial: bool = False
    partial_measures: frozenset[Name] = frozenset()
    lower_bound: frozenset[Name] = frozenset()
    unsettled: frozenset[Name] = frozenset()

    @classmethod
    def empty(cls, aggregate: Aggregate) -> Total:
        """The total of no records, with all measures."""
        return cls(0, {(one.kind, one.field.name): _nothing(one.kind, one.field) for one in aggregate.measures})

    @classmethod
    def of(cls, members: Mapping[str, Any]) -> Total:
        """Read a result, a correction, the differences of an adjustment, or its ``total``."""
        total = cls(members["count"])
        for kind in MEASURE_KINDS:
            for name, value in members.get(kind, {}).items():
                total._read((kind, name), value, members)
        if "partial" in members or "lower_bound" in members or "unsettled" in members:
            total.partial_measures = names_in(members.get("partial_measures"))
            total.partial = bool(members.get("partial")) and not total.partial_measures
            total.lower_bound, total.unsettled = (names_in(members.get(one)) for one in ("lower_bound", "unsettled"))
        return total

    def _read(self, name: Name, value: Any, members: Mapping[str, Any]) -> None:
        kind = name[0]
        if kind in ADDITIVE:
            number, count = (value, 0) if kind == "sum" else (value["sum"], value["count"]) if value else (0, 0)
            if type(number) is float:
                self.rounding[name] = max(math.ulp(number) / 2, math.ulp(0.0))
            value = exact(number) if kind == "sum" else (exact(number), count)
        elif kind == "latest" and value is not None:
            value = times.from_rfc3339(members["latest_time"][name[1]]), value
        elif type(value) is str:
            value = Decimal(value)
        self.values[name] = value

    @property
    def is_marked(self) -> bool:
        """Whether it says that it may be wrong."""
        return bool(self.partial or self.partial_measures or self.lower_bound or self.unsettled)

    def merge(self, other: Total, decimals: Collection[str] = (), *, is_difference: bool = False) -> None:
        """Merge the total of other records into this one. ``decimals`` are the fields of ``latest`` with that type.

        A measure that one of them lacks is ``lacking``, unless that one has no records or ``is_difference``.
        """
        if self.values.keys() != other.values.keys() and not is_difference:
            self.lacking |= self.values.keys() - other.values.keys() if other.count else set()
            self.lacking |= other.values.keys() - self.values.keys() if self.count else set()
        elif is_difference and self.count:
            self.lacking |= other.values.keys() - self.values.keys()
        for name, value in other.values.items():
            mine = self.values.get(name)
            self.values[name] = value if mine is None else _merged(name, mine, value, decimals)
        for name, rounding in other.rounding.items():
            self.rounding[name] = self.rounding.get(name, 0.0) + rounding
        self.count += other.count
        self.lacking |= other.lacking
        self.partial |= other.partial
        self.partial_measures |= other.partial_measures
        self.lower_bound |= other.lower_bound
        self.unsettled |= other.unsettled

    def members(self) -> dict[str, Any]:
        """The members of a result from ``count`` on, for :func:`to_json`. A lacking measure has no marks."""
        members: dict[str, Any] = {"count": self.count, "sum": {}}
        for kind in MEASURE_KINDS:
            for name, value in self.values.items():
                if name[0] == kind and name not in self.lacking:
                    for member, spelled in _spelled(kind, value):
                        members.setdefault(member, {})[name[1]] = spelled
        if lower_bound := self.lower_bound - self.lacking:
            members["lower_bound"] = by_kind(lower_bound)
        if self.partial:
            members["partial"] = True
        elif partial_measures := self.partial_measures - self.lacking:
            members |= {"partial": True, "partial_measures": by_kind(partial_measures)}
        if unsettled := self.unsettled - self.lacking:
            members["unsettled"] = by_kind(unsettled)
        return members


@dataclass(slots=True)
class Merged:
    """All outputs of a key and window.

    - ``added``: the count, sums and averages that a consumer has who only adds up.
    - ``late``: the part of the count that came from the corrections topic.
    - ``is_open``: it has only adjustments of an open window so far, and so is in no answer.
    - ``replaced_by``: the id of the newest adjustment that has a total.
    """

    total: Total
    added: Total
    late: int
    is_open: bool
    replaced_by: str | None = None


def merge(outputs: Iterable[Output], horizon_ms: int, decimals: Collection[str] = ()) -> Merged:
    """Merge the outputs of a key and window. Raises ValueError, KeyError or TypeError for a record that is none."""
    read = [(output, parse(output.value)) for output in outputs]
    if len(read) == 1 and "adjustment" not in read[0][1]:
        total = Total.of(read[0][1])
        return Merged(total, total, total.count * read[0][0].is_correction, False)
    wholes = [members["adjustment"] for _, members in read if "total" in members.get("adjustment", ())]
    whole = max(wholes, key=lambda one: int(one["id"].rpartition("-")[2]), default=None)
    merged = Merged(Total.of(whole["total"]) if whole else Total(), Total(), 0, True, whole and whole["id"])
    # Differences come last: they tell nothing about which measures the window has.
    for output, members in sorted(read, key=lambda one: "adjustment" in one[1]):
        total, adjustment = Total.of(members), members.get("adjustment")
        additive = {name: value for name, value in total.values.items() if name[0] in ADDITIVE}
        merged.added.merge(Total(total.count, additive, rounding=total.rounding), is_difference=True)
        merged.late += total.count * output.is_correction
        merged.is_open &= bool(adjustment and adjustment.get("open"))
        if whole and (_is_before(output, whole["as_of"]) or (adjustment and "total" in adjustment)):
            continue
        if whole and output.is_correction:  # the job does not know that a recount has completed the window
            total.partial_measures = frozenset()
        if adjustment:
            total.unsettled = names_in(adjustment.get("unsettled"))
        elif whole and not total.lower_bound and members.get("late_by_ms", 0) <= horizon_ms:
            total.unsettled = frozenset(name for name in total.values if name[0] == "distinct")
        merged.total.merge(total, decimals, is_difference=adjustment is not None)
    merged.added.lacking = frozenset()
    return merged


def _is_before(output: Output, as_of: Mapping[str, list[int]]) -> bool:
    offsets = as_of.get("corrections" if output.is_correction else "results", [])
    return output.partition < len(offsets) and output.offset < offsets[output.partition]


def _merged(name: Name, mine: Any, theirs: Any, decimals: Collection[str]) -> Any:
    match name[0]:
        case _ if theirs is None:
            return mine
        case "sum" | "distinct":
            return plus(mine, theirs)
        case "avg":
            return plus(mine[0], theirs[0]), mine[1] + theirs[1]
        case "min":
            return min(mine, theirs)
        case "latest" if name[1] in decimals:
            return max(mine, theirs, key=lambda one: (one[0], Decimal(one[1])))
    return max(mine, theirs)


def _nothing(kind: str, of: Field) -> Any:
    zero = {"decimal": Decimal(f"0e-{of.scale}"), "float": Fraction()}.get(of.type, 0)
    return {"sum": zero, "avg": (zero, 0), "distinct": 0}.get(kind)


def _spelled(kind: str, value: Any) -> Iterator[tuple[str, Any]]:
    if kind == "avg":
        yield kind, {"sum": spelled(value[0]), "count": value[1]} if value[1] else None
    elif kind == "latest":
        yield kind, value and value[1]
        yield "latest_time", value and times.to_rfc3339(value[0])
    else:
        yield kind, spelled(value)


def exact(number: int | str | float) -> Number:
    """The value of a sum as JSON has it."""
    return Decimal(number) if isinstance(number, str) else Fraction(number) if isinstance(number, float) else number


def plus(one: Any, other: Any) -> Any:
    """Add two Numbers without rounding."""
    return _EXACT.add(one, other) if Decimal in (type(one), type(other)) else one + other


def minus(one: Any, other: Any) -> Any:
    """Subtract two Numbers without rounding."""
    return _EXACT.subtract(one, other) if Decimal in (type(one), type(other)) else one - other


def spelled(number: Any) -> Any:
    """A Number, a min or a max as results have it."""
    if type(number) is Decimal:
        return format(number if number else number.copy_abs(), "f")
    if type(number) is not Fraction:
        return number
    try:
        return float(number)
    except OverflowError:
        return round(number)


def names_in(mark: Mapping[str, list[str]] | None) -> frozenset[Name]:
    """The measures of a mark such as ``{"max": ["tokens"]}``."""
    return frozenset((kind, name) for kind, names in (mark or {}).items() for name in names)


def by_kind(names: Collection[Name]) -> dict[str, list[str]]:
    """The mark for some measures."""
    kinds = {kind: sorted(name for its, name in names if its == kind) for kind in MEASURE_KINDS}
    return {kind: found for kind, found in kinds.items() if found}


def parse(value: bytes) -> dict[str, Any]:
    """Parse an output. orjson would round integers of more than 64 bits."""
    members: dict[str, Any] = json.loads(value) if _LONG_NUMBER.search(value) else orjson.loads(value)
    return members


_ENCODER = json.JSONEncoder(ensure_ascii=False, separators=(",", ":"), check_circular=False, allow_nan=False)


def to_json(members: Any) -> bytes:
    """Spell a value as the job does."""
    return _ENCODER.encode(members).encode()
