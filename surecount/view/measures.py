"""The measures of the view: the columns of each, the rule that merges them, and how answers show them. Pure.

This is the only place that knows the kinds of measures. A measure is stored as *parts*, one in each column. A part is
a role and a field, such as ``("avg_count", "tokens")``. Its role says how two values become one: in a batch, in a
table, and over keys and spans. No rule depends on the order of results and corrections. docs/measures.md states them.

None, or NULL, stands for no values. It also stands for a measure that an output lacks, because an upgrade added it
later. A measure's ``presence`` part tells these apart: it is None only then, and makes the other parts None.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from decimal import Decimal
from fractions import Fraction
from typing import Any, ClassVar, Literal

from surecount.engine.spec import Aggregate, Field, MeasureKind
from surecount.view.values import (
    EXACT,
    Amount,
    UnreadableError,
    add,
    amount,
    moment,
    number,
    ordered_text,
    shown_text,
)

Part = tuple[str, str]
"""A role and a field's name."""
Parts = Mapping[Part, Any]
Rule = Literal["add", "least", "greatest"]
Holds = Literal["number", "text", "time", "flag"]

LOWER_BOUND, NOT_MERGED, PARTIAL_MEASURES, UNSETTLED = "lower_bound", "not_merged", "partial_measures", "unsettled"
"""Members of rows that mark measures, as ``{kind: [field, …]}``."""
LATEST_TIME = "latest_time"
READINGS = ("latest_text", "latest_number", "latest_bool")
"""The roles of a latest value, by its type."""
AVERAGE_DECIMALS = 6
"""The average of a decimal has this many decimals more than its field."""

_DECIMAL = re.compile(r"-?[0-9]{1,80}(\.[0-9]{1,80})?")
_PAIRS: dict[Rule, Callable[[Any, Any], Any]] = {"add": add, "least": min, "greatest": max}


@dataclass(frozen=True)
class Role:
    """A column of a measure.

    - ``rule``: how values are merged; None is skipped. With ``by_time``, it only decides between values that have the
      greatest ``latest_time``.
    - ``is_mark``: it is kept even if an output lacks the measure.
    - ``text``: describes the column of the field ``{}``.
    """

    kind: MeasureKind
    rule: Rule
    holds: Holds
    text: str
    by_time: bool = False
    is_mark: bool = False


class Kind:
    """A kind of measure.

    - ``presence``: the role that is None if an output lacks the measure.
    - ``is_mergeable``: whether it can be merged over keys and windows.
    - ``shown_roles``: the roles that :meth:`shown` needs. ``latest`` stands for one of :data:`READINGS`.
    """

    name: ClassVar[MeasureKind]
    presence: ClassVar[str]
    shown_roles: ClassVar[tuple[str, ...]]
    is_mergeable: ClassVar[bool] = True

    def roles(self) -> dict[str, Role]:
        """Its roles by name, in the order of columns."""
        raise NotImplementedError

    def needs(self, field: Field) -> list[str]:  # noqa: ARG002
        """The roles that are stored for a field."""
        return [*self.roles()]

    def read(self, name: str, value: Any, record: Mapping[str, Any]) -> dict[Part, Any]:
        """Read the ``value`` of the field ``name`` in a result or a correction."""
        raise NotImplementedError

    def shown(self, field: Field, *values: Any) -> dict[str, Any]:
        """Write the ``values`` of :attr:`shown_roles` as JSON, by the member of a row that has them."""
        return {self.name: number(values[0], field)}

    def _has(self) -> dict[str, Role]:
        text = f"true, or NULL if {self.name} of {{}} was added after a result or correction of this row"
        return {self.presence: Role(self.name, "greatest", "flag", text)}


class _Sum(Kind):
    """Results always have ``sum``, so :mod:`surecount.view.records` reads and adds it itself, which is faster."""

    name, presence, shown_roles = "sum", "sum", ("sum",)

    def roles(self) -> dict[str, Role]:
        return {"sum": Role("sum", "add", "number", "sum of {}")}


class _Min(Kind):
    name: ClassVar[MeasureKind] = "min"
    rule: ClassVar[Rule] = "least"
    presence = "has_min"
    shown_roles: ClassVar[tuple[str, ...]] = ("min",)

    def roles(self) -> dict[str, Role]:
        return {self.name: Role(self.name, self.rule, "number", f"{self.rule} value of {{}}"), **self._has()}

    def read(self, name: str, value: Any, record: Mapping[str, Any]) -> dict[Part, Any]:  # noqa: ARG002
        return {(self.name, name): None if value is None else _number(value), (self.presence, name): True}


class _Max(_Min):
    name, rule, presence, shown_roles = "max", "greatest", "has_max", ("max",)


class _Avg(Kind):
    name, presence, shown_roles = "avg", "avg_count", ("avg_sum", "avg_count")

    def roles(self) -> dict[str, Role]:
        return {
            "avg_sum": Role("avg", "add", "number", "sum of {}, for its average"),
            "avg_count": Role("avg", "add", "number", "number of values of {}, for its average"),
        }

    def read(self, name: str, value: Any, record: Mapping[str, Any]) -> dict[Part, Any]:  # noqa: ARG002
        total, count = (0, 0) if value is None else (_number(value["sum"]), _count(value["count"]))
        return {("avg_sum", name): total, ("avg_count", name): count}

    def shown(self, field: Field, *values: Any) -> dict[str, Any]:
        total, count = values
        if not count:
            return {"avg": None, "avg_of": None}
        return {"avg": quotient(total, int(count), field), "avg_of": {"sum": number(total, field), "count": int(count)}}


class _Latest(Kind):
    name, presence, shown_roles = "latest", "has_latest", ("latest", LATEST_TIME)

    def roles(self) -> dict[str, Role]:
        holds: tuple[Holds, ...] = ("text", "number", "flag")
        text = "value of {} with the greatest event time; of several, the greatest"
        return {
            **{role: Role("latest", "greatest", kind, text, True) for role, kind in zip(READINGS, holds, strict=True)},
            LATEST_TIME: Role("latest", "greatest", "time", "event time of the latest value of {}"),
            **self._has(),
        }

    def needs(self, field: Field) -> list[str]:
        reading = {"string": ["latest_text"], "bool": ["latest_bool"], "any": []}.get(field.type, ["latest_number"])
        return [*reading, LATEST_TIME, self.presence]

    def read(self, name: str, value: Any, record: Mapping[str, Any]) -> dict[Part, Any]:
        """``"9.50"`` is a string or a decimal, and these break ties differently. So it is read as both."""
        parts: dict[Part, Any] = {}
        if type(value) is bool:
            parts["latest_bool", name] = value
        elif type(value) is str:
            parts["latest_text", name] = ordered_text(value)
            if _DECIMAL.fullmatch(value):
                parts["latest_number", name] = Decimal(value)
        elif value is not None:
            parts["latest_number", name] = _number(value)
        parts[LATEST_TIME, name] = None if value is None else moment(record[LATEST_TIME][name])
        parts[self.presence, name] = True
        return parts

    def shown(self, field: Field, *values: Any) -> dict[str, Any]:
        value, time = values
        shown = shown_text(value) if type(value) is str else value if type(value) is bool else number(value, field)
        return {"latest": shown, LATEST_TIME: time}


class _Distinct(Kind):
    """A correction has the number of values that were new in its key and window. So only these are added."""

    name, presence, shown_roles, is_mergeable = "distinct", "distinct", ("distinct",), False

    def roles(self) -> dict[str, Role]:
        too_late = "whether values of {} came after the horizon, so that there may be more distinct ones"
        return {
            "distinct": Role("distinct", "add", "number", "number of distinct values of {}; never add up rows"),
            LOWER_BOUND: Role("distinct", "greatest", "flag", too_late),
        }

    def read(self, name: str, value: Any, record: Mapping[str, Any]) -> dict[Part, Any]:
        is_bound = name in _names(record.get(LOWER_BOUND, {}).get("distinct", []))
        return {("distinct", name): _count(value), (LOWER_BOUND, name): is_bound}

    def shown(self, field: Field, *values: Any) -> dict[str, Any]:  # noqa: ARG002
        return {"distinct": None if values[0] is None else int(values[0])}


KINDS: dict[str, Kind] = {kind.name: kind for kind in (_Sum(), _Min(), _Max(), _Avg(), _Latest(), _Distinct())}
MEMBERS = frozenset({*KINDS, PARTIAL_MEASURES} - {"sum"})
"""The members of a record that :func:`read_parts` reads."""


def mark_of(kind: str) -> str:
    """The role that marks a measure as partial. Its column is added when the first record has the mark."""
    return f"partial_{kind}"


def unsettled_of(kind: str) -> str:
    """The role that marks a measure as unsettled. Its column is added when the first row has the mark."""
    return f"{UNSETTLED}_{kind}"


ROLES: dict[str, Role] = {name: role for kind in KINDS.values() for name, role in kind.roles().items()} | {
    mark(name): Role(kind.name, "greatest", "flag", f"whether {name} of {{}} {text}", False, True)
    for mark, text in ((mark_of, "was added during the window"), (unsettled_of, "may be wrong until a recount"))
    for name, kind in KINDS.items()
}
GUARDS = {name: None if role.is_mark else KINDS[role.kind].presence for name, role in ROLES.items()}
"""For each role, the one that must be in both rows for a merged row to have it."""


def parts_of(aggregate: Aggregate) -> list[Part]:
    """The parts of an aggregate's measures, besides its sums."""
    return [(role, one.field.name) for one in aggregate.others for role in KINDS[one.kind].needs(one.field)]


def is_mergeable(part: Part) -> bool:
    """Whether a part can be merged over keys and windows."""
    return KINDS[ROLES[part[0]].kind].is_mergeable


def read_parts(record: Mapping[str, Any]) -> dict[Part, Any]:
    """Read the measures of a result or a correction, besides its sums. Raises UnreadableError, or Python's errors."""
    parts: dict[Part, Any] = {}
    for member, kind in KINDS.items():
        if member in MEMBERS and member in record:
            for name, value in record[member].items():
                parts |= kind.read(name, value, record)
    for member, names in record.get(PARTIAL_MEASURES, {}).items():
        if not (member in KINDS and {*_names(names)} <= record[member].keys()):
            raise UnreadableError("its partial_measures name a measure that it does not have")
        parts |= {(mark_of(member), name): True for name in names}
    return parts | read_unsettled(record) if UNSETTLED in record else parts


def read_unsettled(record: Mapping[str, Any]) -> dict[Part, Any]:
    """Read the mark ``unsettled`` of an adjustment, or of its total."""
    marks = record.get(UNSETTLED, {})
    if not marks.keys() <= KINDS.keys():
        raise UnreadableError("it marks an unknown measure as unsettled")
    return {(unsettled_of(kind), name): True for kind, names in marks.items() for name in _names(names)}


def read_average_changes(record: Mapping[str, Any]) -> dict[Part, Any]:
    """Read the averages of an adjustment. Their sums and counts are differences."""
    parts: dict[Part, Any] = {}
    for name, value in record.get("avg", {}).items():
        total, count = (0, 0) if value is None else (_number(value["sum"]), value["count"])
        if type(count) is not int:
            raise UnreadableError("a number of values is not a whole number")
        parts |= {("avg_sum", name): total, ("avg_count", name): count}
    return parts


def merged(one: Parts, other: Parts) -> dict[Part, Any]:
    """Merge the parts of two outputs. Those of a measure that only one has are left out."""
    parts = {}
    for part in {**one, **other}:
        name, field = part
        if (guard := GUARDS[name]) is not None and not ((guard, field) in one and (guard, field) in other):
            continue
        role, mine, theirs = ROLES[name], one.get(part), other.get(part)
        times = (one[LATEST_TIME, field] or "", other[LATEST_TIME, field] or "") if role.by_time else ("", "")
        if times[0] != times[1]:
            parts[part] = mine if times[0] > times[1] else theirs
        else:
            parts[part] = theirs if mine is None else mine if theirs is None else _PAIRS[role.rule](mine, theirs)
    return parts


def quotient(total: Amount, count: int, field: Field) -> int | float | str:
    """Write an average: the double nearest to the exact quotient, or for a decimal a text, rounded half to even."""
    exact = Fraction(total) / count
    if field.type == "decimal":
        scale = field.scale + AVERAGE_DECIMALS
        return f"{EXACT.scaleb(Decimal(round(exact * 10**scale)), -scale):f}"
    try:
        return float(exact)
    except OverflowError:
        return round(exact)


def _number(value: object) -> Amount:
    return value if type(value) is int else amount(value)


def _count(value: object) -> int:
    if type(value) is not int or value < 0:
        raise UnreadableError("a number of values is not a whole number")
    return value


def _names(names: object) -> list[str]:
    if type(names) is not list:
        raise UnreadableError("its marks of measures are not lists of fields")
    return names
