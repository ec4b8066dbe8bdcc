"""`close` questions its bounds: usage between two periods, a period without rows, and an end in the future."""

import json
import re
import shlex

import pytest

from tests.simulation.histories.rules import ms_of
from tests.simulation.meter import FORGETS, JANUARY, PIPELINE, Meter

KEPT = '[topics]\nretention = "400 d"\n'


def daily_meter(simulate, usage, source='remember = "400 d"'):
    """Both aggregates have days. ``usage`` has an amount for some days of December, which is over."""

    def start(toml):
        return simulate(toml.replace('"1 month"', '"1 d"').replace('"monthly"', '"peaks"'))

    meter = Meter(start, KEPT, source=source)
    for day, amount in usage.items():
        meter.send(amount, at=f"2024-12-{day:02}")
    meter.send(0, customer="clock")
    return meter


def days(first, after):
    return "--from", f"2024-12-{first:02}", "--to", f"2024-12-{after:02}", "--name", f"from-{first}"


def do_as_told(meter, refusal):
    [command] = re.findall(r"`surecount close PIPELINE (.*?)`", refusal)
    meter.command("close", *shlex.split(command.replace("NAME", "cure")))


def billed(meter, aggregate="daily"):
    """The sum of all statements, which must be proven."""
    periods = meter.ask("periods list")
    assert all(period["proven"] for period in periods), periods
    return sum(period["totals"][aggregate]["sum"]["amount"] for period in periods if aggregate in period["totals"])


@pytest.mark.parametrize(("first", "second"), [((1, 10), (11, 20)), ((11, 20), (1, 10))], ids=["before", "after"])
def test_a_day_between_two_periods_is_refused_until_it_is_billed(simulate, first, second):
    meter = daily_meter(simulate, {5: 1, 10: 10, 15: 100})
    meter.command("close", *days(*first))
    refusal = meter.refusal("close", *days(*second))
    assert "from 2024-12-10T00:00:00Z to 2024-12-11T00:00:00Z would be in no statement" in refusal
    assert "1 record in daily" in refusal and "--accept gap" in refusal
    do_as_told(meter, refusal)
    meter.command("close", *days(*second))
    assert billed(meter) == billed(meter, "peaks") == 111


def test_a_gap_without_usage_is_refused_only_once_usage_has_come(simulate):
    meter = daily_meter(simulate, {5: 1, 15: 100, 25: 1_000})
    meter.command("close", *days(1, 10))
    meter.command("close", *days(11, 20))
    meter.send(10, at="2024-12-10")
    refusal = meter.refusal("close", *days(20, 30))
    assert "between from-1 and from-11" in refusal
    do_as_told(meter, refusal)
    meter.command("close", *days(20, 30))
    assert billed(meter) == 1_111


def test_an_aggregate_that_a_period_has_left_out_has_a_gap(simulate):
    meter = daily_meter(simulate, {5: 1, 15: 10, 25: 100})
    meter.command("close", *days(1, 10))
    meter.command("close", *days(10, 20), "--aggregate", "daily")
    refusal = meter.refusal("close", *days(20, 30))
    assert "--aggregate peaks`" in refusal and "daily" not in refusal
    do_as_told(meter, refusal)
    meter.command("close", *days(20, 30))
    assert billed(meter) == billed(meter, "peaks") == 111


def test_an_open_reject_in_a_gap_may_be_usage(simulate):
    meter = daily_meter(simulate, {5: 1, 10: "10", 15: 100})
    meter.command("close", *days(1, 10))
    assert "has 1 open reject" in meter.refusal("close", *days(11, 20))


def test_an_event_that_is_too_old_for_its_gap_holds_up_the_next_period(simulate):
    meter = daily_meter(simulate, {5: 1, 15: 100, 25: 1_000}, FORGETS)
    meter.command("close", *days(1, 10))
    meter.command("close", *days(11, 20))
    meter.send(10, at="2024-12-10")
    assert "has 1 open reject" in meter.refusal("close", *days(20, 30))


def test_an_accepted_gap_stays_in_its_statement_and_holds_up_no_later_period(simulate):
    meter = daily_meter(simulate, {5: 1, 10: 10, 15: 100, 25: 1_000})
    meter.command("close", *days(1, 10))
    closed = meter.ask("close", *days(11, 20), "--accept", "gap")
    assert (closed["accepted"], closed["proven"]) == (["gap"], False)
    assert "--accept gap" in meter.refusal("close", *days(11, 20), "--name", "again")
    meter.send(10, at="2024-12-10")
    assert meter.ask("close", *days(20, 30))["proven"]


def test_the_view_tells_what_a_gap_had_once_kafka_has_deleted_its_outputs(simulate):
    meter = daily_meter(simulate, {5: 1, 10: 10, 15: 100})
    meter.command("close", *days(1, 10))
    meter.command("view", "--once")
    meter.run.delete_before("shop.results", 4)

    def refusal(first):
        return meter.refusal("close", *days(first, 20), "--accept", "view_gaps")

    assert "has usage: 1 record in daily" in refusal(11)
    meter.command("close", *days(10, 11), "--accept", "unaudited", "--accept", "records_gone")
    assert "--accept gap" not in meter.run.attempt("close", *days(12, 20), "--dry-run").err
    meter.command("view", "--rebuild", "--accept", "records_gone")
    assert "may have usage" in refusal(12)


def test_a_period_without_rows_is_refused_and_its_name_stays_free(simulate):
    meter = daily_meter(simulate, {5: 1})
    wrong_year = ("--from", "2023-12-01", "--to", "2024-01-01", "--name", "2024-12")
    refusal = meter.refusal("close", *wrong_year)
    assert "has no rows" in refusal and "--accept empty" in refusal
    [command] = re.findall(r"`surecount query PIPELINE (.*?)`", refusal)
    meter.command("view", "--once")
    assert "2024-12-05" in meter.command("query", *command.split())
    assert meter.ask("close", *wrong_year, "--dry-run", "--accept", "empty")["accepted"] == ["empty"]
    meter.command("close", *days(1, 31), "--name", "2024-12")
    assert billed(meter) == 1


def test_a_period_that_has_not_ended_is_refused_for_that_and_not_for_its_watermark(simulate):
    meter = Meter(simulate)
    meter.send(1)
    assert "has not ended" in meter.refusal("close", *JANUARY, "--name", "jan")


def test_a_period_is_refused_before_its_end_also_if_a_bounded_run_has_closed_its_windows(simulate):
    run = simulate(PIPELINE + KEPT)

    def send(date, amount):
        run.world.advance(ms_of(f"{date}T12:00:00Z") - run.world.now_ms)
        event = {"id": date, "ts": run.world.now_ms, "customer": "ada", "env": "live", "amount": amount}
        run.produce("shop.in", json.dumps(event))

    send("2025-01-13", 1)
    run.command("submit", "--bounded")
    assert "has not ended" in run.command("close", *JANUARY, "--name", "jan", expect=1)
    send("2025-01-20", 10)
    send("2025-02-02", 0)
    assert "`surecount rebuild PIPELINE" in run.command("close", *JANUARY, "--name", "jan", expect=1)
    run.file.write_text(f"generation = 2\n{run.file.read_text()}")
    run.command("rebuild", "--reason", "a test", "--yes")
    assert "monthly: 1 row, count 2, amount 11" in run.command("close", *JANUARY, "--name", "jan")
