"""Find and drop all tables that a pipeline's views have made in a database, and nothing else that is there."""

from __future__ import annotations

from contextlib import closing, suppress
from dataclasses import dataclass
from pathlib import Path

import psycopg
from sqlalchemy import Connection, inspect, select

from surecount.answers.view import layout, outbox_tables
from surecount.answers.view.bulk import execute, quoted
from surecount.answers.view.database import Database
from surecount.answers.view.places import is_absent
from surecount.answers.view.tables import Namespace, Tables
from surecount.errors import SurecountError
from surecount.model.config import Store

_SQLITE_SUFFIXES = ("-wal", "-shm", "")
_NOT_ONLY_OURS = (psycopg.errors.DependentObjectsStillExist, psycopg.errors.InsufficientPrivilege)
"""A schema has other objects, or another owner."""
_MAY_CREATE_SCHEMAS = "SELECT has_database_privilege(current_database(), 'CREATE')"


@dataclass(frozen=True)
class ViewTables:
    """Those of a ``pipeline`` with so many ``generations``, in one ``store``. The methods raise SurecountError."""

    pipeline: str
    store: Store
    generations: int

    def __str__(self) -> str:
        with closing(Database(self.pipeline, self.store)) as database:
            return str(database)

    def exist(self) -> bool:
        """Whether there is anything to drop."""
        if is_absent(self.pipeline, self.store):
            return False
        with closing(Database(self.pipeline, self.store, read_only=True)) as database, database.snapshot() as reading:
            return bool(self._own(database, reading)) or _is_empty_file(database, reading)

    def drop(self) -> None:
        """Drop them in one transaction. A schema or a SQLite file goes, too, if nothing else is in it."""
        database = Database(self.pipeline, self.store)
        with closing(database), database.connect() as connection, database.begin(connection):
            own = self._own(database, connection)
            # The index of the outboxes goes first, since only the view's tables tell whose it is.
            if own and database.is_postgres:
                outbox_tables.tables_of(self.pipeline, database)[0].metadata.drop_all(connection)
            elif own:
                _delete_files(database.url + outbox_tables.SQLITE_SUFFIX)
            for tables in own:
                _drop(database, connection, tables)
            is_empty = _is_empty_file(database, connection)
        if is_empty:
            _delete_files(database.url)

    def _own(self, database: Database, connection: Connection) -> list[Tables]:
        """A SQLite file has the same names for every pipeline, so only their row in ``_view`` tells whose they are."""
        name, in_postgres = self.pipeline, database.is_postgres
        namespaces = [Namespace.of(name, in_postgres=in_postgres, is_spare=is_spare) for is_spare in (False, True)]
        namespaces += [Namespace.of(name, in_postgres=in_postgres, aside=at + 1) for at in range(self.generations)]
        present = [tables for tables in map(Tables, namespaces) if layout.exist(connection, tables)]
        return [tables for tables in present if connection.scalar(select(tables.about.c.pipeline)) == name]


def _drop(database: Database, connection: Connection, tables: Tables) -> None:
    try:
        layout.drop_tables(connection, tables)
    except psycopg.errors.DependentObjectsStillExist as error:
        dependents = "; ".join((error.diag.message_detail or "").splitlines())
        problem = f"{database}: the tables of the view are still in use: {dependents}"
        raise SurecountError(problem, "drop these objects, and run the same command again", exit_code=1) from None
    # If this user cannot create a schema, an admin has, and the next view will need it.
    if (schema := tables.namespace.schema) and connection.exec_driver_sql(_MAY_CREATE_SCHEMAS).scalar_one():
        with suppress(*_NOT_ONLY_OURS), connection.begin_nested():
            execute(connection, f"DROP SCHEMA {quoted(schema)}")


def _delete_files(url: str) -> None:
    for suffix in _SQLITE_SUFFIXES:
        try:
            Path(url.removeprefix("sqlite:///") + suffix).unlink(missing_ok=True)
        except OSError as error:
            raise SurecountError(f"{error.filename} cannot be deleted: {error.strerror}") from error


def _is_empty_file(database: Database, connection: Connection) -> bool:
    inspector = inspect(connection)
    return not (database.is_postgres or inspector.get_table_names() or inspector.get_view_names())
