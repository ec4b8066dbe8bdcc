"""There is always a way back: after one `rebuild`, the numbers are exact, and void events stay out."""

import json
import re
import sqlite3
from contextlib import closing
from functools import partial
from itertools import count

import pytest

from surecount.cluster.kafka.refusals import NoBrokerError
from surecount.history.journal.writing import InterruptedWriteError
from tests.simulation.histories.rules import DAY
from tests.simulation.meter import FORGETS, JANUARY
from tests.simulation.owner import FEBRUARY, INGEST, INLINE, MODES, NO_IDS, REBUILD, Owner
from tests.support.examples import cases_in_ci


@cases_in_ci(3)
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


@cases_in_ci(1)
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


@cases_in_ci(1)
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
    owner = Owner(simulate, f"{INLINE}\n{FORGETS}")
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


def test_old_events_are_recounted_in_a_month_that_a_silent_partition_keeps_open(simulate):
    owner = Owner(partial(simulate, partitions=2), f'{INLINE}\n{FORGETS}\nidle_after = "5 min"', has_past=False)
    owner.skip_to("2025-01-12")
    last = {"id": "last", "ts": owner.world.now_ms, "customer": "ada", "env": "live", "amount": 1}
    owner.run.produce("shop.in", json.dumps(last), partition=1)
    owner.world.advance(22 * DAY)
    owner.set_generation(2)
    assert owner.run.attempt(*REBUILD, kill_after_ms=4_000).killed
    assert owner.cluster.settle() and "rebuild" not in owner.kinds()
    owner.send(700, at="2025-01-02")
    assert len(owner.world.kafka.records("shop.g2.rejects")) == 1
    owner.send(0, customer="clock")

    owner.rebuild()

    owner.skip_to("2025-02-04")
    assert [row["sum"]["amount"] for row in owner.rows()] == [701]


@pytest.mark.parametrize("error", [NoBrokerError, InterruptedWriteError])
def test_a_rebuild_does_not_switch_if_kafka_fails_in_its_recount(simulate, monkeypatch, error):
    def fail(*_):
        raise error("Kafka is down", exit_code=1)

    owner = Owner(simulate, f"{INLINE}\n{FORGETS}", has_past=False)
    owner.send(1)
    owner.skip_to("2025-02-04")
    owner.set_generation(2)
    assert owner.run.attempt(*REBUILD, kill_after_ms=6_000).killed
    assert owner.cluster.settle()
    owner.send(700, at="2025-01-02")

    with monkeypatch.context() as patch:
        patch.setattr("surecount.operate.amend.recount.recount", fail)
        assert "Kafka is down" in owner.refusal(*REBUILD)
    assert "rebuild" not in owner.kinds()
    owner.rebuild()
    assert [row["sum"]["amount"] for row in owner.rows()] == [701]


def test_an_open_month_that_lacks_old_events_is_named_with_its_recount(simulate):
    owner = Owner(simulate, f"{INLINE}\n{FORGETS}", has_past=False)
    owner.skip_to("2025-01-20")
    owner.send(1)
    owner.set_generation(2)
    assert owner.run.attempt(*REBUILD, kill_after_ms=6_000).killed
    assert owner.cluster.settle()
    owner.send(700, at="2025-01-02")
    assert len(owner.world.kafka.records("shop.g2.rejects")) == 1

    said = " ".join(owner.command(*REBUILD).split())

    [advised] = re.findall(r"is still open, .*? run `surecount recount PIPELINE ([^`]* monthly [^`]*)`", said)
    owner.skip_to("2025-02-04")
    assert [row["sum"]["amount"] for row in owner.rows()] == [1]
    owner.command("recount", *advised.split(), "--yes")
    assert [row["sum"]["amount"] for row in owner.rows()] == [701]


@cases_in_ci(1)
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
    monkeypatch.setattr("surecount.operate.amend.void.fingerprints", lambda *_: ())  # as 0.3.0 has written it
    owner = Owner(simulate, NO_IDS)
    owner.mirror()
    owner.set_generation(2)
    refusal = owner.refusal("rebuild", "--reason", "moved", "--dry-run")
    assert "shop.in:0:1 of void-1" in refusal and "--accept not_found" in refusal
    assert not owner.cluster.running


def test_a_generation_needs_its_own_topics_and_one_set_of_rules(simulate):
    owner = Owner(simulate, has_past=False)
    owner.edit("[topics]\n", '[topics]\nresults = "shop.results"\n')
    owner.set_generation(2)
    assert "topics.results" in owner.refusal(*REBUILD)
    owner.edit('results = "shop.results"\n', "")
    owner.rebuild()
    owner.edit('["live"]', '["eu"]')
    assert "`generation = 3`" in owner.refusal(*REBUILD)
