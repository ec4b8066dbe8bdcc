"""The audit's fast path against the complete rules."""

from __future__ import annotations

import random

import pytest

from surecount.model.config import parse
from tests.support.audited_records import GOOD, NOW, pipeline, text
from tests.support.examples import examples, full_suite_only
from tests.support.usage_events import varied_events
from tests.support.verdicts import Truth

VALUES = [
    *("0", "1", "-0", "-0.0", "1.5", "1.25", "1.250", "1e2", "1e999", "0.1000000000000000055", "123456789012345.67"),
    *("null", "true", "false", "NaN", '""', '"ada"', '"1.5"', '"7"', '"\\u0061"', '"\\"ts\\":1"', "[]", "{}"),
    *('{"name":"a"}', '{"name":7}', '{"name":1.5}', '{"name":"a","name":"b"}', "9" * 38, "9" * 39, "9" * 400),
    *map(str, (1 << 63, (1 << 63) - 1, -(1 << 63), -(1 << 63) - 1, (1 << 53) + 1, NOW, NOW + 0.5, NOW * 1000)),
]
NAMES = [*GOOD, "\\u0074s", 't\\"s', "name"]


def some_record(draw):
    value = text(**{name: draw.choice(["", *VALUES]) for name in draw.sample(sorted(GOOD), draw.randrange(3))})
    more = [f'"{draw.choice(NAMES)}":{draw.choice(VALUES)}' for _ in range(draw.choice([0, 0, 0, 1, 2]))]
    return (draw.choice([",", " , ", ",,"]).join([value[:-1].decode(), *more]) + "}").encode()


@full_suite_only
@pytest.mark.parametrize("lenient", [False, True])
def test_the_fast_path_agrees_with_the_rules(lenient):
    """Batches are small, as a column whose values have one type takes a shortcut."""
    truth, draw = Truth(pipeline(lenient=lenient)), random.Random(lenient)
    batches = [[text(), text(**{name: value})] for name in GOOD for value in VALUES]
    batches += [[some_record(draw) for _ in range(draw.randrange(8))] for _ in range(examples(100))]
    for values in batches:
        stamps = [draw.choice([NOW, NOW, NOW, -1, draw.randrange(NOW)]) for _ in values]
        assert truth.judge_all(values, stamps) == list(map(truth.judge_strictly, values, stamps)), values


def test_of_varied_cloud_events_only_the_rejected_ones_are_read_one_by_one(monkeypatch):
    """A fallback gives the same verdicts, only slowly, so no other test would notice it."""
    source = {"topics": ["in"], "event_time": {"field": "time", "unit": "rfc3339"}}
    aggregate = {"name": "a", "key": ["subject"], "sum": ["data.tokens"], "window": "1 min"}
    truth = Truth(parse({"name": "usage", "source": source, "aggregate": [aggregate]}, "test"))
    values, strictly, read_singly = varied_events(3_000, NOW), truth.judge_strictly, []
    monkeypatch.setattr(truth, "judge_strictly", lambda *record: read_singly.append(record) or strictly(*record))
    judged = truth.judge_columns(values, [-1] * len(values))
    assert 0 < len(read_singly) == len(judged.rejected) < 30


@pytest.mark.parametrize(
    "odd", ["", "2026-09-21T14:13:20Z\\n2026-09-21T14:13:20Z", "2026-09-21T14:13:20Z\\n", "2026-09-21T14:13Z"]
)
def test_a_wrong_time_among_usual_ones_rejects_only_its_record(odd):
    truth = Truth(pipeline(event_time={"field": "ts", "unit": "rfc3339"}))
    values = [text(ts='"2026-09-21T14:13:20Z"'), text(ts="null"), text(ts=f'"{odd}"')]
    judged = truth.judge_columns(values, [NOW] * 3)
    assert (judged.times[0], judged.rejected) == (NOW, {1: "null_field", 2: "event_time_out_of_range"})
