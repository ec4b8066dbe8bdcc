"""The SQL of questions, and its rows as JSON. Pure.

Columns of an answer are called as in :func:`surecount.answers.view.queries.columns`.
"""

from __future__ import annotations

import base64
import json
import operator
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import takewhile
from typing import Any

from sqlalchemy import (
    BigInteger,
    BindParameter,
    Boolean,
    ColumnElement,
    Integer,
    Select,
    Table,
    case,
    cast,
    false,
    func,
    literal,
    literal_column,
    select,
    tuple_,
    type_coerce,
)
from sqlalchemy.types import NullType, TypeEngine

from surecount.answers.view.entries import ADJUSTMENT, AS_OF, OPEN, REASON
from surecount.answers.view.expressions import UTC_SPANS, Sortable, Span, Total, average, is_any, reaches, span_start
from surecount.answers.view.measure_columns import Columns, marks_in, members, selected
from surecount.answers.view.queries import BadQueryError, Query, not_mergeable
from surecount.answers.view.records import UnreadableError, amount, int64, moment, shown_key
from surecount.answers.view.spans import Run, leaves_span
from surecount.answers.view.tables import COUNT, END, LATE, LATE_BY, START, Entry, Exact, Moment
from surecount.engine.fields.reasons import RejectedError
from surecount.history.outputs.measures import KINDS, PARTIAL_MEASURES
from surecount.history.outputs.values import number, shown_text

__all__ = ["Selection", "around", "corrections_of", "needs_runs", "number", "rows_of", "span_of_position", "starts_of"]

_LAST_END = "last_end"
_MOST_MERGED = "most_merged"


@dataclass(frozen=True)
class Selection:
    """The SQL of a question, the types of its columns in order, and the columns by which its rows are sorted.

    The statement gives values as the driver has them. They are read by their types later, a column at a time.
    """

    statement: Select[Any]
    types: Mapping[str, TypeEngine[Any]]
    order: tuple[str, ...]

    @classmethod
    def of(cls, statement: Select[Any], columns: Columns, order: tuple[str, ...]) -> Selection:
        """Take a statement that selects these columns."""
        unread = [type_coerce(column, NullType()) for column in statement.selected_columns]
        types = {name: column.type for name, column in columns.items()}
        of_driver: Any = statement.with_only_columns(*unread)
        return cls(of_driver, types, order)

    @cached_property
    def columns(self) -> tuple[str, ...]:
        """The names of the columns."""
        return tuple(self.types)

    @cached_property
    def _marks(self) -> list[str]:
        return marks_in(self.columns)

    @cached_property
    def _key(self) -> dict[str, str]:
        return {name.removeprefix("key."): name for name in self.columns if name.startswith("key.")}

    def check(self, query: Query, column: Callable[[str], Sequence[Any]]) -> None:
        """Raise BadQueryError if the windows of a row leave its span, or if its order is undefined."""
        if query.span and _LAST_END in self.types:
            for start, last_end in dict.fromkeys(zip(column("start"), column(_LAST_END), strict=True)):
                if leaves_span(query.span, start, last_end, query.zone_name, query.zone_rules):
                    raise BadQueryError(
                        f"group by {query.span}: a window that starts in the {query.span} from {start} ends after "
                        f"it, at {last_end}",
                        "the aggregate had another window then; group by window, or ask for another time",
                    )
        if _MOST_MERGED in self.types and max(column(_MOST_MERGED)) > 1:
            raise not_mergeable(query, "windows")

    def to_dict(self, query: Query, row: Sequence[Any]) -> dict[str, Any]:
        """Convert a row to JSON."""
        values = dict(zip(self.columns, row, strict=True))
        measures = members(query.aggregate, values, self._marks)
        if values.get("partial"):  # all of it
            measures.pop(PARTIAL_MEASURES, None)
        if values.get(ADJUSTMENT):
            measures |= _average_changes(query, values) | {
                ADJUSTMENT: {"id": values[ADJUSTMENT], REASON: shown_text(values[REASON])}
            }
        key = {field: shown_key(values[name]) for field, name in self._key.items()}
        return {
            **({"key": key} if key else {}),
            **{name: values[name] for name in ("start", "end") if name in values},
            **{name: int(values[name]) for name in (COUNT, LATE, LATE_BY) if name in values},
            **({"partial": True} if values.get("partial") or PARTIAL_MEASURES in measures else {}),
            **measures,
            **({OPEN: True, AS_OF: values[AS_OF]} if values.get(AS_OF) else {}),
        }

    def position(self, row: Sequence[Any]) -> str:
        """Write the position of a row, for the question after the next page."""
        values = dict(zip(self.columns, row, strict=True))
        text = json.dumps([values[name] for name in self.order], default=str)  # a Decimal becomes a text
        return base64.urlsafe_b64encode(text.encode()).decode()


def _average_changes(query: Query, values: dict[str, Any]) -> dict[str, Any]:
    """An adjustment has the differences of an average's sum and count. Their quotient would mean nothing."""
    members: dict[str, Any] = {}
    for measure in (one for one in query.aggregate.others if KINDS[one.kind].ratio):
        field = measure.field
        total, count = (values[f"{role}.{field.name}"] for role in KINDS[measure.kind].ratio)
        change = None if count is None else {"sum": number(total, field), "count": int(count)}
        members.setdefault(measure.kind, {})[field.name] = None
        members.setdefault(f"{measure.kind}_of", {})[field.name] = change
    return members


def rows_of(
    query: Query,
    table: Table,
    entry: Entry,
    kept_since: str | None,
    runs: Sequence[Run] = (),
    *,
    is_one_span: bool = False,
    follows_keys: bool = False,
) -> Selection:
    """Select the rows of a question from the windows of an aggregate. ``runs`` has its spans, if :func:`needs_runs`.

    ``is_one_span`` says that the question ends with the span in which its page begins. ``follows_keys`` keeps SQLite
    from using the index of times.
    """
    groups, numbers = _parts(query, table, entry, runs)
    columns = groups | numbers
    if query.with_open and entry.running:
        as_of = table.c[entry.running.as_of]
        columns[AS_OF] = func.max(as_of) if query.is_grouped else as_of
    for name in query.compared:
        kind, _, field = name.partition(".")
        if kind in KINDS and (ratio := KINDS[kind].ratio):
            columns[name] = average(*(numbers[f"{role}.{field}"] for role in ratio))
    if query.is_grouped and query.compared_unmergeable:
        columns[_MOST_MERGED] = func.max(func.count()).over()
    order = tuple(dict.fromkeys([query.order, *groups] if query.order else groups))
    conditions = _conditions(query, table, entry, kept_since)
    cursor: list[BindParameter[Any]] = []
    nullable = _nullable(query, entry, order)
    if query.after is not None:
        cursor = _read_position(query.after, [columns[name].type for name in order], [*nullable])
        if order[0] == "start" and not (query.descending and query.span):
            # The comparison of all columns implies this one, but only this one can use an index.
            limit = literal(cursor[0].value, Moment())
            conditions.append(table.c[START] <= limit if query.descending else table.c[START] >= limit)
    if follows_keys:
        conditions = [func.likelihood(condition, literal_column("1.0")) for condition in conditions]
    if is_one_span:
        columns["start"] = func.min(groups["start"])
    if is_one_span or query.is_in_order_of_keys:
        by_keys = _by_keys(query, columns, conditions, cursor[is_one_span:], is_nullable=bool(nullable))
        return Selection.of(by_keys, columns, order)
    rows = _labelled(columns).where(*conditions)
    if query.is_grouped:
        rows = rows.group_by(*groups.values())
    found = rows.subquery()
    by_name = dict(zip(columns, found.c, strict=True))
    sorting = [part for at, name in enumerate(order) for part in _ranks(by_name[name], nullable.get(at))]
    statement = select(found).order_by(*(one.desc() if query.descending else one for one in sorting))
    for name, least in query.at_least:
        has_reached = reaches(by_name[name], least)
        # A row has to come for the question to be refused.
        statement = statement.where(has_reached | (by_name[_MOST_MERGED] > 1 if _MOST_MERGED in by_name else false()))
    if cursor:
        here, there = (
            tuple_(*sorting),
            tuple_(*(part for at, one in enumerate(cursor) for part in _ranks(one, nullable.get(at)))),
        )
        statement = statement.where(here < there if query.descending else here > there)
    return Selection.of(statement.limit(literal(query.limit + 1, BigInteger)), columns, order)


def _by_keys(
    query: Query,
    columns: Columns,
    conditions: Sequence[ColumnElement[bool]],
    cursor: Sequence[BindParameter[Any]],
    *,
    is_nullable: bool,
) -> Select[Any]:
    """Select groups in the order of their keys, so that a database can follow an index, and stop with the page."""
    keys = [columns[f"key.{name}"] for name in query.fields]
    sorting: list[ColumnElement[Any]] = [key.nulls_first() if is_nullable else key for key in keys]
    if cursor:
        known = [*takewhile(lambda one: one.value is not None, cursor)]
        conditions = [*conditions]
        if len(known) == len(keys):  # a comparison with NULL leaves out just the rows that were before
            conditions.append(tuple_(*keys) > tuple_(*known))
        else:
            here, there = (tuple_(*(part for one in side for part in _ranks(one, 0))) for side in (keys, cursor))
            conditions.append(here > there)
            conditions += [tuple_(*keys[: len(known)]) >= tuple_(*known)] if known else []
        if known:  # no null is left here, and PostgreSQL's indexes have nulls last
            sorting[0] = keys[0]
    rows = _labelled(columns).where(*conditions).group_by(*keys)
    for name, least in query.at_least:
        rows = rows.having(reaches(columns[name], least))
    return rows.order_by(*sorting).limit(literal(query.limit + 1, BigInteger))


def span_of_position(query: Query) -> str:
    """The start of the span in which the page before has ended. Raises BadQueryError."""
    assert query.after is not None
    [start] = _read_position(query.after, [Moment()], only_first=True)
    return str(start.value)


def needs_runs(query: Query) -> bool:
    """Whether the spans of a question must be computed first. Databases only compute some in UTC."""
    return query.span not in (None, "window") and not (query.zone_name == "UTC" and query.span in UTC_SPANS)


def starts_of(query: Query, table: Table) -> Select[Any]:
    """Select the first and the last start of a window between the bounds of a question."""
    start = table.c[START]
    starts = select(start).where(*_between(query, table)).limit(1)
    return select(*(starts.order_by(order).scalar_subquery() for order in (start, start.desc())))


def _parts(query: Query, table: Table, entry: Entry, runs: Sequence[Run]) -> tuple[Columns, Columns]:
    """The columns that identify a row, and its numbers."""
    start: ColumnElement[Any] = table.c[START]
    measures = selected(query.aggregate, table, is_grouped=query.is_grouped)
    if not query.is_grouped:
        numbers: Columns = {COUNT: table.c[COUNT], LATE: table.c[LATE], **measures, "partial": table.c[entry.partial]}
        return {"start": start, **_keys(table, entry), "end": table.c[END]}, numbers
    groups: Columns = {}
    if needs_runs(query):
        groups["start"] = span_start(runs, start)
    elif query.span:
        groups["start"] = start if query.span == "window" else Span(query.span, start)
    for name in query.fields:
        groups[f"key.{name}"] = _keys(table, entry)[f"key.{name}"]
    totals: Columns = {COUNT: Total(table.c[COUNT]), LATE: Total(table.c[LATE]), **measures}
    totals["partial"] = is_any(table.c[entry.partial])
    if query.span:
        totals[_LAST_END] = func.max(table.c[END])
    return groups, totals


def corrections_of(query: Query, table: Table, entry: Entry, kept_since: str | None) -> Selection:
    """Select the newest corrections of the windows that a question is about."""
    columns: Columns = {
        **_keys(table, entry), "start": table.c[START], "end": table.c[END], COUNT: table.c[COUNT],
        LATE_BY: table.c[LATE_BY], **selected(query.aggregate, table, is_grouped=False),
        "partition": table.c.partition, "offset": table.c.kafka_offset,
        **{name: table.c[column] for name, column in zip((ADJUSTMENT, REASON), entry.adjustment, strict=True)},
    }  # fmt: skip
    order = ("start", "partition", "offset")
    sorting = [columns[name] for name in order]
    found = _labelled(columns).where(*_conditions(query, table, entry, kept_since))
    if query.after is not None:
        found = found.where(tuple_(*sorting) < tuple_(*_read_position(query.after, [one.type for one in sorting])))
    return Selection.of(found.order_by(*(one.desc() for one in sorting)).limit(query.limit + 1), columns, order)


def around(bound: str, table: Table) -> Select[Any]:
    """Select the end of the last window that starts before a time, and the start of the next window."""
    start, end = table.c[START], table.c[END]
    before = select(end).where(start < bound).order_by(start.desc(), end.desc()).limit(1)
    after = select(start).where(start >= bound).order_by(start).limit(1)
    return select(before.scalar_subquery(), after.scalar_subquery())


def _labelled(columns: Columns) -> Select[Any]:
    """Select columns under short names. Those of fields may be longer than a database allows."""
    return select(*(column.label(f"c{number}") for number, column in enumerate(columns.values())))


def _keys(table: Table, entry: Entry) -> Columns:
    return {f"key.{field}": table.c[column] for (field, _), column in zip(entry.shape.key, entry.key, strict=True)}


def _conditions(query: Query, table: Table, entry: Entry, kept_since: str | None) -> list[ColumnElement[bool]]:
    where = [_keys(table, entry)[f"key.{name}"] == value for name, value in query.key.items()]
    if kept_since is not None:  # older windows may be half deleted
        where.append(table.c[END] > kept_since)
    return [*where, *_between(query, table)]


def _between(query: Query, table: Table) -> list[ColumnElement[bool]]:
    where = []
    if query.since is not None:
        where.append(table.c[START] >= query.since)
    if query.until is not None:
        where.append(table.c[START] < query.until)
    return where


def _nullable(query: Query, entry: Entry, order: Sequence[str]) -> dict[int, int]:
    """The places in an order of the columns that may be NULL. For each, 0 if NULL is least, and 1 if it is greatest.

    Rows without a value of a measure come last in both directions. A sum that is NULL counts as 0.
    """
    places = {at: 0 for at, name in enumerate(order) if entry.identity and name.startswith("key.")}
    if "." in (query.order or "") and not order[0].startswith(("sum.", "key.")):
        places[0] = 0 if query.descending else 1
    return places


def _ranks(column: ColumnElement[Any], null_rank: int | None) -> list[ColumnElement[Any]]:
    """What sorts a column. A comparison with NULL would drop rows from the next page."""
    value = Sortable(column) if isinstance(column.type, Exact) else column
    if null_rank is None:
        return [value]
    if value is column:
        blank = False if isinstance(column.type, Boolean) else 0 if isinstance(column.type, Integer) else ""
        value = func.coalesce(column, literal(blank, column.type))
    return [case((cast(column, column.type).is_(None), null_rank), else_=1 - null_rank), value]


def _read_position(
    text: str, kinds: Sequence[Any], nullable: Sequence[int] = (), *, only_first: bool = False
) -> list[BindParameter[Any]]:
    """Read the output of :meth:`Selection.position`. It may be forged, so types are checked."""
    try:
        found = json.loads(base64.urlsafe_b64decode(text.encode()))
        return [
            literal(None if value is None and at in nullable else _checked(value, kind), kind)
            for at, (value, kind) in enumerate(zip(found[:1] if only_first else found, kinds, strict=True))
        ]
    except (
        ValueError,
        TypeError,
        LookupError,
        ArithmeticError,
        RecursionError,
        RejectedError,
        UnreadableError,
    ) as error:
        raise BadQueryError("after: not a position in these rows", "copy `next` from the page before") from error


def _checked(value: Any, kind: Any) -> Any:
    if isinstance(kind, Exact):
        return amount(str(0 if value is None else value))
    if isinstance(kind, Moment):
        return moment(value)
    if isinstance(kind, Boolean):
        return bool(value)
    if isinstance(kind, Integer):
        return int64(operator.index(value))
    if not isinstance(value, str) or "\0" in value:
        raise ValueError(value)
    value.encode()
    return value
