"""Connections to databases: secrets, time limits, and what errors mean."""

from __future__ import annotations

from pathlib import Path

import pytest

from surecount import config
from surecount.view import database as database_module
from surecount.view.database import Database, UnavailableError
from tests.support.postgres import PASSWORD, Postgres, needs_postgres
from tests.support.proxy import Break, Proxy


@needs_postgres
@pytest.mark.parametrize("step", [b"pg_catalog.version", b"SET timezone"])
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
