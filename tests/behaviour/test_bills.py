"""A bill is complete and proven, or `close` refuses, or the statement says what it lacks."""

import sqlite3
from contextlib import closing

import pytest

from surecount.audit.run import audit
from surecount.cli.run import left_out
from surecount.cluster.kafka import topics
from tests.simulation.histories.rules import ms_of
from tests.simulation.meter import FORGETS, JANUARY, Meter
from tests.support.examples import cases_in_ci, few_cases, full_suite_only

KEPT = '[topics]\nretention = "400 d"\n'
CLOSE = ("close", *JANUARY, "--name", "jan")
ADDED = '[[aggregate]]\nname = "added"\nkey = []\nsum = ["amount"]\nwindow = "1 month"\n\n[view]'


def amount(summary, aggregate="monthly"):
    return summary["totals"][aggregate]["sum"]["amount"]


def change_the_view(meter):
    with closing(sqlite3.connect(meter.run.world.folder / "shop.db")) as database, database:
        for table in ("daily", "daily_all_keys"):
            change = f"UPDATE {table} SET amount = 1, amount_exact = 1 WHERE amount = 93318"
            assert database.execute(change).rowcount == 1


def test_events_that_were_too_old_are_refused_until_a_recount_has_them(simulate):
    meter = Meter(simulate, KEPT, source=FORGETS)
    meter.send(273)
    meter.live_until("2025-02-03")
    meter.send(500, at="2025-01-10")
    meter.send(1, at="2025-01-31", amount_is="fine", customer=["no key"])
    refusal = meter.refusal(*CLOSE)
    assert "1 event of the period was rejected as beyond_horizon" in refusal
    assert "surecount recount" in refusal and "--accept beyond_horizon" in refusal
    accepted = meter.close("--dry-run", "--accept", "beyond_horizon", "--accept", "open_rejects")
    assert (amount(accepted), accepted["accepted"]) == (273, ["beyond_horizon", "open_rejects"])

    meter.command("recount", *JANUARY, "--reason", "old events", "--yes")
    meter.command("rejects dismiss", "--note", "no customer", "--yes")
    closed = meter.close()
    assert (amount(closed), closed["accepted"], closed["audit"]["unproven"]) == (773, [], [])
    assert [entry["rejects"] for entry in closed["audit"]["dismissed"]] == [{"mistyped_field": 1}]
    assert meter.ask("query", "monthly", "--period", "jan", "--adjustments")["complete"]
    meter.send(100, at="2025-01-11")
    assert not meter.ask("query", "monthly", "--period", "jan", "--adjustments", expect=1)["complete"]


@few_cases(1)
@pytest.mark.parametrize(
    ("old", "new", "code", "aggregate", "right"),
    [("[view]", ADDED, "partial", "added", 101), ('["live"]', '["live", "eu"]', "mixed_rules", "monthly", 111)],
    ids=["an added aggregate", "a fixed filter"],
)
def test_a_change_in_the_middle_of_a_month_needs_a_recount(simulate, old, new, code, aggregate, right):
    meter = Meter(simulate, KEPT)
    meter.send(1)
    meter.send(10, env="eu")
    meter.live_until("2025-01-15")
    meter.upgrade(old, new)
    meter.send(100)
    meter.live_until("2025-02-03")
    refusal = meter.refusal(*CLOSE)
    assert "until the upgrade at 2025-01-15" in refusal and f"--accept {code}" in refusal
    [hint] = [part for part in refusal.split("`") if part.startswith("surecount recount")]
    meter.command("recount", *hint.split()[3:], "--reason", "as advised", "--yes")
    closed = meter.close()
    assert (amount(closed, aggregate), closed["accepted"], closed["audit"]["unproven"]) == (right, [], [])


@cases_in_ci(1)
@few_cases(1)
@pytest.mark.parametrize(
    "ids", ['event_id = "id"\ndeduplicate = "ingest"', 'event_id = "id"\ndeduplicate = "inline"', ""]
)
def test_a_statement_lists_no_reject_that_recounts_have_taken_into_all_aggregates(simulate, ids):
    source = f'{ids}\ncheck = [{{ field = "amount", max = 100 }}]'
    meter = Meter(lambda toml: simulate(toml.replace('event_id = "id"', source)), KEPT)
    for number in (1, 500, 5_000):
        meter.send(number)
    meter.live_until("2025-02-03")
    meter.upgrade("max = 100", "max = 1000")
    for aggregate, listed in (("monthly", 2), ("daily", 1)):
        meter.command("recount", *JANUARY, "--aggregate", aggregate, "--reason", "a higher limit", "--yes")
        summary = meter.close("--dry-run", "--accept", "mixed_rules", "--accept", "open_rejects")
        assert (amount(summary, aggregate), [*summary["audit"]["rejects"].values()]) == (501, [listed])


@few_cases(1)
@pytest.mark.parametrize("has_reject", [True, False])
def test_a_field_that_one_aggregate_no_longer_needs_is_a_change_for_all(simulate, has_reject):
    meter = Meter(lambda toml: simulate(toml.replace('max = ["amount"]', 'max = ["size"]')), KEPT)
    meter.send(1, size=1)
    meter.send(20, size=None if has_reject else 1)
    meter.upgrade('["size"]', '[{ field = "size", optional = true }]')
    meter.live_until("2025-02-03")
    meter.command("recount", *JANUARY, "--aggregate", "monthly", "--reason", "optional", "--yes")
    if has_reject:
        refusal = meter.refusal(*CLOSE)
        assert "1 reject of the period is open" in refusal
        [hint] = [part for part in refusal.split("`") if part.startswith("surecount recount")]
        meter.command("recount", *hint.split()[3:], "--reason", "as advised", "--yes")
    closed = meter.close()
    assert (amount(closed), amount(closed, "daily"), closed["accepted"]) == (21, 21, [])


def test_an_aggregate_that_is_recounted_into_a_closed_period_is_among_its_adjustments(simulate):
    meter = Meter(simulate, KEPT)
    meter.send(7)
    meter.live_until("2025-02-03")
    meter.close()
    meter.upgrade("[view]", ADDED)
    meter.command("recount", *JANUARY, "--aggregate", "added", "--reason", "new", "--yes")
    assert meter.ask("query", "added", "--period", "jan", "--adjustments")["totals"]["now"]["sum"] == {"amount": 7}


def test_an_answer_says_why_late_is_negative(simulate):
    meter = Meter(simulate, KEPT)
    _, wrong = meter.send(1), meter.send(2)
    meter.live_until("2025-01-03")
    meter.command("void", "--id", wrong, "--reason", "a test", "--yes")
    meter.command("view", "--once")
    answer = meter.ask("query", "daily", "--key", "customer=ada")
    assert [(row["count"], row["late"]) for row in answer["rows"]] == [(1, -1)]
    [note] = answer["notes"]
    assert "void" in note and note in meter.run.attempt("query", "daily").err
    assert "notes" not in meter.ask("query", "daily", "--key", "customer=clock")


def test_a_copy_of_an_event_that_a_recount_took_in_counts_once(simulate):
    meter = Meter(simulate, KEPT)
    meter.live_until("2025-01-02")
    filtered = meter.send(10, at="2025-01-02", env="eu")
    meter.live_until("2025-01-03")
    meter.upgrade('["live"]', '["live", "eu"]')
    meter.command("recount", "--from", "2025-01-02", "--to", "2025-01-03", "--reason", "eu", "--yes")
    meter.send(10, at="2025-01-02", env="eu", id=filtered)
    meter.command("view", "--once")
    assert [row["sum"] for row in meter.ask("query", "daily", "--key", "customer=ada")["rows"]] == [{"amount": 10}]
    assert meter.ask("audit")["balanced"]


@full_suite_only
def test_the_audit_compares_a_row_although_kafka_has_deleted_older_results(simulate):
    meter = Meter(simulate, is_followed=True)
    meter.live_until("2025-01-20")
    meter.send(93_318)
    meter.live_until("2025-01-23")
    assert meter.ask("audit", "--view")["balanced"]
    change_the_view(meter)
    assert not meter.ask("audit", "--view", expect=1)["balanced"]


@full_suite_only
def test_the_continuous_audit_proves_a_bill_from_the_view_and_finds_a_changed_row(simulate):
    meter = Meter(simulate, is_followed=True)
    meter.send(93_318)
    meter.live_until("2025-02-03")
    assert "--accept unaudited" in meter.refusal(*CLOSE, "--dry-run")
    proven = meter.close("--dry-run", "--audit", "follow")
    assert (amount(proven), proven["source"]) == (93_318, "view")
    assert proven["proven"]
    change_the_view(meter)
    assert "the continuous audit finds a difference" in meter.refusal(*CLOSE, "--audit", "follow")


@full_suite_only
def test_a_new_view_marks_what_it_may_lack_and_explain_takes_the_statement(simulate):
    meter = Meter(simulate, is_followed=True)
    meter.keep(400, "in", "dropped")
    meter.send(2_500)
    meter.live_until("2025-01-30")
    meter.send(600)
    meter.live_until("2025-02-03")
    question = ("daily", "--key", "customer=ada", *JANUARY)
    assert "Kafka has deleted the records of shop.results until about 2025-" in meter.refusal("explain", *question)
    meter.close("--audit", "follow")
    explained = meter.ask("explain", *question)
    assert (explained["verdict"], explained["written"]["sum"]) == ("adds_up", {"amount": 3_100})
    assert (explained["accounts"], explained["periods"]) == ({"result": 1, "counted": 1}, ["jan"])

    meter.command("view", "--rebuild", "--once", "--accept", "records_gone")
    answer = meter.ask("query", *question, expect=1)
    assert answer["incomplete_before"] > "2025-01-02"
    assert "may be incomplete" in meter.refusal("query", *question)


def test_a_voided_event_does_not_come_back_unmarked_when_its_adjustment_has_expired(simulate):
    meter = Meter(simulate)
    meter.send(15_806)
    meter.command("void", "--id", meter.send(90_000), "--reason", "a test", "--yes")
    meter.live_until("2025-02-03")
    meter.command("view", "--once")
    [row] = meter.ask("query", "monthly", "--key", "customer=ada", expect=1)["rows"]
    assert (row["sum"], row["incomplete"]) == ({"amount": 105_806}, True)


def test_what_is_not_in_the_numbers_is_told_with_its_causes(simulate):
    meter = Meter(simulate, KEPT)
    meter.send(1, id=meter.send(1))
    meter.send(1, env="test")
    meter.send("one")
    causes = "1 duplicate, 1 filtered, 1 rejected as mistyped_field"
    assert next(left_out(audit(meter.run.pipeline))) == f"3 of 4 records are not in the numbers of daily: {causes}"


def test_a_wrong_timeout_is_a_usage_error(simulate):
    assert "--timeout: 'soon'" in Meter(simulate).command("close", *JANUARY, "--name=jan", "--timeout=soon", expect=2)


def test_a_recount_that_adds_a_credit_after_a_deletion_says_that_it_lowers_a_number(simulate):
    meter = Meter(simulate, '[topics]\nretention = "70 d"\n', source=FORGETS)
    meter.send(1)
    meter.run.world.advance(100 * 86_400_000)
    meter.send(100, at="2025-04-11")
    meter.run.world.kafka.apply_retention()
    meter.live_until("2025-04-14")
    meter.send(100)
    meter.live_until("2025-04-20")
    meter.send(-5, at="2025-04-14")

    recount = ("recount", "--from", "2025-04-14", "--to", "2025-04-15", "--aggregate=daily", "--reason=credit", "--yes")
    assert "would lower a number" in meter.refusal(*recount)
    assert "amount -5" in meter.command(*recount, "--trust-timestamps")


@few_cases(1)
@pytest.mark.parametrize("kept_days", [50, -1])
def test_a_backfill_does_not_hide_from_a_replay_that_a_recounted_event_is_deleted(simulate, kept_days):
    meter = Meter(simulate, KEPT, source=FORGETS)
    meter.send(1)
    meter.live_until("2025-02-03")
    meter.send(50, at="2025-01-20", id="old")
    meter.command("recount", *JANUARY, "--reason=too old", "--yes")
    for (topic, partition), (_, end) in topics.offsets(meter.kafka, ["shop.in", "shop.rejects"]).items():
        meter.run.world.kafka.log(topic, partition).delete_before(end)
    meter.run.produce("shop.in", '{"env": "test"}', timestamp=ms_of("2024-06-01T00:00:00Z"))
    meter.live_until("2025-03-30")
    meter.keep(kept_days, "in")
    meter.send(50, at="2025-01-20", id="old")

    replayed = meter.ask("rejects replay", "--reason=beyond_horizon", "--dry-run", expect=1)
    assert (replayed["replayed"], replayed["withheld"]) == ([], 1)
    assert "Kafka has deleted records of shop.in that recount-1 has read" in replayed["warnings"][0]
