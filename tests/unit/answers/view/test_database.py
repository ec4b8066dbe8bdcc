"""Connections to databases: secrets, time limits, and what errors mean."""

from __future__ import annotations

import socket
from pathlib import Path

import pytest

from surecount.answers.view import database as database_module
from surecount.answers.view.database import Database, RefusedDataError, TooLongError, UnavailableError
from surecount.answers.view.secret_files import secret
from surecount.errors import SurecountError
from surecount.model import config
from tests.support.postgres import PASSWORD, Postgres, needs_postgres
from tests.support.proxy import Break, Proxy


@needs_postgres
@pytest.mark.parametrize("step", [b"pg_catalog.version", b"pg_backend_pid"])
def test_a_server_that_is_silent_after_the_login_is_left(
    step: bytes, postgres: Postgres, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("VIEW_PASSWORD", PASSWORD)
    monkeypatch.setattr(database_module, "_CONNECT_S", 1)
    proxy = Proxy(postgres.port)
    url = postgres.url.replace(str(postgres.port), str(proxy.port))
    database = Database("shop", config.Store(store=url, password_env="VIEW_PASSWORD"))
    silent = proxy.once(Break(step, "silent"))
    with pytest.raises(UnavailableError):
        database.connect()
    assert silent.happened.is_set()
    database.connect().close()
    database.close()
    proxy.close()


@needs_postgres
def test_the_limit_of_a_login_ends_with_it(postgres: Postgres, monkeypatch: pytest.MonkeyPatch) -> None:
    """Also if SQLAlchemy opens a lost connection again."""
    monkeypatch.setenv("VIEW_PASSWORD", PASSWORD)
    monkeypatch.setattr(database_module, "_CONNECT_S", 1)
    database = Database("shop", config.Store(store=postgres.url, password_env="VIEW_PASSWORD"))
    with database.connect() as connection:
        connection.invalidate()
        with database.begin(connection):
            connection.exec_driver_sql("SELECT pg_sleep(1.5)")
    database.close()


@needs_postgres
def test_a_password_file_that_goes_away_is_an_outage(postgres: Postgres, tmp_path: Path) -> None:
    file = tmp_path / "password"
    file.write_text(PASSWORD)
    database = Database("shop", config.Store(store=postgres.url, password_file=str(file)))
    database.connect().close()
    database.close()
    file.unlink()
    with pytest.raises(UnavailableError, match="cannot be read"):
        database.connect()


@needs_postgres
def test_a_new_connection_has_the_present_password(postgres: Postgres, tmp_path: Path) -> None:
    file = tmp_path / "password"
    file.write_text("first")
    with postgres.connect() as owner:
        owner.execute("CREATE ROLE rotating LOGIN SUPERUSER PASSWORD 'first'")
    store = config.Store(store=postgres.url.replace("//ada@", "//rotating@"), password_file=str(file))
    database = Database("shop", store)
    database.connect().close()
    with postgres.connect() as owner:
        owner.execute("ALTER ROLE rotating PASSWORD 'second'")
    database.close()
    with pytest.raises(UnavailableError, match="password"):
        database.connect()
    file.write_text("second")
    database.connect().close()
    database.close()


@needs_postgres
def test_a_password_file_may_have_a_byte_order_mark(postgres: Postgres, tmp_path: Path) -> None:
    file = tmp_path / "password"
    file.write_text(PASSWORD, encoding="utf-8-sig")
    database = Database("shop", config.Store(store=postgres.url, password_file=str(file)))
    database.connect().close()
    database.close()


@pytest.mark.parametrize("content", [b"", b"\n", b"a\nb", b"a\0", b"\xff"])
def test_a_secret_has_to_be_one_line(content: bytes, tmp_path: Path) -> None:
    (tmp_path / "secret").write_bytes(content)
    with pytest.raises(SurecountError, match="does not hold one line"):
        secret(str(tmp_path / "secret"), None)


@pytest.mark.parametrize(
    ("statement", "error", "message"),
    [
        ("INSERT INTO t VALUES (NULL)", RefusedDataError, "NOT NULL"),
        ("SELECT * FROM other", UnavailableError, "no view has filled it yet"),
        (
            "WITH RECURSIVE r AS (SELECT 1 UNION ALL SELECT 1 FROM r) SELECT count(*) FROM r",
            TooLongError,
            "took longer",
        ),
    ],
)
def test_errors_of_sqlite_tell_bad_data_from_an_outage(
    statement: str, error: type[Exception], message: str, tmp_path: Path
) -> None:
    database = Database("shop", config.Store(store=f"sqlite:///{tmp_path}/shop.db"))
    with database.connect() as connection:
        with database.begin(connection):
            connection.exec_driver_sql("CREATE TABLE t (x NOT NULL)")
        limit_s = 0.05 if error is TooLongError else None
        with pytest.raises(error, match=message), database.begin(connection, limit_s):
            connection.exec_driver_sql(statement)


def test_a_reader_creates_no_file(tmp_path: Path) -> None:
    with pytest.raises(UnavailableError):
        Database("shop", config.Store(store=f"sqlite:///{tmp_path}/shop.db"), read_only=True).connect()
    assert [*tmp_path.iterdir()] == []


@needs_postgres
def test_a_session_gives_up_its_temporary_tables(postgres, monkeypatch):
    """Otherwise PostgreSQL cannot freeze, and refuses all writes after two billion transactions."""
    monkeypatch.setenv("VIEW_PASSWORD", PASSWORD)
    database = Database("shop", config.Store(store=postgres.url, password_env="VIEW_PASSWORD"))
    with database.connect() as connection:
        with database.begin(connection):
            connection.exec_driver_sql("CREATE TEMP TABLE staging (n int)")
        for kept_s, is_kept in ((3600, True), (0, False)):
            monkeypatch.setattr(database_module, "TEMPORARY_S", kept_s)
            with database.begin(connection):
                assert connection.exec_driver_sql("SELECT to_regclass('staging') IS NOT NULL").scalar() == is_kept
    database.close()


@needs_postgres
def test_a_list_of_hosts_is_tried_in_order(postgres, monkeypatch):
    monkeypatch.setenv("VIEW_PASSWORD", PASSWORD)
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        url = postgres.url.replace("@", f"@127.0.0.1:{closed.getsockname()[1]},")
        database = Database("shop", config.Store(store=f"{url}?connect_timeout=5", password_env="VIEW_PASSWORD"))
        with database.snapshot() as connection:
            assert connection.exec_driver_sql("SELECT inet_server_port()").scalar() == postgres.port
    database.close()
