"""The audit follows any change of fields and functions, and a recount is all that a period then needs."""

from __future__ import annotations

import json
import sys
from dataclasses import replace
from typing import Any, NamedTuple

import pytest

from surecount.history import code_process, run_code
from tests.simulation.histories.rules import ms_of
from tests.simulation.meter import JANUARY
from tests.simulation.owner import FEBRUARY, INGEST, INLINE, NO_IDS, Owner
from tests.simulation.pipelines import forget_modules
from tests.support.examples import cases_in_ci, full_suite_only

pytestmark = full_suite_only

RECOUNT = ("recount", *JANUARY, "--reason", "a test", "--yes", "--accept", "takes_out")
CLOSE = ("close", *JANUARY, "--name", "jan")
ACCOUNTS = ("records_in", "more_events", "results", "filtered", "rejected", "duplicates", "open")
PIPELINE = """
name = "shop"
[kafka]
bootstrap_servers = "{servers}"
[source]
topics = ["shop.in"]
event_time = {{ field = "{time}", unit = "ms" }}
{ids}
{source}
[view]
store = "sqlite:///shop.db"
[checkpoint]
interval = "10 s"
[[aggregate]]
name = "monthly"
key = ["customer"]
sum = [{sums}]
window = "1 month"
[topics]
retention = "400 d"
"""
TARIFF = """
import pyarrow as pa

def priced(rows):
    events = [{{**event, "_record": row["_record"]}} for row in rows.to_pylist() for event in {events}]
    return pa.Table.from_pylist(events) if events else rows[:0]
"""


class Rules(NamedTuple):
    """``events`` is a Python expression of ``row``. Without it, the pipeline has no function."""

    fields: str = ""
    events: str = ""
    sums: str = '"amount"'
    time: str = "ts"


def ints(*names: str, optional: bool = False) -> str:
    return ", ".join(f'{{ field = "{name}", type = "int", optional = {json.dumps(optional)} }}' for name in names)


FIRST = Rules(ints("units"), '[{"amount": row["units"] * 10}]')
BOTH_NAMES = Rules(ints("units", "n", optional=True), '[{"amount": (row["units"] or row["n"]) * 10}]')
OTHER_FIELD = Rules(ints("seats"), '[{"amount": row["seats"] * 10}]')
MORE_INPUTS = Rules(ints("units", "seats"), '[{"amount": row["units"] * row["seats"]}]')
MORE_OUTPUTS = Rules(ints("units"), '[{"amount": row["units"] * 10, "tax": 1}]', '"amount", "tax"')
AS_TEXT = Rules('{ field = "label" }', '[{"amount": len(row["label"])}]')
RETYPED = Rules('{ field = "units", type = "float" }', '[{"amount": int(float.__mul__(row["units"], 10))}]')
TWO_EVENTS = Rules(ints("units"), '[{"amount": row["units"]}] * 2')
ONLY_LARGE = Rules(ints("units"), '[{"amount": row["units"] * 10}] * (row["units"] > 1)')
FAILS_FOR_ONE = Rules(ints("units"), '[{"amount": 10 // (row["units"] - 1)}]')
NULL_FOR_ONE = Rules(ints("units"), '[{"amount": row["units"] * 10 if row["units"] > 1 else None}]')
PLAIN = Rules(sums='{ field = "units", name = "amount" }')
PLAIN_RENAMED = Rules(sums='{ field = "seats", name = "amount" }')


class Story(NamedTuple):
    """Each of the rules reads the records of :meth:`Gateway.send_some`. ``each`` is their sum by the last rules."""

    rules: tuple[Rules, ...]
    each: int


STORIES = {
    "reads both names": Story((FIRST, BOTH_NAMES), 70),
    "reads another field": Story((FIRST, OTHER_FIELD), 150),
    "gains an input": Story((FIRST, MORE_INPUTS), 15),
    "loses an input": Story((MORE_INPUTS, FIRST), 30),
    "gains an output": Story((FIRST, MORE_OUTPUTS), 30),
    "reads a text": Story((FIRST, AS_TEXT), 9),
    "retypes an input": Story((FIRST, RETYPED), 30),
    "makes more events": Story((FIRST, TWO_EVENTS), 6),
    "makes fewer events": Story((TWO_EVENTS, ONLY_LARGE), 20),
    "filters no more": Story((ONLY_LARGE, FIRST), 30),
    "fails no more": Story((FAILS_FOR_ONE, FIRST), 30),
    "accepts more": Story((NULL_FOR_ONE, FIRST), 30),
    "accepts less": Story((FIRST, NULL_FOR_ONE), 20),
    "gains a function": Story((PLAIN, OTHER_FIELD), 150),
    "loses its function": Story((FIRST, PLAIN), 3),
    "renamed without a function": Story((PLAIN, PLAIN_RENAMED), 15),
    "there and back": Story((FIRST, AS_TEXT, MORE_INPUTS, NULL_FOR_ONE, BOTH_NAMES, FIRST), 30),
}


class Gateway(Owner):
    """A monthly meter whose rules a test replaces."""

    def __init__(self, simulate: Any, rules: Rules, ids: str = INLINE) -> None:
        def with_rules(toml: str) -> Any:
            self.run, self.ids = simulate(toml), ids
            self.write(rules)
            return self.run

        super().__init__(with_rules, ids, has_past=False)

    def write(self, rules: Rules) -> None:
        source = f'transform = "tariff:priced"\nfields = [{rules.fields}]' if rules.events else ""
        servers = self.run.cluster.bootstrap_servers
        text = PIPELINE.format(servers=servers, ids=self.ids, source=source, sums=rules.sums, time=rules.time)
        self.run.file.write_text(text)
        module = self.run.file.with_name("tariff.py")
        module.unlink(missing_ok=True)
        if rules.events:
            module.write_text(TARIFF.format(events=rules.events))
        forget_modules(module.parent)

    def change(self, rules: Rules) -> None:
        self.write(rules)
        self.world.advance(60_000)
        self.command("upgrade", "--yes", "--accept", "fails_trial")  # some rules reject what the earlier ones count

    def send(self, amount: int, at: str = "", **fields: object) -> str:
        others: dict[str, Any] = {"units": 2, "seats": 5, "label": "abc"} | fields
        return super().send(amount, at, **others)

    def send_some(self) -> None:
        """Records of 1 and of 2 units, and one that has 4 under another name."""
        self.send(0, units=1)
        self.send(0, units=2)
        self.send(0, units=None, n=4)

    def check_audits(self) -> None:
        assert self.follow() == []
        for books in self.ask("audit")["books"]:
            assert not {account: books[account] for account in ACCOUNTS if books[account] < 0}

    def billed(self) -> int:
        """Close January. What the present rules reject is written off."""
        self.command("rejects dismiss", "--note", "invalid", "--yes")
        closed = self.close()
        assert (closed["accepted"], closed["audit"]["unproven"]) == ([], [])
        [row] = self.ask("query", "monthly", "--period", "jan", "--key", "customer=ada")["rows"]
        return int(row["sum"]["amount"])


CASES = [(name, INLINE) for name in STORIES]
CASES += [(name, ids) for name in ("reads both names", "there and back") for ids in (INGEST, NO_IDS)]


@cases_in_ci(7)
@pytest.mark.parametrize(("name", "ids"), CASES, ids=[f"{name}, {ids[-7:-1] or 'no ids'}" for name, ids in CASES])
def test_the_audit_stays_green_and_a_recount_closes_the_month(simulate, name, ids):
    story = STORIES[name]
    gateway = Gateway(simulate, story.rules[0], ids)
    gateway.send_some()
    gateway.check_audits()  # its subtotals and its state outlive the changes
    for rules in story.rules[1:]:
        gateway.change(rules)
        gateway.send_some()
    gateway.skip_to("2025-02-03")
    gateway.check_audits()
    gateway.run.attempt("rejects replay")
    assert gateway.cluster.settle()
    gateway.check_audits()

    # A dry run removes no mark, also where the replay has made the numbers right.
    refusal = gateway.refusal(*CLOSE, "--accept", "open_rejects", "--dry-run")
    assert "`surecount recount PIPELINE" in refusal and "rebuild" not in refusal
    gateway.command(*RECOUNT)
    gateway.check_audits()
    assert gateway.billed() == story.each * len(story.rules)
    gateway.ask("audit", "--fresh")


def test_a_void_takes_out_what_the_code_of_its_record_has_counted(simulate):
    gateway = Gateway(simulate, FIRST)
    wrong = gateway.send(0, units=7)
    gateway.send(0, units=1)
    gateway.change(MORE_INPUTS)
    gateway.skip_to("2025-02-03")

    gateway.void(wrong)

    assert [row["sum"]["amount"] for row in gateway.rows()] == [10]
    gateway.check_audits()
    gateway.command("explain", "monthly", "--key", "customer=ada", *JANUARY)  # its records add up to the total


@cases_in_ci(1)
@pytest.mark.parametrize("ids", [INLINE, NO_IDS], ids=["inline", "no ids"])
def test_a_recount_stays_proven_by_its_own_code(simulate, ids):
    gateway = Gateway(simulate, FIRST, ids)
    gateway.send_some()
    gateway.change(BOTH_NAMES)
    gateway.skip_to("2025-02-03")
    gateway.command(*RECOUNT)
    assert gateway.billed() == 70

    gateway.change(AS_TEXT)
    gateway.run.attempt("rejects replay")
    assert gateway.cluster.settle()

    gateway.check_audits()
    gateway.ask("audit", "--fresh")
    assert [row["sum"]["amount"] for row in gateway.rows()] == [70]


def test_the_stored_proof_of_a_recount_does_not_hold_for_later_code(simulate):
    gateway = Gateway(simulate, FIRST._replace(fields=ints("units", "seats")))
    gateway.send(0)
    gateway.change(FIRST)  # the same code, with other fields
    gateway.skip_to("2025-02-03")
    gateway.command(*RECOUNT)
    gateway.change(FIRST._replace(events=FIRST.events.replace("10", "11")))

    assert "was counted by other code" in gateway.refusal(*CLOSE)
    gateway.command(*RECOUNT)
    assert gateway.billed() == 22


def test_a_closed_period_keeps_its_numbers_if_the_new_code_cannot_read_it(simulate):
    gateway = Gateway(simulate, FIRST)
    gateway.send(0, seats=None)
    gateway.skip_to("2025-02-03")
    assert gateway.billed() == 20
    gateway.send(0)
    gateway.change(OTHER_FIELD)
    gateway.skip_to("2025-03-03")

    gateway.command("recount", *FEBRUARY, "--reason", "a test", "--yes")

    assert gateway.ask("close", *FEBRUARY, "--name", "feb")["accepted"] == []
    assert [row["sum"]["amount"] for row in gateway.rows()] == [20, 50]
    gateway.check_audits()


@cases_in_ci(1)
@pytest.mark.parametrize(("first", "then"), [("ts", "ordered"), ("ordered", "ts")])
def test_a_function_that_moves_an_event_needs_a_recount_of_the_closed_period(simulate, first, then):
    def timed_by(name: str) -> Rules:
        return Rules(ints("ts", "ordered", optional=True), f'[{{"at": row["{name}"] or row["ts"]}}]', time="at")

    gateway = Gateway(simulate, timed_by(first))
    gateway.skip_to("2025-02-01")
    gateway.send(7, ordered=ms_of("2025-01-31T23:00:00Z"))
    gateway.skip_to("2025-02-03")
    gateway.close("--accept", "empty")  # by one of the two times, its only event is in February
    gateway.change(timed_by(then))
    gateway.skip_to("2025-03-03")
    gateway.command("recount", *FEBRUARY, "--reason", "a test", "--yes")

    refusal = gateway.refusal("close", *FEBRUARY, "--name", "feb")
    assert "billed twice" in refusal and "--from 2025-01-01T00:00:00Z" in refusal
    gateway.command(*RECOUNT)
    assert gateway.ask("close", *FEBRUARY, "--name", "feb")["accepted"] == []
    assert [row["sum"]["amount"] for row in gateway.rows()] == [7]
    gateway.check_audits()


def test_a_recount_takes_a_record_out_of_the_deleted_rejects(simulate):
    gateway = Gateway(simulate, FIRST)
    gateway.send_some()
    gateway.change(BOTH_NAMES)
    gateway.skip_to("2025-02-03")
    gateway.command(*RECOUNT)
    gateway.keep(20, "rejects")
    gateway.world.kafka.apply_retention()

    [books] = gateway.ask("audit")["books"]

    assert (books["corrections"], books["rejected"], books["outputs_deleted"]) == (1, 0, 0)


def after_a_lost_package(simulate: Any, monkeypatch: pytest.MonkeyPatch, rules: Rules) -> Gateway:
    """January has 2 units, which code has counted that imports a package. That is no longer installed."""
    gateway = Gateway(simulate, FIRST)
    installed = gateway.run.file.with_name("installed")
    (installed / "rates-1.dist-info").mkdir(parents=True)
    (installed / "installed_rates.py").touch()
    monkeypatch.syspath_prepend(installed)
    gateway.run.file.with_name("tariff.py").write_text(f"import installed_rates\n{TARIFF.format(events=FIRST.events)}")
    gateway.command("upgrade", "--yes")
    gateway.send(0)
    gateway.change(rules)
    gateway.skip_to("2025-02-03")
    # The next command is a new process.
    monkeypatch.setattr(run_code, "_unpacked", {})
    code_process._OTHER.end()
    (installed / "installed_rates.py").unlink()
    sys.modules.pop("installed_rates", None)
    return gateway


def test_the_present_code_stands_in_for_code_that_cannot_be_imported(simulate, monkeypatch):
    gateway = after_a_lost_package(simulate, monkeypatch, FIRST._replace(events=FIRST.events.replace("10", "11")))

    notes = gateway.ask("audit", expect=1)["notes"]

    assert [note for note in notes if "No module named 'installed_rates'" in note]
    gateway.command(*RECOUNT)
    assert gateway.billed() == 22


def test_code_that_nothing_can_stand_in_for_is_named_and_leaves_no_negative_account(simulate, monkeypatch):
    gateway = after_a_lost_package(simulate, monkeypatch, OTHER_FIELD)
    gateway.command(*RECOUNT)

    [books] = gateway.ask("audit", expect=1)["books"]

    assert books["rejected"] == 0
    assert "No module named 'installed_rates' → see `surecount audit`; install" in gateway.refusal(*CLOSE)


IN_PYTHON = """
import json
import surecount as sc

def read(value):
    record = json.loads(value)
    return record | {{"amount": record["{field}"]}}

pipeline = sc.Pipeline(
    name="shop",
    kafka={{"bootstrap_servers": "{servers}"}},
    source={{"topics": ["shop.in"], "event_time": {{"field": "ts", "unit": "ms"}}, "decode": read}},
    aggregate=[{{"name": "monthly", "key": ["customer"], "sum": ["amount"], "window": "1 month"}}],
)
"""


class InPython(Gateway):
    """Its pipeline file is a module, whose decoder takes the amount from the one of its ``fields``."""

    def write(self, rules: Rules) -> None:
        self.run = replace(self.run, file=self.run.file.with_name("shop.py"))
        self.run.file.write_text(IN_PYTHON.format(field=rules.fields, servers=self.run.cluster.bootstrap_servers))
        forget_modules(self.run.file.parent)


def test_the_audit_follows_a_decoder_in_the_pipeline_file(simulate):
    gateway = InPython(simulate, Rules("units"), NO_IDS)
    gateway.send_some()
    gateway.change(Rules("seats"))
    gateway.skip_to("2025-02-03")
    gateway.check_audits()
    gateway.command(*RECOUNT)
    assert gateway.billed() == 15
