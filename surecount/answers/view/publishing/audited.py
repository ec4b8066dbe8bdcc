"""Give the audit the tables of the aggregates that publish. It decides by itself which rows count."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import closing
from functools import partial

from sqlalchemy import Connection, Table, select

from surecount.answers.view.database import Database
from surecount.answers.view.entries import COUNT, LATE, OPEN, PARTIAL, Entry
from surecount.answers.view.layout import read_entries
from surecount.answers.view.migrations import readable
from surecount.answers.view.publishing.choice import choose
from surecount.answers.view.publishing.columns import own_names
from surecount.answers.view.publishing.former import is_readable
from surecount.answers.view.tables import Namespace, Tables
from surecount.audit.proofs.view.published import PublishedTables, Row
from surecount.history.outputs.values import format_ms
from surecount.history.scope import Scope
from surecount.model import config

_LONGEST_S = 6 * 3_600
_ROWS_AT_ONCE = 10_000
_USUAL_NAMES = (PARTIAL, OPEN, "incomplete", "version")


def read_published(pipeline: config.Pipeline, setting: config.Store, scope: Scope | None) -> Iterator[PublishedTables]:
    """Read a database in one transaction, while the caller iterates. Raises UnavailableError."""
    database = Database(pipeline.name, setting, read_only=True, timeout_s=_LONGEST_S)
    with closing(database), database.snapshot() as connection:
        tables = readable(connection, Tables(Namespace.of(pipeline.name, in_postgres=database.is_postgres)))
        for topic, name in _aggregates(pipeline, read_entries(connection, tables).values()).items():
            choice = choose(pipeline, name, connection, tables)
            if choice is None:  # the view has not run with this aggregate, so nothing can be compared
                yield PublishedTables(name, topic, (), (), *_USUAL_NAMES, tuple, tuple, _has_none)
                continue
            entry, names = choice.entry, own_names(choice.entry)
            yield PublishedTables(
                aggregate=name,
                topic=topic,
                key=entry.key,
                cells=[COUNT, LATE, entry.partial, *entry.measure_columns.values()],
                partial=entry.partial,
                open=names.open,
                incomplete=names.incomplete,
                version=names.version,
                closed=partial(_rows, connection, tables.windows(entry)),
                running=partial(_rows, connection, tables.running(entry) if entry.running else None),
                has_window=partial(_has_window, choice.incomplete_before, choice.kept_since),
                is_asked_for=partial(_is_in, scope),
            )


def _aggregates(pipeline: config.Pipeline, entries: Iterable[Entry]) -> dict[str, str]:
    """The aggregate of each topic. That of a removed aggregate is still published, while it exists."""
    removed = (entry for entry in entries if entry.shape.aggregate not in pipeline.spec().by_name)
    former = {topic: entry.shape.aggregate for entry in removed for topic in entry.published}
    former = {topic: name for topic, name in former.items() if is_readable(pipeline, topic)}
    return former | {topic: name for name, topic in pipeline.published.items()}


def _rows(connection: Connection, table: Table | None) -> Iterator[Row]:
    if table is not None:
        with connection.execute(select(table), execution_options={"yield_per": _ROWS_AT_ONCE}) as rows:
            yield from rows.mappings()  # type: ignore[misc]


def _has_window(whole_since: str, kept_since: str, start: str, end: str) -> bool:
    return start >= whole_since and end > kept_since


def _has_none(_start: str, _end: str) -> bool:
    return False


def _is_in(scope: Scope | None, start: str) -> bool:
    return scope is None or format_ms(scope.begin) <= start < format_ms(scope.end)
