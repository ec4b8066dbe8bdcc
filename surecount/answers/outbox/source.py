"""One snapshot of an aggregate in the view, and whether a reader can begin or continue with it."""

from __future__ import annotations

import uuid
from collections.abc import Iterator
from contextlib import closing, contextmanager
from typing import Any

from sqlalchemy import Connection, func, select

from surecount._util import clock
from surecount.answers.outbox.state import ReaderState
from surecount.answers.view import layout, migrations
from surecount.answers.view.database import Database, UnavailableError
from surecount.answers.view.entries import COUNT, END, LATE, START
from surecount.answers.view.positions import Position, read_positions, read_running_positions
from surecount.answers.view.publishing.rows import TableRows, digest
from surecount.answers.view.snapshots import read_as_of
from surecount.answers.view.spans import local_time
from surecount.answers.view.tables import Namespace, Tables
from surecount.cluster.kafka.partition import TopicPartition
from surecount.engine.windowing import window_bounds
from surecount.errors import SurecountError
from surecount.history.journal.log import Journal
from surecount.history.outputs.values import format_ms, ms_of
from surecount.history.periods.shapes import shape_of
from surecount.model.config import Pipeline, Store
from surecount.model.spec import Aggregate

START_VIEW = "run `surecount serve PIPELINE` or `surecount view PIPELINE --once`, and try again"
_LONGEST_S = 6 * 3_600


class ViewSource:
    """The totals of an ``aggregate`` during one transaction. It raises UnavailableError if they are not filled yet.

    - ``identity``: changes when the tables are replaced.
    - ``whole_from``: the view lacks outputs of the windows that start earlier, or has deleted these windows.
    - ``closed_until``: the windows that end by then are closed.
    """

    def __init__(self, pipeline: Pipeline, aggregate: Aggregate, database: Database, connection: Connection) -> None:
        self.aggregate, self.connection, self._database = aggregate, connection, database
        self.tables = tables = Tables(Namespace.of(pipeline.name, in_postgres=database.is_postgres))
        if not (layout.exist(connection, tables) and migrations.is_current(connection, tables)):
            raise UnavailableError(f"{database}: no view of this release has filled it yet")
        tables_id = str(connection.scalar(select(tables.about.c.id)))
        rows = TableRows.of(pipeline, aggregate.name, connection, tables, tables_id)
        if rows is None or rows.is_disputed:
            raise UnavailableError(f"{database} does not have {aggregate.name} with the key of the pipeline file")
        self.rows = rows
        has_running = any(one.running for one in pipeline.aggregate if one.name == aggregate.name)
        self.as_of = read_as_of("", connection, tables, with_running=has_running and rows.entry.running is not None)
        if self.as_of.complete_until is None:
            raise UnavailableError(f"{database} is being filled", exit_code=1)
        self.complete_ms = ms_of(self.as_of.complete_until)
        self.positions = read_positions(connection, tables)
        if rows.entry.running is not None:
            self.positions |= read_running_positions(connection, tables)
        self.identity = digest(database.identity(), tables_id, rows.entry.name, rows.incomplete_before)
        self.whole_from = max(rows.incomplete_before, rows.kept_since and self._window_at(ms_of(rows.kept_since)))
        self.closed_until = self._last_partial_end(self.as_of.complete_until) or rows.closed_until

    def _last_partial_end(self, by: str) -> str | None:
        """The end of the newest window after ``rows.closed_until`` that has a result, and has ended ``by`` a time.

        The view takes no partial result as a sign of a closed window, since a deploy may write one early. But after
        a change of rules, all results of a month are partial, and its credits must not wait for the next month's end.
        """
        windows = self.tables.windows(self.rows.entry).c
        first = self._window_at(ms_of(self.rows.closed_until) if self.rows.closed_until else 0)
        ended = select(windows[END]).where(windows[START] >= first, windows[END] <= by, windows[COUNT] > windows[LATE])
        end: str | None = self.connection.scalar(ended.order_by(windows[START].desc()).limit(1))
        return end

    @property
    def offsets(self) -> dict[str, int]:
        """How far it has read, as a reader's state has that."""
        return {position_name(at, position): position.next_offset for at, position in self.positions.items()}

    def shown(self, time: str) -> str:
        """Write a time in the aggregate's zone."""
        return local_time(time, self.aggregate.window.zone_name)

    def new_reader(self, reader: str, since_ms: int | None, journal: Journal) -> ReaderState:
        """The state of a reader that was told nothing. It must not bill history, unless it asks for that."""
        name, generation = self.aggregate.name, self.as_of.generation
        ends = [close.end for close in journal.periods.values() if name in close.aggregates]
        if since_ms is not None:
            since = format_ms(since_ms)
        elif ends:
            since = format_ms(window_bounds.end(self.aggregate.window, max(ends) - 1))
        else:
            since = self._window_at(self._first_open_ms())
        shape = _shape(self.aggregate)
        return ReaderState(name, reader, uuid.uuid4().hex, since, shape, generation=generation, settled=generation)

    def _first_open_ms(self) -> int:
        if self.closed_until:
            return ms_of(self.closed_until)
        if self.rows.entry.running is not None:
            oldest = self.connection.scalar(select(func.min(self.tables.running(self.rows.entry).c[START])))
            if oldest:
                return ms_of(oldest)
        # Nothing is counted yet. What comes for earlier times is history that somebody loads.
        return clock.now_ms()

    def check(self, state: ReaderState) -> None:
        """Raise SurecountError if the differences between these totals and a reader's would be no real changes."""
        name = f"the reader {state.reader} of {state.aggregate}"
        if state.shape != _shape(self.aggregate) or self._window_at(ms_of(state.since)) != state.since:
            raise SurecountError(
                f"{state.aggregate} has another key or other windows than those that {state.reader} was told of",
                "begin a reader with another name, and give it --from; docs/guides/outbox.md#replace-a-reader says how",
                exit_code=1,
            )
        offsets = self.offsets
        is_behind = any(offsets.get(at, offset) < offset for at, offset in state.positions.items())
        if is_behind or self.as_of.generation < state.generation:
            raise UnavailableError(
                f"{self._database} is behind what {name} was told",
                f"{START_VIEW}; if the job's outputs are lost, `surecount doctor PIPELINE` says what to do",
                exit_code=1,
            )
        if self.whole_from > (untold := max(state.since, state.closed_until)):
            raise UnavailableError(
                f"{self._database} lacks the windows from {self.shown(untold)} to {self.shown(self.whole_from)}, "
                f"whose results {name} has not got",
                "restore the database, or fill it again with a longer `keep` by `surecount view PIPELINE --rebuild`; "
                f"or begin a new reader with --from {self.shown(self.whole_from)}, and bill the time before by `close`",
                exit_code=1,
            )

    def _window_at(self, ms: int) -> str:
        return format_ms(window_bounds.start(self.aggregate.window, ms))


@contextmanager
def opened(pipeline: Pipeline, aggregate: Aggregate, store: Store) -> Iterator[ViewSource]:
    """Read a database in one transaction, while the block runs."""
    database = Database(pipeline.name, store, read_only=True, timeout_s=_LONGEST_S)
    with closing(database), database.snapshot() as connection:
        if database.is_postgres:  # the snapshot waits while the batch is written to Kafka
            connection.exec_driver_sql("SET LOCAL idle_in_transaction_session_timeout = '10min'")
        yield ViewSource(pipeline, aggregate, database, connection)


def position_name(at: TopicPartition, position: Position) -> str:
    """Offsets can be compared only within one topic, and a mirror has its name but another id."""
    return f"{at[0]}:{at[1]}:{position.topic_id or ''}"


def _shape(aggregate: Aggregate) -> dict[str, Any]:
    window = shape_of(aggregate)["window"]
    del window["text"]  # "1 h" and "60 min" are the same
    return {"key": [[field.name, field.type] for field in aggregate.key], "window": window}
