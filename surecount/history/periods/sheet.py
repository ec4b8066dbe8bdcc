"""The rows of a statement as CSV for spreadsheets. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any

from surecount._util.spreadsheet import Cell, csv_line
from surecount.history.outputs.measures import KINDS
from surecount.history.periods.rows import MARKS, Row, dumps, loads
from surecount.model.spec import Aggregate


def csv_of(aggregate: Aggregate, lines: Iterable[bytes]) -> Iterator[bytes]:
    """Yield the heads, and a line for each row of an aggregate. An average is given as its sum and its count."""
    columns = [("key", field.name) for field in aggregate.key] + [("count", ""), ("late", "")]
    columns += [(part, one.field.name) for one in aggregate.measures for part in KINDS[one.kind].shown_roles]
    heads = [f"{member}.{name}" if name else member for member, name in columns]
    yield csv_line(["start", "end", *heads, "marks"]).encode()
    for row in rows_in(aggregate, lines):
        yield csv_line([row["start"], row["end"], *(_cell(row, *column) for column in columns), _marks(row)]).encode()


def rows_in(aggregate: Aggregate, lines: Iterable[bytes]) -> Iterator[Row]:
    """The rows of an aggregate among the lines of a statement."""
    prefix = b'{"aggregate":%s,' % dumps(aggregate.name)
    return (loads(line) for line in lines if line.startswith(prefix))


def _cell(row: Row, member: str, name: str) -> Any:
    kind, _, term = member.partition("_")
    if kind in KINDS and member in KINDS[kind].ratio:
        return (row.get(kind, {}).get(name) or {}).get(term)
    return row.get(member, {}).get(name) if name else row[member]


def _marks(row: Row) -> Cell:
    """Such as ``lower_bound.distinct.user``."""
    marks = ["partial"] if "partial" in row and "partial_measures" not in row else []
    for mark in MARKS:
        if isinstance(by_kind := row.get(mark), dict):
            marks += [f"{mark}.{kind}.{name}" for kind, names in by_kind.items() for name in names]
    return " ".join(marks) or None
