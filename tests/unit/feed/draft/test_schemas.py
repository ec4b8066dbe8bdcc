"""A draft for records in Confluent's wire format takes types and optional fields from their schemas."""

from __future__ import annotations

import json
import random
import tomllib
from decimal import Decimal
from typing import Any

import pytest

from surecount.audit.records.rules import Row
from surecount.errors import SurecountError
from surecount.feed.draft import sample, text
from surecount.feed.draft.guess import Wishes, guess
from surecount.model import config
from surecount.model.config.schemas import Registry
from surecount.model.registry.schemas import Schema
from tests.support.known_schemas import REGISTRY, know, order_schema
from tests.support.order_schemas import NOW, WRITERS, some_order
from tests.support.verdicts import Truth

LOGIN = {**REGISTRY, "username": "shop", "password_env": "REGISTRY_PASSWORD"}


def drafted(values: list[bytes], wishes: Wishes) -> dict[str, Any]:
    """The settings of a draft, after checking that it accepts the values."""
    read = sample.of_values("the topic orders", [*values, b"", b"junk"], Registry(**LOGIN))
    settings = tomllib.loads(text.pipeline_file("shop", "localhost:9092", read, guess(read, wishes, "orders")))
    verdicts = Truth(config.parse(settings, "shop.toml")).judge_all(values, [NOW] * len(values))
    assert [verdict for verdict in verdicts if not isinstance(verdict, Row)] == []
    return settings


def orders(kind: str, **same: object) -> list[bytes]:
    draw, prefix = random.Random(kind), b"\0\0\0\0\x07" + (b"\x02\x02" if kind == "protobuf" else b"")
    return [prefix + WRITERS[kind](some_order(draw) | same) for _ in range(50)]


@pytest.mark.parametrize("kind", WRITERS)
def test_the_schema_decides_what_the_sample_does_not_show(monkeypatch: pytest.MonkeyPatch, kind: str) -> None:
    know(monkeypatch, order_schema(kind))
    values = orders(kind, amount=Decimal("5.00"), tip=None, ratio=2.0, parent=None, customer="7")
    settings = drafted(values, Wishes(keys=("customer", "state"), sums=("amount", "quantity", "tip", "ratio")))
    assert (settings["source"]["format"], settings["source"]["registry"]) == (kind, LOGIN)
    assert settings["source"]["event_time"] == {"field": "at"} and "lenient" not in settings["source"]
    assert settings["aggregate"][0]["key"] == ["customer", "state"]
    assert settings["aggregate"][0]["sum"] == [
        {
            "field": "amount",
            "type": "decimal",
            **({"scale": 6, "optional": True} if kind == "protobuf" else {"scale": 2}),
        },
        "quantity",
        {"field": "tip", "optional": True},
        {"field": "ratio", "type": "float"},
    ]
    assert drafted(orders(kind), Wishes())["aggregate"][0]["key"] == ["customer"]


def test_json_schemas_of_two_versions_with_a_reference(monkeypatch: pytest.MonkeyPatch) -> None:
    shop = ("shop.json", json.dumps({"properties": {"name": {"type": "string"}}, "required": ["name"]}))
    old = {"ts": {"type": "integer"}, "shop": {"$ref": "shop.json"}, "price": {"type": "number", "multipleOf": 0.001}}
    versions = [{"properties": fields, "required": [*fields]} for fields in (old, old | {"units": {"type": "integer"}})]
    know(monkeypatch, *(Schema("json-schema", json.dumps(one), (shop,), n) for n, one in enumerate(versions, 1)))
    record = {"ts": NOW, "shop": {"name": "north"}, "price": 1.5}
    values = [n.to_bytes(5) + json.dumps(one).encode() for n, one in enumerate([record, record | {"units": 2}], 1)]
    [aggregate] = drafted(values * 2, Wishes())["aggregate"]
    assert aggregate["key"] == ["shop.name"]
    assert aggregate["sum"] == [{"field": "price", "type": "decimal", "scale": 3}, {"field": "units", "optional": True}]


def test_without_the_right_registry_it_says_what_to_pass(monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(SurecountError, match=r"(?s)wire format, such as schema 7.*add --registry URL"):
        sample.of_values("the topic orders", orders("avro"), None)
    know(monkeypatch)
    with pytest.raises(SurecountError, match="schema 7, but the registry does not know it"):
        sample.of_values("the topic orders", orders("avro"), Registry(**REGISTRY))
