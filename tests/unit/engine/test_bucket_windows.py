"""Windows in keyed state, from records to results, against a plain dictionary of sums."""

from __future__ import annotations

import json
from dataclasses import replace
from fractions import Fraction
from typing import Any

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from surecount.engine.state.store import UnknownVersionError
from surecount.engine.windowing.aggregate_changes import AggregateChanges
from surecount.engine.windowing.bucket_windows import BucketWindows
from surecount.model.spec import Aggregate, EventTime, Field, Spec
from tests.support.examples import examples, full_suite_only
from tests.support.measures_model import milliseconds
from tests.support.window_logs import MemoryStore, ReleasedOperator, WindowsOperator, shrink_pages

SPEC = Spec(
    (
        Aggregate("by_k", (Field("k", "string"),), (Field("i", "int"), Field("d", "decimal", 2)), 10),
        Aggregate("by_kn", (Field("k", "string"), Field("n", "int")), (Field("f", "float"), Field("i", "int")), 25),
        Aggregate("all_n", (Field("n", "int"),), (), 10),
    ),
    EventTime("ts", "ms"),
    max_ahead_ms=1 << 40,
    max_value_bytes=1 << 20,
    buckets=3,
)


def totals(outputs):
    found = {}
    for value in outputs:
        name = (value["aggregate"], tuple(value["key"].values()), milliseconds(value["start"]))
        numbers = [value["count"], *(Fraction(v) for v in value["sum"].values())]
        found[name] = [a + b for a, b in zip(found.get(name, [0] * len(numbers)), numbers, strict=True)]
    return found


def results(operator):
    return [output for output in operator.outputs if "late_by_ms" not in output]


def model(records: list[dict[str, Any]]) -> dict[tuple[Any, ...], list[Any]]:
    found: dict[tuple[Any, ...], list[Any]] = {}
    for r in records:
        for a in SPEC.aggregates:
            name = (a.name, tuple(r[f.path] for f in a.key), r["ts"] // a.window_ms * a.window_ms)
            numbers = [1, *(Fraction(r[f.path]) for f in a.sums)]
            found[name] = [x + y for x, y in zip(found.get(name, [0] * len(numbers)), numbers, strict=True)]
    return found


RECORD = st.fixed_dictionaries(
    {
        "ts": st.integers(0, 99),
        "k": st.text(max_size=2),
        "n": st.integers(-2, 2) | st.sampled_from([-(1 << 63), (1 << 63) - 1]),
        "i": st.integers(-9, 9) | st.integers(-(10**38) + 1, 10**38 - 1) | st.sampled_from([(1 << 63) - 1]),
        "d": st.integers(-(10**30), 10**30).map(lambda n: f"{n // 100}.{n % 100:02d}"),
        # Few bits, so that the double in a result is the exact sum.
        "f": st.integers(-100, 100).map(lambda n: n / 4),
    }
)
STEP = st.lists(RECORD, max_size=8) | st.integers(0, 120)


def record(ts, k="a"):
    return {"ts": ts, "k": k, "n": 1, "i": 1, "d": 1, "f": 0.5}


WINDOW_MS = {aggregate.name: aggregate.window_ms for aggregate in SPEC.aggregates}
AT_THE_END = [record(9), record(10)]
"""The last millisecond of a window, and the first of the next."""


def has_closed(name, watermark):
    """A window closes when the watermark reaches its last millisecond."""
    aggregate, _, start = name
    return start + WINDOW_MS[aggregate] - 1 <= watermark


def add(totals, name, numbers):
    totals[name] = [a + b for a, b in zip(totals.get(name, [0] * len(numbers)), numbers, strict=True)]


@settings(max_examples=examples(100), deadline=None)
@given(st.lists(STEP | st.sampled_from(["restart", "lose timers"]), max_size=12))
# Drawn steps seldom meet a window's end.
@example([AT_THE_END, 8, AT_THE_END, 9, AT_THE_END, 10, AT_THE_END])
@example([9, [record(9)], "restart", AT_THE_END, 19])
def test_results_and_corrections_agree_with_a_plain_model_and_no_window_closes_twice(steps: list[Any]) -> None:
    operator, highest_watermark = WindowsOperator(SPEC), -1
    on_time, late = {}, {}
    for step in [*steps, 1_000]:
        if step == "restart":
            operator.restart()
        elif step == "lose timers":
            operator.advance(operator.watermark + 30, fire=False)
        elif isinstance(step, int):
            operator.advance(step)
        else:
            operator.send(step)
            for name, numbers in model(step).items():
                add(late if has_closed(name, highest_watermark) else on_time, name, numbers)
        highest_watermark = max(highest_watermark, operator.watermark)

        assert totals(output for output in operator.outputs if "late_by_ms" in output) == late
        if isinstance(step, int):
            closed = {name: numbers for name, numbers in on_time.items() if has_closed(name, highest_watermark)}
            assert totals(results(operator)) == closed
    assert len(totals(results(operator))) == len(results(operator))
    assert operator.segments() == []


def test_a_window_that_closed_stays_closed_when_the_watermark_is_forgotten() -> None:
    operator = WindowsOperator(SPEC)
    operator.send([record(5)])
    operator.advance(60)
    operator.restart()
    operator.send([record(5)])
    assert ["late_by_ms" in output for output in operator.outputs] == [False] * 3 + [True] * 3
    assert totals(operator.outputs)["by_k", ("a",), 0][0] == 2


def test_late_by_is_how_far_the_watermark_was_past_the_window() -> None:
    operator = WindowsOperator(SPEC)
    operator.advance(14)
    operator.send([record(5)])
    assert [output["late_by_ms"] for output in operator.outputs] == [5, 5]


@full_suite_only
def test_state_stays_proportional_to_its_keys(monkeypatch: pytest.MonkeyPatch) -> None:
    shrink_pages(monkeypatch, full=16_000)
    operator, batch, sizes = WindowsOperator(SPEC), [record(5, f"key-{i}") for i in range(50)], []
    for _ in range(60):
        operator.send(batch)
        sizes.append(sum(len(v) for store in operator.stores for v in store.values()))
    assert max(sizes[30:]) <= max(sizes[:30])
    operator.advance(60)
    assert totals(operator.outputs)["by_k", ("key-7",), 0][0] == 60


def test_sums_beyond_64_bits_survive_merging() -> None:
    operator, huge = WindowsOperator(SPEC), (1 << 63) - 1
    for _ in range(5):
        operator.send([{"ts": 1, "k": "a", "n": 1, "i": huge, "d": 0, "f": 1e308}] * 3)
    operator.advance(60)
    found = totals(operator.outputs)
    assert found["by_k", ("a",), 0] == [15, 15 * huge, 0]
    assert found["by_kn", ("a", 1), 0][1] == 15 * Fraction(1e308)


@full_suite_only
def test_chunks_of_any_size_give_the_same_totals() -> None:
    records = [record(i % 40, f"k{i % 7}") for i in range(100)]
    for size in (1, 7, 100):
        operator = WindowsOperator(SPEC)
        for at in range(0, 100, size):
            operator.send(records[at : at + size])
        operator.advance(1000)
        assert totals(operator.outputs) == model(records)


RECORDS = st.lists(RECORD, min_size=1, max_size=8)


@settings(deadline=None)
@given(RECORDS, RECORDS, st.sets(st.sampled_from([a.name for a in SPEC.aggregates]), min_size=1, max_size=2))
def test_renaming_aggregates_loses_nothing_and_marks_each_result_that_lacks_records(before, after, renamed) -> None:
    operator = WindowsOperator(SPEC)
    operator.send(before)
    newest = max(record["ts"] for record in before)
    aggregates = tuple(replace(a, name=f"{a.name}2") if a.name in renamed else a for a in SPEC.aggregates)
    operator.upgrade(replace(SPEC, aggregates=aggregates))
    operator.send(after)
    operator.advance(1_000)

    whole = model(before + after)
    as_before = [output | {"aggregate": output["aggregate"].rstrip("2")} for output in results(operator)]
    assert totals(as_before) == whole
    assert totals([output for output in as_before if "partial" not in output]).items() <= whole.items()
    for output, text in zip(operator.outputs, operator.texts, strict=True):
        name, is_marked = output["aggregate"], text.endswith(',"partial":true}')
        assert is_marked == (name in renamed or (name.endswith("2") and milliseconds(output["start"]) <= newest))
    assert operator.segments() == []


@pytest.mark.parametrize("writer", [WindowsOperator, ReleasedOperator])
def test_the_windows_of_an_unknown_aggregate_stay_until_a_run_knows_it(writer) -> None:
    twin = replace(SPEC.aggregates[0], name="twin")  # of the same family
    operator = writer(before := replace(SPEC, aggregates=(*SPEC.aggregates, twin)))
    operator.send([record(5, "k")])
    operator = WindowsOperator(after := replace(SPEC, aggregates=before.aggregates[1:]), operator.stores)
    operator.advance(1_000)
    assert {output["aggregate"] for output in operator.outputs} == {"by_kn", "all_n", "twin"}
    operator._runs = [before]
    operator.upgrade(after)
    operator.advance(1_000)
    assert [(o["aggregate"], o["count"], o["partial"]) for o in operator.outputs[3:]] == [("by_k", 1, True)]
    assert operator.segments() == []


def test_the_start_of_an_aggregate_is_known_after_a_restart_but_not_for_its_next_change() -> None:
    store, first = MemoryStore(), AggregateChanges(started=("by_k",), earlier_runs=1)
    assert not BucketWindows(SPEC, store, first).has_started()
    BucketWindows(SPEC, store, first).start(17)
    assert BucketWindows(SPEC, store, first).has_started()
    assert not BucketWindows(SPEC, store, replace(first, earlier_runs=2)).has_started()


@settings(deadline=None)
@given(RECORDS, RECORDS)
def test_no_record_is_lost_when_windows_change(before: list[dict[str, Any]], after: list[dict[str, Any]]) -> None:
    operator = WindowsOperator(SPEC)
    operator.send(before)
    operator.upgrade(replace(SPEC, aggregates=(replace(SPEC.aggregates[0], window_ms=15), *SPEC.aggregates[1:])))
    operator.send(after)
    operator.advance(1_000)

    def by_key(found: dict[tuple[Any, ...], list[Any]]) -> dict[Any, list[Any]]:
        sums: dict[Any, list[Any]] = {}
        for (aggregate, key, _), numbers in found.items():
            old = sums.get((aggregate, key), [0] * len(numbers))
            sums[aggregate, key] = [a + b for a, b in zip(old, numbers, strict=True)]
        return sums

    assert by_key(totals(operator.outputs)) == by_key(model(before + after))
    for output in operator.outputs:
        if output["aggregate"] == "by_k" and milliseconds(output["end"]) - milliseconds(output["start"]) == 10:
            assert output["partial"]


def test_state_of_a_newer_version_is_refused() -> None:
    store = MemoryStore()
    store.manifest = json.dumps({"v": 5}).encode()
    with pytest.raises(UnknownVersionError, match="version 5"):
        BucketWindows(SPEC, store).migrate()
