"""The doctor's checks of what jobs and other readers can read: deleted records and open transactions."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from surecount.operate.doctor import reading_rules
from surecount.operate.doctor.checks import CHECKS
from surecount.operate.doctor.facts import (
    Offsets,
    Unknown,
)
from surecount.operate.doctor.findings import examine
from surecount.operate.doctor.reading_rules import prefix_of, prefixes_apart
from tests.support.healthy_pipeline import (
    FACTS,
    KAFKA,
    NOT_RUNNING,
    RELAYED,
    SINK_ID,
    blocked_by,
    checks_of,
    examined,
    expect_problem,
    kafka,
    transaction,
)

# fmt: off
PROBLEMS: list[tuple[str, str, dict[str, Any], str]] = [
    ("unread_records", "fail", kafka(offsets={("in", 0): Offsets(80, 100, 100)}), "offsets 60 to 79 were deleted"),
    ("unread_records", "warn", {"committed": {"aggregate": {("in", 0): 30}}}, "20 unread records"),
    ("last_stable_offset", "warn", blocked_by(transaction("till-4", 40_000)),
     "in: 12 records in 1 partition wait for till-4 (open for 40 s of 15 min, producer 7, epoch 3)"),
    ("last_stable_offset", "warn", kafka(offsets={("in", 0): Offsets(0, 100, 88)}, transactions=Unknown("no right")),
     "could not be listed: no right"),
    ("open_transactions", "warn", blocked_by(transaction("till-4", 40_000)),
     "till: 1 open on in, the oldest is till-4"),
    ("open_transactions", "warn", {**blocked_by(transaction(SINK_ID, 5_000)), **NOT_RUNNING},
     "job aggregate does not run"),
    ("open_transactions", "warn", blocked_by(transaction(SINK_ID, 500_000)), "open for 8 min of 15 min"),
    ("open_transactions", "warn", blocked_by(transaction(SINK_ID, 40_000)), "surecount.shop.aggregate.results: 1 open"),
]
# fmt: on


@pytest.mark.parametrize(("check", "state", "changes", "seen"), PROBLEMS, ids=[f"{c}-{s}" for c, s, _, _ in PROBLEMS])
def test_a_problem_is_found_with_its_fix(check: str, state: str, changes: dict[str, Any], seen: str) -> None:
    expect_problem(check, state, changes, seen)


def test_each_check_is_tested_with_a_problem() -> None:
    """No valid pipeline has transactional ids that collide, so that check never finds a problem."""
    assert {check for check, *_ in PROBLEMS} | {"transactional_ids"} == checks_of(reading_rules)


def test_prefixes_that_begin_with_one_another_are_found() -> None:
    (found,) = prefixes_apart(["a.b", "a.c", "a.b.c"])
    assert (found.state, found.seen.partition(",")[0]) == ("fail", "a.b.c begins with a.b")
    assert [found.state for found in prefixes_apart(["a.b", "a.c"])] == ["ok"]


@pytest.mark.parametrize(
    "changes", [blocked_by(transaction("till-4", 5_000)), blocked_by(transaction(SINK_ID, 5_000)), blocked_by()]
)
def test_records_held_back_for_a_moment_are_mentioned_but_ok(changes: dict[str, Any]) -> None:
    found = examined("last_stable_offset", changes)
    assert found.state == "ok"
    assert "12 records" in found.notable[0].seen


@pytest.mark.parametrize("topic", ["elsewhere", "__consumer_offsets"])
def test_open_transactions_on_other_topics_are_not_reported(topic: str) -> None:
    assert examined("open_transactions", blocked_by(transaction("till-4", 40_000, on=topic))).state == "ok"


def test_the_prefix_of_a_transactional_id_has_no_subtask_and_checkpoint() -> None:
    assert prefix_of("surecount.shop.aggregate.results-0-12") == "surecount.shop.aggregate.results"
    assert prefix_of("till") == "till"


@pytest.mark.parametrize(("low", "high", "state"), [(102, 102, "ok"), (102, 103, "fail"), (200, 200, "fail")])
def test_markers_of_our_own_transactions_are_not_unread_records(low: int, high: int, state: str) -> None:
    """The clean topic was read to offset 100, and then all of it was deleted."""
    facts = replace(
        FACTS,
        pipeline=RELAYED,
        kafka=replace(KAFKA, offsets={("shop.clean", 0): Offsets(low, high, high)}),
        remote={"west": replace(KAFKA, offsets={})},
        committed={"relay.west": {}, "ingest": {}, "aggregate": {("shop.clean", 0): 100}},
    )
    (found,) = examine([check for check in CHECKS if check.id == "unread_records"], facts)
    assert found.state == state
