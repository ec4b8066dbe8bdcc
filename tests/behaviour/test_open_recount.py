"""A recount of open windows: counts and sums are right at once, the audit proves that, and `close` settles the rest."""

from __future__ import annotations

import json
import sys
from collections.abc import Callable
from dataclasses import replace
from random import Random
from typing import Any

import pytest

from surecount.history.journal.reading import read_journal
from surecount.history.outputs.totals import Total
from surecount.operate.amend import job_state, recount_differences
from tests.simulation.histories import running
from tests.simulation.histories.plan import Plan, Step
from tests.simulation.histories.rules import Rules, ms_of
from tests.simulation.meter import JANUARY
from tests.simulation.pipelines import Simulated
from tests.support.examples import cases_in_ci, full_suite_only

PIPELINE = """
[source]
topics = ["NAME.in"]
event_time = { field = "ts", unit = "ms" }
transform = "prices:cents"
fields = [{ field = "words", type = "int" }]
where = [{ field = "env", one_of = ["live"] }]
MODE

[view]
store = "sqlite:///shop.db"

[[aggregate]]
name = "monthly"
key = ["customer"]
sum = ["cents"]
max = ["cents"]
distinct = ["user"]
window = "1 month"
running = "2 s"
"""
ADDED = '[[aggregate]]\nname = "by_user"\nkey = ["user"]\nsum = ["cents"]\nmax = ["cents"]\nwindow = "1 month"\n'
PRICES = """
import pyarrow.compute as pc

def cents(rows):
    return rows.append_column("cents", pc.multiply(rows["words"], PRICE))
"""
INLINE = 'event_id = "id"'
MODES = {"inline": INLINE, "ingest": f'{INLINE}\ndeduplicate = "ingest"', "without_ids": ""}


class Gateway:
    """A monthly meter with a price for each word. It runs, at a price of 2."""

    def __init__(self, simulate: Callable[[str], Simulated], mode: str = INLINE) -> None:
        self.run = simulate(PIPELINE.replace("MODE", mode))
        self._sent = 0
        self._write_price(2)
        self.command("submit")

    def command(self, *words: object, expect: int = 0) -> str:
        sys.modules.pop("prices", None)  # each command is a new process
        return " ".join(self.run.command(*words, expect=expect).split())

    def _write_price(self, price: int) -> None:
        self.run.file.with_name("prices.py").write_text(PRICES.replace("PRICE", str(price)))

    def change_price(self, price: int) -> None:
        self._write_price(price)
        self.command("upgrade", "--yes")

    def change_file(self, old: str, new: str) -> None:
        self.run.file.write_text(self.run.file.read_text().replace(old, new))
        self.command("upgrade", "--yes")

    def send(self, words: int, **fields: object) -> None:
        self._sent += 1
        now = self.run.world.now_ms
        event = {"id": f"e{self._sent}", "ts": now, "customer": "ada", "user": "u1", "env": "live", "words": words}
        self.run.produce(self.run.pipeline.first_topic, json.dumps(event | fields))
        self.run.cluster.settle()
        self.run.world.advance(5_000)
        self.run.cluster.settle()

    def end_month(self) -> None:
        self.run.world.advance(ms_of("2025-02-02T12:00:00Z") - self.run.world.now_ms)
        self.send(0, customer="clock")

    def recount(self, *options: str, expect: int = 0) -> str:
        return self.command("recount", *JANUARY, "--reason", "the new rules", "--yes", *options, expect=expect)

    def rows(self, *options: str, aggregate: str = "monthly") -> list[dict[str, Any]]:
        self.command("view", "--once")
        done = self.run.attempt("query", aggregate, *options, *([] if "--period" in options else JANUARY), "--json")
        assert done.code == 0, done.err
        rows: list[dict[str, Any]] = json.loads(done.out)["rows"]
        return rows

    def cents(self, *options: str, aggregate: str = "monthly") -> dict[str, tuple[int, int]]:
        """The count and the sum of each key."""
        rows = self.rows(*options, aggregate=aggregate)
        return {"".join(row.get("key", {}).values()): (row["count"], row["sum"]["cents"]) for row in rows}

    def audit(self) -> None:
        self.command("view", "--once")
        self.command("audit", "--view")

    def close(self) -> None:
        """Without --accept, it exits with 0 only if the period is proven."""
        self.command("close", *JANUARY, "--name", "jan")


def test_a_row_by_two_prices_has_a_mark_until_it_is_recounted(simulate):
    meter = Gateway(simulate)
    meter.send(100)
    meter.change_price(3)
    meter.send(100)
    [row] = meter.rows("--open")
    assert (row["sum"]["cents"], row["partial"]) == (500, True)
    meter.end_month()
    [row] = meter.rows()
    assert (row["sum"]["cents"], row["partial"]) == (500, True)
    meter.command("close", *JANUARY, "--name", "jan", expect=1)
    meter.recount()
    [row] = meter.rows()
    assert row["sum"]["cents"] == 600 and "partial" not in row
    meter.send(1, ts=ms_of("2025-01-31T12:00:00Z"))
    [row] = meter.rows()
    assert row["sum"]["cents"] == 603 and "partial" not in row
    meter.audit()


def test_an_upgrade_with_the_same_code_marks_nothing(simulate):
    meter = Gateway(simulate)
    meter.send(100)
    meter.change_file('running = "2 s"', 'running = "3 s"')
    meter.send(100)
    assert "partial" not in meter.rows("--open")[0]
    assert "nothing to change" in meter.recount()


@cases_in_ci(1)
@pytest.mark.parametrize("mode", MODES)
def test_a_new_price_applies_to_the_open_month(simulate, mode):
    meter = Gateway(simulate, MODES[mode])
    meter.send(100)
    meter.send(7, customer="bob")
    meter.change_price(3)
    meter.send(10)
    assert "recount-1: wrote 2 adjustments" in meter.recount()
    assert meter.cents("--open") == {"ada": (2, 330), "bob": (1, 21)}
    assert meter.rows("--open")[0]["unsettled"] == {"max": ["cents"], "distinct": ["user"]}
    assert "wrote 1" not in (again := meter.recount()) and "0 of 2 rows differ" in again
    meter.audit()

    meter.send(1, user="u2")
    meter.command("void", "--origin", "shop.in:0:0", "--reason", "a test", "--yes")
    assert meter.cents("--open") == {"ada": (2, 33), "bob": (1, 21)}
    meter.audit()
    assert "has not ended" in meter.command("close", *JANUARY, "--name", "jan", expect=1)

    meter.end_month()
    assert meter.cents() == {"ada": (2, 33), "bob": (1, 21)}
    meter.audit()
    meter.close()
    ada, bob = meter.rows("--period", "jan")
    assert (ada["sum"], ada["max"], ada["distinct"], bob["max"]) == (
        {"cents": 33},
        {"cents": 30},
        {"user": 2},
        {"cents": 21},
    )
    assert not {"partial", "unsettled"} & {*ada, *bob}
    assert read_journal(meter.run.pipeline).counted_open() == []
    meter.audit()


@cases_in_ci(1)
@pytest.mark.parametrize("mode", MODES)
def test_a_new_aggregate_gets_its_open_month(simulate, mode):
    meter = Gateway(simulate, MODES[mode])
    meter.send(100)
    meter.send(5, user="gone")
    meter.change_file("[[aggregate]]", f'{ADDED}running = "2 s"\n[[aggregate]]')
    assert "monthly: 0 of 1 row differ" in meter.recount()
    assert meter.cents("--open", aggregate="by_user") == {"u1": (1, 200), "gone": (1, 10)}
    meter.send(10)
    rows = meter.rows("--open", aggregate="by_user")
    assert [(row["sum"]["cents"], row["max"]["cents"], row["open"]) for row in rows] == [
        (10, 10, True),
        (220, 200, True),
    ]
    assert meter.cents("--open", "--group-by", "month", aggregate="by_user") == {"": (3, 230)}
    assert "0 of 2 rows differ" in meter.recount()
    meter.command("explain", "by_user", *JANUARY)
    meter.audit()

    meter.end_month()
    assert meter.cents(aggregate="by_user") == {"u1": (2, 220), "gone": (1, 10)}
    meter.audit()
    meter.close()
    assert meter.cents("--period", "jan", aggregate="by_user") == {"u1": (2, 220), "gone": (1, 10)}
    meter.audit()


@cases_in_ci(1)
@pytest.mark.parametrize("mode", ["inline", "ingest"])
def test_events_that_a_recount_takes_in_count_once(simulate, mode):
    meter = Gateway(simulate, MODES[mode])
    meter.send(100)
    meter.send(10, id="trial", env="trial")
    meter.send(1, id="trial", env="trial")
    meter.change_file('one_of = ["live"]', 'one_of = ["trial"]')
    meter.recount("--accept", "takes_out")
    assert meter.cents("--open") == {"ada": (1, 20)}
    meter.send(10, id="trial", env="trial")
    assert meter.cents("--open") == {"ada": (1, 20)}
    meter.audit()


@cases_in_ci(1)
@pytest.mark.parametrize("running", ["", 'running = "2 s"\n'], ids=["without running totals", "with them"])
def test_a_rebuild_can_follow_in_the_same_month(simulate, running):
    meter = Gateway(simulate)
    meter.send(100)
    meter.send(5, user="gone")
    meter.send(1, env="trial")
    meter.change_file("[[aggregate]]", f"{ADDED}{running}[[aggregate]]")
    meter.change_file('one_of = ["live"]', 'one_of = ["live", "trial"]')
    meter.recount()
    meter.send(10)
    meter.command("view", "--once")
    meter.run.file.write_text(f"generation = 2\n{meter.run.file.read_text()}")
    meter.command("rebuild", "--reason", "a rehearsal", "--yes")
    meter.end_month()
    meter.close()
    assert meter.cents("--period", "jan", aggregate="by_user") == {"u1": (3, 222), "gone": (1, 10)}


def test_close_does_not_apply_a_later_price_unasked(simulate):
    meter = Gateway(simulate)
    meter.send(100)
    meter.change_price(3)
    meter.recount()
    meter.change_price(4)
    meter.end_month()
    assert "was counted by other code" in meter.command("close", *JANUARY, "--name", "jan", expect=1)
    assert meter.cents() == {"ada": (1, 300)}


def test_the_month_stays_open_if_kafka_has_deleted_its_records(simulate):
    meter = Gateway(simulate)
    meter.send(100)
    meter.send(10)
    meter.change_price(3)
    meter.run.delete_before(meter.run.pipeline.first_topic, 1)
    assert "is open, and is left out" in meter.recount()
    assert meter.cents("--open") == {"ada": (2, 220)}


def _miss_a_record(patch: pytest.MonkeyPatch) -> None:
    but_the_first = "counted_at > (SELECT min(counted_at) FROM by_jobs)"
    patch.setattr(job_state, "_COUNTED", job_state._COUNTED.replace("counted_at IS NOT NULL", but_the_first))


def _change_adjustments(patch: pytest.MonkeyPatch, change: Callable[[Any], Any]) -> None:
    of_open = recount_differences._of_open
    patch.setattr(recount_differences, "_of_open", lambda *given, **named: change(of_open(*given, **named)))


def _total_beside_the_result(needed: Any) -> Any:
    values = {("sum", "cents"): 330, ("max", "cents"): 300, ("distinct", "user"): 1}
    return needed._replace(total=replace(Total.of_values(2, values), is_partial=True))


@pytest.mark.parametrize(
    ("plant", "finding"),
    [
        (_miss_a_record, "the job's count and the adjustments differ from the records"),
        (lambda patch: _change_adjustments(patch, lambda needed: needed._replace(unsettled=())), "has no mark"),
        (lambda patch: _change_adjustments(patch, _total_beside_the_result), "the job's result will have records"),
    ],
)
def test_the_audit_finds_a_wrong_adjustment_while_the_window_is_open(simulate, plant, finding):
    meter = Gateway(simulate)
    meter.send(100)
    meter.send(10)
    meter.change_price(3)
    with pytest.MonkeyPatch.context() as patch:
        plant(patch)
        meter.recount()
    assert finding in meter.command("audit", expect=1)


@cases_in_ci(1)
@full_suite_only
@pytest.mark.parametrize(
    ("seed", "rules"),
    [
        (1, Rules(is_inline=True, has_running=True)),
        (2, Rules(remembers=True, zone="Europe/Berlin")),
        (3, Rules(has_ids=False, has_running=True)),
    ],
)
def test_a_month_with_several_changes_and_recounts_equals_the_model(seed, rules):
    random = Random(seed)
    kinds = ("upgrade", "recount", "query", "void", "upgrade", "upgrade", "late", "recount", "query", "follow", "audit")
    in_the_month = [Step(kind, random.randrange(1000)) for kind in kinds]
    after_it = [
        Step(kind, random.randrange(1000)) for kind in ("query", "explain", "close", "periods", "follow", "audit")
    ]
    steps = (Step("days", seed, days=9), *in_the_month, Step("days", seed, days=33), *after_it)
    outcome = running.simulate(Plan(seed, rules, steps))
    assert not outcome.fault, outcome
