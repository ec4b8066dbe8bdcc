"""Create, extend, replace and drop the tables of a view. Each function runs in a transaction of its caller."""

from __future__ import annotations

import uuid
from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace
from types import NoneType
from typing import NamedTuple

from sqlalchemy import ColumnElement, Connection, Table, exists, func, insert, inspect, select, update
from sqlalchemy.schema import CreateSchema

from surecount.answers.view import dependents, migrations
from surecount.answers.view.bulk import add_column, execute, identity, index_changes, quoted
from surecount.answers.view.entries import home_of, shape_of
from surecount.answers.view.handover import Handover, TableSet
from surecount.answers.view.records import Shape, Wanted
from surecount.answers.view.tables import END, POSTGRES, START, Entry, Namespace, Tables, new_entry
from surecount.errors import SurecountError
from surecount.model.spec import Aggregate


class Generation(NamedTuple):
    """Whose outputs some tables have. When it was counted, raw records up to ``lacks_until`` were missing."""

    number: int = 1
    lacks_until: int | None = None


FIRST = Generation()


def read_generation(connection: Connection, tables: Tables) -> Generation:
    """The generation of tables that exist. Raises SurecountError if they are of a later version."""
    migrations.read_version(connection, tables)
    if not _has_generation(connection, tables):
        return FIRST
    return Generation(*connection.execute(select(*tables.generation.c["generation", "lacks_until"])).one())


def _has_generation(connection: Connection, tables: Tables) -> bool:
    return inspect(connection).has_table(tables.generation.name, schema=tables.namespace.schema)


def exist(connection: Connection, tables: Tables) -> bool:
    """Whether a view has made these tables."""
    return inspect(connection).has_table(tables.about.name, schema=tables.namespace.schema)


def prepare(connection: Connection, tables: Tables, pipeline: str, generation: Generation = FIRST) -> str:
    """Create the view's own tables if they are missing, or migrate older ones. Returns the id of the view.

    Raises SurecountError if the tables are another pipeline's, or of a later version.
    """
    schema = tables.namespace.schema
    if connection.dialect.name == POSTGRES:
        encoding = connection.exec_driver_sql("SHOW server_encoding").scalar_one()
        if encoding != "UTF8":
            raise SurecountError(
                f"the database has the encoding {encoding}, which lacks characters that keys may have",
                "create one with: createdb --encoding UTF8 --template template0 NAME",
            )
    if not exist(connection, tables):
        if schema is not None:
            # Two views may begin at once. IF NOT EXISTS does not help them, and needs the right to create a schema.
            connection.execute(select(func.pg_advisory_xact_lock(func.hashtext(schema))))
            if not inspect(connection).has_schema(schema):
                connection.execute(CreateSchema(schema))
        tables.metadata.create_all(connection)
    owner = connection.scalar(select(tables.about.c.pipeline))
    if owner is None:
        connection.execute(insert(tables.about), {"id": _token(), "pipeline": pipeline, "version": migrations.VERSION})
    elif owner != pipeline:
        raise SurecountError(
            f"the database holds the view of pipeline {owner!r}, not of {pipeline!r}",
            "set view.store to another one",
        )
    migrations.migrate(connection, tables, new_id=_token())
    if generation != FIRST:
        _note_generation(connection, tables, generation)
    return str(connection.scalar(select(tables.about.c.id)))


def _note_generation(connection: Connection, tables: Tables, generation: Generation) -> None:
    """Add the table of the generation if it is missing. The first generation has one only if it lacks records."""
    connection.execute(select(tables.about.c.id).with_for_update())  # a second view finds it done
    if not _has_generation(connection, tables):
        tables.generation.create(connection)
        connection.execute(insert(tables.generation).values(generation))


def read_entries(connection: Connection, tables: Tables) -> dict[Shape, Entry]:
    """The tables of aggregates, by the shape of their records."""
    return {entry.shape: entry for entry in migrations.stored_entries(connection, tables)}


def read_kept(connection: Connection, tables: Tables) -> dict[str, str]:
    """The time by which the deleted windows have ended, for each aggregate that has lost some to ``keep``."""
    entries = sorted(read_entries(connection, tables).values(), key=lambda entry: entry.kept_since)
    return {entry.shape.aggregate: entry.kept_since for entry in entries if entry.kept_since}


def grow(
    connection: Connection, tables: Tables, wanted: Mapping[Shape, Iterable[Wanted]], present: Collection[Shape] = ()
) -> dict[Shape, Entry]:
    """Create and extend tables for records with these shapes and measures. Returns all tables.

    ``present`` are the shapes of the pipeline file, as for :func:`surecount.answers.view.entries.home_of`.
    """
    entries = _locked_entries(connection, tables)
    # Shapes without nulls first: they tell the types of new columns.
    for shape in sorted(wanted, key=lambda one: one.has_nulls):
        sums = list(wanted[shape])
        index = f"_identity_{_token()}" if shape.has_nulls else None
        if (old := home_of(shape, entries, present)) is None:
            taken = [one.name for one in entries.values()]
            taken += [one.running.table for one in entries.values() if one.running]
            entry = replace(new_entry(shape, sums, taken), identity=index)
            _create(connection, tables, entry)
            connection.execute(insert(tables.entries), {"name": entry.name, "content": entry.to_json()})
        else:
            typed = old.shape.joined(shape) or old.shape
            entry = replace(old.with_sums(sums), shape=typed, identity=old.identity or index)
            _change(connection, tables, old, entry)
            del entries[old.shape]
        entries[entry.shape] = entry
    return entries


def add_running(connection: Connection, tables: Tables, shapes: Iterable[Shape]) -> dict[Shape, Entry]:
    """Give the entries of these shapes a table of running totals. Returns all entries."""
    entries = _locked_entries(connection, tables)
    tables.running_positions.create(connection, checkfirst=True)
    for shape in shapes:
        if (old := entries.get(shape)) is not None and old.running is None:
            entries[shape] = entry = old.with_running([name for one in entries.values() for name in one.table_names])
            tables.running(entry).create(connection)
            _index_keys(connection, tables.running(entry), entry)
            index_changes(connection, tables.running(entry))
            _change(connection, tables, old, entry)
    return entries


def note_types(connection: Connection, tables: Tables, aggregates: Iterable[Aggregate]) -> None:
    """Keep types and calendars, for questions about aggregates that the pipeline file no longer has."""
    entries = _locked_entries(connection, tables)
    for aggregate in aggregates:
        if (old := entries.get(shape_of(aggregate))) is not None:
            _change(connection, tables, old, old.described(aggregate))


def note_published(connection: Connection, tables: Tables, names: Mapping[str, str | None]) -> dict[Shape, Entry]:
    """Note the aggregate of some published topics, or None to forget one. Returns all entries."""
    entries = _locked_entries(connection, tables)
    for shape, old in entries.items():
        entries[shape] = old.with_published(names)
        _change(connection, tables, old, entries[shape])
    return entries


def note_kept(connection: Connection, tables: Tables, times: Mapping[str, str]) -> dict[Shape, Entry]:
    """Note that the windows of some aggregates are deleted up to a time, by their name. Returns all entries.

    An aggregate without such a window keeps its earlier time, so no answer reports a loss where there is none.
    """
    entries = _locked_entries(connection, tables)
    for shape, old in entries.items():
        if (before := times.get(shape.aggregate, "")) > old.kept_since:
            ended = ended_by(tables.all_keys(old), before)
            if connection.scalar(select(exists().where(ended))):
                entries[shape] = replace(old, kept_since=before)
                _change(connection, tables, old, entries[shape])
    of_all = min((entry.kept_since for entry in entries.values()), default="")
    connection.execute(update(tables.about).values(kept_since=of_all or None))
    return entries


def ended_by(table: Table, time: str) -> ColumnElement[bool]:
    """Whether the window of a row has ended by a time. It starts before that, so the index on the start helps."""
    return (table.c[START] < time) & (table.c[END] <= time)


def _locked_entries(connection: Connection, tables: Tables) -> dict[Shape, Entry]:
    """One view changes tables at a time; the second one finds what the first one has made."""
    connection.execute(select(tables.about.c.id).with_for_update())
    return read_entries(connection, tables)


def _token() -> str:
    return uuid.uuid4().hex[:12]


def _where(table: Table) -> str:
    return quoted(table.schema, table.name)


def _create(connection: Connection, tables: Tables, entry: Entry) -> None:
    """Create those of an aggregate's tables that are missing."""
    tables.add_indexes(entry, _token())
    missing = [table for table in tables.of(entry) if not inspect(connection).has_table(table.name, table.schema)]
    tables.metadata.create_all(connection, missing, checkfirst=False)
    for table in missing:
        index_changes(connection, table)
    if entry.identity is not None:
        _index_identity(connection, tables.windows(entry), entry.identity)
        _index_keys(connection, tables.windows(entry), entry)


def _index_identity(connection: Connection, windows: Table, name: str) -> None:
    columns = identity(windows, in_postgres=connection.dialect.name == POSTGRES)
    execute(connection, f"CREATE UNIQUE INDEX {quoted(name)} ON {_where(windows)} ({columns})")


def _index_keys(connection: Connection, windows: Table, entry: Entry) -> None:
    """Add the index for questions about one key, which cannot use the expressions of the unique one."""
    columns = ", ".join(map(quoted, (*entry.key, START)))
    execute(connection, f"CREATE INDEX _keys_{_token()} ON {_where(windows)} ({columns})")


def _change(connection: Connection, tables: Tables, old: Entry, entry: Entry) -> None:
    """Change the tables of an aggregate from one entry to another. They keep their rows."""
    if entry == old:
        return
    _add_columns(connection, tables.of(old), tables.of(entry))
    if old.running:
        _add_columns(connection, [tables.running(old)], [tables.running(entry)])
    if connection.dialect.name == POSTGRES:
        _alter_keys(connection, tables, old, entry)
    elif entry.identity != old.identity:
        _copy_to_nullable(connection, tables, entry)
    row = update(tables.entries).where(tables.entries.c.name == entry.name)
    connection.execute(row.values(content=entry.to_json()))


def _add_columns(connection: Connection, before: Iterable[Table], after: Iterable[Table]) -> None:
    """Add columns, and rename those of parts. In earlier windows, a new measure is NULL."""
    for old, table in zip(before, after, strict=True):
        names = {column.info["part"]: column.name for column in old.c if column.info}
        for column in table.c:
            if (was := names.get(column.info.get("part"), column.name)) != column.name:
                execute(connection, f"ALTER TABLE {_where(table)} RENAME COLUMN {quoted(was)} TO {quoted(column.name)}")
            elif column.name not in old.c:
                add_column(connection, table, column)


def _alter_keys(connection: Connection, tables: Tables, old: Entry, entry: Entry) -> None:
    """Let key columns of PostgreSQL be NULL, or give a type to those that had only NULL."""
    if entry.identity is None or (entry.identity, entry.shape) == (old.identity, old.shape):
        return
    windows, _, corrections = tables.of(entry)
    if old.identity is None:
        key = inspect(connection).get_pk_constraint(windows.name, windows.schema)["name"]
        execute(connection, f"ALTER TABLE {_where(windows)} DROP CONSTRAINT {quoted(key)}")
        _index_keys(connection, windows, entry)
    else:
        execute(connection, f"DROP INDEX {quoted(windows.schema, old.identity)}")
    for table in (windows, corrections, *([tables.running(entry)] if old.running else [])):
        for column, (_, was), (_, kind) in zip(entry.key, old.shape.key, entry.shape.key, strict=True):
            alter = f"ALTER TABLE {_where(table)} ALTER COLUMN {quoted(column)}"
            execute(connection, f"{alter} DROP NOT NULL")
            if was is NoneType and kind is not NoneType:
                execute(connection, f"{alter} TYPE {table.c[column].type.compile(connection.dialect)} USING NULL")
    _index_identity(connection, windows, entry.identity)


def _copy_to_nullable(connection: Connection, tables: Tables, entry: Entry) -> None:
    """Let key columns of SQLite be NULL. It cannot alter a column, so the rows are copied to new tables."""
    windows, _, corrections = tables.of(entry)
    copies = {"temp._windows": windows, "temp._corrections": corrections}
    for copy, table in copies.items():
        columns = ", ".join(quoted(column.name) for column in table.c)
        execute(connection, f"CREATE TABLE {copy} AS SELECT {columns} FROM {_where(table)}")
        execute(connection, f"DROP TABLE {_where(table)}")
    _create(connection, tables, entry)
    for copy, table in copies.items():
        execute(connection, f"INSERT INTO {_where(table)} SELECT * FROM {copy}")
        execute(connection, f"DROP TABLE {copy}")


def drop(connection: Connection, tables: Tables) -> None:
    """Drop all tables of a view, if there are any, and their schema. Fails if other objects depend on them."""
    drop_tables(connection, tables)
    if tables.namespace.schema is not None and inspect(connection).has_schema(tables.namespace.schema):
        execute(connection, f"DROP SCHEMA {quoted(tables.namespace.schema)}")


def drop_tables(connection: Connection, tables: Tables) -> None:
    """Like :func:`drop`, but the schema stays."""
    if not inspect(connection).has_table(tables.entries.name, schema=tables.namespace.schema):
        return
    names = [quoted(tables.namespace.schema, name) for name in _names(connection, tables)]
    if connection.dialect.name == POSTGRES:  # all at once, since the policy of one table may read another
        names = [", ".join(names)]
    for name in names:
        execute(connection, f"DROP TABLE {name}")


def replace_main(connection: Connection, spare: Tables, main: Namespace, aside: Namespace | None = None) -> None:
    """Replace the main tables with the spare ones, which get their rights. Raises RightsError if they cannot.

    It does so, too, if an SQL view in SQLite would fail. The former ones are put ``aside``, or else dropped.
    """
    if aside is not None:
        drop(connection, Tables(aside))
    if main.schema is not None:
        _replace_in_schema(connection, spare, Tables(main), aside.schema if aside else None)
        return
    with dependents.keeping_sql_views(connection):
        if aside is None:
            drop(connection, Tables(main))
        else:
            _rename(connection, Tables(main), aside)
        _rename(connection, spare, main)


def check_triggers(connection: Connection, tables: Tables) -> None:
    """Raise RightsError if somebody has put a trigger on one of a view's tables."""
    if exist(connection, tables):
        dependents.check_triggers(connection, tables.namespace.schema, _names(connection, tables))


def table_set(connection: Connection, tables: Tables) -> TableSet:
    """The tables that a view has in PostgreSQL; none if it has not begun."""
    assert tables.namespace.schema is not None
    if not exist(connection, tables):
        return TableSet(tables.namespace.schema, (), {})
    return TableSet(tables.namespace.schema, _names(connection, tables), read_entries(connection, tables))


def _replace_in_schema(connection: Connection, spare: Tables, main: Tables, aside: str | None) -> None:
    present, new = table_set(connection, main), table_set(connection, spare)
    if not inspect(connection).has_schema(present.schema):
        connection.execute(CreateSchema(present.schema))
    rights = Handover(connection, present)
    if aside is None:
        drop_tables(connection, main)
    else:
        rights.retire(aside)
    for name in new.names:
        execute(connection, f"ALTER TABLE {quoted(new.schema, name)} SET SCHEMA {quoted(present.schema)}")
    execute(connection, f"DROP SCHEMA {quoted(new.schema)}")
    rights.give(new._replace(schema=present.schema))


def _rename(connection: Connection, tables: Tables, to: Namespace) -> None:
    """Give the tables in SQLite another prefix."""
    for name in _names(connection, tables):
        new = to.prefix + name.removeprefix(tables.namespace.prefix)
        execute(connection, f"ALTER TABLE {quoted(name)} RENAME TO {quoted(new)}")


def _names(connection: Connection, tables: Tables) -> list[str]:
    """The names of those tables of a view that exist."""
    existing = set(inspect(connection).get_table_names(schema=tables.namespace.schema))
    possible = [*tables.names(read_entries(connection, tables).values()), tables.generation.name]
    return [name for name in possible if name in existing]
