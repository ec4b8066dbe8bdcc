"""Tables are created, extended and replaced, in SQLite and in PostgreSQL."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from surecount.answers.view.database import Database
from surecount.answers.view.positions import Position, read_progress
from surecount.answers.view.records import Shape
from surecount.answers.view.store import FencedError, Store, check_replaceable, drop_spare
from surecount.errors import SurecountError
from surecount.model import config
from tests.support.examples import full_suite_only
from tests.support.postgres import PASSWORD, Postgres, needs_postgres
from tests.support.view_batches import RESULTS, SHAPE, Connect, batch_of, ends, record, rows


def test_changed_aggregates_get_columns_and_tables(store: Store, connect: Connect) -> None:
    """New sums are new columns, another key is another table. Names of fields can be anything."""
    odd = {"Amount": 2, "amount": 1, "count": 3, "x" * 99: 4, "x" * 98: 5, 'a"b%s': 6, "window_start": 7}
    number_key = Shape("per_customer", (("customer", int),))
    batch = batch_of(record(sum=odd), record(7), record(aggregate="other", key={"partition": "p"}))
    store.write(batch, {}, ends(batch))
    assert store.entries[number_key].name == "per_customer_2"
    [row] = rows(store)
    assert sorted(int(row[column]) for column in store.entries[SHAPE].sums.values()) == [1, 2, 3, 4, 5, 6, 7]
    # Another view finds them, with or without the aggregates in its pipeline file.
    other = Store(connect(), "shop", {SHAPE: [*odd]})
    assert other.entries == store.entries
    other.close()


def test_rebuilt_tables_replace_the_present_ones(store: Store, connect: Connect) -> None:
    batch = batch_of(record(count=9))
    store.write(batch, {}, ends(batch))
    for count in (4, 5):
        drop_spare("shop", connect())
        spare = Store(connect(), "shop", {SHAPE: ["amount"]}, is_spare=True)
        again = batch_of(record(count=count))
        spare.write(again, {}, ends(again))
        spare.replace_main()
        spare.close()
    # Its positions are the same, but not its tables.
    with pytest.raises((FencedError, SurecountError)):
        store.write(batch_of(record(), begin=1), ends(batch), {RESULTS: Position(2)})
    now = Store(connect(), "shop", {SHAPE: ["amount"]})
    assert [row["count"] for row in rows(now)] == [5]
    now.close()
    assert read_progress(connect(), "shop") == ({RESULTS: Position(1)}, [])


@full_suite_only
def test_many_views_may_begin_at_once(connect: Connect) -> None:
    with ThreadPoolExecutor(8) as pool:
        stores = list(pool.map(lambda _: Store(connect(), "shop", {SHAPE: ["amount"]}), range(8)))
    assert len({store.id for store in stores}) == 1
    for store in stores:
        store.close()


@needs_postgres
def test_a_rebuild_keeps_rights_and_names_what_depends_on_the_tables(postgres: Postgres, tmp_path: Path) -> None:
    (tmp_path / "password").write_text(PASSWORD)
    database = Database("granted", config.Store(store=postgres.url, password_file=str(tmp_path / "password")))
    Store(database, "granted", {SHAPE: ["amount"]}).close()
    with postgres.connect() as connection:
        connection.execute('CREATE ROLE "A reader"; GRANT USAGE ON SCHEMA granted TO PUBLIC')
        connection.execute('GRANT SELECT ON granted.per_customer TO "A reader"')
        connection.execute("CREATE VIEW mine AS SELECT * FROM granted.per_customer")
        with pytest.raises(SurecountError, match="view mine depends on table"):
            check_replaceable("granted", database)
        connection.execute("DROP VIEW mine")
        check_replaceable("granted", database)
        spare = Store(database, "granted", {SHAPE: ["amount"]}, is_spare=True)
        spare.replace_main()
        spare.close()
        connection.execute('SET ROLE "A reader"; SELECT * FROM granted.per_customer')
    database.close()
