"""The work and the state of windows follow records and results. These tests count it, and measure no time."""

from dataclasses import replace

import numpy as np
import pyarrow as pa

from surecount.engine.decoding.columns import Columns
from surecount.engine.windowing import partials, result_blocks
from surecount.engine.windowing.bucket_windows import BucketWindows
from surecount.engine.windowing.combine import Combiner
from surecount.engine.windowing.window_state import NO_WATERMARK
from surecount.model.spec import Aggregate, EventTime, Field, Measure, Spec
from tests.support.examples import full_suite_only
from tests.support.window_logs import WindowsOperator
from tests.unit.engine.test_page_tree import MeteredStore

HOUR_MS, MIB = 3_600_000, 1 << 20
HOURLY = Aggregate("a", (Field("k", "int"),), (Field("v", "int"),), HOUR_MS)


def spec(*aggregates):
    return Spec(aggregates, EventTime("ts", "ms"), 1 << 40, MIB, buckets=1)


def batch(keys, hours):
    keys, hours = np.broadcast_arrays(keys, hours)
    return Columns(np.arange(len(keys)), hours * HOUR_MS, {"k": pa.array(keys), "v": pa.array(keys)})


def test_a_dozen_aggregates_and_many_windows_take_one_segment_and_one_merge(monkeypatch):
    distinct = replace(HOURLY, others=(Measure("distinct", Field("v", "int")),))
    operator = WindowsOperator(spec(*(replace(distinct, name=f"a{number}") for number in range(12))))
    operator.send_columns(batch(1, np.arange(500)))
    assert len(operator.segments()) == 2  # rows, and values
    merges, merge = [], partials.merged_by
    monkeypatch.setattr(partials, "merged_by", lambda *arguments: merges.append(1) or merge(*arguments))
    operator.advance(500 * HOUR_MS)
    assert (len(operator.texts), len(merges)) == (12 * 500, 1)


@full_suite_only
def test_a_million_keys_of_one_window_are_in_small_values_and_close_in_steps():
    store, combine = MeteredStore(), Combiner(spec(HOURLY))
    windows = BucketWindows(spec(HOURLY), store)
    for first in range(0, 1_000_000, 100_000):
        windows.append(combine(batch(np.arange(max(0, first - 1_000), first + 100_000), 0))[0], NO_WATERMARK)
    assert store.largest <= 4 * MIB
    assert len(store.manifest) < 1_000
    assert windows.limit(MIB) is None  # a window is not divided
    steps = []
    while store:
        steps.append(sum(len(emitted.rows) for emitted in windows.close(HOUR_MS - 1).emitted))
    assert (sum(steps), max(steps) < 200_000) == (1_000_000, True)


@full_suite_only
def test_a_year_of_windows_closes_up_to_limits_of_similar_work():
    store, combine = MeteredStore(), Combiner(spec(HOURLY))
    windows, hours = BucketWindows(spec(HOURLY), store), np.random.default_rng(1).permutation(365 * 24)
    for part in np.array_split(hours, 20):  # each batch has the whole year
        windows.append(combine(batch(np.tile(np.arange(60), len(part)), np.repeat(part, 60)))[0], NO_WATERMARK)
    assert store.largest <= 4 * MIB
    assert len(store.manifest) < 1_000
    written, steps = store.written, []
    while store:
        watermark = windows.limit(2 * MIB) or 366 * 24 * HOUR_MS
        steps.append(sum(len(emitted.rows) for emitted in windows.close_all(watermark)))
    assert sum(steps) == 60 * len(hours)
    assert all(40_000 < rows < 90_000 for rows in steps[:-1]), steps  # a row has 36 B
    assert store.written < 2 * written


@full_suite_only
def test_a_batch_that_is_larger_than_a_node_is_not_one_value():
    store = MeteredStore()
    texts = replace(HOURLY, key=(Field("k", "string"),))
    columns = replace(batch(np.arange(300), 0), fields={"k": pa.array([f"{n:x>50000}" for n in range(300)])})
    columns.fields["v"] = pa.array(np.arange(300))
    windows = BucketWindows(spec(texts), store)
    windows.append(Combiner(spec(texts))(columns)[0], NO_WATERMARK)
    assert store.largest <= 4 * MIB
    blocks = [block for emitted in windows.close_all(HOUR_MS) for block in result_blocks.blocks(emitted)]
    assert len([record for block in blocks for record in result_blocks.records(block)]) == 300
