from __future__ import annotations

from typing import Any

import pytest

from benchmarks.recovery import steps

pytestmark = pytest.mark.release

KILLED_MS = 100_000


def subtask(started_ms: int, initializing_ms: int) -> dict[str, Any]:
    return {"start-time": started_ms, "status-duration": {"DEPLOYING": 200, "INITIALIZING": initializing_ms}}


def checkpoint(trigger_ms: int, ack_ms: int, status: str = "COMPLETED") -> dict[str, Any]:
    return {"trigger_timestamp": trigger_ms, "latest_ack_timestamp": ack_ms, "status": status}


def test_each_step_is_measured_from_the_kill() -> None:
    found = steps(
        {"RESTARTING": 104_000, "RUNNING": 105_000},
        [subtask(105_000, 1_000), subtask(105_100, 2_700)],
        [
            checkpoint(113_000, 113_500),
            checkpoint(110_000, 111_000),
            checkpoint(108_500, 109_000, "FAILED"),
            checkpoint(99_000, 99_500),
        ],
        KILLED_MS,
    )
    assert found == {
        "noticed": 4.0,
        "backoff over": 5.0,
        "tasks run": 8.0,
        "checkpoint begins": 10.0,
        "checkpoint complete": 11.0,
    }


def test_a_job_that_did_not_restart_has_no_steps() -> None:
    assert steps({"RESTARTING": 0, "RUNNING": 50_000}, [], [], KILLED_MS) == {}


def test_a_checkpoint_that_is_not_complete_yet_is_left_out() -> None:
    found = steps({"RESTARTING": 101_000, "RUNNING": 102_000}, [subtask(102_000, 800)], [], KILLED_MS)
    assert found == {"noticed": 1.0, "backoff over": 2.0, "tasks run": 3.0}
