"""The work of a meter does not grow with the square of its subtasks, and its totals do not depend on them."""

from __future__ import annotations

import json
from collections import Counter, defaultdict

import numpy as np
import pytest

from tests.simulation.flink.blocks import CORRECTIONS, RUNNING
from tests.support.examples import few_cases, full_suite_only
from tests.support.meter_events import START_MS, draw, pipeline
from tests.support.meter_subtasks import Subtasks

BUCKETS = 16
DAY_MS = 86_400_000
FEBRUARY_MS = START_MS + 31 * DAY_MS


def one_tick(parallelism, events=16_000):
    job, chance = Subtasks(pipeline(), parallelism), np.random.default_rng(parallelism)
    batches = [draw(chance, events // parallelism, 1_000_000, START_MS, 3_750)[1] for _ in range(parallelism)]
    job.tick(batches, START_MS)
    return job


@few_cases(1)
@pytest.mark.parametrize("parallelism", [1, 2, 4, 8, 16])
def test_a_tick_has_one_element_and_one_append_for_each_bucket_and_subtasks_share_the_bytes(parallelism):
    job = one_tick(parallelism)

    assert job.elements == {"decode": parallelism, "deduplicate": BUCKETS, "windows": BUCKETS}
    assert job.segments == BUCKETS * 3  # hourly rows, monthly rows, and their distinct values
    assert len(job.received) == parallelism
    assert max(job.received.values()) <= 1.15 * job.received.total() / parallelism


def test_without_records_no_bucket_gets_an_element():
    job = one_tick(4, events=400)
    before = job.elements.copy()
    for second in range(1, 5):
        job.tick([None] * 4, START_MS + 1_000 * second)

    assert job.elements == before


def true_totals(events):
    of_keys = defaultdict(list)
    for ms, _, kind, subject, user, amount in zip(*(column.tolist() for column in events.values()), strict=True):
        of_keys[f"a{kind}", f"customer-{subject:07}", ms >= FEBRUARY_MS].append((amount, user))
    totals = {}
    for key, found in of_keys.items():
        amounts, users = zip(*found, strict=True)
        totals[key] = Counter(count=len(found), sum=sum(amounts))
        if int(key[0][1:]) % 2 == 0:
            totals[key].update(max=max(amounts), distinct=len({*users}))
    return totals


def written_totals(records):
    totals = defaultdict(Counter)
    for _, record in records:
        value = json.loads(record.value)
        total = totals[value["aggregate"], value["key"]["subject"], value["start"] >= "2025-02"]
        total.update(count=value["count"], sum=value["sum"]["data.tokens"])
        if "max" in value:
            total["max"] = max(total["max"], value["max"]["data.tokens"])
            total["distinct"] += value["distinct"]["data.user"]
    return totals


@full_suite_only
@pytest.mark.parametrize(("placement", "before", "after"), [("even", 4, 3), ("hashed", 2, 8)])
def test_totals_are_exact_with_late_records_copies_from_other_senders_and_a_rescale(placement, before, after):
    chance, begin_ms = np.random.default_rng(2), FEBRUARY_MS - 12_000
    events, records = draw(chance, 4_000, 100, begin_ms, 24_000)
    count = len(records["ms"])
    delays = np.where(chance.random(count) < 0.03, 12_000, chance.integers(3_000, size=count))
    ticks, senders = (records["ms"] + delays - begin_ms) // 4_000, chance.integers(24, size=count)
    jobs = []
    for parallelism, numbers in ((before, range(2)), (after, range(2, 9))):
        jobs.append(job := Subtasks(pipeline(placement), parallelism, jobs[-1] if jobs else None))
        for tick in numbers:
            masks = [(ticks == tick) & (senders % parallelism == sender) for sender in range(parallelism)]
            batches = [
                {name: column[mask] for name, column in records.items()} if mask.any() else None for mask in masks
            ]
            job.tick(batches, begin_ms + 4_000 * tick - 1_000)
    job.tick([None] * after, START_MS + 62 * DAY_MS)

    written = [record for job in jobs for record in job.records]
    assert written_totals(written) == true_totals(events)
    assert sum(job.dropped for job in jobs) == count - len(events["ms"])
    assert any(output == CORRECTIONS for output, _ in written)


def test_running_totals_of_a_flush_need_no_timer_so_they_precede_its_barrier():
    job = Subtasks(pipeline(running="10 s"), 2)
    events, records = draw(np.random.default_rng(1), 200, 50, START_MS, 1_000)

    job.tick([records, None], START_MS)

    assert {output for output, _ in job.records} == {RUNNING}
    assert written_totals(job.records) == true_totals(events)
