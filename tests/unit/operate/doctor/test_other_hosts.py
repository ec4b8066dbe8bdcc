"""What `status` finds on a cluster of several hosts: one that is cut off, and clocks that differ."""

from __future__ import annotations

import json
from types import SimpleNamespace
from unittest.mock import MagicMock

import pytest
import requests

from surecount._util import clock
from surecount.cluster.flink import rest
from surecount.model.config import Kafka
from surecount.operate.doctor import health, lost_state, replicas
from surecount.operate.doctor.ask_flink import job_facts
from surecount.operate.doctor.facts import NOT_ASKED
from surecount.operate.doctor.job_rules import check_checkpoints
from tests.support.terminal import invoke

FIRST, SECOND = "http://127.0.0.1:1", "http://127.0.0.1:2"


@pytest.mark.parametrize("cut_off", [None, 1, 2, 3])
def test_a_broker_that_is_cut_off_is_named(monkeypatch, cut_off):
    """In tests/hosts/former_leader.py, that broker answers first."""

    def admin(_kafka):
        in_sync = [one for one in (1, 2, 3) if one != cut_off]
        topic = SimpleNamespace(partitions={0: SimpleNamespace(replicas=[1, 2, 3], isrs=in_sync)})
        brokers = {number: SimpleNamespace(host="127.0.0.1", port=number) for number in in_sync}
        return SimpleNamespace(metadata=lambda: SimpleNamespace(brokers=brokers, topics={"in": topic, "other": topic}))

    monkeypatch.setattr(replicas, "Admin", admin)
    findings = replicas.check_job("shop", Kafka(bootstrap_servers=f"127.0.0.1:{cut_off or 1}"), {"in"})
    expected = [("fail", f"shop: broker {cut_off} is down, cut off or behind, for in 0")] if cut_off else []
    assert [(finding.state, finding.seen) for finding in findings] == expected


@pytest.mark.parametrize("code", [200, 503])
def test_each_jobmanager_has_to_be_in_service(monkeypatch, code):
    answers = {FIRST: SimpleNamespace(status_code=200), SECOND: SimpleNamespace(status_code=code, reason="Busy")}
    monkeypatch.setattr(rest, "_request", lambda _, url, *__, **___: answers[url])
    monkeypatch.setattr(health, "of_jobs", lambda _, **__: [health.JobHealth("a", "shop.aggregate", "RUNNING", 0)])
    monkeypatch.setattr(lost_state, "of_cluster", lambda *_: [])
    monkeypatch.setattr("surecount.operate.doctor.open_rejects.of_cluster", lambda *_: {})
    problems = [f"the JobManager at {SECOND} is not in service: 503 Busy"] * (code == 503)
    arguments = ("status", "--flink", f"{FIRST},{SECOND}")
    assert json.loads(invoke(*arguments, "--json", expect=len(problems)))["problems"] == problems
    assert "shop.aggregate" in invoke(*arguments, expect=len(problems))


def test_a_cluster_that_does_not_answer_is_a_problem(monkeypatch):
    monkeypatch.setattr(rest, "_request", lambda *_, **__: requests.ConnectTimeout())
    printed = invoke("status", "--flink", "http://ada:s3cret@127.0.0.1:1", "--json", expect=1)
    assert "no Flink answers" in printed and "s3cret" not in printed


@pytest.mark.parametrize("ahead_ms", [-600_000, 0, 600_000])
@pytest.mark.parametrize(("age_ms", "state"), [(1_000, "ok"), (45_000, "warn"), (91_000, "fail")])
def test_the_age_of_a_checkpoint_does_not_depend_on_the_jobmanagers_clock(ahead_ms, age_ms, state):
    now_ms, flink = clock.now_ms() + ahead_ms, MagicMock()
    flink.get.return_value = {"now": now_ms, "state": "RUNNING", "timestamps": {"RUNNING": 0}, "vertices": []}
    flink.checkpoint_config.return_value = {"interval": 10_000, "timeout": 300_000}
    latest = {"completed": {"latest_ack_timestamp": now_ms - age_ms}, "failed": None}
    flink.checkpoints.return_value = {"latest": latest, "history": []}
    facts = job_facts(flink, rest.FlinkJob("a", "shop.aggregate", "RUNNING", now_ms - 500_000), stale=NOT_ASKED)
    assert check_checkpoints(facts, clock.now_ms()).state == state
