"""Read all rows of a view, for the audit."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import replace
from functools import partial
from pathlib import Path

from sqlalchemy import Connection, Table, func, select

from surecount.answers.view.database import Database
from surecount.answers.view.layout import read_entries, read_kept
from surecount.answers.view.migrations import readable
from surecount.answers.view.places import located, stores_of
from surecount.answers.view.positions import read_missing, read_positions
from surecount.answers.view.publishing.audited import read_published
from surecount.answers.view.tables import COUNT, END, LATE, LATE_BY, START, Entry, Namespace, Tables
from surecount.audit.proofs.view import row_keys
from surecount.audit.proofs.view.books import Adjusted
from surecount.audit.proofs.view.digests import Numbers, RowKey
from surecount.audit.proofs.view.tables import Contents, Missing, Open
from surecount.history.outputs.values import format_ms
from surecount.history.scope import Scope
from surecount.model import config

_LONGEST_S = 6 * 3_600
_ROWS_AT_ONCE = 10_000


def databases_of(pipeline: config.Pipeline, file: Path, between: tuple[int, int] | None) -> list[Open]:
    """The databases of a pipeline's view, as the audit opens them for the windows that start between two times."""
    stores, scope = stores_of(located(pipeline, file)), between and Scope(*between)
    return [partial(_with_published, pipeline, store, setting, scope) for store, setting in stores.items()]


@contextmanager
def _with_published(
    pipeline: config.Pipeline, store: str, setting: config.Store, scope: Scope | None
) -> Iterator[Contents]:
    with read_contents(pipeline.name, store, setting, scope) as contents:
        yield replace(contents, published=partial(read_published, pipeline, setting, scope))


@contextmanager
def read_contents(pipeline: str, store: str, setting: config.Store, scope: Scope | None = None) -> Iterator[Contents]:
    """Read a database, or the rows of a scope, in one transaction while the block runs. Raises UnavailableError."""
    database = Database(pipeline, setting, read_only=True, timeout_s=_LONGEST_S)
    with closing(database), database.snapshot() as connection:
        namespace = Namespace.of(pipeline, in_postgres=database.is_postgres)
        tables = readable(connection, Tables(namespace), is_audited=True)
        rounded = tables.positions.c["topic", "partition", "rounded_until"]
        yield Contents(
            store=store,
            database=str(database),
            positions={at: position.next_offset for at, position in read_positions(connection, tables).items()},
            missing=[
                Missing((one.topic, one.partition), one.first_offset, one.last_offset, one.reason, one.is_before_start)
                for one in read_missing(connection, tables)
            ],
            kept_since=read_kept(connection, tables),
            rows=_rows(connection, tables, scope),
            books={
                ((row.topic, row.partition), row.name): row.records
                for row in connection.execute(select(*tables.books.c["topic", "partition", "name", "records"]))
            },
            adjusted=_adjusted(connection, tables),
            unshown=_unshown(connection, tables),
            rounded_until={(row[0], row[1]): row[2] or 0 for row in connection.execute(select(*rounded))},
        )


def _adjusted(connection: Connection, tables: Tables) -> Adjusted:
    rows = connection.execute(select(*tables.books.c["topic", "partition", "name", "adjusted", "voided"]))
    return {((row.topic, row.partition), row.name): (row.adjusted or 0, row.voided or 0) for row in rows}


def _unshown(connection: Connection, tables: Tables) -> Counter[str]:
    table, unshown = tables.adjusted, Counter[str]()
    for entry in read_entries(connection, tables).values():
        count = connection.scalar(select(func.sum(table.c.unshown)).where(table.c.name == entry.name))
        unshown[entry.shape.aggregate] += int(count or 0)
    return unshown


def _rows(connection: Connection, tables: Tables, scope: Scope | None) -> Iterator[tuple[RowKey, Numbers]]:
    for entry in read_entries(connection, tables).values():
        windows, all_keys, corrections = tables.of(entry)
        yield from _of_table(connection, windows, row_keys.WINDOWS, entry, [], entry.key, scope)
        yield from _of_table(connection, all_keys, row_keys.ALL_KEYS, entry, [], (), scope)
        at = ["partition", "kafka_offset"]
        yield from _of_table(connection, corrections, row_keys.CORRECTIONS, entry, at, entry.key, scope)


def _of_table(
    connection: Connection,
    table: Table,
    kind: str,
    entry: Entry,
    at: list[str],
    key: tuple[str, ...],
    scope: Scope | None,
) -> Iterator[tuple[RowKey, Numbers]]:
    """The rows of a table. ``at`` are columns at the beginning of a row key, ``key`` those of key fields."""
    names = [name for name, _ in entry.shape.key][: len(key)]
    numbers = {COUNT: COUNT} | ({LATE_BY: LATE_BY} if at else {LATE: LATE})
    numbers |= {".".join(part): column for part, column in entry.measure_columns.items() if column in table.c}
    about = entry.adjustment if at else ()
    chosen = select(*(table.c[column] for column in (*at, *key, START, END, *numbers.values(), *about)))
    if scope is not None:
        chosen = chosen.where(table.c[START] >= format_ms(scope.begin), table.c[START] < format_ms(scope.end))
    streamed = connection.execute(chosen, execution_options={"yield_per": _ROWS_AT_ONCE})
    first, last = len(at), len(at) + len(key)
    for row in streamed:
        fields = [part for name, value in zip(names, row[first:last], strict=True) for part in (name, value)]
        row_key = (kind, entry.shape.aggregate, *row[:first], *fields, *row[last : last + 2])
        cells = dict(zip(numbers, row[last + 2 :], strict=False))
        if about and (row[-2] is not None or row[-1] is not None):
            cells |= {row_keys.ID: row[-2], row_keys.REASON: row[-1]}
        yield row_key, cells
