"""A stock SQLite client compares and sorts amounts by their value, and finds all their digits."""

import json
import random
from contextlib import closing
from decimal import Decimal

import pytest

from tests.support.adjusted_view import Topics
from tests.support.examples import full_suite_only
from tests.support.filled_view import shop, window
from tests.support.measured_view import ask
from tests.support.plain_sql import plain_sql
from tests.support.running import put_running

pytestmark = pytest.mark.parametrize("view", ["sqlite"], indirect=True)

TAX = {"field": "tax", "type": "decimal", "scale": 2}


def taxed(customer, tax, *, hour=0, late=False, amount=1):
    sums = {"sum": {"amount": amount, "tax": str(tax), "weight": float(tax)}, "max": {"tax": str(tax)}}
    return json.loads(window(customer, hour, 1, 1, late=late)) | sums


def test_each_table_compares_and_sorts_by_value(view):
    chance, topics = random.Random(1), Topics()
    taxes = [Decimal(chance.randrange(-(10**digits), 10**digits)).scaleb(-2) for digits in [*range(1, 15)] * 2]
    for hour, tax in enumerate(taxes):
        topics.write(taxed("ada", tax, hour=hour, amount=int(tax * 10**20)))
        topics.write(taxed("ada", Decimal("9.50"), hour=hour, late=True))
    with closing(topics.store(shop(view, max=[TAX], running="1 s"))) as store, plain_sql(view) as sql:
        for _ in range(2):  # some corrections are merged in SQL
            topics.read(store, {("shop.results", 0): 99, ("shop.corrections", 0): 14})
        put_running(store, [taxed("bob", tax, hour=hour) for hour, tax in enumerate(taxes)])
        for table in ("per_customer", "per_customer_all_keys", "per_customer_corrections", "per_customer_running"):
            for name in ("tax", "max_tax", "amount", "weight"):
                exact = [*map(Decimal, sql.values(f"SELECT {name}_exact FROM {table} ORDER BY {name}"))]
                assert len(exact) == len(taxes) and exact == sorted(exact)
                for limit in (100, exact[9]):
                    [count] = sql.values(f"SELECT count(*) FROM {table} WHERE {name} >= {limit}")
                    assert count == sum(value >= limit for value in exact), (table, name, limit)
        assert sql.values("SELECT tax_exact FROM per_customer ORDER BY window_start") == [
            str(tax + Decimal("9.50")) for tax in taxes
        ]


@full_suite_only
def test_the_audit_checks_both_columns(view):
    pipeline, topics = shop(view, max=[TAX]), Topics()
    topics.write(taxed("ada", Decimal("9.50")))
    with closing(topics.store(pipeline)) as store, plain_sql(view) as sql:
        topics.read(store)
        for wrong in (
            "tax = 9.51",
            "tax_exact = '9.51'",
            "tax = NULL",
            "tax_exact = NULL",
            "tax = 9.51, tax_exact = '9.51'",
        ):
            assert topics.audit(pipeline).balanced
            sql.run(f"UPDATE per_customer SET {wrong}")
            assert not topics.audit(pipeline).balanced, wrong
            sql.run("UPDATE per_customer SET tax = 9.5, tax_exact = '9.50'")


def test_a_field_keeps_a_name_that_ends_with_exact(view):
    pipeline, topics = shop(view, sum=[TAX, "tax_exact"]), Topics()
    topics.write(json.loads(window("ada", 0, 1, 1)) | {"sum": {"tax": "0.10", "tax_exact": 7}})
    with closing(topics.store(pipeline)) as store, plain_sql(view) as sql:
        topics.read(store)
        assert sql.rows("SELECT tax, tax_exact, tax_exact_2 FROM per_customer") == [(0.1, 7, "0.10")]
    assert ask(pipeline)[0]["sum"] == {"tax": "0.10", "tax_exact": 7}
