"""Values with the id of their schema: versions, references, unknown ids, and a registry that fails."""

from __future__ import annotations

import json
import pickle
import random
import socket
import ssl
from dataclasses import replace
from urllib import request

import numpy as np
import pyarrow as pa
import pytest

from surecount.cluster.flink.code import check_decode
from surecount.cluster.flink.launch import settings_for
from surecount.cluster.local import secure
from surecount.engine.decoding import event_times, patience
from surecount.engine.decoding.decode import Batch, Decoder
from surecount.engine.fields.record_batches import read_batch, read_records
from surecount.errors import Retry, SurecountError
from surecount.model import config
from surecount.model.config.stored import config_of
from surecount.model.registry.client import Client
from surecount.model.registry.schemas import Registry, UnavailableError
from surecount.model.spec import SourceTopic
from surecount.udfs.decode import DecodeAndCombine
from tests.support import record_batches
from tests.support.decoded import accepted_alone, outcomes
from tests.support.examples import few_cases, full_suite_only
from tests.support.order_schemas import NOW, pipeline
from tests.support.scanner import CLASSES, KafkaRecord, Scanner
from tests.support.small_registry import framed, small_registry

SUMS = [{"field": "n", "optional": True}]


@pytest.fixture
def registry():
    with small_registry() as running:
        running.add(1, "AVRO", record(k="string"))
        yield running


def record(name="R", **types):
    return json.dumps({"type": "record", "name": name, "fields": [{"name": n, "type": t} for n, t in types.items()]})


def spec_of(registry, kind="avro", **settings):
    return pipeline(kind, key=["k"], sums=SUMS, event_time="kafka", registry={"url": registry.url, **settings}).spec()


def counted(key, number=None):
    return NOW, {"k": key, "n": number}


def test_versions_and_references_in_one_batch(registry):
    registry.add(2, "AVRO", record(n=["null", "int"], k="string"))
    registry.add(3, "AVRO", '{"type": "enum", "name": "a.Kind", "symbols": ["X", "Y"]}')
    registry.add(4, "AVRO", record("a.Inner", kind="Kind"), kind=3)
    registry.add(5, "AVRO", record(inner="a.Inner", k="a.Kind", n="long"), inner=4)
    cases = {framed(1, b"\x02a"): counted("a"), framed(2, b"\x02\x0e\x02b"): counted("b", 7)}
    cases |= {framed(2, b"\0\0"): counted(""), framed(5, b"\0\x02\x01"): counted("Y", -1)}
    values, spec = random.Random(1).choices([*cases], k=100), spec_of(registry)
    assert outcomes(spec, values) == [cases[value] for value in values]
    assert accepted_alone(spec, values) == 0


def test_each_reason_in_its_order(registry):
    registry.add(2, "PROTOBUF", 'syntax = "proto3";')
    registry.add(3, "AVRO", record(k="Undefined"))
    registry.add(4, "AVRO", record(k="string"), lost=99)
    registry.add(5, "AVRO", '"string"')
    cases = {
        None: "tombstone", b"": "empty", b"\0\0\0\0": "not_wire_format", b'{"k": "a"}': "not_wire_format",
        framed(0, b""): "unknown_schema", framed(9, b""): "unknown_schema", framed(2**31, b""): "unknown_schema",
        framed(2, b""): "invalid_schema", framed(3, b""): "invalid_schema", framed(4, b""): "invalid_schema",
        framed(1, b""): "not_avro", framed(5, b"\0"): "not_an_object", framed(1, b"\0"): counted(""),
    }  # fmt: skip
    assert outcomes(spec_of(registry), [*cases]) == [*cases.values()]


def test_message_indexes(registry):
    registry.add(2, "PROTOBUF", """syntax = "proto3"; message A { string k = 1; }
        message B { map<string, string> m = 1; message C { string k = 2; } int32 n = 3; string k = 4; }""")  # fmt: skip
    fields = b"\x12\x01c\x18\x05\x22\x01b"
    cases = {
        b"\0\x0a\x01a": counted("a"), b"\x02\0\x0a\x01a": counted("a"), b"\0": counted(""),
        b"\x02\x02" + fields: counted("b", 5), b"\x04\x02\0" + fields: counted("c"),
        b"\x02\x82\0" + fields: counted("b", 5), b"": "not_protobuf", b"\x02\x04": "not_protobuf",
        b"\x01": "not_protobuf", b"\x02\x01": "not_protobuf", b"\xfe\xff\xff\xff\x0f": "not_protobuf",
    }  # fmt: skip
    assert outcomes(spec_of(registry, "protobuf"), [framed(2, value) for value in cases]) == [*cases.values()]


@full_suite_only
@pytest.mark.skipif(not CLASSES.exists(), reason="needs the jars: run `make setup`")
def test_the_jvm_scans_json_behind_an_id(registry):
    registry.add(2, "JSON", "{}")
    spec = spec_of(registry, "json-schema")
    values = [framed(2, b'{"k":"a","n":2}'), framed(2, b"{"), framed(2, b""), framed(1, b"{}"), framed(7, b"{}"), b"{}"]
    expected = [counted("a", 2), "not_json", "empty", "invalid_schema", "unknown_schema", "not_wire_format"]
    assert outcomes(spec, values) == expected
    with Scanner() as scanner:
        read = read_records(*read_batch(scanner.batch(spec, [KafkaRecord(value, NOW) for value in values])).columns)
    columns, rejected = Decoder(spec)(Batch(read.values, read.kafka_ms, read.size, read.tokens))
    assert read.tokens.are_read[0] and columns.fields["n"].to_pylist() == [2]
    assert [one.reason for one in rejected] == expected[1:]


def test_a_json_pipeline_names_the_wire_format():
    spec = replace(pipeline("avro").spec(), schemas=None)
    values = [framed(7, b"\x02a"), framed(200, b"\x02a"), framed(7, b'{"k":1}'), '{"k":1}'.encode("utf-16-be")]
    _, rejected = Decoder(spec)(Batch(pa.array(values), np.full(4, NOW)))
    assert [one.reason for one in rejected] == ["not_json", "invalid_utf8", "not_json", "not_json"]
    hints = ['id 7; source.format = "avro" or "protobuf"', "id 200;", 'source.format = "json-schema"', "Expecting"]
    assert all(hint in one.detail for hint, one in zip(hints, rejected, strict=True))


@few_cases(6)
@pytest.mark.parametrize(
    ("fault", "said"),
    [
        ((500, b'{"error_code": 50001, "message": "no leader"}'), "fails: HTTP 500 (no leader)"),
        ((429, b""), "fails: HTTP 429"),
        ((401, b""), "refuses requests without a login"),
        ((403, b""), "refuses requests without a login"),
        ((404, b"<html>Not Found</html>"), "does not answer like a registry: HTTP 404"),
        ((404, b'{"error_code": 404, "message": "no route"}'), "does not answer like a registry"),
        ((302, b""), "does not answer like a registry: HTTP 302"),
        ((200, b"<html>Please log in</html>"), "does not answer like a registry"),
        ((200, b'{"schema": "{}", "references": [7]}'), "does not answer like a registry"),
        ((200, b"[" * 100_000), "does not answer like a registry"),
    ],
    ids=range(10),
)
@pytest.mark.parametrize("unknown_ids", [0, 20])
def test_an_outage_rejects_nothing_and_known_ids_need_no_registry(registry, fault, said, unknown_ids):
    spec = spec_of(registry)
    decoder, old, new = Decoder(spec), framed(1, b"\x02a"), framed(2, b"\x02")
    outcomes(spec, [old], decoder)
    registry.add(2, "AVRO", record(k={"type": "enum", "name": "E", "symbols": ["X", "Y"]}))
    registry.fault = fault
    assert outcomes(spec, [old], decoder) == [counted("a")]
    with pytest.raises(Retry) as raised:
        outcomes(spec, [old, new, *(framed(100 + number, b"") for number in range(unknown_ids))], decoder)
    assert said in str(raised.value) and "/elsewhere" not in registry.asked
    registry.fault = None
    assert outcomes(spec, [old, new], decoder) == [counted("a"), counted("Y")]


def test_a_slow_or_absent_registry_is_an_outage(registry):
    client = Client(Registry(registry.url), timeout_s=0.05)
    registry.is_awake.clear()
    for seconds in ("0.05", "0.1"):
        with pytest.raises(UnavailableError, match=f"does not answer within {seconds} s"):
            client.by_id(1)
    with socket.socket() as bound:
        bound.bind(("127.0.0.1", 0))
        with pytest.raises(UnavailableError, match="does not answer: Connection refused"):
            Client(Registry(f"http://127.0.0.1:{bound.getsockname()[1]}")).by_id(1)


def test_a_flood_of_unknown_ids_takes_few_requests_and_hides_no_new_id(registry):
    spec = spec_of(registry)
    decoder, flood = Decoder(spec), [framed(number, b"\0") for number in range(1_000, 3_000)]
    assert outcomes(spec, [*flood, framed(1, b"\0")], decoder) == [*["unknown_schema"] * 2_000, counted("")]
    assert len(registry.asked) == 11  # two pages, a sample of eight ids, and one schema
    for number in (1_000, 1_001, 2_999):
        registry.add(number, "AVRO", record(k="string"))
    assert [row for row, one in enumerate(outcomes(spec, flood, decoder)) if one == counted("")] == [0, 1, 1_999]


@pytest.mark.parametrize("has_list", [False, True])
def test_without_a_complete_list_each_id_is_asked_for(registry, has_list):
    client = Client(Registry(registry.url))
    client.by_id(1)
    for number in (2, 15):
        registry.add(number, "AVRO", '"string"')
    registry.has_list, registry.unlisted = has_list, {1, 15}
    assert client.by_ids(range(20)).keys() == {1, 2, 15}


def test_the_password_is_read_each_time_and_stored_nowhere(registry, tmp_path):
    file, registry.login = tmp_path / "password", "shop:s3cond"
    login = {"url": registry.url, "username": "shop", "password_file": str(file)}
    loaded = pipeline("avro", key=["k"], sums=SUMS, event_time="kafka", registry=login)
    decoder, values = Decoder(spec := loaded.spec()), [framed(1, b"\0")]
    with pytest.raises(Retry, match=r"source\.registry\.password_file .* cannot be read"):
        outcomes(spec, values, decoder)
    file.write_text("f1rst\n")
    with pytest.raises(Retry, match="refuses the login of shop"):
        outcomes(spec, values, decoder)
    file.write_text("s3cond\n")
    registry.fault = (500, b'{"error_code": 1, "message": "got s3cond"}')
    with pytest.raises(Retry, match=r"got \*\*\*"):
        outcomes(spec, values, decoder)
    registry.fault = None
    assert outcomes(spec, values, decoder) == [counted("")]
    assert "s3cond" not in f"{pickle.dumps(spec)}{settings_for(loaded)}{config_of(loaded)}"


def test_tls_needs_the_authority(tmp_path):
    secure.make_authority(tmp_path)
    secure.issue(tmp_path, "registry")
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(tmp_path / "registry.pem", tmp_path / "registry.key")
    with small_registry(tls) as registry:
        with pytest.raises(UnavailableError, match="is not trusted"):
            Client(Registry(registry.url)).check()
        assert Client(Registry(registry.url, ca_file=str(tmp_path / "ca.pem"))).by_id(1) is None


def test_pauses_double_up_to_a_limit_and_a_note_says_why(tmp_path):
    pauses, notes, note = [], set(), tmp_path / "note"

    def attempt():
        if len(pauses) < 8:
            raise Retry("the\ndatabase is down")
        return 7

    assert patience.patiently(attempt, note, lambda seconds: (pauses.append(seconds), notes.add(note.read_text()))) == 7
    assert pauses == [0.25, 0.5, 1, 2, 4, 8, 10, 10]
    assert [text.split("\n")[1] for text in notes] == ["your function raised Retry: the database is down"]
    assert not [*tmp_path.iterdir()]


CALLS = []


def needs_a_second_try(value):
    CALLS.append(value)
    if len(CALLS) == 2:
        raise Retry("not yet")
    return {"k": value.decode()}


def test_a_function_that_raises_retry_is_called_again_and_nothing_counts_twice():
    CALLS.clear()
    spec = pipeline("avro", key=["k"], sums=[], event_time="kafka").spec()
    spec = replace(spec, schemas=None, decode=f"{__name__}:needs_a_second_try")
    function = record_batches.opened(DecodeAndCombine("job", spec, (SourceTopic("", "in"),), event_times.OfRecords()))
    data = record_batches.batch([[record_batches.Sent(value, kafka_ms=NOW) for value in (b"a", b"b")]])
    output = record_batches.process(function, data)
    assert CALLS == [b"a", b"b"] * 2
    assert output.pieces.items() >= record_batches.process(function, data).pieces.items() and not output.rejected


def test_a_subtask_waits_as_long_as_it_takes_also_after_rejects(registry, monkeypatch):
    now = [0.0]

    def sleep(seconds):
        now[0] += seconds
        registry.fault = registry.fault if now[0] < 400 else None

    monkeypatch.setattr(patience.clock, "monotonic", lambda: now[0])
    monkeypatch.setattr(patience.patiently, "__defaults__", (sleep, float("inf")))
    function = DecodeAndCombine("job", spec_of(registry), (SourceTopic("", "in"),), event_times.OfRecords())
    record_batches.opened(function)

    def process(value):
        return record_batches.process(function, record_batches.batch([[record_batches.Sent(value, kafka_ms=NOW)]]))

    registry.fault = (503, b"")
    assert process(b"bad").rejected
    assert not process(framed(1, b"\0")).rejected and now[0] >= 400


def test_a_schema_file_and_its_imports_are_part_of_the_pipeline(tmp_path):
    file = tmp_path / "shop.toml"
    file.write_text("""name = "shop"\naggregate = [{ name = "a", key = ["d.k"], window = "1 min" }]
        source = { topics = ["in"], format = "protobuf", schema_file = "m.proto" }""")
    (tmp_path / "m.proto").write_text('syntax = "proto3"; import "d.proto"; message M { D d = 1; }')
    (tmp_path / "d.proto").write_text('syntax = "proto3"; message D { string k = 1; }')
    first = config.load(file)
    (tmp_path / "d.proto").write_text('syntax = "proto3"; message D { strong k = 1; }')
    assert config_of(config.load(file)) != config_of(first)
    with pytest.raises(SurecountError, match=r'schema_file cannot be used: .*"strong" is not defined'):
        check_decode(file, config.load(file))
    (tmp_path / "m.proto").unlink()
    stored = config.parse(config_of(first), "the ledger", stored=True)
    assert outcomes(stored.spec(), [b"\x0a\x03\x0a\x01a"]) == [(NOW, {"d.k": "a"})]
    with pytest.raises(SurecountError, match=r"m\.proto cannot be read"):
        config.load(file)


@pytest.mark.parametrize(
    ("source", "message"),
    [
        ({"registry": {"url": "https://shop:s3cret@127.0.0.1"}}, "without user and password"),
        ({"registry": {"url": "https://127.0.0.1", "password": "s3cret"}}, "password is not a setting"),
        ({"registry": {"url": "https://127.0.0.1", "username": "shop"}}, "a login needs username, and either"),
        ({"registry": {"url": "https://127.0.0.1"}, "schema_text": "{}"}, "cannot be combined with registry"),
        ({"format": "json"}, 'only with format = "avro"'),
        ({"decode": "a:b"}, "cannot be combined with decode"),
    ],
)
def test_wrong_settings_are_explained(source, message):
    with pytest.raises(SurecountError, match=message) as raised:
        pipeline("avro", **source)
    assert "s3cret" not in str(raised.value)


def test_a_new_worker_does_not_believe_an_incomplete_list(registry):
    registry.add(2, "AVRO", record(k="string"))
    registry.unlisted = {2}
    values = [framed(number, b"\0") for number in (2, *range(1_000, 1_020))]
    assert outcomes(spec_of(registry), values) == [counted(""), *["unknown_schema"] * 20]


def test_a_record_counts_once_the_registry_has_its_reference(registry):
    registry.add(2, "AVRO", record(k="Kind"), kind=3)
    decoder, values = Decoder(spec := spec_of(registry)), [framed(2, b"\0")] * 3
    assert outcomes(spec, values, decoder) == ["invalid_schema"] * 3
    assert len(registry.asked) == 2
    registry.add(3, "AVRO", '{"type": "enum", "name": "Kind", "symbols": ["X"]}')
    assert outcomes(spec, values, decoder) == [counted("X")] * 3


def test_a_request_that_cannot_be_made_is_an_outage(registry, monkeypatch):
    def malformed(*_):
        raise UnicodeError("label empty or too long")  # as for the host a..b

    with monkeypatch.context() as patch:
        patch.setattr(socket, "getaddrinfo", malformed)
        with pytest.raises(Retry):
            outcomes(spec_of(registry), [framed(1, b"\0")])
    monkeypatch.setattr(request, "getproxies", lambda: {"http": registry.url.replace("http", "socks5")})
    monkeypatch.setattr(request, "proxy_bypass", lambda _: False)
    with pytest.raises(Retry):
        outcomes(spec_of(registry), [framed(1, b"\0")])
