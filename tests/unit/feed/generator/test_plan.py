"""The plan of a run: its keys, windows and rate, and the options that it refuses."""

from __future__ import annotations

from typing import Any

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from surecount.errors import SurecountError
from surecount.feed.generator.answers import expected
from surecount.feed.generator.options import Options
from surecount.feed.generator.plan import plan
from surecount.model import config
from tests.support.generated import NOW
from tests.support.plans import pipeline, runs


@settings(deadline=None)
@given(runs)
def test_no_window_is_left_out_and_events_end_before_now(options: Options) -> None:
    run = plan(pipeline(), options, NOW)
    times = run.times(np.arange(run.events))
    answer = expected(run).answers[0]
    assert answer.windows == options.events // (run.keys * options.per_window)
    assert (np.diff(times) >= 0).all()
    assert times[0] == run.start_ms == answer.start_ms
    assert times[0] % run.window_ms == 0
    assert times[-1] < NOW // run.window_ms * run.window_ms


@given(
    st.sampled_from([1, 3, 10, 100, 250]),
    st.floats(0.1, 100_000, allow_nan=False),
    st.sampled_from(["1 s", "1 min", "1 h"]),
)
def test_a_rate_is_kept_as_far_as_whole_rounds_allow(keys: int, rate: float, window: str) -> None:
    in_window = rate * config.parse_duration(window) / 1_000
    options = Options(10_000, keys, rate=rate)
    if in_window < keys * (1 - 1e-9):
        with pytest.raises(SurecountError, match="fewer than --keys"):
            plan(pipeline(window), options, NOW)
        return
    run = plan(pipeline(window), options, NOW)
    assert run.per_window == pytest.approx(in_window / keys, abs=1)
    assert run.events_per_window <= in_window * (1 + 1e-9) + 1e-6
    assert run.start_ms <= NOW < run.start_ms + run.window_ms
    exact = abs(run.events_per_window - in_window) <= 1e-6 * in_window
    assert exact or "instead of" in " ".join(run.notes)


def test_the_default_number_of_keys_gives_full_windows() -> None:
    for events in (100, 1_000, 10_000, 1_000_000):
        answer = expected(plan(pipeline(), Options(events), NOW)).answers[0]
        assert answer.windows >= 1
        assert answer.keys == min(1_000, events // 100)
    assert plan(pipeline("1 s"), Options(1_000_000, rate=50), NOW).keys == 10


@pytest.mark.parametrize(
    ("source", "options", "message"),
    [
        ({"decode": "udfs.mine:decode"}, {}, "format of its records is not known"),
        ({}, {"start_ms": NOW - 1_000}, "in the future, where event times are rejected"),
        ({}, {"start_ms": NOW + 120_000, "rate": 10.0, "keys": 1}, "in the future, where event times are rejected"),
        ({}, {"events": 10**9, "keys": 1, "per_window": 1}, "before 1970"),
    ],
)
def test_runs_without_expected_results_are_refused(
    source: dict[str, Any], options: dict[str, Any], message: str
) -> None:
    with pytest.raises(SurecountError, match=message):
        plan(pipeline(**source), Options(**{"events": 1_000, **options}), NOW)


def test_a_field_in_two_roles_is_refused() -> None:
    by_amount = {"name": "by_amount", "key": [{"field": "amount", "type": "int"}], "window": "1 min"}
    with pytest.raises(SurecountError, match="'amount' has two roles"):
        plan(pipeline(further=[by_amount]), Options(10), NOW)


def test_whole_seconds_need_windows_of_whole_seconds() -> None:
    shop = pipeline("1500 ms", event_time={"field": "ts", "unit": "s"})
    with pytest.raises(SurecountError, match="whole seconds do not fit windows of 1500 ms"):
        plan(shop, Options(10), NOW)


def test_options_with_surprising_effects_are_noted() -> None:
    options = Options(1_000, disorder_ms=5_000, duplicates=0.1, start_ms=60_001)
    notes = " / ".join(plan(pipeline(), options, NOW).notes)
    assert "--disorder 5 s is not below source.out_of_orderness = 5 s" in notes
    assert "without source.event_id" in notes
    assert "starts 1 ms before --start" in notes
    assert plan(pipeline(event_id="id"), Options(1_000, duplicates=0.1, disorder_ms=4_999), NOW).notes == ()


def test_events_that_would_count_once_for_each_pathway_are_noted() -> None:
    pathways = [{"name": name, "topics": [name]} for name in ("east", "west")]

    def notes(start_ms: int | None = None, **source: Any) -> str:
        options = Options(1_000, pathway="east", start_ms=start_ms)
        return " / ".join(plan(pipeline(topics=[], pathway=pathways, **source), options, NOW).notes)

    assert "an event counts once for each pathway" in notes()
    assert notes(event_id="id") == "without --start, a run on another pathway generates different events"
    assert notes(event_id="id", start_ms=60_000) == ""


@pytest.mark.parametrize(
    ("source", "options", "message"),
    [
        (
            {"event_id": [{"field": "at.ts", "type": "int"}, "customer"]},
            {},
            r"event_id = at\.ts, customer: .* would repeat",
        ),
        ({"event_id": "id", "check": [{"field": "id", "one_of": ["a", "b"]}]}, {}, "would repeat"),
        (
            {"event_id": {"field": "id", "type": "int"}, "check": [{"field": "id", "min": 1, "max": 99}]},
            {},
            "--events 100: only 99 values of the event id 'id' pass its checks",
        ),
        ({"check": [{"field": "at.ts", "min": 61_000}]}, {"start_ms": 60_000}, "'at.ts' rejects .* from 60000 to "),
        ({"check": [{"field": "amount", "max": 9}]}, {}, "check of 'amount' rejects .* from 1 to 10"),
        ({"check": [{"field": "amount", "one_of": [*range(1, 10), 11]}]}, {}, "check of 'amount'"),
        ({"check": [{"field": "paid.tax", "max": "0.19"}]}, {}, r"check of 'paid\.tax' .* from 0\.02 to 0\.20"),
        ({"check": [{"field": "paid.tip", "min": 0.8}]}, {}, r"check of 'paid\.tip' .* from 0\.75 to 7\.5"),
        (
            {"check": [{"field": "customer", "one_of": ["ada"]}]},
            {"keys": 2},
            "--keys 2: only 1 .* 'customer'",
        ),
        (
            {"check": [{"field": "note", "one_of": ["a"]}, {"field": "note", "one_of": ["b"]}]},
            {},
            "no value of 'note' passes all of its checks",
        ),
        ({"event_id": "id", "remember": "1 min"}, {"late": 0.1}, "--late: .* older than source.remember = 1 min"),
        ({"event_id": "id", "remember": "1 s"}, {"disorder_ms": 7_000}, "--disorder: events up to 2 s behind"),
    ],
)
def test_options_that_would_make_expected_results_wrong_are_refused(
    source: dict[str, Any], options: dict[str, Any], message: str
) -> None:
    with pytest.raises(SurecountError, match=message):
        plan(pipeline(**source), Options(100, **options), NOW)


def test_checks_that_all_generated_values_pass_are_accepted() -> None:
    checks = [
        {"field": "amount", "one_of": [*range(1, 11)]},
        {"field": "paid.tax", "min": "0.02", "max": "0.20"},
        {"field": "paid.tip", "min": 0.75, "max": 7.5},
        {"field": "at.ts", "min": 60_000},
        {"field": "customer", "one_of": ["ada", "bob", "eve", "bob"]},
    ]
    run = plan(pipeline(check=checks), Options(1_000, start_ms=60_000), NOW)
    assert run.keys == 3


def test_late_events_may_be_beyond_the_horizon_if_ingest_remembers_them():
    plan(pipeline(event_id="id", horizon="1 min", remember="1 d"), Options(100, late=0.1), NOW)
    with pytest.raises(SurecountError, match=r"older than source\.remember = 1 min"):
        plan(pipeline(event_id="id", horizon="1 s", remember="1 min"), Options(100, late=0.1), NOW)
