"""Read the rows that an aggregate publishes, from one snapshot of its tables."""

from __future__ import annotations

import hashlib
from collections.abc import Iterator
from typing import Any, NamedTuple

from sqlalchemy import ColumnElement, Connection, Select, Table, exists, select

from surecount.answers.view.changes import changed_rows, read_mark
from surecount.answers.view.entries import COUNT, END, LATE, START
from surecount.answers.view.positions import read_missing, read_positions
from surecount.answers.view.publishing.choice import Choice, choose, row_tables
from surecount.answers.view.publishing.columns import Layout, Members, Row
from surecount.answers.view.publishing.origin import Origin
from surecount.answers.view.records import Shape, Total
from surecount.answers.view.store import FencedError
from surecount.answers.view.stored_totals import StoredTotals
from surecount.answers.view.tables import Tables
from surecount.history.outputs.measures import ROLES
from surecount.history.outputs.values import ordered_text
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
    """The tables of an aggregate during a transaction.

    - ``mark``: all changes before it are here.
    - ``incomplete_before``, ``kept_since``, ``is_disputed``: as in its choice.
    - ``closed_until``: the latest end of a closed window of any aggregate.
    - ``origin``: that of each row.
    - ``lacks_corrections``: Kafka had deleted some before the view read them.
    - ``identity``: changes if a row may be published in another way without a new ``updated_at``.
    """

    def __init__(
        self, pipeline: Pipeline, choice: Choice, connection: Connection, tables: Tables, tables_id: str
    ) -> None:
        self._connection, self._tables = connection, tables
        self.entry, self.incomplete_before, self.kept_since, self.is_disputed = choice
        name, topic = self.entry.shape.aggregate, pipeline.topics.corrections
        self._stored = StoredTotals(connection, tables, self.entry)
        self.layout = Layout(self.entry, pipeline.spec().aggregates)
        self.kept_ms = pipeline.spec().sets_kept_ms(name)
        self.mark = read_mark(connection, tables)
        positions = read_positions(connection, tables)
        self.closed_until = max([self.kept_since, *(position.closed_until or "" for position in positions.values())])
        read = [positions[at] for at in sorted(positions) if at[0] == topic]
        outputs = digest(topic, read[0].topic_id if read else None)[:8]
        self.origin = Origin(name, outputs, tuple(position.next_offset for position in read))
        self.lacks_corrections = any(gap.topic == topic and gap.ended_by for gap in read_missing(connection, tables))
        self.identity = (tables_id, self.entry.name, self.incomplete_before, self.layout.names, self.layout.zone)

    @classmethod
    def of(
        cls, pipeline: Pipeline, name: str, connection: Connection, tables: Tables, tables_id: str
    ) -> TableRows | None:
        """None if a removed aggregate has no tables. Raises FencedError if the tables do not have ``tables_id``."""
        if connection.scalar(select(tables.about.c.id)) != tables_id:
            raise FencedError("the view's tables were replaced")
        choice = choose(pipeline, name, connection, tables)
        return None if choice is None else cls(pipeline, choice, connection, tables, tables_id)

    def is_own(self, origin: Origin) -> bool:
        """Whether a row was made of the same outputs as these tables."""
        return (origin.aggregate, origin.outputs) == (self.origin.aggregate, self.origin.outputs)

    def takes(self, shape: Shape) -> bool:
        """Whether outputs of a shape belong to these tables."""
        return self.entry.shape.joined(shape) is not None

    def is_gone(self, start: str, end: str, whole_until: str) -> bool:
        """Whether the topic has better rows of a window than the tables."""
        return end <= self.kept_since or start <= whole_until

    def span(self) -> tuple[str, ...]:
        """From when to when there are windows that the job has counted whole. Empty if there is none."""
        bounds: list[str] = []
        for table in row_tables(self._tables, self.entry):
            whole = select(table.c[START], table.c[END]).where(~table.c[self.entry.partial]).limit(1)
            for order in (table.c[START].asc(), table.c[START].desc()):
                bounds += self._connection.execute(whole.order_by(order)).first() or ()
        return (min(bounds), max(bounds)) if bounds else ()

    def total_of(self, members: Members) -> Total:
        """Read the numbers of a published row."""
        cells: dict[str, Any] = {name: members.get(name) for name in self._stored.numbers}
        for (role, _), name in self.entry.measure_columns.items():
            if isinstance(cell := cells[name], float):
                cells[name] = repr(cell)
            elif cell is not None and ROLES[role].holds == "text":
                cells[name] = ordered_text(cell)
        return self._stored.total(*cells.values())

    def cells_of(self, total: Total) -> dict[str, Any]:
        """The numbers of a total, by column."""
        return dict(zip(self._stored.numbers, self._stored.cells(total, self.entry.parts), strict=True))

    def changed_since(self, mark: str, starts_from: str = _EVER) -> Iterator[Change]:
        """The present row of each key and window that has changed since a mark. An empty mark gives all."""
        entry, closed = self.entry, self._tables.windows(self.entry)
        if entry.running is None:
            yield from (Change(row, None) for row in self._read(closed, mark, starts_from))
            return
        running = self._tables.running(entry)
        # As in queries, a running total stands for its key until the result has come. A correction may precede that.
        has_result = closed.c[COUNT] > closed.c[LATE]
        same = self._same_key_and_window(closed, running)
        for row in self._read(closed, mark, starts_from, has_result | ~exists().where(*same).correlate(closed)):
            yield Change(row, None)
        for row in self._read(running, mark, starts_from, ~exists().where(has_result, *same).correlate(running)):
            yield Change(row, row[entry.running.as_of])

    def _same_key_and_window(self, closed: Table, running: Table) -> list[ColumnElement[bool]]:
        same = [closed.c[name] == running.c[name] for name in (START, END)]
        for name in self.entry.key:
            left, right = closed.c[name], running.c[name]
            same.append(left.is_not_distinct_from(right) if self.entry.identity else left == right)
        return same

    def _read(self, table: Table, mark: str, starts_from: str, *conditions: ColumnElement[bool]) -> Iterator[Row]:
        statement: Select[Any] = changed_rows(table, mark or _EVER).where(*conditions)
        if self.kept_since:  # such rows may be there for a moment longer
            statement = statement.where(table.c[END] > self.kept_since)
        if not mark:  # with a mark, the database would choose the index of starts, and read the unchanged rows
            statement = statement.where(table.c[START] >= starts_from)
        with self._connection.execute(statement, execution_options={"yield_per": _ROWS_AT_ONCE}) as rows:
            yield from (row for row in rows.mappings() if row[START] >= starts_from)  # type: ignore[misc]


def digest(*parts: object) -> str:
    """Identify some values."""
    return hashlib.sha256(repr(parts).encode()).hexdigest()[:32]
