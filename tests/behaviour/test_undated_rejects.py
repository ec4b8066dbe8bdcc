"""A reject without a believable time may be usage of any unbilled period. Settled junk stays settled."""

import pytest

from tests.behaviour.test_moves import LENIENT, deploy, team
from tests.simulation.meter import JANUARY
from tests.simulation.owner import FEBRUARY, INGEST

CLOSE = ("close", *JANUARY, "--name", "jan")


@pytest.mark.parametrize("time", [{"ts": "10 January"}, {"at": "2000-01-01"}, {"at": "2026-01-10"}], ids=str)
def test_it_holds_up_a_period_that_began_before_it_came(simulate, time):
    owner = team(simulate)
    owner.skip_to("2025-02-02")
    owner.send(20, id="late", **time)
    assert "1 open reject may be usage of the period" in owner.refusal(*CLOSE)
    assert owner.ask("rejects count", *JANUARY)["open"] == 1
    owner.send(20, at="2025-01-31", id="late")
    owner.command("rejects dismiss", *JANUARY, "--note", "sent again", "--yes")
    assert owner.close()["totals"]["monthly"]["sum"] == {"amount": 20}


def test_behind_an_ingest_job_an_event_of_a_wrong_clock_can_be_sent_again(simulate):
    owner = team(simulate, INGEST)
    owner.send(20, id="late", at="2000-01-01")
    owner.send(20, id="late")
    owner.skip_to("2025-02-02")
    assert owner.close()["totals"]["monthly"]["sum"] == {"amount": 20}


def test_it_holds_up_neither_a_closed_period_nor_one_that_began_later(simulate):
    owner = team(simulate)
    owner.skip_to("2025-02-02")
    owner.close()
    owner.send(20, ts="yesterday")
    owner.command("view", "--once")
    owner.command("query", "--period", "jan", "--adjustments", "monthly")
    assert owner.ask("rejects count", *JANUARY)["open"] == 0
    assert owner.ask("rejects count", "--from", "2025-03-01", "--to", "2025-04-01")["open"] == 0


def test_a_replay_does_not_settle_it_by_counting_it_in_the_year_2000(simulate):
    owner = team(simulate)
    owner.send("20", at="2000-01-01")
    owner.edit(*LENIENT)
    deploy(owner)
    owner.skip_to("2025-02-02")
    assert "may be usage of the period" in owner.refusal(*CLOSE)


@pytest.mark.parametrize("is_dismissed", [True, False], ids=["dismissed", "replayed"])
def test_a_settled_reject_is_no_doubt_when_kafka_has_deleted_it(simulate, is_dismissed):
    owner = team(simulate)
    owner.keep(40, "rejects")
    owner.skip_to("2025-02-02")
    owner.close()
    owner.send("20")
    if is_dismissed:
        owner.command("rejects dismiss", *FEBRUARY, "--reason", "mistyped_field", "--note", "a probe", "--yes")
    else:
        owner.edit(*LENIENT)
        deploy(owner)
        owner.skip_to("2025-03-02")
        owner.ask("close", *FEBRUARY, "--name", "feb")
    owner.skip_to("2025-04-02")
    owner.world.kafka.apply_retention()
    assert not owner.world.kafka.records("shop.rejects")
    owner.command("view", "--once")
    owner.command("query", "--period", "jan", "--adjustments", "monthly")
    assert owner.ask("close", *FEBRUARY, "--name", "feb")["accepted"] == []


def test_an_open_reject_that_kafka_has_deleted_stays_a_doubt(simulate):
    owner = team(simulate)
    owner.keep(40, "rejects")
    owner.skip_to("2025-02-02")
    owner.close()
    owner.send("20", at="2025-01-31")
    owner.send(None)
    owner.command("rejects dismiss", *FEBRUARY, "--note", "a probe", "--yes")
    owner.skip_to("2025-04-02")
    owner.world.kafka.apply_retention()
    owner.command("view", "--once")
    assert "has deleted rejects" in owner.refusal("query", "--period", "jan", "--adjustments", "monthly")
