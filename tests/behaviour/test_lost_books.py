"""Outputs whose ledger or journal is lost are an alarm, and nothing is added to them."""

import pytest

from surecount import Client
from tests.simulation.meter import JANUARY
from tests.simulation.owner import FEBRUARY, INLINE, NO_IDS, REBUILD, Owner
from tests.support.examples import cases_in_ci


def test_outputs_without_a_ledger_are_an_alarm(simulate):
    owner = Owner(simulate)
    assert (owner.failed_checks(), owner.status().code) == (set(), 0)
    owner.lose_state()
    assert "run_ledger" in owner.failed_checks()
    assert (status := owner.status()).code == 1 and "surecount rebuild" in " ".join(status.err.split())
    amendments = [("void", "--id", "e0", "--reason", "x", "--yes"), ("recount", *JANUARY, "--reason", "x", "--yes")]
    for command in (*amendments, ("close", *JANUARY, "--name", "again"), ("submit",), ("start",)):
        assert "surecount rebuild" in owner.refusal(*command), command
    assert "`generation = 2`" in owner.refusal(*REBUILD)
    owner.set_generation(2)
    assert "surecount rebuild" in owner.refusal("submit")
    assert Client(owner.run.file).rebuild(reason="lost").id == "rebuild-5"
    assert (owner.failed_checks(), owner.status().code) == (set(), 0)


@cases_in_ci(1)
@pytest.mark.parametrize("ids", [INLINE, NO_IDS], ids=["inline", "no ids"])
def test_markers_and_adjustments_without_a_journal_are_an_alarm(simulate, ids):
    owner = Owner(simulate, ids)
    owner.world.kafka.delete_topic("shop.journal")
    assert "journal" in owner.failed_checks() and owner.status().code == 1
    for command in (
        ("void", "--settle"),
        ("recount", *JANUARY, "--reason", "x", "--yes"),
        ("close", *JANUARY, "--name", "jan"),
    ):
        assert "shop.journal has no entries" in owner.refusal(*command), command
    owner.set_generation(2)
    assert "--accept records_gone" in owner.refusal(*REBUILD)
    owner.rebuild(2, "--accept", "records_gone")
    owner.skip_to("2025-03-03")
    assert "--accept partial" in owner.refusal("close", *FEBRUARY, "--name", "feb")
    totals = owner.ask("close", *FEBRUARY, "--name", "feb", "--accept", "partial")["totals"]
    assert totals["monthly"]["sum"]["amount"] == (30 if ids else 9_030)  # only markers tell what was void


def test_a_view_does_not_add_other_topics(simulate, monkeypatch):
    owner = Owner(simulate)
    owner.command("view", "--once")
    owner.edit("[topics]\n", '[topics]\nresults = "shop.results2"\n')
    owner.command("topics", "--apply")
    owner.command("view", "--once")  # the run ledger has the job's topics
    monkeypatch.setattr("surecount.cli.view.cluster_if_any", lambda *_: None)
    assert "other topics would be added" in owner.refusal("view", "--once")


@pytest.mark.parametrize("run", ["000001", "000002"], ids=["first run", "present run"])
def test_a_ledger_that_has_lost_a_run_is_an_alarm(simulate, run):
    owner = Owner(simulate, has_past=False)
    owner.send(1)
    owner.command("stop")
    owner.command("start")
    owner.skip_to("2025-02-03")
    for file in owner.cluster.installation.stack.savepoints_dir.glob(f"surecount-ledger/*/{run}-*"):
        file.unlink()
    assert "run_ledger" in owner.failed_checks()
    assert "surecount rebuild" in owner.refusal("close", *JANUARY, "--name", "jan")
    owner.rebuild()
    closed = owner.close()
    assert (closed["accepted"], closed["audit"]["unproven"]) == ([], [])


def test_a_job_without_a_ledger_can_have_an_unproven_close(simulate):
    owner = Owner(simulate, NO_IDS, has_past=False)
    owner.send(1)
    owner.skip_to("2025-02-03")
    owner.lose_state()
    refusal = owner.refusal("close", *JANUARY, "--name", "jan")
    assert "--flink" in refusal and "surecount rebuild" in refusal
    closed = owner.close("--accept", "no_ledger")
    assert (closed["accepted"], closed["proven"]) == (["no_ledger"], False)
    assert closed["totals"]["monthly"]["sum"] == {"amount": 1}
    assert "no run ledger" in closed["audit"]["unproven"][0]
