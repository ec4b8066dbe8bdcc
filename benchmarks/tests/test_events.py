"""The expected results of benchmark events, against a plain count, and the detection of wrong results."""

from __future__ import annotations

import json
import math
from collections import defaultdict
from dataclasses import replace
from datetime import datetime
from decimal import Decimal

import pytest
from hypothesis import given
from hypothesis import strategies as st

from benchmarks.cases import CASES
from benchmarks.events import SENTINEL, Events, values
from benchmarks.truth import Results

pytestmark = pytest.mark.release

EVENTS = st.builds(
    Events,
    count=st.integers(1, 500),
    keys=st.integers(1, 30),
    per_window=st.integers(1, 10),
    size=st.sampled_from([0, 200]),
    aggregates=st.integers(1, 3),
)
START_MS = 1_800_000_000_000 // 60_000 * 60_000


def counted(events: Events) -> dict[tuple[int, str, int], tuple[int, int]]:
    found: dict[tuple[int, str, int], tuple[int, int]] = defaultdict(lambda: (0, 0))
    for ms, value in values(events, START_MS):
        event = json.loads(value)
        assert event["ts"] == ms
        assert not events.size or abs(len(value) - events.size) <= 3
        for aggregate in range(events.aggregates):
            window = aggregate, event[f"key_{aggregate}" if aggregate else "key"], ms - ms % events.window_ms
            count, total = found[window]
            found[window] = count + 1, total + event["amount"]
    return found


def reported(events: Events, found: dict[tuple[int, str, int], tuple[int, int]]) -> Results:
    results = Results(events, START_MS)
    for (aggregate, key, start_ms), (count, total) in found.items():
        results.add(aggregate, key, start_ms, count, total)
    return results


@given(EVENTS)
def test_expected_results_match_a_plain_count(events: Events) -> None:
    results = reported(events, counted(events))
    assert results.missing == 0
    assert results.wrong() == ""


@given(EVENTS, st.data())
def test_missing_wrong_and_doubled_results_are_reported(events: Events, data: st.DataObject) -> None:
    found = counted(events)
    window = data.draw(st.sampled_from(sorted(found)))
    count, total = found.pop(window)
    without = reported(events, found)
    assert (without.missing, without.wrong()) == (1, "1 missing")
    without.add(*window, count + 1, total)
    assert (without.missing, without.wrong()) == (0, "1 wrong")
    without.add(*window, count, total)
    assert without.wrong() == "1 more than once"


@given(EVENTS)
def test_results_of_sentinel_events_are_ignored(events: Events) -> None:
    results = reported(events, counted(events))
    after = START_MS + events.windows * events.window_ms
    results.add(0, SENTINEL, after, 1, 0)
    results.add(0, "k0000000", after + events.window_ms, 1, 0)
    assert results.wrong() == ""


def cloud_events(events: Events) -> dict[tuple[str, int], list[dict]]:
    """The ``data`` of the valid values, by subject and start of the window."""
    found = defaultdict(list)
    for ms, value in values(events, START_MS):
        try:
            event = json.loads(value, parse_float=Decimal)
            assert round(datetime.fromisoformat(event["time"]).timestamp() * 1000) == ms
            if not isinstance(event["data"].get("tokens"), str):
                found[event["subject"], ms - ms % events.window_ms].append(event["data"])
        except (ValueError, KeyError, TypeError):
            continue
    return found


@pytest.mark.parametrize(("shape", "garbage"), [("usage", range(1)), ("mixed", range(70, 130))])
def test_expected_results_of_cloud_events_leave_out_the_garbage(shape, garbage) -> None:
    events = Events(20_000, keys=10, per_window=500, shape=shape)
    results, found = Results(events, START_MS), cloud_events(events)
    for (key, start_ms), data in found.items():
        results.add(0, key, start_ms, len(data), sum(one["tokens"] for one in data))
    assert results.wrong() == ""
    assert events.count - sum(map(len, found.values())) in garbage


@pytest.mark.parametrize(("factor", "rounded", "wrong"), [(1, 0, ""), (1 + 1e-15, 20, ""), (1 + 1e-6, 20, "20 wrong")])
def test_float_sums_are_compared_with_the_exact_sum(factor, rounded, wrong) -> None:
    events = Events(6_000, keys=10, per_window=300, shape="decimal")
    results = Results(events, START_MS)
    for (key, start_ms), data in cloud_events(events).items():
        cost, seconds = sum(one["cost"] for one in data), math.fsum(float(one["seconds"]) for one in data)
        results.add(0, key, start_ms, len(data), int(cost * 10_000), seconds * factor)
    assert (results.rounded, results.wrong()) == (rounded, wrong)


@pytest.mark.parametrize(
    ("off", "wrong"), [((0, 0, 0), ""), ((1, 0, 0), "20 wrong"), ((0, 1, 0), "20 wrong"), ((0, 0, 1), "20 wrong")]
)
def test_minimum_maximum_and_average_are_checked(off, wrong) -> None:
    events = Events(600, keys=10, per_window=30, shape="extremes")
    results = Results(events, START_MS)
    for (key, start_ms), data in cloud_events(events).items():
        tokens = [one["tokens"] for one in data]
        more = min(tokens) + off[0], max(tokens) + off[1]
        results.add(0, key, start_ms, len(data), sum(tokens), sum(tokens) / len(data) + off[2], more)
    assert (results.missing, results.wrong()) == (0, wrong)


@pytest.mark.parametrize(("off", "wrong"), [(0, ""), (1, "20 wrong")])
def test_distinct_counts_are_checked_and_each_key_has_its_own_users(off, wrong) -> None:
    events = Events(350, keys=10, per_window=30, shape="distinct", values=12)
    results, found = Results(events, START_MS), cloud_events(events)
    for (key, start_ms), data in found.items():
        users = len({one["user"] for one in data})
        results.add(0, key, start_ms, len(data), sum(one["tokens"] for one in data), more=(users + off,))
    assert (results.missing, results.wrong()) == (0, wrong)
    assert len({one["user"] for data in found.values() for one in data}) == 120


def record_values(case, count):
    return [value for _, value in values(replace(CASES[case].events, count=count), START_MS)]


def test_the_cases_have_the_values_that_the_docs_describe() -> None:
    assert {len(value) for value in record_values("usage", 500)} <= {177, 178, 179}
    mixed = record_values("mixed", 500)
    assert len({value[:8] for value in mixed}) > 7
    assert 0 < sum(value.endswith(b"\n") for value in mixed) < 250
    assert 0 < sum(not value.isascii() for value in mixed) < 500
