"""Parquet files have the numbers of the view and of a statement, digit for digit."""

import io
import tracemalloc
from datetime import UTC, datetime
from decimal import Decimal

import pyarrow as pa
import pyarrow.parquet as pq
import pytest

from surecount.answers.view import parquet, queries
from surecount.errors import SurecountError
from surecount.model import config
from tests.behaviour.test_periods import shop  # noqa: F401
from tests.support.billed_shop import DAY

PRICE = {"field": "usage.price", "type": "decimal", "scale": 9}
WINDOW = {"start": "2026-03-01T00:00:00Z", "end": "2026-03-01T01:00:00Z", "count": 2, "late": 0}


def question(**aggregate):
    content = {
        "name": "meter",
        "kafka": {"bootstrap_servers": "127.0.0.1:1"},
        "source": {"topics": ["in"]},
        "aggregate": [{"name": "hourly", "window": "1 h", **aggregate}],
    }
    return queries.parse(config.parse(content, "a test"), None)


def table_of(query, rows):
    file = io.BytesIO()
    parquet.write(file, query, parquet.batches_of_statement(rows))
    return pq.read_table(file)


def test_the_view_the_period_and_its_statement_give_the_same_file(shop, tmp_path):  # noqa: F811
    shop.count_a_day()
    totals = shop.json("close", *DAY)["totals"]["usage"]
    shop.run("view", "--once")
    shop.run("query", "--to", "2025-11-02", "--parquet", str(tmp_path / "view.parquet"))
    shop.run("query", "--period", "day", "--parquet", str(tmp_path / "period.parquet"))
    shop.run("periods export", "day", "--parquet", "--output", str(tmp_path / "statement.parquet"))
    shop.run("query", "--key", "customer=nobody", "--parquet", str(tmp_path / "empty.parquet"))

    view, period, statement, empty = (
        pq.read_table(tmp_path / f"{name}.parquet") for name in ("view", "period", "statement", "empty")
    )
    order = [("window_start", "ascending"), ("customer", "ascending")]
    assert view.sort_by(order) == period.sort_by(order) == statement.sort_by(order)
    assert (empty.schema, empty.num_rows) == (view.schema, 0)
    assert (view.num_rows, sum(view["amount"].to_pylist())) == (totals["rows"], totals["sum"]["amount"])
    assert "--output" in shop.run("periods export", "day", "--parquet", expect=2)
    assert "two formats" in shop.run("query", "--json", "--parquet", "x", expect=2)


def test_numbers_are_exact_and_times_are_timestamps():
    query = question(
        key=["customer", {"field": "shard", "type": "int"}], sum=["tokens", PRICE], avg=["tokens"], distinct=["user"]
    )
    row = WINDOW | {
        "key": {"customer": "=acme", "shard": None},
        "sum": {"tokens": 2**70, "usage.price": "12345678901234567890.000000001"},
        "avg": {"tokens": {"sum": 2**70, "count": 2}},
        "distinct": {"user": 1},
        "lower_bound": {"distinct": ["user"]},
    }

    table = table_of(query, [row])

    assert table.schema.field("usage_price").type == pa.decimal128(38, 9)
    assert table.to_pylist() == [
        {
            "window_start": datetime(2026, 3, 1, tzinfo=UTC),
            "window_end": datetime(2026, 3, 1, 1, tzinfo=UTC),
            "customer": "=acme",
            "shard": None,
            "count": 2,
            "late": 0,
            "tokens": 2**70,
            "usage_price": Decimal("12345678901234567890.000000001"),
            "avg_sum_tokens": 2**70,
            "avg_count_tokens": 2,
            "distinct_user": 1,
            "lower_bound": "distinct.user",
            "unsettled": None,
            "partial_measures": None,
            "partial": False,
            "incomplete": False,
        }
    ]


def test_a_row_of_a_statement_keeps_its_average_and_its_latest_value():
    query = question(key=[], sum=[PRICE], avg=["usage.price"], latest=["usage.price"])
    row = WINDOW | {
        "sum": {"usage.price": "0.300000000"},
        "avg": {"usage.price": {"sum": "0.300000000", "count": 2}},
        "latest": {"usage.price": "0.100000000"},
        "latest_time": {"usage.price": "2026-03-01T00:30:00Z"},
    }

    [written] = table_of(query, [row]).to_pylist()

    assert (written["avg_sum_usage_price"], written["avg_count_usage_price"]) == (Decimal("0.3"), 2)
    assert written["latest_usage_price"] == Decimal("0.1")
    assert written["latest_time_usage_price"] == datetime(2026, 3, 1, 0, 30, tzinfo=UTC)


def test_fields_with_like_names_keep_their_own_columns():
    query = question(key=["a.b", "a_b", "A_B"])
    table = table_of(query, [WINDOW | {"key": {"a.b": "1", "a_b": "2", "A_B": "3"}}])
    assert table.select(["a_b", "a_b_", "A_B__"]).to_pylist() == [{"a_b": "1", "a_b_": "2", "A_B__": "3"}]


def test_a_sum_that_does_not_fit_is_refused_and_not_rounded():
    with pytest.raises(SurecountError, match="a value of tokens does not fit"):
        table_of(question(key=[], sum=["tokens"]), [WINDOW | {"sum": {"tokens": 10**38}}])


def test_memory_does_not_grow_with_the_rows(monkeypatch, tmp_path):
    monkeypatch.setattr(parquet, "_ROWS_AT_ONCE", 200)
    monkeypatch.setattr(parquet, "_ROWS_IN_GROUP", 400)
    query = question(key=["customer"])

    def peak(count):
        tracemalloc.start()
        with (tmp_path / "rows.parquet").open("w+b") as file:
            rows = (WINDOW | {"key": {"customer": str(n)}} for n in range(count))
            parquet.write(file, query, parquet.batches_of_statement(rows))
        _, most = tracemalloc.get_traced_memory()
        tracemalloc.stop()
        return most

    peak(1)  # imports
    assert peak(4_000) < 2 * peak(400)
