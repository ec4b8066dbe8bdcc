"""`size` says what the continuous audit needs."""

import pytest

from surecount.audit.follow import delegation
from surecount.audit.tasks import judging
from surecount.model.config import parse
from surecount.operate.lifecycle import audit_sizes
from surecount.operate.lifecycle.audit_sizes import Open, close_s, keeps_up, of, subtasks


def meter(**source):
    aggregate = {"name": "a", "key": ["k"], "window": "1 h"}
    return parse({"name": "shop", "source": {"topics": ["raw"], **source}, "aggregate": [aggregate]}, "test")


@pytest.mark.parametrize(("rate", "expected"), [(0.001, 1), (1_000, 1), (30_000, 2), (100_000, 4)])
def test_subtasks_grow_with_the_rate_until_the_follower_is_busy(rate, expected):
    assert subtasks(meter(), rate) == expected
    assert keeps_up(rate) and not keeps_up(rate + 200_000)


def test_subtasks_grow_with_the_horizon_of_inline_ids():
    short, long = (meter(event_id="id", deduplicate="inline", horizon=horizon) for horizon in ("1 h", "1 d"))
    assert subtasks(long, 1_000) == 1
    assert subtasks(meter(), 100_000) < subtasks(short, 100_000) < subtasks(long, 100_000)


def test_subtasks_divide_the_records_and_the_ids_of_a_close_but_not_its_rows():
    inline = meter(event_id="id", deduplicate="inline")
    on_one, on_four = (close_s(inline, 1_000, 0, workers, is_followed=False) for workers in (1, 4))
    assert on_one == pytest.approx(4 * on_four)
    assert close_s(inline, 1_000, 0, 1, is_followed=True) < on_one / 100
    assert close_s(meter(), 1_000, 1e6, 1, is_followed=True) == close_s(meter(), 9_000, 1e6, 4, is_followed=True) > 0


def test_a_close_grows_like_its_events_and_the_large_meter_needs_under_an_hour():
    inline = meter(event_id="id", deduplicate="inline")
    small, large = (close_s(inline, rate, 0, 16, is_followed=True) for rate in (1_000, 100_000))
    assert large == pytest.approx(100 * small)
    assert close_s(inline, 100_000, 45e6, 16, is_followed=True) < 3_600


def test_only_large_days_store_their_ids_twice():
    inline = meter(event_id="id", deduplicate="inline")
    small, medium, large = (of(inline, rate, 86_400, 1, Open(0, 0, 0)).subtotals / rate for rate in (10, 100, 1_000))
    assert small == medium < large / 2


def test_the_model_has_the_parts_of_the_planner():
    assert audit_sizes._UNSORTED_RECORDS == judging.UNSORTED_PARTS * judging.PART_RECORDS
    assert audit_sizes._FOLLOWED_DAYS == delegation._SEARCHED_DAYS


def test_writes_follow_open_rows_and_new_values_but_not_the_size_of_sets():
    pipeline = meter()
    held = (Open(0, 0, 0), Open(1e7, 0, 0), Open(0, 1e7, 0), Open(0, 0, 100))
    nothing, rows, values, new_values = (of(pipeline, 1_000, 86_400, 1, its) for its in held)
    assert nothing.writes == values.writes < min(rows.writes, new_values.writes)
    assert nothing.state < min(rows.state, values.state)
