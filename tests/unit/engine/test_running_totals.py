"""Running totals in a compacted topic against a plain model, and the work that they take."""

import json
import random
from dataclasses import replace

import numpy as np
import pytest

from surecount.engine.windowing import result_blocks, running_totals
from surecount.engine.windowing.running_totals import Pace, RunningTotals
from surecount.model.spec import MEASURE_KINDS, Aggregate, Field, Measure
from tests.support.examples import examples, full_suite_only
from tests.support.measures_model import expected, merged
from tests.support.window_logs import WindowsOperator, shrink_pages
from tests.unit.engine.test_page_tree import MeteredStore
from tests.unit.engine.test_window_work import HOUR_MS, HOURLY, batch, spec

VALUE = Field("v", "int", optional=True)
EVERY = Aggregate(
    "a",
    (Field("k", "string", optional=True),),
    (VALUE,),
    100,
    others=tuple(Measure(k, VALUE) for k in MEASURE_KINDS[1:]),
)


class RunningOperator(WindowsOperator):
    """``topic`` has the running totals that compaction leaves. ``written`` counts its records."""

    def __init__(self, of, intervals, stores=()):
        self._intervals, self.topic, self.written, self.now_ms = intervals, {}, 0, 0
        super().__init__(of, stores)

    def tick(self, ms, steps=1_000):
        self.now_ms += ms
        for running in self._running:
            for _ in range(steps):
                if (due_ms := running.due_ms(0)) is None or due_ms > self.now_ms:
                    break
                self._compact(running.step(0, self.now_ms))

    def _open(self, changes):
        super()._open(changes)
        self._running = [RunningTotals(self._runs[-1], self._intervals, windows) for windows in self._buckets]
        for running in self._running:
            running.start(0)

    def _append(self, columns):
        super()._append(columns)
        for bucket, data in self._combine(columns).items():
            self._running[bucket].note(0, data)

    def _take(self, bucket, step):
        super()._take(bucket, step)
        for emitted in step.emitted:
            if emitted.late_by_ms is None:
                self._compact(self._running[bucket].tombstones(0, emitted.rows))

    def _compact(self, blocks):
        for block in blocks:
            for key, value in result_blocks.records(block):
                self.written += 1
                self.topic.pop(key, None)
                self.topic |= {key: json.loads(value)} if value else {}


@full_suite_only
@pytest.mark.parametrize("seed", range(examples(4)))
def test_the_topic_has_the_open_windows_of_the_model_and_nothing_in_the_end(seed, monkeypatch):
    shrink_pages(monkeypatch, 3_000)
    monkeypatch.setattr(running_totals, "_MOST_CHANGED", [8, 1_000][seed % 2])
    shown = [EVERY, replace(EVERY, name="slower"), Aggregate("whole", (), (VALUE,), 50)]
    both = replace(spec(*shown, replace(EVERY, name="without")), buckets=2)
    operator, draw, records = RunningOperator(both, {"a": 1, "slower": 5, "whole": 2}), random.Random(seed), []
    for step in range(24):
        new = [
            {"ts": 6 * step + draw.randrange(120), "k": draw.choice([None, *map(str, range(30))]), "v": value or None}
            for value in draw.choices(range(40), k=draw.choice([1, 2, 40]))
        ]
        records += new
        operator.send(new)
        operator.tick(1, steps=draw.randrange(3))  # rounds continue while their trees change
        if draw.random() < 0.15:
            operator.restart()
        operator.advance(6 * step + 20)
        if step % 4 == 3:
            operator.tick(5)
            operator.tick(5)
            model = expected(records, shown)
            last_ms = {at: at[2] + both.by_name[at[0]].window_ms - 1 for at in model}
            assert merged(operator.topic.values(), shown) == {
                at: row for at, row in model.items() if last_ms[at] > operator.watermark
            }
    operator.advance(1_000)
    operator.tick(5)
    assert operator.topic == {}
    assert merged(operator.outputs, both.aggregates) == expected(records, both.aggregates)


@full_suite_only
def test_a_round_writes_the_changed_keys_once_in_an_interval_and_reads_only_their_leaves(monkeypatch):
    shrink_pages(monkeypatch, 8_000)
    store, distinct = MeteredStore(), replace(HOURLY, others=(Measure("distinct", Field("v", "int")),))
    operator = RunningOperator(spec(distinct), {"a": 1_000}, [store])
    operator.send_columns(batch(np.arange(5_000), 0))
    operator.tick(0)
    operator.send_columns(batch(np.array([7, 8]), 0))
    state, store.read = (store.manifest, dict(store)), 0
    operator.tick(999)
    assert (operator.written, store.read) == (5_000, 0)
    operator.tick(1)
    operator.tick(1_000)
    assert operator.written == 5_002
    assert store.read < sum(map(len, store.values())) / 10
    assert (store.manifest, store) == state
    key = '{"aggregate":"a","key":{"k":7},"start":"1970-01-01T00:00:00Z","end":"1970-01-01T01:00:00Z"}'
    numbers = {"count": 2, "sum": {"v": 14}, "distinct": {"v": 1}}
    assert operator.topic[key] == json.loads(key) | numbers | {"open": True, "as_of": "1970-01-01T00:00:01Z"}


def test_windows_of_history_that_close_between_two_rounds_write_nothing():
    operator = RunningOperator(spec(HOURLY), {"a": 1_000})
    operator.send_columns(batch(1, np.arange(100)))
    operator.advance(100 * HOUR_MS)
    operator.tick(1_000)
    assert (len(operator.texts), operator.written) == (100, 0)


def test_slow_steps_get_half_of_the_time_and_no_bucket_starves():
    pace, now_ms, timers, steps = Pace(), 0, dict.fromkeys(range(16), 0), [0] * 16
    while now_ms < 100_000:
        bucket = min(timers, key=timers.get)
        now_ms = max(now_ms, timers[bucket])
        if pace.allows(now_ms):
            pace.spent(bucket, now_ms, now_ms := now_ms + 100)
            steps[bucket] += 1
        timers[bucket] = pace.turn(bucket, now_ms)
    assert 490 <= sum(steps) <= 520
    assert max(steps) - min(steps) <= 1


class SharedOperator(RunningOperator):
    """All buckets have one ``RunningTotals``, as in a subtask. ``blocks`` counts what it has encoded."""

    blocks = 0

    def _open(self, changes):
        WindowsOperator._open(self, changes)
        self._shared = RunningTotals(self._runs[-1], self._intervals, None)
        for bucket in range(len(self._buckets)):
            self.at(bucket).start(bucket)

    def at(self, bucket):
        self._shared._windows = self._buckets[bucket]
        return self._shared

    def step(self, *buckets):
        self.now_ms += 1_000
        for bucket in buckets:
            self._compact(self.at(bucket).step(bucket, self.now_ms))

    def _append(self, columns):
        WindowsOperator._append(self, columns)
        for bucket, data in self._combine(columns).items():
            self.at(bucket).note(bucket, data)

    def _take(self, bucket, step):
        WindowsOperator._take(self, bucket, step)
        for emitted in step.emitted:
            self._compact(self.at(bucket).tombstones(bucket, emitted.rows))

    def _compact(self, blocks):
        self.blocks += len(blocks := [*blocks])
        super()._compact(blocks)


def test_buckets_that_are_due_together_share_a_block_and_no_waiting_row_counts_twice_or_outlives_its_window():
    operator = SharedOperator(replace(spec(HOURLY), buckets=4), {"a": 1_000})
    hundred_keys = batch(np.arange(100), 0)
    operator.send_columns(hundred_keys)
    operator.step(0, 1, 2, 3)
    assert (operator.blocks, operator.written) == (1, 100)

    for _ in range(2):  # the other buckets are late
        operator.send_columns(hundred_keys)
        operator.step(0)
    operator.step(1, 2, 3)
    assert {total["count"] for total in operator.topic.values()} == {3}

    operator.send_columns(hundred_keys)
    operator.step(0)
    operator.advance(2 * HOUR_MS)
    operator.step(0, 1, 2, 3)
    assert operator.topic == {}
