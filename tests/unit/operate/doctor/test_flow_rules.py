"""The doctor's checks of watermarks, and of the shares of rejects, late records and duplicates."""

from __future__ import annotations

from dataclasses import replace
from types import SimpleNamespace
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from surecount.model import config
from surecount.model.config import Pipeline
from surecount.operate.doctor import flow_rules
from surecount.operate.doctor.facts import Broken, Flow, Split
from surecount.operate.doctor.flow_rules import RunningJob, check_shares, check_watermark, has_jumped
from tests.support.healthy_pipeline import FLOW, checks_of, expect_problem, job

NOW = 1_800_000_000_000
YEAR = 31_536_000_000


def pipeline(**source: Any) -> Pipeline:
    content = {
        "name": "shop",
        "source": {"topics": ["in"], "event_time": "kafka", **source},
        "aggregate": [{"name": "a", "key": ["k"], "window": "1 min"}],
    }
    return config.parse(content, "test")


SHOP = pipeline()  # out_of_orderness 5 s, max_ahead 1 h, idle_after 30 s
EAST, WEST = ({"name": name, "topics": ["raw"], "bootstrap_servers": f"{name}:9092"} for name in ("east", "west"))
RELAYED = config.parse(
    {
        "name": "shop",
        "source": {"event_time": "kafka", "pathway": [EAST, WEST]},
        "aggregate": [{"name": "a", "key": ["k"], "window": "1 min"}],
    },
    "test",
)
LIVE = Flow(
    watermark_ms=NOW - 5_500,
    splits={"in partition 0": Split(NOW - 5_500, idle=False), "in partition 1": Split(NOW - 5_200, idle=False)},
    rate=100,
    pending=40,
    newest_ms=NOW - 50_000,
    moved_ms=NOW - 300,
)


def watermark(flow: Flow, configured: Pipeline = SHOP, *, bounded: bool = False) -> tuple[str, str]:
    (found,) = check_watermark(RunningJob("shop.aggregate", flow, configured, NOW, bounded))
    return found.state, found.seen


def flow(**changes: Any) -> Flow:
    return replace(LIVE, **changes)


STUCK = flow(watermark_ms=NOW - 300_000, since_ms=NOW - 100_000, moved_ms=NOW - 290_000, newest_ms=NOW - 20_000)


def test_a_watermark_in_the_future_is_found_before_all_partitions_have_it() -> None:
    state, seen = watermark(flow(watermark_ms=NOW + 70 * YEAR))
    assert (state, "70" in seen, "in the future" in seen) == ("fail", False, True)
    state, seen = watermark(flow(splits={"in partition 1": Split(NOW + YEAR, idle=False)}))
    assert state == "fail"
    assert "the watermark of in partition 1 is in the future, 2028-01-" in seen
    # Clocks may differ a little. No watermark follows a record into the future.
    assert watermark(flow(watermark_ms=NOW + 119_000))[0] == "ok"
    assert watermark(flow(watermark_ms=NOW + 121_000))[0] == "fail"
    assert watermark(flow(watermark_ms=NOW + YEAR), pipeline(max_ahead="365 d"))[0] == "fail"


@pytest.mark.parametrize(
    "healthy",
    [
        LIVE,
        Flow(),  # just started, nothing read
        flow(watermark_ms=None, newest_ms=None),  # restarted, nothing read since
        flow(watermark_ms=NOW - 3 * YEAR, newest_ms=NOW - 3 * YEAR + 40_000),  # old records, a quiet input
        flow(watermark_ms=NOW - 86_400_000, newest_ms=NOW - 86_400_000, moved_ms=NOW - 86_400_000, rate=0, pending=0),
        # Catching up: partitions are read at different speeds, and the watermark moves.
        flow(watermark_ms=NOW - 7_200_000, newest_ms=NOW - 60_000, since_ms=NOW - 600_000, pending=5e6),
        # Has just caught up: windows wait until a partition without records counts as idle.
        flow(watermark_ms=NOW - 7_200_000, newest_ms=NOW - 60_000, since_ms=NOW - 40_000, moved_ms=NOW - 40_000),
        # A producer's clock is 50 minutes fast: its windows wait for their time.
        flow(newest_ms=NOW + 3_000_000, since_ms=NOW - 600_000),
        # The watermark had not passed the last records yet when the worker read them. Nothing has come since.
        flow(watermark_ms=NOW - 3_600_000, newest_ms=NOW - 3_610_000, since_ms=NOW - 3_600_000, moved_ms=NOW - YEAR),
    ],
)  # fmt: skip
def test_the_watermark_of_a_healthy_job_is_ok(healthy: Flow) -> None:
    assert watermark(healthy)[0] == "ok"


def test_a_watermark_that_does_not_advance_fails() -> None:
    state, seen = watermark(STUCK)
    assert state == "fail"
    assert "have had records for 100 s" in seen
    assert watermark(replace(STUCK, pending=1e7))[0] == "fail"
    assert watermark(replace(STUCK, watermark_ms=None))[0] == "fail"
    # Windows close at the end of a bounded run.
    assert watermark(STUCK, bounded=True)[0] == "ok"


def test_a_partition_that_holds_the_watermark_back_is_named() -> None:
    old = {"in partition 0": Split(NOW - 5_000, idle=False), "in partition 1": Split(NOW - YEAR, idle=False)}
    behind = flow(watermark_ms=NOW - YEAR, since_ms=NOW - 100_000, newest_ms=NOW - 20_000, splits=old)
    state, seen = watermark(behind)
    assert (state, seen.endswith("it waits for in partition 1")) == ("fail", True)
    idle = {**old, "in partition 1": Split(NOW - YEAR, idle=True)}
    assert "it waits for" not in watermark(replace(behind, splits=idle))[1]
    # If all pathways are relayed, windows may wait for a late relay: a warning. A watermark that is stuck still fails.
    assert watermark(behind, RELAYED)[0] == "warn"
    assert watermark(STUCK, RELAYED)[0] == "fail"


def shares(recent: dict[str, int], before: dict[str, int], configured: Pipeline = SHOP) -> list[tuple[str, str]]:
    found = check_shares(RunningJob("shop.aggregate", Flow(recent=recent, before=before), configured, NOW))
    return [(finding.state, finding.seen) for finding in found]


USUAL = {"records": 400_000, "rejected_not_json": 4_000, "late_a": 2_000, "duplicates": 800}


@pytest.mark.parametrize(
    ("recent", "message"),
    [
        ({"records": 1_000, "rejected_not_json": 60}, "were rejected as not_json, that is 6.0%, up from 1.0%"),
        ({"records": 1_000, "rejected_beyond_horizon": 50}, "50 of the last 1,000 records were rejected as beyond_hor"),
        ({"records": 1_000, "late_a": 400}, "400 of the last 1,000 records came too late for their windows of a"),
        ({"records": 1_000, "duplicates": 900}, "900 of the last 1,000 records were duplicates"),
    ],
)  # fmt: skip
def test_a_sudden_rise_of_a_share_is_reported_with_its_kind(recent: dict[str, int], message: str) -> None:
    ((state, seen),) = shares(recent, USUAL)
    assert (state, message in seen) == ("fail", True), seen


@pytest.mark.parametrize(
    ("recent", "before"),
    [
        ({"records": 6_000, "rejected_not_json": 60}, USUAL),  # as always
        ({"records": 20, "rejected_not_json": 3}, USUAL),  # too few
        ({"records": 20, "rejected_not_json": 20}, USUAL),
        ({"records": 900_000, "rejected_not_json": 9_000}, USUAL),  # more of all
        ({"records": 1_000, "rejected_not_json": 300}, {"records": 900, "rejected_not_json": 0}),  # just started
        ({"records": 1_000, "rejected_not_json": 300}, {"records": 50_000, "rejected_not_json": 12_000}),  # usual
        ({"records": 0}, USUAL),
        ({}, {}),
    ],
)
def test_usual_shares_and_shares_of_few_records_are_ok(recent: dict[str, int], before: dict[str, int]) -> None:
    assert [state for state, _ in shares(recent, before)] == ["ok"]


def test_a_majority_of_rejects_always_fails() -> None:
    always = {"records": 1_000, "rejected_not_json": 300, "rejected_missing_field": 250}
    ((state, seen),) = shares(always, {kind: 10 * number for kind, number in always.items()})
    assert (state, "550 of the last 1,000 records were rejected, most of them as not_json" in seen) == ("fail", True)


def test_duplicates_from_another_pathway_are_ok() -> None:
    assert [state for state, _ in shares({"records": 9_000, "duplicates": 8_900}, USUAL, RELAYED)] == ["ok"]


def test_duplicates_with_another_value_are_a_warning_also_hours_later_and_never_a_jump() -> None:
    ((state, seen),) = shares({"records": 1_000}, {**USUAL, "differing": 1})
    assert state == "warn"
    assert ": 1 of the duplicates of the last 6 h had another value than the first record" in seen
    many = {"records": 9_000, "duplicates": 8_900, "differing": 8_900}
    assert [state for state, _ in shares(many, USUAL, RELAYED)] == ["warn"]


@given(*[st.integers(0, 10**9)] * 4)
def test_a_jump_needs_enough_records_and_a_higher_share_than_before(
    number: int, records: int, before: int, usual: int
) -> None:
    if has_jumped(number, records, before, usual):
        assert number >= 50
        assert number * 20 >= records
        assert usual >= 1_000
        assert number * usual >= 4.99 * before * records


# fmt: off
PROBLEMS: list[tuple[str, str, dict[str, Any], str]] = [
    ("watermarks", "fail", job(flow=replace(FLOW, watermark_ms=NOW + 2 * 31_536_000_000)), "730 d in the future"),
    ("shares", "fail", job(flow=replace(FLOW, recent={"records": 100, "rejected_not_json": 60})),
     "60 of the last 100 records were rejected, most of them as not_json"),
]
# fmt: on


@pytest.mark.parametrize(("check", "state", "changes", "seen"), PROBLEMS, ids=[f"{c}-{s}" for c, s, _, _ in PROBLEMS])
def test_a_problem_is_found_with_its_fix(check: str, state: str, changes: dict[str, Any], seen: str) -> None:
    expect_problem(check, state, changes, seen)


def test_each_check_is_tested_with_a_problem() -> None:
    assert {check for check, *_ in PROBLEMS} == checks_of(flow_rules)


def test_a_filter_may_suddenly_take_most_records():
    filtering = flow(recent={"records": 10_000, "filtered_a": 9_900}, before={"records": 100_000})
    (found,) = check_shares(RunningJob("shop.aggregate", filtering, SHOP, NOW))
    assert found.state == "ok"
    assert ", 0 rejected" in found.seen


def test_metrics_that_cannot_be_read_break_the_check():
    running = SimpleNamespace(name="shop.aggregate", flow=Broken("404"))
    (found,) = flow_rules.check_job(running, SHOP, SHOP.job("aggregate"), None, NOW)
    assert found.state == "broken"
