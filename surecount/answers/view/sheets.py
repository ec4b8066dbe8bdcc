"""The rows of an answer as cells, for tables and CSV. Pure."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

from surecount._util.spreadsheet import Cell
from surecount.answers.view import queries
from surecount.answers.view.entries import AS_OF, OPEN, PARTIAL
from surecount.answers.view.queries import Query
from surecount.answers.view.spans import local_time
from surecount.history.outputs.measures import KINDS, LOWER_BOUND, PARTIAL_MEASURES, UNSETTLED
from surecount.model.spec import Aggregate

Row = Mapping[str, Any]
Rows = Sequence[Row]

INCOMPLETE = "incomplete"
LOCAL_DATE = "local_date"

_MARKS = (LOWER_BOUND, UNSETTLED, PARTIAL_MEASURES, PARTIAL, INCOMPLETE)
_LOCAL_START = "local_start"
_TIMES = ("start", "end", AS_OF)
_DETAILS = {name: (kind.time_role,) if kind.time_role else kind.ratio for name, kind in KINDS.items()}
"""The columns that CSV has beside a measure."""


def columns_of(query: Query, rows: Rows = (), *, with_details: bool = True, with_date: bool = False) -> dict[str, str]:
    """The columns of an answer by their heads, in order: times, keys, measures, and the marks that ``rows`` have.

    ``with_date`` puts the local date first. In UTC, a day of Berlin begins on the day before, which misleads people.
    """
    known = queries.columns(query.aggregate)
    if query.is_grouped:
        grouped = {"start"} if query.span else set()
        left_out = {"start", "end", *(f"key.{field.path}" for field in query.aggregate.key)}
        left_out -= grouped | {f"key.{name}" for name in query.fields}
        known = {name: column for name, column in known.items() if column not in left_out}
    columns: dict[str, str] = {}

    def add(column: str) -> None:
        head = column
        while head in known:  # a field keeps its name
            head = f"window.{head}"
        columns[head] = column

    if with_date and "start" in known.values():
        add(LOCAL_DATE)
    for head, column in sorted(known.items(), key=lambda item: not is_text(item[1])):
        columns[head] = column
        kind, _, field = column.partition(".")
        for role in _DETAILS.get(kind, ()) if with_details else ():
            add(f"{role}.{field}")
    if with_details and query.zone_name != "UTC" and "start" in known.values():
        add(_LOCAL_START)
    if query.with_open:
        add(OPEN)
        add(AS_OF)
    for mark in _MARKS:
        if any(mark in row for row in rows):
            add(mark)
    return columns


def is_text(column: str, aggregate: Aggregate | None = None) -> bool:
    """Whether a column holds no amounts. For a latest value, ``aggregate`` tells that."""
    kind, _, name = column.partition(".")
    if kind in KINDS and KINDS[kind].time_role and aggregate is not None:
        return any(field.name == name and field.type in ("string", "bool", "any") for field in aggregate.measured)
    return kind in ("start", "end", "key", LOCAL_DATE, _LOCAL_START, OPEN, AS_OF, *_MARKS)


def table_of(query: Query, rows: Rows) -> tuple[list[str], list[str], list[list[Cell]]]:
    """The heads of texts, the heads of numbers, and the cells of a table for people, with local times."""
    columns = columns_of(query, rows, with_details=False)
    texts = {head: column for head, column in columns.items() if is_text(column, query.aggregate)}
    numbers = {head: column for head, column in columns.items() if head not in texts}
    shown = {head: f"local_{column}" if column in _TIMES else column for head, column in texts.items()}
    return [*texts], [*numbers], list(cells_of(rows, shown | numbers, query.zone_name, no_marks="-"))


def cells_of(
    rows: Rows, columns: Mapping[str, str], zone: str = "UTC", *, no_marks: Cell = None
) -> Iterator[list[Cell]]:
    """The cells of each row. A column that a row lacks is None."""
    readers = [_reader(column, zone, no_marks) for column in columns.values()]
    for row in rows:
        yield [read(row) for read in readers]


def _reader(column: str, zone: str, no_marks: Cell) -> Callable[[Row], Cell]:
    member, _, field = column.partition(".")
    kind, _, term = member.partition("_")
    if kind in KINDS and member in KINDS[kind].ratio:
        return lambda row: (row.get(f"{kind}_of", {}).get(field) or {}).get(term)
    if member in (LOWER_BOUND, UNSETTLED, PARTIAL_MEASURES):
        return lambda row: " ".join(marked(row, member)) or no_marks
    if member == f"local_{AS_OF}":  # in whole seconds
        return lambda row: local_time(f"{row[AS_OF][:19]}Z", zone) if row.get(AS_OF) else no_marks
    if member == LOCAL_DATE:
        return lambda row: local_time(row["start"], zone)[:10]
    if member.startswith("local_"):
        return lambda row: local_time(row[member.removeprefix("local_")], zone)
    if member == AS_OF:
        return lambda row: row.get(AS_OF, no_marks)
    if field:
        return lambda row: row.get(member, {}).get(field)
    return lambda row: row.get(member, False)


def marked(row: Row, mark: str) -> list[str]:
    """The measures that have a mark in a row, as ``KIND.FIELD``."""
    return [f"{kind}.{name}" for kind, names in row.get(mark, {}).items() for name in names]
