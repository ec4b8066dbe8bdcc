"""`[[source.check]]`, event ids and optional fields: the reason of each reject, and a plain model."""

from __future__ import annotations

import json
from decimal import Decimal
from typing import Any

import numpy as np
import pyarrow as pa
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from surecount import batchwise
from surecount.engine.decoding.column_rules import ColumnRules
from surecount.engine.decoding.decode import Batch, Columns, Decoder, Rejected
from surecount.engine.fields import checks, reasons
from surecount.engine.fields.reasons import RejectedError
from surecount.engine.fields.tokens import NULL, STRING, TokenColumn
from surecount.model import config
from surecount.model.spec import Aggregate, Condition, EventTime, Field, Spec
from tests.support.checked_records import BAD, CHECKS, DOCUMENT, FINE, GOOD, ORDER, SPEC, record, spec
from tests.support.examples import examples, few_cases

NOW = 1_769_904_000_000


def decode(values: list[bytes | None], pipeline_spec: Spec = SPEC) -> tuple[Columns, list[Rejected]]:
    return Decoder(pipeline_spec)(Batch(pa.array(values, pa.binary()), np.full(len(values), NOW, np.int64)))


@few_cases(3)
@pytest.mark.parametrize(
    ("value", "reason"),
    [*BAD.values(), *(rest for _, *rest in ORDER)],
    ids=[*BAD, *(name for name, *_ in ORDER)],
)
@pytest.mark.parametrize("neighbours", [0, 300])
def test_bad_records_have_their_reason(value: bytes, reason: str, neighbours: int) -> None:
    columns, rejected = decode([*[record()] * neighbours, value, *[record()] * neighbours])
    assert [(r.row, r.reason) for r in rejected] == [(neighbours, reason)]
    assert len(columns.rows) == 2 * neighbours


@few_cases(2)
@pytest.mark.parametrize("name", FINE)
@pytest.mark.parametrize("neighbours", [0, 300])
def test_good_records_pass(name: str, neighbours: int) -> None:
    columns, rejected = decode([*[record()] * neighbours, FINE[name]])
    assert rejected == []
    assert len(columns.rows) == neighbours + 1


def test_the_detail_names_the_value_and_the_bound() -> None:
    _, rejected = decode([record(tax="-0.11"), record(amount=-1), record(customer="e\n" * 50)])
    assert [r.detail for r in rejected[:2]] == ["'tax' is -0.11, below -0.10", "'amount' is -1, below 0"]
    assert rejected[2].detail.startswith("'customer' is 'e\\ne") and len(rejected[2].detail) < 120


def test_a_check_of_the_event_time_takes_its_type() -> None:
    since = spec(check=[{"field": "ts", "min": NOW}])
    _, rejected = decode([record(), record(ts=NOW - 1)], since)
    assert [r.reason for r in rejected] == [reasons.BELOW_MINIMUM]


def modelled(document: dict[str, Any]) -> str | None:
    """The expected reason to reject a document whose fields have the right types, or None."""
    for check in CHECKS:
        value: Any = document
        for part in check["field"].split("."):
            value = (value or {}).get(part)
        if value is None:
            continue
        if isinstance(value, str) and "one_of" not in check:
            value = Decimal(value)
        low, high = (Decimal(str(check[name])) if name in check else None for name in ("min", "max"))
        number = Decimal(str(value)) if isinstance(value, float) else value
        if low is not None and number < low:
            return reasons.BELOW_MINIMUM
        if high is not None and number > high:
            return reasons.ABOVE_MAXIMUM
        if "one_of" in check and value not in check["one_of"]:
            return reasons.NOT_ALLOWED
    return None


@settings(max_examples=examples(300), deadline=None)
@given(st.lists(DOCUMENT, min_size=1, max_size=6))
def test_checks_agree_with_a_plain_model(documents: list[dict[str, Any]]) -> None:
    columns, rejected = decode([json.dumps(document).encode() for document in documents])
    expected = {row: reason for row, d in enumerate(documents) if (reason := modelled(d))}
    assert {r.row: r.reason for r in rejected} == expected
    assert sorted(columns.rows.tolist()) == [row for row in range(len(documents)) if row not in expected]
    for index, row in enumerate(columns.rows.tolist()):
        assert columns.fields["amount"][index].as_py() == documents[row]["amount"]


INT64 = st.integers(-(1 << 63), (1 << 63) - 1)
UNSCALED = st.integers(-(10**38) + 1, 10**38 - 1)
DOUBLES = st.floats(allow_nan=False, allow_infinity=False)
NUMBERS: dict[str, tuple[pa.DataType, st.SearchStrategy[Any], st.SearchStrategy[Any]]] = {
    "int": (pa.int64(), INT64, UNSCALED),
    "decimal": (pa.decimal128(38, 0), UNSCALED, UNSCALED),
    "float": (pa.float64(), DOUBLES, DOUBLES),
    "string": (pa.string(), st.text(max_size=2), st.nothing()),
}


@given(st.data())
def test_a_column_is_checked_like_its_single_values(data: st.DataObject) -> None:
    kind = data.draw(st.sampled_from(["int", "decimal", "float", "string"]))
    arrow, values_of, bounds = NUMBERS[kind]
    values = data.draw(st.lists(st.none() | values_of, max_size=5))
    some = st.sampled_from([v for v in values if v is not None] or [None])
    low, high = (data.draw(st.none() | some | bounds) if kind != "string" else None for _ in range(2))
    allowed = data.draw(st.none() | st.lists(values_of | UNSCALED if kind == "int" else values_of, min_size=1))
    if kind in ("decimal", "float"):
        allowed = None
    check = Condition(Field("x", kind, 5 if kind == "decimal" else 0), False, low, high, allowed and tuple(allowed))  # type: ignore[arg-type]

    def passes(value: Any) -> bool:
        try:
            checks.refuse(check, value)
        except RejectedError:
            return False
        return True

    written = [Decimal(v) if kind == "decimal" and v is not None else v for v in values]
    assert checks.passing(check, pa.array(written, arrow)).tolist() == [passes(v) for v in values]


def row_wise(value: bytes) -> Any:
    return json.loads(value)


@batchwise
def dotted(values: pa.Array) -> pa.Table:
    """Return columns that are named by paths, with an optional field only if a record has it."""
    documents = [json.loads(value) for value in values.to_pylist()]
    columns: dict[str, list[Any]] = {name: [d[name] for d in documents] for name in GOOD}
    if any("note" in d for d in documents):
        columns["note"] = [d.get("note") for d in documents]
    if any("meta" in d for d in documents):
        columns["meta.age"] = [(d.get("meta") or {}).get("age") for d in documents]
    return pa.table(columns)


@batchwise
def nested(values: pa.Array) -> pa.Table:
    """Return objects as structs."""
    return pa.Table.from_pylist([{"meta": None, "note": None, **json.loads(value)} for value in values.to_pylist()])


@pytest.mark.parametrize("function", ["row_wise", "dotted", "nested"])
def test_a_users_function_is_checked_too(function: str) -> None:
    own = spec(decode=f"{__name__}:{function}")
    values = [
        record(),
        record(amount=-1),
        record(note="c"),
        record(note="a"),
        record(meta={"age": 0}),
        record(meta={"age": 1}),
        record(seq=10),
    ]
    expected = {1: "below_minimum", 2: "not_allowed", 4: "below_minimum", 6: "above_maximum"}
    for batch in (values, values[:2]):
        columns, rejected = decode([*batch], own)
        assert {r.row: r.reason for r in rejected} == {row: e for row, e in expected.items() if row < len(batch)}
        assert len(columns.rows) == len(batch) - len(rejected)


EVENT: dict[str, Any] = {
    "specversion": "1.0",
    "type": "shop.order",
    "source": "/shop",
    "id": "e1",
    "time": "2026-02-01T00:00:00Z",
    "datacontenttype": "application/json",
    "data": {"customer": "ada", "amount": 5},
}


def cloud_events() -> Spec:
    pipeline = config.parse(
        {
            "name": "events",
            "source": {"topics": ["in"], "format": "cloudevents"},
            "aggregate": [{"name": "a", "key": ["data.customer"], "sum": ["data.amount"], "window": "1 min"}],
        },
        "events.toml",
    )
    return pipeline.spec()


def test_a_structured_cloud_event_is_decoded() -> None:
    columns, rejected = decode([json.dumps(EVENT).encode()], cloud_events())
    assert rejected == []
    assert columns.time_ms.tolist() == [NOW]
    assert {path: column.to_pylist() for path, column in columns.fields.items()} == {
        "data.customer": ["ada"],
        "data.amount": [5],
        "source": ["/shop"],
        "id": ["e1"],
    }


@pytest.mark.parametrize(
    ("changes", "reason"),
    [
        ({"specversion": "0.3"}, reasons.NOT_ALLOWED),
        ({"specversion": 1.0}, reasons.MISTYPED_FIELD),
        ({"specversion": ...}, reasons.MISSING_FIELD),
        ({"id": ...}, reasons.MISSING_FIELD),
        ({"id": 5}, reasons.MISTYPED_FIELD),
        ({"source": None}, reasons.NULL_FIELD),
        ({"time": ...}, reasons.MISSING_FIELD),
        ({"time": NOW}, reasons.MISTYPED_FIELD),
        ({"time": "yesterday"}, reasons.EVENT_TIME_OUT_OF_RANGE),
        ({"time": "yesterday", "specversion": "2.0"}, reasons.NOT_ALLOWED),
        ({"time": "2026-02-02T00:00:00Z"}, reasons.EVENT_TIME_AHEAD),
        ({"data": ...}, reasons.MISSING_FIELD),
        ({"data": None}, reasons.NULL_FIELD),
        ({"data": ..., "data_base64": "e30="}, reasons.MISSING_FIELD),
        ({"data": '{"customer": "ada", "amount": 5}'}, reasons.MISTYPED_FIELD),
        ({"data": {"customer": "ada"}}, reasons.MISSING_FIELD),
        ({"data": {"customer": "ada", "amount": 5.5}}, reasons.MISTYPED_FIELD),
    ],
)
def test_a_broken_cloud_event_is_rejected(changes: dict[str, Any], reason: str) -> None:
    broken = {name: value for name, value in {**EVENT, **changes}.items() if value is not ...}
    columns, rejected = decode([json.dumps(EVENT).encode(), json.dumps(broken).encode()], cloud_events())
    assert [(r.row, r.reason) for r in rejected] == [(1, reason)]
    assert columns.rows.tolist() == [0]


def test_many_conditions_on_one_text_choose_the_same_records_as_each_alone() -> None:
    kind = Field("type", "string", optional=True)
    conditions = [
        Condition(kind, allowed=("a",)), Condition(kind, required=False, excluded=("a",)), Condition(kind, prefix="b"),
        Condition(kind, required=False, absent=True),
    ]  # fmt: skip
    aggregates = [Aggregate(f"a{at}", (), (), 10, where=(one,)) for at, one in enumerate(conditions)]
    kinds = ["a", None, "b", "ba", "", "a", None]
    tokens = TokenColumn(
        np.array([STRING if text is not None else NULL for text in kinds], np.uint8),
        pa.array([text or "" for text in kinds]),
    )

    def wanted(*chosen):
        spec = Spec(chosen, EventTime(), 1 << 40, 1 << 20, 1)
        outcome = ColumnRules(spec, lambda _: tokens, np.full(len(kinds), 1 << 40)).sort(np.ones(len(kinds), bool))
        return [rows.tolist() for rows in outcome.wanted.values()]

    assert wanted(*aggregates) == [rows for aggregate in aggregates for rows in wanted(aggregate)]
    assert wanted(*aggregates)[1] == [False, True, True, True, True, False, True]
