"""Codes, sets of digests and the readers of outputs, each against a plain model."""

from __future__ import annotations

import random
from dataclasses import replace
from fractions import Fraction
from itertools import product

import numpy as np
import pyarrow as pa
import pytest

from surecount.audit.follow import output_columns
from surecount.audit.follow.output_columns import WindowReader
from surecount.audit.measures import KINDS
from surecount.audit.measures.codes import codes_of
from surecount.audit.measures.value_sets import Digests, ValueSets, WindowSets
from surecount.audit.outputs.results import OutputReader
from surecount.audit.records.truth import Truth
from surecount.audit.windows import Windows
from surecount.engine.spec import MEASURE_KINDS, Field
from tests.support.metered_topics import ALL_MEASURES, VALUES, MeteredJob, event, metered
from tests.support.topics_in_memory import T0, dump


def test_the_audit_knows_every_kind_of_measure() -> None:
    assert (*KINDS,) == MEASURE_KINDS


@pytest.mark.parametrize(("name", "kind"), [("n", "int"), ("weight", "float"), ("user", "string"), ("ok", "bool")])
def test_codes_have_the_order_of_their_values(name, kind) -> None:
    codes, values = codes_of(Field(name, kind)), VALUES[name]
    *together, null = codes.of_values([*values, None]).to_pylist()
    assert null is None and together == [codes.of_values([value])[0].as_py() for value in values]
    assert [*map(codes.shown, together)] == values
    orders = [value.encode() if kind == "string" else Fraction(value) for value in values]
    for (one, its), (other, theirs) in product(zip(orders, together, strict=True), repeat=2):
        assert (one < other, one == other) == (its < theirs, its == theirs)


def test_digests_behave_like_a_set_even_if_their_high_words_collide() -> None:
    chance, digests, model = random.Random(1), Digests(), dict[tuple[int, int], int]()
    for step in range(200):
        batch = [*{(chance.randint(-20, 20), chance.randint(0, 40)) for _ in range(chance.randint(1, 30))}]
        high, low = np.array(batch).T
        assert digests.add(high, low, np.full(len(batch), step)).tolist() == [one not in model for one in batch]
        model = dict.fromkeys(batch, step) | model
        if step % 9 == 0:
            digests.forget(step - 30)
            digests, model = Digests(digests.table), {one: end for one, end in model.items() if end > step - 30}
        assert len(digests) == len(model)


def test_each_field_key_and_window_has_its_own_set() -> None:
    keys = [(b"a", b"b", 1), (b"ab", b"", 1), (b"ab", None, 1), (None, b"ab", 1), (b"a", b"b", None), (b"a", b"b", 1)]
    columns = [pa.array(column) for column in zip(*keys, strict=True)]
    sets, codes = ValueSets(Windows(10)), pa.array([b"v"] * len(keys), pa.large_binary())
    for name, start, is_first in [("f", 0, True), ("g", 0, True), ("f", 10, True), ("f", 0, False)]:
        is_new, _ = WindowSets(sets, np.full(len(keys), start), columns).add(name, codes)
        assert is_new.tolist() == [is_first] * 5 + [False]


def test_usual_outputs_are_read_by_columns_like_one_by_one(monkeypatch: pytest.MonkeyPatch) -> None:
    job = MeteredJob()
    job.checkpoint([event(0, ms=50, n=-2, price="-0.01", weight=0.1, user="é", ok=False), event(0, None)], 1)
    keys, values = zip(*((one.key(), one.value()) for one in job.topics.messages["results", 0]), strict=True)

    def read() -> list[dict[str, list[object]]]:
        [written] = WindowReader(Truth(metered(ALL_MEASURES)).plans).read(keys, values).written
        lists = [{name: pa.array(one).to_pylist() for name, one in its.items()} for its in written.rows.measures]
        return [{name: one for name, one in its.items() if one != [0, 0]} for its in lists]

    strictly = read()
    monkeypatch.setattr(output_columns, "_FEW", 1)
    monkeypatch.setattr(OutputReader, "result", None)
    assert read() == strictly


@pytest.mark.parametrize(("length", "fits"), [(100, True), (101, False)])
def test_a_latest_string_must_fit_into_a_result(length: int, fits: bool) -> None:
    pipeline = metered({"latest": ["user"]})
    # 1,000 bytes, the key, the measure, twice the key's value, and a string of 100 characters.
    usable = 1_000 + (400 + 2 * 5) + (400 + 3 * 6) + 2 * 5 + 102
    limit = next(one for one in range(usable, 2 * usable) if one - one // 32 == usable)
    truth = Truth(pipeline, spec=replace(pipeline.aggregate_spec(), max_result_bytes=limit))
    verdict = truth.judge(dump(event(0, user="x" * length)), T0)
    assert (verdict != "record_too_large") == fits
