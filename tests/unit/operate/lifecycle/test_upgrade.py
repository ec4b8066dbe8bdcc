"""How an upgrade reports its plans. tests/real/life/test_upgrade.py carries them out."""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from surecount.cluster.flink.rest import Flink, FlinkJob
from surecount.errors import SurecountError
from surecount.model.refusals import Refusal
from surecount.operate.lifecycle.upgrade import Upgrade, as_json, refused
from surecount.operate.lifecycle.upgrade_plan import Downtime, Plan
from tests.support.healthy_pipeline import RELAYED

RELAY, INGEST, AGGREGATE = RELAYED.jobs


def test_the_refusals_of_all_jobs_are_raised_together() -> None:
    plans = [Plan(job, None, (), (Refusal("changed", f"state of {job}", "undo it"),)) for job in (INGEST, AGGREGATE)]
    refused([Plan(RELAY, None, ("the job is new",))])
    with pytest.raises(SurecountError, match=r"(?s)shop.ingest: state of ingest.*\nshop.aggregate: state of") as caught:
        refused(plans)
    assert caught.value.exit_code == 1


def test_the_json_has_the_ids_of_the_started_jobs_only() -> None:
    found = as_json([Plan(job, None, ()) for job in (RELAY, INGEST)], {RELAY: "abc"})
    assert [(one["job"], one["started"]) for one in found] == [("relay.west", "abc"), ("ingest", None)]


@pytest.mark.parametrize(
    ("job_ms", "restarted_ms", "vertex_ms", "expected"),
    [
        (8_000, 0, 9_000, Downtime(0.5, 9)),
        (8_000, 3_600_000, 3_601_000, Downtime(0.5, 8)),
        (3_600_000, 0, 3_601_000, None),
    ],
    ids=["first start", "restart", "another JobManager"],
)
def test_the_time_that_a_job_has_run_is_no_downtime(
    job_ms: int, restarted_ms: int, vertex_ms: int, expected: Downtime | None, monkeypatch: pytest.MonkeyPatch
) -> None:
    answers = {
        "/jobs/abc": {"timestamps": {"RESTARTING": restarted_ms}, "vertices": [{"start-time": vertex_ms}]},
        "/jobs/abc/checkpoints": {"latest": {"completed": {"end_to_end_duration": 500}}},
    }
    monkeypatch.setattr(Flink, "get", lambda _, path: answers[path])
    upgrade = Upgrade(RELAYED, Path("shop.toml"), Flink("http://flink.invalid"), {})
    assert upgrade._downtime(FlinkJob("abc", AGGREGATE.name, "RUNNING", job_ms), Mock(started_ms=0)) == expected


def test_a_new_version_that_fails_is_reported_with_its_cause():
    causes = iter(["", "the state does not fit"])
    flink = SimpleNamespace(
        checkpoints=lambda _: {"counts": {"restored": 1, "completed": 0}},
        state=lambda _: "FAILED",
        cause=lambda _: next(causes),
    )
    with pytest.raises(SurecountError, match="fails: the state does not fit"):
        Upgrade(None, None, flink, {})._await_checkpoints(SimpleNamespace(name="shop.aggregate"), "a", 60)
