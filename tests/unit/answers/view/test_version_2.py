"""Tables of version 2 (a result of ada with a correction, and a partial one of a null key) open, and take measures."""

import json
import sqlite3
from contextlib import closing
from pathlib import Path

from sqlalchemy import select

from surecount.answers.view.database import Database
from surecount.answers.view.tables import Namespace, Tables
from tests.support.filled_view import fill, shop, window
from tests.support.measured_view import ask, encoded

KEPT = Path(__file__).parent / "version_2"
KEY = [{"field": "customer", "optional": True}, {"field": "shard", "type": "int"}]


def state(pipeline):
    """The view's id and version."""
    database = Database("shop", pipeline.view)
    about = Tables(Namespace.of("shop", in_postgres=database.is_postgres)).about
    with database.connect() as connection:
        return tuple(connection.execute(select(about.c.id, about.c.version)).one())


def test_old_tables_answer_and_take_measures(view, request):
    if "password_env" in view:
        with request.getfixturevalue("postgres").connect() as connection:
            connection.execute((KEPT / "postgres.sql").read_text())
    else:
        with closing(sqlite3.connect(view["store"].removeprefix("sqlite:///"))) as connection:
            connection.executescript((KEPT / "sqlite.sql").read_text())
    old, new = shop(view, key=KEY), shop(view, key=KEY, max=["amount"])
    old_id, version = state(old)
    assert version == 2

    fill(old, old.view, [])
    assert [(row["sum"]["amount"], "partial" in row) for row in ask(old)] == [(10**40 - 5, False), (7, True)]
    assert [row["count"] for row in ask(old, group_by=["week"], zone="Asia/Tokyo")] == [13]
    new_id, version = state(old)
    assert version == 7 and new_id != old_id  # so a view of version 2 that still runs is fenced

    records = (json.loads(window("ada", hour, 1, 9, late=not hour)) | {"max": {"amount": 9}} for hour in (0, 2))
    fill(new, new.view, encoded(*records))
    assert [row["max"]["amount"] for row in ask(new)] == [None, None, 9]
    assert state(new)[0] == new_id
