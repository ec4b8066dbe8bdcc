"""Batches and positions are written together or not at all, in SQLite and in PostgreSQL."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal
from pathlib import Path
from typing import Any

import pytest
from sqlalchemy import select

from surecount import config
from surecount.errors import SurecountError
from surecount.view import database as database_module
from surecount.view.database import Database, RefusedDataError, UnavailableError
from surecount.view.records import Batch, Missing, Shape
from surecount.view.store import FencedError, Position, Store, check_replaceable, drop_spare, read_progress
from tests.support.examples import full_suite_only
from tests.support.postgres import PASSWORD, Postgres, needs_postgres
from tests.support.proxy import Break, Proxy

RESULTS, CORRECTIONS = ("shop.results", 0), ("shop.corrections", 0)
SHAPE = Shape("per_customer", (("customer", str),))
Connect = Callable[..., Database]


def record(customer: object = "ada", minute: int = 0, count: int = 1, late: bool = False, **more: Any) -> bytes:
    content = {
        "aggregate": "per_customer",
        "key": {"customer": customer},
        "start": f"2026-01-31T23:{minute:02}:00Z",
        "end": f"2026-01-31T23:{minute + 1:02}:00Z",
        "count": count,
        "sum": {"amount": 1},
        **({"late_by_ms": 5} if late else {}),
        **more,
    }
    return json.dumps(content).encode()


def batch_of(*values: bytes, begin: int = 0, topic_partition: tuple[str, int] = RESULTS) -> Batch:
    batch = Batch()
    for offset, value in enumerate(values, begin):
        batch.add(topic_partition, offset, value)
    return batch


def ends(batch: Batch) -> dict[tuple[str, int], Position]:
    return {one: Position(end) for one, end in batch.ends.items()}


def rows(store: Store, shape: Shape = SHAPE) -> list[dict[str, Any]]:
    """The windows of an aggregate as the database has them."""
    table = store.tables.windows(store.entries[shape])
    with store._database.begin(store._connection):
        found = store._connection.execute(select(table).order_by(*table.primary_key)).mappings()
        return [dict(row) for row in found]


@pytest.fixture
def store(connect: Connect) -> Iterator[Store]:
    opened = Store(connect(), "shop", {SHAPE: ["amount"]})
    yield opened
    opened.close()


def test_a_correction_is_added_to_the_result_or_comes_first(store: Store) -> None:
    late = batch_of(record(count=2, late=True), topic_partition=CORRECTIONS)
    store.write(late, {}, ends(late))
    assert rows(store) == [
        {
            "customer": "ada",
            "window_start": "2026-01-31T23:00:00.000Z",
            "window_end": "2026-01-31T23:01:00.000Z",
            "count": 2,
            "late": 2,
            "amount": 1,
        }
    ]
    result = batch_of(record(count=3), record("bob"))
    store.write(result, {}, ends(result))
    assert [(row["customer"], row["count"], row["late"], row["amount"]) for row in rows(store)] == [
        ("ada", 5, 2, 2),
        ("bob", 1, 0, 1),
    ]
    assert store.positions() == {RESULTS: Position(2), CORRECTIONS: Position(1)}


@pytest.mark.parametrize(
    "sums",
    [
        [1, 2],
        [(1 << 63) - 1, 1],
        [10**60, -1],
        [-(10**4_000), 1],
        [Decimal("12.30"), Decimal("-0.30")],
        [Decimal("1E+308"), Decimal("5E-324")],
        [10**320, Decimal("0.1")],
    ],
)
def test_sums_are_exact(store: Store, sums: list[Any]) -> None:
    texts = [str(one) if isinstance(one, int) or "E" in str(one) else f'"{one}"' for one in sums]
    for number, text in enumerate(texts):
        batch = batch_of(record(sum={"amount": "X"}).replace(b'"X"', text.encode()), begin=number)
        store.write(batch, {RESULTS: Position(number)} if number else {}, ends(batch))
    [row] = rows(store)
    expected = Decimal(sums[0]).as_integer_ratio(), Decimal(sums[1]).as_integer_ratio()
    numerator = expected[0][0] * expected[1][1] + expected[1][0] * expected[0][1]
    found = Decimal(row["amount"]).as_integer_ratio()
    assert found[0] * expected[0][1] * expected[1][1] == numerator * found[1]
    if sums[0] == Decimal("12.30"):
        assert str(row["amount"]) == "12.00"


KEYS = ["", " ", "a\0b", "␀0", "x" * (1 << 20), "\0" * 5_000, "'\"\\\t\n%s\\N", "имя", "\u202eabc", "\ufffe", "😀"]


def test_any_key_can_be_stored(store: Store) -> None:
    batch = batch_of(*map(record, KEYS), *map(record, KEYS))
    store.write(batch, {}, ends(batch))
    assert [row["count"] for row in rows(store)] == [2] * len(KEYS)


def test_a_second_view_is_fenced(store: Store, connect: Connect) -> None:
    other = Store(connect(), "shop", {SHAPE: ["amount"]})
    batch = batch_of(record())
    other.write(batch, {}, ends(batch))
    for was in ({}, {RESULTS: Position(7)}):
        with pytest.raises(FencedError):
            store.write(batch, was, ends(batch))
    assert [row["count"] for row in rows(store)] == [1]
    other.close()


def test_a_refused_batch_leaves_nothing(store: Store) -> None:
    batch = batch_of(record())
    batch.totals[SHAPE][("ada",), "no time", "no time either"] = batch.totals[SHAPE].popitem()[1]
    batch.missing = [Missing("shop.results", 0, 0, 0, "x"), Missing("shop.results", 0, 0, 0, "x")]
    with pytest.raises(RefusedDataError) as caught:
        store.write(batch, {}, ends(batch))
    assert "s3cret" not in str(caught.value)
    assert (rows(store), store.positions()) == ([], {})


def test_changed_aggregates_get_columns_and_tables(store: Store, connect: Connect) -> None:
    """New sums are new columns, another key is another table. Names of fields can be anything."""
    odd = {"Amount": 2, "amount": 1, "count": 3, "x" * 99: 4, "x" * 98: 5, 'a"b%s': 6, "window_start": 7}
    number_key = Shape("per_customer", (("customer", int),))
    batch = batch_of(record(), record(sum=odd), record(7), record(aggregate="other", key={"partition": "p"}))
    store.write(batch, {}, ends(batch))
    assert store.entries[number_key].name == "per_customer_2"
    [row] = rows(store)
    assert sorted(int(row[column]) for column in store.entries[SHAPE].sums.values()) == [2, 2, 3, 4, 5, 6, 7]
    # Another view finds them, with or without the aggregates in its pipeline file.
    other = Store(connect(), "shop", {SHAPE: [*odd]})
    assert other.entries == store.entries
    other.close()


def test_old_windows_stay_deleted(store: Store) -> None:
    first = batch_of(*(record(minute=minute) for minute in range(4)))
    store.write(first, {}, ends(first))
    assert not store.expire("2026-01-31T23:02:00.000Z")
    assert [row["window_start"][14:16] for row in rows(store)] == ["02", "03"]
    late = batch_of(record(minute=1, late=True), record(minute=2, late=True), topic_partition=CORRECTIONS)
    store.write(late, {}, ends(late))
    assert [row["count"] for row in rows(store)] == [2, 1]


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


@full_suite_only
@needs_postgres
def test_a_silent_server_is_left_and_its_locks_end(postgres: Postgres, monkeypatch: pytest.MonkeyPatch) -> None:
    """The connection stays open on both sides, but nothing passes any more. Then another one has to write."""
    monkeypatch.setenv("VIEW_PASSWORD", PASSWORD)
    proxy = Proxy(postgres.port)
    for step in (b"COPY", b"ON CONFLICT", b"COMMIT"):
        setting = config.Store(
            store=postgres.url.replace(str(postgres.port), str(proxy.port)), password_env="VIEW_PASSWORD"
        )
        hung = Store(Database("silent", setting, timeout_s=2), "silent", {SHAPE: ["amount"]})
        was = hung.positions()
        begin = was[RESULTS].next_offset if was else 0
        batch = batch_of(record(), begin=begin)
        proxy.once(Break(step, "silent"))
        with pytest.raises(UnavailableError):
            hung.write(batch, was, ends(batch))
        direct = config.Store(store=postgres.url, password_env="VIEW_PASSWORD")
        other = Store(Database("silent", direct), "silent", {})
        other.write(batch, was, ends(batch))
        other.close()
    proxy.close()


def test_a_clock_tells_the_time_of_the_database(store: Store) -> None:
    assert store.clock_ms() > 1_700_000_000_000


def test_many_views_may_begin_at_once(connect: Connect) -> None:
    with ThreadPoolExecutor(8) as pool:
        stores = list(pool.map(lambda _: Store(connect(), "shop", {SHAPE: ["amount"]}), range(8)))
    assert len({store.id for store in stores}) == 1
    for store in stores:
        store.close()


@pytest.mark.parametrize("aggregate", ["sqlite", "sqlite_master"])
def test_names_that_databases_reserve(store: Store, aggregate: str) -> None:
    sums = dict.fromkeys(("ctid", "xmin", "tableoid"), 1)
    batch = batch_of(*(record(minute=at, aggregate=aggregate, key={"rowid": 1}, sum=sums) for at in range(2)))
    store.write(batch, {}, ends(batch))
    store.expire("2026-01-31T23:01:00.000Z")
    assert [row["window_start"][14:16] for row in rows(store, Shape(aggregate, (("rowid", int),)))] == ["01"]


def test_fields_that_fit_no_table_do_not_count_as_an_outage(store: Store) -> None:
    batch = batch_of(*(record(**{part: {name: 1}}) for part in ("key", "sum") for name in ("", "\0", "\ud800")))
    store.write(batch, {}, ends(batch))
    assert len(batch.missing) == 6
    wide = batch_of(record(aggregate="wide", sum={f"s{number}": 1 for number in range(2_001)}), begin=6)
    with pytest.raises(RefusedDataError):
        store.write(wide, ends(batch), ends(wide))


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
