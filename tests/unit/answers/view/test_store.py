"""Batches and positions are written together or not at all, in SQLite and in PostgreSQL."""

from __future__ import annotations

import pytest

from surecount.answers.view.batch import Batch
from surecount.answers.view.database import Database, RefusedDataError, UnavailableError
from surecount.answers.view.positions import Position
from surecount.answers.view.records import Missing, Shape
from surecount.answers.view.store import FencedError, Store
from surecount.model import config
from tests.support.examples import full_suite_only
from tests.support.postgres import PASSWORD, Postgres, needs_postgres
from tests.support.proxy import Break, Proxy
from tests.support.view_batches import CORRECTIONS, RESULTS, SHAPE, Connect, batch_of, ends, record, rows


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
    [outputs] = batch.ordinary()
    outputs.starts, outputs.ends = ["no time"], ["no time either"]
    batch.missing = [Missing("shop.results", 0, 0, 0, "x"), Missing("shop.results", 0, 0, 0, "x")]
    with pytest.raises(RefusedDataError) as caught:
        store.write(batch, {}, ends(batch))
    assert "s3cret" not in str(caught.value)
    assert (rows(store), store.positions()) == ([], {})


def test_old_windows_stay_deleted(store: Store) -> None:
    first = batch_of(*(record(minute=minute) for minute in range(4)))
    store.write(first, {}, ends(first))
    assert not store.expire({"per_customer": "2026-01-31T23:02:00.000Z"})
    assert [row["window_start"][14:16] for row in rows(store)] == ["02", "03"]
    late = batch_of(record(minute=1, late=True), record(minute=2, late=True), topic_partition=CORRECTIONS)
    store.write(late, {}, ends(late))
    assert [row["count"] for row in rows(store)] == [2, 1]


@pytest.mark.parametrize("batches", ["RC", "R C", "C R", "CR"], ids=lambda batches: batches.replace(" ", ", then "))
def test_a_correction_does_not_clear_the_mark_partial(store, batches):
    """The result R is partial. The correction C adds a record, and the window still lacks others."""
    outputs = {"R": (RESULTS, record(partial=True)), "C": (CORRECTIONS, record(late=True))}
    for letters in batches.split():
        batch = Batch()
        for partition, value in map(outputs.get, letters):
            batch.add(partition, range(1), [value])
        store.write(batch, store.positions(), ends(batch))
    assert [(row["count"], row["partial"]) for row in rows(store)] == [(2, True)]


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


@pytest.mark.parametrize("aggregate", ["sqlite", "sqlite_master"])
def test_names_that_databases_reserve(store: Store, aggregate: str) -> None:
    sums = dict.fromkeys(("ctid", "xmin", "tableoid"), 1)
    batch = batch_of(*(record(minute=at, aggregate=aggregate, key={"rowid": 1}, sum=sums) for at in range(2)))
    store.write(batch, {}, ends(batch))
    store.expire({aggregate: "2026-01-31T23:01:00.000Z"})
    assert [row["window_start"][14:16] for row in rows(store, Shape(aggregate, (("rowid", int),)))] == ["01"]


@full_suite_only
def test_fields_that_fit_no_table_do_not_count_as_an_outage(store: Store) -> None:
    batch = batch_of(*(record(**{part: {name: 1}}) for part in ("key", "sum") for name in ("", "\0", "\ud800")))
    store.write(batch, {}, ends(batch))
    assert len(batch.missing) == 6
    wide = batch_of(record(aggregate="wide", sum={f"s{number}": 1 for number in range(2_001)}), begin=6)
    with pytest.raises(RefusedDataError):
        store.write(wide, ends(batch), ends(wide))
