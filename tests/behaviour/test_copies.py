"""Records that share an id, in both modes: what counts, what the tools say, and when `close` refuses."""

import json
from contextlib import contextmanager

import pytest

from surecount.engine.dedup import id_log
from surecount.model.spec import Spec
from tests.simulation.histories.rules import DAY, HOUR, ms_of
from tests.simulation.meter import FORGETS, JANUARY, Meter
from tests.support.examples import cases_in_ci

KEPT = '[topics]\nretention = "400 d"\n'
CLOSE = ("close", *JANUARY, "--name", "jan")
REASON = ("--reason", "a test", "--yes")
NOON = ms_of("2025-01-02T12:00:00Z")
NO_COPIES = {"dropped": 0, "counted_twice": 0, "other_values": 0, "other_window": 0, "complete": True}


@pytest.fixture(params=["inline", "ingest"])
def make(simulate, request):
    """Make a meter with a horizon of 3 days that remembers its ids. It is January 3."""

    def made():
        source = f'[source]\ndeduplicate = "{request.param}"\nremember = "400 d"'
        meter = Meter(lambda text: simulate(text.replace("[source]", source)), KEPT)
        leap(meter, "2025-01-03")
        return meter

    return made


def leap(meter, date):
    meter.run.world.advance(ms_of(f"{date}T12:00:00Z") - meter.run.world.now_ms)
    meter.send(0, customer="clock")
    meter.send(0, customer="clock")


def amount(summary):
    return summary["totals"]["monthly"]["sum"]["amount"]


@contextmanager
def needing_equal_times(monkeypatch):
    """Let the job find an old copy only by its exact time."""
    match = id_log.match
    with monkeypatch.context() as patch:
        patch.setattr(id_log, "match", lambda *arguments: match(*arguments[:-1], 0))
        yield


@cases_in_ci(1)
def test_a_day_that_is_sent_again_in_whole_seconds_counts_once_for_every_tool(make):
    meter = make()
    meter.send(100, id="a", ts=NOON + 250)
    meter.send(200, id="b", ts=NOON + 731)
    leap(meter, "2025-01-20")
    assert meter.follow() == []
    meter.command("void", "--id", "b", *REASON)
    meter.send(100, id="a", ts=NOON, attempt=2)
    meter.send(201, id="b", ts=NOON)
    leap(meter, "2025-02-03")

    explained = meter.ask("explain", "daily", "--key", "customer=ada", *JANUARY)
    assert explained["accounts"] == {"correction": 1, "duplicate": 1, "voided": 2}
    assert meter.ask("recount", *JANUARY, "--aggregate", "daily", *REASON)["adjustments"] == 0
    assert meter.follow() == []
    closed = meter.close()
    assert (amount(closed), closed["accepted"]) == (100, [])
    assert closed["audit"]["copies"] == NO_COPIES | {"dropped": 1}


def test_both_audits_find_an_old_copy_that_counts(make, monkeypatch):
    meter = make()
    meter.send(100, id="a", ts=NOON)
    leap(meter, "2025-01-20")
    assert meter.follow() == []
    with needing_equal_times(monkeypatch):
        meter.send(100, id="a", ts=NOON + 3 * DAY)
    assert [one["kind"] for one in meter.ask("audit", expect=1)["differences"]] == ["clean_doubled"]
    assert [one["kind"] for one in meter.follow()] == ["clean_doubled"]


@cases_in_ci(1)
def test_what_an_earlier_release_has_counted_balances_and_is_refused_until_a_recount(make, monkeypatch):
    with needing_equal_times(monkeypatch), monkeypatch.context() as patch:
        patch.setattr("surecount.cluster.flink.client.__version__", "0.3.0")
        patch.setattr(Spec, "id_texts", property(lambda _: ()))
        meter = make()
        meter.send(100, id="a", ts=NOON + 250)
        meter.send(1, id="", ts=NOON)
        meter.send(10, id="", ts=NOON)
        leap(meter, "2025-01-20")
        meter.command("recount", "--from", "2025-01-02", "--to", "2025-01-03", *REASON)
        meter.send(100, id="a", ts=NOON)
        meter.command("stop")
    meter.command("start")
    meter.send(1_000, id="")
    leap(meter, "2025-02-03")
    assert meter.ask("audit")["rejected_by_reason"] == {"missing_field": 1}
    assert meter.follow() == []

    meter.command("rejects dismiss", "--note", "no id", "--yes")
    refusal = meter.refusal(*CLOSE, "--accept", "left_open")
    assert '1 id counts twice in the period: id "a" at shop.in:0:' in refusal and "--accept copies" in refusal
    assert 'id "" at shop.in:0:4 (amount 10) after shop.in:0:3 (amount 1)' in refusal
    [hint] = [part for part in refusal.split("`") if part.startswith("surecount recount")]
    # Today's rules reject the record with the empty id that has counted.
    assert "--accept takes_out" in meter.refusal("recount", *hint.split()[3:], *REASON)
    meter.command("recount", *hint.split()[3:], *REASON, "--accept", "takes_out")
    meter.command("rejects dismiss", "--note", "no id", "--yes")
    closed = meter.close()
    assert (amount(closed), closed["accepted"]) == (100, [])


def test_copies_with_another_key_amount_or_window_are_refused_and_the_statement_keeps_their_numbers(make):
    meter = make()
    for name, first, copy in (
        ("key", {}, {"customer": "zeta"}),
        ("amount", {"amount": -1}, {"amount": -2}),
        ("window", {}, {"ts": NOON + 13 * HOUR}),
        ("harmless", {}, {"ts": NOON + HOUR, "attempt": 2}),
    ):
        for fields in (first, copy):
            meter.send(**{"amount": 10, "id": name, "ts": NOON} | fields)
    leap(meter, "2025-02-03")

    refusal = meter.refusal(*CLOSE)
    assert "2 dropped copies differ in a key or an amount" in refusal
    assert 'id "key" at shop.in:0:3 (customer "zeta") after shop.in:0:2 (customer "ada")' in refusal
    assert "1 dropped copy differs in their window" in refusal and "harmless" not in refusal
    monthly = meter.close("--dry-run", "--aggregate", "monthly", "--accept", "copies")
    assert monthly["audit"]["copies"] == NO_COPIES | {"dropped": 4, "other_values": 2}

    meter.command("void", "--id", "key", *REASON)
    closed = meter.close("--accept", "copies")
    head = json.loads(meter.run.attempt("periods export", "jan").out.splitlines()[0])
    assert (head["version"], head["accepted"], amount(closed)) == (4, ["copies"], 19)
    assert head["audit"]["copies"] == NO_COPIES | {"dropped": 3, "other_values": 1, "other_window": 1}
    assert "1 dropped copy differs in a key or an amount" in meter.command("periods show", "jan")
    meter.command("periods verify")


def test_an_id_that_is_used_again_is_refused_only_within_a_period(make):
    meter = make()
    meter.send(1, id="monthly", ts=NOON)
    meter.send(10, id="twice", ts=NOON)
    leap(meter, "2025-01-20")
    meter.send(20, id="twice")
    leap(meter, "2025-02-03")
    meter.send(2, id="monthly")
    meter.send(2, id="monthly")

    summary = meter.close("--dry-run", "--accept", "copies")
    assert (amount(summary), summary["audit"]["copies"]) == (31, NO_COPIES | {"counted_twice": 1})
    records = meter.ask("explain", "daily", "--key", "customer=ada", "--from", "2025-01-01", "--to", "2025-02-04")
    [copy] = [record for record in records["records"] if record["account"] == "duplicate"]
    assert copy["detail"] == f"of shop.in:0:{copy['offset'] - 1}"


def test_an_upgrade_or_a_replay_between_two_copies_makes_no_difference(make):
    meter = make()
    meter.send(7, id="a", ts=NOON, size=1)
    meter.send(8, id="b", ts=NOON, size=1)
    meter.send("9", id="c", ts=NOON, size=1)
    meter.upgrade('max = ["amount"]', 'max = ["amount", { field = "size", optional = true }]')
    meter.upgrade("[source]", "[source]\nlenient = true")
    meter.send(7, id="a", ts=NOON, size=1)
    meter.send(8, id="b", ts=NOON, size=2)
    meter.command("rejects replay")
    leap(meter, "2025-02-03")

    summary = meter.close("--dry-run", "--accept=copies", "--accept=partial", "--accept=mixed_rules")
    assert (amount(summary), summary["audit"]["copies"]) == (24, NO_COPIES | {"dropped": 2, "other_values": 1})


def test_a_statement_says_if_copies_may_be_deleted(make):
    meter = make()
    meter.send(7, id="a", ts=NOON)
    meter.send(8, id="a", ts=NOON)
    leap(meter, "2025-02-03")
    meter.run.delete_before("shop.in", 4)
    audit = meter.close("--dry-run", "--accept", "unaudited")["audit"]
    assert not audit["copies"]["complete"]
    assert any("not all copies were compared" in note for note in audit["notes"])


@pytest.mark.parametrize("mode", ["inline", "ingest"])
def test_a_too_old_copy_of_a_counted_event_needs_no_replay_that_kafka_remembers(simulate, mode):
    source = f'[source]\ndeduplicate = "{mode}"\n{FORGETS}'
    meter = Meter(lambda toml: simulate(toml.replace("[source]", source)), '[topics]\nretention = "400 d"\n')
    meter.live_until("2025-01-02")
    event = meter.send(5, at="2025-01-01")
    meter.live_until("2025-02-02")
    meter.send(5, at="2025-01-01", id=event)
    assert meter.close("--dry-run")["totals"]["monthly"]["sum"] == {"amount": 5}

    meter.send(7, at="2025-01-01")
    assert "1 event of the period was rejected" in meter.refusal("close", *JANUARY, "--name", "jan")
