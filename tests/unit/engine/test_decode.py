"""Each reason for a reject in docs/contracts/records.md, and that a record is judged independently of its batch."""

from __future__ import annotations

import json
import random
from dataclasses import replace
from typing import Any

import numpy as np
import pyarrow as pa
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from surecount.engine.decoding.decode import Batch, Columns, Decoder, Rejected
from surecount.engine.fields import reasons
from surecount.model.spec import Aggregate, EventTime, Field, Spec
from tests.support.examples import examples, few_cases
from tests.support.records import BAD, FINE, GOOD, NO_TIMES, NOW, SPEC, record


def decode(values: list[bytes | None], spec: Spec = SPEC) -> tuple[Columns, list[Rejected]]:
    return Decoder(spec)(Batch(pa.array(values, pa.binary()), np.full(len(values), NOW, np.int64)))


@few_cases(2)
@pytest.mark.parametrize("name", BAD)
@pytest.mark.parametrize("neighbours", [0, 3, 600])
def test_only_the_bad_record_of_a_batch_is_rejected(name: str, neighbours: int) -> None:
    value, reason = BAD[name]
    columns, rejected = decode([*[record()] * neighbours, value, *[record()] * neighbours])
    assert [(r.row, r.reason) for r in rejected] == [(neighbours, reason)]
    assert sorted(columns.rows.tolist()) == [i for i in range(2 * neighbours + 1) if i != neighbours]


@few_cases(4)
@pytest.mark.parametrize("name", FINE)
@pytest.mark.parametrize("neighbours", [0, 300])
def test_unusual_but_valid_records_are_accepted(name: str, neighbours: int) -> None:
    value, path, expected = FINE[name]
    columns, rejected = decode([*[record()] * neighbours, value])
    assert rejected == []
    position = columns.rows.tolist().index(neighbours)
    assert columns.fields[path][position].as_py() == expected


@settings(max_examples=examples(60), deadline=None)
@given(st.lists(st.sampled_from([*BAD, *FINE, "good"]).filter(lambda n: n != "5 MB"), max_size=12), st.randoms())
def test_a_batch_is_judged_like_its_records_one_by_one(names: list[str], rng: random.Random) -> None:
    values = [record() if n == "good" else (BAD | FINE)[n][0] for n in names for _ in range(rng.choice([1, 300]))]
    columns, rejected = decode(values)
    reasons_together = {r.row: (r.reason, r.detail) for r in rejected}
    alone: dict[bytes | None, tuple[Columns, list[Rejected]]] = {v: decode([v]) for v in set(values)}
    for row, value in enumerate(values):
        single, refused = alone[value]
        assert reasons_together.get(row) == ((refused[0].reason, refused[0].detail) if refused else None)
    for position, row in enumerate(columns.rows.tolist()):
        single = alone[values[row]][0]
        assert columns.time_ms[position] == single.time_ms[0]
        for path, column in columns.fields.items():
            assert column[position].as_py() == single.fields[path][0].as_py()


JSON = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats() | st.text(),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.sampled_from([*GOOD, "id", "tax", "x"]), inner),
    max_leaves=8,
)


@settings(max_examples=examples(150), deadline=None)
@given(
    st.lists(JSON | st.fixed_dictionaries({k: st.just(v) | JSON for k, v in GOOD.items()}), max_size=5),
    st.data(),
)
def test_any_json_gets_the_same_verdict_alone_and_in_a_batch(documents: list[Any], data: st.DataObject) -> None:
    values = [json.dumps(d, ensure_ascii=data.draw(st.booleans())).encode("utf-8", "surrogatepass") for d in documents]
    columns, rejected = decode([*values])
    together = sorted([*columns.rows.tolist(), *(r.row for r in rejected)])
    assert together == list(range(len(values)))
    for r in rejected:
        assert decode([values[r.row]])[1][0].reason == r.reason


@settings(max_examples=examples(150), deadline=None)
@given(st.binary(max_size=40), st.integers(0, 100))
def test_any_bytes_are_accepted_or_rejected(junk: bytes, at: int) -> None:
    value = record()
    broken = value[:at] + junk + value[at + len(junk) :]
    columns, rejected = decode([record(), broken, junk])
    assert len(columns.rows) + len(rejected) == 3


@pytest.mark.parametrize(("unit", "value"), [("s", NOW // 1000), ("us", NOW * 1000 + 999), ("ns", NOW * 10**6 + 1),
                                             ("rfc3339", "2026-02-01T00:00:00.000999Z")])  # fmt: skip
@pytest.mark.parametrize("path", ["ts", "at.ts"])
def test_event_times_in_every_unit_and_at_any_depth(path: str, unit: Any, value: Any) -> None:
    aggregate = Aggregate("a", (Field("k", "string"),), (), 60_000)
    spec = Spec((aggregate,), EventTime(path, unit), 0, 1 << 20, 4)
    good = json.dumps({"ts": value, "at": {"ts": value}, "k": "x"}).encode()
    columns, rejected = decode([good, good, b"x", good], spec)
    assert columns.time_ms.tolist() == [NOW] * 3
    assert len(rejected) == 1


@pytest.mark.parametrize("neighbours", [0, 300])
@pytest.mark.parametrize("kafka_ms", NO_TIMES)
def test_a_wrong_kafka_timestamp_does_not_reject_a_valid_event_time(kafka_ms: int, neighbours: int) -> None:
    values = [record(), record(ts=NOW // 1000), record(ts=NOW * 1000), record(ts=10**30), record(ts=-5)]
    stamps = np.array([*[kafka_ms] * len(values), *[NOW] * neighbours], np.int64)
    columns, rejected = Decoder(SPEC)(Batch(pa.array([*values, *[record()] * neighbours], pa.binary()), stamps))
    assert sorted(columns.rows.tolist()) == [0, *range(len(values), len(values) + neighbours)]
    assert set(columns.time_ms.tolist()) == {NOW}
    assert [r.reason for r in rejected] == [
        reasons.EVENT_TIME_UNIT, reasons.EVENT_TIME_UNIT, reasons.EVENT_TIME_OUT_OF_RANGE, reasons.EVENT_TIME_NEGATIVE,
    ]  # fmt: skip


@pytest.mark.parametrize("kafka_ms", NO_TIMES)
def test_a_wrong_kafka_timestamp_is_rejected_if_it_is_the_event_time(kafka_ms: int) -> None:
    spec = replace(SPEC, event_time=EventTime())
    columns, rejected = Decoder(spec)(Batch(pa.array([record()] * 3, pa.binary()), np.array([NOW, kafka_ms, NOW])))
    assert columns.rows.tolist() == [0, 2]
    assert [(r.row, r.reason) for r in rejected] == [(1, reasons.KAFKA_TIMESTAMP)]
    assert f"the Kafka timestamp {kafka_ms} is not a time" in rejected[0].detail


def test_the_smallest_integer_of_seconds_does_not_wrap_around_to_1970() -> None:
    spec = Spec((Aggregate("a", (Field("k", "string"),), (), 60_000),), EventTime("ts", "s"), 0, 1 << 20, 4)
    _, rejected = Decoder(spec)(
        Batch(pa.array([b'{"ts":%d,"k":"x"}' % -(1 << 63)], pa.binary()), np.zeros(1, np.int64))
    )
    assert [r.reason for r in rejected] == [reasons.EVENT_TIME_NEGATIVE]
