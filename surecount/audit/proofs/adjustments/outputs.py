"""Read results, corrections and adjustments one by one, as docs/contracts/adjustments.md defines them. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from functools import lru_cache
from typing import Any, NamedTuple

from surecount.audit.measures import KINDS, Measure
from surecount.audit.measures.base import REMAINDER
from surecount.audit.outputs.results import KEY_FORMATS, MalformedError, check_remainder, load, window_start
from surecount.audit.proofs.adjustments.tally import ADDITIVE, Name, Tally, fields_of
from surecount.audit.records.plans import AggregatePlan, Key
from surecount.audit.records.windows import windows_of
from surecount.model.spec import Field

Window = tuple[str, tuple[str, ...], int, int, Key]
"""A key and window: the aggregate, the names of its key fields, start and end in ms, and the key."""

_HEAD = ["aggregate", "key", "start", "end", "count", "sum"]
_MEASURES = [member.name for measure in KINDS.values() for member in measure(Field("", "any")).members]
_MARKS = ["lower_bound", "partial", "partial_measures", "unsettled"]
_OF_ADJUSTMENT = ["id", "reason", "open", "unsettled", "total", "as_of"]
_NONE: frozenset[Name] = frozenset()


class Stated(NamedTuple):
    """What an output, or the total of an adjustment, says: its tally, which measures it has, and its marks."""

    tally: Tally
    has: frozenset[Name]
    lower_bound: frozenset[Name] = _NONE
    unsettled: frozenset[Name] = _NONE
    is_partial: bool = False
    partial_measures: frozenset[Name] = _NONE

    @property
    def is_marked(self) -> bool:
        return bool(self.lower_bound or self.unsettled or self.is_partial)


@dataclass(frozen=True, slots=True)
class Adjustment:
    """The member ``adjustment``. ``as_of`` has offsets of results and of corrections, by partition."""

    entry: str
    number: int
    reason: str
    is_open: bool
    unsettled: frozenset[Name]
    total: Stated | None
    as_of: Mapping[str, list[int]]


class Untyped:
    """Reads outputs without knowing their aggregate, as a view does. Its methods raise MalformedError."""

    def _measure(self, name: Name) -> Measure | None:
        return of_any_type(name)

    def stated(self, members: Mapping[str, Any], *, is_strict: bool = False, is_change: bool = False) -> Stated:
        """Read the members from ``count`` on. Unless it ``is_strict``, it lacks the measures that cannot be read."""
        if type(count := members.get("count")) is not int:
            raise MalformedError(f"its count is {count!r}")
        tally, has = Tally(count, {}, {}), []
        for kind in filter(members.__contains__, KINDS):
            if not isinstance(values := members[kind], dict):
                raise MalformedError(f"its {kind} is {values!r}")
            for field, written in values.items():
                if self._put(tally, (kind, field), members, is_change=is_change):
                    has.append((kind, field))
                elif is_strict:
                    raise MalformedError(f"its {kind} of {field} is {written!r}, which the aggregate cannot have")
        if members.keys().isdisjoint(_MARKS):
            return Stated(tally, frozenset(has))
        lower_bound, unsettled, partial = map(
            _names, map(members.get, ("lower_bound", "unsettled", "partial_measures"))
        )
        return Stated(tally, frozenset(has), lower_bound, unsettled, "partial" in members, partial)

    def _put(self, tally: Tally, name: Name, members: Mapping[str, Any], *, is_change: bool) -> bool:
        try:
            if (
                not (measure := self._measure(name))
                or (value := measure.read_from(members, is_change=is_change)) is None
            ):
                return False
        except (KeyError, TypeError, AttributeError):
            return False
        value, error = measure.tally(value)
        if value is not None:
            tally.values[name] = value
        if error:
            tally.errors[name] = error
        return True

    def about(self, said: Mapping[str, Any]) -> Adjustment:
        """Read the member ``adjustment``."""
        entry, reason, as_of = said.get("id"), said.get("reason"), said.get("as_of", {})
        if not (isinstance(entry, str) and isinstance(reason, str)) or said.get("open", True) is not True:
            raise MalformedError("its id, reason or open has the wrong type")
        number = entry.rpartition("-")[2]
        if not (number.isascii() and number.isdigit() and len(number) < 19):
            raise MalformedError(f"its id is {entry!r}")
        total = None
        if "total" in said:
            rows = [as_of.get("results"), as_of.get("corrections")]
            if not all(isinstance(row, list) and {*map(type, row)} <= {int} for row in rows):
                raise MalformedError(f"its as_of is {as_of!r}")
            total = self.stated(said["total"], is_strict=True)
        return Adjustment(entry, int(number), reason, "open" in said, _names(said.get("unsettled")), total, as_of)


@lru_cache(maxsize=4096)
def of_any_type(name: Name) -> Measure:
    """The measure of a field whose type is not known."""
    return KINDS[name[0]](Field(name[1], "any"))


class Shape(Untyped):
    """Reads the outputs of one aggregate."""

    def __init__(self, plan: AggregatePlan) -> None:
        self.plan, self.fields = plan, fields_of(plan.measures)
        self.key_names = tuple(field.path for field in plan.keys)
        self._measures = {name: KINDS[name[0]](field) for name, field in self.fields.items()}

    def _measure(self, name: Name) -> Measure | None:
        return self._measures.get(name)

    def adjustment(self, members: Mapping[str, Any]) -> Adjustment:
        """Read the member ``adjustment``, and check that the others are those of an adjustment."""
        differences = (name for name in (*ADDITIVE, REMAINDER) if name in members and name not in _HEAD)
        names = [*_HEAD, *differences, "late_by_ms", "adjustment"]
        if [*members] != names or members["late_by_ms"] != 0:
            raise MalformedError(f"it has the fields {[*members]} instead of {names}, or late_by_ms is not 0")
        check_remainder(members)
        said = _in_order(members["adjustment"], _OF_ADJUSTMENT, "adjustment")
        if "total" in said or "as_of" in said:
            _in_order(said.get("as_of", {}), ["results", "corrections"], "as_of")
            check_remainder(_in_order(said.get("total"), ["count", *_MEASURES, REMAINDER, *_MARKS], "total"))
        if (adjustment := self.about(said)).total and ("unsettled" in said or adjustment.total.tally.count < 0):
            raise MalformedError("its total has a negative count, or `unsettled` is outside of it")
        return adjustment


class Shapes:
    """Finds the aggregate of an output among those of all configurations. Of several, the last one is taken."""

    def __init__(self, plans: Iterable[AggregatePlan]) -> None:
        self._named: dict[tuple[str, tuple[str, ...]], list[Shape]] = {}
        for shape in map(Shape, plans):
            self._named.setdefault((shape.plan.name, shape.key_names), []).insert(0, shape)
        self._find = lru_cache(maxsize=4096)(self._search)

    def window(self, members: Mapping[str, Any]) -> tuple[Shape, Window]:
        """The aggregate and the window of an output. Raises MalformedError."""
        name, key, start, end = map(members.get, _HEAD[:4])
        found = None
        if isinstance(name, str) and isinstance(key, dict) and isinstance(start, str) and isinstance(end, str):
            found = self._find(name, tuple(key), start, end)
        if found is None or not isinstance(key, dict):
            raise MalformedError("no aggregate of the pipeline has its name, key fields and window")
        shape, start_ms, end_ms = found
        for field, value in zip(shape.plan.keys, key.values(), strict=True):
            if value is not None and not KEY_FORMATS[field.type].fits(value):
                raise MalformedError(f"its key field {field.path} is {value!r}")
        return shape, (shape.plan.name, shape.key_names, start_ms, end_ms, tuple(key.values()))

    def of(self, window: Window) -> Shape:
        """The aggregate of a window."""
        name, key_names, start, end, _ = window
        named = self._named[name, key_names]
        return next((one for one in named[:-1] if windows_of(one.plan).end_of(start) == end), named[-1])

    def _search(self, name: str, key_names: tuple[str, ...], start: str, end: str) -> tuple[Shape, int, int] | None:
        for shape in self._named.get((name, key_names), ()):
            windows = windows_of(shape.plan)
            if (start_ms := window_start(windows, start, end)) is not None:
                return shape, start_ms, windows.end_of(start_ms)
        return None


def parse(value: bytes | None) -> dict[str, Any]:
    """The members of an output. Raises MalformedError."""
    return load(value, "value")


def _in_order(members: Any, names: list[str], what: str) -> dict[str, Any]:
    if not isinstance(members, dict) or [*members] != [name for name in names if name in members]:
        raise MalformedError(f"its {what} is not an object with some of the fields {names}, in this order")
    return members


def _names(mark: Any) -> frozenset[Name]:
    if mark is None:
        return _NONE
    lists = mark.values() if isinstance(mark, dict) else [None]
    if not all(isinstance(fields, list) and {*map(type, fields)} == {str} for fields in lists):
        raise MalformedError(f"it has the mark {mark!r}")
    if not mark.keys() <= KINDS.keys():
        raise MalformedError(f"its mark {mark!r} names an unknown measure")
    return frozenset((kind, field) for kind, fields in mark.items() for field in fields)
