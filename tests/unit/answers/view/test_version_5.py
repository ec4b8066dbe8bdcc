"""Tables of 0.5.0 are migrated, also under other people's SQL.

They have the prices of ada, bob and eve, a correction and a running total of ada, and a sum called ``updated_at``.
"""

import json
from contextlib import closing
from pathlib import Path

import pytest

from tests.support.adjusted_view import CORRECTIONS, RESULTS, Topics
from tests.support.filled_view import shop, window
from tests.support.measured_view import ask
from tests.support.plain_sql import plain_sql
from tests.support.running import put_running

KEPT = Path(__file__).parent / "version_5"
SUMS = [{"field": "price", "type": "decimal", "scale": 2}, "updated_at"]


def output(customer, hour, price, number, *, late=False):
    content = {"key": {"customer": customer}, "sum": {"price": price, "updated_at": number}}
    return json.loads(window(customer, hour, 1, 1, late=late)) | content


@pytest.fixture
def sql(view):
    with plain_sql(view) as connection:
        connection.run((KEPT / ("postgres.sql" if connection.is_postgres else "sqlite.sql")).read_text())
        yield connection
        if connection.is_postgres:
            connection.run("DROP PUBLICATION IF EXISTS of_shop")


@pytest.fixture
def topics():
    kept = Topics()
    for arguments in (("ada", 0, "9.00", 1), ("bob", 0, "99.00", 2), ("eve", 0, "250.00", 10**30 + 1)):
        kept.write(output(*arguments))
    kept.write(output("ada", 0, "0.50", 3, late=True))
    assert [len(kept.records[topic, 0]) for topic in (RESULTS, CORRECTIONS)] == [3, 1]
    return kept


def test_answers_stay_and_sql_views_get_right(view, sql, topics):
    pipeline = shop(view, key=["customer"], sum=SUMS, running="1 s")
    sql.run("CREATE VIEW large AS SELECT customer FROM per_customer WHERE price >= 100")
    if sql.is_postgres:
        sql.run("""CREATE MATERIALIZED VIEW copied AS SELECT * FROM per_customer;
            CREATE PUBLICATION of_shop FOR TABLES IN SCHEMA shop""")

    with closing(topics.store(pipeline)) as store:
        assert [row["sum"]["price"] for row in ask(pipeline, with_open=True)] == ["9.50", "99.00", "250.00", "7.25"]
        assert topics.audit(pipeline).balanced
        assert sql.values("SELECT * FROM large") == ["eve"]
        [migrated_at] = sql.values("SELECT updated_at FROM _view WHERE version = 7")
        tables = [f"per_customer{suffix}" for suffix in ("", "_all_keys", "_corrections", "_running")]
        for table in tables:
            assert sql.values(f"SELECT DISTINCT updated_at_2 FROM {table}") == [migrated_at]

        topics.write(output("bob", 0, "1.00", 1, late=True))
        topics.read(store)
        put_running(store, [output("bob", 1, "1.00", 1)])
    assert sorted(sql.values("SELECT * FROM large")) == ["bob", "eve"]
    for table in tables:
        assert sql.values(f"SELECT count(*) FROM {table} WHERE updated_at_2 > '{migrated_at}'") == [1]
    assert topics.audit(pipeline).balanced
