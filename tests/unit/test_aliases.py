"""``aliases``: the job by columns, the job record by record, and the audit, held against a plain model."""

from __future__ import annotations

import io
import json
import random
from typing import Any

import fastavro
import pyarrow as pa
import pytest

from surecount import batchwise, testing
from surecount.audit.records.rules import Envelope
from surecount.audit.records.truth import Truth
from surecount.engine.decoding import verdicts
from surecount.engine.decoding.decode import Batch, Decoder
from surecount.errors import SurecountError
from surecount.history.evidence.rules import Rules
from surecount.model import config, misfits
from surecount.model.config.rules_of_state import rules_of
from surecount.model.config.stored import config_of
from tests.support.examples import few_cases
from tests.support.orders_transform import NOW
from tests.unit.test_transform import plain, scanned, scanner  # noqa: F401

TOKENS = {"field": "tokens", "aliases": ["usage.input", "n"]}
ABSENT = object()


def meter(sums: Any = (TOKENS,), key: Any = (), more: Any = (), **source: Any) -> config.Pipeline:
    aggregate = {"name": "all", "key": [*key], "sum": [*sums], "window": "1 min"}
    return config.parse({"name": "p", "source": {"topics": ["in"], **source}, "aggregate": [aggregate, *more]}, "test")


def of_job(pipeline: config.Pipeline, batch: Batch) -> list[Any]:
    """The first summed field of each record, or the reason of its reject."""
    columns, rejected = Decoder(pipeline.spec())(batch)
    amounts = columns.fields[pipeline.spec().aggregates[0].sums[0].column].to_pylist()
    outcomes = dict(zip(columns.rows.tolist(), amounts, strict=True)) | {one.row: one.reason for one in rejected}
    return [outcomes[row] for row in range(len(batch.values))]


def of_audit(pipeline: config.Pipeline, values: list[bytes], envelopes: Any = ()) -> list[Any]:
    judged = Truth(pipeline, spec=pipeline.spec()).judge_columns(values, [NOW + 10**6] * len(values), envelopes)
    amounts = judged.counted.columns[pipeline.spec().aggregates[0].sums[0]]
    rows = judged.of_events.tolist() if pipeline.source.transform else range(len(values))
    outcomes = dict(zip(rows, amounts, strict=True)) | judged.rejected
    return [outcomes[row] for row in range(len(values))]


def encoded(*documents: Any) -> list[bytes]:
    return [json.dumps(document).encode() for document in documents]


def unchanged(records: pa.Table) -> pa.Table:
    return records


def without_columns(records: pa.Table) -> pa.Table:
    return records.select(["_record"])


def free(records: pa.Table) -> pa.Table:
    return records.set_column(0, "tokens", pa.nulls(len(records), pa.int64()))


def first_item(records: pa.Table) -> pa.Table:
    return records.append_column("amount", pa.array([items[0]["n"] for items in records["items"].to_pylist()]))


@batchwise
def as_columns(values: pa.Array) -> pa.Table:
    documents = [json.loads(value) for value in values.to_pylist()]
    return pa.table({name: [document.get(name) for document in documents] for name in ("tokens", "n")})


def drawn(rng: random.Random, *, lenient: bool, optional: bool) -> tuple[dict[str, Any], Any]:
    """A record, and what the model makes of it."""
    own, nested, last = (rng.choice([ABSENT, ABSENT, None, "", "x", 0, rng.randrange(99)]) for _ in range(3))
    usage = {} if nested is ABSENT else {"input": nested}
    if rng.random() < 0.1:
        usage = nested = "no object"  # type: ignore[assignment]
    members = {"tokens": own, "usage": usage, "n": last}
    document = {name: value for name, value in members.items() if value is not ABSENT}
    nulls = (ABSENT, None, "") if lenient else (ABSENT, None)
    for value in (own, nested, last):
        if value not in nulls:
            return document, value if isinstance(value, int) else "mistyped_field"
    if optional:
        return document, None
    return document, "missing_field" if own is ABSENT else "null_field"


@few_cases(1)
@pytest.mark.parametrize("function", [None, "unchanged", "without_columns"])
@pytest.mark.parametrize("lenient", [False, True])
@pytest.mark.parametrize("optional", [False, True])
def test_the_first_name_with_a_value_counts(scanner, function, lenient, optional):  # noqa: F811
    source: dict[str, Any] = {"lenient": lenient}
    if function:
        source["transform"] = f"{__name__}:{function}"
        source["fields"] = [{"field": "tokens", "type": "int", "optional": optional}]
    pipeline = meter([TOKENS | {"optional": optional}], **source)
    rng = random.Random(1)
    documents, expected = zip(*(drawn(rng, lenient=lenient, optional=optional) for _ in range(300)), strict=True)
    values = encoded(*documents)
    assert of_job(pipeline, scanned(scanner, pipeline.spec(), values)) == [*expected]
    assert of_job(pipeline, plain(values)) == [*expected]
    assert of_audit(pipeline, values) == [*expected]


def test_renamed_fields_are_read_by_columns(scanner, monkeypatch):  # noqa: F811
    pipeline = meter(event_time={"field": "ts", "aliases": ["at"]}, lenient=True)
    values = encoded({"ts": NOW, "tokens": 1}, {"at": NOW, "usage": {"input": 10**30}}, {"at": f"{NOW}.5", "n": 3})
    monkeypatch.setattr(verdicts, "verdict", None)
    assert of_job(pipeline, scanned(scanner, pipeline.spec(), values)) == of_audit(pipeline, values) == [1, 10**30, 3]


@pytest.mark.parametrize(
    ("pipeline", "values", "expected"),
    [
        (meter(), [b'{"tokens":1,"n":2,"n":3}'], ["duplicate_field"]),
        (meter([TOKENS | {"default": 7}]), encoded({"n": 2}, {}), [2, 7]),
        (meter(decode=f"{__name__}:as_columns"), encoded({"tokens": 1}, {"n": 2}), [1, 2]),
        (
            meter(
                [TOKENS | {"optional": True}], transform=f"{__name__}:free", fields=[{"field": "tokens", "type": "int"}]
            ),
            encoded({"n": 2}),
            [None],
        ),
        (
            meter(
                ["amount"],
                transform=f"{__name__}:first_item",
                fields=[
                    {"field": "items", "aliases": ["lines"], "each": [{"field": "n", "type": "int", "aliases": ["m"]}]}
                ],
            ),
            encoded({"items": [{"n": 1}]}, {"items": None, "lines": [{"m": 2}]}, {"lines": [{}]}, {"lines": 1}),
            [1, 2, "missing_field", "mistyped_field"],
        ),
    ],
    ids=["twice", "default", "decoder", "a returned column is final", "arrays"],
)
def test_aliases_beside_other_settings(pipeline, values, expected):
    assert of_job(pipeline, plain(values)) == of_audit(pipeline, values) == expected


def test_a_timestamp_of_avro_has_the_unit_of_the_event_time_under_each_name():
    moment = {"type": "long", "logicalType": "timestamp-millis"}
    types = {"ts": moment, "at": moment, "tokens": "long", "n": "long"}
    schema = {"type": "record", "name": "Use", "fields": [{"name": n, "type": ["null", t]} for n, t in types.items()]}
    time = {"field": "ts", "unit": "s", "aliases": ["at"]}
    pipeline = meter(format="avro", schema_text=json.dumps(schema), event_time=time)
    values = []
    for document in ({"ts": NOW, "tokens": 1}, {"at": NOW, "n": 2}, {"at": NOW}):
        fastavro.schemaless_writer(body := io.BytesIO(), schema, document)
        values.append(body.getvalue())
    assert of_job(pipeline, plain(values)) == of_audit(pipeline, values) == [1, 2, "null_field"]


def test_a_header_has_other_headers_as_aliases():
    pipeline = meter([{"header": "n", "aliases": ["x.n"]}])
    headers = [{"n": "1", "x.n": "5"}, {"n": "", "x.n": "2"}, {}]
    outcome = testing.run(pipeline, [testing.Record({}, headers=one) for one in headers])
    assert (outcome.totals()[0]["sum"], outcome.accepted) == ({"n": 3}, [0, 1])
    assert of_audit(pipeline, [b"{}"] * 3, [Envelope(headers=one) for one in headers]) == [1, 2, "missing_field"]


def test_aliases_hold_wherever_the_file_names_the_field():
    large = {"name": "large", "key": [], "sum": ["tokens"], "window": "1 min"}
    large["where"] = [{"field": "tokens", "type": "int", "min": 5}]
    outcome = testing.run(meter(more=[large]), [testing.Record({"n": 9}), testing.Record({"n": 1})])
    assert {result["aggregate"]: result["sum"]["tokens"] for result in outcome.results} == {"all": 10, "large": 9}


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        ({"key": [{"kafka": "key", "aliases": ["k"]}]}, "has no other name"),
        ({"key": [{"field": "a", "aliases": ["a"]}]}, "is inside it or contains it"),
        ({"key": [{"field": "a", "aliases": ["a.b"]}]}, "is inside it or contains it"),
        ({"key": [{"field": "a", "aliases": ["b."]}]}, "lacks a name"),
        ({"key": [{"header": "a", "aliases": ["surecount.topic"]}]}, "surecount's own"),
        ({"where": [{"field": "tokens", "min": 1, "aliases": ["m"]}]}, "list them once"),
        ({"event_id": "id", "key": [{"field": "id", "aliases": ["uid"]}]}, "in source.event_id"),
    ],
)
def test_wrong_aliases_are_refused(settings, message):
    with pytest.raises(SurecountError, match=message):
        meter(**settings)


@pytest.mark.parametrize(
    ("settings", "part", "chooses_other_records"),
    [
        ({"sums": [TOKENS]}, None, False),
        ({"key": [{"field": "who", "aliases": ["x"]}]}, None, False),
        ({"event_id": {"field": "id", "aliases": ["x"]}}, "source", False),
        ({"event_time": {"field": "ts", "aliases": ["x"]}}, "event time", True),
        ({"where": [{"field": "env", "equals": "live", "aliases": ["x"]}]}, "source", True),
    ],
)
def test_an_alias_is_a_rule_that_state_can_take(settings, part, chooses_other_records):
    first = {"sums": ["tokens"], "key": ["who"], "event_id": "id", "event_time": {"field": "ts"}}
    first["where"] = [{"field": "env", "equals": "live"}]
    was, now = meter(**first), meter(**first | settings)
    # Without a part, the alias only accepts records that were rejected. A replay counts these.
    assert Rules.of(now).since_upgrade(Rules.of(was), "all").names == ((part,) if part else ())
    before, after = (rules_of(pipeline, pipeline.aggregate_job) for pipeline in (was, now))
    assert not [*misfits.of_changes(before, after)]
    assert (before.counting != after.counting) == chooses_other_records
    assert "aliases" not in json.dumps(config_of(was))


@pytest.mark.parametrize(
    "settings",
    [
        {"sums": ["tokens"]},
        {"sums": ["tokens"], "check": [{"field": "tokens", "min": 0}]},
        {"sums": ["cents"], "transform": f"{__name__}:unchanged", "fields": [{"field": "tokens", "type": "int"}]},
        {"sums": ["cents"], "transform": f"{__name__}:unchanged", "fields": [{"field": "l", "each": ["tokens"]}]},
    ],
)
def test_no_hint_makes_a_missing_amount_count_as_zero(settings):
    [reject] = testing.run(meter(**settings), [testing.Record({"n": 1, "l": [{}]})]).rejects
    assert reject.detail.endswith("'tokens' is missing; its new name in aliases, if it was renamed, accepts it")


def test_a_missing_key_may_be_optional():
    [reject] = testing.run(meter(key=["who"]), [testing.Record({"n": 1})]).rejects
    assert reject.detail.endswith("if it was renamed, or optional = true accepts it")
