"""Read a period's windows and corrections from a database, spelled like results, once Kafka has deleted them."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager
from dataclasses import dataclass
from typing import Any

from sqlalchemy import ColumnElement, Connection, RowMapping, Table, and_, false, or_, select

from surecount.answers.view.database import Database
from surecount.answers.view.entries import home_of, shape_of
from surecount.answers.view.layout import read_entries, read_kept
from surecount.answers.view.migrations import readable
from surecount.answers.view.open_windows import with_open
from surecount.answers.view.positions import Position, read_missing, read_positions
from surecount.answers.view.records import Missing, shown_key
from surecount.answers.view.tables import COUNT, END, LATE, LATE_BY, START, Entry, Namespace, Tables
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.ranges import Ranges
from surecount.engine.fields.times import to_rfc3339
from surecount.history.journal.entries import Span
from surecount.history.outputs.measures import KINDS, MARKS, Part, typed_part
from surecount.history.outputs.totals import Total
from surecount.history.outputs.values import format_ms, ms_of, shown_text, typed
from surecount.model import config
from surecount.model.spec import Aggregate, Field

_LONGEST_S = 6 * 3_600
_STREAMED = {"yield_per": 5_000}


@dataclass(frozen=True)
class Source:
    """A database during one transaction.

    ``kept_since`` has, for each aggregate with deleted windows, the time by which they ended, in ms since 1970.
    """

    positions: Mapping[TopicPartition, Position]
    missing: list[Missing]
    kept_since: Mapping[str, int]
    _connection: Connection
    _tables: Tables

    def windows(self, aggregate: Aggregate, begin: int, end: int) -> Iterator[dict[str, Any]]:
        """The keys and windows that start in a time, each with ``late``."""
        if (entry := self._entry(aggregate)) is not None:
            for stored in self._stored(self._tables.windows(entry), begin, end):
                total = total_in(aggregate, entry, stored)
                total.is_partial = stored[entry.partial]
                yield _identity(aggregate, entry, stored) | total.members() | {LATE: stored[LATE]}

    def corrections(self, aggregate: Aggregate, begin: int, end: int, ranges: Ranges) -> Iterator[dict[str, Any]]:
        """Their corrections at some offsets, each with ``partition`` and ``offset``. Adjustments lack ``total``."""
        if (entry := self._entry(aggregate)) is None:
            return
        table = self._tables.corrections(entry)
        within = (
            and_(table.c.partition == partition, table.c.kafka_offset >= low, table.c.kafka_offset < high)
            for (_, partition), (low, high) in ranges.items()
        )
        for stored in self._stored(table, begin, end, or_(false(), *within)):
            row, total = _identity(aggregate, entry, stored), total_in(aggregate, entry, stored)
            if adjustment := stored[entry.adjustment[0]]:
                about = {"id": adjustment, "reason": shown_text(stored[entry.adjustment[1]])}
                row |= total.differences() | {LATE_BY: stored[LATE_BY], "adjustment": about}
            else:
                row |= total.members() | {LATE_BY: stored[LATE_BY]}
            yield row | {"partition": stored["partition"], "offset": stored["kafka_offset"]}

    def totals(self) -> Iterator[tuple[Span, Total]]:
        """Counts and sums that add up to those of each window: over all keys if it is closed, and else by key."""
        for entry in read_entries(self._connection, self._tables).values():
            fields = {name: Field(name, *known) for name, known in entry.types.items()}  # type: ignore[arg-type]
            table = self._tables.all_keys(entry)
            if entry.running:
                table = with_open(table, self._tables.running(entry), self._tables.windows(entry))
            for stored in self._connection.execute(select(table), execution_options=_STREAMED).mappings():
                sums = {name: stored[column] for name, column in entry.sums.items() if stored[column] is not None}
                sums |= {name: typed(sums[name], fields[name]) for name in sums.keys() & fields.keys()}
                window = Span(entry.shape.aggregate, ms_of(stored[START]), ms_of(stored[END]))
                yield window, Total(stored[COUNT], 0, sums)

    def adjusting_entries(self) -> set[str]:
        """The ids of the entries whose adjustments it has."""
        ids: set[str] = set()
        for entry in read_entries(self._connection, self._tables).values():
            column = self._tables.corrections(entry).c[entry.adjustment[0]]
            ids.update(self._connection.scalars(select(column).where(column.is_not(None)).distinct()))
        return ids

    def _entry(self, aggregate: Aggregate) -> Entry | None:
        return home_of(shape_of(aggregate), read_entries(self._connection, self._tables))

    def _stored(self, table: Table, begin: int, end: int, *more: ColumnElement[bool]) -> Iterator[RowMapping]:
        rows = select(table).where(table.c[START] >= format_ms(begin), table.c[START] < format_ms(end), *more)
        yield from self._connection.execute(rows, execution_options=_STREAMED).mappings()


@contextmanager
def opened(pipeline: str, setting: config.Store) -> Iterator[Source]:
    """Read a database in one transaction, while the block runs. Raises UnavailableError."""
    database = Database(pipeline, setting, read_only=True, timeout_s=_LONGEST_S)
    with closing(database), database.snapshot() as connection:
        tables = readable(connection, Tables(Namespace.of(pipeline, in_postgres=database.is_postgres)))
        kept_since = {name: ms_of(time) for name, time in read_kept(connection, tables).items()}
        positions, missing = read_positions(connection, tables), read_missing(connection, tables)
        yield Source(positions, missing, kept_since, connection, tables)


def _identity(aggregate: Aggregate, entry: Entry, stored: RowMapping) -> dict[str, Any]:
    return {
        "aggregate": aggregate.name,
        "key": {field.name: shown_key(stored[column]) for field, column in zip(aggregate.key, entry.key, strict=True)},
        "start": to_rfc3339(ms_of(stored[START])),
        "end": to_rfc3339(ms_of(stored[END])),
    }


def total_in(aggregate: Aggregate, entry: Entry, stored: Mapping[Any, Any]) -> Total:
    """The total of a row, with the types of the aggregate's fields. A measure that the row lacks is left out."""
    parts: dict[Part, Any] = {}
    for measure in aggregate.measures:
        kind, field = KINDS[measure.kind], measure.field
        roles = [*kind.needs(field), *(roles[kind.name] for roles in MARKS.values() if kind.name in roles)]
        cells = {role: stored[column] for role in roles if (column := entry.column(role, field.name))}
        if cells.get(kind.presence) is not None:
            parts |= {(role, field.name): typed_part(role, cell, field) for role, cell in cells.items()}
    return Total.of_parts(stored[COUNT], parts)
