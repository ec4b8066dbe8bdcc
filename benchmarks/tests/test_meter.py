"""The records of the benchmark `meter`, their totals, and the check of results."""

from __future__ import annotations

import json
import tomllib
from collections import Counter
from dataclasses import replace
from datetime import UTC, datetime

import pytest

from benchmarks.meter.beside_sql import ROWS
from benchmarks.meter.records import Records, batches, draw, header_batches
from benchmarks.meter.totals import wrong
from benchmarks.meter.workload import Workload
from surecount.model import config

pytestmark = pytest.mark.release

SMALL = Records(2_000, customers=20)


def events_of(records):
    return [json.loads(value) for _, values in batches(records, 700) for value in values]


def ms_of(event):
    return round(datetime.fromisoformat(event["time"]).timestamp() * 1000)


def counted(work):
    """The results, from the text of the records."""
    events, counts, sums = events_of(work.records), Counter(), Counter()
    for event in {event["id"]: event for event in events}.values() if work.with_ids else events:
        start = datetime.fromtimestamp(ms_of(event) // (work.minutes * 60_000) * work.minutes * 60, UTC)
        for name, kind in work.aggregates.items():
            if kind in (None, event["type"]):
                cell = name, event["subject"], f"{start:%Y-%m-%dT%H:%M:%SZ}"
                counts[cell] += 1
                sums[cell] += event["data"]["tokens"]
    return [
        {"aggregate": cell[0], "key": {"subject": cell[1]}, "start": cell[2], "count": n, "sum": {"tokens": sums[cell]}}
        for cell, n in counts.items()
    ]


def lines(results):
    return "\n".join(map(json.dumps, results)).encode()


def test_records_follow_from_the_seed_and_one_event_in_twenty_comes_twice():
    events = events_of(SMALL)
    draw.cache_clear()
    assert events == events_of(SMALL) != events_of(replace(SMALL, seed=2))
    assert Counter(Counter(map(json.dumps, events)).values()) == {1: 1_900, 2: 100}
    assert len({event["id"] for event in events}) == 2_000
    assert len({event["type"] for event in events}) == 12
    (_, most), *_, (_, least) = Counter(event["subject"] for event in events).most_common()
    assert most > 10 * least


def test_binary_records_are_the_same_events():
    binary = replace(SMALL, are_binary=True)
    headers = [dict(one) for part in header_batches(binary, 700) for one in part]
    attributes = [{name[3:]: text.decode() for name, text in one.items() if name[:3] == "ce_"} for one in headers]
    assert [{**one, "data": data} for one, data in zip(attributes, events_of(binary), strict=True)] == events_of(SMALL)
    assert binary.topic != SMALL.topic


def test_no_record_is_late():
    drawn = draw(Records(200_000))
    delays = drawn.arrival_ms - drawn.ms[drawn.event]
    assert (drawn.arrival_ms[1:] >= drawn.arrival_ms[:-1]).all()
    assert delays.min() >= 0 and 4_000 < delays.max() < 5_000


@pytest.mark.parametrize("row", ROWS)
def test_the_totals_of_a_row_are_those_of_its_records(row):
    work = replace(ROWS[row], records=SMALL)
    assert wrong(work, lines(counted(work))) == ""


def test_each_kind_of_error_in_results_is_found():
    work = Workload("small", SMALL, by_type=True)
    first, *rest = right = counted(work)
    assert wrong(work, b"") == f"{len(right):,} missing"
    assert wrong(work, lines(rest)) == "1 missing"
    assert wrong(work, lines([first, *right])) == "1 wrong"
    assert wrong(work, lines([{**first, "count": first["count"] + 1}, *rest])) == "1 wrong"
    assert wrong(work, lines([{**first, "sum": {"tokens": -1}}, *rest])) == "1 wrong"
    assert wrong(work, lines([{**first, "start": "2026-01-04T23:00:00Z"}, *rest])) == "1 missing, 1 unexpected"
    assert wrong(replace(work, with_ids=True), lines(right)).endswith("wrong")


def test_the_rows_have_their_records_aggregates_and_jobs():
    pipelines = [config.parse({"name": "m", **tomllib.loads(work.toml())}, "m.toml") for work in ROWS.values()]
    assert [work.records.count for work in ROWS.values()] == [
        3_150_000,
        3_150_000,
        315_000,
        105_000,
        3_150_000,
        3_150_000,
        3_156_000,
    ]
    assert [len(pipeline.aggregate) for pipeline in pipelines] == [1, 12, 12, 1, 1, 1, 1]
    assert [len(pipeline.jobs) for pipeline in pipelines] == [1] * 7
    assert [pipeline.is_inline for pipeline in pipelines] == [False] * 4 + [True] * 3


def test_old_copies_come_long_after_their_events():
    drawn = draw(records := replace(SMALL, events=20_000, has_old_copies=True))
    is_old = drawn.arrival_ms - drawn.ms[drawn.event] > 5_000
    assert (is_old.sum(), len(drawn.event)) == (records.old_copies, records.count) == (40, 21_040)
