"""Job and audit read what a producer meant: Confluent's Protobuf, Avro that evolves, and Kafka Connect's types."""

import io
import json
import tomllib
from base64 import b64encode

import fastavro
import pytest
from google.protobuf.descriptor_pb2 import FileDescriptorProto

from surecount.audit.records.rules import Envelope
from surecount.engine.decoding.decode import Batch, Decoder
from surecount.engine.decoding.samples import Sample
from surecount.engine.fields.record_batches import read_batch, read_records
from surecount.errors import SurecountError
from surecount.feed.draft import sample, text
from surecount.feed.draft.guess import Wishes, guess
from surecount.model import config
from surecount.model.config.schemas import Registry
from surecount.model.registry import protoc
from surecount.model.registry.schemas import Schema
from surecount.operate.doctor.schema_rules import ask_misfits
from surecount.operate.lifecycle import rejected
from tests.support.both_readers import read
from tests.support.decoded import accepted_alone
from tests.support.examples import few_cases, full_suite_only
from tests.support.known_schemas import REGISTRY, know
from tests.support.order_schemas import NOW, pipeline
from tests.support.scanner import CLASSES, KafkaRecord, Scanner
from tests.support.small_registry import framed
from tests.support.terminal import invoke

DAY = 86_400_000
CENTS = {"type": "decimal", "scale": 2}


def record(name="Use", **fields):
    listed = [
        {"name": n, **(t if isinstance(t, dict) and t.keys() & {"aliases", "default"} else {"type": t})}
        for n, t in fields.items()
    ]
    return {"type": "record", "name": name, "fields": listed}


@pytest.fixture
def avro(monkeypatch):
    """Register the schema of a value, and write it."""
    schemas = []

    def write(schema, **value):
        schemas.append(Schema("avro", json.dumps(schema), id=len(schemas) + 1))
        know(monkeypatch, *schemas)
        plain = json.loads(json.dumps(schema).replace("logicalType", "doc"))
        fastavro.schemaless_writer(body := io.BytesIO(), plain, value)
        return framed(len(schemas), body.getvalue())

    return write


def of(kind, key=(), sums=(), **source):
    registry = {"schema_text": None} if kind == "json" else {"registry": REGISTRY}
    return pipeline(kind, key=[*key], sums=[*sums], **{"event_time": "kafka", **registry, **source})


def drafted(values):
    found = sample.of_values("the topic", values, Registry(**REGISTRY))
    return config.parse(tomllib.loads(text.pipeline_file("t", "b:1", found, guess(found, Wishes(), "in"))), "t.toml")


NESTED = "message Order { int64 amount = 1; int64 other = 2; } message Refund { int64 other = 1; int64 amount = 2; }"
SHORT = f'syntax = "proto3"; message E {{ map<string, string> labels = 1; {NESTED} }}'
SPELLED = f"""syntax = "proto3"; message E {{ repeated .E.LabelsEntry labels = 1; // option map_entry = true;
    message LabelsEntry {{ option map_entry = true; string key = 1; optional string value = 2; }} {NESTED} }}"""


@full_suite_only
@pytest.mark.parametrize(("form", "index"), [("short", 0), ("spelled", 1), ("serialized", 1)])
def test_message_indexes_count_the_map_entries_that_a_schema_shows(monkeypatch, form, index):
    schema = SHORT if form == "short" else SPELLED
    if form == "serialized":
        file = FileDescriptorProto.FromString(protoc.descriptors(Schema("protobuf", SPELLED))[-1].SerializeToString())
        file.message_type[0].nested_type[0].ClearField("reserved_name")
        schema = b64encode(file.SerializeToString()).decode()
    know(monkeypatch, Schema("protobuf", schema, id=1))
    orders = of(
        "protobuf", [{"kafka": "schema"}, {"field": "labels.k", "default": ""}], [{"field": "amount", "default": 0}]
    )
    values = [framed(1, bytes([4, 0, 2 * (at % 3)]) + b"\x08\x07\x10\x09") for at in range(index, index + 3)]
    values.append(framed(1, b"\0\x0a\x06\x0a\x01k\x12\x01v"))
    assert read(orders, values) == [("E.Order", "", 7), ("E.Refund", "", 9), "not_protobuf", ("E", "v", 0)]


def test_money_durations_and_dates_have_their_values(monkeypatch):
    imports = "".join(f'import "{name}";' for name in (*protoc.BUILT_IN, "google/protobuf/duration.proto"))
    fields = "google.type.Money price = 1; google.protobuf.Duration took = 2; google.type.Date on = 3;"
    know(monkeypatch, Schema("protobuf", f'syntax = "proto3"; {imports} message Sale {{ {fields} }}', id=1))
    half = b"\x80\xca\xb5\xee\x01"  # 500,000,000
    body = b"\0\x0a\x0d\x0a\x03EUR\x10\x04\x18" + half + b"\x12\x08\x08\x02\x10" + half
    values = [framed(1, body + b"\x1a\x07\x08\xe4\x0f\x10\x02\x18" + bytes([day])) for day in (29, 30)]
    sums = [{"field": "price.amount", **CENTS}, {"field": "took.total_seconds", **CENTS}, "price.units"]
    sales = of("protobuf", ["price.currency_code"], sums)
    assert read(sales, values) == [("EUR", 450, 250, 4)] * 2
    assert accepted_alone(sales.spec(), values) == 0
    assert read(of("protobuf", ["on.date"]), values) == [("2020-02-29",), "null_field"]
    assert read(drafted(values[:1]), values[:1]) == [("EUR", 4_500_000_000, 2_500_000_000)]


def test_a_renamed_field_is_found_by_its_alias_unless_both_names_are_read(avro):
    renamed = record(token_count={"type": ["null", "long"], "aliases": ["tokens"]})
    values = [avro(record(tokens=["null", "long"]), tokens=10), avro(renamed, token_count=20)]
    assert read(drafted(values[:1]), values) == read(drafted(values), values) == [(10,), (20,)]
    both = [{"field": name, "optional": True} for name in ("tokens", "token_count")]
    assert read(of("avro", sums=both), values) == [(10, None), (None, 20)]


def test_each_place_may_have_its_own_name_for_a_renamed_field(avro):
    row = record("Row", new={"type": "long", "aliases": ["old"]})
    schema = record(before=row, after=["null", "Row"], all={"type": "array", "items": "Row"})
    values = [avro(schema, before={"new": 1}, after={"new": 2}, all=[{"new": 3}])]
    paths = ["before", "old"], ["after", "new"], ["all", 0, "old"]
    summing = of("avro", sums=[{"path": path, "optional": True} for path in paths])
    assert read(summing, values) == [(1, 2, 3)]
    assert ask_misfits(summing) == ()


def test_of_two_names_of_a_field_in_different_uses_one_is_missing_with_a_warning(avro, caplog):
    values = [avro(record(new={"type": "long", "aliases": ["old"]}), new=7)]
    mixed = of("avro", sums=[{"field": "old", "optional": True}], where=[{"field": "new", "exists": True}])
    assert read(mixed, values) == [(None,)]
    assert "so 'old' is missing" in caplog.text
    assert "'new' and 'old' are one field" in ask_misfits(mixed)[0]


def test_a_draft_takes_the_default_of_an_added_field_and_keeps_types_apart(avro):
    values = [
        avro(record(k="string"), k="a"),
        avro(record(k="string", qty={"type": "long", "default": 1}), k="a", qty=3),
    ]
    assert read(drafted(values), values) == [("a", 1), ("a", 3)]
    values = [avro(record(name, amount="long"), amount=n) for name, n in (("a.Charge", 100), ("a.Refund", 30))]
    assert read(drafted(values), values) == [("a.Charge", 100), ("a.Refund", 30)]


@pytest.mark.parametrize(
    ("settings", "default"),
    [({"default": 1}, 1), ({"default": "0.5", **CENTS}, 50), ({"default": 2, "type": "float"}, 2.0)],
)
def test_a_default_stands_for_a_missing_or_null_field_and_not_for_a_wrong_one(avro, settings, default):
    fields = [{"field": "k", "default": "none"}], [{"field": "n", **settings}]
    expected = [("none", default), ("none", default), ("none", 0), "mistyped_field"]
    assert read(of("json", *fields), [b"{}", b'{"n":null,"k":null}', b'{"n":0}', b'{"n":true}']) == expected
    values = [avro(record()), *(avro(record(n=["null", "boolean", "long"]), n=n) for n in (None, 0, True))]
    assert read(of("avro", *fields), values) == expected


@pytest.mark.parametrize(
    ("settings", "said"),
    [
        ({"sums": [{"field": "n", "default": 1.5}]}, "does not fit its type, int"),
        ({"key": [{"field": "n", "default": 1}]}, "does not fit its type, string"),
        ({"sums": [{"field": "n", "default": 1, "optional": True}]}, "remove optional"),
        ({"event_id": {"field": "id", "default": "x"}}, "every event needs its own id"),
        ({"key": [{"kafka": "schema"}]}, "needs source.format"),
        ({"sums": [{"field": "n", "base64": True}]}, 'goes with type = "decimal"'),
    ],
)
def test_wrong_settings_are_explained(settings, said):
    with pytest.raises(SurecountError, match=said):
        of("json", **settings)


def test_a_key_loses_its_framing_if_it_is_a_string(avro):
    keys = [framed(8, b"\x08mill"), framed(9, b"\x08mill"), b"mill", framed(8, b"\x0e"), framed(0, b"\4ab"), None]
    found = read(of("avro", [{"kafka": "key"}]), [avro(record())] * 6, [*map(Envelope, keys)])
    assert found == [*[("mill",)] * 3, (keys[3].decode(),), (keys[4].decode(),), "null_field"]
    assert read(of("avro", event_id={"kafka": "key"}), [avro(record())], key=keys[0]) == [(keys[0].decode(),)]


def test_the_decimals_of_connect(avro):
    free = record(n=record("io.debezium.data.VariableScaleDecimal", scale="int", value="bytes"))
    wide = {"type": "bytes", "logicalType": "decimal", "precision": 64, "scale": 127}
    wide["connect.name"] = "org.apache.kafka.connect.data.Decimal"
    values = [avro(free, n={"scale": scale, "value": (1234).to_bytes(2)}) for scale in (2, -1, 5_000)]
    values.append(avro(record(n=wide), n=(1234 * 10**125).to_bytes(60)))
    assert read(of("avro", sums=[{"field": "n", **CENTS}]), values) == [(1234,), (1234000,), "mistyped_field", (1234,)]


CONNECT_JSON = [
    ("BNI=", (1234,)), ("+y4=", (-1234,)), ("0000", (0xD34D34 - 2**24,)), (12.34, (1234,)),
    ({"scale": 1, "value": "BNI="}, (12340,)), ({"scale": 3, "value": "BNI="}, "too_many_decimals"),
    *((one, "mistyped_field") for one in ("12.34", "", {}, {"scale": "1", "value": "BNI="}, {"scale": 1, "value": 4})),
]  # fmt: skip


def test_the_decimals_of_connect_in_json():
    values = [json.dumps({"n": one}).encode() for one, _ in CONNECT_JSON]
    assert read(of("json", sums=[{"field": "n", "base64": True, **CENTS}]), values) == [one for _, one in CONNECT_JSON]
    assert read(drafted(values[4:6]), values[4:6]) == [(1_234_000_000,), (12_340_000,)]  # a draft has 7 places


def with_schema(scale, *, is_first=True, n="BNI="):
    members = [("schema", {"fields": [7, {"field": "n", "parameters": {"scale": scale}}]}), ("payload", {"n": n})]
    return json.dumps(dict(members if is_first else members[::-1])).encode()


STATED_SCALES = [
    (with_schema("2"), (1234,)), (with_schema("1"), (12340,)), (with_schema("0", is_first=False), (123400,)),
    (with_schema("3"), "too_many_decimals"), (with_schema("5000"), "mistyped_field"), (with_schema("1", n=5), (500,)),
    (with_schema(1), (1234,)), (b'{"schema":null,"payload":{"n":"BNI="}}', (1234,)),
    (with_schema("2")[:-1] + b',"schema":{"values":{"parameters":{"scale":"1"}}}}', (12340,)),
]  # fmt: skip


def test_the_scale_that_a_record_states_counts():
    values, expected = zip(*STATED_SCALES, strict=True)
    assert read(of("json", sums=[{"field": "payload.n", "base64": True, **CENTS}]), values) == [*expected]


def test_a_json_schema_with_another_scale_is_refused(monkeypatch):
    types = [{"oneOf": [{"type": "null"}, {"type": "number", "connect.parameters": {"scale": one}}]} for one in "24"]
    texts = (json.dumps({"properties": {"n": one}}) for one in types)
    know(monkeypatch, *(Schema("json-schema", one, id=number) for number, one in enumerate(texts, 1)))
    cents = of("json-schema", sums=[{"field": "n", "base64": True, **CENTS}])
    values = [framed(number, b'{"n":"BNI="}') for number in (1, 2)]
    assert read(cents, values) == [(1234,), "invalid_schema"]
    assert "set scale = 4" in rejected.warning(cents, [Sample(values[1])])


@full_suite_only
@pytest.mark.skipif(not CLASSES.exists(), reason="needs the jars: run `make setup`")
def test_the_same_with_the_tokens_of_the_jvm():
    plain = [(json.dumps({"n": one}).encode(), right) for one, right in (*CONNECT_JSON, (None, (700,)))]
    with Scanner() as scanner:
        for path, cases in (("n", plain), ("payload.n", STATED_SCALES)):
            spec = of("json", sums=[{"field": path, "base64": True, "default": 7, **CENTS}]).spec()
            batch = read_records(*read_batch(scanner.batch(spec, [KafkaRecord(one, NOW) for one, _ in cases])).columns)
            columns, refused = Decoder(spec)(Batch(batch.values, batch.kafka_ms, batch.size, batch.tokens))
            [numbers] = columns.fields.values()
            by_row = dict(zip(columns.rows, zip(numbers.to_pylist()), strict=True))
            by_row |= {one.row: one.reason for one in refused}
            assert [by_row[row] for row in range(len(cases))] == [right for _, right in cases]


@pytest.mark.parametrize(
    ("kind", "name", "number"), [("int", "Date", 19_000), ("long", "MicroTimestamp", 19_000 * DAY * 1000)]
)
def test_a_time_of_debezium_is_one_as_the_event_time_and_else_its_integer(avro, kind, name, number):
    values = [avro(record(sold=["null", {"type": kind, "connect.name": f"io.debezium.time.{name}"}]), sold=number)]
    for dated in (of("avro", event_time={"field": "sold"}), drafted(values)):
        assert read(dated, values, times=True) == [19_000 * DAY]
    assert read(of("avro", sums=["sold"]), values) == [(number,)]


def test_a_draft_counts_each_row_of_debeziums_json_once():
    amount = {"field": "amount", "name": "org.apache.kafka.connect.data.Decimal", "parameters": {"scale": "2"}}
    schema = {"fields": [{"field": "after", "fields": [amount, {"field": "sold", "name": "io.debezium.time.Date"}]}]}
    row = {"customer": "ada", "amount": "BNI=", "sold": 19_000}
    changes = [("c", None, row), ("u", row, row), ("d", row, None)]
    payloads = [{"op": op, "before": before, "after": after, "ts_ms": NOW} for op, before, after in changes]
    values = [json.dumps({"schema": schema, "payload": payload}).encode() for payload in payloads]
    assert read(drafted(values), values) == [("ada", 1234), "filtered", "filtered"]
    assert read(drafted(values), values[:1], times=True) == [19_000 * DAY]


@pytest.mark.parametrize(("stated", "number", "right"), [("ms", 19_000, "d"), ("ms", 10**9, "s"), ("ns", 10**15, "us")])
def test_first_records_that_a_wrong_unit_puts_into_1970_get_a_warning(stated, number, right):
    dated, samples = of("json", event_time={"field": "date", "unit": stated}), [Sample(b'{"date":%d}' % number)]
    assert f'set unit = "{right}"' in rejected.warning(dated, samples, ())
    assert rejected.warning(dated, samples, ["times_in_1970"]) == ""
    assert rejected.warning(dated, [Sample(b'{"date":0}'), *samples], ()) == ""


@pytest.mark.parametrize(
    ("stated", "number"), [("ms", 12_000), ("ms", 14 * DAY), ("s", 14_400), ("us", 10**9), ("ns", 10**12)]
)
def test_a_trace_whose_time_starts_at_0_gets_only_a_warning(stated, number):
    trace = of("json", event_time={"field": "updated", "unit": stated})
    assert "unless their time starts at 0" in rejected.warning(trace, [Sample(b'{"updated":%d}' % number)], ())


def test_days_that_agree_with_kafkas_timestamps_are_refused():
    with pytest.raises(SurecountError, match='set unit = "d"'):
        rejected.warning(of("json", event_time={"field": "at"}), [Sample(b'{"at":19000}', 19_000 * DAY + 5)], ())


@few_cases(1)
@pytest.mark.parametrize(
    "texts",
    [
        [
            "2020-03-02 09:15:00 +0100 CET",
            "2020-03-02 08:15:00.0001 +0000 UTC m=+0.003",
            "2020-03-02 05:15:00 -0300 -03",
        ],
        ["2020-03-02T09:15+01:00[Europe/Berlin]", "2020-03-02T08:15:00Z[UTC]"],
        ["Mon Mar 02 2020 09:15:00 GMT+0100 (Mitteleuropäische Normalzeit)"],
        ["Mon Mar 02 08:15:00 UTC 2020"],
        ["Mon Mar  2 08:15:00 2020"],
        ["Mar 2, 2020, 8:15:00\u202fAM"],
        ["Monday, March 2, 2020 8:15:00 AM"],
    ],
    ids=["Go", "ZonedDateTime", "JavaScript", "Date", "C", "Gson", ".NET"],
)
def test_times_as_languages_print_them(avro, texts):
    values = [avro(record(at="string"), at=one) for one in texts]
    assert read(drafted(values), values, times=True) == [1_583_136_900_000] * len(texts)


def test_a_field_or_symbol_that_the_schema_lacks_is_named(avro):
    env = {"type": "enum", "name": "Env", "symbols": ["LIVE", "TEST"]}
    avro(record(environment=env, qty={"type": "long", "aliases": ["n"]}), environment="LIVE", qty=1)
    where = [{"field": "enviroment", "not_one_of": ["TEST"]}, {"field": "environment", "not_one_of": ["test"]}]
    assert ask_misfits(of("avro", [{"kafka": "schema"}], ["n"], where=where)) == (
        "the latest of orders-value has no field 'enviroment'; did you mean 'environment'?",
        "the latest of orders-value has no symbol 'test' in 'environment'; did you mean 'TEST'?",
    )


def test_check_compares_the_fields_with_a_schema_file(tmp_path):
    (tmp_path / "use.avsc").write_text(json.dumps(record(customer="string")))
    (tmp_path / "t.toml").write_text("""name = "t"\naggregate = [{ name = "a", key = ["costumer"], window = "1 h" }]
        source = { topics = ["in"], format = "avro", schema_file = "use.avsc" }""")
    warnings = json.loads(invoke("check", tmp_path / "t.toml", "--json"))["warnings"]
    assert warnings == ["use.avsc has no field 'costumer'; did you mean 'customer'?"]
