"""A real PostgreSQL as a process in a folder, on a free port."""

from __future__ import annotations

import os
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import psutil
import psycopg
import pytest

from surecount._util.waiting import wait_until
from surecount.cluster.local.ports import HOST, pick

_FOLDERS = [
    *sorted(Path("/usr/lib/postgresql").glob("*/bin"), reverse=True),
    Path(shutil.which("postgres") or "").parent,
]
BIN = next((folder for folder in _FOLDERS if (folder / "initdb").exists()), None)

needs_postgres = pytest.mark.release
"""Marks a test that runs PostgreSQL."""

PASSWORD = "s3cret-of-the-view"


class Postgres:
    """A server with the superuser ``ada``, who logs in with :data:`PASSWORD`."""

    def __init__(self, folder: Path, host: str = HOST, port: int | None = None) -> None:
        assert BIN is not None, "PostgreSQL is missing: run .ci/install"
        self.folder, self.host, self.port = folder, host, port or pick(set())
        # It refuses to run as root. Debian's package has made this user.
        self._user: dict[str, Any] = (
            {"user": "postgres", "group": "postgres", "extra_groups": []} if os.getuid() == 0 else {}
        )
        password = folder / "password"
        password.write_text(PASSWORD)
        for path in (folder, password) if self._user else ():
            shutil.chown(path, "postgres", "postgres")
        self._run("initdb", "-D", str(folder / "data"), "-U", "ada", "-A", "scram-sha-256", "-E", "UTF8",
                  "--locale", "C.UTF-8", "--pwfile", str(password), "--wal-segsize", "1", "--no-sync")  # fmt: skip
        with (folder / "data" / "pg_hba.conf").open("a") as rules:
            rules.write("host all all samenet scram-sha-256\n")
        self._server: subprocess.Popen[bytes] | None = None

    def _run(self, program: str, *arguments: str) -> None:
        subprocess.run([f"{BIN}/{program}", *arguments], cwd="/", check=True, capture_output=True, **self._user)

    @property
    def url(self) -> str:
        return f"postgresql://ada@{self.host}:{self.port}/postgres"

    def start(self) -> None:
        """Start the server if it does not run, after a kill too, and wait until it answers."""
        if self._server is not None:
            return
        log = (self.folder / "postgres.log").open("ab")
        settings = [f"port={self.port}", f"listen_addresses={self.host}", f"unix_socket_directories={self.folder}",
                    "shared_buffers=64MB", "max_connections=40"]  # fmt: skip
        command = [f"{BIN}/postgres", "-D", str(self.folder / "data"), *(w for s in settings for w in ("-c", s))]
        self._server = subprocess.Popen(command, cwd="/", stdout=log, stderr=log, start_new_session=True, **self._user)
        wait_until(self._answers, 180, "PostgreSQL to answer", seen=self._log_end)

    def _log_end(self) -> str:
        return (self.folder / "postgres.log").read_text(errors="replace")[-2_000:]

    def _answers(self) -> bool:
        with suppress(psycopg.OperationalError), self.connect():
            return True
        return False

    def connect(self) -> psycopg.Connection[Any]:
        return psycopg.connect(self.url, password=PASSWORD, autocommit=True, connect_timeout=5)

    def rows(self, query: str) -> list[tuple[Any, ...]]:
        with self.connect() as connection:
            return connection.execute(query).fetchall()

    def set_read_only(self, value: bool) -> None:
        """Refuse or allow writes, as on a standby."""
        with self.connect() as connection:
            connection.execute(f"ALTER SYSTEM SET default_transaction_read_only = {value}")
            connection.execute("SELECT pg_reload_conf()")

    def set_full(self, value: bool) -> None:
        """Let no table grow beyond 1 MiB, as if the disk were full. That needs no separate disk."""
        assert self._server is not None
        server = psutil.Process(self._server.pid)
        backends = [one for one in server.children() if "postgres: ada" in " ".join(one.cmdline())]
        limit = str((1 << 20) + (1 << 16)) if value else "unlimited"
        for process in (server, *backends):
            # A process that has ended meanwhile is no problem.
            command = ["prlimit", f"--fsize={limit}:", f"--pid={process.pid}"]
            subprocess.run(command, cwd="/", check=process is server, capture_output=True, **self._user)

    def kill(self) -> None:
        """Kill all processes of the server at once. While one of them lives, a new server would refuse to start."""
        if self._server is not None:
            backends = psutil.Process(self._server.pid).children()  # each has its own process group
            self._server.kill()
            self._server.wait()
            for backend in backends:
                with suppress(psutil.NoSuchProcess):
                    backend.kill()
            # They stay zombies until the system's first process collects them, which may take seconds.
            wait_until(lambda: not any(map(_lives, backends)), 60, "PostgreSQL's processes to end")
            self._server = None


def _lives(process: psutil.Process) -> bool:
    with suppress(psutil.NoSuchProcess):
        return process.status() != psutil.STATUS_ZOMBIE
    return False


@contextmanager
def running_postgres() -> Iterator[Postgres]:
    """Run a server until the end of the block.

    Its folder is not in pytest's, which only the user who runs the tests can enter.
    """
    with TemporaryDirectory(prefix="postgres-") as folder:
        server = Postgres(Path(folder))
        server.start()
        try:
            yield server
        finally:
            server.kill()
