"""A real logical replica of a view stays equal to it through the migration from 0.5.0, and through both rebuilds."""

from contextlib import closing
from pathlib import Path

import psycopg
import pytest

from surecount._util.waiting import wait_until
from surecount.answers.view.database import Database
from surecount.answers.view.fill import shapes
from surecount.answers.view.layout import Generation
from surecount.answers.view.store import Store
from surecount.answers.view.switch_trial import check_views
from tests.support.filled_view import shop
from tests.support.postgres import PASSWORD, needs_postgres, running_postgres
from tests.support.view_batches import batch_of, ends, record

pytestmark = needs_postgres

OF_0_5_0 = (Path(__file__).parent / "version_5" / "postgres.sql").read_text()
SUMS = [{"field": "price", "type": "decimal", "scale": 2}, "updated_at"]
ROWS = "SELECT * FROM shop.per_customer ORDER BY customer, window_start"


@pytest.fixture(scope="module")
def server():
    with running_postgres() as postgres:
        with postgres.connect() as connection:
            connection.execute("ALTER SYSTEM SET wal_level = logical")
            connection.execute("ALTER SYSTEM SET wal_retrieve_retry_interval = '100ms'")
        postgres.kill()
        postgres.start()
        yield postgres


def database_with_old_tables(server, name):
    with server.connect() as connection:
        connection.execute(f"CREATE DATABASE {name}")
    url = f"{server.url.removesuffix('postgres')}{name}"
    connection = psycopg.connect(url, password=PASSWORD, autocommit=True, prepare_threshold=None)
    connection.execute(OF_0_5_0)
    return url, connection


@pytest.mark.parametrize("published", ["TABLE shop.per_customer", "TABLES IN SCHEMA shop"])
def test_a_subscriber_stays_equal(server, published, monkeypatch):
    monkeypatch.setenv("VIEW_PASSWORD", PASSWORD)
    name = published.split()[0].lower()
    url, source = database_with_old_tables(server, f"{name}_source")
    _, replica = database_with_old_tables(server, f"{name}_replica")
    pipeline = shop({"store": url, "password_env": "VIEW_PASSWORD"}, key=["customer"], sum=SUMS, running="1 s")

    def write(customer, generation=1, *, is_spare=False):
        store = Store(database, "shop", shapes(pipeline), is_spare=is_spare, generation=Generation(generation))
        store.keep_running(store.entries)
        batch = batch_of(record(customer, sum={"price": "1.50", "updated_at": 1}), topic_partition=(customer, 0))
        store.write(batch, {}, ends(batch))
        return closing(store)

    def wait_until_equal(customer):
        rows = source.execute(ROWS).fetchall()
        assert customer in [row[0] for row in rows]
        wait_until(lambda: replica.execute(ROWS).fetchall() == rows, 60, "the replica", seen=server._log_end)

    with source, replica, closing(Database("shop", pipeline.view)) as database:
        source.execute(f"CREATE PUBLICATION totals FOR {published}")
        source.execute(f"SELECT pg_create_logical_replication_slot('{name}_copy', 'pgoutput')")
        replica.execute(
            f"CREATE SUBSCRIPTION {name}_copy CONNECTION '{url}?password={PASSWORD}' PUBLICATION totals "
            "WITH (create_slot = false, copy_data = false)"
        )
        replica.execute("ALTER TABLE shop._view ADD updated_at timestamptz")  # the step for an upgrade
        for suffix in ("", "_all_keys", "_corrections", "_running"):
            replica.execute(f"ALTER TABLE shop.per_customer{suffix} ADD updated_at_2 timestamptz")
        with write("migrated"):
            pass
        wait_until(lambda: len(replica.execute(ROWS).fetchall()) == 4, 60, "the replica", seen=server._log_end)

        check_views(pipeline, shapes(pipeline), pytest.fail)
        with write("refilled", is_spare=True) as store:
            store.replace_main()
        wait_until_equal("refilled")
        with write("rebuilt", 2) as store:
            store.switch()
        with write("later", 2):
            wait_until_equal("later")
        assert replica.execute("SELECT count(*) FROM shop.per_customer WHERE count > 0").fetchall() == [(2,)]
