"""`close` exits with 0 only for a proven period, or for the codes that `--accept` names."""

from __future__ import annotations

import json
import re
import shlex

import pytest

from tests.simulation.histories.rules import ms_of
from tests.simulation.meter import JANUARY, PIPELINE
from tests.simulation.owner import FEBRUARY, NO_IDS, REBUILD, Owner

CLOSE = ("close", *JANUARY, "--name", "jan")
PARTS = ["input", "rules", "once", "exact", "continuous", "whole"]


def with_a_quoted_number(simulate):
    """January has 1, and a reject with 20. February has a reject, too."""
    owner = Owner(simulate, has_past=False)
    owner.send(1)
    owner.send("20")
    owner.skip_to("2025-02-03")
    owner.send("300")
    return owner


def test_a_proven_statement_has_evidence_for_six_parts(simulate):
    owner = Owner(simulate)
    head = json.loads(owner.statement().splitlines()[0])
    assert (head["version"], [*head["verdict"]]) == (4, PARTS)
    assert all(part["evidence"] and not part["doubts"] for part in head["verdict"].values())
    assert owner.ask("periods show", "jan")["verdict"] == head["verdict"]
    assert f"evidence  {', '.join(PARTS)}\n" in owner.command("periods show", "jan")


def test_a_doubt_needs_its_code_also_in_a_dry_run_and_a_repeated_close(simulate):
    owner = with_a_quoted_number(simulate)
    for options in ((), ("--dry-run",), ("--accept", "beyond_horizon")):
        assert "1 reject of the period is open: 1 mistyped_field" in owner.refusal(*CLOSE, *options)
    assert owner.ask("periods list") == []

    closed = owner.close("--accept", "open_rejects")
    assert (closed["proven"], closed["accepted"]) == (False, ["open_rejects"])
    assert [doubt["code"] for doubt in closed["verdict"]["whole"]["doubts"]] == ["open_rejects"]
    assert "continuous; missing: whole" in owner.command("periods show", "jan")
    for options in ((), ("--dry-run",)):
        assert "is closed already, but is not proven" in owner.refusal(*CLOSE, *options)
    assert owner.close("--accept", "open_rejects") == closed | {"changed": False}


def test_the_statement_says_what_was_dismissed_and_by_whom(simulate):
    owner = with_a_quoted_number(simulate)
    [cure] = re.findall(r"`surecount rejects dismiss PIPELINE (.*?)`", owner.refusal(*CLOSE))
    owner.command("rejects dismiss", *shlex.split(cure.replace("TEXT", "'a load test'")), "--yes")
    closed = owner.close()
    [entry] = [entry for entry in owner.ask("journal") if entry["kind"] == "dismiss"]
    [dismissed] = closed["audit"]["dismissed"]
    assert (closed["proven"], closed["audit"]["rejects"]) == (True, {})
    assert (dismissed["entry"], dismissed["by"], dismissed["note"]) == (entry["id"], entry["by"], "a load test")
    assert dismissed["rejects"] == {"mistyped_field": 1}
    assert "+ 1 rejected" in closed["audit"]["verdict"]
    assert "in dismiss-1: a load test" in owner.command("periods show", "jan")

    owner.skip_to("2025-03-03")
    assert "--accept open_rejects" in owner.refusal("close", *FEBRUARY, "--name", "feb")


@pytest.mark.parametrize("ids", ['event_id = "id"', NO_IDS], ids=["ids", "no ids"])
def test_a_reject_that_kafka_has_deleted_is_not_taken_for_settled(simulate, ids):
    owner = Owner(simulate, ids, has_past=False)
    owner.keep(7, "rejects")
    owner.send(1)
    owner.send("20")
    owner.skip_to("2025-02-03")
    owner.world.kafka.apply_retention()
    assert "--accept rejects_gone" in owner.refusal(*CLOSE)


def test_a_ledger_that_cannot_be_reached_freezes_nothing(simulate, tmp_path):
    owner = Owner(simulate, has_past=False)
    owner.send(1)
    owner.skip_to("2025-02-03")
    elsewhere = ("--dir", tmp_path / "no-stack")
    assert "the run ledger cannot be reached" in owner.command(*CLOSE, *elsewhere, expect=2)
    assert owner.ask("periods list") == []
    assert owner.close()["proven"]
    assert not owner.close(*elsewhere)["changed"]


class LateOwner(Owner):
    """A producer has sent 100 a day since January 2, to a topic that keeps ``days``. The job begins on the 25th."""

    def __init__(self, simulate, days, *, has_early_view=False):
        self.run = simulate(
            PIPELINE.replace('event_id = "id"\nhorizon = "3 d"', "") + '[topics]\nretention = "400 d"\n'
        )
        self.command, self.kafka = self.run.command, self.run.pipeline.kafka
        self.world, self.cluster = self.run.world, self.run.cluster
        self.command("topics", "--apply")
        self.keep(days, "in")
        for day in range(2, 26):
            self.use_on(f"2025-01-{day:02}")
        self.world.kafka.apply_retention()
        self.keep(400, "in")
        if has_early_view:
            self.command("view", "--once")
        self.command("submit")
        for date in ("2025-02-02", "2025-03-02"):
            self.use_on(date)
            assert self.cluster.settle()

    def use_on(self, date):
        self.world.advance(ms_of(f"{date}T12:00:00Z") - self.world.now_ms)
        event = {"ts": self.world.now_ms, "customer": "ada", "env": "live", "amount": 100}
        self.run.produce("shop.in", json.dumps(event))


@pytest.mark.parametrize("has_early_view", [False, True], ids=["view after the job", "view before the job"])
def test_a_month_whose_start_was_deleted_before_the_first_run_is_incomplete(simulate, has_early_view):
    owner = LateOwner(simulate, 7, has_early_view=has_early_view)
    assert [row.get("incomplete") for row in owner.rows()] == [True, None]
    assert [row.get("incomplete") for row in owner.rows("daily")[-3:]] == [None] * 3
    assert "--accept incomplete" in owner.refusal(*CLOSE)
    assert owner.close("--accept", "incomplete")["accepted"] == ["incomplete"]
    assert owner.ask("close", *FEBRUARY, "--name", "feb")["proven"]


def test_the_run_ledger_knows_a_cut_start_that_has_no_note(simulate):
    owner = LateOwner(simulate, 7)
    owner.world.kafka.delete_topic("shop.periods")
    assert "--accept incomplete" in owner.refusal(*CLOSE)


def test_a_mirror_does_not_hide_a_cut_start(simulate):
    owner = LateOwner(simulate, 7)
    owner.mirror()
    owner.set_generation(2)
    assert "before the first run, Kafka had deleted" in owner.refusal(*REBUILD)


def test_a_meter_that_begins_in_mid_month_is_whole_if_its_topic_has_lost_nothing(simulate):
    owner = LateOwner(simulate, 400)
    assert [row.get("incomplete") for row in owner.rows()] == [None, None]
    closed = owner.close()
    assert (closed["proven"], closed["totals"]["monthly"]["sum"]) == (True, {"amount": 2_400})
