"""Windows in keyed state, from records to results, against a plain dictionary of sums."""

from __future__ import annotations

import itertools
import json
from collections import defaultdict
from dataclasses import replace
from fractions import Fraction
from typing import Any

import numpy as np
import pyarrow as pa
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from surecount.engine import result_blocks, window_log
from surecount.engine.aggregate_changes import NO_CHANGES, AggregateChanges
from surecount.engine.combine import by_bucket, combine, unpack
from surecount.engine.decode import Batch, Decoder
from surecount.engine.spec import Aggregate, EventTime, Field, Spec
from surecount.engine.store import UnknownVersionError
from surecount.engine.window_log import Merged, WindowLog
from tests.support.examples import examples
from tests.support.window_logs import MemoryStore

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


class Buckets:
    """Stands in for Flink: state and timers for each bucket, and one watermark."""

    def __init__(self, spec: Spec) -> None:
        self.spec = spec
        self.changes = NO_CHANGES
        self.stores: dict[int, MemoryStore] = defaultdict(MemoryStore)
        self.timers: dict[int, set[int]] = defaultdict(set)
        self.watermark = window_log.NO_WATERMARK
        self.results: list[Merged] = []
        self.corrections: list[Merged] = []

    def upgrade(self, spec: Spec, newest_ms: int) -> None:
        self.spec, self.changes = spec, AggregateChanges.between([self.spec], spec)
        for bucket in range(spec.buckets):
            WindowLog(spec, self.stores[bucket], self.changes).start(newest_ms)

    def send(self, values: list[bytes]) -> None:
        columns, rejected = Decoder(self.spec)(Batch(pa.array(values, pa.binary()), np.zeros(len(values), np.int64)))
        assert rejected == []
        for bucket, data in by_bucket(combine(columns, self.spec)).items():
            appended = WindowLog(self.spec, self.stores[bucket]).append(unpack(bucket, data), self.watermark)
            self.timers[bucket] |= set(appended.timers)
            self.corrections += appended.late

    def advance(self, watermark: int) -> None:
        self.watermark = max(self.watermark, watermark)
        for bucket, timers in self.timers.items():
            for time in sorted(t for t in timers if t <= self.watermark):
                timers.discard(time)
                self.results += WindowLog(self.spec, self.stores[bucket], self.changes).close(time)


def lines(merged: Merged) -> list[tuple[str, str]]:
    return [record for block in result_blocks.encode(merged) for record in block.records()]


def totals(merged: list[Merged]) -> dict[tuple[Any, ...], list[Any]]:
    found: dict[tuple[Any, ...], list[Any]] = {}
    for m in merged:
        for texts in lines(m):
            key, value = map(json.loads, texts)
            assert {name: value[name] for name in key} == key
            name = (value["aggregate"], tuple(value["key"].values()), m.start)
            numbers = [value["count"], *(Fraction(v) for v in value["sum"].values())]
            found[name] = [a + b for a, b in zip(found.get(name, [0] * len(numbers)), numbers, strict=True)]
    return found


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


@settings(max_examples=examples(50))
@given(st.lists(st.tuples(st.lists(RECORD, max_size=8), st.booleans()), max_size=6), st.integers(0, 60))
def test_windows_close_after_a_restore_without_their_timers(steps: list[Any], watermark: int) -> None:
    buckets = Buckets(SPEC)
    kept: dict[int, set[int]] = defaultdict(set)
    for records, timers_are_kept in steps:
        before = {bucket: set(timers) for bucket, timers in buckets.timers.items()}
        buckets.send([json.dumps(r).encode() for r in records])
        for bucket, timers in buckets.timers.items():
            kept[bucket] |= timers - before.get(bucket, set()) if timers_are_kept else set()
    # Restore the whole state, but only some of the timers.
    buckets.timers = kept
    buckets.advance(watermark)
    # The job touches each bucket after a restore, which sets the timers of its open windows again.
    for bucket, store in buckets.stores.items():
        buckets.timers[bucket] |= set(WindowLog(SPEC, store).open_timers())
    buckets.advance(1_000)
    records = [record for step, _ in steps for record in step]
    assert totals(buckets.results) == model(records)
    assert buckets.corrections == []
    assert not any(buckets.stores.values())


@settings(max_examples=examples(150), deadline=None)
@given(st.lists(STEP, max_size=12))
def test_results_and_corrections_agree_with_a_plain_model_and_no_window_closes_twice(steps: list[Any]) -> None:
    buckets = Buckets(SPEC)
    records: list[dict[str, Any]] = []
    for step in steps:
        if isinstance(step, int):
            buckets.advance(step)
        else:
            records += step
            buckets.send([json.dumps(r).encode() for r in step])
    buckets.advance(1000)
    assert totals(buckets.results + buckets.corrections) == model(records)
    fired = [
        (m.aggregate.name, key, m.start)
        for m in buckets.results
        for key in zip(*(c.to_pylist() for c in m.partial.columns[: len(m.aggregate.key)]), strict=True)
    ]
    assert len(fired) == len(set(fired))
    assert all(store == {} for store in buckets.stores.values())


def record(ts: int, k: str = "a") -> bytes:
    return json.dumps({"ts": ts, "k": k, "n": 1, "i": 1, "d": 1, "f": 0.5}).encode()


def test_a_window_that_closed_stays_closed_when_the_watermark_is_forgotten() -> None:
    buckets = Buckets(SPEC)
    buckets.send([record(5)])
    buckets.advance(60)
    assert len(buckets.results) == 3
    buckets.watermark = window_log.NO_WATERMARK  # as after a restore
    buckets.send([record(5)])
    assert len(buckets.corrections) == 3
    assert totals(buckets.results + buckets.corrections)["by_k", ("a",), 0][0] == 2


def test_late_by_is_how_far_the_watermark_was_past_the_window() -> None:
    buckets = Buckets(SPEC)
    buckets.advance(14)
    buckets.send([record(5)])
    assert {m.late_by_ms for m in buckets.corrections if m.aggregate.window_ms == 10} == {5}


def test_the_log_stays_proportional_to_its_keys(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(window_log, "_COMPACT_BYTES", 4096)
    buckets = Buckets(SPEC)
    batch = [record(5, f"key-{i}") for i in range(50)]
    sizes = []
    half = max(30, examples(150))  # with fewer rounds, the size is not steady yet
    for _ in range(2 * half):
        buckets.send(batch)
        sizes.append(sum(len(v) for store in buckets.stores.values() for v in store.values()))
    assert max(sizes[half:]) <= max(sizes[:half])
    assert max(len(store) for store in buckets.stores.values()) <= 3 * window_log._COMPACT_SEGMENTS
    buckets.advance(60)
    assert totals(buckets.results)["by_k", ("key-7",), 0][0] == 2 * half


def test_sums_beyond_64_bits_survive_merging() -> None:
    buckets = Buckets(SPEC)
    huge = (1 << 63) - 1
    for _ in range(5):
        buckets.send([json.dumps({"ts": 1, "k": "a", "n": 1, "i": huge, "d": 0, "f": 1e308}).encode()] * 3)
    buckets.advance(60)
    found = totals(buckets.results)
    assert found["by_k", ("a",), 0] == [15, 15 * huge, 0]
    assert found["by_kn", ("a", 1), 0][1] == 15 * Fraction(1e308)


def test_result_blocks_have_no_more_than_the_maximum_number_of_records() -> None:
    aggregate = SPEC.aggregates[2]
    n = result_blocks.MAX_RECORDS * 2 + 1
    partial = pa.record_batch({"k0": pa.array(range(n)), "count": pa.array([1] * n)})
    blocks = list(result_blocks.encode(Merged(aggregate, 0, 10, partial)))
    assert [len(list(block.records())) for block in blocks] == [
        result_blocks.MAX_RECORDS,
        result_blocks.MAX_RECORDS,
        1,
    ]


def test_a_result_is_written_as_the_contract_says() -> None:
    aggregate = Aggregate("per_customer", (Field("customer", "string"),), (Field("amount", "int"),), 60_000)
    partial = pa.record_batch({"k0": ['a\t"\n'], "count": [3], "s0": [42]})
    start = 1_769_903_940_000
    ((key, value),) = lines(Merged(aggregate, start, start + 60_000, partial))
    assert key == r'{"aggregate":"per_customer","key":{"customer":"a\t\"\n"},"start":"2026-01-31T23:59:00Z"}'
    assert value == key[:-1] + ',"end":"2026-02-01T00:00:00Z","count":3,"sum":{"amount":42}}'
    late = lines(Merged(aggregate, start, start + 60_000, partial, late_by_ms=7))
    assert late == [(key, value[:-1] + ',"late_by_ms":7}')]


def test_chunks_of_any_size_give_the_same_totals() -> None:
    values = [record(i % 40, f"k{i % 7}") for i in range(100)]
    outcomes = []
    for size in (1, 7, 100):
        buckets = Buckets(SPEC)
        for at in range(0, 100, size):
            buckets.send(list(itertools.islice(values, at, at + size)))
        buckets.advance(1000)
        outcomes.append(totals(buckets.results))
    assert outcomes[0] == outcomes[1] == outcomes[2]


RECORDS = st.lists(RECORD, min_size=1, max_size=8)


@given(RECORDS, RECORDS, st.sets(st.sampled_from([a.name for a in SPEC.aggregates]), min_size=1, max_size=2))
def test_renaming_aggregates_loses_nothing_and_marks_each_result_that_lacks_records(
    before: list[dict[str, Any]], after: list[dict[str, Any]], renamed: set[str]
) -> None:
    buckets = Buckets(SPEC)
    buckets.send([json.dumps(record).encode() for record in before])
    newest = max(record["ts"] for record in before)
    aggregates = tuple(replace(a, name=f"{a.name}2") if a.name in renamed else a for a in SPEC.aggregates)
    buckets.upgrade(replace(SPEC, aggregates=aggregates), newest)
    buckets.send([json.dumps(record).encode() for record in after])
    buckets.advance(1_000)

    whole = model(before + after)
    as_before = [replace(m, aggregate=SPEC.by_name[m.aggregate.name.rstrip("2")]) for m in buckets.results]
    assert totals(as_before) == whole
    assert totals([m for m in as_before if not m.is_incomplete]).items() <= whole.items()
    for merged in buckets.results:
        is_marked = all(value.endswith(',"partial":true}') for _, value in lines(merged))
        name = merged.aggregate.name
        assert is_marked == (name in renamed or (name.endswith("2") and merged.start <= newest))
    assert all(not store for store in buckets.stores.values())


def test_the_windows_of_an_unknown_aggregate_stay_until_a_run_knows_it() -> None:
    buckets = Buckets(SPEC)
    buckets.send([record(5, "k")])
    buckets.spec = replace(SPEC, aggregates=SPEC.aggregates[1:])
    buckets.advance(1_000)
    assert {merged.aggregate.name for merged in buckets.results} == {"by_kn", "all_n"}
    changes = AggregateChanges.between([SPEC, buckets.spec], buckets.spec)
    (merged,) = [m for store in buckets.stores.values() for m in WindowLog(buckets.spec, store, changes).close(1_000)]
    assert (merged.aggregate.name, merged.records, merged.is_incomplete) == ("by_k", 1, True)


def test_the_start_of_an_aggregate_is_known_after_a_restart_but_not_for_its_next_change() -> None:
    store, first = MemoryStore(), AggregateChanges(started=("by_k",), earlier_runs=1)
    assert not WindowLog(SPEC, store, first).has_started()
    WindowLog(SPEC, store, first).start(17)
    assert WindowLog(SPEC, store, first).has_started()
    assert not WindowLog(SPEC, store, replace(first, earlier_runs=2)).has_started()


@given(RECORDS, RECORDS)
def test_no_record_is_lost_when_windows_change(before: list[dict[str, Any]], after: list[dict[str, Any]]) -> None:
    buckets = Buckets(SPEC)
    buckets.send([json.dumps(record).encode() for record in before])
    changed = replace(SPEC.aggregates[0], window_ms=15)
    buckets.upgrade(replace(SPEC, aggregates=(changed, *SPEC.aggregates[1:])), max(r["ts"] for r in before))
    buckets.send([json.dumps(record).encode() for record in after])
    buckets.advance(1_000)

    def by_key(found: dict[tuple[Any, ...], list[Any]]) -> dict[Any, list[Any]]:
        sums: dict[Any, list[Any]] = {}
        for (aggregate, key, _), numbers in found.items():
            old = sums.get((aggregate, key), [0] * len(numbers))
            sums[aggregate, key] = [a + b for a, b in zip(old, numbers, strict=True)]
        return sums

    assert by_key(totals(buckets.results)) == by_key(model(before + after))
    assert all(m.is_incomplete for m in buckets.results if m.aggregate.name == "by_k" and m.end - m.start == 10)


def test_a_log_of_another_version_is_refused() -> None:
    store = MemoryStore()
    store.manifest = b'{"v":3}'
    with pytest.raises(UnknownVersionError):
        WindowLog(SPEC, store).close(1)
