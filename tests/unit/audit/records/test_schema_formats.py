"""The audit reads Avro, Protobuf and JSON Schema by docs/contracts/formats.md, and takes no outage for a verdict."""

from __future__ import annotations

import json
import random
import tracemalloc
from decimal import Decimal
from typing import Any

import pytest

from surecount.audit.outputs.given_up import given_up_notes, may_be_given_up
from surecount.audit.outputs.rejects import Reject
from surecount.audit.records import user_code
from surecount.audit.records.rules import Row
from surecount.cluster.kafka.reader import NoAnswerError
from surecount.cluster.local import ports
from surecount.errors import Retry
from surecount.model.registry.client import Client
from surecount.model.registry.schemas import InvalidSchemaError, Schema
from tests.support import audited_records
from tests.support.order_schemas import NOW, WRITERS, malformed, mutated, nested, pipeline, protobuf_of, some_order
from tests.support.verdicts import Truth

ORDER = some_order(random.Random(0)) | {
    "at": NOW * 1_000 - 1, "customer": "ada", "shop": {"name": "north", "open": True}, "state": "PAID",
    "amount": Decimal("-12.30"), "quantity": 3, "tip": 0, "weight": 0.1, "ratio": 0.0025, "code": b"\xff\x00",
    "due": 19_000, "sizes": [1, -2], "labels": {"a": "x"}, "marks": [], "parent": None,
}  # fmt: skip


@pytest.mark.parametrize(("kind", "due"), [("avro", "2022-01-08"), ("protobuf", "2022-01-08T00:00:00Z")])
def test_values_stand_for_those_of_json(kind: str, due: str) -> None:
    values = ("ada", "north", "PAID", "/wA=", due, "x", -1230, 3, 0.10000000149011612, 2, 0, None, None, -2)
    assert Truth(pipeline(kind)).judge(WRITERS[kind](ORDER), NOW) == Row(NOW - 1, values, (True,))


@pytest.mark.parametrize("kind", WRITERS)
@pytest.mark.parametrize("unit", ["s", "ns", "rfc3339"])
def test_a_timestamp_fits_the_unit_of_the_event_time(kind: str, unit: str) -> None:
    verdict = Truth(pipeline(kind, event_time={"field": "at", "unit": unit})).judge(WRITERS[kind](ORDER), NOW)
    assert isinstance(verdict, Row) and verdict.time == NOW - (1_000 if unit == "s" else 1)


@pytest.mark.parametrize("kind", WRITERS)
def test_malformed_values_are_rejected_in_little_memory(kind: str) -> None:
    truth, values = Truth(pipeline(kind)), malformed(kind)
    tracemalloc.start()
    verdicts = {name: truth.judge(value, NOW) for name, value in values.items()}
    _, peak = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    assert verdicts == dict.fromkeys(values, f"not_{kind}")
    assert peak < 4 << 20


@pytest.mark.parametrize(("kind", "most"), [("avro", 98), ("protobuf", 100)])
def test_the_limit_of_depth(kind: str, most: int) -> None:
    truth = Truth(pipeline(kind))
    assert isinstance(truth.judge(nested(kind, most), NOW), Row)
    assert truth.judge(nested(kind, most + 1), NOW) == f"not_{kind}"


@pytest.mark.parametrize("kind", WRITERS)
def test_columns_and_single_records_get_the_same_verdicts(kind: str) -> None:
    truth, draw = Truth(pipeline(kind)), random.Random(kind)
    values = [None, *(mutated(draw, WRITERS[kind](some_order(draw))) for _ in range(500))]
    verdicts = truth.judge_all(values, [NOW] * len(values))
    assert verdicts == [truth.judge_strictly(value, NOW) for value in values]
    assert sum(isinstance(verdict, Row) for verdict in verdicts) > 20


def with_registry(monkeypatch: pytest.MonkeyPatch, kind: str, known: dict[int, Any], **settings: Any) -> Truth:
    monkeypatch.setattr(Client, "by_ids", lambda _, ids: {number: known[number] for number in ids & known.keys()})
    return Truth(pipeline(kind, registry={"url": "http://127.0.0.1:1"}, **settings))


def prefix(schema_id: int) -> bytes:
    return schema_id.to_bytes(5)


def test_the_rules_of_the_wire_format(monkeypatch: pytest.MonkeyPatch) -> None:
    known = {1: Schema("json-schema", "{}", id=1), 2: Schema("avro", '"long"', id=2), 3: InvalidSchemaError("broken")}
    truth = with_registry(monkeypatch, "json-schema", known, key=[], sums=[])
    body = json.dumps({"at": NOW}).encode()
    cases = {
        prefix(1) + body: Row(NOW, (), (True,)),
        b"": "empty",
        body: "not_wire_format",
        b"\0\0\0\0": "not_wire_format",
        prefix(1): "empty",
        prefix(1) + body[:-1]: "not_json",
        prefix(2) + body: "invalid_schema",
        prefix(3) + body: "invalid_schema",
        prefix(4) + body: "unknown_schema",
    }
    assert truth.judge_all([*cases], [NOW] * len(cases)) == [*cases.values()]
    known[4] = Schema("json-schema", "{}", id=4)
    assert truth.judge(prefix(4) + body, NOW) == Row(NOW, (), (True,)), "an unknown id was remembered"


def test_message_indexes(monkeypatch: pytest.MonkeyPatch) -> None:
    text = """syntax = "proto3"; import "google/protobuf/timestamp.proto"; message First {}
        message Outer { map<string, int32> before = 1; message Inner { google.protobuf.Timestamp at = 1; } }"""
    truth = with_registry(monkeypatch, "protobuf", {1: Schema("protobuf", text, id=1)}, key=[], sums=[])
    cases = {b"\x04\x02\x00": Row(NOW - 1, (), (True,)), b"\0": "missing_field", b"\x02\x00": "missing_field"}
    cases |= dict.fromkeys([b"\x04\x02\x02", b"\x02\x04", b"\x01", b"\x02\x01", b"\xfe\x7f"], "not_protobuf")
    assert {indexes: truth.judge(prefix(1) + indexes + protobuf_of(ORDER), NOW) for indexes in cases} == cases


def test_an_outage_of_the_registry_is_no_verdict(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(user_code, "PATIENCE_S", 0.0)
    truth = Truth(pipeline("avro", registry={"url": f"http://{ports.HOST}:{ports.pick(set())}"}))
    with pytest.raises(NoAnswerError, match=r"cannot decode records: the schema registry at .* does not answer"):
        truth.judge(prefix(1) + WRITERS["avro"](ORDER), NOW)


failures: list[str] = []


def flaky(value: bytes) -> Any:
    """A user's function that needs a service."""
    if failures:
        raise Retry(failures.pop())
    return json.loads(value)


def test_a_function_that_raises_retry_is_called_again(monkeypatch: pytest.MonkeyPatch) -> None:
    truth = Truth(audited_records.pipeline(decode=f"{__name__}:flaky"))
    failures[:] = ["the service is down"]
    assert isinstance(truth.judge(audited_records.text(), audited_records.NOW), Row)
    monkeypatch.setattr(user_code, "PATIENCE_S", 0.0)
    failures[:] = ["the service is down"]
    with pytest.raises(NoAnswerError, match="the service is down"):
        truth.judge(audited_records.text(), audited_records.NOW)


@pytest.mark.parametrize("reason", ["unknown_schema", "invalid_schema"])
def test_a_reject_for_a_schema_that_the_audit_can_read_is_named(reason: str) -> None:
    assert may_be_given_up([Reject("orders", 0, 7, reason, 0)])
    [note] = given_up_notes([(reason, "orders-0@7", None)])
    assert "orders-0@7 (audit: valid)" in note and f"replay --reason {reason}" in note
