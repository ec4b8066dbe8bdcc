"""Read who may use the tables of a schema in PostgreSQL: owners, grants, row security and publications.

Names of roles, and all clauses, are quoted for SQL.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection
from dataclasses import dataclass
from typing import Any, NamedTuple

from sqlalchemy import Connection

_ROW_FILTERS_SINCE = 15
"""The version of PostgreSQL from which a publication may have a row filter and a list of columns."""

_GRANTEE = "CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END"
_IN_SCHEMA = "JOIN pg_namespace n ON n.oid = c.relnamespace AND n.nspname = %(schema)s"

_TABLES = f"""
    SELECT c.relname, c.relowner::regrole::text, c.relrowsecurity, c.relforcerowsecurity, c.relreplident,
        ARRAY(SELECT attname::text FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped),
        EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid AND indisprimary)
    FROM pg_class c {_IN_SCHEMA} WHERE c.relkind = 'r' AND c.relname = ANY(%(names)s)
"""
_GRANTS = f"""
    SELECT c.relname, {_GRANTEE}, privilege_type, is_grantable, NULL
    FROM pg_class c {_IN_SCHEMA}, aclexplode(coalesce(c.relacl, acldefault('r', c.relowner)))
    UNION ALL
    SELECT c.relname, {_GRANTEE}, privilege_type, is_grantable, a.attname::text
    FROM pg_class c {_IN_SCHEMA} JOIN pg_attribute a ON a.attrelid = c.oid AND NOT a.attisdropped, aclexplode(a.attacl)
"""
_POLICIES = """
    SELECT tablename, policyname, concat_ws(
        ' ', 'AS', permissive, 'FOR', cmd,
        'TO', (SELECT string_agg(quote_ident(role), ', ' ORDER BY role) FROM unnest(roles) role),
        'USING (' || qual || ')', 'WITH CHECK (' || with_check || ')'
    )
    FROM pg_policies WHERE schemaname = %(schema)s
"""
_PUBLISHED_PART = """concat_ws(
    ' ',
    (SELECT '(' || string_agg(quote_ident(attname), ', ' ORDER BY attname) || ')'
     FROM pg_attribute WHERE attrelid = c.oid AND attnum = ANY(r.prattrs)),
    'WHERE (' || pg_get_expr(r.prqual, c.oid) || ')'
)"""
_PUBLICATIONS = f"""
    SELECT c.relname, p.pubname, {{part}}
    FROM pg_publication_rel r JOIN pg_publication p ON p.oid = r.prpubid JOIN pg_class c ON c.oid = r.prrelid
    {_IN_SCHEMA}
"""
_PUBLISHING_CHANGES = """
    SELECT tablename FROM pg_publication_tables JOIN pg_publication USING (pubname)
    WHERE schemaname = %(schema)s AND (pubupdate OR pubdelete)
"""
_IDENTITY_INDEXES = f"""
    SELECT c.relname, (
        SELECT string_agg(quote_ident(attname), ', ' ORDER BY place)
        FROM unnest(i.indkey) WITH ORDINALITY AS key (number, place)
        JOIN pg_attribute ON attrelid = c.oid AND attnum = number WHERE place <= i.indnkeyatts
    )
    FROM pg_index i JOIN pg_class c ON c.oid = i.indrelid {_IN_SCHEMA} WHERE i.indisreplident AND NOT i.indisprimary
"""
_SCHEMA_GRANTS = f"""
    SELECT {_GRANTEE}, privilege_type, is_grantable
    FROM pg_namespace, aclexplode(coalesce(nspacl, acldefault('n', nspowner))) WHERE nspname = %(schema)s
"""
_SCHEMA_OWNER = "SELECT nspowner::regrole::text FROM pg_namespace WHERE nspname = %(schema)s"
_DEFAULT_GRANTS = f"""
    SELECT {_GRANTEE}, privilege_type, is_grantable
    FROM pg_default_acl d LEFT JOIN pg_namespace n ON n.oid = d.defaclnamespace, aclexplode(d.defaclacl)
    WHERE pg_get_userbyid(d.defaclrole) = current_user AND d.defaclobjtype = 'r'
        AND (d.defaclnamespace = 0 OR n.nspname = %(schema)s)
"""
_WITH_ROW_SECURITY = f"SELECT c.relname FROM pg_class c {_IN_SCHEMA} WHERE c.relrowsecurity"


class Grant(NamedTuple):
    """A privilege of a role or of ``PUBLIC``: on a schema, a table, or one ``column`` of a table."""

    grantee: str
    privilege: str
    is_grantable: bool
    column: str | None = None


class Policy(NamedTuple):
    """A policy of row security. ``clauses`` follow the table in ``CREATE POLICY``."""

    name: str
    clauses: str


class Publication(NamedTuple):
    """A publication that lists a table. ``clauses`` has its columns and its row filter, if there are any."""

    name: str
    clauses: str


@dataclass(frozen=True)
class TableRights:
    """Who may use a table.

    - ``is_forced``: row security holds for the owner, too.
    - ``replica_identity``: as ``relreplident``.
    - ``identity_columns``: those of the replica identity's index, unless that is the primary key.
    - ``publishes_changes``: a publication has its updates or deletes, so these need a replica identity.
    """

    owner: str
    grants: frozenset[Grant]
    has_row_security: bool = False
    is_forced: bool = False
    policies: frozenset[Policy] = frozenset()
    publications: frozenset[Publication] = frozenset()
    replica_identity: str = "d"
    identity_columns: str | None = None
    publishes_changes: bool = False
    columns: tuple[str, ...] = ()
    has_primary_key: bool = False

    @property
    def access(self) -> tuple[object, ...]:
        """All that decides who gets which of its rows."""
        return self.owner, self.grants, self.has_row_security, self.is_forced, self.policies, self.publications


def of_tables(connection: Connection, schema: str, names: Collection[str]) -> dict[str, TableRights]:
    """The rights on those of some tables that exist, by name."""
    has_row_filters = int((connection.dialect.server_version_info or (0,))[0]) >= _ROW_FILTERS_SINCE
    published_part = _PUBLISHED_PART if has_row_filters else "''"
    grants = _by_table(connection, _GRANTS, schema, Grant)
    policies = _by_table(connection, _POLICIES, schema, Policy)
    publications = _by_table(connection, _PUBLICATIONS.format(part=published_part), schema, Publication)
    identity_columns = dict(_rows(connection, _IDENTITY_INDEXES, schema))
    publishing = {name for (name,) in _rows(connection, _PUBLISHING_CHANGES, schema)}
    tables = _rows(connection, _TABLES, schema, names=[*names])
    return {
        name: TableRights(
            owner=owner,
            grants=frozenset(grants[name]),
            has_row_security=has_row_security,
            is_forced=is_forced,
            policies=frozenset(policies[name]),
            publications=frozenset(publications[name]),
            replica_identity=identity,
            identity_columns=identity_columns.get(name),
            publishes_changes=name in publishing,
            columns=tuple(columns),
            has_primary_key=has_primary_key,
        )
        for name, owner, has_row_security, is_forced, identity, columns, has_primary_key in tables
    }


def of_schema(connection: Connection, schema: str) -> frozenset[Grant]:
    """The grants on a schema, those of its owner too."""
    return frozenset(Grant(*row) for row in _rows(connection, _SCHEMA_GRANTS, schema))


def owner_of_schema(connection: Connection, schema: str) -> str:
    """The owner of a schema that exists."""
    [(owner,)] = _rows(connection, _SCHEMA_OWNER, schema)
    return str(owner)


def by_default(connection: Connection, schema: str) -> frozenset[Grant]:
    """The grants that default privileges put on a table which this user creates in a schema."""
    return frozenset(Grant(*row) for row in _rows(connection, _DEFAULT_GRANTS, schema))


def with_row_security(connection: Connection, schema: str) -> set[str]:
    """The tables of a schema that have row security. Unlike :func:`of_tables`, this locks none."""
    return {name for (name,) in _rows(connection, _WITH_ROW_SECURITY, schema)}


def _by_table(connection: Connection, query: str, schema: str, kind: type[Any]) -> defaultdict[str, list[Any]]:
    by_table = defaultdict(list)
    for table, *members in _rows(connection, query, schema):
        by_table[table].append(kind(*members))
    return by_table


def _rows(connection: Connection, query: str, schema: str, **more: object) -> list[Any]:
    driver: Any = connection.connection.driver_connection
    return [*driver.execute(query, {"schema": schema, **more})]
