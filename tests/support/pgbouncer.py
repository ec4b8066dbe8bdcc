"""A real PgBouncer in transaction mode, before a database of a test's PostgreSQL."""

from __future__ import annotations

import os
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from typing import Any

import psycopg
import pytest

from surecount._util.waiting import wait_until
from surecount.cluster.local.ports import pick
from tests.support.postgres import PASSWORD, Postgres

PROGRAM = shutil.which("pgbouncer") or shutil.which("pgbouncer", path="/usr/sbin")

needs_pgbouncer = pytest.mark.release
"""Marks a test that runs PgBouncer."""

SESSIONS = 2
_CONFIG = """
[databases]
pooled = host=127.0.0.1 port={server}
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = {port}
unix_socket_dir =
auth_type = scram-sha-256
auth_file = {users}
pool_mode = transaction
default_pool_size = {sessions}
server_round_robin = 1
"""
# PgBouncer itself sets the name of each client's application.
_STATE = """
SELECT 'setting ' || name FROM pg_settings WHERE source = 'session' AND name <> 'application_name'
UNION ALL SELECT 'table ' || relname FROM pg_class WHERE relnamespace = pg_my_temp_schema()
UNION ALL SELECT 'statement ' || statement FROM pg_prepared_statements
UNION ALL SELECT 'cursor ' || name FROM pg_cursors WHERE name <> ''
UNION ALL SELECT 'advisory lock ' || objid FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid()
"""


@dataclass(frozen=True)
class PgBouncer:
    """All clients share :data:`SESSIONS` sessions, and consecutive transactions get different ones."""

    port: int

    @property
    def url(self) -> str:
        return f"postgres://ada@127.0.0.1:{self.port}/pooled"

    @contextmanager
    def sessions(self) -> Iterator[list[psycopg.Connection[Any]]]:
        """Hold all sessions at once, each in a transaction of another program."""
        with ExitStack() as held:
            clients = [
                held.enter_context(psycopg.connect(self.url, password=PASSWORD, prepare_threshold=None))
                for _ in range(SESSIONS)
            ]
            assert len({client.execute("SELECT pg_backend_pid()").fetchone() for client in clients}) == SESSIONS
            yield clients

    def left_behind(self) -> list[str]:
        """What earlier clients have left in the sessions."""
        with self.sessions() as clients:
            return [row[0] for client in clients for row in client.execute(_STATE)]

    def answers(self) -> bool:
        with suppress(psycopg.OperationalError), self.sessions():
            return True
        return False


@contextmanager
def running_pgbouncer(postgres: Postgres) -> Iterator[PgBouncer]:
    """Run it until the end of the block, before a new database whose time zone and dates are not those of a view."""
    assert PROGRAM is not None
    with postgres.connect() as connection:
        connection.execute("DROP DATABASE IF EXISTS pooled WITH (FORCE)")
        connection.execute("CREATE DATABASE pooled")
        connection.execute("ALTER DATABASE pooled SET timezone = 'Asia/Tokyo'")
        connection.execute("ALTER DATABASE pooled SET datestyle = 'German'")
    bouncer = PgBouncer(pick(set()))
    config, users, log = (postgres.folder / f"pgbouncer.{ending}" for ending in ("ini", "users", "log"))
    users.write_text(f'"ada" "{PASSWORD}"\n')
    config.write_text(_CONFIG.format(server=postgres.port, port=bouncer.port, users=users, sessions=SESSIONS))
    as_user = ["--user=postgres"] if os.getuid() == 0 else []  # it refuses to run as root
    with log.open("wb") as output:
        process = subprocess.Popen([PROGRAM, *as_user, config], cwd="/", stdout=output, stderr=output)
    try:
        wait_until(bouncer.answers, 120, "PgBouncer to answer", seen=log.read_text)
        yield bouncer
    finally:
        process.kill()
        process.wait()
