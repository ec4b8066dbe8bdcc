"""Write a row of an aggregate's tables as the key and value of a published record. Pure."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Mapping
from functools import partial
from itertools import count
from typing import Any, NamedTuple

from surecount.answers.view.entries import AS_OF, COUNT, DATE, END, LATE, OPEN, START, Entry
from surecount.answers.view.records import Total, Window, shown_key
from surecount.answers.view.spans import local_date
from surecount.history.outputs.measures import KINDS, ROLES, Part
from surecount.history.outputs.values import number, shown_text
from surecount.model.config.windows import rules_of
from surecount.model.spec import Aggregate, Field

Row = Mapping[str, Any]
"""The cells of a row, by column."""

Members = dict[str, Any]
"""The value of a record. Its last members are always those of :class:`Own`, in that order."""

_to_json = json.JSONEncoder(ensure_ascii=False, separators=(",", ":")).encode


class OwnNames(NamedTuple):
    """The members that a record has beside the columns of its table."""

    open: str
    as_of: str
    incomplete: str
    version: str


class Own(NamedTuple):
    """The values of these members."""

    open: bool
    as_of: str | None
    incomplete: bool
    version: int


def own_of(members: Members) -> Own:
    """Their names depend on the fields that the aggregate had when the record was written, but their places do not."""
    return Own(*[*members.values()][-len(Own._fields) :])


def _with_own(members: Members, **changes: Any) -> Members:
    names = OwnNames(*[*members][-len(Own._fields) :])
    return members | {getattr(names, name): value for name, value in changes.items()}


def marked(members: Members) -> Members:
    """The same numbers, with the mark that they may be wrong. A running total ends, and keeps its time."""
    return _with_own(members, open=False, incomplete=True)


def value_of(members: Members, version: int) -> bytes:
    """The record's value."""
    return _to_json(members | {next(reversed(members)): version}).encode()


def own_names(entry: Entry) -> OwnNames:
    """A name that a field has taken gets a number, as a column's does."""
    return OwnNames(*(_free(name, entry) for name in (OPEN, AS_OF, "incomplete", "version")))


def _free(name: str, entry: Entry) -> str:
    taken = {column.lower() for column in (*entry.key, *entry.measure_columns.values())}
    if name not in taken:
        return name
    return next(numbered for suffix in count(2) if (numbered := f"{name}_{suffix}") not in taken)


class Layout:
    """The records of an aggregate. ``cells`` are the columns that a value has after those of its key and date.

    ``zone`` is that of the date. It follows the rules that the pipeline's ``aggregates`` have for it.
    """

    def __init__(self, entry: Entry, aggregates: Iterable[Aggregate]) -> None:
        self._entry = entry
        self.zone: str = entry.calendar["zone"] if entry.calendar else "UTC"
        self._rules, self._date = rules_of(self.zone, aggregates), _free(DATE, entry)
        self.names = own_names(entry)
        self.cells: dict[str, Callable[[Any], Any]] = {COUNT: int, LATE: int}
        for part, column in entry.measure_columns.items():
            self.cells[column] = _conversion(entry, part)
        self.cells[entry.partial] = bool

    @property
    def adds_exactly(self) -> bool:
        """Whether a record has all that merging needs. Its sums of doubles are rounded, and it has no sets."""
        for role, name in self._entry.measure_columns:
            kind = KINDS[ROLES[role].kind]
            if not kind.is_mergeable or (kind.is_additive and self._entry.types.get(name, ("", 0))[0] == "float"):
                return False
        return True

    def has_marks_of(self, total: Total) -> bool:
        """Whether records have a member for each mark of a total."""
        return all(
            part in self._entry.parts for part, is_set in total.parts.items() if is_set and ROLES[part[0]].is_mark
        )

    def identify(self, window: Window) -> dict[str, Any]:
        """The cells with the key and the window of an output."""
        return dict(zip(self._entry.key, window.key, strict=True)) | {START: window.start, END: window.end}

    def key(self, row: Row) -> bytes:
        """The record's key. The same key and window always give the same bytes."""
        return _to_json(self._identity(row)).encode()

    def members(self, row: Row, as_of: str | None, *, is_incomplete: bool) -> Members:
        """The record's value without a version. Only the row of an open window has a time ``as_of``."""
        members = self._identity(row) | {self._date: local_date(row[START], self.zone, self._rules)}
        for column, convert in self.cells.items():
            members[column] = None if row[column] is None else convert(row[column])
        return members | dict(zip(self.names, Own(as_of is not None, as_of, is_incomplete, 0), strict=True))

    def emptied(self, key: bytes, *, is_incomplete: bool = False) -> Members:
        """The value of a row that no longer counts, as in the tables. Some readers skip tombstones."""
        members = dict.fromkeys(self.cells) | {COUNT: 0, LATE: 0, self._entry.partial: False}
        # A key of an earlier generation may have a field with the name of one of these.
        identity = {name: value for name, value in json.loads(key).items() if name not in (*members, *self.names)}
        identity[self._date] = local_date(identity[START], self.zone, self._rules)
        return identity | members | dict(zip(self.names, Own(False, None, is_incomplete, 0), strict=True))

    def _identity(self, row: Row) -> dict[str, Any]:
        members: dict[str, Any] = {column: shown_key(row[column]) for column in self._entry.key}
        return members | {START: row[START], END: row[END]}


def _conversion(entry: Entry, part: Part) -> Callable[[Any], Any]:
    """What makes a JSON value of a cell. Numbers are written as in the answers of ``query``."""
    role, name = ROLES[part[0]], part[1]
    if role.holds == "flag":
        return bool
    if role.holds == "time":
        return str
    if role.holds == "text":
        return shown_text
    if role.is_count:
        return int
    kind, scale = entry.types.get(name, ("any", 0))
    return partial(number, field=Field(name, kind, scale))  # type: ignore[arg-type]
