"""CloudEvents count alike in each form of Kafka's binding: in the JVM's scanner, its twin, the engine and the audit."""

import json
import random
import struct
import tomllib
from datetime import datetime
from unittest import mock

import numpy as np
import pyarrow.compute as pc
import pytest
from confluent_kafka import Message

from surecount import testing
from surecount.audit.records import rules
from surecount.audit.records.rules import FILTERED, Envelope
from surecount.cluster.kafka.needles import sift
from surecount.engine.decoding import verdicts
from surecount.engine.decoding.decode import Batch, Decoder
from surecount.engine.fields import record_batches, tokens
from surecount.engine.fields.envelopes import Envelopes
from surecount.fates.records import prefilter
from surecount.fates.records.engine_judge import EngineReader
from surecount.fates.rejects.event_ids import EventIds, of_texts
from surecount.feed.draft import sample, text
from surecount.feed.draft.guess import Wishes, guess
from surecount.model import config
from surecount.model.headers import WITHHELD_HEADER
from tests.simulation.flink.scanner import CloudEventScanner
from tests.support import fetched
from tests.support.cloudevents import FORMS, JSON, TIME, Written, attributes, binary, in_base64, structured
from tests.support.examples import few_cases, full_suite_only
from tests.support.order_schemas import NOW
from tests.support.scanner import CLASSES, KafkaRecord, Scanner
from tests.support.verdicts import Truth, verdicts_of

OPTIONAL = [{"field": "data.tokens", "optional": True}]
PROMPTS = [{"field": "type", "equals": "prompt"}]


@pytest.fixture(scope="module")
def scanner():
    if not CLASSES.exists():
        pytest.skip("needs the jars: run `make setup`")
    with Scanner() as running:
        yield running


def meter(key=("subject",), sums=("data.tokens",), **source):
    aggregate = {"name": "a", "key": [*key], "sum": [*sums], "window": "1 min"}
    source = {"topics": ["in"], "format": "cloudevents", "deduplicate": "inline", **source}
    return config.parse({"name": "m", "source": source, "aggregate": [aggregate]}, "m.toml")


def envelopes_of(records):
    return [Envelope(headers=dict(record.headers)) for record in records]


def message(offset, record):
    return Message(topic="in", partition=0, offset=offset, value=record.value, headers=[*record.headers])


def of_job(spec, batch):
    reader = EngineReader(spec)
    with mock.patch.object(reader, "_decode", lambda *_: Decoder(spec)(batch)):
        return verdicts_of(reader.judge_columns([None] * len(batch.values), []))


def scanned(scanner, spec, records):
    data = scanner.batch(spec, [KafkaRecord(record.value, NOW, None, record.headers) for record in records])
    read = record_batches.read_records(*record_batches.read_batch(data).columns)
    zeros = np.zeros(len(records), np.int64)
    return Batch(
        read.values, read.kafka_ms, read.size, read.tokens, Envelopes(read.keys, read.headers, [""], zeros, zeros)
    )


def assert_twin_agrees(spec, records, of_java):
    properties = tokens.scanner_properties(spec, sends_values=False)
    twin = CloudEventScanner({name.removeprefix("surecount.record.batch."): text for name, text in properties.items()})
    count = len(tokens.nodes_of(spec))
    for row, record in enumerate(records):
        is_read, entries, texts = twin.scan(record.value, dict(record.headers))
        if is_read:
            kinds = [entry & 15 for entry in struct.unpack(f"<{count}i", entries)]
            assert kinds == of_java.kinds[:, row].tolist(), record
            assert texts.decode() == "".join(of_java.texts[row * count : (row + 1) * count].to_pylist()), record


def read(scanner, pipeline, records):
    """For each record: the reason of its reject, "filtered", or its keys and sums. All readers must agree."""
    spec = pipeline.spec()
    batch = ([record.value for record in records], [NOW] * len(records), envelopes_of(records))
    truth = Truth(pipeline, spec=spec)
    expected = truth.judge_all(*batch)
    of_java = scanned(scanner, spec, records)
    others = [verdicts_of(EngineReader(spec).judge_columns(*batch)), of_job(spec, of_java)]
    if spec.transform is None:
        others.append([*map(truth.judge_strictly, *batch)])
    for other in others:
        for record, verdict, right in zip(records, other, expected, strict=True):
            assert verdict == right, record
    assert_twin_agrees(spec, records, of_java.tokens)
    measured = len(spec.aggregates[0].key) + len(spec.aggregates[0].sums)
    return [
        one if isinstance(one, str) else "filtered" if one is FILTERED else one.values[:measured] for one in expected
    ]


def test_fields_conditions_ids_and_times_are_alike_and_read_by_columns(scanner):
    key = ["subject", "data.model", {"field": "tier", "type": "int"}, {"field": "trial", "type": "bool"}]
    pipeline = meter(key, ["data.tokens", {"field": "share", "type": "float"}], where=PROMPTS)
    extensions = {"subject": "Jörg", "tier": 2, "trial": True, "share": 0.5}
    records = [form({"model": "l", "tokens": 5}, type=kind, **extensions) for form in FORMS for kind in ("prompt", "x")]
    assert read(scanner, pipeline, records) == [("Jörg", "l", 2, True, 5, 0.5), "filtered"] * 3
    alone = AssertionError("read alone")
    with mock.patch.object(verdicts, "verdict", side_effect=alone):
        by_job = of_job(pipeline.spec(), scanned(scanner, pipeline.spec(), records))
    with mock.patch.object(rules.Reader, "read", side_effect=alone):
        by_audit = Truth(pipeline).judge_all([one.value for one in records], [NOW] * 6, envelopes_of(records))
    assert by_job == by_audit == by_job[:2] * 3
    assert (by_job[0].time, by_job[0].values[-2:]) == (NOW - 20_000, ("/gateway", "1"))


def with_headers(record, headers):
    return Written(record.value, tuple(headers))


FIVE = {"tokens": 5}
COUNTS = ("acme", 5)
WITHOUT_DATA = ("acme", None)
OF_BINARY = binary(FIVE).headers
FOREIGN = binary(id="r1", source="/framework", type="request", subject="other").headers
RECORDS = {
    "no content type": (binary(FIVE, datacontenttype=None), COUNTS),
    "a charset": (binary(FIVE, datacontenttype="Application/JSON ; charset=utf-8"), COUNTS),
    "a subtype": (in_base64(FIVE, datacontenttype="application/vnd.usage+json"), COUNTS),
    "base64 without a type": (in_base64(FIVE, datacontenttype=None), COUNTS),
    "structured without headers": (Written(structured(FIVE).value), COUNTS),
    "structured with both kinds of headers": (
        Written(structured(FIVE).value, (*OF_BINARY, *structured().headers)),
        COUNTS,
    ),
    "structured, declared as JSON": (Written(structured(FIVE).value, OF_BINARY), COUNTS),
    "data with names of attributes": (binary({**FIVE, "id": "x", "type": "x", "subject": "x", "time": 1}), COUNTS),
    "data that is another event": (binary(attributes(id="2", subject="inner", **FIVE)), COUNTS),
    "data with a version": (binary({**FIVE, "specversion": "1.0"}), COUNTS),
    "data with a version and an id": (binary({"specversion": "1.0", "id": "2"}), WITHOUT_DATA),
    "foreign headers": (with_headers(structured(FIVE), FOREIGN), COUNTS),
    "foreign headers, in base64": (with_headers(in_base64(FIVE), FOREIGN), COUNTS),
    "foreign headers, without data": (with_headers(structured(), FOREIGN), WITHOUT_DATA),
    "foreign headers, and an extension like a field": (with_headers(structured(FIVE, tokens=9), FOREIGN), COUNTS),
    "foreign headers of a wanted type": (with_headers(structured(FIVE, type="x"), binary(id="r1").headers), "filtered"),
    "a header twice": (with_headers(binary(FIVE), [("ce_subject", b"first"), *OF_BINARY]), COUNTS),
    "both members": (structured(FIVE, data_base64="e30="), COUNTS),
    "a null value": (binary(), WITHOUT_DATA),
    "an empty value": (binary(b""), WITHOUT_DATA),
    "null": (binary(b"null"), WITHOUT_DATA),
    "empty base64": (in_base64(b""), WITHOUT_DATA),
    "an image in base64": (in_base64(b"\x89PNG", datacontenttype="image/png"), WITHOUT_DATA),
    "a tombstone": (Written(None), "filtered"),
    "another type with broken data": (binary(b"{", type="other"), "filtered"),
    "another type in Avro": (in_base64(b"\2", type="other", datacontenttype="application/avro"), "filtered"),
    "broken JSON": (binary(b'{"tokens":5'), "mistyped_field"),
    "data that closes its object": (binary(b'{"tokens":5},"subject":"x"'), "mistyped_field"),
    "an array": (binary([FIVE]), "mistyped_field"),
    "text": (binary(FIVE, datacontenttype="text/plain"), "mistyped_field"),
    "Protobuf": (binary(b"\x08\x05", datacontenttype="application/protobuf"), "mistyped_field"),
    "Protobuf in base64": (in_base64(b"\x08\x05", datacontenttype="application/protobuf"), "mistyped_field"),
    "JSON as bytes": (in_base64(FIVE, datacontenttype="application/octet-stream"), "mistyped_field"),
    "broken JSON in base64": (in_base64(b"tokens"), "mistyped_field"),
    "broken base64": (structured(data_base64="e30"), "mistyped_field"),
    "a field twice": (binary(b'{"tokens":5,"tokens":6}'), "duplicate_field"),
    "a field twice in base64": (in_base64(b'{"tokens":5,"tokens":6}'), "duplicate_field"),
    "no version": (binary(FIVE, specversion=None), "missing_field"),
    "an old version": (binary(FIVE, specversion="0.3"), "not_allowed"),
    "no time": (binary(FIVE, time=None), "missing_field"),
    "a header that is not UTF-8": (binary(FIVE, subject=b"\xff"), "invalid_utf8"),
    "another event format": (binary(b"\0\1", datacontenttype="application/cloudevents+avro"), "not_json"),
    "a batch": (Written(b"[%b]" % structured(FIVE).value, structured().headers), "not_an_object"),
}


@few_cases(5)
@pytest.mark.parametrize(("record", "right"), RECORDS.values(), ids=[*RECORDS])
def test_each_kind_of_record(scanner, record, right):
    assert read(scanner, meter(sums=OPTIONAL, where=PROMPTS), [record]) == [right]


def test_an_event_under_foreign_headers_is_read_by_columns(scanner):
    pipeline, records = meter(), [with_headers(structured(FIVE), FOREIGN)]
    alone = AssertionError("read alone")
    with mock.patch.object(verdicts, "verdict", side_effect=alone):
        [by_job] = of_job(pipeline.spec(), scanned(scanner, pipeline.spec(), records))
    with mock.patch.object(rules.Reader, "read", side_effect=alone):
        [by_audit] = Truth(pipeline).judge_all([records[0].value], [NOW], envelopes_of(records))
    assert by_job == by_audit and by_job.values == (*COUNTS, "/gateway", "1")


def test_the_fields_of_a_pipeline_tell_a_wrapped_event_from_foreign_headers(scanner):
    wrapped = binary(json.loads(structured(FIVE, id="2", subject="inner").value))
    assert read(scanner, meter(sums=["data.data.tokens"]), [wrapped]) == [COUNTS]
    assert read(scanner, meter(), [wrapped]) == [("inner", 5)]
    assert read(scanner, meter(sums=[]), [wrapped]) == [("inner",)]
    ids, _ = EventIds(meter(sums=["data.data.tokens"]).spec()).of_clean([message(0, wrapped)])
    assert ids.tobytes() == of_texts(["/gateway", "1"])


def test_a_copy_that_has_lost_its_value_is_no_event():
    record = with_headers(binary(), [*OF_BINARY, ("surecount.size", b"9")])
    pipeline = meter(sums=OPTIONAL)
    batch = ([None], [NOW], envelopes_of([record]))
    assert (
        Truth(pipeline).judge_all(*batch)
        == verdicts_of(EngineReader(pipeline.spec()).judge_columns(*batch))
        == ["tombstone"]
    )


def test_data_that_no_field_needs_may_be_anything(scanner):
    records = [form(b"\xff{", datacontenttype=kind) for form in (binary, in_base64) for kind in (JSON, "text/xml")]
    assert read(scanner, meter(sums=[]), records) == [("acme",)] * 4


def test_data_may_be_a_field_itself(scanner):
    records = [structured("ok"), in_base64("ok"), binary("ok"), binary(b"ok", datacontenttype="text/plain")]
    assert read(scanner, meter(["data"], []), records) == [("ok",)] * 4


def test_files_that_name_headers_or_base64_keep_their_results(scanner):
    value = {"specversion": "1.0", "id": "of the order", "tokens": 5}
    by_headers = {"event_id": {"header": "ce_id"}, "event_time": {"header": "ce_time", "unit": "rfc3339"}}
    for kind in ("json", "cloudevents"):
        pipeline = meter([{"header": "ce_subject"}], ["tokens"], format=kind, **by_headers)
        values = ([json.dumps(value).encode()], [NOW], envelopes_of([binary()]))
        assert Truth(pipeline).judge_all(*values)[0].values == ("acme", 5, "1")
    assert read(scanner, pipeline, [binary(value)]) == [COUNTS]
    records = [in_base64(FIVE), binary(b"\x08\x05", datacontenttype="application/protobuf")]
    assert read(scanner, meter(["data_base64"], OPTIONAL), records) == [("eyJ0b2tlbnMiOiA1fQ==", None), ("CAU=", None)]


def test_headers_that_are_too_large_to_read_are_not_taken_for_none():
    pipeline = meter(where=PROMPTS)
    values = [binary(FIVE).value, structured(FIVE).value]
    large = [Envelope(headers=dict(OF_BINARY), size=5 << 20)] * 2
    withheld = [Envelope(headers={WITHHELD_HEADER: b"receipt"})] * 2
    by_audit = Truth(pipeline).judge_all(values, [NOW] * 2, large)
    assert by_audit == verdicts_of(EngineReader(pipeline.spec()).judge_columns(values, [NOW] * 2, withheld))
    assert (by_audit[0], by_audit[1].values[:2]) == ("record_too_large", COUNTS)


def items(orders):
    rows = orders.take(pc.list_parent_indices(orders["data.items"]))
    return rows.append_column("n", pc.list_flatten(orders["data.items"]))


def test_a_transform_gets_the_arrays_of_each_form(scanner):
    fields = [{"field": "data.items", "type": "int", "array": True}]
    pipeline = meter(sums=["n"], transform=f"{__name__}:items", fields=fields)
    assert read(scanner, pipeline, [*(form({"items": [7]}) for form in FORMS), binary()]) == [
        *[("acme", 7)] * 3,
        "missing_field",
    ]


@full_suite_only
@pytest.mark.parametrize("lenient", [False, True])
def test_all_readers_agree_on_random_records(scanner, lenient):
    chance = random.Random(lenient)
    data = [FIVE, FIVE, {"tokens": "5"}, {}, attributes(), attributes(id=1), attributes(id="é"), b"", b" ", b"5", b"[]"]
    data += [b"\xef\xbb\xbf{}", b' {"tokens":1,"x":1,"x":2}', b'{"tokens":NaN}', b'{"id":1,"id":2}', b"\xff", b"?>?>"]
    data += [attributes(id="2", data=inner) for inner in (FIVE, {"tokens": None}, [5], 5)]
    data += [attributes(id="2", **FIVE), attributes(id="2", type=None)]
    choices = {
        "datacontenttype": [None, JSON, "", "text/json;a", "/json", "json", "text/plain", "application/cloudevents", 7],
        "specversion": [None, "1.0"],
        "id": [None, "é", 1],
        "tier": [None, 3, "03", "-0", 1.5, "3 ", 10**50, "", "True"],
        "trial": [None, True, "FALSE", "yes"],
        "data_base64": [None, "e30=", "e3\n0=", "e30==", "é", 7],
    }
    added = [(), (), OF_BINARY, FOREIGN, [("ce_id", None)], [("content-type", None)]]
    records = []
    for _ in range(400):
        changes = {name: chance.choice(values) for name, values in choices.items() if chance.random() < 0.25}
        form = chance.choice(FORMS)
        if form is in_base64:
            changes.pop("data_base64", None)
        content = chance.choice(data)
        record = form(None if form is structured and isinstance(content, bytes) else content, **changes)
        headers = [*record.headers, *chance.choice(added)]
        records.append(with_headers(record, chance.sample(headers, len(headers))))
    key = [{"field": "tier", "type": "int", "optional": True}, {"field": "trial", "type": "bool", "optional": True}]
    key += [{"field": "datacontenttype", "optional": True}]
    for pipeline in (
        meter(key, OPTIONAL, lenient=lenient),
        meter([{"field": "data", "optional": True}], []),
        meter(sums=[]),
    ):
        outcomes = read(scanner, pipeline, records)
        assert 0.1 < sum(isinstance(outcome, tuple) for outcome in outcomes) / len(records) < 0.95


def of_sdk():
    """Five tokens with the ids 0 to 7, in all ways of both generations of the SDK, and two events without data."""
    from cloudevents.core.bindings import kafka
    from cloudevents.core.v1.event import CloudEvent
    from cloudevents.v1 import http
    from cloudevents.v1 import kafka as first_kafka

    content = json.dumps(FIVE).encode()
    ways = [(write, data) for write in ("to_structured", "to_binary") for data in (FIVE, content)]
    for number, (write, data) in enumerate([*ways, ("to_binary", None)]):
        stated = attributes(id=str(number), datacontenttype=JSON, time=datetime.fromisoformat(TIME))
        yield getattr(kafka, f"{write}_event")(CloudEvent(stated, data))
        event = http.CloudEvent(attributes(id=f"first {number}", datacontenttype=JSON), data)
        yield getattr(first_kafka, write)(event, data_marshaller=bytes if data is content else None)


@full_suite_only
def test_what_the_sdk_writes(scanner, monkeypatch):
    monkeypatch.syspath_prepend(
        fetched.packages("cloudevents-2.2.0", "--no-deps", "cloudevents==2.2.0", "deprecation==2.1.0")
    )
    records = [Written(one.value, tuple(one.headers.items())) for one in of_sdk()]
    assert read(scanner, meter(sums=OPTIONAL, where=PROMPTS), records) == [COUNTS] * 8 + [WITHOUT_DATA] * 2


@pytest.mark.parametrize("forms", [[binary], [in_base64], FORMS], ids=["binary", "base64", "all"])
def test_a_draft_takes_id_time_and_fields_from_each_form(forms):
    later = "2023-11-15T00:00:0{}Z".format
    records = [form({"tokens": n, "timestamp": later(n)}, id=str(n)) for n in (1, 2, 2, 4) for form in forms]
    found = sample.of_values("the topic", [one.value for one in records], None, envelopes_of(records))
    pipeline = config.parse(tomllib.loads(text.pipeline_file("t", "b:1", found, guess(found, Wishes(), "in"))), "t")
    [result] = testing.run(
        pipeline, [testing.Record(one.value, NOW, headers=dict(one.headers)) for one in records]
    ).results
    assert (result["start"], result["key"], result["count"]) == (TIME, {"subject": "acme"}, 3)
    assert result["sum"] == {"tokens" if binary in forms else "data.tokens": 7}


@pytest.mark.parametrize(("name", "wanted"), [("subject", "acme"), ("data.model", "large")])
def test_a_search_rules_out_no_form(name, wanted):
    spec = meter([name]).spec()
    records = [form({"model": "large", "subject": "other"}) for form in FORMS]
    records += [form({"model": "small"}, subject="zeta") for form in (structured, binary)]
    messages = [message(offset, one) for offset, one in enumerate(records)]
    asked = (spec, spec.aggregates[0].key, {name: {wanted}})
    assert [one.offset() for one in sift(messages, prefilter.needles(*asked))] == [0, 1, 2]
    assert prefilter.candidates(*asked, [one.value for one in records], envelopes_of(records)) == [0, 1, 2]


def test_a_replay_does_not_take_an_id_in_the_data_for_that_of_the_event():
    record = binary({"source": "/other", "id": "9", **FIVE})
    clean = message(0, record)
    ids, unreadable = EventIds(meter().spec()).of_clean([clean])
    assert (ids.tobytes(), unreadable) == (of_texts(["/gateway", "1"]), 0)
