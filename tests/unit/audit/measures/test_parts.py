"""Codes, sets of digests and the readers of outputs, each against a plain model."""

from __future__ import annotations

import random
from dataclasses import replace
from fractions import Fraction
from itertools import product

import numpy as np
import pyarrow as pa
import pytest

from surecount.audit.count import output_columns
from surecount.audit.count.output_columns import WindowReader
from surecount.audit.measures import KINDS
from surecount.audit.measures.codes import codes_of
from surecount.audit.measures.value_sets import Digests, ValueSets, WindowSets
from surecount.audit.outputs.results import OutputReader
from surecount.audit.records.windows import Windows
from surecount.model.spec import MEASURE_KINDS, Field
from tests.support.metered_topics import ALL_MEASURES, VALUES, MeteredJob, event, metered
from tests.support.topics_in_memory import T0, dump
from tests.support.verdicts import Truth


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
        batch = [(chance.randint(-20, 20), chance.randint(0, 40)) for _ in range(chance.randint(0, 20))]
        batch += chance.choices(batch, k=len(batch) // 2)
        high, low = np.array(batch, np.int64).reshape(-1, 2).T
        are_new = [one not in model and batch.index(one) == row for row, one in enumerate(batch)]
        assert digests.add(high, low, np.full(len(batch), step)).tolist() == are_new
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


def test_cells_that_change_places_make_another_value() -> None:
    chance, sets, seen = random.Random(2), ValueSets(Windows(1)), set()
    texts = [b"", b"0", b"1", b"\xfe", b"\xff", None]
    cells = [0, 1], texts, texts, [0, 1, None], [True, False, None], texts
    types = pa.int64(), pa.binary(), pa.binary(), pa.int64(), pa.bool_(), pa.large_binary()
    for size in range(120):
        rows, name = [tuple(map(chance.choice, cells)) for _ in range(size)], chance.choice(["f", "start", "key 0"])
        starts, *keys, codes = (pa.array([row[at] for row in rows], kind) for at, kind in enumerate(types))
        is_new, is_unsure = WindowSets(sets, starts.to_numpy(), keys).add(name, codes)
        for row, found in zip(rows, is_new.tolist(), strict=True):
            assert found == (row[-1] is not None and (name, row) not in seen)
            seen.add((name, row))
        assert not is_unsure.any()


def test_the_sets_of_0_3_0_count_until_their_window_is_forgotten() -> None:
    # It had the users x of ada and y of a null key, and doubted ada's z, and all of bob.
    values = [4278497443868154445, 6297491329288845641], [4839077110198795016, -156277865338144733]
    doubted = [-8832882839942232071, -2457224367193826164], [-3152485819764389918, 4958562572704319269]
    stored = {"values": values, "doubted": doubted}
    tables = {part: pa.table([*words, [10, 10]], ["high", "low", "end"]) for part, words in stored.items()}
    keys = [pa.array([b"ada", None, b"ada", b"bob", b"ada", b"ada"]), pa.array([7] * 6)]
    codes = pa.array([b"x", b"y", b"z", b"x", b"y", None], pa.large_binary())
    for is_first in (True, False):
        sets = ValueSets(Windows(10), tables)
        is_new, is_unsure = WindowSets(sets, np.zeros(6, np.int64), keys).add("user", codes)
        assert is_new.tolist() == [False, False, False, False, is_first, False]
        assert is_unsure.tolist() == [False, False, True, True, False, False]
        tables = sets.tables
    sets.forget(10)
    assert sets.tables == {}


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
