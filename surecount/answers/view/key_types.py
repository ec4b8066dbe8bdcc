"""The types of key fields: how each is stored, sorted, described and read from a question. Pure."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from functools import cached_property
from types import NoneType
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from sqlalchemy.types import TypeEngine

POSTGRES = "postgresql"

KeyValue = str | int | bool | None


@dataclass(frozen=True)
class KeyType:
    """A type of key fields.

    - ``name``: its name in pipeline files; ``python``: the class of its values; ``json``: its name in JSON Schema.
    - ``rank``: PostgreSQL's expression of a value ``{}`` that is never NULL, and is least for NULL.
    - ``read``: reads a value in a question, or raises ValueError or KeyError. ``example`` is such a text.
    """

    name: str
    python: type
    json: str
    rank: str
    read: Callable[[str], KeyValue]
    example: str

    @cached_property
    def column(self) -> TypeEngine[Any]:
        """Its type in tables."""
        from sqlalchemy import BigInteger, Boolean, LargeBinary, Text  # slow, and `run` has no database

        columns: dict[str, TypeEngine[Any]] = {
            # The collation "C" compares bytes, which is faster, and the same in every database.
            "string": Text().with_variant(Text(collation="C"), POSTGRES),
            "int": BigInteger(),
            "bool": Boolean(),
            # SQLite's BLOB stores later values of any type as they are.
            "any": LargeBinary().with_variant(Text(), POSTGRES),
        }
        return columns[self.name]


_TEXT_RANK = "coalesce('.' || {}, '')"
_BOOLEANS = {"true": True, "false": False}

_TYPES = (
    KeyType("string", str, "string", _TEXT_RANK, str, "ada"),
    KeyType("int", int, "integer", "coalesce(CAST({} AS numeric), -1e19)", int, "7"),
    KeyType("bool", bool, "boolean", "coalesce(CAST({} AS integer), -1)", _BOOLEANS.__getitem__, "true"),
    # A field that has only been null so far.
    KeyType("any", NoneType, "null", _TEXT_RANK, str, "ada"),
)
BY_NAME = {one.name: one for one in _TYPES}
BY_CLASS = {one.python: one for one in _TYPES}


def rank(kind: type, value: str, *, in_postgres: bool) -> str:
    """SQL that identifies and sorts the SQL ``value`` of a key field, null first. NULL itself equals nothing."""
    # SQLite sorts all numbers before all texts.
    return (BY_CLASS[kind].rank if in_postgres else "coalesce({}, -1e19)").format(value)
