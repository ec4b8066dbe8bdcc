"""The view keeps each aggregate for its own time, and what it has deleted never reads as no usage."""

import sqlite3
from contextlib import closing

import pytest

from tests.simulation.meter import JANUARY, Meter
from tests.support.examples import cases_in_ci

DAILY, MONTHLY, STORE = 'window = "1 d"', 'window = "1 month"', 'store = "sqlite:///shop.db"'
KEPT_TOPICS = '[topics]\nretention = "400 d"\n'
SETTINGS = {
    "shorter": {DAILY: 'keep = "10 d"\nclose = false'},
    "longer than view.keep": {STORE: 'keep = "10 d"', DAILY: "close = false", MONTHLY: 'keep = "400 d"'},
}


def meter_with(simulate, settings, more=KEPT_TOPICS):
    def started(toml):
        for line, added in settings.items():
            toml = toml.replace(line, f"{line}\n{added}")
        return simulate(toml)

    return Meter(started, more)


def amounts(answer):
    return [(row["sum"]["amount"], "incomplete" in row) for row in answer["rows"]]


@cases_in_ci(1)
@pytest.mark.parametrize("settings", SETTINGS.values(), ids=SETTINGS)
def test_days_are_deleted_and_months_stay(simulate, settings):
    meter = meter_with(simulate, settings)
    meter.send(7)
    meter.live_until("2025-02-12")
    meter.send(20)
    meter.live_until("2025-02-18")
    meter.command("view", "--once")
    meter.send(100, at="2025-01-01")  # late for a deleted day, and for a month that is kept
    meter.command("view", "--once")

    ada = ("--key", "customer=ada")
    months = meter.ask("query", "monthly", *ada)
    assert amounts(months) == [(107, False)] and months["as_of"]["kept_since"] is None and "notes" not in months
    assert amounts(meter.ask("query", "daily", *ada, expect=1)) == [(20, False)]
    assert amounts(meter.ask("query", "daily", *ada, "--group-by", "month", expect=1)) == [(20, True)]
    assert amounts(meter.ask("query", "daily", *ada, "--group-by", "customer", expect=1)) == [(20, True)]
    recent = meter.ask("query", "daily", *ada, "--group-by", "customer", "--from", "2025-02-10")
    assert amounts(recent) == [(20, False)] and "notes" not in recent
    gone = meter.ask("query", "daily", *ada, *JANUARY, expect=1)
    assert (gone["rows"], gone["incomplete_before"]) == ([], gone["as_of"]["kept_since"])
    assert [note for note in gone["notes"] if "deleted because of `keep`" in note] == gone["notes"]
    shown = meter.run.attempt("query", "daily", *ada, *JANUARY)
    assert "deleted because of `keep`" in " ".join((shown.out + shown.err).split())

    assert meter.ask("audit", "--view")["balanced"]
    with closing(sqlite3.connect(meter.run.world.folder / "shop.db")) as database, database:
        assert database.execute("SELECT min(window_start) > '2025-02' FROM daily").fetchall() == [(1,)]
        assert database.execute("SELECT count(*) FROM daily_corrections").fetchall() == [(0,)]
        database.execute("DELETE FROM monthly WHERE customer = 'ada'")
    assert not meter.ask("audit", "--view", expect=1)["balanced"]


def test_nothing_is_called_deleted_before_something_is(simulate):
    meter = meter_with(simulate, SETTINGS["shorter"])
    meter.send(7)
    meter.live_until("2025-01-05")
    meter.command("view", "--once")
    answer = meter.ask("query", "daily", "--key", "customer=ada", "--group-by", "year")
    assert amounts(answer) == [(7, False)] and answer["as_of"]["kept_since"] is None


def test_a_period_takes_from_the_view_only_aggregates_that_it_has_kept(simulate):
    meter = meter_with(simulate, SETTINGS["shorter"])
    meter.send(7)
    meter.live_until("2025-02-06")
    meter.command("view", "--once")
    meter.keep(1, "results")
    meter.run.world.kafka.apply_retention()

    refusal = meter.refusal("close", *JANUARY, "--name", "days", "--aggregate", "daily", "--accept", "unaudited")
    assert "has deleted the windows of daily until" in refusal
    closed = meter.close("--accept", "unaudited")
    assert (closed["source"], closed["totals"]["monthly"]["sum"]) == ("view", {"amount": 7})
