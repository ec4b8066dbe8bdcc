"""An inexact measure decides no threshold and no rank, and does not hold up a question about other measures."""

import csv

import pytest

from surecount import Client, SurecountError
from tests.simulation.meter import Meter

KEPT = '[topics]\nretention = "400 d"\n'
MONTHLY = 'window = "1 month"'
LATER = ("query", "monthly", "--period", "jan", "--adjustments")
SO_FAR = ("query", "monthly", "--open")


def meter_with_users(simulate):
    measures = f'{MONTHLY}\ndistinct = [{{ field = "user", optional = true }}]\nrunning = "5 s"'
    return Meter(lambda toml: simulate(toml.replace(MONTHLY, measures)), KEPT, source='remember = "400 d"')


def leap(meter, days):
    meter.run.world.advance(days * 86_400_000)
    meter.send(0, customer="clock")
    meter.run.world.advance(30_000)
    assert meter.run.cluster.settle()
    meter.command("view", "--once")


def client_of(meter):
    return Client(meter.run.file, directory=meter.run.stack.directory)


def customers(answer):
    return [row["key"]["customer"] for row in answer["rows"]]


def test_an_unsettled_measure_decides_nothing_until_it_is_settled(simulate):
    meter = meter_with_users(simulate)
    events = [meter.send(amount, user=f"u{amount}") for amount in (1, 2, 90)]
    for user in ("u1", "u2", "u3"):
        meter.send(5, customer="bob", user=user)
    meter.command("void", "--id", events[-1], "--reason", "a test", "--yes", "--wait", 0)
    leap(meter, 1)

    for question in (
        ("--at-least", "distinct.user=3"),
        ("--at-least", "distinct.user=9"),
        ("--at-least", "max.amount=50", "--group-by", "customer"),
        ("--at-least", "max.amount=50", "--group-by", "month"),
        ("--order", "-max.amount", "--limit", 1),
        ("--order", "max.amount", "--limit", 1),
    ):
        done = meter.run.attempt(*SO_FAR, *question, "--csv")
        assert (done.code, done.out) == (1, ""), question
        assert "it is unsettled" in done.err
    with pytest.raises(SurecountError, match=r'unsettled for \{"customer": "ada"\}'):
        client_of(meter).query("monthly", open=True, at_least={"distinct.user": 3})

    # The row of ada is no candidate here, or its sum is exact.
    for question in (("--key", "customer=bob"), ("--at-least", "amount=10")):
        assert customers(meter.ask(*SO_FAR, *question, "--at-least", "distinct.user=3")) == ["bob"]
    assert customers(meter.ask(*SO_FAR, "--at-least", "amount=3", "--order", "amount")) == ["ada", "bob"]
    assert "notes" not in meter.ask(*SO_FAR, "--measure", "amount")

    leap(meter, 32)
    meter.command("void", "--settle")
    meter.command("view", "--once")
    assert customers(meter.ask("query", "monthly", "--at-least", "distinct.user=3")) == ["bob"]


def test_a_lower_bound_does_not_stop_a_script_that_bills_sums(simulate):
    meter = meter_with_users(simulate)
    event = meter.send(1, user="u1")
    meter.send(2, user="u2")
    leap(meter, 33)
    meter.close()
    meter.command("void", "--id", event, "--reason", "a test", "--yes")
    leap(meter, 40)
    meter.send(10, at="2025-01-20", user="u3")

    whole = meter.ask(*LATER, expect=1)
    assert whole["doubts"] == ["inexact"]
    assert meter.ask(*LATER, "--measure", "distinct.user", expect=1)["doubts"] == ["inexact"]
    sums = meter.ask(*LATER, "--measure", "amount")
    assert (sums["complete"], sums["totals"]) == (True, whole["totals"])
    assert [(row["id"], row["sum"]) for row in sums["rows"]] == [(row["id"], row["sum"]) for row in whole["rows"]]
    assert not any(word in str(sums["rows"]) for word in ("distinct", "max", "lower_bound"))
    assert client_of(meter).query("monthly", period="jan", adjustments=True, measure="amount").rows == sums["rows"]

    listed = meter.run.attempt(*LATER, "--measure", "max.amount", "--csv")
    rows = [*csv.DictReader(listed.out.splitlines())]
    assert (listed.code, rows[0]["replaced"], "sum.amount" in rows[0]) == (0, "max.amount=2", False)

    frozen = ("query", "monthly", "--period", "jan", "--key", "customer=ada")
    [row] = meter.ask(*frozen, "--measure", "distinct.user")["rows"]
    assert (row["count"], row["sum"], row["distinct"], "max" in row) == (2, {}, {"user": 2}, False)
    assert "choose from count, amount, " in meter.command(*frozen, "--measure", "customer", expect=2)
