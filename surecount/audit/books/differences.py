"""Differences between what an audit expected and what it found."""

from __future__ import annotations

import json
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import asdict, dataclass
from typing import Any, Literal

import orjson

Kind = Literal[
    "uneven",
    "doubled",
    "out_of_order",
    "malformed",
    "reject_missing",
    "reject_unexpected",
    "reject_changed",
    "clean_missing",
    "clean_doubled",
    "clean_unexpected",
    "clean_changed",
    "duplicate_missing",
    "duplicate_unexpected",
    "duplicate_changed",
    "unlisted",
    "marker_missing",
    "marker_unexpected",
    "void_passed",
    "relay_missing",
    "relay_doubled",
    "relay_unexpected",
    "relay_changed",
    "spool_missing",
    "spool_doubled",
    "spool_silent",
    "spool_out_of_order",
    "running_differs",
    "deleted_unread",
    "topic_made_anew",
    "written_again",
    "view_differs",
    "view_missing",
    "publish_differs",
    "journal_damaged",
    "adjustment_missing",
    "adjustment_unexpected",
    "adjustment_changed",
    "adjustment_differs",
    "recount_differs",
    "void_differs",
    "void_counts",
    "period_differs",
]
Sums = Mapping[str, Any]
"""Sum by field, as outputs have it: an int, a decimal's text, or a float."""

NAMED = 20
"""How many differences of a kind are listed, unless all are asked for. All are counted."""
_most_named = ContextVar("most_named", default=NAMED)


def most_named() -> int:
    """How many differences of a kind are listed now."""
    return _most_named.get()


@contextmanager
def naming_all() -> Iterator[None]:
    """Let the audits in a block list all differences. Their memory then grows with that number."""
    token = _most_named.set(sys.maxsize)
    try:
        yield
    finally:
        _most_named.reset(token)


@dataclass(frozen=True)
class Amount:
    """A number of records, and their sums by field."""

    count: int
    sums: Sums

    def __str__(self) -> str:
        sums = ", ".join(f"{field} {value}" for field, value in self.sums.items())
        return f"{self.count:,} ({sums})" if sums else f"{self.count:,}"


@dataclass(frozen=True)
class Mismatch:
    """A measure of a field, or one of its marks, in which a window differs. Values are spelled as in outputs."""

    measure: str
    field: str
    expected: Any
    found: Any

    def __str__(self) -> str:
        ours, theirs = (json.dumps(value, ensure_ascii=False) for value in (self.expected, self.found))
        return f"{self.measure} of {self.field}: expected {ours}, found {theirs}"


@dataclass(frozen=True)
class Difference:
    """One finding of the audit.

    ``where`` is ``topic-partition@offset`` of an output or, for a reject, of the input record. For raw records,
    ``PATHWAY/`` comes first. A window is named by ``aggregate``, ``key`` and ``start`` (RFC 3339). For a window,
    ``expected`` is its total in the input, ``found`` that of its results and corrections. ``measures`` names what
    differs besides the count and the sums. ``entry`` is the id of the journal's entry that it concerns.
    """

    kind: Kind
    detail: str
    where: str = ""
    aggregate: str = ""
    key: Mapping[str, Any] | None = None
    start: str = ""
    expected: Amount | None = None
    found: Amount | None = None
    measures: tuple[Mismatch, ...] = ()
    entry: str = ""

    def __str__(self) -> str:
        key = orjson.dumps(self.key).decode() if self.key is not None else ""
        subject = " ".join(part for part in (self.where, self.aggregate, key, self.start) if part)
        return f"{subject}: {self.detail}" if subject else self.detail

    def to_dict(self) -> dict[str, Any]:
        """The JSON object, without empty fields."""
        amounts = {"expected": self.expected, "found": self.found}
        texts = {name: getattr(self, name) for name in ("kind", "where", "aggregate", "key", "start", "detail")}
        texts |= {"measures": list(map(asdict, self.measures)), "entry": self.entry}
        return {name: value for name, value in texts.items() if value} | {
            name: {"count": amount.count, "sum": dict(amount.sums)}
            for name, amount in amounts.items()
            if amount is not None
        }


class Differences:
    """Collects differences: lists the first ones of each kind, and counts all."""

    def __init__(self) -> None:
        self.count = 0
        self._named: dict[Kind, list[Difference]] = {}

    @classmethod
    def of(cls, named: Sequence[Difference], count: int) -> Differences:
        """The differences of a report."""
        differences = cls()
        for difference in named:
            differences.add(difference)
        differences.count = count
        return differences

    @property
    def named(self) -> tuple[Difference, ...]:
        """The first differences of each kind."""
        return tuple(difference for named in self._named.values() for difference in named)

    def add(self, difference: Difference) -> None:
        """Add a difference."""
        self.count += 1
        named = self._named.setdefault(difference.kind, [])
        if len(named) < most_named():
            named.append(difference)

    def add_all(self, positions: Sequence[int], difference: Callable[[int], Difference]) -> None:
        """Add a difference of one kind for each position. ``difference`` is only called for those that are listed."""
        for position in positions[: most_named()]:
            self.add(difference(position))
        self.count += len(positions[most_named() :])
