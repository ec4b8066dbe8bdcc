"""Connections to PostgreSQL and SQLite, and what their errors mean."""

from __future__ import annotations

import os
import select
import socket
import sqlite3
import threading
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any
from urllib.parse import quote, urlencode, urlsplit

import psycopg
from sqlalchemy import Connection, Engine, NullPool, create_engine, event
from sqlalchemy.exc import DisconnectionError, SQLAlchemyError

from surecount._util import clock, private
from surecount.answers.view.key_types import POSTGRES
from surecount.answers.view.places import url_of
from surecount.answers.view.secret_files import secret
from surecount.answers.view.sqlite_functions import register
from surecount.errors import SurecountError
from surecount.model import config

_DATA_ERRORS = ("22", "23", "54")
"""Classes of SQLSTATE that blame the data: data exception, integrity constraint, program limit."""
_CANCELED = "57014"
_NO_TABLE = ("42P01", "3F000")
_CACHE_KIB = 64 * 1024
_PAGE_BYTES = 16 * 1024
"""SQLite makes system calls for each page that it writes."""
_CONNECT_S = 5
_LIMIT = "limit"
_POOLED = "pooled"
_RENEWED = "renewed"
TEMPORARY_S = 60.0
"""How long a session keeps its temporary tables."""
_GRACE_S = 1.0
"""PostgreSQL cancels a slow statement itself. Only a silent server is cut off."""
# Prepared statements would not work through PgBouncer.
_CONNECTION = {
    "prepare_threshold": None,
    "keepalives_idle": 10,
    "keepalives_interval": 3,
    "keepalives_count": 3,
    "tcp_user_timeout": 20_000,
}

_KEEPALIVES = {"tcp_keepalives_idle": 10, "tcp_keepalives_interval": 3, "tcp_keepalives_count": 3}
"""The server drops a client that is gone, with its locks."""
_TRANSACTION = {"timezone": "UTC", "datestyle": "ISO", "idle_in_transaction_session_timeout": "10s"}
"""Set in each transaction: behind a pooler such as PgBouncer, other programs get the session next."""


class UnavailableError(SurecountError):
    """A database does not answer, or refuses all work: it is down, full, read-only, or does not know the user."""


class TooLongError(UnavailableError):
    """A statement took longer than it may. The database works."""


class RefusedDataError(SurecountError):
    """A database refuses the data. Trying again is no use."""


class Database:
    """A database of the ``[view]`` table. Errors name it without its password.

    - ``read_only``: only SELECT works, and a missing SQLite file is not created.
    - ``timeout_s``: the limit of each :meth:`begin`.
    """

    def __init__(self, name: str, setting: config.Store, *, read_only: bool = False, timeout_s: float = 60) -> None:
        """``name`` is that of the pipeline, after which the default file is called."""
        self.url = url_of(name, setting)
        self.is_postgres = self.url.startswith("postgresql:")
        self._name, self._setting, self._read_only, self._timeout_s = name, setting, read_only, timeout_s
        self._had_password = False
        settings = _TRANSACTION | {"statement_timeout": str(int(timeout_s * 1000))}
        self._settings = _set("LOCAL", settings | ({"transaction_read_only": "on"} if read_only else {}))
        self._engine = self._postgres(name) if self.is_postgres else self._sqlite()

    def __str__(self) -> str:
        return self.url.partition("?")[0]

    def for_reading(self, timeout_s: float) -> Database:
        """The same database, with read-only connections of its own."""
        return Database(self._name, self._setting, read_only=True, timeout_s=timeout_s)

    def identity(self) -> str:
        """What tells it from a copy, which has the same tables. Raises UnavailableError."""
        if self.is_postgres:
            return str(self)
        path = Path(self.url.removeprefix("sqlite:///")).resolve()
        try:
            return f"{path} {path.stat().st_ino}"
        except OSError as error:
            raise UnavailableError(f"{self}: {error.strerror}") from error

    def connect(self) -> Connection:
        """Open a connection. Raises UnavailableError."""
        with self.errors():
            return self._engine.connect()

    def close(self) -> None:
        """Close idle connections."""
        self._engine.dispose()

    @contextmanager
    def begin(self, connection: Connection, timeout_s: float | None = None) -> Iterator[None]:
        """Run a transaction. Raises UnavailableError or RefusedDataError; then it is unknown whether it is committed.

        A server that is connected but does not answer is cut off after ``timeout_s``.
        """
        limit_s = (timeout_s or self._timeout_s) + (_GRACE_S if self.is_postgres else 0)
        driver: Any = connection.connection.driver_connection
        timer = _limit(driver, limit_s)
        try:
            with self.errors(), connection.begin():
                if self.is_postgres:
                    connection.exec_driver_sql(self._settings)
                    self._renew_temporary_tables(connection)
                yield
        finally:
            timer.cancel()

    def _renew_temporary_tables(self, connection: Connection) -> None:
        """No vacuum reaches them. As long as one exists, the whole database cannot be frozen beyond its age."""
        if self._read_only or is_pooled(connection):
            return
        if clock.monotonic() - connection.info.setdefault(_RENEWED, clock.monotonic()) >= TEMPORARY_S:
            connection.exec_driver_sql("DISCARD TEMP")
            connection.info[_RENEWED] = clock.monotonic()

    @contextmanager
    def snapshot(self) -> Iterator[Connection]:
        """Give a connection whose reads all see one state of the database. Raises as :meth:`begin`."""
        with self.connect() as connection:
            if self.is_postgres:
                connection.execution_options(isolation_level="REPEATABLE READ")
            with self.begin(connection):
                yield connection

    @contextmanager
    def errors(self) -> Iterator[None]:
        """Convert the errors of all drivers."""
        try:
            yield
        except OverflowError:  # SQLite's driver
            raise RefusedDataError(f"{self}: an integer has more than 64 bits") from None
        except (SQLAlchemyError, psycopg.Error, sqlite3.Error) as error:
            raise self._convert(getattr(error, "orig", None) or error) from None

    def _convert(self, cause: BaseException) -> SurecountError:
        state = getattr(cause, "sqlstate", None) or ""
        reason = (str(cause).strip().splitlines() or [type(cause).__name__])[0]
        if state == _CANCELED or reason == "interrupted":
            return TooLongError(f"{self}: the statement took longer than {self._timeout_s:g} s")
        if state in _NO_TABLE or reason.startswith("no such table"):
            return UnavailableError(f"{self}: no view has filled it yet")
        is_data = state.startswith(_DATA_ERRORS) or isinstance(cause, sqlite3.IntegrityError | sqlite3.DataError)
        is_data |= reason.startswith("too many columns")  # SQLite has no code for this limit
        return (RefusedDataError if is_data else UnavailableError)(f"{self}: {reason}")

    def _password(self) -> str | None:
        """Read the password. A file that could be read before may be away for a moment, while it is replaced."""
        try:
            password = secret(self._setting.password_file, self._setting.password_env)
        except SurecountError as error:
            if self._had_password:
                raise UnavailableError(f"{self}: {error.message}") from None
            raise
        self._had_password = True
        return password

    def _postgres(self, name: str) -> Engine:
        engine = create_engine(
            _for_sqlalchemy(self.url),
            connect_args={"connect_timeout": _CONNECT_S, "application_name": f"surecount view {name}", **_CONNECTION},
            hide_parameters=True, pool_size=4, max_overflow=4, pool_timeout=_CONNECT_S,
        )  # fmt: skip

        @event.listens_for(engine, "do_connect")
        def _log_in(_dialect: Any, record: Any, arguments: Any, parameters: dict[str, Any]) -> psycopg.Connection[Any]:
            if (password := self._password()) is not None:
                parameters["password"] = password
            connection = psycopg.connect(*arguments, **parameters)
            # SQLAlchemy and _prepare ask the server questions, too. Transactions have their own limit.
            record.info[_LIMIT] = _limit(connection, _CONNECT_S)
            return connection

        @event.listens_for(engine, "checkout")
        def _check(connection: psycopg.Connection[Any], _record: Any, _proxy: Any) -> None:
            """Leave an idle connection that the server has ended. This asks the system, not the server."""
            arrived = select.poll()
            arrived.register(connection.fileno(), select.POLLIN)
            if arrived.poll(0):
                raise DisconnectionError

        @event.listens_for(engine, "connect")
        def _prepare(connection: psycopg.Connection[Any], record: Any) -> None:
            # A pooler tells its clients process ids that it has made up.
            serving = connection.execute("SELECT pg_backend_pid()").fetchone()
            record.info[_POOLED] = serving != (connection.info.backend_pid,)
            if not record.info[_POOLED]:
                connection.execute(_set("SESSION", _KEEPALIVES))
            connection.commit()
            record.info.pop(_LIMIT).cancel()

        return engine

    def _sqlite(self) -> Engine:
        path = Path(self.url.removeprefix("sqlite:///")).resolve()
        mode = "rw" if self._read_only else "rwc"

        def connect() -> sqlite3.Connection:
            if not self._read_only:
                with suppress(OSError):  # SQLite then says what is wrong
                    private.make_file(path)  # its other files get the mode of this one
            connection = sqlite3.connect(
                f"file:{quote(str(path))}?mode={mode}", uri=True, timeout=_CONNECT_S, isolation_level=None,
                check_same_thread=False,
            )  # fmt: skip
            register(connection)
            # Readers and the writer do not wait for each other. After a power failure the last commits may be gone, but
            # positions and data together.
            if self._read_only:
                connection.execute("PRAGMA query_only = ON")
            else:
                connection.execute(f"PRAGMA page_size = {_PAGE_BYTES}")  # only a new file takes it
                _switch_to_wal(connection)
                # With many keys, a batch changes pages all over the index. Each is written once only if it stays here.
                connection.execute(f"PRAGMA cache_size = -{_CACHE_KIB}")
            connection.execute("PRAGMA synchronous = NORMAL")
            return connection

        engine = create_engine("sqlite://", creator=connect, poolclass=NullPool, hide_parameters=True)

        @event.listens_for(engine, "begin")
        def _begin(connection: Connection) -> None:
            connection.exec_driver_sql("BEGIN" if self._read_only else "BEGIN IMMEDIATE")

        return engine


def read_clock(connection: Connection) -> int:
    """The database's clock, in ms since 1970."""
    now = (
        "SELECT floor(extract(epoch FROM clock_timestamp()) * 1000)::bigint"
        if connection.dialect.name == POSTGRES
        else "SELECT CAST((julianday('now') - 2440587.5) * 86400000 AS INTEGER)"
    )
    return int(connection.exec_driver_sql(now).scalar_one())


def is_pooled(connection: Connection) -> bool:
    """Whether a connection to PostgreSQL passes a pooler. Then nothing of ours may outlast a transaction."""
    return bool(connection.info[_POOLED])


def _for_sqlalchemy(url: str) -> str:
    """SQLAlchemy takes libpq's list of hosts only as parameters."""
    parts = urlsplit(url)
    user, at, hosts = parts.netloc.rpartition("@")
    if "," in hosts:
        listed = [urlsplit(f"//{host}") for host in hosts.split(",")]
        names, ports = ",".join(one.hostname or "" for one in listed), ",".join(str(one.port or 5432) for one in listed)
        query = "&".join(filter(None, [urlencode({"host": names, "port": ports}), parts.query]))
        url = f"postgresql://{user}{at}{parts.path}?{query}"
    return url.replace("postgresql:", "postgresql+psycopg:", 1)


def _set(scope: str, settings: Mapping[str, object]) -> str:
    return "; ".join(f"SET {scope} {name} = '{value}'" for name, value in settings.items())


def _switch_to_wal(connection: sqlite3.Connection) -> None:
    """If several views do this at once to a new file, SQLite refuses some without waiting for the lock."""
    until_s = clock.monotonic() + _CONNECT_S
    while True:
        try:
            connection.execute("PRAGMA journal_mode = WAL")
            return
        except sqlite3.OperationalError as error:
            if error.sqlite_errorcode != sqlite3.SQLITE_BUSY or clock.monotonic() > until_s:
                raise
        clock.sleep(0.01)


def _limit(driver: psycopg.Connection[Any] | sqlite3.Connection, timeout_s: float) -> threading.Timer:
    """End a connection after a time, unless the timer is cancelled before.

    A driver waits forever for a server that is silent.
    """

    def cut() -> None:
        with suppress(OSError, psycopg.Error, sqlite3.Error):  # it has ended meanwhile
            if isinstance(driver, sqlite3.Connection):
                driver.interrupt()
            else:
                with socket.socket(fileno=os.dup(driver.fileno())) as copy:
                    copy.shutdown(socket.SHUT_RDWR)

    timer = threading.Timer(timeout_s, cut)
    timer.daemon = True
    timer.start()
    return timer
