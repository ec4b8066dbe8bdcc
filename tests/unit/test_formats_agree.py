"""The jobs and the audit give the same verdict on Avro and Protobuf values, valid or mutated, with any schema."""

from __future__ import annotations

import json
import random
from collections.abc import Sequence
from typing import Any

import pytest

from surecount.audit.records.rules import FILTERED
from surecount.model.config import Pipeline
from surecount.model.registry.schemas import Schema
from tests.support.decoded import outcomes
from tests.support.examples import few_cases, full_suite_only
from tests.support.known_schemas import REGISTRY, know, order_schema
from tests.support.order_schemas import NOW, WRITERS, malformed, mutated, nested, pipeline, some_order
from tests.support.verdicts import Truth

SEED, RECORDS = 0, 600


def optional(*names: str, **settings: object) -> list[dict[str, object]]:
    return [{"field": name, "optional": True, **settings} for name in names]


SETTINGS: dict[str, dict[str, Any]] = {
    "all types": {},
    "few fields": {"key": [], "sums": [], "event_time": "kafka"},
    "lenient": {
        "lenient": True,
        "event_time": {"field": "at", "unit": "rfc3339"},
        "where": [{"field": "shop", "exists": True}, {"field": "parent.state", "not_one_of": ["PAID"]}],
        "key": optional("quantity", "shop.open", "shop.size", "shop.notes.a", "shop.owner.name", "labels.b", "state"),
        "sums": [*optional("amount", "tip", type="float"), *optional("due", "cash", "parent.parent.quantity")],
    },
}


def assert_agreement(orders: Pipeline, values: Sequence[bytes | None]) -> list[Any]:
    truth, of_audit = Truth(orders), list[Any]()
    for verdict in truth.judge_all(values, [NOW] * len(values)):
        if isinstance(verdict, str) or verdict is FILTERED:
            of_audit.append(verdict if isinstance(verdict, str) else "filtered")
        else:
            of_audit.append((verdict.time, {one.name: v for one, v in zip(truth.fields, verdict.values, strict=True)}))
    of_job = outcomes(truth.spec, values)
    assert [(value, job, own) for value, job, own in zip(values, of_job, of_audit, strict=True) if job != own][:3] == []
    return of_audit


@full_suite_only
@pytest.mark.parametrize("name", SETTINGS)
@pytest.mark.parametrize("kind", WRITERS)
def test_on_mutated_values(monkeypatch: pytest.MonkeyPatch, kind: str, name: str) -> None:
    know(monkeypatch, Schema("json-schema", "{}", id=6), order_schema(kind))
    draw, prefix = random.Random(f"{SEED} {kind} {name}"), b"\0\0\0\0\x07" + b"\x02\x02" * (kind == "protobuf")
    valid = [prefix + WRITERS[kind](some_order(draw)) for _ in range(RECORDS // 6)]
    hostile = [*malformed(kind).values(), *(nested(kind, levels) for levels in range(97, 102))]
    values = [None, b"", *valid, *(prefix + value for value in hostile)]
    values += [mutated(draw, draw.choice(valid)) for _ in range(RECORDS)]
    verdicts = assert_agreement(pipeline(kind, registry=REGISTRY, **SETTINGS[name]), values)
    assert {f"not_{kind}", "not_wire_format", "unknown_schema"} <= {one for one in verdicts if isinstance(one, str)}
    assert sum(isinstance(one, tuple) for one in verdicts) > RECORDS // 10


def logical(kind: str, name: str, **more: object) -> dict[str, object]:
    return {"type": kind, "logicalType": name, **({"name": "F"} if kind == "fixed" else {}), **more}


AVRO_TYPES: list[Any] = [
    *(logical("long", f"{local}timestamp-{unit}") for local in ("", "local-") for unit in ("millis", "nanos")),
    logical("int", "date"),
    logical("int", "timestamp-millis"),
    logical("long", "time-micros"),
    logical("string", "uuid"),
    logical("fixed", "uuid", size=16),
    logical("fixed", "duration", size=1),
    logical("fixed", "decimal", size=2, precision=30, scale=1),
    logical("bytes", "decimal", precision=3),
    logical("bytes", "decimal", precision=1, scale=2),
    {"type": "fixed", "name": "", "size": 0},
    {"type": {"type": "long"}},
    {"type": "enum", "name": "a.b.E", "symbols": ["A", "b-c"], "default": "A"},
    ["long", "string", "boolean", {"type": "record", "name": "Empty", "fields": []}],
    ["long", logical("long", "timestamp-millis")],
    [],
    "Missing",
]


@few_cases(7)
@pytest.mark.parametrize("type_", AVRO_TYPES, ids=json.dumps)
def test_on_unusual_avro_types(monkeypatch: pytest.MonkeyPatch, type_: Any) -> None:
    know(monkeypatch, Schema("avro", json.dumps({"type": "map", "values": type_}), id=7))
    draw = random.Random(SEED)
    bodies = [b"", *(b"\x02\x7f", b"\x04\xff\x7f", bytes(16), b"\xfe" * 9 + b"\x01", b"\x80\x80\x80\x80\x80\x01")]
    bodies += [bytes([draw.randrange(8), *draw.randbytes(draw.randrange(3))]) for _ in range(20)]
    values = [b"\0\0\0\0\x07\x02\x02v" + body + b"\0" for body in bodies]
    for fields in ({"key": ["v"], "sums": []}, {"key": [], "sums": [{"field": "v", "type": "decimal", "scale": 2}]}):
        assert_agreement(pipeline("avro", registry=REGISTRY, event_time="kafka", **fields), values)


def record(name: str, *types: Any, **more: Any) -> dict[str, Any]:
    fields = [{"name": f"f{number}", "type": type_} for number, type_ in enumerate(types)]
    return {"type": "record", "name": name, "fields": fields, **more}


@pytest.mark.parametrize(
    "references",
    [
        [record("x.A", record("x.Id", "string")), record("x.B", record("x.Id", "string"))],
        [record("A", record("Id", "string")), record("B", "Id")],
    ],
    ids=["a type that both define", "without a namespace"],
)
def test_on_avro_references(monkeypatch: pytest.MonkeyPatch, references: list[Any]) -> None:
    text = json.dumps(record("shop.Order", *(one["name"] for one in references)))
    know(monkeypatch, Schema("avro", text, tuple((one["name"], json.dumps(one)) for one in references), 7))
    orders = pipeline("avro", registry=REGISTRY, event_time="kafka", key=["f1.f0.f0"], sums=[])
    assert assert_agreement(orders, [b"\0\0\0\0\x07\x02a\x02b"]) == [(NOW, {"f1.f0.f0": "b"})]


@pytest.mark.parametrize(
    ("name", "is_known"), [("Outer.Inner", True), ("a.b.Outer.Inner", True), ("Inner", False), ("b.Outer.Inner", False)]
)
def test_on_the_name_of_a_message(name: str, is_known: bool) -> None:
    text = 'syntax = "proto3"; package a.b; message Outer { message Inner { string k = 1; } }'
    orders = pipeline("protobuf", schema_text=text, schema_message=name, event_time="kafka", key=["k"], sums=[])
    assert assert_agreement(orders, [b"\x0a\x01a"]) == [(NOW, {"k": "a"}) if is_known else "invalid_schema"]
