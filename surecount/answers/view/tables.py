"""The tables of a view.

Each aggregate has three tables: its windows by key, with corrections added; its windows over all keys; and the single
corrections. Running totals are in a fourth. The columns follow from the records, so a view also keeps results of
aggregates that the pipeline file no longer has. Tables that begin with ``_`` are the view's own.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from decimal import Decimal
from itertools import repeat
from typing import Any

from sqlalchemy import BigInteger, Boolean, Column, Index, Integer, MetaData, Numeric, Table, Text, false, types
from sqlalchemy.dialects import postgresql
from sqlalchemy.engine import Dialect

from surecount.answers.view.entries import COUNT, END, LATE, LATE_BY, START, Entry, fitting, names_of, new_entry
from surecount.answers.view.key_types import BY_CLASS, POSTGRES
from surecount.answers.view.records import Amount, format_ms
from surecount.history.outputs.measures import ROLES, is_mergeable
from surecount.history.outputs.roles import Holds

__all__ = [
    "COLUMN_TYPES", "COUNT", "END", "LATE", "LATE_BY", "POSTGRES", "START", "Entry", "Exact", "Moment", "Namespace",
    "Tables", "exact_column", "lite_number", "lite_numbers", "moment_of", "names_of", "new_entry",
]  # fmt: skip

_MAX_INT64 = (1 << 63) - 1
_SPARE = "~new"


class Exact(types.TypeDecorator[Amount]):
    """An exact number of any size: ``numeric`` in PostgreSQL, an integer or a text in SQLite."""

    impl = Numeric
    cache_ok = True

    def load_dialect_impl(self, dialect: Dialect) -> Any:
        """PostgreSQL's ``numeric`` without a limit; in SQLite a column that stores values as they are."""
        return dialect.type_descriptor(Numeric() if dialect.name == POSTGRES else types.LargeBinary())

    def bind_processor(self, dialect: Dialect) -> Any:
        """Write numbers beyond 64 bits and decimals as texts in SQLite."""
        return None if dialect.name == POSTGRES else lite_number

    def result_processor(self, dialect: Dialect, coltype: object) -> Any:  # noqa: ARG002
        """Read a number, exactly."""
        return lambda value: None if value is None else value if type(value) is int else Decimal(value)


class Moment(types.TypeDecorator[str]):
    """A time, in Python a text like ``2026-01-31T23:59:00.000Z``: ``timestamptz`` in PostgreSQL, a text in SQLite."""

    impl = Text
    cache_ok = True

    def load_dialect_impl(self, dialect: Dialect) -> Any:
        """The type of the column."""
        return dialect.type_descriptor(postgresql.TIMESTAMP(timezone=True) if dialect.name == POSTGRES else Text())

    def process_result_value(self, value: Any, dialect: Dialect) -> str | None:  # noqa: ARG002
        """Read PostgreSQL's times as texts, too."""
        return moment_of(value) if isinstance(value, datetime) else value


COLUMN_TYPES: dict[Holds, types.TypeEngine[Any]] = {
    "number": Exact(), "text": BY_CLASS[str].column, "time": Moment(), "flag": Boolean(),
}  # fmt: skip
"""The types of the columns of measures."""


def exact_column(table: Table, name: str) -> str:
    """The column that has the exact value of another one. In SQLite, that of an amount has only the nearest number."""
    return str(table.c[name].info.get("exact", name))


def moment_of(at: datetime) -> str:
    """Write a time as :func:`surecount.answers.view.records.moment` does."""
    return format_ms(round(at.astimezone(UTC).timestamp() * 1000))


def lite_number(value: Amount | None) -> int | str | None:
    """Convert a number for SQLite, whose own numbers have 64 bits."""
    if value is None or (type(value) is int and -_MAX_INT64 - 1 <= value <= _MAX_INT64):
        return value
    return format(value, "f") if isinstance(value, Decimal) else str(value)


def lite_numbers(values: Sequence[Any]) -> Iterable[int | str | None]:
    """Apply :func:`lite_number` to a column."""
    kinds = {*map(type, values)}
    if kinds == {int} and type(lite_number(min(values))) is type(lite_number(max(values))) is int:
        return values
    return map(format, values, repeat("f")) if kinds == {Decimal} else map(lite_number, values)


@dataclass(frozen=True)
class Namespace:
    """Where a view's tables are: a schema of PostgreSQL, or the names in SQLite that begin with ``prefix``."""

    schema: str | None
    prefix: str = ""

    @classmethod
    def of(cls, pipeline: str, *, in_postgres: bool, is_spare: bool = False, aside: int | None = None) -> Namespace:
        """The namespace of a pipeline's view; ``is_spare`` is for the tables that ``--rebuild`` fills beside it.

        The tables of a generation are ``aside`` while they are filled, and again when a later one has their place.
        """
        mark = _SPARE if is_spare else "" if aside is None else f"~g{aside}~"
        if not in_postgres:
            return cls(None, mark)
        is_reserved = pipeline.startswith("pg_") or pipeline in ("public", "information_schema")
        return cls(fitting(f"view_{pipeline}" if is_reserved else pipeline, mark.removesuffix("~")))


class Tables:
    """The tables of a view as SQLAlchemy's objects. May be used by several threads."""

    def __init__(self, namespace: Namespace) -> None:
        self.namespace = namespace
        self.for_reading: Tables | None = None
        """Kept by :func:`surecount.answers.view.migrations.readable`, so that statements can be cached."""
        self._lock = threading.Lock()
        self.metadata = MetaData(schema=namespace.schema)
        self.about = self._table(
            "_view",
            Column("id", Text, primary_key=True, comment="identifies the view; consumer groups are named after it"),
            Column("pipeline", Text, nullable=False, comment="the pipeline whose results are here"),
            Column("version", Integer, nullable=False, comment="version of this layout"),
            Column("kept_since", Moment, comment="the earliest kept_since of the aggregates in _tables"),
            Column("updated_at", Moment, comment="the time of the last change of a row of an aggregate"),
            comment="The view itself, in one row",
        )
        self.positions = self._table(
            "_positions",
            Column("topic", Text, primary_key=True, comment="results or corrections"),
            Column("partition", Integer, primary_key=True, autoincrement=False, comment="partition"),
            Column("next_offset", BigInteger, nullable=False, comment="the next offset to read"),
            Column("topic_id", Text, comment="Kafka's id of the topic; a recreated topic has another one"),
            Column("complete_ms", BigInteger, comment="all that was committed by this time is here; ms since 1970"),
            Column("closed_until", Moment, comment="the latest end of a window that was read"),
            Column("rounded_until", BigInteger, comment="float sums before this offset were read as rounded decimals"),
            comment="How far the topics are read. They change in the same transaction as the other tables",
        )
        self.running_positions = Table(
            f"{namespace.prefix}_running_positions",
            MetaData(schema=namespace.schema),  # it is created with the first table of running totals
            Column("topic", Text, primary_key=True, comment="the topic of running totals"),
            Column("partition", Integer, primary_key=True, autoincrement=False, comment="partition"),
            Column("next_offset", BigInteger, nullable=False, comment="the next offset to read"),
            Column("topic_id", Text, comment="as in _positions"),
            Column("complete_ms", BigInteger, comment="as in _positions"),
            Column("closed_until", Moment, comment="the latest end of a closed window at the time of noted_ms"),
            Column("noted_ms", BigInteger, comment="ms since 1970"),
            comment="How far running totals are read",
        )
        self.generation = Table(
            f"{namespace.prefix}_generation",
            MetaData(schema=namespace.schema),  # the first generation has none
            Column("generation", Integer, primary_key=True, autoincrement=False, comment="whose outputs are here"),
            Column("lacks_until", BigInteger, comment="raw records up to this event time were missing; ms since 1970"),
            comment="The generation of the pipeline, in one row",
        )
        self.entries = self._table(
            "_tables",
            Column("name", Text, primary_key=True, comment="the table"),
            Column("content", Text, nullable=False, comment="aggregate, key fields and measures, with their columns"),
            comment="The tables of aggregates",
        )
        self.books = self._table(
            "_books",
            Column("topic", Text, primary_key=True, comment="results, corrections or rejects"),
            Column("partition", Integer, primary_key=True, autoincrement=False, comment="partition"),
            Column("name", Text, primary_key=True, comment="the aggregate, or the reason of rejects"),
            Column("records", BigInteger, nullable=False, comment="number of source records"),
            Column("sample", Text, comment="the last reject, as JSON"),
            Column("adjusted", BigInteger, comment="the part of records that came in adjustments"),
            Column("voided", BigInteger, comment="number of records that voids have taken out of records"),
            comment="How many records were counted and rejected",
        )
        self.adjusted = self._table(
            "_adjusted",
            Column("name", Text, primary_key=True, comment="the table"),
            Column(START, Moment, primary_key=True, comment="first millisecond of the window"),
            Column("digest", Text, primary_key=True, comment="identifies the key and the end of the window"),
            Column(END, Moment, nullable=False, comment="end of the window, exclusive"),
            Column("unshown", BigInteger, nullable=False, comment="its count in _books, less that in the table"),
            Column("content", Text, nullable=False, comment="what later outputs are merged with, as JSON"),
            comment="The keys and windows that have an adjustment",
        )
        self.missing = self._table(
            "_missing",
            Column("topic", Text, primary_key=True, comment="topic"),
            Column("partition", Integer, primary_key=True, autoincrement=False, comment="partition"),
            Column("first_offset", BigInteger, primary_key=True, autoincrement=False, comment="the first offset"),
            Column("last_offset", BigInteger, nullable=False, comment="the last offset"),
            Column("reason", Text, nullable=False, comment="why they are not here"),
            Column("ended_by", BigInteger, comment="their windows ended by this time, in ms since 1970"),
            Column("started_by", BigInteger, comment="or started by this time, if a void has adjusted an open one"),
            comment="Offsets of the topics that are not in the tables",
        )

    def windows(self, entry: Entry) -> Table:
        """The table with the windows of an aggregate. A primary key has no NULL, so it may have ``entry.identity``."""
        has_key = entry.identity is None
        return self._of_aggregate(
            entry.name, entry, f"Windows of {entry.shape.aggregate}: results plus corrections; count is 0 if emptied",
            lambda: [*_key_columns(entry, primary_key=has_key), *_window_columns(entry, primary_key=has_key)],
        )  # fmt: skip

    def all_keys(self, entry: Entry) -> Table:
        """The table with the windows of an aggregate over all keys."""
        text = f"The rows of {entry.name}, merged over all keys for each window"
        return self._of_aggregate(
            names_of(entry.name)[1], entry, text, lambda: _window_columns(entry, primary_key=True, of_all_keys=True)
        )

    def corrections(self, entry: Entry) -> Table:
        """The table with the single corrections of an aggregate."""
        text = f"Corrections of {entry.shape.aggregate}, which are part of {entry.name}"
        return self._of_aggregate(names_of(entry.name)[2], entry, text, lambda: _correction_columns(entry))

    def running(self, entry: Entry) -> Table:
        """The table with the running totals of an aggregate that has one."""
        assert entry.running is not None
        text = f"Open windows of {entry.shape.aggregate}, less voids; ignore a row unless its count is above 0"
        return self._of_aggregate(entry.running.table, entry, text, lambda: _running_columns(entry))

    def of(self, entry: Entry) -> tuple[Table, Table, Table]:
        """The tables that each aggregate has."""
        return self.windows(entry), self.all_keys(entry), self.corrections(entry)

    def add_indexes(self, entry: Entry, token: str) -> None:
        """Add indexes to new tables. ``token`` makes their names unique."""
        windows, corrections = self.windows(entry), self.corrections(entry)
        Index(f"_windows_{token}", windows.c[START])  # for time ranges over all keys
        Index(f"_corrections_{token}", *(corrections.c[name] for name in (*entry.key, START)))

    def names(self, entries: Iterable[Entry]) -> list[str]:
        """The names of all tables, without schema."""
        own = [one.name for one in (self.about, self.positions, self.entries, self.books, self.missing, self.adjusted)]
        entries = [*entries]
        own += [self.running_positions.name] if any(entry.running for entry in entries) else []
        of_aggregates = [name for entry in entries for name in entry.table_names]
        return [*own, *(self.namespace.prefix + name for name in of_aggregates)]

    def _key(self, name: str) -> str:
        full = self.namespace.prefix + name
        return full if self.namespace.schema is None else f"{self.namespace.schema}.{full}"

    def _of_aggregate(self, name: str, entry: Entry, comment: str, columns: Callable[[], list[Column[Any]]]) -> Table:
        """Return the known table, or a new one if the entry has changed."""
        with self._lock:
            table = self.metadata.tables.get(self._key(name))
            if table is None or table.info["entry"] != entry:
                own = columns()
                exact = _exact_columns(entry, own) if self.namespace.schema is None else []
                updated_at = Column(entry.updated_at, Moment, comment="when the view last wrote the row")
                table = self._table(name, *own, updated_at, *exact, comment=comment)
                table.info["entry"] = entry
            return table

    def _table(self, name: str, *columns: Column[Any], comment: str) -> Table:
        if (old := self.metadata.tables.get(self._key(name))) is not None:
            self.metadata.remove(old)
        return Table(self.namespace.prefix + name, self.metadata, *columns, comment=comment)


def _key_columns(entry: Entry, *, primary_key: bool) -> list[Column[Any]]:
    return [
        Column(
            column, BY_CLASS[kind].column, primary_key=primary_key, nullable=entry.identity is not None,
            autoincrement=False, comment=f"key field {field}",
        )
        for (field, kind), column in zip(entry.shape.key, entry.key, strict=True)
    ]  # fmt: skip


def _window_columns(entry: Entry, *, primary_key: bool, of_all_keys: bool = False) -> list[Column[Any]]:
    partial = "whether the aggregate was added or removed during the window, so that records may be left out"
    return [
        *_time_columns(primary_key=primary_key),
        Column(COUNT, BigInteger, nullable=False, comment="number of records, corrections included"),
        Column(LATE, BigInteger, nullable=False, comment="the part of count that came in corrections"),
        *_measure_columns(entry, "corrections included", of_all_keys=of_all_keys),
        Column(entry.partial, Boolean, nullable=False, server_default=false(), comment=partial),
    ]


def _running_columns(entry: Entry) -> list[Column[Any]]:
    assert entry.running is not None
    key, (start, *others) = _key_columns(entry, primary_key=False), _window_columns(entry, primary_key=False)
    for column in key:
        column.nullable = True
    start.primary_key = True
    as_of = Column(entry.running.as_of, Moment, nullable=False, comment="when the job has computed the total")
    digest = Column(entry.running.digest, Text, primary_key=True, comment="identifies the key and the window")
    return [*key, start, *others, as_of, digest]


def _correction_columns(entry: Entry) -> list[Column[Any]]:
    return [
        Column("partition", Integer, primary_key=True, autoincrement=False, comment="partition"),
        Column("kafka_offset", BigInteger, primary_key=True, autoincrement=False, comment="offset"),
        *_key_columns(entry, primary_key=False),
        *_time_columns(primary_key=False),
        Column(COUNT, BigInteger, nullable=False, comment="number of late records, or an adjustment's difference"),
        Column(LATE_BY, BigInteger, nullable=False, comment="how far the watermark was past the window"),
        *_measure_columns(entry, "of the late records"),
        Column(entry.partial, Boolean, nullable=False, server_default=false(), comment="as for windows"),
        Column(entry.adjustment[0], Text, comment="id of the recount or void; NULL for late records"),
        Column(entry.adjustment[1], Text, comment="the reason that was given for it"),
    ]


def _exact_columns(entry: Entry, columns: Iterable[Column[Any]]) -> list[Column[Any]]:
    """The second columns of amounts in SQLite. Each first one gets the name of its second one in ``info``."""
    exact: list[Column[Any]] = []
    for column in columns:
        if name := entry.exact.get(column.name):
            column.info["exact"] = name
            exact.append(Column(name, Exact(), info={"part": (*column.info["part"], "exact")}))
    return exact


def _time_columns(*, primary_key: bool) -> list[Column[Any]]:
    texts = {START: "first millisecond of the window", END: "end of the window, exclusive"}
    return [Column(name, Moment, primary_key=primary_key, nullable=False, comment=text) for name, text in texts.items()]


def _measure_columns(entry: Entry, what: str, *, of_all_keys: bool = False) -> list[Column[Any]]:
    """Each column has its part in ``info``."""
    return [
        Column(
            column, COLUMN_TYPES[ROLES[role].holds], comment=f"{ROLES[role].text.format(field)}, {what}",
            info={"part": (role, field)},
        )
        for (role, field), column in entry.measure_columns.items()
        if not of_all_keys or is_mergeable((role, field))
    ]  # fmt: skip
