"""The page of a view shows jobs, pathways, and the checks that are not ok."""

from __future__ import annotations

from dataclasses import replace

import pytest

from surecount._util import clock
from surecount.audit.count.state import Status
from surecount.cli import page_health
from surecount.cli.page_health import summary
from surecount.fates.rejects.tally import Tally
from surecount.operate.doctor.facts import Away, Split
from tests.support import healthy_pipeline as healthy


def test_a_healthy_pipeline_has_no_checks_to_show() -> None:
    found = summary(healthy.FACTS)
    assert found["checks"] == []
    [job] = found["jobs"]
    assert (job["name"], job["state"], job["rate"], job["waiting"], job["checkpoint_age_s"]) == (
        "aggregate", "RUNNING", 20, 0, 5,
    )  # fmt: skip
    assert found["pathways"] == [{"name": "main", "state": "records arrive", "newest": "2027-01-15T07:59:54Z"}]


def test_each_pathway_has_its_own_state() -> None:
    splits = {"in partition 0": Split(healthy.NOW, idle=True), "shop.pathway.west partition 0": Split(None, idle=False)}
    job = replace(healthy.JOB, flow=replace(healthy.FLOW, splits=splits))
    facts = replace(
        healthy.FACTS,
        pipeline=healthy.RELAYED,
        jobs={"relay.west": None, "ingest": job, "aggregate": job},
        remote={"west": Away("west:9092 is down")},
    )
    found = summary(facts)
    assert [one["state"] for one in found["pathways"]] == [
        "no records at present",
        "its Kafka does not answer: west:9092 is down",
    ]
    assert found["jobs"][0] == {"name": "relay.west", "state": "not running"}
    assert "warn" in {check["state"] for check in found["checks"]}


def test_an_absent_flink_is_reported() -> None:
    assert summary(replace(healthy.FACTS, jobs=Away("no Flink answers"))) == {"error": "no Flink answers"}


def test_an_old_answer_is_not_shown_and_broken_checks_are_no_health(monkeypatch):
    answers = [healthy.FACTS]
    monkeypatch.setattr(page_health, "gather", lambda *_, **__: answers.pop())
    monkeypatch.setattr(page_health.WatchedRejects, "tally", lambda *_: Tally({"empty": 2}))
    monkeypatch.setattr(page_health.Health, "_run", lambda _: None)  # the test runs each round itself
    health = page_health.Health(healthy.FACTS.pipeline, None)
    health._check()
    assert health()["health"]["checks"] == []
    assert health()["health"]["open_rejects"]["told"] == "2 open rejects"
    with monkeypatch.context() as later:
        later.setattr(page_health, "_OUTDATED_S", 0)
        assert health() == {"health": {"error": "The checks are running."}}
    health._check()
    assert "IndexError" in health()["health"]["error"]


@pytest.mark.parametrize(
    ("changes", "state"),
    [
        ({}, "ok"),
        ({"differences": 1}, "fail"),
        ({"unjudged": 1}, "warn"),
        ({"windows": 0}, "unknown"),
        ({"verdict_ms": 1}, "unknown"),
    ],
)
def test_the_audit_is_ok_only_with_a_recent_verdict_on_some_windows(monkeypatch, tmp_path, changes, state):
    assert page_health.audit_verdict(healthy.FACTS.pipeline, tmp_path)["state"] == "unknown"
    status = replace(Status(windows=5, verdict_ms=clock.now_ms()), **changes)
    monkeypatch.setattr(page_health, "status_of", lambda *_: status)
    assert page_health.audit_verdict(healthy.FACTS.pipeline, tmp_path)["state"] == state
