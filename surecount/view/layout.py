"""Create, extend, replace and drop the tables of a view. Each function runs in a transaction of its caller."""

from __future__ import annotations

import uuid
from collections.abc import Iterable, Mapping

from sqlalchemy import Connection, func, insert, inspect, select, text, update
from sqlalchemy.schema import CreateSchema, SetColumnComment

from surecount.errors import SurecountError
from surecount.view.bulk import execute, quoted
from surecount.view.records import Shape
from surecount.view.tables import POSTGRES, Entry, Namespace, Tables, new_entry

VERSION = 1
"""The version of the tables. Another one needs ``--rebuild``."""

_GRANTS = text("""
    WITH objects (spare, rights) AS (
        SELECT 'SCHEMA ' || quote_ident(:spare), nspacl FROM pg_namespace WHERE nspname = :main
        UNION ALL
        SELECT 'TABLE ' || to_regclass(quote_ident(:spare) || '.' || quote_ident(relname)), relacl
        FROM pg_class JOIN pg_namespace n ON n.oid = relnamespace WHERE nspname = :main
    )
    SELECT concat_ws(' ', 'GRANT', privilege_type, 'ON', spare, 'TO', coalesce(quote_ident(rolname), 'PUBLIC'))
    FROM objects, aclexplode(rights) LEFT JOIN pg_roles r ON r.oid = grantee WHERE spare IS NOT NULL
""")
"""Selects the statements that grant the rights on one schema and its tables on another one."""


def prepare(connection: Connection, tables: Tables, pipeline: str) -> str:
    """Create the view's own tables if they are missing. Returns the id of the view.

    Raises SurecountError if the tables are another pipeline's, or of another version.
    """
    schema = tables.namespace.schema
    if connection.dialect.name == POSTGRES:
        encoding = connection.exec_driver_sql("SHOW server_encoding").scalar_one()
        if encoding != "UTF8":
            raise SurecountError(
                f"the database has the encoding {encoding}, which lacks characters that keys may have",
                "create one with: createdb --encoding UTF8 --template template0 NAME",
            )
    if not inspect(connection).has_table(tables.about.name, schema=schema):
        if schema is not None:
            # Two views may begin at once. IF NOT EXISTS does not help them, and needs the right to create a schema.
            connection.execute(select(func.pg_advisory_xact_lock(func.hashtext(schema))))
            if not inspect(connection).has_schema(schema):
                connection.execute(CreateSchema(schema))
        tables.metadata.create_all(connection)
    found = connection.execute(select(*tables.about.c["id", "pipeline", "version"])).first()
    if found is None:
        found_id = uuid.uuid4().hex[:12]
        connection.execute(insert(tables.about), {"id": found_id, "pipeline": pipeline, "version": VERSION})
        return found_id
    if found.pipeline != pipeline:
        raise SurecountError(
            f"the database holds the view of pipeline {found.pipeline!r}, not of {pipeline!r}",
            "set view.store to another one",
        )
    if found.version != VERSION:
        raise SurecountError(
            f"the view's tables have version {found.version}, and this surecount writes version {VERSION}",
            "`surecount view PIPELINE --rebuild` makes new ones",
        )
    return str(found.id)


def read_entries(connection: Connection, tables: Tables) -> dict[Shape, Entry]:
    """The tables of aggregates, by the shape of their records."""
    rows = connection.execute(select(*tables.entries.c["name", "content"]))
    found = [Entry.of_json(row.name, row.content) for row in rows]
    return {entry.shape: entry for entry in found}


def grow(connection: Connection, tables: Tables, wanted: Mapping[Shape, Iterable[str]]) -> dict[Shape, Entry]:
    """Create the tables and columns that are missing for records with these shapes and sums. Returns all tables."""
    # One view at a time; the second one finds what the first one has made.
    connection.execute(select(tables.about.c.id).with_for_update())
    entries = read_entries(connection, tables)
    for shape, names in wanted.items():
        sums = list(names)
        if (old := entries.get(shape)) is None:
            entry = new_entry(shape, sums, [one.name for one in entries.values()])
            tables.add_indexes(entry, uuid.uuid4().hex[:12])
            tables.metadata.create_all(connection, tables.of(entry))
            connection.execute(insert(tables.entries), {"name": entry.name, "content": entry.to_json()})
        else:
            entry = old.with_sums(sums)
            if entry.sums != old.sums:
                _add_columns(connection, tables, entry, old)
        entries[shape] = entry
    return entries


def _add_columns(connection: Connection, tables: Tables, entry: Entry, old: Entry) -> None:
    """Add columns for new sums. They are NULL in the windows before."""
    kind = "numeric" if connection.dialect.name == POSTGRES else "BLOB"
    for table in tables.of(entry):
        for field, column in entry.sums.items():
            if field not in old.sums:
                where = quoted(table.schema, table.name)
                execute(connection, f"ALTER TABLE {where} ADD COLUMN {quoted(column)} {kind}")
                if connection.dialect.supports_comments:
                    connection.execute(SetColumnComment(table.c[column]))
    connection.execute(
        update(tables.entries).where(tables.entries.c.name == entry.name).values(content=entry.to_json())
    )


def drop(connection: Connection, tables: Tables) -> None:
    """Drop all tables of a view, if there are any. Fails if other objects of the database depend on them."""
    names = set(inspect(connection).get_table_names(schema=tables.namespace.schema))
    if tables.entries.name in names:
        mine = [name for name in tables.names(read_entries(connection, tables).values()) if name in names]
        for name in mine:
            execute(connection, f"DROP TABLE {quoted(tables.namespace.schema, name)}")
    if tables.namespace.schema is not None and inspect(connection).has_schema(tables.namespace.schema):
        execute(connection, f"DROP SCHEMA {quoted(tables.namespace.schema)}")


def replace_main(connection: Connection, spare: Tables, main: Namespace) -> None:
    """Replace the main tables with the spare ones. Whoever could read those can read these."""
    if main.schema is not None:
        for grant in connection.scalars(_GRANTS, {"main": main.schema, "spare": spare.namespace.schema}).all():
            execute(connection, grant)
    drop(connection, Tables(main))
    if spare.namespace.schema is not None:
        execute(connection, f"ALTER SCHEMA {quoted(spare.namespace.schema)} RENAME TO {quoted(main.schema)}")
        return
    for name in spare.names(read_entries(connection, spare).values()):
        new = name.removeprefix(spare.namespace.prefix)
        execute(connection, f"ALTER TABLE {quoted(name)} RENAME TO {quoted(new)}")
