"""The doctor's checks of running jobs."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from surecount.operate.doctor import job_rules
from surecount.operate.doctor.facts import (
    FileFacts,
    Offsets,
    PartitionState,
    Slots,
)
from surecount.operate.doctor.job_rules import check_job
from tests.support.healthy_pipeline import (
    JOB,
    LOST,
    NOT_RUNNING,
    NOW,
    RUN,
    checks_of,
    examined,
    expect_problem,
    job,
    kafka,
    with_pipeline,
)

# fmt: off
PROBLEMS: list[tuple[str, str, dict[str, Any], str]] = [
    ("slots", "warn", {"slots": Slots(1, {"ingest": 1, "aggregate": 1})}, "1 slot is free, 2 needed by ingest"),
    ("parallelism", "warn", {"runs": {"aggregate": (replace(RUN, parallelism=3),)}}, "can use 2 subtasks"),
    ("idle_partitions", "warn", {
        **with_pipeline(source={"topics": ["in"], "idle_after": "10 min"}),
        **kafka(offsets={("in", 0): Offsets(5, 5, 5), ("in", 1): Offsets(0, 9, 9)})}, "1 of 2 partitions is empty"),
    ("running", "fail", NOT_RUNNING, f"run 1 ({RUN.job_id}) was not stopped"),
    ("running", "fail", job(other_ids=("b" * 32,)), "aggregate runs 2 times, as jobs "),
    ("running", "warn", job(state="RESTARTING", cause="it broke"), "aggregate is RESTARTING: it broke"),
    ("deployed", "fail", {"file": FileFacts("shop.toml", RUN, ("a new key",))}, "the version of run 1, from "),
    ("restarts", "fail", job(restarts=2, restarted_ms=NOW - 90_000, cause="it broke"), "2 times, the last 90 s ago"),
    ("checkpoints", "fail", job(failed_in_a_row=2, failed_why="slow"), "the last 2 checkpoints failed: slow"),
    ("checkpoints", "fail", job(interval_ms=None, timeout_ms=None), "takes no checkpoints"),
    ("failed_commits", "fail", {"lost": {"aggregate": (LOST,)}}, "shop.aggregate: commits failed: 1 of results in run"),
    ("failed_commits", "fail", {**NOT_RUNNING, "lost": {"aggregate": (LOST,)}}, "1 of results in run 1"),
]
# fmt: on


@pytest.mark.parametrize(("check", "state", "changes", "seen"), PROBLEMS, ids=[f"{c}-{s}" for c, s, _, _ in PROBLEMS])
def test_a_problem_is_found_with_its_fix(check: str, state: str, changes: dict[str, Any], seen: str) -> None:
    expect_problem(check, state, changes, seen)


def test_each_check_is_tested_with_a_problem() -> None:
    assert {check for check, *_ in PROBLEMS} == checks_of(job_rules)


def test_an_empty_replay_topic_is_not_an_idle_partition() -> None:
    source = {"pathway": [{"name": "east", "topics": ["in"]}], "idle_after": "10 min"}
    there = {(name, 0): PartitionState(True, 1, 1) for name in ("in", "shop.clean", "shop.replay")}
    read = {("in", 0): Offsets(0, 9, 9), ("shop.clean", 0): Offsets(0, 9, 9), ("shop.replay", 0): Offsets(0, 0, 0)}
    found = examined("idle_partitions", {**with_pipeline(source=source), **kafka(partitions=there, offsets=read)})
    assert [finding.seen for finding in found.findings] == [
        "ingest: 0 of 1 partition are empty",
        "aggregate: 0 of 1 partition are empty",
    ]
    assert found.state == "ok"


@pytest.mark.parametrize(
    ("changes", "states"),
    [
        ({}, ["ok", "ok"]),
        # A restart long ago, with checkpoints since: shown, no alarm.
        ({"restarts": 1, "restarted_ms": NOW - 700_000}, ["warn", "ok"]),
        ({"restarts": 1, "restarted_ms": NOW - 500_000}, ["fail", "ok"]),
        ({"restarts": 0, "restarted_ms": NOW - 500_000}, ["fail", "ok"]),  # the metric is outdated
        ({"restarts": 1, "restarted_ms": NOW - 700_000, "completed_ms": NOW - 800_000}, ["fail", "fail"]),
        ({"failed_lately": 3}, ["ok", "ok"]),
        ({"failed_in_a_row": 1, "failed_lately": 3}, ["ok", "fail"]),
        ({"completed_ms": NOW - 41_000}, ["ok", "warn"]),
        ({"completed_ms": NOW - 311_000, "started_ms": 0}, ["ok", "fail"]),
        ({"completed_ms": None}, ["ok", "warn"]),
        ({"completed_ms": None, "started_ms": NOW - 1_000}, ["ok", "ok"]),
        ({"interval_ms": None}, ["ok"]),  # not a job of surecount
    ],
)
def test_status_judges_restarts_and_checkpoints(changes: dict[str, Any], states: list[str]) -> None:
    found = replace(JOB, **{"started_ms": NOW - 900_000, **changes})
    if changes.get("completed_ms", 0) is None:
        found = replace(found, started_ms=changes.get("started_ms", NOW - 60_000))
    assert [finding.state for finding in check_job(found, NOW)] == states
