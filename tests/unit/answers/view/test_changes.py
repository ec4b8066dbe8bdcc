"""A load by ``updated_at``, as docs/contracts/tables.md describes it, equals a full copy."""

import json
import random
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from decimal import Decimal

import pytest

from surecount.answers.view import changes
from surecount.answers.view import store as store_module
from surecount.answers.view.batch import Batch
from surecount.answers.view.changes import changed_rows, read_mark
from surecount.answers.view.fill import shapes
from surecount.answers.view.layout import Generation
from surecount.answers.view.positions import Position
from surecount.answers.view.records import BEFORE_START, Missing
from surecount.answers.view.store import Store
from surecount.history.outputs.values import ms_of
from tests.support.adjusted_view import PARTITIONS, Life, Topics
from tests.support.examples import full_suite_only
from tests.support.filled_view import shop, window
from tests.support.measured_view import ask, events, measured, stamp
from tests.support.plain_sql import plain_sql
from tests.support.running import put_running
from tests.support.view_batches import RESULTS, SHAPE, batch_of, ends, record

WINDOW = ("window_start", "window_end")
IDENTITIES = {
    "per_customer": ("customer", "shard", *WINDOW),
    "per_customer_all_keys": WINDOW,
    "per_customer_corrections": ("partition", "kafka_offset"),
}


class Warehouse:
    """A copy of some tables. Each load asks for what is newer than its newest row."""

    def __init__(self, sql, identities=IDENTITIES):
        self._sql, self._identities = sql, identities
        self.tables = {name: {} for name in identities}

    def _read(self, name, condition="true"):
        rows = self._sql.named_rows(f"SELECT * FROM {name} WHERE {condition}")
        # A column that is added later is NULL in the rows that were loaded before.
        return {
            tuple(row[column] for column in self._identities[name]): {c: v for c, v in row.items() if v is not None}
            for row in rows
        }

    def load(self):
        """Returns the number of rows that it has read."""
        count = 0
        for name, rows in self.tables.items():
            newest = max((row["updated_at"] for row in rows.values()), default="1970-01-01")
            changed = self._read(name, f"updated_at > '{newest}'")
            rows.update(changed)
            count += len(changed)
        return count

    def check(self):
        self.load()
        assert self.tables == {name: self._read(name) for name in self.tables}
        assert self.load() == 0


def history(chance):
    """Results, late records, voids and recounts."""
    topics, windows = Topics(), {}
    for event in events(chance, 70, hours=5):
        windows.setdefault((stamp(event.start), event.customer, event.shard), []).append(event)
    for waiting in windows.values():
        Life().play(chance, topics, waiting, chance.randrange(PARTITIONS))
    return topics


def void_of(result):
    about = {"id": "void-1", "reason": "a test"}
    sums = {"amount": -result["sum"]["amount"], "tax": "-0.10", "weight": -0.5}
    return result | {"count": -result["count"], "sum": sums, "late_by_ms": 0, "adjustment": about}


@full_suite_only
@pytest.mark.parametrize("seed", [0])
def test_a_load_after_each_batch_equals_a_full_copy(view, seed):
    chance = random.Random(seed)
    topics = history(chance)
    with closing(topics.store(measured(view))) as store, plain_sql(view) as sql:
        warehouse = Warehouse(sql)
        for _ in range(12):
            topics.read(store, {at: chance.randrange(1, 6) for at in chance.sample([*topics.records], 2)})
            warehouse.check()
        topics.read(store)
        warehouse.check()
        assert sql.values("SELECT count(*) FROM per_customer WHERE count = 0") != [0]


@full_suite_only
def test_loads_while_several_views_write_miss_nothing(view):
    topics, pipeline = history(random.Random(2)), measured(view)

    def write(partition):
        with closing(topics.store(pipeline)) as store:
            for _ in range(0, len(topics.records[partition]), 3):
                topics.read(store, {partition: 3})

    topics.store(pipeline).close()
    with plain_sql(view) as sql, ThreadPoolExecutor(4) as pool:
        warehouse, writers = Warehouse(sql), [pool.submit(write, partition) for partition in topics.records]
        while not all(writer.done() for writer in writers):
            warehouse.load()
        for writer in writers:
            writer.result()
        warehouse.check()
    assert topics.audit(pipeline).balanced


def test_no_view_takes_a_stamp_while_an_earlier_one_is_not_committed(store, connect, view, monkeypatch):
    has_stamp, may_commit, visible = threading.Event(), threading.Event(), []

    def take_stamp(connection, tables):
        visible.append(connection.execute(tables.windows(store.entries[SHAPE]).select()).all())
        stamp = changes.take_stamp(connection, tables) if has_stamp.is_set() else "2026-01-01T00:00:00.000Z"
        if not has_stamp.is_set():
            has_stamp.set()
            assert may_commit.wait(30)
        return stamp

    def advance(was, now):
        Store._advance(other, was, now)
        may_commit.set()

    monkeypatch.setattr(store_module, "take_stamp", take_stamp)
    first, second = batch_of(record()), batch_of(record("bob", 1), topic_partition=("shop.results", 1))
    with closing(Store(connect(), "shop", {SHAPE: ["amount"]})) as other, ThreadPoolExecutor(1) as pool:
        slow = pool.submit(store.write, first, {}, ends(first))
        assert has_stamp.wait(30)
        if "password_env" in view:
            monkeypatch.setattr(other, "_advance", advance)
        else:  # SQLite lets the second view not even begin
            may_commit.set()
        other.write(second, {}, ends(second))
        slow.result()
    assert [len(rows) for rows in visible] == [0, 1]


def test_stamps_grow_while_the_clock_stands_or_goes_back(store, view, monkeypatch):
    for number, now_ms in enumerate((5_000, 5_000, 1_000)):
        monkeypatch.setattr(changes, "read_clock", lambda _, now_ms=now_ms: now_ms)
        batch = batch_of(record(minute=number), begin=number)
        store.write(batch, store.positions(), ends(batch))
    with plain_sql(view) as sql:
        first, second, third = sql.values("SELECT updated_at FROM per_customer ORDER BY window_start")
    assert first < second < third


@full_suite_only
def test_an_emptied_row_stays_for_sql_and_counts_again_after_a_late_record(view):
    pipeline, topics, result = shop(view), Topics(), json.loads(window("ada", 0, 2, 7))
    with closing(topics.store(pipeline)) as store, plain_sql(view) as sql:
        warehouse = Warehouse(sql)
        for output in (result, void_of(result)):
            topics.write(output)
            topics.read(store)
            warehouse.check()
        for table in ("per_customer", "per_customer_all_keys"):
            assert sql.rows(f"SELECT count, late, amount, tax FROM {table}") == [(0, 0, None, None)]
        assert ask(pipeline) == ask(pipeline, group_by=["day"]) == ask(pipeline, group_by=["customer"]) == []
        assert topics.audit(pipeline).balanced

        sql.run("UPDATE per_customer SET amount = 5")
        assert not topics.audit(pipeline).balanced
        sql.run("UPDATE per_customer SET amount = NULL")

        topics.write(json.loads(window("ada", 0, 1, 3, late=True)))
        topics.read(store)
        warehouse.check()
    for question in ({}, {"group_by": ["day"]}):
        assert [(row["count"], row["sum"]["amount"]) for row in ask(pipeline, **question)] == [(1, 3)]
    assert topics.audit(pipeline).balanced


@full_suite_only
@pytest.mark.parametrize("is_spare", [False, True], ids=["rebuild", "view --rebuild"])
@pytest.mark.parametrize("optional", [False, True], ids=["primary key", "optional key"])
def test_a_load_continues_through_a_rebuild(view, connect, is_spare, optional):
    pipeline = shop(view, key=[{"field": "customer", "optional": optional}, {"field": "shard", "type": "int"}])
    old, new, gone = Topics(), Topics(), None if optional else "eve"
    for customer, hour, amount in (("ada", 0, 1), ("bob", 0, 2), (gone, 1, 3)):
        old.write(json.loads(window(customer, hour, 1, amount)))
    for customer, amount in (("ada", 1), ("bob", 20)):
        new.write(json.loads(window(customer, 0, 1, amount)))
    with closing(old.store(pipeline)) as present, plain_sql(view) as sql:
        generation = Generation(1 if is_spare else 2)
        with closing(Store(connect(), "shop", shapes(pipeline), is_spare=is_spare, generation=generation)) as store:
            new.read(store)
            old.read(present)  # later than all new rows
            warehouse = Warehouse(sql, {name: IDENTITIES[name] for name in ("per_customer", "per_customer_all_keys")})
            warehouse.check()
            store.replace_main() if is_spare else store.switch()
        warehouse.check()
        assert sql.rows("SELECT count, amount FROM per_customer_all_keys ORDER BY window_start") == [(2, 21), (0, None)]
        assert [row["key"]["customer"] for row in ask(pipeline)] == ["ada", "bob"]

        new.write(json.loads(window(gone, 1, 1, 4, late=True)))
        with closing(Store(connect(), "shop", shapes(pipeline), generation=generation)) as store:
            new.read(store)
        warehouse.check()
        assert [row["sum"]["amount"] for row in ask(pipeline)] == [1, 20, 4]
        assert new.audit(pipeline).balanced
        if sql.is_postgres:
            sql.run('DROP SCHEMA IF EXISTS "shop~g1" CASCADE')


def test_a_rebuild_does_not_empty_windows_that_kafka_has_deleted(store, connect, view):
    batch = batch_of(record(minute=0), record(minute=5))
    store.write(batch, {}, ends(batch))
    deleted = Batch(missing=[Missing(*RESULTS, 0, 0, BEFORE_START, ended_by=ms_of("2026-01-31T23:01:00.000Z"))])
    with closing(Store(connect(), "shop", {SHAPE: ["amount"]}, is_spare=True)) as spare, plain_sql(view) as sql:
        spare.write(deleted, {}, {})
        spare.replace_main()
        assert sql.rows("SELECT count, window_start > '2026-01-31T23:01:00Z' FROM per_customer") == [(0, True)]


def test_a_running_total_without_a_result_leaves_an_emptied_row(view):
    with closing(Topics().store(shop(view, running="1 s"))) as store, plain_sql(view) as sql:
        put_running(store, [window("ada", 0, 1, 1)])
        for complete_ms in (1_800_000_000_000, 1_800_001_000_000):
            position = Position(1, None, complete_ms, "2026-01-06T00:00:00.000Z")
            store.write(Batch(), store.positions(), {RESULTS: position})
            put_running(store, [])
        assert sql.rows("SELECT customer FROM per_customer_running") == []
        assert sql.rows("SELECT customer, count FROM per_customer") == [("ada", 0)]


def test_a_mark_divides_the_changes_of_closed_and_open_windows(view, connect):
    topics = Topics()
    with closing(topics.store(shop(view, running="1 s"))) as store, closing(connect(read_only=True)) as database:

        def read_since(mark):
            [entry] = store.entries.values()
            with database.snapshot() as connection:
                tables = store.tables.windows(entry), store.tables.running(entry)
                rows = [row for table in tables for row in connection.execute(changed_rows(table, mark))]
                return [(row.customer, row.tax) for row in rows], read_mark(connection, store.tables)

        put_running(store, [window("ada", 1, 1, 1)])
        rows, mark = read_since("1970-01-01T00:00:00.000Z")
        assert rows == [("ada", Decimal("0.10"))] and read_since(mark) == ([], mark)

        topics.write(json.loads(window("bob", 0, 1, 1)))
        topics.read(store)
        put_running(store, [window("eve", 1, 1, 1)])
        assert [customer for customer, _ in read_since(mark)[0]] == ["bob", "eve"]


@pytest.mark.parametrize("view", ["sqlite"], indirect=True)
def test_a_load_uses_an_index(view):
    with closing(Topics().store(shop(view, running="1 s"))) as store, plain_sql(view) as sql:
        store.keep_running(store.entries)
        for table in (*IDENTITIES, "per_customer_running"):
            [(*_, plan)] = sql.rows(f"EXPLAIN QUERY PLAN SELECT * FROM {table} WHERE updated_at > '2026'")
            assert "USING INDEX _changes_" in plan
