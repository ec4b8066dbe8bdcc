"""Read the rows that an aggregate publishes, from one snapshot of its tables."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, NamedTuple

from sqlalchemy import ColumnElement, Connection, Select, Table, exists, select

from surecount.answers.view.changes import changed_rows, read_mark
from surecount.answers.view.entries import COUNT, END, LATE, START, shape_of
from surecount.answers.view.incomplete import read_incomplete_before
from surecount.answers.view.layout import read_entries
from surecount.answers.view.publishing.columns import Layout, Row
from surecount.answers.view.store import FencedError
from surecount.answers.view.tables import Tables
from surecount.model.config import Pipeline

_ROWS_AT_ONCE = 5_000
_EVER = "1970-01-01T00:00:00.000Z"


class Change(NamedTuple):
    """The present row of a key and window. Only that of an open window has a time ``as_of``."""

    row: Row
    as_of: str | None

    @property
    def start(self) -> str:
        """The start of its window."""
        return str(self.row[START])

    @property
    def counts(self) -> bool:
        """Whether ``query --open`` shows it."""
        return bool(self.row[COUNT] != 0 if self.as_of is None else self.row[COUNT] > 0)


class TableRows:
    """The tables of an aggregate during a transaction. Raises FencedError if they are not those with ``tables_id``.

    - ``mark``: all changes before it are here.
    - ``incomplete_before``: windows that start before it may lack outputs. Empty if none does.
    - ``kept_since``: windows that ended by then are deleted.
    - ``identity``: changes if a row may be published in another way without a new ``updated_at``.
    """

    def __init__(self, pipeline: Pipeline, name: str, connection: Connection, tables: Tables, tables_id: str) -> None:
        self._connection, self._tables = connection, tables
        about = connection.execute(select(*tables.about.c["id", "kept_since"])).one()
        if about.id != tables_id:
            raise FencedError("the view's tables were replaced")
        aggregate = pipeline.spec().by_name[name]
        self._entry = read_entries(connection, tables)[shape_of(aggregate)]
        self._has_open = any(stated.running for stated in pipeline.aggregate if stated.name == name)
        self.layout = Layout(self._entry)
        self.mark = read_mark(connection, tables)
        self.incomplete_before = read_incomplete_before(connection, tables, aggregate.window) or ""
        self.kept_since = max(about.kept_since or "", self._entry.kept_since)
        self.identity = (tables_id, self._entry.name, self._has_open, self.incomplete_before, self.layout.names)

    def changed_since(self, mark: str) -> Iterator[Change]:
        """The present row of each key and window that has changed since a mark. An empty mark gives all."""
        entry, closed = self._entry, self._tables.windows(self._entry)
        if not self._has_open:
            yield from (Change(row, None) for row in self._read(closed, mark))
            return
        assert entry.running is not None
        running = self._tables.running(entry)
        # As in queries, a running total stands for its key until the result has come. A correction may precede that.
        has_result = closed.c[COUNT] > closed.c[LATE]
        same = self._same_key_and_window(closed, running)
        for row in self._read(closed, mark, has_result | ~exists().where(*same).correlate(closed)):
            yield Change(row, None)
        for row in self._read(running, mark, ~exists().where(has_result, *same).correlate(running)):
            yield Change(row, row[entry.running.as_of])

    def _same_key_and_window(self, closed: Table, running: Table) -> list[ColumnElement[bool]]:
        same = [closed.c[name] == running.c[name] for name in (START, END)]
        for name in self._entry.key:
            left, right = closed.c[name], running.c[name]
            same.append(left.is_not_distinct_from(right) if self._entry.identity else left == right)
        return same

    def _read(self, table: Table, mark: str, *conditions: ColumnElement[bool]) -> Iterator[Row]:
        statement: Select[Any] = changed_rows(table, mark or _EVER).where(*conditions)
        if self.kept_since:  # such rows may be there for a moment longer
            statement = statement.where(table.c[END] > self.kept_since)
        with self._connection.execute(statement, execution_options={"yield_per": _ROWS_AT_ONCE}) as rows:
            yield from rows.mappings()  # type: ignore[misc]
