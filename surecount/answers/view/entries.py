"""Describe the tables of an aggregate, and choose names that both databases accept. Pure."""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field, replace
from types import NoneType
from typing import Any, NamedTuple

from surecount.answers.view.key_types import BY_CLASS, BY_NAME
from surecount.answers.view.records import Shape, Wanted
from surecount.history.outputs.measures import OTHER_ROLES, READINGS, ROLES, Part
from surecount.model.spec import Aggregate

START, END, COUNT, LATE, LATE_BY, PARTIAL = "window_start", "window_end", "count", "late", "late_by_ms", "partial"

ADJUSTMENT, REASON = "adjustment", "reason"
OPEN, AS_OF = "open", "as_of"
UPDATED_AT = "updated_at"
DATE = "window_date"
"""Only exports have it."""

_MAX_NAME = 63
_SYSTEM_COLUMNS = ("rowid", "ctid", "xmin", "xmax", "cmin", "cmax", "tableoid")
_OWN_COLUMNS = (START, END, COUNT, LATE, "partition", "kafka_offset", LATE_BY, *_SYSTEM_COLUMNS)
_PLACEHOLDERS = re.compile(r"%(?=\()|(?<=__)\[")
"""SQLAlchemy finds its parameters by these characters, even in quoted names."""


class RunningNames(NamedTuple):
    """The table of running totals, and the columns that only it has."""

    table: str
    digest: str
    as_of: str


@dataclass(frozen=True)
class Entry:
    """The tables of an aggregate: their name, and the column of each field.

    - ``partial``: the column that marks incomplete windows.
    - ``identity``: if keys may be null, the unique index that takes the place of the primary key.
    - ``types``: type and scale of the measured fields, as the last pipeline file with this aggregate had them.
    - ``parts``: the columns of the measures besides sums, and of marks.
    - ``calendar``: the aggregate's windows in that file, if they follow a calendar; the zone by its name.
    - ``adjustment``: the columns of corrections with id and reason of an adjustment.
    - ``running``: None until the aggregate has running totals.
    - ``updated_at``: the column with the time of a row's last change.
    - ``exact``: for the column of each amount, the one that has all its digits in SQLite.
    - ``kept_since``: its windows that ended by this time are deleted. It is empty until one is.
    - ``published``: the topics to which a view has been told to publish it, also if the pipeline no longer names them.
    """

    name: str
    shape: Shape
    key: tuple[str, ...]
    sums: Mapping[str, str]
    partial: str = ""
    identity: str | None = None
    types: Mapping[str, tuple[str, int]] = field(default_factory=dict)
    parts: Mapping[Part, str] = field(default_factory=dict)
    calendar: Mapping[str, Any] | None = None
    adjustment: tuple[str, ...] = ()
    running: RunningNames | None = None
    updated_at: str = ""
    exact: Mapping[str, str] = field(default_factory=dict)
    kept_since: str = ""
    published: tuple[str, ...] = ()

    @property
    def table_names(self) -> tuple[str, ...]:
        """The names of all its tables."""
        return (*names_of(self.name), *([self.running.table] if self.running else []))

    @property
    def measure_columns(self) -> dict[Part, str]:
        """The columns of all sums and parts. A sum has the role ``sum``."""
        return {("sum", field): column for field, column in self.sums.items()} | dict(self.parts)

    def column(self, role: str, name: str) -> str | None:
        """The column of a part, or with the role ``sum`` that of a sum. None if the tables lack it."""
        return self.parts.get((role, name)) if role in OTHER_ROLES else self.sums.get(name)

    def to_json(self) -> str:
        """Write shape and columns as JSON."""
        fields = [(name, kind.__name__, column) for (name, kind), column in zip(self.shape.key, self.key, strict=True)]
        content: dict[str, Any] = {"aggregate": self.shape.aggregate, "key": fields, "sum": dict(self.sums)}
        content["parts"] = [(*part, column) for part, column in self.parts.items()]
        content["calendar"], content["adjustment"] = self.calendar, self.adjustment
        content |= {"running": self.running} if self.running else {}
        content |= {"published": self.published} if self.published else {}
        content |= {"updated_at": self.updated_at, "exact": dict(self.exact), "kept_since": self.kept_since}
        return json.dumps(content | {"partial": self.partial, "identity": self.identity, "types": dict(self.types)})

    @classmethod
    def of_json(cls, name: str, content: Mapping[str, Any]) -> Entry:
        """Read the parsed output of :meth:`to_json`."""
        classes = {kind.__name__: kind for kind in BY_CLASS}
        return cls(
            name=name,
            shape=Shape(content["aggregate"], tuple((field, classes[kind]) for field, kind, _ in content["key"])),
            key=tuple(column for *_, column in content["key"]),
            sums=content["sum"],
            partial=content["partial"],
            identity=content["identity"],
            types={field: (kind, scale) for field, (kind, scale) in content["types"].items()},
            parts={(role, field): column for role, field, column in content["parts"]},
            calendar=content["calendar"],
            adjustment=tuple(content["adjustment"]),
            running=RunningNames(*content["running"]) if "running" in content else None,
            updated_at=content["updated_at"],
            exact=content["exact"],
            kept_since=content["kept_since"],
            published=tuple(content.get("published", ())),
        )

    def described(self, aggregate: Aggregate) -> Entry:
        """Return the entry with what only the pipeline file tells of an aggregate."""
        types = {one.name: (one.type, one.scale) for one in aggregate.measured}
        window = aggregate.calendar
        calendar = None if window is None else {**vars(window), "zone": window.zone_name}
        return replace(self, types={**self.types, **types}, calendar=calendar)

    def with_published(self, names: Mapping[str, str | None]) -> Entry:
        """Return the entry with those of these topics that have its aggregate's name, and without the others."""
        own = {topic for topic, name in names.items() if name == self.shape.aggregate}
        return replace(self, published=tuple(sorted({*self.published} - names.keys() | own)))

    def with_sums(self, names: Iterable[Wanted]) -> Entry:
        """Return the entry with columns for these sums and parts, too."""
        wanted, sums, parts = [*names], dict(self.sums), dict(self.parts)

        def free(name: str) -> str:
            return _free(name, replace(self, sums=sums, parts=parts)._column_names())

        for one in wanted:
            if isinstance(one, str):
                if one not in sums:
                    sums[one] = free(one)
                continue
            role, name = one
            if role in READINGS and sum((reading, name) in wanted for reading in READINGS) == 1:
                # The type is known. So a column that was named for one of two readings becomes the measure's own.
                if one not in parts or parts[one] == _free(f"{role}_{name}", ()):
                    parts[one] = free(f"{ROLES[role].kind}_{name}")
            elif one not in parts and not (role in READINGS and any((r, name) in self.parts for r in READINGS)):
                parts[one] = free(f"{role}_{name}")
        return replace(self, sums=sums, parts=parts)._with_exact_columns()

    def _with_exact_columns(self) -> Entry:
        """Give each amount its second column. That of a renamed column gets a new name, too."""
        exact: dict[str, str] = {}
        for (role, _), column in self.measure_columns.items():
            if ROLES[role].holds == "number" and not ROLES[role].is_count:
                exact[column] = self.exact.get(column) or _free(
                    f"{column}_exact", [*self._column_names(), *exact.values()]
                )
        return replace(self, exact=exact)

    def _column_names(self) -> list[str]:
        """The names that a new column must not have."""
        own = [*_OWN_COLUMNS, self.partial, *self.adjustment, *(self.running or ())[1:], self.updated_at]
        return [*self.key, *self.sums.values(), *self.parts.values(), *self.exact.values(), *own]

    def with_own_columns(self) -> Entry:
        """Return the entry with the columns that it lacks besides those of fields. These keep their names."""
        taken = self._column_names()
        return replace(
            self._with_exact_columns(),
            partial=self.partial or _free(PARTIAL, taken),
            adjustment=self.adjustment or (_free(ADJUSTMENT, taken), _free(REASON, taken)),
            updated_at=self.updated_at or _free(UPDATED_AT, taken),
        )

    def with_running(self, tables: Collection[str]) -> Entry:
        """Return the entry with a table of running totals, whose name is none of ``tables``."""
        taken = [*self.key, *self.sums.values(), *self.parts.values()]
        names = RunningNames(_free(f"{self.name}_running", tables), _free("_digest", taken), _free(AS_OF, taken))
        return replace(self, running=self.running or names)

    def takes(self, shape: Shape, sums: Iterable[Wanted]) -> bool:
        """Whether the tables have the columns and types for records that belong to them."""
        is_typed = self.shape.joined(shape) == self.shape
        return is_typed and (self.identity is not None or not shape.has_nulls) and self.with_sums(sums) == self


def shape_of(aggregate: Aggregate, *, with_nulls: bool = False) -> Shape:
    """The shape of an aggregate's results; ``with_nulls``, of those whose optional keys are all null."""
    key = [(one.name, NoneType if with_nulls and one.optional else BY_NAME[one.type].python) for one in aggregate.key]
    return Shape(aggregate.name, tuple(key))


def home_of(shape: Shape, entries: Mapping[Shape, Entry], present: Collection[Shape] = ()) -> Entry | None:
    """The tables to which records of a shape belong, if they exist.

    Null has no type, so several may fit. Then it is those of a ``present`` aggregate, or else the newest.
    """
    if shape in entries:
        return entries[shape]
    fitting = [entry for entry in entries.values() if entry.shape.joined(shape) is not None]
    return max(fitting, key=lambda entry: (entry.shape in present, age_order(entry)), default=None)


def age_order(entry: Entry) -> tuple[int, str]:
    """Sort the tables of one aggregate, the oldest first: later ones have higher numbers."""
    return len(entry.name), entry.name


def new_entry(shape: Shape, sums: Iterable[Wanted], taken: Collection[str]) -> Entry:
    """Choose the names of a new table and its columns."""
    columns: list[str] = []
    for name, _ in shape.key:
        columns.append(_free(name, [*columns, *_OWN_COLUMNS]))
    used = {name for table in taken for name in names_of(table)}
    is_reserved = f"{shape.aggregate}_".startswith("sqlite_")
    name = _free(f"view_{shape.aggregate}" if is_reserved else shape.aggregate, used)
    while used & {*names_of(name)}:
        name = _free(f"{name}_2", used)
    return Entry(name, shape, tuple(columns), {}).with_sums(sums).with_own_columns()


def names_of(windows: str) -> tuple[str, str, str]:
    """The tables of an aggregate: windows by key, windows over all keys, and corrections."""
    return windows, fitting(f"{windows}_all_keys"), fitting(f"{windows}_corrections")


def fitting(name: str, end: str = "") -> str:
    """Shorten a name to PostgreSQL's 63 bytes, keeping it unique."""
    if len((name + end).encode()) <= _MAX_NAME:
        return name + end
    digest = hashlib.sha256(name.encode()).hexdigest()[:8]
    return name.encode()[: _MAX_NAME - 9 - len(end)].decode(errors="ignore") + f"~{digest}{end}"


def _free(name: str, taken: Collection[str]) -> str:
    """The name itself, or with a number if it is taken. SQLite does not distinguish upper and lower case."""
    name, lower = _PLACEHOLDERS.sub("_", name), {one.lower() for one in taken}
    number, found = 1, fitting(name)
    while found.lower() in lower:
        number += 1
        found = fitting(name, f"_{number}")
    return found
