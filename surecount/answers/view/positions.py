"""Read how far a database is filled: its positions, the offsets that it lacks, and its clock."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from sqlalchemy import Connection, Table, inspect, select

from surecount.answers.view.database import Database, read_clock
from surecount.answers.view.migrations import readable
from surecount.answers.view.records import Missing
from surecount.answers.view.tables import Namespace, Tables
from surecount.cluster.kafka.partition import TopicPartition

__all__ = [
    "Position", "Positions", "read_clock", "read_missing", "read_positions", "read_progress", "read_running_positions",
]  # fmt: skip


@dataclass(frozen=True)
class Position:
    """How far a partition is read.

    - ``topic_id``: Kafka's id of the topic, if the cluster has ids.
    - ``complete_ms``: all that was committed by this time is in the tables, by the database's clock.
    - ``closed_until``: the latest end of a window that was read.
    """

    next_offset: int
    topic_id: str | None = None
    complete_ms: int | None = None
    closed_until: str | None = None

    def is_in(self, topic_id: str | None, end: int) -> bool:
        """Whether this can be a position in a partition with this topic id and end offset."""
        return self.next_offset <= end and (self.topic_id == topic_id or None in (self.topic_id, topic_id))


Positions = Mapping[TopicPartition, Position]


def read_positions(connection: Connection, tables: Tables) -> dict[TopicPartition, Position]:
    """How far each partition is read."""
    return _positions_in(connection, tables.positions)


def read_running_positions(connection: Connection, tables: Tables) -> dict[TopicPartition, Position]:
    """How far running totals are read, if an entry has a table for them."""
    return _positions_in(connection, tables.running_positions)


def _positions_in(connection: Connection, table: Table) -> dict[TopicPartition, Position]:
    columns = ("next_offset", "topic_id", "complete_ms", "closed_until")
    rows = connection.execute(select(*table.c["topic", "partition"], *table.c[columns]))
    return {(row[0], row[1]): Position(*row[2:]) for row in rows}


def read_missing(connection: Connection, tables: Tables) -> list[Missing]:
    """The offsets that are not in the tables."""
    return [Missing(**row._mapping) for row in connection.execute(select(tables.missing))]


def read_progress(database: Database, pipeline: str) -> tuple[dict[TopicPartition, Position], list[Missing]]:
    """How far each partition is read, and which offsets are missing. Both are empty without tables."""
    tables = Tables(Namespace.of(pipeline, in_postgres=database.is_postgres))
    with database.snapshot() as connection:
        if not inspect(connection).has_table(tables.positions.name, schema=tables.namespace.schema):
            return {}, []
        tables = readable(connection, tables)
        return read_positions(connection, tables), read_missing(connection, tables)
