"""`close` refuses hours in two bills or in none, ids that count again, and estimates. Each cure ends in a proof."""

import re
import shlex
from dataclasses import replace

import pytest

from surecount.audit.proofs.copies import earlier
from surecount.history.journal.reading import read_journal
from surecount.history.periods.statement import summary
from tests.simulation.histories.rules import ms_of
from tests.simulation.meter import FORGETS, JANUARY, Meter
from tests.support.examples import cases_in_ci

KEPT = '[topics]\nretention = "400 d"\n'
FEBRUARY = ("--from", "2025-02-01", "--to", "2025-03-01")
MARCH = ("--from", "2025-03-01", "--to", "2025-04-01")
REASON = ("--reason", "a test", "--yes")
MONTHLY = 'window = "1 month"'
IN_BERLIN = f'{MONTHLY}\nzone = "Europe/Berlin"'
DAILY = '[[aggregate]]\nname = "daily"\nkey = ["customer"]\nsum = ["amount"]\nwindow = "1 d"\n'
REMEMBERS = 'remember = "400 d"'


def monthly_meter(simulate, window=MONTHLY, source=REMEMBERS, mode="inline"):
    """It has no daily aggregate. It is January 2."""

    def start(toml):
        toml = toml.replace("[source]", f'[source]\ndeduplicate = "{mode}"\n{source}')
        return simulate(toml.replace(DAILY, "").replace(MONTHLY, window))

    meter = Meter(start, KEPT)
    leap(meter, "2025-01-02")
    return meter


def leap(meter, date):
    meter.run.world.advance(ms_of(f"{date}T12:00:00Z") - meter.run.world.now_ms)
    meter.send(0, customer="clock")
    meter.send(0, customer="clock")


def rebuild(meter, *changes):
    text = meter.run.file.read_text()
    for old, new in changes:
        text = text.replace(old, new)
    meter.run.file.write_text(f"generation = 2\n{text}")
    meter.command("rebuild", *REASON)


def do_as_told(meter, refusal, name="cure"):
    """Add the bridge that a refusal describes, and run its commands."""
    if bridge := re.search(r'as (\w+), without a zone and with (window = ".*?") and (anchor = ".*?")', refusal):
        added = '\n[[aggregate]]\nname = "{}"\nkey = ["customer"]\nsum = ["amount"]\nmax = ["amount"]\n{}\n{}\n'
        meter.run.file.write_text(meter.run.file.read_text() + added.format(*bridge.groups()))
    for command in re.findall(r"`surecount ((?:upgrade|recount|close) PIPELINE.*?)`", refusal):
        verb, _, *arguments = shlex.split(command.replace("NAME", name))
        meter.command(verb, *arguments, *["--yes"] * (verb != "close"))


def billed(meter):
    """The amount of each statement. All must be proven."""
    periods = meter.ask("periods list")
    assert all(period["proven"] for period in periods), periods
    return {period["name"]: sum(of["sum"]["amount"] for of in period["totals"].values()) for period in periods}


@cases_in_ci(1)
@pytest.mark.parametrize("name", ["monthly", "renamed"])
def test_a_new_zone_bills_no_hour_twice(simulate, name):
    meter = monthly_meter(simulate)
    meter.send(1)
    leap(meter, "2025-02-02")
    meter.send(10, ts=ms_of("2025-01-31T23:30:00Z"))
    meter.send(100)
    meter.close()
    rebuild(meter, (MONTHLY, IN_BERLIN), ('"monthly"', f'"{name}"'))
    leap(meter, "2025-03-02")
    meter.send(1_000, ts=ms_of("2025-02-28T23:30:00Z"))
    leap(meter, "2025-04-02")

    refusal = meter.refusal("close", *FEBRUARY, "--name", "feb")
    assert "overlaps jan" in refusal and "--accept overlap" in refusal
    assert "would be in no statement" in meter.refusal("close", *MARCH, "--name", "mar")
    do_as_told(meter, refusal, "feb")
    meter.command("close", *MARCH, "--name", "mar", "--aggregate", name)
    assert billed(meter) == {"jan": 11, "feb": 100, "mar": 1_000}


def test_a_new_zone_leaves_no_hour_out(simulate):
    meter = monthly_meter(simulate, IN_BERLIN)
    meter.send(1)
    leap(meter, "2025-02-02")
    meter.send(10, ts=ms_of("2025-01-31T23:30:00Z"))
    meter.send(100)
    meter.close()
    rebuild(meter, (IN_BERLIN, MONTHLY))
    leap(meter, "2025-03-02")

    refusal = meter.refusal("close", *FEBRUARY, "--name", "feb")
    assert "from 2025-01-31T23:00:00Z to 2025-02-01T00:00:00Z would be in no statement" in refusal
    do_as_told(meter, refusal, "hour")
    meter.command("close", *FEBRUARY, "--name", "feb", "--aggregate", "monthly")
    assert billed(meter) == {"jan": 1, "hour": 10, "feb": 100}


@pytest.mark.parametrize(("mode", "date"), [("inline", "2025-03-20"), ("ingest", "2025-03-05")])
def test_a_snapshot_that_repeats_billed_rows_is_refused_until_a_recount(simulate, monkeypatch, mode, date):
    meter = monthly_meter(simulate, mode=mode)
    rows = {"january": 1, "february": 10} if mode == "inline" else {"february": 10}
    if mode == "inline":
        meter.send(1, id="january")
    leap(meter, "2025-02-10" if mode == "inline" else "2025-02-28")
    meter.close()
    meter.send(10, id="february")
    leap(meter, "2025-03-01")
    meter.send(100, id="march")
    meter.command("close", *FEBRUARY, "--name", "feb")
    leap(meter, date)
    for row, amount in (rows | {"march": 100}).items():
        meter.send(amount, id=row)
    leap(meter, "2025-04-02")

    # So January is searched only because February has an id of the period.
    monkeypatch.setattr(earlier, "LEAST_RECORDS", 0)
    refusal = meter.refusal("close", *MARCH, "--name", "mar")
    assert f"{len(rows) + 1} ids count twice" in refusal and "--accept copies" in refusal
    do_as_told(meter, refusal)
    assert "did not agree" not in meter.command("close", *MARCH, "--name", "mar")
    assert billed(meter) == {"jan": rows.get("january", 0), "feb": 10, "mar": 100}


@pytest.mark.parametrize(
    ("source", "amount", "is_refused"), [(REMEMBERS, 2, True), (FORGETS, 1, True), (FORGETS, 2, False)], ids=repr
)
def test_an_id_of_an_earlier_period_is_another_event_only_if_it_is_forgotten_and_differs(
    simulate, source, amount, is_refused
):
    meter = monthly_meter(simulate, source=source)
    meter.send(1, id="first of the month")
    leap(meter, "2025-02-02")
    meter.send(amount, id="first of the month")
    leap(meter, "2025-03-02")
    assert meter.close()["proven"]
    done = meter.run.attempt("close", *FEBRUARY, "--name", "feb", "--fresh")
    assert (done.code, "--accept copies" in " ".join(done.err.split())) == (is_refused, is_refused)


def test_the_first_close_after_a_rebuild_sees_the_ids_of_earlier_periods(simulate):
    meter = monthly_meter(simulate)
    meter.send(1, id="once")
    leap(meter, "2025-02-02")
    meter.close()
    leap(meter, "2025-03-02")
    rebuild(meter)
    meter.send(1, id="once")
    leap(meter, "2025-04-02")
    assert "--accept copies" in meter.refusal("close", *MARCH, "--name", "mar", "--accept", "gap")


def test_a_lower_bound_is_refused_until_a_recount_and_is_never_shown_as_proven(simulate):
    meter = monthly_meter(simulate, f'{MONTHLY}\ndistinct = ["id"]')
    meter.send(1)
    leap(meter, "2025-03-10")
    meter.send(10, at="2025-01-20")

    refusal = meter.refusal("close", *JANUARY, "--name", "jan")
    assert "only a lower bound" in refusal
    estimate = meter.ask("close", *JANUARY, "--name", "estimate", "--accept", "lower_bound")
    assert (estimate["accepted"], estimate["proven"]) == (["lower_bound"], False)
    assert "verdict not proven" in " ".join(meter.command("periods show", "estimate").split())
    as_of_an_earlier_release = replace(read_journal(meter.run.pipeline).periods["estimate"], accepted=())
    assert not summary(as_of_an_earlier_release)["proven"]
    do_as_told(meter, refusal)
    assert "verdict proven" in " ".join(meter.command("close", *JANUARY, "--name", "jan", "--dry-run").split())
    assert meter.close()["proven"]
    [row] = meter.ask("query", "--period", "jan", "--key", "customer=ada")["rows"]
    assert row["distinct"] == {"id": 2}
    assert '"proven"' not in meter.run.attempt("periods export", "jan").out


def test_the_recount_of_one_aggregate_brings_no_doubt_about_old_copies_back(simulate):
    meter = Meter(simulate, KEPT, source=FORGETS)
    event = meter.send(1)
    leap(meter, "2025-02-02")
    meter.send(1, at="2025-01-01", id=event)
    meter.command("rejects replay", "--reason", "beyond_horizon")
    meter.command("recount", *JANUARY, "--aggregate", "monthly", *REASON)
    assert meter.close()["proven"]


@pytest.mark.parametrize("mode", ["inline", "ingest"])
def test_a_stopped_job_closes_a_period_or_is_named_at_once(simulate, mode):
    meter = monthly_meter(simulate, mode=mode)
    meter.send(1)
    meter.command("stop")
    assert "`surecount start PIPELINE`" in meter.refusal("close", *JANUARY, "--name", "jan")
    meter.command("start")
    leap(meter, "2025-02-02")
    meter.command("stop")
    assert meter.close("--dry-run")["proven"]

    meter.send(10, at="2025-01-31")
    began = meter.run.world.now_ms
    refusal = meter.refusal("close", *JANUARY, "--name", "jan")
    assert "has not read all records" in refusal and "`surecount start PIPELINE`" in refusal
    assert meter.run.world.now_ms - began < 10_000
    meter.command("start")
    leap(meter, "2025-02-03")
    meter.close()
    assert billed(meter) == {"jan": 11}


@pytest.mark.parametrize("mode", ["inline", "ingest"])
def test_the_books_of_a_statement_are_of_its_period(simulate, mode):
    meter = monthly_meter(simulate, mode=mode)
    for date, times in (("2025-01-10", 1), ("2025-02-02", 2)):
        leap(meter, date)
        event = meter.send(1)
        for _ in range(times):
            meter.send(1, id=event)
            meter.send("text")
            meter.send(1, env="test")
    closed = meter.close("--accept", "open_rejects")
    assert closed["totals"]["monthly"]["count"] == 5
    assert closed["audit"]["verdict"] == (
        "books balance: 7 records in = 5 in results + 0 in corrections + 1 rejected + 1 duplicate + 0 in open windows"
    )


def test_fresh_ignores_subtotals(simulate):
    meter = monthly_meter(simulate)
    leap(meter, "2025-02-02")
    meter.close("--dry-run")  # it stores the subtotals
    assert meter.close("--dry-run")["audit"]["proof"] == "subtotals"
    assert meter.close("--fresh")["audit"]["proof"] == "topics"
