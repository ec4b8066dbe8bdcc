"""Give the audit the tables of the aggregates that publish. It decides by itself which rows count."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from functools import partial

from sqlalchemy import Connection, Table, select

from surecount.answers.view.database import Database
from surecount.answers.view.entries import COUNT, LATE, shape_of
from surecount.answers.view.incomplete import read_incomplete_before
from surecount.answers.view.layout import read_entries
from surecount.answers.view.migrations import readable
from surecount.answers.view.publishing.columns import own_names
from surecount.answers.view.tables import Namespace, Tables
from surecount.audit.proofs.view.published import PublishedTables, Row
from surecount.history.outputs.values import format_ms
from surecount.history.scope import Scope
from surecount.model import config

_LONGEST_S = 6 * 3_600
_ROWS_AT_ONCE = 10_000


def read_published(pipeline: config.Pipeline, setting: config.Store, scope: Scope | None) -> Iterator[PublishedTables]:
    """Read a database in one transaction, while the caller iterates. Raises UnavailableError."""
    if not pipeline.published:
        return
    database = Database(pipeline.name, setting, read_only=True, timeout_s=_LONGEST_S)
    with closing(database), database.snapshot() as connection:
        tables = readable(connection, Tables(Namespace.of(pipeline.name, in_postgres=database.is_postgres)))
        entries = read_entries(connection, tables)
        kept_for_all = connection.scalar(select(tables.about.c.kept_since)) or ""
        for stated in pipeline.aggregate:
            aggregate = pipeline.spec().by_name[stated.name]
            if stated.publish is None or (entry := entries.get(shape_of(aggregate))) is None:
                continue
            whole_since = read_incomplete_before(connection, tables, aggregate.window) or ""
            names = own_names(entry)
            running = tables.running(entry) if stated.running and entry.running else None
            yield PublishedTables(
                aggregate=stated.name,
                topic=stated.publish,
                key=entry.key,
                cells=[COUNT, LATE, entry.partial, *entry.measure_columns.values()],
                open=names.open,
                version=names.version,
                closed=partial(_rows, connection, tables.windows(entry)),
                running=partial(_rows, connection, running),
                has_window=partial(_has_window, whole_since, max(kept_for_all, entry.kept_since), scope),
            )


def _rows(connection: Connection, table: Table | None) -> Iterator[Row]:
    if table is not None:
        with connection.execute(select(table), execution_options={"yield_per": _ROWS_AT_ONCE}) as rows:
            yield from rows.mappings()  # type: ignore[misc]


def _has_window(whole_since: str, kept_since: str, scope: Scope | None, start: str, end: str) -> bool:
    is_asked_for = scope is None or format_ms(scope.begin) <= start < format_ms(scope.end)
    return is_asked_for and start >= whole_since and end > kept_since
