"""Try whether new tables could take the place of the present ones, before anything is filled."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from contextlib import closing, suppress
from pathlib import Path

from psycopg.errors import InsufficientPrivilege
from sqlalchemy import Connection

from surecount.answers.view import dependents, handover, layout
from surecount.answers.view.bulk import execute, quoted
from surecount.answers.view.database import Database
from surecount.answers.view.entries import fitting
from surecount.answers.view.handover import Handover, RightsError
from surecount.answers.view.places import stores_of
from surecount.answers.view.records import Shape, Wanted
from surecount.answers.view.store import check_replaceable
from surecount.answers.view.tables import Namespace, Tables
from surecount.errors import SurecountError
from surecount.model.config import Pipeline

Shapes = Mapping[Shape, Iterable[Wanted]]


def check_views(pipeline: Pipeline, shapes: Shapes, on_note: Callable[[str], object]) -> None:
    """Raise RightsError if a database of the view could not switch to the tables of ``pipeline``.

    A database that this machine or user cannot ask gets a note. It must not block the way back, and its view checks
    again before it switches.
    """
    for setting in stores_of(pipeline).values():
        with closing(Database(pipeline.name, setting)) as database:
            try:
                check_switch(pipeline, shapes, database)
            except RightsError:
                raise
            except SurecountError as error:
                on_note(f"the rights on the view's tables are not checked until it switches: {error.message}")


def check_switch(pipeline: Pipeline, shapes: Shapes, database: Database) -> None:
    """Raise RightsError if new tables would break something that others have in the database, or UnavailableError."""
    if database.is_postgres:
        _check_unpublished(database)
        check_replaceable(pipeline.name, database)
        _check_keeps_rights(pipeline, shapes, database)
    elif _has_sql_views(database):
        check_replaceable(pipeline.name, database)
        _check_keeps_sql_views(pipeline, shapes, database)


def _has_sql_views(database: Database) -> bool:
    """Whether somebody has added SQL to a file of SQLite. A missing file is not created."""
    if not Path(database.url.removeprefix("sqlite:///")).exists():
        return False
    with database.connect() as connection, database.errors():
        return dependents.has_sql_views(connection)


def _check_keeps_sql_views(pipeline: Pipeline, shapes: Shapes, database: Database) -> None:
    """Let empty tables for ``shapes`` take the place of the present ones in SQLite, and roll that back."""
    main, tables = Tables(Namespace(None)), Tables(Namespace(None, "~try~"))
    with database.connect() as connection, database.begin(connection), connection.begin_nested() as trial:
        if layout.exist(connection, main):
            _create(connection, tables, pipeline, shapes)
            layout.replace_main(connection, tables, main.namespace, aside=Namespace(None, "~tried~"))
        trial.rollback()


def _create(connection: Connection, tables: Tables, pipeline: Pipeline, shapes: Shapes) -> None:
    layout.prepare(connection, tables, pipeline.name, layout.Generation(pipeline.generation))
    entries = layout.grow(connection, tables, shapes, frozenset(shapes))
    running = {aggregate.name for aggregate in pipeline.aggregate if aggregate.running}
    if running:
        layout.add_running(connection, tables, [shape for shape in entries if shape.aggregate in running])


def _check_unpublished(database: Database) -> None:
    """A subscriber stops at the first row of a table that it lacks, and then misses the changes of all tables."""
    with database.connect() as connection, database.begin(connection):
        name = connection.exec_driver_sql("SELECT min(pubname::text) FROM pg_publication WHERE puballtables").scalar()
    if name is not None:
        raise RightsError(
            f"the publication {name} in {database} is for all tables, so new ones would stop its subscribers",
            "let it list its tables or schemas, or set view.store to a database of its own",
        )


def _check_keeps_rights(pipeline: Pipeline, shapes: Shapes, database: Database) -> None:
    """Create empty tables for ``shapes``, give them the present rights, and roll that back.

    Readers and writers of the present tables do not wait for it. Raises RightsError and UnavailableError.
    """
    main = Tables(Namespace.of(pipeline.name, in_postgres=True))
    with database.connect() as connection, database.begin(connection), connection.begin_nested() as trial:
        if layout.exist(connection, main):
            present = layout.table_set(connection, main)
            rights = Handover(connection, present)
            tables = Tables(Namespace(_free_schema(connection, present.schema)))
            _create(connection, tables, pipeline, shapes)
            new = layout.table_set(connection, tables)
            handover.seal(connection, new, present.schema)
            rights.give(new)
            rights.check_subscribers(new)
        trial.rollback()


def _free_schema(connection: Connection, main: str) -> str:
    """The schema for the trial. Under the main one's name, policies that name other tables find the new ones."""
    other = fitting(main, "~try")
    with suppress(InsufficientPrivilege), connection.begin_nested():
        execute(connection, f"ALTER SCHEMA {quoted(main)} RENAME TO {quoted(other)}")
        return main
    return other
