"""Avro and Protobuf from real serializers: the same columns as JSON, by columns as record by record, in any company."""

from __future__ import annotations

import io
import json
import random
import struct
import tracemalloc
from base64 import b64encode
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from uuid import UUID

import fastavro
import pytest
from google.protobuf import descriptor_pool, message_factory
from google.protobuf.message import DecodeError

from surecount.engine.decoding.encodings import walk
from surecount.model import config
from surecount.model.registry import protoc
from surecount.model.registry.schemas import Schema
from tests.support.decoded import accepted_alone, of_reference, outcomes
from tests.support.examples import few_cases, full_suite_only
from tests.support.order_schemas import (
    KEYS,
    NOW,
    SUMS,
    WRITERS,
    malformed,
    mutated,
    nested,
    order_class,
    pipeline,
    some_order,
    varint,
)

both = pytest.mark.parametrize("kind", ["avro", "protobuf"])
OTHER_FIELDS = [
    {},
    {"key": [], "sums": []},
    {
        "lenient": True,
        "key": ["quantity", "shop.open", {"field": "parent.state", "optional": True}],
        "sums": ["amount"],
    },
    {"key": ["at"], "sums": [{"field": "quantity", "type": "float"}], "event_time": {"field": "at", "unit": "rfc3339"}},
    {"key": [{"field": "customer.name", "optional": True}], "where": [{"field": "state", "equals": "PAID"}]},
    {
        "key": [{"field": "shop.open", "type": "bool"}],
        "sums": [{"field": "amount", "type": "decimal", "scale": 1, "round": "half-up"}],
        "where": [{"field": "labels.b", "exists": True}, {"field": "sizes", "exists": True}],
        "event_time": {"field": "at", "unit": "s"},
    },
]


def orders(seed, count, *, are_usual=False):
    """Usual orders have no groups and no items without bytes, which only the reference reads."""
    draw = random.Random(seed)

    def usual(order):
        return order and order | {
            "marks": [],
            "shop": order["shop"] | {"owner": None},
            "parent": usual(order["parent"]),
        }

    return [usual(some_order(draw)) if are_usual else some_order(draw) for _ in range(count)]


def as_json(order, kind):
    """The document that docs/contracts/formats.md says an order stands for, written by hand."""
    due = order["due"] and (date(1970, 1, 1) + timedelta(order["due"])).isoformat()
    own = {
        "at": order["at"] // 1_000,
        "amount": str(order["amount"]),
        "weight": struct.unpack("f", struct.pack("f", order["weight"]))[0],
        "code": b64encode(order["code"]).decode(),
        "due": due and (due if kind == "avro" else f"{due}T00:00:00Z"),
        "parent": order["parent"] and as_json(order["parent"], kind),
        "card": 7 if kind == "protobuf" and order["marks"] else None,
    }
    return order | own


@few_cases(1)
@both
@pytest.mark.parametrize("more", [{}, {"check": [{"field": "quantity", "min": 0}, {"field": "tip"}]}])
def test_an_order_has_the_columns_and_the_rejects_that_it_has_in_json(kind, more):
    more = {"check": [check | {"type": "int"} for check in more.get("check", [])]}
    sums = [one for one in SUMS if not (more["check"] and one == {"field": "tip", "optional": True})]
    source = {"topics": ["orders"], "event_time": {"field": "at"}, **more}
    aggregate = {"name": "orders", "key": KEYS, "sum": sums, "window": "1 min"}
    of_json = config.parse({"name": "shop", "source": source, "aggregate": [aggregate]}, "shop.toml").spec()
    sent = orders(1, 200)
    expected = outcomes(of_json, [json.dumps(as_json(order, kind)).encode() for order in sent])
    if kind == "protobuf":  # it has no null
        expected = ["missing_field" if one == "null_field" else one for one in expected]
    assert outcomes(pipeline(kind, sums=sums, **more).spec(), [*map(WRITERS[kind], sent)]) == expected
    assert sum(isinstance(one, tuple) for one in expected) >= 60


@few_cases(1)
@both
@pytest.mark.parametrize("number", range(len(OTHER_FIELDS)))
def test_columns_agree_with_the_reference_on_mutated_values(kind, number, monkeypatch):
    monkeypatch.setattr(walk, "_FREE_STEPS", 2_000)
    draw, spec = random.Random(number), pipeline(kind, **OTHER_FIELDS[number]).spec()
    good = [*map(WRITERS[kind], orders(number, 60, are_usual=number > 0))]
    values = [*good, None, b"", *(mutated(draw, draw.choice(good)) for _ in range(300))]
    draw.shuffle(values)
    for value, fast, reference in zip(values, outcomes(spec, values), of_reference(spec, values), strict=True):
        assert fast == reference, value


@full_suite_only
def test_protobuf_is_malformed_exactly_if_googles_library_says_so():
    draw, good = random.Random(3), [*map(WRITERS["protobuf"], orders(3, 60))]
    values = [mutated(draw, draw.choice(good)) for _ in range(1_000)]
    values += [nested("protobuf", levels) for levels in (99, 100, 101)]
    for value, outcome in zip(values, outcomes(pipeline("protobuf").spec(), values), strict=True):
        try:
            order = order_class().FromString(value)
        except DecodeError:
            assert outcome == "not_protobuf", value
            continue
        if isinstance(outcome, tuple):
            assert (outcome[1]["customer"], outcome[1]["quantity"]) == (order.customer, order.quantity), value
        elif outcome == "not_protobuf":  # the library does not check strings of proto2
            shops = [order.shop, order.parent.shop, order.parent.parent.shop]
            assert "\\" in "".join(map(str, shops)), value


@full_suite_only
@both
def test_good_values_are_read_by_columns_whatever_their_neighbours_are(kind):
    draw, spec = random.Random(4), pipeline(kind, sums=SUMS[:5]).spec()
    good = [*map(WRITERS[kind], orders(4, 100, are_usual=True))] * 10
    bad = [*malformed(kind).values(), *(b"\x08" + draw.randbytes(30) + b"\xff" for _ in range(100))]
    values = [*bad, *good, *bad]
    assert outcomes(spec, values)[len(bad) : -len(bad)] == outcomes(spec, good)
    assert accepted_alone(spec, values) <= 50


@full_suite_only
@both
def test_malformed_values_are_rejected_within_bounded_memory(kind):
    spec, values = pipeline(kind).spec(), [*malformed(kind).values()]
    assert set(outcomes(spec, values * 17)) == {f"not_{kind}"}  # enough to be walked through
    tracemalloc.start()
    try:
        assert set(outcomes(spec, values)) == {f"not_{kind}"}
        assert tracemalloc.get_traced_memory()[1] < (4 << 20) + 3 * sum(map(len, values))
    finally:
        tracemalloc.stop()


def avro(types, records, **fields):
    """The outcomes of records with fields of these types, which must be the same both ways."""
    schema = {"type": "record", "name": "R", "fields": [{"name": name, "type": of} for name, of in types.items()]}
    values = []
    for record in records:
        if isinstance(record, dict):
            fastavro.schemaless_writer(written := io.BytesIO(), schema, record)
        values.append(written.getvalue() if isinstance(record, dict) else record)
    return both_ways("avro", json.dumps(schema), values, **fields)


def both_ways(kind, schema, values, **fields):
    spec = pipeline(kind, schema_text=schema, **{"key": [], "sums": [], "event_time": "kafka", **fields}).spec()
    found = outcomes(spec, values)
    assert found == of_reference(spec, values)
    return [one if isinstance(one, str) else (*one[1].values(),) or one[0] for one in found]


@pytest.mark.parametrize(("name", "per_ms"), [("millis", 1), ("micros", 10**3), ("nanos", 10**6)])
@pytest.mark.parametrize("unit", ["ms", "us", "ns", "rfc3339", "iso8601"])
def test_a_timestamp_is_an_event_time_in_any_unit(name, per_ms, unit):
    types = {"at": {"type": "long", "logicalType": f"timestamp-{name}"}}
    times = [NOW, NOW - 1, NOW - 880]
    sent = [{"at": (ms + 1) * per_ms - 1} for ms in times] + [{"at": -1}]
    assert avro(types, sent, event_time={"field": "at", "unit": unit}) == [*times, "event_time_negative"]


def test_logical_types_as_keys():
    types = {
        "at": {"type": "long", "logicalType": "timestamp-micros"},
        "local": {"type": "long", "logicalType": "local-timestamp-millis"},
        "id": {"type": "string", "logicalType": "uuid"},
        "raw": {"type": "fixed", "name": "U", "size": 16, "logicalType": "uuid"},
    }
    uuid, at = UUID(int=0xABC << 100), datetime(2026, 1, 31, 23, 59, 59, tzinfo=UTC)
    others = {"local": 1, "id": uuid, "raw": uuid.bytes}
    times = [at, at.replace(microsecond=120_000), at.replace(year=1900, microsecond=1), at.replace(year=9999), 2**62]
    texts = ["2026-01-31T23:59:59Z", "2026-01-31T23:59:59.120Z", "1900-01-31T23:59:59.000001Z", "9999-01-31T23:59:59Z"]
    expected = [(text, "1970-01-01T00:00:00.001", str(uuid), str(uuid)) for text in texts]
    assert avro(types, [{"at": time, **others} for time in times], key=[*types]) == [*expected, "mistyped_field"]


@pytest.mark.parametrize("base", [{"type": "bytes"}, {"type": "fixed", "name": "D", "size": 16}])
@pytest.mark.parametrize("scale", [2, 4, 30])
def test_decimals_of_any_size_are_exact(base, scale):
    numbers = [0, -1, 127, 128, -129, 2**55, 2**63 - 1, -(2**63), 2**63, 2**64, -(10**30), 10**37 + 1]
    types = {"n": base | {"logicalType": "decimal", "precision": 38, "scale": 2}}
    sums = [{"field": "n", "type": "decimal", "scale": scale}]
    for chosen in (numbers, numbers[:5]):
        scaled = [number * 10 ** (scale - 2) for number in chosen]
        expected = [(number,) if abs(number) < 10**38 else "too_many_decimals" for number in scaled]
        assert avro(types, [{"n": Decimal(f"{number}E-2")} for number in chosen], sums=sums) == expected


def test_blocks_with_sizes_and_repeated_keys():
    types = {"m": {"type": "map", "values": "long"}}
    values = [b"\x01\x06\x02a\x02\x02\x02b\x04\0", b"\x04\x02a\x02\x02a\x06\0", b"\0"]
    assert avro(types, values, sums=["m.a"]) == [(1,), (3,), "missing_field"]


def test_values_without_bytes_are_limited():
    nulls = [varint(2 * count) + b"\0" for count in (10_006, 10_007)]
    assert avro({"a": {"type": "array", "items": "null"}}, nulls * 20) == [NOW, "not_avro"] * 20
    doubling = {"type": "record", "name": "T0", "fields": []}
    for level in range(1, 60):
        fields = [{"name": "a", "type": doubling}, {"name": "b", "type": f"T{level - 1}"}]
        doubling = {"type": "record", "name": f"T{level}", "fields": fields}
    assert avro({"a": doubling}, [b""]) == ["not_avro"]


@full_suite_only
def test_avro_is_nested_up_to_100_deep():
    found = outcomes(pipeline("avro").spec(), [nested("avro", 98), nested("avro", 99)] * 20)
    assert [isinstance(one, tuple) for one in found] == [True, False] * 20


SCALARS = ("int32", "int64", "uint32", "uint64", "sint32", "sint64", "fixed32", "fixed64", "sfixed32", "sfixed64")
EVERYTHING = f"""syntax = "proto3"; import "google/protobuf/wrappers.proto";
message M {{ {" ".join(f"{kind} {kind}_ = {number};" for number, kind in enumerate(SCALARS, 1))}
  enum E {{ A = 0; B = 1; }} E e = 20; optional int32 maybe = 21; google.protobuf.StringValue text = 22;
  oneof either {{ int32 left = 23; string right = 24; }} repeated M items = 25; map<string, int64> counts = 26;
  map<int32, string> names = 27; repeated string tags = 300; }}"""


def message(**fields):
    pool = descriptor_pool.DescriptorPool()
    for file in protoc.descriptors(Schema("protobuf", EVERYTHING)):
        pool.Add(file)
    return message_factory.GetMessageClass(pool.FindMessageTypeByName("M"))(**fields).SerializeToString()


def test_integers_of_protobuf_at_their_bounds_and_defaults():
    def bounds(kind):
        bits = int(kind[-2:])
        return (0, 2**bits - 1) if kind[0] in "uf" else (-(2 ** (bits - 1)), 2 ** (bits - 1) - 1)

    rows = [*zip(*map(bounds, SCALARS), strict=True), (0,) * len(SCALARS)]
    names = [f"{kind}_" for kind in SCALARS]
    values = [message(**dict(zip(names, row, strict=True))) for row in rows]
    assert both_ways("protobuf", EVERYTHING, values, sums=names) == rows


@pytest.mark.parametrize(
    ("field", "sent", "expected"),
    [
        ("e", [[{}], [{"e": 1}], [{"e": 7}]], ["A", "B", "7"]),
        ("maybe", [[{}], [{"maybe": 0}], [{"maybe": 1}, {"maybe": 2}]], [None, "0", "2"]),
        ("text", [[{}], [{"text": {}}], [{"text": {"value": "a"}}, {"text": {}}]], [None, "", "a"]),
        ("left", [[{"left": 0}], [{"left": 1}, {"right": ""}], [{"right": ""}, {"left": 1}]], ["0", None, "1"]),
        (["items", 1, "e"], [[{"items": [{}]}], [{"items": [{}]}, {"e": 1}, {"items": [{"e": 1}]}]], [None, "B"]),
        ("counts.a", [[{"counts": {"b": 1}}], [{"counts": {"a": 1}}, {"counts": {"a": 0}}]], [None, "0"]),
        (["names", "-7"], [[{"names": {-7: "x"}}], [{}]], ["x", None]),
        (["tags", 0], [[{"tags": ["x", "y"]}], [{}]], ["x", None]),
    ],
)
def test_presence_and_merging_of_protobuf(field, sent, expected):
    key = [{"path" if isinstance(field, list) else "field": field, "optional": True}]
    unknown = b"\xf8\x7f\x01\xfa\x7f\x01\xff\xfd\x7fabcd\x0a\0"  # the last has a known number, but another wire type
    values = [b"".join(message(**fields) for fields in parts) + unknown for parts in sent]
    assert both_ways("protobuf", EVERYTHING, values, key=key, lenient=True) == [(one,) for one in expected]


SEEN = []


def looking(records):
    SEEN.extend(records.drop_columns(["_time", "_record"]).to_pylist())
    return records


def test_a_transform_gets_the_items_of_repeated_messages():
    SEEN.clear()
    each = [{"field": "e"}, {"field": "tags", "type": "string", "array": True}]
    values = [message(items=[{"e": 1, "tags": ["x", "y"]}, {}]), message()]
    source = {"transform": f"{__name__}:looking", "fields": [{"field": "items", "each": each}], "event_time": "kafka"}
    outcomes(pipeline("protobuf", schema_text=EVERYTHING, key=[], sums=[], **source).spec(), values)
    assert SEEN == [{"items": [{"e": "B", "tags": ["x", "y"]}, {"e": "A", "tags": []}]}, {"items": []}]
