"""A ``where`` on key, headers, topic or partition filters a record whatever its value is: in the job, and the audit."""

from __future__ import annotations

import json
import random
import sys
from dataclasses import replace
from types import SimpleNamespace

import numpy as np
import pyarrow as pa
import pytest

from surecount.audit.records.rules import Envelope
from surecount.engine.decoding import exclusion
from surecount.engine.decoding.decode import Decoder
from surecount.engine.decoding.samples import Sample, batch_of
from surecount.model import config
from surecount.model.headers import WITHHELD_HEADER
from surecount.operate.lifecycle.local_job import scanned
from surecount.testing import Record, run
from tests.support.both_readers import read
from tests.support.order_schemas import NOW
from tests.support.small_registry import framed, small_registry

IS_USAGE = {"header": "type", "equals": "usage"}
USAGE, HEARTBEAT = Envelope(headers={"type": b"usage"}), Envelope(headers={"type": b"heartbeat"})
EVENT = json.dumps({"specversion": "1.0", "id": "a", "source": "s", "ts": 5, "n": 1}).encode()
JUNK = [None, b"", b"ping", b"\xff\xfe", b"x" * 2_000, framed(99, b"\x02"), b"[]", b'{"n":1,"n":2}', b"[" * 300]
AVRO = {"type": "record", "name": "R", "fields": [{"name": "ts", "type": "long"}, {"name": "n", "type": "long"}]}
PROTO = 'syntax = "proto3"; message R { int64 ts = 1; int64 n = 2; }'
FORMATS = {
    "json": ({}, EVENT),
    "cloudevents": ({"format": "cloudevents"}, EVENT),
    "avro": ({"format": "avro"}, framed(1, b"\x0a\x02")),
    "protobuf": ({"format": "protobuf"}, framed(2, b"\x00\x08\x05\x10\x01")),
    "json-schema": ({"format": "json-schema"}, framed(3, EVENT)),
    "decode": ({"decode": "functions:one"}, EVENT),
    "batch decode": ({"decode": "functions:batch"}, EVENT),
    "transform": ({"transform": "functions:same", "fields": [{"field": "n", "type": "int"}]}, EVENT),
    "both": ({"decode": "functions:batch", "transform": "functions:same", "fields": ["id"]}, EVENT),
}
"""Settings of the source, and a valid value with the event time 5."""


def pipeline_of(source, *wheres):
    aggregates = [
        {"name": f"a{number}", "key": [], "sum": ["n"], "window": "1 d", "where": where}
        for number, where in enumerate(wheres or [[]])
    ]
    source = {"topics": ["in", "other"], "event_time": {"field": "ts"}, "max_value": "1 KiB", **source}
    return config.parse({"name": "shop", "source": source, "aggregate": aggregates}, "shop.toml")


@pytest.fixture(autouse=True)
def given(monkeypatch):
    """Install the user's functions. Returns the number of records in each of their calls."""
    sizes = []

    def one(value):
        sizes.append(1)
        return json.loads(value)

    def batch(values):
        return pa.Table.from_pylist([*map(one, values.to_pylist())])

    def same(records):
        sizes.append(len(records))
        return records

    batch.surecount_batch = True
    monkeypatch.setitem(sys.modules, "functions", SimpleNamespace(one=one, batch=batch, same=same))
    return sizes


@pytest.fixture(scope="module")
def registry():
    with small_registry() as running:
        running.add(1, "AVRO", json.dumps(AVRO))
        running.add(2, "PROTOBUF", PROTO)
        running.add(3, "JSON", '{"type": "object"}')
        yield running


@pytest.fixture(params=FORMATS)
def source_and_value(request, registry):
    source, value = FORMATS[request.param]
    if source.get("format") in ("avro", "protobuf", "json-schema"):
        source = source | {"registry": {"url": registry.url}}
    return source, value


@pytest.mark.parametrize("is_of_source", [True, False])
def test_junk_is_filtered_in_each_format_and_no_function_gets_it(source_and_value, is_of_source, given):
    source, value = source_and_value
    of_other_type = [{"field": "n", "min": 0, "type": "int"}, {"header": "type", "prefix": "stor"}]
    pipeline = (
        pipeline_of(source | {"where": [IS_USAGE]}) if is_of_source else pipeline_of(source, [IS_USAGE], of_other_type)
    )

    excluded = [*JUNK, value]
    assert read(pipeline, excluded, [HEARTBEAT] * len(excluded)) == ["filtered"] * len(excluded)
    assert given == []

    found = read(pipeline, [*excluded, *excluded], [HEARTBEAT] * len(excluded) + [USAGE] * len(excluded), times=True)
    assert found[: len(excluded)] == ["filtered"] * len(excluded)
    _tombstone, *of_junk, of_value = found[len(excluded) :]
    assert "filtered" not in of_junk and "value_too_large" in of_junk
    assert of_value == 5


@pytest.mark.parametrize("has_tokens", [True, False])
def test_an_excluded_record_still_moves_the_watermark_unless_only_a_function_finds_its_time(
    source_and_value, has_tokens
):
    source, value = source_and_value
    spec = pipeline_of(source | {"where": [IS_USAGE]}).spec()
    batch = batch_of([Sample(value), Sample(b"ping")], "in", NOW)
    columns, _ = Decoder(spec)(scanned(spec, batch) if has_tokens else batch)
    assert sorted(columns.filtered_rows.tolist()) == [0, 1]
    assert columns.timed()[1].tolist() == ([] if "decode" in source else [5])


def test_an_invalid_kafka_timestamp_rejects_no_excluded_record_and_moves_no_watermark(source_and_value):
    spec = pipeline_of(source_and_value[0] | {"where": [IS_USAGE], "event_time": "kafka"}).spec()
    columns, rejected = Decoder(spec)(batch_of([Sample(b"ping", -1), Sample(b"ping", NOW)], "in", NOW))
    assert (rejected, columns.timed()[1].tolist()) == ([], [NOW])


def test_headers_that_are_too_large_to_be_read_exclude_nothing():
    withheld = Envelope(headers={WITHHELD_HEADER: b"receipt"}, size=5 << 20)
    assert read(pipeline_of({"where": [IS_USAGE]}), [b"ping"], [withheld]) == ["record_too_large"]


def is_text(part):
    return part is None or part.decode(errors="ignore").encode() == part


def type_of(envelope):
    own = envelope.headers.get("type")
    return envelope.headers.get("kind") if own is None else own


# Each condition, and whether an envelope is known to fail it.
CONDITIONS = [
    (IS_USAGE | {"aliases": ["kind"]}, lambda one: is_text(type_of(one)) and type_of(one) != b"usage"),
    ({"header": "type", "not_one_of": ["ping"]}, lambda one: type_of(one) == b"ping"),
    ({"header": "level", "type": "int", "min": 30}, lambda one: one.headers.get("level") in (None, b"", b"7", b"2e1")),
    ({"header": "test", "exists": False}, lambda one: one.headers.get("test") in (b"", b"yes")),
    ({"kafka": "key", "prefix": "c"}, lambda one: one.key in (None, b"ops")),
    ({"kafka": "topic", "equals": "in"}, lambda one: one.topic != "in"),
    ({"kafka": "partition", "max": 1}, lambda one: one.partition > 1),
    ({"field": "n", "type": "int", "min": 1}, lambda _: False),
]
HEADERS = {
    "type": [b"usage", b"usage", b"ping", b"\xff", None],
    "kind": [b"usage", b"ping"],
    "level": [b"7", b"2e1", b"40", b"4e1", b"many", b"", b"9" * 40],
    "test": [None, None, b"", b"yes", b"\xff"],
}


@pytest.mark.parametrize("seed", range(20))
def test_only_what_no_aggregate_can_want_is_filtered_and_no_other_verdict_changes(seed):
    draw = random.Random(seed)
    of_source, *of_aggregates = (draw.sample(CONDITIONS, draw.randint(0, 3)) for _ in range(draw.randint(2, 3)))
    of_aggregates[0].insert(draw.randint(0, 1), CONDITIONS[0])  # it states the alias for all
    source = {"where": [condition for condition, _ in of_source]}
    pipeline = pipeline_of(source, *([condition for condition, _ in where] for where in of_aggregates))
    values = draw.choices([*JUNK, *[EVENT] * 5, b'{"ts":5,"n":0}', b'{"ts":5,"n":"x"}'], k=120)
    envelopes = [
        Envelope(
            draw.choice([b"c1", b"c2", b"ops", b"\xff", None]),
            {name: draw.choice(parts) for name, parts in HEADERS.items() if draw.random() < 0.8},
            draw.choice(["in", "in", "other"]),
            draw.randrange(3),
        )
        for _ in values
    ]

    by_earlier_rules = read(pipeline, values, envelopes, spec=replace(pipeline.spec(), parses_first=True), times=True)
    expected = [
        "filtered" if all(any(fails(one) for _, fails in (*of_source, *where)) for where in of_aggregates) else verdict
        for one, verdict in zip(envelopes, by_earlier_rules, strict=True)
    ]
    assert read(pipeline, values, envelopes, times=True) == expected
    assert [verdict == 5 for verdict in expected] == [verdict == 5 for verdict in by_earlier_rules]


@pytest.mark.parametrize(
    ("wheres", "values"), [([[IS_USAGE], [{"field": "n", "min": 1}]], [EVENT, *JUNK]), ([[IS_USAGE]], [EVENT] * 9)]
)
def test_envelopes_get_no_second_look_without_such_filters_or_without_bad_records(wheres, values, monkeypatch):
    monkeypatch.delattr(exclusion, "are_excluded")
    spec = pipeline_of({}, *wheres).spec()
    samples = [Sample(value, headers=(("type", b"usage"),)) for value in values]
    columns, _ = Decoder(spec)(scanned(spec, batch_of(samples, "in", NOW)))
    assert np.array_equal(columns.rows, [row for row, value in enumerate(values) if value == EVENT])


def test_a_test_of_the_user_sees_heartbeats_as_filtered():
    heartbeats = [Record(value, headers={"type": "heartbeat"}) for value in JUNK]
    outcome = run(pipeline_of({}, [IS_USAGE]), [*heartbeats, Record(EVENT, headers={"type": "usage"})])
    assert (outcome.rejects, outcome.filtered) == ([], {"a0": [*range(len(JUNK))]})
    assert [result["count"] for result in outcome.results] == [1]
