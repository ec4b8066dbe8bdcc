"""``source.transform``: the job by columns, the job record by record, and the audit, held against a plain model."""

from __future__ import annotations

import dataclasses
import io
import json
import sys
from contextlib import suppress
from decimal import Decimal
from types import SimpleNamespace

import fastavro
import numpy as np
import pyarrow as pa
import pytest

from surecount import testing
from surecount.audit.count.whole import WholeCount
from surecount.audit.records.truth import Truth
from surecount.engine.decoding import verdicts
from surecount.engine.decoding.decode import Batch, Decoder
from surecount.engine.fields.record_batches import read_batch, read_records
from surecount.errors import Retry, SurecountError
from surecount.fates.rejects.event_ids import EventIds, of_texts
from surecount.fates.rejects.reading import Reject
from surecount.feed.encoders.values import zigzag
from surecount.model import config
from surecount.testing import stack
from tests.support import orders_transform as orders
from tests.support.examples import few_cases
from tests.support.orders_transform import NOW
from tests.support.scanner import CLASSES, KafkaRecord, Scanner
from tests.support.shop_topics import CONTENT, empty_shop
from tests.support.topics_in_memory import MemoryReader, dump
from tests.support.verdicts import verdicts_of
from tests.unit.test_producers_meaning import record

FUNCTIONS = ["items", "items_without_record", "shelf"]


@pytest.fixture(scope="module")
def scanner():
    if not CLASSES.exists():
        pytest.skip("needs the jars: run `make setup`")
    with Scanner() as running:
        yield running


def plain(values):
    return Batch(pa.array(values, pa.binary()), np.full(len(values), NOW + 10**6))


def scanned(scanner, spec, values):
    records = [KafkaRecord(value, NOW + 10**6) for value in values]
    read = read_records(*read_batch(scanner.batch(spec, records)).columns)
    return Batch(read.values, read.kafka_ms, read.size, read.tokens)


def by_record(size, rejected, rows, times, fields, wanted):
    found = [rejected.get(row, []) for row in range(size)]
    for at, row in enumerate(rows):
        if wanted["top"][at]:
            found[row].append(("top", times[at], (fields["customer"][at], fields["shelf"][at]), fields["price"][at]))
        if wanted["ada"][at]:
            found[row].append(("ada", times[at], (), None))
    return [one if isinstance(one, str) else sorted(one) for one in found]


def of_job(spec, batch):
    columns, rejected = Decoder(spec)(batch)
    records = columns.of_records()
    assert sorted([*records.rows, *records.filtered_rows, *(one.row for one in rejected)]) == [
        *range(len(batch.values))
    ]
    fields = {name: column.to_pylist() for name, column in columns.fields.items()}
    reasons = {one.row: one.reason for one in rejected}
    return by_record(len(batch.values), reasons, columns.rows, columns.time_ms, fields, columns.wanted)


def of_audit(pipeline, values):
    judged = Truth(pipeline).judge_columns(values, [NOW + 10**6] * len(values))
    events = judged.events
    fields = {field.name: column for field, column in events.columns.items()}
    wanted = dict(zip(("top", "ada"), events.wanted, strict=True))
    return by_record(len(values), judged.rejected, judged.of_events, events.times, fields, wanted)


@few_cases(1)
@pytest.mark.parametrize("function", FUNCTIONS)
@pytest.mark.parametrize("seed", range(2))
def test_job_and_audit_make_the_events_of_the_model(scanner, function, seed):
    pipeline = config.parse(orders.content(function), "test")
    values = [*orders.orders(seed, 80 if function == "items_without_record" else 400)]
    expected = [orders.model(function, value) for value in values]
    assert of_job(pipeline.spec(), scanned(scanner, pipeline.spec(), values)) == expected
    assert of_job(pipeline.spec(), plain(values)) == expected
    assert of_audit(pipeline, values) == expected
    assert "null_field" in expected
    assert "transform_failed" in expected or len(values) < 100


@pytest.mark.parametrize("function", ["items", "shelf"])
def test_valid_events_are_not_read_one_by_one(scanner, function, monkeypatch):
    spec = config.parse(orders.content(function), "test").spec()
    values = [value for value in orders.orders(3, 300) if not isinstance(orders.model(function, value), str)]
    monkeypatch.setattr(verdicts, "verdict", None)
    assert of_job(spec, scanned(scanner, spec, values)) == [orders.model(function, value) for value in values]


def with_function(monkeypatch, function, fields=("a",), aggregate=(), **source):
    monkeypatch.setattr(sys.modules[__name__], "under_test", function, raising=False)
    source = {"topics": ["in"], "transform": f"{__name__}:under_test", "fields": [*fields], **source}
    aggregates = [{"name": "all", "key": [], "window": "1 min", **dict(aggregate)}]
    return config.parse({"name": "p", "source": source, "aggregate": aggregates}, "test")


def reasons(pipeline, *values):
    """The reason of each record's reject, or None. Job and audit must agree."""
    values = [value if isinstance(value, bytes) else dump(value) for value in values]
    found = {one.row: one.reason for one in Decoder(pipeline.spec())(plain(values))[1]}
    assert Truth(pipeline, spec=pipeline.spec()).judge_columns(values, [NOW + 10**6] * len(values)).rejected == found
    return [found.get(row) for row in range(len(values))]


def test_job_and_audit_give_the_function_the_same_table(monkeypatch, scanner):
    inner = [{"path": ["n", 0], "name": "n", "type": "int"}, {"field": "f", "type": "float", "array": True}]
    fields = [
        {"field": "d", "type": "decimal", "scale": 1, "round": "half-up"},
        {"field": "b", "type": "bool", "optional": True},
        {"field": "spans", "optional": True, "each": [{"field": "points", "each": inner}]},
    ]
    got = []
    pipeline = with_function(monkeypatch, lambda table: got.append(table) or table, fields)
    record = {"d": "1" * 36 + ".25", "spans": [{"points": [{"n": [5], "f": [1.5, 2]}]}, None]}
    assert reasons(pipeline, record) == [None]
    spans = [{"points": [{"n": 5, "f": [1.5, 2.0]}]}, None]
    [row] = got[0].to_pylist()
    assert row.pop("_time").timestamp() * 1000 == NOW + 10**6
    assert row == {"d": Decimal("1" * 36 + ".3"), "b": None, "spans": spans, "_record": 0}
    Decoder(pipeline.spec())(scanned(scanner, pipeline.spec(), [dump(record)]))
    assert [table.equals(got[0]) for table in got] == [True] * 3


@pytest.mark.parametrize(
    ("source", "records", "times"),
    [
        (
            {"event_time": {"field": "ts", "aliases": ["at"]}},
            [{"ts": NOW}, {"at": NOW + 10**10}, {}, {"ts": "x"}, {"ts": -1}, {"ts": NOW // 1000}, {"ts": 10**30}],
            [NOW, NOW + 10**10, None, None, None, None, None],
        ),
        (
            {"event_time": {"field": "ts", "unit": "s"}, "lenient": True},
            [{"ts": f"{NOW // 1000}.5"}, {"ts": ""}, {"ts": "x"}],
            [NOW // 1000 * 1000 + 500, None, None],
        ),
        (
            {"event_time": {"field": "t.s", "unit": "iso8601", "zone": "Europe/Berlin"}},
            [{"t": {"s": "1971-01-01 01:00:00"}}, {"t": {"s": "soon"}}, {"t": {"s": 5}}, {"t": 5}],
            [365 * 86_400_000, None, None, None],
        ),
    ],
)
def test_the_function_gets_the_event_time_that_a_record_has_itself(monkeypatch, scanner, source, records, times):
    got = []
    fields = [{"field": "a", "optional": True}]
    pipeline = with_function(monkeypatch, lambda table: got.append(table) or table, fields, **source)
    reasons(pipeline, *records)
    Decoder(pipeline.spec())(scanned(scanner, pipeline.spec(), [*map(dump, records)]))
    assert [table.column_names for table in got] == [["a", "_time", "_record"]] * 3
    assert {table["_time"].type for table in got} == {pa.timestamp("ms", "UTC")}
    assert [table.sort_by("_record")["_time"].cast(pa.int64()).to_pylist() for table in got] == [times] * 3


def test_a_field_with_the_name_of_the_time_column_is_not_hidden(monkeypatch):
    pipeline = with_function(monkeypatch, lambda table: table, event_time={"field": "_time"})
    assert reasons(pipeline, {"a": "x", "_time": NOW}) == [None]


def test_commands_read_an_id_that_the_function_makes_of_the_time(monkeypatch):
    def with_id(table):
        return table.append_column("id", table["_time"].cast(pa.int64()).cast(pa.string()))

    pipeline = with_function(monkeypatch, with_id, event_time={"field": "ts"}, event_id="id")
    stored = SimpleNamespace(
        value=dump({"a": "x", "ts": NOW}), key=None, headers=[], reason="", header=lambda _: "", number=lambda _: 0
    )
    assert EventIds(pipeline.spec()).of([stored]) == [of_texts([str(NOW)])]


@pytest.mark.parametrize(
    ("value", "reason"),
    [
        (b'{"l":[{"n":1}]}', None),
        (b'{"l":{"n":1}}', "mistyped_field"),
        (b'{"l":"n"}', "mistyped_field"),
        (b'{"l":[1]}', "mistyped_field"),
        (b'{"l":[null]}', "null_field"),
        (b'{"l":null}', "null_field"),
        (b'{"l":[{}]}', "missing_field"),
        (b'{"l":[{"n":1,"n":2}]}', "duplicate_field"),
        (b'{"l":[{"n":1,"\\u006e":2}],"t":"\\u003a"}', "duplicate_field"),
        (b'{"l":[{"n":1,"m":1,"m":2}]}', None),
        (b'{"l":[{"n":true}]}', "mistyped_field"),
        (b'{"l":[{"n":1.0}]}', "mistyped_field"),
        (b'{"l":[],"l":[]}', "duplicate_field"),
        (b'{"l":[{"n":9223372036854775808}]}', "integer_too_large"),
    ],
)
def test_arrays_follow_the_rules_of_fields(monkeypatch, scanner, value, reason):
    pipeline = with_function(
        monkeypatch, lambda table: table, [{"field": "l", "each": [{"field": "n", "type": "int"}]}]
    )
    assert reasons(pipeline, value) == [reason]
    rejected = Decoder(pipeline.spec())(scanned(scanner, pipeline.spec(), [value]))[1]
    assert [one.reason for one in rejected] == [reason] * bool(reason)


@pytest.mark.parametrize(
    "function",
    [
        lambda _table: None,
        lambda _table: sys.exit(1),
        lambda _table: pa.table({"_record": [99]}),
        lambda _table: pa.table({"_record": [0.0]}),
        lambda _table: pa.table({"_record": pa.array([None], pa.int64())}),
        lambda table: table.append_column("k", pa.array([b"\xff"] * len(table)).view(pa.string())),
    ],
)
def test_a_function_that_returns_no_events_fails_each_record(monkeypatch, function):
    pipeline = with_function(monkeypatch, function, aggregate={"key": ["k"]})
    assert reasons(pipeline, {"a": "1"}, {"a": "2"}) == ["transform_failed"] * 2


def test_a_retry_is_no_reject(monkeypatch):
    def down(_table):
        raise Retry("the database is down")

    with pytest.raises(Retry):
        Decoder(with_function(monkeypatch, down).spec())(plain([b'{"a":"1"}']))


def test_columns_hide_fields_and_may_be_structs_dictionaries_or_doubles(monkeypatch, scanner):
    def made(table):
        place = pa.StructArray.from_arrays([table["a"].combine_chunks().dictionary_encode()], ["city"])
        return table.append_column("place", place).append_column("n", pa.repeat(0.1, len(table)))

    aggregate = {"key": ["place.city"], "sum": [{"field": "n", "type": "decimal", "scale": 1}]}
    pipeline = with_function(monkeypatch, made, aggregate=aggregate)
    record = {"a": "Oslo", "n": "hidden", "place": 1}
    assert reasons(pipeline, record) == [None]
    for batch in (plain([dump(record)]), scanned(scanner, pipeline.spec(), [dump(record)])):
        fields = Decoder(pipeline.spec())(batch)[0].fields
        assert [column.to_pylist() for column in fields.values()] == [["Oslo"], [1]]


def test_the_events_of_a_record_have_one_id(monkeypatch):
    def each(table):
        rows = table.take(pa.compute.list_parent_indices(table["ids"]))
        return rows.append_column("id", pa.compute.list_flatten(table["ids"]))

    pipeline = with_function(monkeypatch, each, [{"field": "ids", "array": True}], event_id="id")
    assert reasons(pipeline, {"ids": ["1", "1"]}, {"ids": ["1", "2"]}) == [None, "transform_failed"]


def test_a_large_key_rejects_all_events_of_its_record(monkeypatch):
    def each(table):
        rows = table.take(pa.compute.list_parent_indices(table["n"]))
        return rows.append_column("k", pa.compute.binary_repeat("x", pa.compute.list_flatten(table["n"])))

    pipeline = with_function(monkeypatch, each, [{"field": "n", "type": "int", "array": True}], {"key": ["k"]})
    spec = dataclasses.replace(pipeline.spec(), max_result_bytes=1 << 20)
    values = [dump({"n": [1, 1 << 20]}), dump({"n": [2]})]
    columns, rejected = Decoder(spec)(plain(values))
    assert (columns.rows.tolist(), [(one.row, one.reason) for one in rejected]) == ([1], [(0, "record_too_large")])
    judged = Truth(pipeline, spec=spec).judge_columns(values, [NOW, NOW])
    assert (judged.of_events.tolist(), judged.rejected) == ([1], {0: "record_too_large"})


@pytest.mark.parametrize("function", ["items", "shelf"])
def test_avro_records_give_the_events_of_the_model(function):
    money = {"type": "bytes", "logicalType": "decimal", "precision": 10, "scale": 2}
    item = {
        "type": "record",
        "name": "Item",
        "fields": [{"name": "sku", "type": "string"}, {"name": "price", "type": money}],
    }
    types = {
        "ts": "long",
        "customer": "string",
        "main": "string",
        "total": money,
        "items": {"type": "array", "items": item},
    }
    schema = {
        "type": "record",
        "name": "Order",
        "fields": [{"name": name, "type": kind} for name, kind in types.items()],
    }
    pipeline = config.parse(orders.content(function, format="avro", schema_text=json.dumps(schema)), "test")
    values, expected = [], []
    for value in orders.orders(7, 200):
        with suppress(ValueError, TypeError, KeyError):  # it does not fit the schema
            order = json.loads(value)
            order |= {"total": Decimal(order["total"])}
            order["items"] = [{**one, "price": Decimal(one["price"])} for one in order["items"]]
            fastavro.schemaless_writer(written := io.BytesIO(), schema, order)
            values.append(written.getvalue())
            expected.append(orders.model(function, value))
    assert len(values) > 100
    assert of_job(pipeline.spec(), plain(values)) == of_audit(pipeline, values) == expected


def test_it_may_merge_both_names_of_a_renamed_field_and_gets_renamed_items(monkeypatch):
    def merge(table):
        totals = [(row["old"] or 0) + (row["new"] or 0) + row["all"][0]["old"] for row in table.to_pylist()]
        return table.set_column(0, "old", pa.array(totals))

    monkeypatch.setitem(sys.modules, "merging", SimpleNamespace(merge=merge))
    renamed = {"type": "long", "aliases": ["old"]}
    schema = record(new=renamed, all={"type": "array", "items": record("Item", new=renamed)})
    both = [{"field": name, "type": "int", "optional": True} for name in ("old", "new")]
    source = {"topics": ["in"], "format": "avro", "schema_text": json.dumps(schema), "transform": "merging:merge"}
    source["fields"] = [*both, {"field": "all", "each": both[:1]}]
    aggregate = {"name": "a", "key": [], "sum": ["old"], "window": "1 h"}
    pipeline, values = config.parse({"name": "t", "source": source, "aggregate": [aggregate]}, "t"), [b"\x0e\2\2\0"]
    columns, _ = Decoder(pipeline.spec())(plain(values))
    assert [column.to_pylist() for column in columns.fields.values()] == [[8]]
    assert [event.values for event in verdicts_of(Truth(pipeline).judge_columns(values, [NOW]))] == [(8,)]


@pytest.mark.parametrize("error", [0, 1])
def test_the_books_count_the_events_beyond_each_first(error):
    pipeline = config.parse({**orders.content("items"), "topics": CONTENT["topics"]}, "test")
    values = [value for value in orders.orders(5, 60) if not isinstance(orders.model("items", value), str)]
    outcome = testing.run(pipeline, [testing.Record(value, NOW + 10**6) for value in values])
    topics = empty_shop()
    for value in values:
        topics.put("in", value, timestamp=(1, NOW + 10**6))
    outcome.results[0]["count"] += error
    for result in outcome.results:
        topics.put("results", dump(result), dump({name: result[name] for name in ("aggregate", "key", "start")}))
    count = WholeCount(pipeline, timeout_s=1, open_reader=lambda ranges: MemoryReader(topics, ranges, 0))
    report = count.report(topics.cut(), bounded=True)
    more = sum(max(0, len(json.loads(value)["items"]) - 1) for value in values)
    assert report.balanced == (not error)
    assert [(books.records_in, books.to_dict()["more_events"]) for books in report.books] == [(len(values), more)] * 2
    assert f"{len(values)} records in + {more} more events " in report.books[0].equation()


@pytest.mark.parametrize(
    ("source", "message"),
    [
        ({"fields": []}, "list what the transform reads"),
        ({"transform": None}, "there is no transform"),
        ({"fields": ["a", "a"]}, "names the field 'a' twice"),
        ({"fields": ["_record"]}, "'_record' is taken"),
        ({"fields": [{"field": "a", "type": "int", "each": ["b"]}]}, "remove array and type"),
        ({"fields": [{"field": "a", "each": [{"kafka": "key"}]}]}, "go into source.fields"),
        ({"fields": [{"header": "a", "array": True}]}, "only a field of the value"),
    ],
)
def test_wrong_settings_are_explained(source, message):
    with pytest.raises(SurecountError, match=message):
        config.parse(orders.content("items", **source), "test")


@pytest.mark.parametrize(("lenient", "reason"), [(False, "mistyped_field"), (True, None)])
def test_a_decimal_without_a_fraction_is_no_integer(monkeypatch, lenient, reason):
    fields = [{"field": "a", "type": "decimal", "name": "n"}]
    pipeline = with_function(monkeypatch, lambda table: table, fields, {"sum": ["n"]}, lenient=lenient)
    assert reasons(pipeline, {"a": 5}, {"a": -5}) == [reason] * 2


def stored(*values):
    return [Reject(0, 0, 0, None, value, ()) for value in values]


def test_a_replay_finds_the_id_of_the_events_that_count(monkeypatch):
    def with_a_note(table):
        both = pa.concat_tables([table, table])
        return both.append_column("id", pa.array([*table["a"].to_pylist(), *["note"] * len(table)]))

    pipeline = with_function(monkeypatch, with_a_note, event_id="id", where=[{"field": "id", "not_one_of": ["note"]}])
    first, second, copy = EventIds(pipeline.spec()).of(stored(*(dump({"a": name}) for name in "xyx")))
    assert first is not None and first == copy != second


def test_a_replay_gives_the_function_timestamps_as_ingest_does(monkeypatch):
    time = {"name": "at", "type": {"type": "long", "logicalType": "timestamp-micros"}}
    schema = {"type": "record", "name": "R", "fields": [time]}
    pipeline = with_function(
        monkeypatch, lambda table: table.append_column("id", table["at"].cast(pa.string())),
        [{"field": "at", "type": "int"}], event_id="id", event_time={"field": "at", "unit": "us"}, format="avro",
        schema_text=json.dumps(schema),
    )  # fmt: skip
    first, second = EventIds(pipeline.spec()).of(stored(*(zigzag(NOW * 1_000 + micros) for micros in (0, 1))))
    assert None not in (first, second) and first != second


@pytest.mark.parametrize(("where", "filtered", "more_events"), [([], 1, 0), ([{"field": "a", "equals": "x"}], 3, 2)])
def test_the_stack_of_tests_accepts_what_a_transform_filters(monkeypatch, where, filtered, more_events):
    def events(table):
        kept = table.filter(pa.array([name != "drop" for name in table["a"].to_pylist()]))
        return pa.concat_tables([kept] * (1 + len(where)))

    pipeline = with_function(monkeypatch, events, where=where)
    sent = [testing.Record({"a": name}, NOW) for name in ("x", "drop", "y")]
    report = SimpleNamespace(books=[SimpleNamespace(aggregate="all", filtered=filtered, more_events=more_events)])
    assert stack._filtered(pipeline, sent, report) == {"all": [1, 2] if where else [1]}
