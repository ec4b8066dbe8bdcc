"""Hand the rights on a view's tables in PostgreSQL over to the tables that replace them (docs/guides/queries.md).

The schema stays, and with it its owner, grants, default privileges and publications. Only tables move in and out. No
role reads more than before at any moment: new tables are sealed while they are filled, and get their rights in the
transaction that moves them. Each function runs in a transaction of its caller.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from typing import NamedTuple
from uuid import uuid4

import psycopg
from sqlalchemy import Connection

from surecount.answers.view import replicas, rights
from surecount.answers.view.bulk import execute, quoted
from surecount.answers.view.entries import Entry, home_of
from surecount.answers.view.records import Shape
from surecount.answers.view.rights import Grant, TableRights
from surecount.errors import SurecountError

_ABOUT = "_view"
_PASSING_ERRORS = ("08", "40", "53", "57", "58", "55P03")
"""Beginnings of SQLSTATE that blame no statement: connection, deadlock, resources, shutdown, disk, lock timeout."""
_IDENTITIES = {"f": "FULL", "n": "NOTHING"}


class RightsError(SurecountError):
    """New tables cannot get the rights of the present ones. Nothing was replaced."""

    def __init__(self, message: str, hint: str = "", *, exit_code: int = 1) -> None:
        super().__init__(message, hint, exit_code=exit_code)


class TableSet(NamedTuple):
    """The tables of a view: their schema, all their names, and the entries of their aggregates."""

    schema: str
    names: Collection[str]
    entries: Mapping[Shape, Entry]

    @property
    def of_aggregates(self) -> set[str]:
        """The names of the tables with results."""
        return {name for entry in self.entries.values() for name in entry.table_names}


def seal(connection: Connection, staged: TableSet, main_schema: str) -> None:
    """Let only their owner read tables that are being filled.

    Default privileges may have opened them. Row security also stops members of ``pg_read_all_data``.
    """
    owner = rights.owner_of_schema(connection, staged.schema)
    on_schema = rights.of_schema(connection, staged.schema)
    _change_grants(connection, f"SCHEMA {quoted(staged.schema)}", on_schema, _only_of(owner, on_schema))
    guarded = staged.of_aggregates | rights.with_row_security(connection, main_schema)
    for name, table in rights.of_tables(connection, staged.schema, staged.names).items():
        where = quoted(staged.schema, name)
        _change_grants(connection, f"TABLE {where}", table.grants, _only_of(table.owner, table.grants))
        if name in guarded and not table.has_row_security:
            execute(connection, f"ALTER TABLE {where} ENABLE ROW LEVEL SECURITY")


class Handover:
    """The rights on the ``present`` tables, as they are now. The methods raise RightsError."""

    def __init__(self, connection: Connection, present: TableSet) -> None:
        self._connection, self._present = connection, present
        self._rights = rights.of_tables(connection, present.schema, present.names)
        self._by_default = rights.by_default(connection, present.schema)
        self._published = replicas.published(connection, present.schema, present.names)

    def retire(self, schema: str) -> None:
        """Move the present tables to a new schema, and out of their publications. They keep their other rights."""
        connection, present = self._connection, self._present
        execute(connection, f"CREATE SCHEMA {quoted(schema)}")
        created = rights.of_schema(connection, schema)
        of_owner = _only_of(rights.owner_of_schema(connection, schema), created)
        usage = {grant for grant in rights.of_schema(connection, present.schema) if grant.privilege == "USAGE"}
        _change_grants(connection, f"SCHEMA {quoted(schema)}", created, of_owner | usage)
        for name, table in self._rights.items():
            where = quoted(present.schema, name)
            for publication in table.publications:
                with self._keeping(f"the publication {publication.name}", name, _own_publication(publication.name)):
                    execute(connection, f"ALTER PUBLICATION {quoted(publication.name)} DROP TABLE {where}")
            with self._keeping("the owner", name, _join(table.owner)):
                execute(connection, f"ALTER TABLE {where} SET SCHEMA {quoted(schema)}")

    def give(self, new: TableSet) -> None:
        """Give the rights to sealed tables. They have the present ones' names by now, so policies refer to them."""
        self._check_publications_stay(new)
        self._check_names_stay(new)
        sealed = rights.of_tables(self._connection, new.schema, new.names)
        for name, table in sorted(sealed.items()):
            wanted = self._rights.get(name) or self._for_new_table(table, is_own=name not in new.of_aggregates)
            self._give_owner(new.schema, name, table, wanted)
            self._give_publications(new.schema, name, table, wanted)
            self._publish_again(new.schema, name)  # before row security, which may hide rows even from the owner
            self._give_row_security(new.schema, name, table, wanted)
            self._give_grants(new.schema, name, wanted)

    def check_subscribers(self, new: TableSet) -> None:
        """Refuse tables and columns that a publication would add. A subscriber that lacks one stops for all tables."""
        tables = rights.of_tables(self._connection, new.schema, new.names)
        for name, publications in sorted(self._published.items()):
            listed = {publication.name for publication in self._rights[name].publications}
            for publication in sorted({one.name for one in publications} - listed):
                # It is for the whole schema.
                for table in sorted(new.of_aggregates - self._rights.keys()):
                    raise RightsError(
                        f"the publication {publication} would get {self._named(table)}, which its subscribers lack",
                        "let it list its tables, and add that one after the switch",
                    )
            added = set(tables[name].columns) - set(self._rights[name].columns) if name in tables else set()
            for publication in sorted(one.name for one in publications if added and not one.has_column_list):
                raise RightsError(
                    f"the subscribers of {publication} lack the new column {min(added)} of {self._named(name)}",
                    "take the table out of that publication, and let them copy it again after the switch",
                )

    def _publish_again(self, schema: str, name: str) -> None:
        """Send subscribers a TRUNCATE and all new rows. They would otherwise keep those of the old table."""
        for publication in self._published.get(name, ()):
            if not publication.has_truncates:
                raise RightsError(
                    f"the subscribers of {publication.name} would keep the old rows of {self._named(name)}",
                    f"run: ALTER PUBLICATION {quoted(publication.name)} "
                    "SET (publish = 'insert, update, delete, truncate')",
                )
        if name in self._published:
            replicas.write_again(self._connection, schema, name)

    def _for_new_table(self, sealed: TableRights, *, is_own: bool) -> TableRights:
        """The rights on a table that has no predecessor.

        Each query reads the view's own tables, so those are like ``_view``. An aggregate may be an old one under a new
        name. So default privileges hold only for roles that read all present ones, and row security hides its rows.
        """
        if is_own and (about := self._rights.get(_ABOUT)):
            return TableRights(about.owner, frozenset(grant for grant in about.grants if grant.column is None))
        earlier = [table for name, table in self._rights.items() if name in self._present.of_aggregates]
        by_default = {grant for grant in self._by_default if all(_selects(grant.grantee, table) for table in earlier)}
        has_row_security = any(table.has_row_security for table in earlier)
        return replace(sealed, grants=sealed.grants | by_default, has_row_security=has_row_security)

    def _check_publications_stay(self, new: TableSet) -> None:
        for name in sorted(self._rights.keys() - {*new.names}):
            for publication in sorted(self._rights[name].publications):
                raise RightsError(
                    f"the publication {publication.name} has {self._named(name)}, which the new tables lack",
                    f"keep its aggregate, or run: {self._unpublish(publication.name, name)}",
                )

    def _check_names_stay(self, new: TableSet) -> None:
        """After a change of its key, an aggregate has a second table. Its successor gets the name of the first."""
        for entry in new.entries.values():
            if (earlier := home_of(entry.shape, self._present.entries)) is None:
                continue
            for was, name in zip(earlier.table_names, entry.table_names, strict=False):
                if name in self._rights and self._rights[name].access != self._rights[was].access:
                    raise RightsError(
                        f"the rows of {self._named(was)} would be in {self._named(name)}, which has other rights",
                        "give both tables the same owner, grants, policies and publications",
                    )

    def _give_owner(self, schema: str, name: str, table: TableRights, wanted: TableRights) -> None:
        if wanted.owner == table.owner:
            return
        connection = self._connection
        # PostgreSQL gives a table only to a role that could have created it.
        on_schema = rights.of_schema(connection, schema)
        may_create = any(grant.grantee == wanted.owner and grant.privilege == "CREATE" for grant in on_schema)
        with self._keeping("the owner", name, _join(wanted.owner)):
            if not may_create:
                execute(connection, f"GRANT CREATE ON SCHEMA {quoted(schema)} TO {wanted.owner}")
            execute(connection, f"ALTER TABLE {quoted(schema, name)} OWNER TO {wanted.owner}")
            if not may_create:
                execute(connection, f"REVOKE CREATE ON SCHEMA {quoted(schema)} FROM {wanted.owner}")

    def _give_row_security(self, schema: str, name: str, table: TableRights, wanted: TableRights) -> None:
        connection, where = self._connection, quoted(schema, name)
        if wanted.has_row_security != table.has_row_security:
            change = "ENABLE" if wanted.has_row_security else "DISABLE"
            execute(connection, f"ALTER TABLE {where} {change} ROW LEVEL SECURITY")
        if wanted.is_forced:
            execute(connection, f"ALTER TABLE {where} FORCE ROW LEVEL SECURITY")
        for policy in sorted(wanted.policies):
            fix = (
                "change it to a condition that fits the old and the new columns, such as: "
                f"ALTER POLICY {quoted(policy.name)} ON {quoted(self._present.schema, name)} USING (false)"
            )
            with self._keeping(f"the policy {policy.name}", name, fix):
                execute(connection, f"CREATE POLICY {quoted(policy.name)} ON {where} {policy.clauses}")

    def _give_publications(self, schema: str, name: str, table: TableRights, wanted: TableRights) -> None:
        connection, where = self._connection, quoted(schema, name)
        use_whole_rows = f"run: ALTER TABLE {quoted(self._present.schema, name)} REPLICA IDENTITY FULL"
        with self._keeping("the replica identity", name, use_whole_rows):
            if wanted.replica_identity in _IDENTITIES:
                execute(connection, f"ALTER TABLE {where} REPLICA IDENTITY {_IDENTITIES[wanted.replica_identity]}")
            elif wanted.identity_columns is not None:
                index = f"_replica_{uuid4().hex[:12]}"
                execute(connection, f"CREATE UNIQUE INDEX {index} ON {where} ({wanted.identity_columns})")
                execute(connection, f"ALTER TABLE {where} REPLICA IDENTITY USING INDEX {index}")
        needs_key = wanted.replica_identity not in _IDENTITIES and wanted.identity_columns is None
        if wanted.publishes_changes and needs_key and not table.has_primary_key:
            what = f"{self._named(name)} is published, but with optional keys its successor has no primary key"
            raise RightsError(what, use_whole_rows)
        for publication in sorted(wanted.publications):
            fix = f"run: {self._unpublish(publication.name, name)}, and add the table again after the switch"
            with self._keeping(f"the publication {publication.name}", name, fix, _own_publication(publication.name)):
                add = f"ADD TABLE {where} {publication.clauses}"
                execute(connection, f"ALTER PUBLICATION {quoted(publication.name)} {add}")
                # Only an update tells whether the filter and the columns fit the replica identity.
                column = quoted(table.columns[0])
                execute(connection, f"UPDATE {where} SET {column} = {column} WHERE false")

    def _give_grants(self, schema: str, name: str, wanted: TableRights) -> None:
        """A grant on a column ends with that column."""
        connection = self._connection
        table = rights.of_tables(connection, schema, [name])[name]
        grants = frozenset(grant for grant in wanted.grants if grant.column in (None, *table.columns))
        with self._keeping("the grants", name, _join(wanted.owner)):
            _change_grants(connection, f"TABLE {quoted(schema, name)}", table.grants, grants)

    @contextmanager
    def _keeping(self, what: str, name: str, fix: str, if_denied: str | None = None) -> Iterator[None]:
        """Turn PostgreSQL's refusal of a statement into a RightsError."""
        try:
            yield
        except psycopg.Error as error:
            if error.sqlstate is None or error.sqlstate.startswith(_PASSING_ERRORS):
                raise
            why = ": ".join(filter(None, (error.diag.message_primary, error.diag.message_detail)))
            is_denied = isinstance(error, psycopg.errors.InsufficientPrivilege)
            hint = if_denied if is_denied and if_denied else fix
            raise RightsError(f"new tables cannot keep {what} of {self._named(name)}: {why}", hint) from None

    def _named(self, name: str) -> str:
        return f"{self._present.schema}.{name}"

    def _unpublish(self, publication: str, name: str) -> str:
        return f"ALTER PUBLICATION {quoted(publication)} DROP TABLE {quoted(self._present.schema, name)}"


def _join(role: str) -> str:
    return f"make the view's user a member of that role: GRANT {role} TO USER_OF_THE_VIEW"


def _own_publication(name: str) -> str:
    return f"let the view's user own the publication: ALTER PUBLICATION {quoted(name)} OWNER TO USER_OF_THE_VIEW"


def _selects(grantee: str, table: TableRights) -> bool:
    """Whether a role has a grant to read all columns of a table."""
    readers = {grant.grantee for grant in table.grants if grant.privilege == "SELECT" and grant.column is None}
    return grantee in readers or "PUBLIC" in readers


def _only_of(role: str, grants: frozenset[Grant]) -> frozenset[Grant]:
    return frozenset(grant for grant in grants if grant.grantee == role)


def _change_grants(connection: Connection, target: str, present: frozenset[Grant], wanted: frozenset[Grant]) -> None:
    """Revoke and grant on a ``target``, such as ``TABLE x``, until it has the wanted grants."""
    for grant in present - wanted:
        execute(connection, f"REVOKE {_privilege(grant)} ON {target} FROM {grant.grantee} CASCADE")
    for grant in wanted - present:
        option = " WITH GRANT OPTION" if grant.is_grantable else ""
        execute(connection, f"GRANT {_privilege(grant)} ON {target} TO {grant.grantee}{option}")


def _privilege(grant: Grant) -> str:
    return grant.privilege if grant.column is None else f"{grant.privilege} ({quoted(grant.column)})"
