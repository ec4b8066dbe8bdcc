"""The rows of a statement: their one spelling, their order, and their totals. Pure.

A row is a result with ``late`` after ``count``. If its aggregate has a float sum, it always has ``remainder``.
Statements of version 1 lack that, and their float sums are added as the decimal numbers that they show.
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from decimal import Decimal
from functools import lru_cache
from typing import Any

import orjson

from surecount._util.wording import amount
from surecount.engine.fields.reasons import RejectedError
from surecount.engine.fields.times import from_rfc3339
from surecount.history.outputs.measures import KINDS, REMAINDER
from surecount.history.outputs.measures import MARKS as MARKS_OF_MEASURES
from surecount.history.outputs.parsing import parse
from surecount.history.outputs.totals import read_sums
from surecount.history.outputs.values import Amount, add, number, remainder_of
from surecount.model.spec import Aggregate, Field

Row = Mapping[str, Any]
Order = tuple[str, int, bytes, int]
"""What sorts rows: aggregate, start, the bytes of the key, and end."""

MARKS = tuple(sorted(["partial", *MARKS_OF_MEASURES]))
"""All marks that an output can have. A statement keeps and counts each, and ``close`` doubts each."""
_DECODER = json.JSONDecoder(parse_float=Decimal)
# Quotes in a text are escaped, so no key has these bytes.
_AFTER_KEY = b'},"start":"'


def loads(line: bytes) -> Any:
    """Read JSON with exact numbers. Raises ValueError."""
    return _DECODER.decode(line.decode())


def read(line: bytes) -> Any:
    """Read a row for :meth:`Totals.add` or ``Total.of``. Raises ValueError."""
    return row if b',"remainder":{' in line and REMAINDER in (row := parse(line)) else loads(line)


def has_float_sum(aggregate: Aggregate) -> bool:
    """Whether the rows of an aggregate have a remainder."""
    return any(one.field.type == "float" and KINDS[one.kind].is_additive for one in aggregate.measures)


def dumps(value: Any) -> bytes:
    """Write JSON without white space, with integers of any length, and a Decimal as a number with all its digits."""
    try:
        return bytes(memoryview(orjson.dumps(value)))  # each of orjson's own results holds 4 KiB
    except TypeError:
        if isinstance(value, Mapping):
            return b"{%s}" % b",".join(b"%s:%s" % (orjson.dumps(name), dumps(item)) for name, item in value.items())
        if isinstance(value, list | tuple):
            return b"[%s]" % b",".join(map(dumps, value))
        return format(Decimal(value), "f").encode()


def fitted(aggregate: Aggregate, row: Row) -> dict[str, Any]:
    """A row with its members in order, and with only those measures of the aggregate that it has, and their marks."""
    members = {name: row[name] for name in ("aggregate", "key", "start", "end", "count", "late")}
    members["sum"] = {}
    remainder: dict[str, Any] = {}
    for measure in aggregate.measures:
        kind, name = str(measure.kind), measure.field.name
        if name in row.get(kind, ()):
            for member in filter(None, (kind, KINDS[kind].time_role)):
                members.setdefault(member, {})[name] = row[member][name]
            if REMAINDER in row and name in row[REMAINDER].get(kind, ()):
                remainder.setdefault(kind, {})[name] = row[REMAINDER][kind][name]
    if has_float_sum(aggregate):
        members[REMAINDER] = remainder
    if row.keys().isdisjoint(MARKS):
        return members
    marks: dict[str, Any] = {}
    for mark in {*MARKS} - {"partial"}:
        for kind in KINDS:
            if names := sorted({*row.get(mark, {}).get(kind, ())} & members.get(kind, {}).keys()):
                marks.setdefault(mark, {})[kind] = names
    if "partial_measures" in marks or (row.get("partial") and "partial_measures" not in row):
        marks["partial"] = True
    return members | {mark: marks[mark] for mark in MARKS if mark in marks}


def split(line: bytes) -> tuple[bytes, bytes]:
    """The part of a row's line with its aggregate and key, and the part with its start and end."""
    before, _, after = line.partition(_AFTER_KEY)
    return before + b"}", after[: after.find(b'","count":')]


def bounds_of(window: bytes) -> tuple[int, int]:
    """The start and the end in the second part of :func:`split`."""
    start, _, end = window.decode().partition('","end":"')
    return ms_of(start), ms_of(end)


def order_of(row: Row) -> Order:
    """The place of a row."""
    return row["aggregate"], ms_of(row["start"]), dumps(row["key"]), ms_of(row["end"])


@lru_cache(maxsize=4096)
def ms_of(time: str) -> int:
    """Read an RFC 3339 time. Raises ValueError."""
    try:
        return from_rfc3339(time)
    except RejectedError:
        raise ValueError(f"{time!r} is not a time") from None


def spelled(value: Amount, of: Field) -> int | float | str:
    """Write a sum as results do."""
    return number(value, of)  # type: ignore[return-value]


def numbers_of(totals: Row) -> str:
    """Write the ``count`` and the ``sum`` of some totals for people."""
    sums = (f"{name} {amount(str(value))}" for name, value in totals["sum"].items())
    return ", ".join([f"count {totals['count']:,}", *sums])


@dataclass
class Totals:
    """The number of some rows of an aggregate, their counts and sums, and how many have each mark.

    A row without a sum adds nothing to it, and counts as marked with ``without_sum``.
    """

    aggregate: Aggregate
    rows: int = 0
    count: int = 0
    late: int = 0
    sums: dict[str, Amount] = field(default_factory=dict)
    marked: Counter[str] = field(default_factory=Counter)

    def add(self, row: Row) -> None:
        """Add a row."""
        self.rows += 1
        self.count += row["count"]
        self.late += row["late"]
        sums, lacks_sum = read_sums(row), False
        for summed in self.aggregate.sums:
            if (value := sums.get(summed.name)) is None:
                lacks_sum = True
            else:
                self._add_sum(summed.name, value)
        for mark in MARKS:
            if row.get(mark):
                self.marked[mark] += 1
        if lacks_sum:
            self.marked["without_sum"] += 1

    def add_plain(self, rows: int, count: int, sums: Iterable[Amount]) -> None:
        """Add rows without late records and marks, which have all sums of the aggregate in their order."""
        self.rows += rows
        self.count += count
        for summed, value in zip(self.aggregate.sums, sums, strict=True):
            self._add_sum(summed.name, value)

    @classmethod
    def of_all(cls, aggregate: Aggregate, parts: Iterable[Totals]) -> Totals:
        """Add up totals."""
        whole = cls(aggregate)
        for part in parts:
            whole.rows, whole.count, whole.late = (
                whole.rows + part.rows,
                whole.count + part.count,
                whole.late + part.late,
            )
            whole.marked += part.marked
            for name, value in part.sums.items():
                whole._add_sum(name, value)
        return whole

    def to_dict(self) -> dict[str, Any]:
        """The JSON object."""
        sums = {summed.name: spelled(self.sums.get(summed.name, 0), summed) for summed in self.aggregate.sums}
        marked = {"marked": dict(sorted(self.marked.items()))} if self.marked else {}
        left_out = {name: items for name in sums if (items := remainder_of(self.sums.get(name, 0)))}
        remainder = {REMAINDER: {"sum": left_out}} if left_out else {}
        return {"rows": self.rows, "count": self.count, "late": self.late, "sum": sums, **remainder, **marked}

    def _add_sum(self, name: str, value: Amount) -> None:
        self.sums[name] = add(self.sums.get(name, 0), value)
