"""There is always a way back: after one `rebuild`, the numbers are exact, and void events stay out."""

import json
import math
import re
import sqlite3
from contextlib import closing
from itertools import count

import pytest

from surecount import Client
from tests.simulation import commands
from tests.simulation.histories.rules import ms_of
from tests.simulation.losses import lose_state, mirror
from tests.simulation.meter import JANUARY, Meter

KEPT = '[topics]\nretention = "400 d"\n'
INLINE, INGEST, NO_IDS = 'event_id = "id"\ndeduplicate = "inline"', 'event_id = "id"', ""
MODES = pytest.mark.parametrize("ids", [INLINE, INGEST, NO_IDS], ids=["inline", "ingest", "no ids"])
FEBRUARY = ("--from", "2025-02-01", "--to", "2025-03-01")
REBUILD = ("rebuild", "--reason", "a test", "--yes")
TRUTH = ("shop.in", "shop.replay", "shop.journal", "shop.periods")


class Owner(Meter):
    """January has 3 and is closed. February has 30 so far, and 400 of another env. Each has a void of 9,000."""

    def __init__(self, simulate, ids=INLINE, *, has_past=True, more=""):
        super().__init__(lambda toml: simulate(toml.replace('event_id = "id"', ids)), KEPT + more)
        self.ids, self.world, self.cluster = ids, self.run.world, self.run.cluster
        if not has_past:
            return
        self.send(1)
        self.void(self.send(9_000))
        self.send(2)
        self.skip_to("2025-02-03")
        self.close()
        self.send(10, id="twice")
        self.void(self.send(9_000))
        self.send(400, env="eu")
        self.send(20)
        if ids:
            self.send(10, id="twice")

    def skip_to(self, date):
        self.world.advance(ms_of(f"{date}T12:00:00Z") - self.world.now_ms)
        self.send(0, customer="clock")

    def void(self, event_id):
        [record] = [one for one in self.world.kafka.records("shop.in") if json.loads(one.value())["id"] == event_id]
        named = ("--id", event_id) if self.ids else ("--origin", f"shop.in:0:{record.offset()}")
        self.command("void", *named, "--reason", "a test event", "--yes", "--wait", 0)

    def edit(self, old, new):
        text = self.run.file.read_text()
        assert old in text
        self.run.file.write_text(text.replace(old, new))

    def set_generation(self, number):
        text = re.sub(r"generation = \d+\n", "", self.run.file.read_text())
        self.run.file.write_text(text.replace('name = "shop"\n', f'name = "shop"\ngeneration = {number}\n', 1))

    def rebuild(self, number=2, *arguments):
        self.set_generation(number)
        return self.ask(*REBUILD, *arguments)

    def lose_state(self):
        lose_state(self.cluster)

    def mirror(self, **options):
        mirror(self.world, self.cluster, self.kafka, TRUTH, **options)

    def statement(self):
        self.command("periods export", "jan", "--output", "jan.jsonl")
        return (self.world.folder / "jan.jsonl").read_bytes()

    def rows(self, aggregate="monthly"):
        self.command("view", "--once")
        return self.ask("query", aggregate, "--key", "customer=ada")["rows"]

    def close_february(self):
        """Returns the sum and the maximum, which must be proven."""
        self.skip_to("2025-03-03")
        closed = self.ask("close", *FEBRUARY, "--name", "feb")
        assert (closed["accepted"], closed["audit"]["unproven"]) == ([], [])
        [row] = self.ask("query", "monthly", "--period", "feb", "--key", "customer=ada")["rows"]
        return row["sum"]["amount"], row["max"]["amount"]

    def kinds(self):
        return [entry["kind"] for entry in self.ask("journal")]

    def status(self):
        return commands.run(self.world, self.cluster, "status")

    def failed_checks(self):
        done = self.run.attempt("doctor", "--json")
        return {row["id"] for row in done.json() if row["state"] == "fail"}


@MODES
@pytest.mark.parametrize("event", ["lose_state", "mirror", "corrected rule"])
def test_one_rebuild_makes_the_month_exact_and_keeps_voids_and_statements(simulate, ids, event):
    owner = Owner(simulate, ids)
    statement = owner.statement()
    owner.command("view", "--once")
    if event == "corrected rule":
        owner.edit('["live"]', '["live", "eu"]')
    else:
        getattr(owner, event)()
    done = owner.rebuild()
    assert (done["changed"], done["plan"]["doubts"]) == (True, [])
    assert done["periods"]["jan"]["monthly"]["rows"] == 0
    assert bool(done["stopped"]) == (event == "corrected rule")
    assert owner.statement() == statement
    expected = (430, 400) if event == "corrected rule" else (30, 20)
    assert owner.close_february() == expected
    assert [row["sum"]["amount"] for row in owner.rows()] == [3, expected[0]]
    assert "books balance" in owner.command("audit", "--view")
    later = owner.ask("query", "monthly", "--period", "jan", "--adjustments")
    assert (later["rows"], later["complete"]) == ([], True)


def test_what_differs_from_a_statement_becomes_its_adjustments(simulate):
    owner = Owner(simulate)
    owner.edit('"3 d"', '"30 d"')
    owner.send(50, at="2025-01-31")
    owner.edit('one_of = ["live"] }', 'one_of = ["live"] }, { field = "amount", min = 2 }')
    owner.set_generation(2)
    said = owner.command(*REBUILD)
    assert "rows of monthly differ, by count 0, amount 49" in said
    assert "shop.results → shop.g2.results" in said
    owner.send(100, at="2025-01-31")
    later = owner.ask("query", "monthly", "--period", "jan", "--adjustments")
    assert [(row.get("adjustment", {}).get("id"), row["sum"]["amount"]) for row in later["rows"]] == [
        ("rebuild-5", 49),
        (None, 100),
    ]
    assert (later["totals"]["now"]["sum"]["amount"], later["complete"]) == (152, True)


@pytest.fixture
def widened(simulate):
    """January was closed with 0.2 hours of ada. A rebuild has added 0.1 of bo and -0.3 of cy."""

    def with_hours(toml):
        hours = 'sum = [{ field = "hours", type = "float", default = 0.0 }]'
        return simulate(toml.replace('sum = ["amount"]\nwindow', f"{hours}\nwindow"))

    owner = Owner(with_hours, has_past=False)
    owner.send(1, hours=0.2)
    owner.send(1, hours=0.1, customer="bo", env="eu")
    owner.send(1, hours=-0.3, customer="cy", env="eu")
    owner.skip_to("2025-02-03")
    owner.close()
    owner.edit('["live"]', '["live", "eu"]')
    owner.rebuild()
    return owner


def test_the_float_differences_of_a_rebuild_add_up_exactly(widened):
    later = widened.ask("query", "daily", "--period", "jan", "--adjustments")
    assert later["totals"]["now"]["sum"]["hours"] == math.fsum([0.2, 0.1, -0.3])


def test_a_page_may_end_among_the_differences_of_a_rebuild(widened):
    question = ("query", "daily", "--period", "jan", "--adjustments", "--limit", 1)
    first = widened.ask(*question)
    second = widened.ask(*question, "--after", first["next"])
    assert [row["key"]["customer"] for row in first["rows"] + second["rows"]] == ["bo", "cy"]
    assert second["next"] is None


def test_a_pipeline_changes_its_mode_buckets_and_ids_and_keeps_its_voids(simulate):
    owner = Owner(simulate, INGEST)
    owner.edit(INGEST, INLINE)
    assert "surecount rebuild" in owner.refusal("upgrade", "--yes")
    assert owner.rebuild()["stopped"] == ["shop.ingest", "shop.aggregate"]
    owner.edit('event_id = "id"', 'event_id = { field = "amount", type = "int" }')
    owner.edit("[view]", "[state]\nbuckets = 4\n[view]")
    assert owner.rebuild(3)["plan"]["void_origins"] == 2
    owner.skip_to("2025-03-03")
    assert [row["sum"]["amount"] for row in owner.rows()] == [3, 30]


@MODES
def test_a_void_and_a_close_during_a_rebuild_are_carried_over(simulate, ids):
    owner = Owner(simulate, ids)
    late = owner.send(5_000)
    owner.set_generation(2)
    assert owner.run.attempt(*REBUILD, kill_after_ms=6_000).killed
    assert owner.cluster.settle() and "rebuild" not in owner.kinds()
    assert "generation 1 is still the current one" in owner.refusal("void", "--settle")
    assert [row["sum"]["amount"] for row in owner.rows()] == [3]
    owner.set_generation(1)
    owner.void(late)
    owner.ask("close", "--from", "2025-01-01", "--to", "2025-01-02", "--name", "day", "--aggregate", "daily")
    assert [*owner.rebuild()["periods"]] == ["jan", "day"]
    assert owner.close_february() == (30, 20)


def test_a_rebuild_can_be_killed_at_any_write(simulate):
    owner = Owner(simulate, NO_IDS)
    owner.set_generation(2)
    for write in count(1):
        if not (done := owner.run.attempt(*REBUILD, kill_at=write)).killed:
            break
    assert done.code == 0 and write > 3, done.err
    assert owner.kinds().count("rebuild") == 1
    assert [job.graph.name for job in owner.cluster.running] == ["shop.g2.aggregate"]
    assert owner.close_february() == (30, 20)


@pytest.mark.parametrize("write", [2, 5, 7])
def test_two_rebuilds_at_once_make_one_switch(simulate, write):
    owner, others = Owner(simulate), []
    owner.set_generation(2)

    def prepare(_):
        owner.world.at_write(write, lambda: others.append(owner.run.attempt(*REBUILD)))

    first = owner.run.attempt(*REBUILD, prepare=prepare)
    assert [done.code for done in (first, *others)] == [0, 0], first.err
    assert owner.kinds().count("rebuild") == 1


def test_an_outdated_file_reads_the_current_generation_and_writes_nothing(simulate):
    owner = Owner(simulate)
    owner.command("view", "--once")
    owner.edit('["live"]', '["live", "eu"]')
    owner.rebuild()
    owner.skip_to("2025-03-03")
    owner.set_generation(1)
    writers = [("void", "--id", "e0", "--reason", "x", "--yes"), ("recount", *JANUARY, "--reason", "x", "--yes")]
    writers += [("close", *FEBRUARY, "--name", "feb"), ("start",), ("rejects replay",), ("topics", "--apply")]
    for command in (*writers, REBUILD, ("backup", "kept")):
        assert "`generation = 2`" in owner.refusal(*command), command
    assert "generation" in owner.failed_checks()
    assert [row["sum"]["amount"] for row in owner.rows()] == [3, 430]
    explained = owner.ask("explain", "monthly", "--key", "customer=ada", *FEBRUARY)
    assert explained["verdict"] == "adds_up" and "using generation 2" in explained["notes"][0]
    assert owner.follow() == []
    with closing(sqlite3.connect(owner.world.folder / "shop.db")) as database:
        assert database.execute("""SELECT sum(amount) FROM "~g1~monthly" """).fetchone() == (3,)


def test_events_that_a_recount_had_taken_in_count_again(simulate):
    owner = Owner(simulate)
    owner.send(700, at="2025-01-10")
    owner.send(800, at="2025-02-02", env="eu")
    owner.skip_to("2025-02-04")
    owner.edit('["live"]', '["live", "eu"]')
    owner.command("upgrade", "--yes")
    owner.command("recount", "--from", "2025-01-01", "--to", "2025-02-04", "--reason", "all", "--yes")
    assert any(b"recount" in dict(one.headers())["surecount.entry"] for one in owner.world.kafka.records("shop.replay"))
    owner.rebuild()
    assert owner.close_february() == (1_230, 800)
    assert [row["sum"]["amount"] for row in owner.rows()] == [703, 1_230]


def replay_a_reject(simulate, ids):
    """January has an event of 500, which the first rules rejected. Its id is forgotten by now."""
    source = f'{ids}\ncheck = [{{ field = "amount", max = 100 }}]'
    owner = Owner(simulate, source, has_past=False, more="[state]\nbuckets = 1\n")
    owner.send(500)
    owner.upgrade("max = 100", "max = 1000")
    for date in ("2025-01-08", "2025-01-14", "2025-01-20"):
        owner.skip_to(date)
    return owner


@pytest.mark.parametrize("ids", [INLINE, INGEST], ids=["inline", "ingest"])
@pytest.mark.parametrize("is_during", [False, True], ids=["before", "during"])
def test_a_replay_of_an_earlier_generation_counts_once(simulate, ids, is_during):
    owner = replay_a_reject(simulate, ids)
    if is_during:
        owner.set_generation(2)
        assert owner.run.attempt(*REBUILD, kill_after_ms=6_000).killed
        assert owner.cluster.settle() and "rebuild" not in owner.kinds()
        owner.set_generation(1)
    owner.command("rejects replay")
    owner.rebuild()
    owner.command("rejects replay", "--reason", "beyond_horizon")
    owner.skip_to("2025-02-03")
    assert [row["sum"]["amount"] for row in owner.rows()] == [500]
    owner.command("audit")


@pytest.mark.parametrize("ids", [INLINE, INGEST], ids=["inline", "ingest"])
def test_a_replay_of_the_present_generation_may_have_any_age(simulate, ids):
    owner = Owner(simulate, ids)
    owner.rebuild()
    for date in ("2025-02-12", "2025-02-20"):
        owner.skip_to(date)
    owner.send(700, at="2025-02-01")
    assert owner.ask("rejects replay", "--reason", "beyond_horizon")["replayed"][0]["count"] == 1
    assert owner.close_february() == (730, 700)


def test_a_replayed_reject_counts_once_without_ids(simulate):
    owner = Owner(simulate, 'check = [{ field = "amount", max = 100 }]', has_past=False)
    now_ms = owner.world.now_ms
    for _ in range(2):
        owner.send(500, ts=now_ms, id="same")
    owner.upgrade("max = 100", "max = 1000")
    owner.command("rejects replay")
    for number in (2, 3):
        owner.rebuild(number)
    owner.skip_to("2025-02-03")
    assert [row["sum"]["amount"] for row in owner.rows()] == [1_000]


@pytest.mark.parametrize("how", ["deleted", "mirrored without them"])
def test_no_answer_is_green_without_the_first_raw_records(simulate, how):
    owner = Owner(simulate)
    statement = owner.statement()
    if how == "deleted":
        owner.run.delete_before("shop.in", 3)
    else:
        owner.mirror(skip=lambda record: record.topic() == "shop.in" and record.offset() < 3)
    owner.set_generation(2)
    refusal = owner.refusal(*REBUILD)
    assert "cannot be rebuilt whole" in refusal and "--accept records_gone" in refusal
    assert "rebuild" not in owner.kinds()
    owner.rebuild(2, "--accept", "records_gone")
    owner.skip_to("2025-03-03")
    assert owner.statement() == statement
    assert [row.get("incomplete") for row in owner.rows()] == [True]
    later = owner.ask("query", "monthly", "--period", "jan", "--adjustments", expect=1)
    assert (later["rows"], later["complete"]) == ([], False)
    assert "--accept partial" in owner.refusal("close", *FEBRUARY, "--name", "feb")
    assert owner.ask("close", *FEBRUARY, "--name", "feb", "--accept", "partial")["audit"]["unproven"]


def test_an_old_void_whose_record_has_moved_is_named(simulate, monkeypatch):
    monkeypatch.setattr("surecount.amend.void.fingerprints", lambda *_: ())  # as 0.3.0 has written it
    owner = Owner(simulate, NO_IDS)
    owner.mirror()
    owner.set_generation(2)
    refusal = owner.refusal("rebuild", "--reason", "moved", "--dry-run")
    assert "shop.in:0:1 of void-1" in refusal and "--accept not_found" in refusal
    assert not owner.cluster.running


def test_outputs_without_a_ledger_are_an_alarm(simulate):
    owner = Owner(simulate)
    assert (owner.failed_checks(), owner.status().code) == (set(), 0)
    owner.lose_state()
    assert "run_ledger" in owner.failed_checks()
    assert (status := owner.status()).code == 1 and "surecount rebuild" in " ".join(status.err.split())
    amendments = [("void", "--id", "e0", "--reason", "x", "--yes"), ("recount", *JANUARY, "--reason", "x", "--yes")]
    for command in (*amendments, ("close", *JANUARY, "--name", "again"), ("submit",), ("start",)):
        assert "surecount rebuild" in owner.refusal(*command), command
    assert "`generation = 2`" in owner.refusal(*REBUILD)
    owner.set_generation(2)
    assert "surecount rebuild" in owner.refusal("submit")
    assert Client(owner.run.file).rebuild(reason="lost").id == "rebuild-5"
    assert (owner.failed_checks(), owner.status().code) == (set(), 0)


@pytest.mark.parametrize("ids", [INLINE, NO_IDS], ids=["inline", "no ids"])
def test_markers_and_adjustments_without_a_journal_are_an_alarm(simulate, ids):
    owner = Owner(simulate, ids)
    owner.world.kafka.delete_topic("shop.journal")
    assert "journal" in owner.failed_checks() and owner.status().code == 1
    for command in (
        ("void", "--settle"),
        ("recount", *JANUARY, "--reason", "x", "--yes"),
        ("close", *JANUARY, "--name", "jan"),
    ):
        assert "shop.journal has no entries" in owner.refusal(*command), command
    owner.set_generation(2)
    assert "--accept records_gone" in owner.refusal(*REBUILD)
    owner.rebuild(2, "--accept", "records_gone")
    assert owner.close_february()[0] == (30 if ids else 9_030)  # only markers tell what was void


def test_a_view_does_not_add_other_topics(simulate):
    owner = Owner(simulate)
    owner.command("view", "--once")
    owner.edit("[topics]\n", '[topics]\nresults = "shop.results2"\n')
    owner.command("topics", "--apply")
    assert "other topics would be added" in owner.refusal("view", "--once")


def test_a_generation_needs_its_own_topics_and_one_set_of_rules(simulate):
    owner = Owner(simulate, has_past=False)
    owner.edit("[topics]\n", '[topics]\nresults = "shop.results"\n')
    owner.set_generation(2)
    assert "topics.results" in owner.refusal(*REBUILD)
    owner.edit('results = "shop.results"\n', "")
    owner.rebuild()
    owner.edit('["live"]', '["eu"]')
    assert "`generation = 3`" in owner.refusal(*REBUILD)


@MODES
def test_a_window_that_was_counted_by_two_sets_of_rules_is_marked(simulate, ids):
    owner = Owner(simulate, ids, has_past=False)
    owner.send(1)
    owner.upgrade('["live"]', '["live", "eu"]')
    owner.send(10, env="eu")
    for date in ("2025-02-03", "2025-03-03"):
        owner.skip_to(date)
        owner.send(100)
    assert [row.get("partial") for row in owner.rows()] == [True, None]
    assert "books balance" in owner.command("audit")


@MODES
def test_a_topic_is_retired_when_it_is_read_and_its_numbers_stay_explainable(simulate, ids):
    both = 'topics = ["NAME.in", "NAME.old"]'
    owner = Owner(lambda toml: simulate(toml.replace('topics = ["NAME.in"]', both)), ids, has_past=False)

    def send_old(amount):
        event = {"id": f"old{amount}", "ts": owner.world.now_ms, "customer": "ada", "env": "live", "amount": amount}
        owner.run.produce("shop.old", json.dumps(event))

    send_old(300)
    owner.send(20)
    owner.command("stop")
    send_old(4_000)
    owner.edit(', "shop.old"', "")
    assert "shop.old-0 has records from offset 1 on" in owner.refusal("start")
    owner.edit('["shop.in"]', '["shop.in", "shop.old"]')
    owner.command("start")
    owner.send(1)
    owner.upgrade(', "shop.old"', "")
    send_old(50_000)
    owner.command("rescale", "--parallelism", 2)
    owner.skip_to("2025-02-03")
    assert owner.follow() == []
    assert owner.ask("recount", *JANUARY, "--reason", "check", "--yes")["adjustments"] == 0
    closed = owner.close()
    assert (closed["totals"]["monthly"]["sum"]["amount"], closed["audit"]["unproven"]) == (4_321, [])
    explained = owner.ask("explain", "monthly", "--key", "customer=ada", *JANUARY)
    assert explained["verdict"] == "adds_up" and "came after it was retired" in explained["notes"][0]
    owner.set_generation(2)
    assert "shop.old was counted before" in owner.refusal(*REBUILD)
