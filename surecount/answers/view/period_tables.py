"""Fill the view's tables in a new SQLite file with the rows of a statement.

The rows are final and in order, and the file has one reader. So they are converted by columns and appended, without the
merging, the indexes and the journal that the view's own store needs, and without the columns for other programs.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing
from functools import lru_cache
from itertools import batched
from operator import itemgetter
from types import NoneType
from typing import Any, NamedTuple, cast

from sqlalchemy import Connection, Table

from surecount._util.garbage import rare_garbage_collection
from surecount.answers.view import layout
from surecount.answers.view.bulk import append_in_sqlite, quoted
from surecount.answers.view.database import Database
from surecount.answers.view.entries import shape_of
from surecount.answers.view.key_types import KeyValue
from surecount.answers.view.records import Shape, Total, Wanted, is_cut, stored_key
from surecount.answers.view.row_batches import are_decimal_texts
from surecount.answers.view.tables import COUNT, END, LATE, START, Exact, Namespace, Tables, exact_column, lite_number
from surecount.errors import SurecountError
from surecount.history.outputs.measures import PARTIAL_MEASURES, Part, parts_of
from surecount.history.outputs.parsing import UNREADABLE, parse
from surecount.history.outputs.totals import read_parts, read_sums
from surecount.history.outputs.values import moment
from surecount.history.periods import rows as statement_rows
from surecount.model.spec import Aggregate, Field

Row = Mapping[str, Any]
Column = Sequence[Any]

_ROWS_AT_ONCE = 4_000
_SETTINGS = ("journal_mode = OFF", "synchronous = OFF", "cache_size = -2048")
_PLAIN = {"string": '"([^"]*+)"', "int": "(-?+[0-9]{1,18}+)", "decimal": '"([-.0-9]++)"'}
"""For each type, the values that SQLite stores as a statement writes them."""


class _Columns(NamedTuple):
    """Some rows. ``parts`` are by row, and empty if the aggregate has only sums. The others are as SQLite has them."""

    key: list[Column]
    starts: Column
    ends: Column
    counts: Column
    lates: Column
    partials: Column
    sums: dict[str, Column]
    parts: Sequence[Mapping[Part, Any]]


@rare_garbage_collection()
def fill(
    database: Database, pipeline: str, aggregate: Aggregate, lines: Iterator[bytes], *, totals: bool, indexes: bool
) -> None:
    """Create and fill the tables of an aggregate. Raises SurecountError.

    Without ``totals``, the table over all keys only tells which windows there are. One question is faster without
    ``indexes``.
    """
    with closing(database), database.connect() as connection:
        driver: Any = connection.connection.driver_connection
        with database.errors():
            for setting in _SETTINGS:
                driver.execute(f"PRAGMA {setting}")
        with database.begin(connection):
            tables = _Filling(connection, pipeline, aggregate)
            dropped = tables.drop_indexes()
        for some in batched(lines, _ROWS_AT_ONCE, strict=False):
            rows = None
            if totals or (columns := _read_plain(aggregate, some)) is None:
                rows, columns = _read(aggregate, some, lines)
            with database.begin(connection):
                tables.add(columns)
                tables.add_to_windows(columns, rows if totals else None)
        with database.begin(connection):
            tables.end_windows(before=None)
        for statement in dropped if indexes else ():
            with database.begin(connection):
                driver.execute(statement)


def key_of(key: Mapping[str, Any]) -> dict[str, KeyValue]:
    """A key as databases hold it."""
    return {name: _stored(value, len(key)) for name, value in key.items()}


def _stored(value: KeyValue, fields: int) -> KeyValue:
    """A long text is cut already if it came from a database."""
    if type(value) is str and not value.isascii() and is_cut(value):
        return value
    return stored_key(value, fields)


def _read_plain(aggregate: Aggregate, some: Sequence[bytes]) -> _Columns | None:
    """Cut lines into columns, which is faster than parsing them. None unless all are of the usual form."""
    pattern, text = _plain_line(aggregate), b"".join(some)
    if pattern is None or b"\\" in text:
        return None
    try:
        pieces = pattern.split(text.decode())
        between, *groups = (pieces[at :: pattern.groups + 1] for at in range(pattern.groups + 1))
        if any(between):
            return None
        fields = len(aggregate.key)
        starts, ends, counts, lates, *sums = groups[fields:]
        key = [_key_column(_typed(*one), fields) for one in zip(aggregate.key, groups, strict=False)]
        amounts = {field.name: _typed(field, texts) for field, texts in zip(aggregate.sums, sums, strict=True)}
        times = _moments(starts), _moments(ends)
    except UNREADABLE:
        return None
    return _Columns(key, *times, [*map(int, counts)], [*map(int, lates)], [0] * len(counts), amounts, [])


@lru_cache(maxsize=8)
def _plain_line(aggregate: Aggregate) -> re.Pattern[str] | None:
    """A row without marks and nulls, with a group for each value. None if the aggregate has no such rows."""
    if aggregate.others or any(field.type not in _PLAIN for field in (*aggregate.key, *aggregate.sums)):
        return None

    def name(text: str) -> str:
        return re.escape(statement_rows.dumps(text).decode())

    def members(fields: Sequence[Field]) -> str:
        return r"\{" + ",".join(f"{name(field.name)}:{_PLAIN[field.type]}" for field in fields) + r"\}"

    text, integer = _PLAIN["string"], _PLAIN["int"]
    return re.compile(
        rf'\{{"aggregate":{name(aggregate.name)},"key":{members(aggregate.key)},"start":{text},"end":{text},'
        rf'"count":{integer},"late":{integer},"sum":{members(aggregate.sums)}\}}\n'
    )


def _typed(field: Field, texts: Column) -> Column:
    return [*map(int, texts)] if field.type == "int" else texts


def _read(aggregate: Aggregate, some: Sequence[bytes], rest: Iterator[bytes]) -> tuple[list[Row], _Columns]:
    """Parse some lines. Raises SurecountError."""
    try:
        if statement_rows.has_float_sum(aggregate):
            rows = [*map(statement_rows.read, some)]
        else:
            rows = cast("list[Row]", parse(b"[%s]" % b",".join(some)))
        return rows, _columns(aggregate, rows)
    except UNREADABLE:
        for _ in rest:  # if the statement is damaged, its reader says so at the end
            pass
        for line in some if len(some) > 1 else ():
            _read(aggregate, [line], rest)
        raise SurecountError(f"the statement has a line that is no row: {some[0][:200]!r}") from None


def _columns(aggregate: Aggregate, rows: Sequence[Row]) -> _Columns:
    keys, starts, ends, counts, lates, sums = (
        [*map(itemgetter(member), rows)] for member in ("key", "start", "end", "count", "late", "sum")
    )
    if {*map(type, counts), *map(type, lates)} != {int}:
        raise TypeError("a count is not an integer")
    key = [_key_column([*map(itemgetter(field.name), keys)], len(aggregate.key)) for field in aggregate.key]
    # Python's driver binds an integer much faster than a boolean.
    partials = [1 if row.get("partial") and not row.get(PARTIAL_MEASURES) else 0 for row in rows]
    amounts = {field.name: _sum_column(field, sums, rows) for field in aggregate.sums}
    parts = [*map(read_parts, rows)] if aggregate.others else []
    return _Columns(key, _moments(starts), _moments(ends), counts, lates, partials, amounts, parts)


def _moments(times: Column) -> Column:
    """Most batches are of one window."""
    if times.count(times[0]) == len(times):
        return [moment(times[0])] * len(times)
    return [*map(moment, times)]


def _key_column(values: Column, fields: int) -> Column:
    if {*map(type, values)} == {str}:
        joined, longest = "".join(values), max(values, key=len)
        if joined.isascii() and "\0" not in joined and stored_key(longest, fields) == longest:
            return values
    return [_stored(value, fields) for value in values]


def _sum_column(field: Field, sums: Sequence[Mapping[str, Any]], rows: Sequence[Row]) -> Column:
    """Statements write most sums as SQLite has them."""
    written: Column = [of_row.get(field.name) for of_row in sums]
    if field.type == "int" and {*map(type, written)} == {int}:
        if type(lite_number(max(written))) is type(lite_number(min(written))) is int:
            return written
    elif field.type == "decimal" and are_decimal_texts(written, field.scale):
        return written
    return [lite_number(read_sums(row).get(field.name)) for row in rows]


class _Filling:
    """The tables of an aggregate. Each method needs a transaction."""

    def __init__(self, connection: Connection, pipeline: str, aggregate: Aggregate) -> None:
        self._connection = connection
        self._driver: Any = connection.connection.driver_connection
        self._tables = Tables(Namespace.of(pipeline, in_postgres=False))
        self._shape = shape_of(aggregate)
        self._wanted: dict[Wanted, None] = dict.fromkeys([*(one.name for one in aggregate.sums), *parts_of(aggregate)])
        self._windows: dict[tuple[str, str], Total] = {}
        """The totals over all keys of the windows that may get more rows."""
        layout.prepare(connection, self._tables, pipeline)
        # A table whose keys may be null has no primary key, which could not be dropped.
        of_nulls = Shape(aggregate.name, tuple((field.name, NoneType) for field in aggregate.key))
        self._grow(self._shape, of_nulls)

    def drop_indexes(self) -> list[str]:
        """Drop the indexes of the windows by key. Returns the statements that create them."""
        listing = "SELECT name, sql FROM sqlite_master WHERE type = 'index' AND tbl_name = ? AND sql IS NOT NULL"
        indexes = dict(self._driver.execute(listing, [self._tables.windows(self._entry).name]))
        for name in indexes:
            self._driver.execute(f"DROP INDEX {quoted(name)}")
        return [*indexes.values()]

    def add(self, columns: _Columns) -> None:
        """Add rows to the windows by key."""
        if marks := set().union(*columns.parts) - self._wanted.keys():
            self._wanted |= dict.fromkeys(sorted(marks))
            self._grow(self._shape)
        self._insert(self._tables.windows(self._entry), columns)

    def add_to_windows(self, columns: _Columns, rows: Sequence[Row] | None) -> None:
        """Add the same rows to the windows over all keys. Without ``rows``, each window only gets a count of 1."""
        windows = zip(columns.starts, columns.ends, strict=True)
        if rows is None:
            self._windows |= {window: Total(1, 0, {}) for window in {*windows}}
        else:
            for window, row in zip(windows, rows, strict=True):
                total = Total.of(row)
                total.late = row["late"]
                if (known := self._windows.setdefault(window, total)) is not total:
                    known.add(total)
        self.end_windows(before=columns.starts[-1])

    def end_windows(self, before: str | None) -> None:
        """Write the windows over all keys that start before a time, or all."""
        ended = [window for window in self._windows if before is None or window[0] < before]
        totals = [self._windows.pop(window) for window in ended]
        columns = _Columns(
            key=[],
            starts=[start for start, _ in ended],
            ends=[end for _, end in ended],
            counts=[total.count for total in totals],
            lates=[total.late for total in totals],
            partials=[total.is_partial for total in totals],
            sums={name: [lite_number(total.sums.get(name)) for total in totals] for name in self._entry.sums},
            parts=[total.parts for total in totals],
        )
        if ended:
            self._insert(self._tables.all_keys(self._entry), columns)

    def _grow(self, *shapes: Shape) -> None:
        [self._entry] = layout.grow(self._connection, self._tables, dict.fromkeys(shapes, self._wanted)).values()

    def _insert(self, table: Table, columns: _Columns) -> None:
        entry = self._entry
        by_name = dict(zip(entry.key, columns.key, strict=False))
        by_name |= {START: columns.starts, END: columns.ends, COUNT: columns.counts, LATE: columns.lates}
        by_name[entry.partial] = columns.partials
        by_name |= {entry.sums[field]: sums for field, sums in columns.sums.items()}
        for part, name in entry.parts.items():
            if name in table.c:
                values = [of_row.get(part) for of_row in columns.parts]
                by_name[name] = [*map(lite_number, values)] if isinstance(table.c[name].type, Exact) else values
        names = ", ".join(quoted(exact_column(table, name)) for name in by_name)
        append_in_sqlite(self._driver, f"{quoted(table.name)} ({names})", [*by_name.values()])
