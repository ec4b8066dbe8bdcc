"""One class for each measure: how outputs spell it, its columns with their rules, and how answers show it.

A measure is held as *parts*, one in each column. A part is a role and a field, such as ``("avg_count", "tokens")``. Its
role says how two values become one. No rule depends on the order of outputs. docs/contracts/measures.md states them.

None, or NULL, stands for no values. It also stands for a measure that an output lacks, because an upgrade added it
later. A measure's ``presence`` part tells these apart: it is None only then, and makes the other parts None.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from decimal import Decimal
from fractions import Fraction
from typing import Any, ClassVar, NoReturn

from surecount.engine.fields.times import to_rfc3339
from surecount.history.outputs.roles import RULES, Holds, Role, Rule
from surecount.history.outputs.values import (
    EXACT,
    Amount,
    UnreadableError,
    amount,
    minus,
    moment,
    ms_of,
    number,
    of_record,
    ordered_text,
    shown_text,
    spelled,
    sum_of_records,
    summand,
    typed,
)
from surecount.model.measure_traits import MeasureKind
from surecount.model.spec import Aggregate, Field

Name = tuple[str, str]
"""A measure: its kind, and the name of its field."""
Part = tuple[str, str]
"""A role and a field's name."""
Parts = Mapping[Part, Any]
Timed = Iterable[tuple[int, Any]]
"""The event times in ms, and the values of a field, of the records that have one, to be read once.

A decimal is unscaled.
"""

LOWER_BOUND, NOT_MERGED, PARTIAL_MEASURES, UNSETTLED = "lower_bound", "not_merged", "partial_measures", "unsettled"
"""Members of rows that mark measures, as ``{kind: [field, …]}``."""
REMAINDER = "remainder"
"""The member with what rounding has left out of float sums, as ``{kind: {field: [double, …]}}``."""
LATEST_TIME = "latest_time"
READINGS = ("latest_text", "latest_number", "latest_bool")
"""The roles of a latest value, by its type."""
AVERAGE_DECIMALS = 6
"""The average of a decimal has this many decimals more than its field."""

COUNT_PATTERN = r"[1-9][0-9]{0,13}"
"""A regular expression for a number of records."""

_DECIMAL = re.compile(r"-?[0-9]{1,80}(\.[0-9]{1,80})?")


class Kind:
    """A kind of measure. Its *value* is what its parts amount to, in a form that can be compared.

    - ``presence``: the role that is None if an output lacks the measure.
    - ``shown_roles``: the roles that :meth:`shown` needs. ``latest`` stands for one of :data:`READINGS`.
    - ``is_additive``: whether adjustments have its difference. They replace the other kinds.
    - ``is_mergeable``: whether it can be merged over keys and windows.
    - ``time_role``: the role, and the member of outputs, with the event time of the value.
    - ``ratio``: the roles whose quotient answers show and sort by.
    - ``counting_roles``: the shown roles that hold a number of values, whatever type the field has.
    """

    name: ClassVar[MeasureKind]
    presence: ClassVar[str]
    shown_roles: ClassVar[tuple[str, ...]]
    is_additive: ClassVar[bool] = False
    is_mergeable: ClassVar[bool] = True
    time_role: ClassVar[str | None] = None
    ratio: ClassVar[tuple[str, ...]] = ()
    counting_roles: ClassVar[tuple[str, ...]] = ()

    def roles(self) -> dict[str, Role]:
        """Its roles by name, in the order of columns."""
        raise NotImplementedError

    def needs(self, field: Field) -> list[str]:  # noqa: ARG002
        """The roles that are stored for a field."""
        return [*self.roles()]

    def read(self, name: str, value: Any, record: Mapping[str, Any]) -> dict[Part, Any]:
        """Read the ``value`` of the field ``name`` in an output."""
        raise NotImplementedError

    def value(self, name: str, parts: Parts) -> Any:
        """The value of the field ``name``."""
        return parts.get((self.name, name))

    def parts(self, name: str, value: Any) -> dict[Part, Any]:
        """Undo :meth:`value`."""
        return {(self.name, name): value}

    def of_records(self, field: Field, timed: Timed) -> Any:
        """The value of some records."""
        raise NotImplementedError

    def spelled(self, value: Any) -> dict[str, Any]:
        """Write a value as results do, by their members."""
        return {self.name: spelled(value)}

    def pattern(self, number: str | None) -> str | None:  # noqa: ARG002
        """A regular expression for values that :meth:`spelled` would write again as they are; None if there is none.

        ``number`` is the same for a number of the field.
        """
        return None

    def has_lost(self, old: Any, new: Any, *, is_whole: bool) -> bool:  # noqa: ARG002
        """Whether ``new`` looks as if it lacked a record of ``old``. Unless that ``is_whole``, it lacks some itself."""
        return bool(new < old)

    def shown(self, field: Field, *values: Any) -> dict[str, Any]:
        """Write the ``values`` of :attr:`shown_roles` as answers do, by their members."""
        return {self.name: number(values[0], field)}

    def _has(self) -> dict[str, Role]:
        text = f"true, or NULL if {self.name} of {{}} was added after a result or correction of this row"
        return {self.presence: Role(self.name, "greatest", "flag", text)}


class Additive(Kind):
    """A kind that has a sum. Its value is that sum, unless a subclass says otherwise."""

    is_additive = True

    def sum_in(self, value: Any) -> Amount:
        """The sum in a value."""
        return value  # type: ignore[no-any-return]

    def minus(self, new: Any, old: Any) -> Any:
        """The difference of two values. ``old`` may be None."""
        return minus(new, old or 0)

    def read_difference(self, name: str, value: Any, record: Mapping[str, Any]) -> dict[Part, Any]:
        """Read the ``value`` of the field ``name`` in an adjustment."""
        return self.read(name, value, record)

    def spelled_difference(self, value: Any) -> dict[str, Any]:
        """Write a value as adjustments do."""
        return self.spelled(value)

    def _summand(self, name: str, value: Any, record: Mapping[str, Any]) -> Amount:
        return summand(value, record[REMAINDER].get(self.name, {}).get(name) if REMAINDER in record else None)


class _Sum(Additive):
    """Every output has this member, so a total keeps its parts apart from the others, which is faster."""

    name, presence, shown_roles = "sum", "sum", ("sum",)

    def roles(self) -> dict[str, Role]:
        return {"sum": Role("sum", "add", "number", "sum of {}")}

    def read(self, name: str, value: Any, record: Mapping[str, Any]) -> dict[Part, Any]:
        return {("sum", name): self._summand(name, value, record)}

    def of_records(self, field: Field, timed: Timed) -> Any:
        return sum_of_records(field, [value for _, value in timed])

    def pattern(self, number: str | None) -> str | None:
        return number

    def has_lost(self, old: Any, new: Any, *, is_whole: bool) -> bool:
        return is_whole and bool(new < old)


class _Max(Kind):
    name: ClassVar[MeasureKind] = "max"
    rule: ClassVar[Rule] = "greatest"
    presence = "has_max"
    shown_roles: ClassVar[tuple[str, ...]] = ("max",)
    pick: ClassVar[Any] = max

    def roles(self) -> dict[str, Role]:
        return {self.name: Role(self.name, self.rule, "number", f"{self.rule} value of {{}}"), **self._has()}

    def read(self, name: str, value: Any, record: Mapping[str, Any]) -> dict[Part, Any]:  # noqa: ARG002
        picked = value if value is None or type(value) is int else amount(value)
        return {(self.name, name): picked, (self.presence, name): True}

    def parts(self, name: str, value: Any) -> dict[Part, Any]:
        return {(self.name, name): value, (self.presence, name): True}

    def of_records(self, field: Field, timed: Timed) -> Any:
        picked = self.pick((value for _, value in timed), default=None)
        return None if picked is None else of_record(field, picked)

    def pattern(self, number: str | None) -> str | None:
        return number and f"(?:null|{number})"


class _Min(_Max):
    name, rule, presence, shown_roles, pick = "min", "least", "has_min", ("min",), min

    def has_lost(self, old: Any, new: Any, *, is_whole: bool) -> bool:  # noqa: ARG002
        return bool(new > old)


class _Avg(Additive):
    """Its value is the sum, and the number of values. In a difference, a sum may have no values."""

    name, presence = "avg", "avg_count"
    shown_roles = ratio = ("avg_sum", "avg_count")
    counting_roles = ("avg_count",)

    def roles(self) -> dict[str, Role]:
        return {
            "avg_sum": Role("avg", "add", "number", "sum of {}, for its average"),
            "avg_count": Role("avg", "add", "number", "number of values of {}, for its average", is_count=True),
        }

    def read(self, name: str, value: Any, record: Mapping[str, Any]) -> dict[Part, Any]:
        total, count = (0, 0) if value is None else (value["sum"], _count(value["count"]))
        is_plain = type(total) is int and REMAINDER not in record
        return {
            ("avg_sum", name): total if is_plain else self._summand(name, total, record),
            ("avg_count", name): count,
        }

    def read_difference(self, name: str, value: Any, record: Mapping[str, Any]) -> dict[Part, Any]:
        if value is None:
            return self.parts(name, (0, 0))
        if type(value["count"]) is not int:
            raise UnreadableError("a number of values is not a whole number")
        return self.parts(name, (self._summand(name, value["sum"], record), value["count"]))

    def value(self, name: str, parts: Parts) -> Any:
        return parts["avg_sum", name], int(parts["avg_count", name])

    def parts(self, name: str, value: Any) -> dict[Part, Any]:
        return {("avg_sum", name): value[0], ("avg_count", name): value[1]}

    def of_records(self, field: Field, timed: Timed) -> Any:
        values = [value for _, value in timed]
        return sum_of_records(field, values), len(values)

    def sum_in(self, value: Any) -> Amount:
        return value[0]  # type: ignore[no-any-return]

    def minus(self, new: Any, old: Any) -> Any:
        total, count = old or (0, 0)
        return minus(new[0], total), new[1] - count

    def spelled(self, value: Any) -> dict[str, Any]:
        return self.spelled_difference(value) if value[1] else {"avg": None}

    def spelled_difference(self, value: Any) -> dict[str, Any]:
        return {"avg": {"sum": spelled(value[0]), "count": value[1]}}

    def pattern(self, number: str | None) -> str | None:
        return number and rf'(?:null|\{{"sum":{number},"count":{COUNT_PATTERN}\}})'

    def has_lost(self, old: Any, new: Any, *, is_whole: bool) -> bool:
        return is_whole and bool(new[1] < old[1])

    def shown(self, field: Field, *values: Any) -> dict[str, Any]:
        total, count = values
        if not count:
            return {"avg": None, "avg_of": None}
        return {"avg": quotient(total, int(count), field), "avg_of": {"sum": number(total, field), "count": int(count)}}


class _Latest(Kind):
    """Its value is the event time in ms and the value as JSON has it, or None."""

    name, presence, shown_roles, time_role = "latest", "has_latest", ("latest", LATEST_TIME), LATEST_TIME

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
            parts["latest_number", name] = value if type(value) is int else amount(value)
        parts[LATEST_TIME, name] = None if value is None else moment(record[LATEST_TIME][name])
        parts[self.presence, name] = True
        return parts

    def value(self, name: str, parts: Parts) -> Any:
        if (time := parts.get((LATEST_TIME, name))) is None:
            return None
        value = next(value for role in READINGS if (value := parts.get((role, name))) is not None)
        return ms_of(time), shown_text(value) if type(value) is str else spelled(value)

    def parts(self, name: str, value: Any) -> dict[Part, Any]:
        members = self.spelled(value)
        return self.read(name, members["latest"], {LATEST_TIME: {name: members[LATEST_TIME]}})

    def of_records(self, field: Field, timed: Timed) -> Any:
        time, value = max(timed, default=(0, None))
        return None if value is None else (time, spelled(of_record(field, value)))

    def spelled(self, value: Any) -> dict[str, Any]:
        return {"latest": value and value[1], LATEST_TIME: value and to_rfc3339(value[0])}

    def has_lost(self, old: Any, new: Any, *, is_whole: bool) -> bool:  # noqa: ARG002
        return bool(new[0] < old[0])

    def shown(self, field: Field, *values: Any) -> dict[str, Any]:
        value, time = values
        shown = shown_text(value) if type(value) is str else value if type(value) is bool else number(value, field)
        return {"latest": shown, LATEST_TIME: time}


class _Distinct(Kind):
    """A correction has the number of values that were new in its key and window. So only these are added."""

    name, presence, shown_roles, is_mergeable = "distinct", "distinct", ("distinct",), False
    counting_roles = ("distinct",)

    def roles(self) -> dict[str, Role]:
        counted = "number of distinct values of {}; never add up rows"
        too_late = "whether values of {} came too late, so that there may be more distinct ones"
        return {
            "distinct": Role("distinct", "add", "number", counted, is_count=True),
            LOWER_BOUND: Role("distinct", "greatest", "flag", too_late),
        }

    def read(self, name: str, value: Any, record: Mapping[str, Any]) -> dict[Part, Any]:
        is_bound = name in fields_in(record.get(LOWER_BOUND, {}).get("distinct", []))
        return {("distinct", name): _count(value), (LOWER_BOUND, name): is_bound}

    def of_records(self, field: Field, timed: Timed) -> Any:  # noqa: ARG002
        return len({value for _, value in timed})

    def pattern(self, number: str | None) -> str | None:  # noqa: ARG002
        return f"(?:0|{COUNT_PATTERN})"

    def shown(self, field: Field, *values: Any) -> dict[str, Any]:  # noqa: ARG002
        return {"distinct": None if values[0] is None else int(values[0])}


class UnknownMeasureError(KeyError):
    """No class has this kind of measure, so nothing tells how to merge it."""


class _Kinds(dict[str, Kind]):
    def __missing__(self, name: str) -> NoReturn:
        raise UnknownMeasureError(f"{name!r} is no measure; there are {', '.join(self)}")


KINDS = _Kinds((kind.name, kind) for kind in (_Sum(), _Min(), _Max(), _Avg(), _Latest(), _Distinct()))
"""By name, in the order of results."""
ADDITIVE = {name: kind for name, kind in KINDS.items() if isinstance(kind, Additive)}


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
OTHER_ROLES = ROLES.keys() - {"sum"}
"""The roles besides that of sums."""
_RULES = {name: RULES[role.rule] for name, role in ROLES.items()}
GUARDS = {name: None if role.is_mark else KINDS[role.kind].presence for name, role in ROLES.items()}
"""For each role, the one that must be in both rows for a merged row to have it."""
TIMES = {name: KINDS[role.kind].time_role if role.by_time else None for name, role in ROLES.items()}
"""For each role, the one whose time decides between two values."""
MARKS: dict[str, dict[str, str]] = {
    LOWER_BOUND: {ROLES[LOWER_BOUND].kind: LOWER_BOUND},
    PARTIAL_MEASURES: {kind: mark_of(kind) for kind in KINDS},
    UNSETTLED: {kind: unsettled_of(kind) for kind in KINDS},
}
"""The roles of the marks of outputs, by their member and by kind."""


def parts_of(aggregate: Aggregate) -> list[Part]:
    """The parts of an aggregate's measures, besides its sums."""
    return [(role, one.field.name) for one in aggregate.others for role in KINDS[one.kind].needs(one.field)]


def is_mergeable(part: Part) -> bool:
    """Whether a part can be merged over keys and windows."""
    return KINDS[ROLES[part[0]].kind].is_mergeable


def typed_part(role: str, value: Any, field: Field) -> Any:
    """The value of a part as the parser gives it, from that in a database."""
    if value is None or ROLES[role].holds != "number":
        return value
    return int(value) if ROLES[role].is_count else typed(value, field)


def merged(one: Parts, other: Parts) -> dict[Part, Any]:
    """Merge the parts of two outputs. Those of a measure that only one has are left out."""
    parts = {}
    for part in {**one, **other}:
        name, field = part
        if (guard := GUARDS[name]) is not None and not ((guard, field) in one and (guard, field) in other):
            continue
        mine, theirs = one.get(part), other.get(part)
        if (time := TIMES[name]) and (my_time := one[time, field] or "") != (their_time := other[time, field] or ""):
            parts[part] = mine if my_time > their_time else theirs
        else:
            parts[part] = theirs if mine is None else mine if theirs is None else _RULES[name](mine, theirs)
    return parts


def by_kind(names: Iterable[Name]) -> dict[str, list[str]]:
    """The mark for some measures, such as ``{"max": ["tokens"]}``."""
    mark: dict[str, list[str]] = {kind: [] for kind in KINDS}
    for kind, name in sorted(names):
        mark[KINDS[kind].name].append(name)
    return {kind: fields for kind, fields in mark.items() if fields}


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


def fields_in(names: object) -> list[str]:
    """Read what a mark has for one kind. Raises UnreadableError."""
    if type(names) is not list:
        raise UnreadableError("its marks of measures are not lists of fields")
    return names


def _count(value: object) -> int:
    if type(value) is not int or value < 0:
        raise UnreadableError("a number of values is not a whole number")
    return value
