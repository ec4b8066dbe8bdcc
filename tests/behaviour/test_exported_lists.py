"""What leaves the team as a file: a customer's list has no other fields, and deleted windows are not no usage."""

import csv

import pytest

from surecount import Client, SurecountError
from tests.behaviour.test_keep import KEPT_TOPICS, SETTINGS, meter_with
from tests.simulation.meter import JANUARY, Meter

ADA = ("daily", "--key", "customer=ada")


def rows_of(done):
    return [*csv.DictReader(done.out.splitlines())]


def test_the_list_for_a_customer_has_only_measured_fields_unless_it_is_raw(simulate):
    meter = Meter(simulate, KEPT_TOPICS + '[[source.check]]\nfield = "our_cost"\ntype = "int"\nmax = 5000\n')
    meter.send(1, our_cost=4141)
    meter.send(2, our_cost=9191)
    meter.run.world.advance(2 * 86_400_000)
    meter.send(0, customer="clock", our_cost=0)

    listed = meter.run.attempt("explain", *ADA, *JANUARY, "--csv")
    assert [(row["event_id"], row["account"]) for row in rows_of(listed)] == [("e0", "result"), ("e1", "rejected")]
    assert rows_of(listed)[0]["fields.amount"] == "1"
    assert not any(text in listed.out for text in ("our_cost", "4141", "9191", "live"))
    counted, rejected = rows_of(meter.run.attempt("explain", *ADA, *JANUARY, "--csv", "--raw"))
    assert '"our_cost":4141' in counted["value"] and "our_cost" in rejected["detail"]
    assert "--raw needs --csv" in meter.command("explain", *ADA, *JANUARY, "--raw", expect=2)


def test_each_format_says_that_windows_are_deleted(simulate):
    meter = meter_with(simulate, SETTINGS["shorter"])
    meter.send(7)
    meter.live_until("2025-01-12")
    meter.send(20)
    meter.live_until("2025-01-15")
    meter.command("view", "--once")

    def as_csv(*question):
        done = meter.run.attempt("query", *ADA, *question, "--csv")
        return done.code, [(row["amount"], row.get("incomplete")) for row in rows_of(done)]

    assert as_csv(*JANUARY, "--group-by", "customer") == (1, [("20", "true")])
    assert as_csv(*JANUARY) == (1, [("20", "false"), ("", "true")])
    assert as_csv("--from", "2025-01-01", "--to", "2025-01-02") == (1, [("", "true")])

    table = meter.run.attempt("query", *ADA, "--group-by", "customer")
    assert table.code == 1 and "incomplete" in table.out
    first_kept = table.err.partition("`--from ")[2].partition("`")[0]
    assert as_csv("--from", first_kept) == (0, [("20", None)])

    meter.command("query", *ADA, *JANUARY, "--parquet", "january.parquet", expect=1)
    assert not (meter.run.world.folder / "january.parquet").exists()
    client = Client(meter.run.file, directory=meter.run.stack.directory)
    with pytest.raises(SurecountError, match="are deleted"):
        client.query("daily", since="2025-01-01")
    assert client.query("daily", since=first_kept, key={"customer": "ada"}).rows[0]["sum"] == {"amount": 20}
