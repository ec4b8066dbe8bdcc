"""Orders with items: transforms of them, seeded records, and a plain model of their events."""

from __future__ import annotations

import json
import random
from decimal import Decimal

import pyarrow as pa
import pyarrow.compute as pc

NOW = 1_700_000_000_000
SHELVES = pa.table({"sku": ["a", "b", "c"], "shelf": ["top", "top", "low"]})
ITEMS = {"field": "items", "each": ["sku", {"field": "price", "type": "decimal", "scale": 2}]}


def items(orders):
    """A row for each item, with its shelf. An item `boom` raises."""
    rows = orders.take(pc.list_parent_indices(orders["items"])).drop_columns("items")
    sku, price = pc.list_flatten(orders["items"]).flatten()
    if pc.any(pc.equal(sku, "boom")).as_py():
        raise ValueError("no such article")
    return rows.append_column("sku", sku).append_column("price", price).join(SHELVES, "sku")


def items_without_record(orders):
    return items(orders).drop_columns("_record")


def shelf(orders):
    """The shelf of an order's main article, and twice its total. Drops the article `x`, and raises on `boom`."""
    if pc.any(pc.equal(orders["main"], "boom")).as_py():
        raise ValueError("no such article")
    kept = orders.filter(pc.not_equal(orders["main"], "x")).join(SHELVES, "main", "sku")
    return kept.append_column("price", pc.multiply(kept["total"].cast(pa.decimal128(30, 2)), Decimal(2)))


def content(function, **source):
    """The content of a pipeline file for one of these functions."""
    fields = ["main", {"field": "total", "type": "decimal", "scale": 2}] if function == "shelf" else [ITEMS]
    price = {"field": "price", "type": "decimal", "scale": 2}
    top = [{"field": "shelf", "not_one_of": ["low"]}]
    return {
        "name": "orders",
        "source": {
            "topics": ["in"], "event_time": {"field": "ts"}, "transform": f"{__name__}:{function}", "fields": fields,
            **source,
        },
        "aggregate": [
            {"name": "top", "where": top, "key": ["customer", "shelf"], "sum": [price], "window": "1 min"},
            {"name": "ada", "where": [{"field": "customer", "equals": "ada"}], "key": [], "window": "1 min"},
        ],
    }  # fmt: skip


def orders(seed, number):
    """Values of records: most are fine, some have no items, an unknown or raising article, or a wrong field."""
    chance = random.Random(seed)

    def sku():
        return chance.choices(["a", "b", "c", "x", "boom", 7], [30, 20, 20, 3, 1, 1])[0]

    def price():
        return chance.choices([f"{chance.randrange(-500, 5000) / 100:.2f}", "1.005", None], [60, 1, 1])[0]

    for count in range(number):
        order = {"id": str(count), "ts": NOW + 100 * count, "customer": chance.choice(["ada", "bob"])}
        order |= {"main": sku(), "total": price()}
        order["items"] = [{"sku": sku(), "price": price()} for _ in range(chance.randrange(4))]
        if chance.random() < 0.05:
            del order[chance.choice(["ts", "customer", "items", "main"])]
        yield b"junk" if chance.random() < 0.01 else json.dumps(order).encode()


def model(function, value):
    """The reason of an order's reject, or the sorted events that count: aggregate, time, key and cents."""
    if value == b"junk":
        return "not_json"
    order = json.loads(value)
    if ("main" if function == "shelf" else "items") not in order:
        return "missing_field"
    pairs = [(order["main"], order["total"])] if function == "shelf" else [[*one.values()] for one in order["items"]]
    for sku, price in pairs:
        if sku == 7 or price in (None, "1.005"):
            return "mistyped_field" if sku == 7 else "null_field" if price is None else "too_many_decimals"
    if "boom" in dict(pairs):
        return "transform_failed"
    counted, broken, customer = [], set(), order.get("customer")
    for sku, price in pairs:
        if function == "shelf" and sku == "x":
            continue
        cents = int(Decimal(price) * (200 if function == "shelf" else 100))
        mine = [("top", order.get("ts"), (customer, "top"), cents)] * (sku != "c")
        mine += [("ada", order.get("ts"), (), None)] * (customer == "ada")
        if mine and ("ts" not in order or customer is None):
            broken.add("missing_field")
        elif sku == "x":
            broken.add("null_field")
        counted += mine
    return min(broken) if broken else sorted(counted)
