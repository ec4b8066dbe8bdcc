"""Job, audit and encoder give Google's well-known messages the meaning that Google's library gives them."""

import json
import random

import pytest
from google.protobuf import json_format, message_factory, struct_pb2, timestamp_pb2

from surecount.audit.records.schema_formats import shown_documents
from surecount.engine.decoding.samples import Sample
from surecount.feed.encoders.encoder import encoder_of
from surecount.feed.encoders.parsing import MisfitError
from surecount.feed.encoders.protobuf import Messages
from surecount.model.registry.schemas import Schema
from surecount.operate.lifecycle.trial import rejects_of
from tests.support.both_readers import read
from tests.support.examples import full_suite_only
from tests.support.known_schemas import know
from tests.support.small_registry import framed
from tests.unit.test_producers_meaning import drafted, of

FILES = ("protobuf/struct", "protobuf/any", "protobuf/duration", "type/datetime", "type/date", "type/money")
IMPORTS = "".join(f'import "google/{name}.proto";' for name in FILES)
TEXT = """message Use {
    google.protobuf.Struct meta = 1; google.protobuf.Value one = 2; google.protobuf.ListValue many = 3;
    google.type.DateTime at = 4; google.protobuf.Any packed = 5; google.type.Money price = 6;
    google.protobuf.Duration took = 7; google.type.Date on = 8; }"""
SCHEMA = Schema("protobuf", f'syntax = "proto3"; {IMPORTS} {TEXT}', id=1)
NOON = {"year": 2020, "month": 7, "day": 1, "hours": 12, "minutes": 3, "seconds": 4, "nanos": 5_000_000}


@pytest.fixture
def use(monkeypatch):
    know(monkeypatch, SCHEMA)
    return message_factory.GetMessageClass(Messages(SCHEMA).named("Use"))


def written(use, **members):
    return framed(1, b"\0" + json_format.ParseDict(members, use()).SerializeToString())


def encoded(document):
    return encoder_of(of("protobuf"), "orders")(json.dumps(document).encode())


def some_json(chance, depth):
    if depth and chance.random() < 0.6:
        items = [some_json(chance, depth - 1) for _ in range(chance.randrange(4))]
        return chance.choice([items, dict(zip(("fields", "json", "ü"), items, strict=False))])
    return chance.choice([None, True, False, "", "7", 0, chance.randrange(-(2**53), 2**53), chance.random()])


def leaves(value, path):
    if isinstance(value, dict | list):
        for part, inner in value.items() if isinstance(value, dict) else enumerate(value):
            yield from leaves(inner, [*path, part])
    else:
        yield path, value


@full_suite_only
@pytest.mark.parametrize("seed", range(15))
def test_random_json_is_read_and_written_as_by_googles_library(use, seed):
    chance = random.Random(seed)
    members = {"meta": {"k": some_json(chance, 3), "n": 1}, "one": some_json(chance, 2), "many": [some_json(chance, 2)]}
    value, document = written(use, **members), {name: {"json": member} for name, member in members.items()}
    assert json_format.MessageToDict(use.FromString(encoded(document)[6:])) == members
    for path, leaf in leaves(document, []):
        field = {"path": path, "type": {bool: "bool", int: "int", float: "float"}.get(type(leaf), "string")}
        reading = of("protobuf", sums=[field]) if type(leaf) is float else of("protobuf", [field])
        assert read(reading, [value]) == ["null_field" if leaf is None else (leaf,)]


def test_a_struct_keeps_its_own_fields_and_is_drafted_by_its_content(use):
    values = [written(use, meta={"customer": "ada", "tokens": 3})] * 2
    assert read(of("protobuf", ["meta.fields.customer.string_value"]), values) == [("ada",)] * 2
    [aggregate] = drafted(values).spec().aggregates
    assert [field.name for field in (*aggregate.key, *aggregate.sums)] == ["meta.json.customer", "meta.json.tokens"]


@pytest.mark.parametrize(("name", "cause"), [("meta", "the member json"), ("packed", "is not unpacked")])
def test_a_path_straight_into_the_content_is_rejected_with_the_cause(use, name, cause):
    message = json_format.ParseDict({"meta": {"n": 1}}, use())
    message.packed.Pack(json_format.ParseDict({"n": 1}, struct_pb2.Struct()))
    values = [framed(1, b"\0" + message.SerializeToString()), written(use)]
    summing = of("protobuf", sums=[{"field": f"{name}.n", "optional": True}])
    assert read(summing, values) == ["mistyped_field", (None,)]
    assert cause in rejects_of(summing, [Sample(values[0])])[0][1]
    assert read(of("protobuf", where=[{"field": f"{name}.n", "exists": True}]), values) == [
        "mistyped_field",
        "filtered",
    ]
    assert read(of("protobuf", [name]), values) == ["mistyped_field", "missing_field"]
    assert read(of("protobuf", ["packed.type_url"]), values[:1]) == [(message.packed.type_url,)]


@pytest.mark.parametrize(
    ("packed_type", "name", "right"),
    [("Use", "price", "mistyped_field"), ("Use", "discount", (None,)), ("shop.Unknown", "rebate", (None,))],
)
def test_a_path_into_an_any_is_rejected_only_if_its_type_has_that_field(use, caplog, packed_type, name, right):
    message = use()
    message.packed.type_url = f"type.googleapis.com/{packed_type}"
    message.packed.value = b"\x32\0"
    summing = of("protobuf", sums=[{"field": f"packed.{name}", "optional": True}])
    assert read(summing, [framed(1, b"\0" + message.SerializeToString())]) == [right]
    assert ("an Any of an unknown type" in caplog.text) == (packed_type != "Use")


@pytest.mark.parametrize(
    ("name", "content"), [("meta", {"m": 1}), ("meta", {"n": None}), ("one", 3), ("many", [1]), ("packed", {})]
)
def test_such_a_path_is_missing_if_the_content_has_no_value_there(use, name, content):
    summing = of("protobuf", sums=[{"field": f"{name}.n", "optional": True}])
    assert read(summing, [written(use, **{name: content})]) == [(None,)]


@pytest.mark.parametrize(
    ("more", "offset"),
    [
        ({}, "Z"),
        ({"utc_offset": "-12600s"}, "-03:30"),
        ({"time_zone": {"id": "Europe/Berlin"}}, "+02:00"),
        ({"time_zone": {"id": "Europe"}}, None),
        ({"utc_offset": "90000s"}, None),
        ({"year": 0}, None),
        ({"nanos": -1}, None),
    ],
)
def test_a_date_time_is_its_instant(use, more, offset):
    values, instant = [written(use, at=NOON | more)], timestamp_pb2.Timestamp()
    instant.FromJsonString(f"2020-07-01T12:03:04.005{offset or 'Z'}")
    expected = [instant.ToMilliseconds() if offset else "null_field"]
    assert read(of("protobuf", event_time={"field": "at.time"}), values, times=True) == expected
    if offset:
        assert read(drafted(values), values, times=True) == expected
        assert read(of("protobuf", ["at.time"]), values) == [(instant.ToJsonString().rstrip("" if more else "Z"),)]


def test_computed_members_are_written_as_their_fields_and_a_listed_reject_can_be_sent(use):
    value = written(
        use, price={"currency_code": "EUR", "units": -4, "nanos": -500_000_000}, took="-0.25s",
        on={"year": 2020, "month": 2, "day": 29}, at=NOON | {"utc_offset": "0s"},
    )  # fmt: skip
    amounts = {"price": {"currency_code": "EUR", "amount": -4.5}, "took": {"total_seconds": "-0.25"}}
    assert encoded({**amounts, "on": {"date": "2020-02-29"}, "at": {"time": "2020-07-01T14:03:04.005+02:00"}}) == value
    assert encoded(*shown_documents(of("protobuf").source.schemas, [value])) == value
    with pytest.raises(MisfitError, match="give only one"):
        encoded({"price": {"amount": 1, "units": 2}})
