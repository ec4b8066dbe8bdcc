"""The types of a schema, described in one way for all formats."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any, Literal, NamedTuple

from surecount.model.spec import SCHEMA_MEMBER

Kind = Literal[
    "null", "bool", "int", "float", "decimal", "string", "enum", "bytes", "uuid", "time",
    "array", "map", "record", "union", "any",
]  # fmt: skip
Parts = tuple[str | int, ...]

INT32, INT64 = range(-(1 << 31), 1 << 31), range(-(1 << 63), 1 << 63)
NS = {"d": 86_400 * 10**9, "day": 86_400 * 10**9, "s": 10**9, "ms": 10**6, "us": 10**3, "ns": 1}
"""The nanoseconds of each unit."""
NO_DEFAULT: Any = object()

_DEEPEST, _MOST_FIELDS = 8, 2_000


@dataclass(eq=False)
class Type:
    """A type. It may contain itself.

    - ``members`` of a record; ``inner``: the branches of a union, or the type of an array's items or a map's values
    - ``bounds`` of an int, or of a time in its ``unit``; ``size`` in bytes of a float or of a fixed
    - ``scale`` and ``precision`` of a decimal, if the schema fixes them
    - ``name``: the full name of a record; ``computed``: its members that stand for its fields together
    """

    kind: Kind
    members: dict[str, Member] = field(default_factory=dict)
    inner: list[Type] = field(default_factory=list)
    symbols: tuple[str, ...] = ()
    bounds: range = INT64
    size: int | None = None
    scale: int | None = None
    precision: int | None = None
    unit: str = "ms"
    is_local: bool = False
    name: str = ""
    computed: dict[str, Type] = field(default_factory=dict)

    def records(self) -> Iterator[Type]:
        """The records in this type, each once."""
        types, seen = [self], {self}
        for one in types:
            if one.kind == "record":
                yield one
            types += (new := {*one.inner, *(member.type for member in one.members.values())} - seen)
            seen |= new


class Member(NamedTuple):
    """A field of a record. A record ``may_lack`` it; an Avro field may have a ``default``, as its schema writes it."""

    type: Type
    may_lack: bool = False
    default: Any = NO_DEFAULT
    aliases: tuple[str, ...] = ()


class Declared(NamedTuple):
    """The type at a place of a document, and whether it may be missing or null there."""

    type: Type
    is_optional: bool = False

    def at(self, part: str | int) -> Declared | None:
        """What is declared of a member or an item; None if there is no such place."""
        outer = self.type
        if outer.kind == "record" and part in outer.members:
            member = outer.members[str(part)]
            return declared(member.type, self.is_optional or member.may_lack)
        if part in outer.computed:
            return Declared(outer.computed[str(part)], self.is_optional)
        if part == SCHEMA_MEMBER and outer.name:
            return Declared(Type("enum", symbols=(outer.name,)))
        if outer.kind == ("array" if isinstance(part, int) else "map"):
            return declared(outer.inner[0], is_optional=True)
        return Declared(Type("any"), is_optional=True) if outer.kind in ("any", "union") else None

    def find(self, parts: Sequence[str | int]) -> Declared | None:
        """What is declared of the place at a path."""
        inner = self.at(parts[0]) if parts else self
        return inner.find(parts[1:]) if inner is not None and parts else inner

    def fields(self) -> Iterator[tuple[tuple[str, ...], Declared]]:
        """The paths into nested records, each with what is declared at its end. None enters a record twice."""
        places: list[tuple[tuple[str, ...], Declared, tuple[Type, ...]]] = [((), self, ())]
        for path, place, outer in places:
            if place.type.kind != "record":
                yield path, place
            elif place.type not in outer and len(path) < _DEEPEST and len(places) < _MOST_FIELDS:
                inner = ((name, place.at(name)) for name in place.type.members)
                places += [((*path, name), member, (*outer, place.type)) for name, member in inner if member]


def declared(type_: Type, is_optional: bool = False) -> Declared:
    """Take a union of null and one type as that type, which is optional."""
    if type_.kind != "union":
        return Declared(type_, is_optional)
    others = [branch for branch in type_.inner if branch.kind != "null"]
    return Declared(others[0] if len(others) == 1 else type_, is_optional or len(others) < len(type_.inner))
