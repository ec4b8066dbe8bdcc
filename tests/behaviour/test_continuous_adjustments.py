"""The adjustments of a period are one list for all generations: it only grows, and billing settles each row once."""

import csv
import re
import runpy
import sys
from dataclasses import replace
from pathlib import Path

import pytest

from surecount.history.journal import writing
from surecount.operate.rebuild.told import Told
from tests.simulation.owner import Owner

LATER = ("query", "monthly", "--period", "jan", "--adjustments", "--all")
MANUAL = Path(__file__).parents[2] / "docs/manual/close.md"


@pytest.fixture
def owner(simulate):
    """January was closed with 1 and 9,000. Then the 9,000 were voided, and 50 came late. Another env has 400."""
    owner = Owner(simulate, has_past=False)
    owner.send(1)
    owner.send(400, env="eu")
    test = owner.send(9_000)
    owner.skip_to("2025-02-02")
    owner.close()
    owner.void(test)
    owner.send(50, at="2025-01-31")
    return owner


def amounts(later):
    return {row["id"]: row["sum"]["amount"] for row in later["rows"]}


def test_rows_outlive_their_topics_and_each_rebuild_adds_only_its_difference(owner):
    first = owner.ask(*LATER)
    assert sorted(amounts(first).values()) == [-9_000, 50]
    owner.rebuild()
    owner.world.kafka.delete_topic("shop.corrections")
    assert owner.ask(*LATER)["rows"] == first["rows"]

    owner.send(7, at="2025-01-31")
    owner.edit('["live"]', '["live", "eu"]')
    done = owner.rebuild(3)

    later = owner.ask(*LATER)
    assert later["rows"][:2] == first["rows"]
    assert [row["sum"]["amount"] for row in later["rows"][2:]] == [7, 400]
    assert (later["rows"][-1]["adjustment"]["id"], later["totals"]["now"]["sum"]["amount"]) == (done["id"], 458)
    sheet = csv.DictReader(owner.run.attempt(*LATER, "--csv").out.splitlines())
    assert {row["id"]: int(row["sum.amount"]) for row in sheet} == amounts(later)


def test_a_row_that_comes_while_the_owner_decides_is_kept(owner, monkeypatch):
    told = {}

    def decide(*_):
        owner.send(7, at="2025-01-31")
        told.update(amounts(owner.ask(*LATER)))

    monkeypatch.setattr("surecount.cli.rebuild.RebuildTerminal.confirm", decide)
    assert owner.rebuild()["stopped"] == ["shop.aggregate"]
    assert sorted(told.values()) == [-9_000, 7, 50]
    assert amounts(owner.ask(*LATER)) == told


def test_after_a_move_the_view_tells_what_billing_was_told(owner):
    owner.command("view", "--once")
    first = amounts(owner.ask(*LATER))
    owner.mirror()
    owner.rebuild()
    assert amounts(owner.ask(*LATER)) == first


def test_rows_that_nothing_remembers_are_not_told_again_and_totals_settle_the_rest(owner):
    owner.mirror()
    assert "monthly" in owner.rebuild()["kept"]["jan"]["forgotten"]
    owner.rebuild(3)
    later = owner.ask(*LATER, expect=1)
    assert (later["rows"], later["totals"]["now"]) == ([], None)
    [advised] = re.findall(r"`surecount close PIPELINE ([^`]*)`", later["notes"][0])
    closed = owner.ask("close", *advised.split())
    assert (closed["totals"]["monthly"]["sum"], closed["accepted"]) == ({"amount": 51}, [])


def test_rows_stay_listed_while_the_key_is_another_one(owner):
    first = amounts(owner.ask(*LATER))
    owner.edit('"monthly"\nkey = ["customer"]', '"monthly"\nkey = ["customer", "env"]')
    owner.rebuild()
    owner.send(7, at="2025-01-31")
    assert amounts(owner.ask(*LATER, expect=1)) == first

    owner.edit('["customer", "env"]', '["customer"]')
    owner.rebuild(3)
    later = amounts(owner.ask(*LATER))
    assert [later.pop(row) for row in first] == [*first.values()] and [*later.values()] == [7]


def test_the_list_is_incomplete_once_an_upgrade_has_renamed_its_aggregate(owner):
    owner.upgrade('"monthly"', '"by_month"')
    assert "no longer has monthly" in owner.ask(*LATER, expect=1)["notes"][0]


def test_the_rows_of_an_earlier_release_stand_for_all_before_them(owner, monkeypatch):
    with monkeypatch.context() as as_released:  # 0.4.0 kept nothing, and compared with the statement alone
        as_released.setattr(Told, "lines", lambda *_, **__: iter(()))
        as_released.setattr(
            "surecount.operate.rebuild.switching.append",
            lambda pipeline, seen, entry, **_: writing.append(pipeline, seen, replace(entry, kept={})),
        )
        owner.rebuild(2, "--accept", "unexplained")
    first = owner.ask(*LATER)
    assert [*amounts(first).values()] == [-8_950] and "release 0.4.0" in first["notes"][0]
    owner.rebuild(3)
    assert owner.ask(*LATER)["rows"] == first["rows"]


def test_the_manuals_script_settles_each_row_once(owner, monkeypatch, capsys):
    [script] = re.findall(r'```py title="bill.py"\n(.*?)```', MANUAL.read_text(), re.DOTALL)
    folder = owner.world.folder
    (folder / "bill.py").write_text(script.replace('["tokens"]', '["amount"]'))
    owner.statement()

    def billed():
        (folder / "later.json").write_text(owner.run.attempt(*LATER, "--json").out)
        capsys.readouterr()
        monkeypatch.chdir(folder)
        monkeypatch.setattr(sys, "argv", ["bill.py", "jan.jsonl", "later.json"])
        runpy.run_path("bill.py")
        return sorted(int(line.split()[1]) for line in capsys.readouterr().out.splitlines())

    assert billed() == [-9_000, 50, 9_001]
    owner.rebuild()
    owner.send(7, at="2025-01-31")
    assert billed() == [7]
