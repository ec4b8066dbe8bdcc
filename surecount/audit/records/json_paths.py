"""Parse JSON objects with msgspec, and take the values at some paths as columns. It builds no other values."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from itertools import repeat
from typing import Any

import msgspec
import numpy as np

from surecount.audit.records import rules
from surecount.audit.records.rules import MISSING, Parts
from surecount.audit.records.screening import Screen, has_unique_names
from surecount.audit.records.values import MISTYPED
from surecount.audit.records.wide_ints import Mask

_NOTHING = b"{}"
_CACHED_RECORDS = 256
"""So many parsed records fit into a processor's cache, until their columns are taken."""


class JsonPaths:
    """Parses records for the values at ``paths``. With ``lenient``, a record may begin with a byte order mark.

    ``members`` are further names that must not be twice in an object.
    """

    def __init__(
        self, paths: Collection[Parts], max_value_bytes: int, *, lenient: bool = False, members: Collection[str] = ()
    ) -> None:
        self._paths, self._max_value_bytes, self._lenient = paths, max_value_bytes, lenient
        self._names = {part for parts in paths for part in parts if isinstance(part, str)} | {*members}
        self._attributes: dict[Parts, dict[Parts, str]] = {}
        """For each object that has a class, the attribute of each member, in their order."""
        self._decode = msgspec.json.Decoder(self._struct(()) or dict, float_hook=str.encode).decode
        self._empty = self._decode(_NOTHING)

    def _struct(self, parent: Parts) -> type[msgspec.Struct] | None:
        """A class for the object at a path, with the members that are needed. None if the whole value is."""
        parts = {path[len(parent)] for path in self._paths if path[: len(parent)] == parent and path != parent}
        if parent in self._paths or not all(map(_is_plain_name, parts)):
            return None
        fields, names = [], {}
        for number, part in enumerate(parts):
            attribute = self._attributes.setdefault(parent, {})[*parent, part] = f"member_{number}"
            names[attribute] = str(part)
            inner: Any = self._struct((*parent, part))
            kind = Any if inner is None else inner | list | str | int | float | bool | None
            fields.append((attribute, kind, inner and inner()))
        # Parsed JSON has no cycles, and the collector would take as long as the parser.
        return msgspec.defstruct("Members", fields, rename=names, frozen=True, gc=False)

    def read(self, values: Sequence[bytes | None]) -> tuple[dict[Parts, list[Any]], Mask]:
        """Returns a column for each path, and whether each record is doubtful.

        A record is doubtful unless it is a JSON object within the limits that has no name of a path twice. A column has
        None if the value is missing, and ``MISTYPED`` if the path leads through another type. A number with a fraction
        or an exponent is its text as bytes, which is ten times as fast to make as a ``Number``.
        """
        try:
            texts: list[bytes] = [*values]  # type: ignore[list-item]
            screen = Screen(texts)
        except TypeError:
            texts = [value or b"" for value in values]
            screen = Screen(texts)
        doubtful, may_repeat = screen.unparsable(self._max_value_bytes), screen.may_repeat(self._names)
        for row in np.flatnonzero(doubtful).tolist():
            texts[row] = _NOTHING
        columns: dict[Parts, list[Any]] = {path: [] for path in self._paths}
        for begin in range(0, len(texts), _CACHED_RECORDS):
            rows = slice(begin, begin + _CACHED_RECORDS)
            some = texts[rows]
            at_path = self._columns(self._parse(some, doubtful[rows]))
            texts[rows] = some  # without byte order marks
            for path, column in columns.items():
                column += at_path[path]
        suspects = np.flatnonzero(may_repeat & ~doubtful)
        doubtful[suspects] = [not has_unique_names(texts[row]) for row in suspects.tolist()]
        return columns, doubtful

    def _columns(self, records: list[Any]) -> dict[Parts, Sequence[Any]]:
        columns: dict[Parts, Sequence[Any]] = {(): records}
        for path in self._paths:
            for length in range(1, len(path) + 1):
                if path[:length] not in columns:
                    columns |= self._children(columns[path[: length - 1]], path[:length])
        return columns

    def _parse(self, texts: list[bytes], doubtful: Mask) -> list[Any]:
        records: list[Any] = []
        rest = iter(texts)
        while len(records) < len(texts):
            try:
                records.extend(map(self._decode, rest))
            except msgspec.DecodeError:
                row = len(records)
                record = self._without_mark(texts, row) if self._lenient else None
                doubtful[row] = record is None
                records.append(self._empty if record is None else record)
        return records

    def _without_mark(self, texts: list[bytes], row: int) -> Any:
        texts[row] = texts[row].removeprefix(rules.BYTE_ORDER_MARK)
        try:
            return self._decode(texts[row])
        except msgspec.DecodeError:
            return None

    def _children(self, parents: Sequence[Any], path: Parts) -> dict[Parts, Sequence[Any]]:
        """The column of a path. If the parents have a class, those of all its members."""
        if (attributes := self._attributes.get(path[:-1])) is None:
            return {path: [None if item is MISSING else item for item in map(rules.child, parents, repeat(path[-1]))]}
        try:
            return dict(zip(attributes, zip(*map(msgspec.structs.astuple, parents), strict=True), strict=True))
        except TypeError:  # a parent is no object
            return {
                member: [None if parent is None else getattr(parent, attribute, MISTYPED) for parent in parents]
                for member, attribute in attributes.items()
            }


def _is_plain_name(part: str | int) -> bool:
    """Whether a part is a name that needs no escape. A class of msgspec takes no others."""
    return isinstance(part, str) and not any(character in '"\\' or character < " " for character in part)
