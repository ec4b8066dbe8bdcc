"""Parquet files have the numbers of the view and of a statement, digit for digit."""

import io
import json
import tracemalloc
from dataclasses import replace
from datetime import UTC, date, datetime
from decimal import Decimal
from fractions import Fraction

import pyarrow as pa
import pyarrow.parquet as pq
import pytest

from surecount.answers.view import parquet, queries
from surecount.answers.view.answers import Answers
from surecount.answers.view.period_store import Loaded, lines_of
from surecount.errors import SurecountError
from surecount.history.periods.sheet import rows_in
from surecount.model import config
from tests.behaviour.test_periods import shop  # noqa: F401
from tests.support import filled_view
from tests.support.billed_shop import DAY
from tests.support.remainders import left_out
from tests.unit.history.periods.test_statements import merged, statement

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
        "sum": {"tokens": 2**63 - 1, "usage.price": "12345678901234567890.000000001"},
        "avg": {"tokens": {"sum": 2**63 - 1, "count": 2}},
        "distinct": {"user": 1},
        "lower_bound": {"distinct": ["user"]},
    }

    table = table_of(query, [row])

    assert table.schema.field("usage_price").type == pa.decimal128(38, 9)
    assert table.to_pylist() == [
        {
            "window_start": datetime(2026, 3, 1, tzinfo=UTC),
            "window_end": datetime(2026, 3, 1, 1, tzinfo=UTC),
            "window_date": date(2026, 3, 1),
            "customer": "=acme",
            "shard": None,
            "count": 2,
            "late": 0,
            "tokens": 2**63 - 1,
            "usage_price": Decimal("12345678901234567890.000000001"),
            "avg_sum_tokens": 2**63 - 1,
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


def test_float_sums_add_up_to_the_statement_with_their_remainders(tmp_path):
    pipeline = filled_view.shop({"store": f"sqlite:///{tmp_path}/shop.db"}, avg=["weight"])
    weights = {"ada": [1e16, 0.1], "bob": [-1e16, 0.2, 1e-30], "eve": [0.5]}
    results = []
    for customer, values in weights.items():
        result, total = json.loads(filled_view.window(customer, 0, len(values), 1)), float(sum(map(Fraction, values)))
        result["sum"]["weight"] = total
        result["avg"] = {"weight": {"sum": total, "count": len(values)}}
        if remainder := left_out(values):
            result["remainder"] = {"sum": {"weight": remainder}, "avg": {"weight": remainder}}
        results.append(json.dumps(result).encode())
    filled_view.fill(pipeline, pipeline.view, results)
    lines, query = statement(pipeline, merged(results)), queries.parse(pipeline, None)

    def table_from(ask):
        file = io.BytesIO()
        ask(query, into=lambda batches: parquet.write(file, query, batches))
        return pq.read_table(file)

    table = table_of(query, rows_in(query.aggregate, lines))
    assert table == table_from(Answers(pipeline).ask)
    assert table == table_from(Loaded(pipeline, query.aggregate, lines_of(query.aggregate, lines)).ask)
    exact = sum(Fraction(value) for values in weights.values() for value in values)
    assert json.loads(lines[0])["totals"]["per_customer"]["sum"]["weight"] == float(exact)
    for sums, remainders in (("weight", "remainder_sum_weight"), ("avg_sum_weight", "remainder_avg_sum_weight")):
        items = [*table[sums].to_pylist(), *table[remainders].combine_chunks().flatten().to_pylist()]
        assert sum(map(Fraction, items)) == exact != sum(map(Fraction, table[sums].to_pylist()))


def test_fields_with_like_names_keep_their_own_columns():
    query = question(key=["a.b", "a_b", "A_B"])
    table = table_of(query, [WINDOW | {"key": {"a.b": "1", "a_b": "2", "A_B": "3"}}])
    assert table.select(["a_b", "a_b_", "A_B__"]).to_pylist() == [{"a_b": "1", "a_b_": "2", "A_B__": "3"}]


def test_a_sum_that_does_not_fit_is_refused_and_not_rounded():
    with pytest.raises(SurecountError, match=r'(?s)a value of tokens does not fit .* type = "decimal"'):
        table_of(question(key=[], sum=["tokens"]), [WINDOW | {"sum": {"tokens": 2**63}}])
    wide = question(key=[], sum=[{"field": "tokens", "type": "decimal", "scale": 0}])
    assert table_of(wide, [WINDOW | {"sum": {"tokens": str(2**63)}}])["tokens"].to_pylist() == [2**63]
    with pytest.raises(SurecountError, match="a value of tokens does not fit"):
        table_of(wide, [WINDOW | {"sum": {"tokens": str(10**38)}}])


def test_a_window_has_the_date_of_its_own_zone_and_a_field_keeps_its_name():
    march = WINDOW | {"start": "2026-02-28T23:00:00Z", "end": "2026-03-31T22:00:00Z", "key": {"window_date": "x"}}
    query = question(key=["window_date"], window="1 month", zone="Europe/Berlin")
    for asked in (query, replace(query, zone="America/New_York")):
        [row] = table_of(asked, [march]).to_pylist()
        assert (row["window_date"], row["window_date_"]) == ("x", date(2026, 3, 1))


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
