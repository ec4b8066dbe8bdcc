"""Write a row of an aggregate's tables as the key and value of a published record. Pure."""

from __future__ import annotations

import json
from collections.abc import Callable, Collection, Mapping
from functools import partial
from itertools import count
from typing import Any, NamedTuple

from surecount.answers.view.entries import AS_OF, COUNT, END, LATE, OPEN, START, Entry
from surecount.answers.view.records import shown_key
from surecount.history.outputs.measures import ROLES, Part
from surecount.history.outputs.values import number, shown_text
from surecount.model.spec import Field

Row = Mapping[str, Any]
"""The cells of a row, by column."""

_to_json = json.JSONEncoder(ensure_ascii=False, separators=(",", ":")).encode


class OwnNames(NamedTuple):
    """The members that a record has beside the columns of its table."""

    open: str
    as_of: str
    incomplete: str
    version: str


def own_names(entry: Entry) -> OwnNames:
    """A name that a field has taken gets a number, as a column's does."""
    taken = {column.lower() for column in (*entry.key, *entry.measure_columns.values())}
    return OwnNames(*(_free(name, taken) for name in (OPEN, AS_OF, "incomplete", "version")))


def _free(name: str, taken: Collection[str]) -> str:
    if name not in taken:
        return name
    return next(numbered for suffix in count(2) if (numbered := f"{name}_{suffix}") not in taken)


class Layout:
    """The records of an aggregate. ``cells`` are the columns that a value has after those of its key."""

    def __init__(self, entry: Entry) -> None:
        self._entry = entry
        self.names = own_names(entry)
        self.cells: dict[str, Callable[[Any], Any]] = {COUNT: int, LATE: int}
        for part, column in entry.measure_columns.items():
            self.cells[column] = _conversion(entry, part)
        self.cells[entry.partial] = bool

    def key(self, row: Row) -> bytes:
        """The record's key. The same key and window always give the same bytes."""
        return _to_json(self._identity(row)).encode()

    def value(self, row: Row, as_of: str | None, version: int, *, is_incomplete: bool) -> bytes:
        """The record's value. Only the row of an open window has a time ``as_of``."""
        members = self._identity(row)
        for column, convert in self.cells.items():
            members[column] = None if row[column] is None else convert(row[column])
        members[self.names.open] = as_of is not None
        members[self.names.as_of] = as_of
        members[self.names.incomplete] = is_incomplete
        members[self.names.version] = version
        return _to_json(members).encode()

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
