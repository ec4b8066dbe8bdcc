"""A reject is open until it is replayed, recounted or dismissed, or its event counts or is void."""

import json
import re
from unittest import mock

import pytest

from surecount.cluster.kafka import topics
from surecount.fates.rejects import covered, tally
from surecount.fates.rejects.of_period import outstanding
from surecount.history.journal.reading import read_journal
from surecount.model import config
from surecount.model.spec import NEVER
from surecount.operate.doctor import open_rejects
from tests.simulation.histories.rules import ms_of
from tests.simulation.meter import BEHIND_INGEST, FORGETS, JANUARY, Meter
from tests.simulation.owner import INGEST, INLINE, MODES, Owner

CHECK = 'check = [{ field = "amount", max = 100 }]'
TOO_OLD = ("rejects replay", "--reason", "beyond_horizon")
DISMISS = ("rejects dismiss", "--note", "a test device", "--yes")


def owner_of(simulate, ids):
    return Owner(simulate, f"{ids}\n{CHECK}", has_past=False)


def states(meter, *more):
    """The amount and the state of each reject, the oldest first."""
    assert meter.run.cluster.settle()
    lines = meter.run.attempt("rejects list", "--all", "--json", *more).out.splitlines()
    return [(json.loads(one["value"])["amount"], one["state"]) for one in map(json.loads, lines)]


def of_january(meter):
    pipeline = config.load(meter.run.file)
    bounds = ms_of("2025-01-01T00:00:00Z"), ms_of("2025-02-01T00:00:00Z")
    return outstanding(pipeline, read_journal(pipeline), pipeline.spec().aggregates, *bounds)


@MODES
def test_a_replay_settles_rejects_for_good_and_one_that_fails_again_is_one_item(simulate, ids):
    owner = owner_of(simulate, ids)
    owner.send(500)
    owner.send(5_000)
    owner.upgrade("max = 100", "max = 1000")
    owner.command("rejects replay")
    for date in ("2025-01-02", "2025-01-12"):  # by then Kafka has forgotten the replay's offsets
        owner.skip_to(date)
        assert sorted(states(owner)) == [(500, "replayed"), (5_000, "open"), (5_000, "replayed")]
        counted = owner.ask("rejects count")
        assert (counted["total"], counted["open"], counted["settled"]) == (1, 1, 2)


@pytest.mark.parametrize("ids", [INLINE, INGEST], ids=["inline", "ingest"])
def test_a_reject_is_settled_when_its_event_counts_or_is_void(simulate, ids):
    owner = owner_of(simulate, ids)
    for amount in (101, 102, 103):
        owner.send(amount, id=f"of {amount}")
    owner.send(1, id="of 101")
    owner.command("void", "--id", "of 102", "--reason", "a test", "--yes")
    assert sorted(states(owner)) == [(101, "counted"), (102, "void"), (103, "open")]
    assert of_january(owner).reasons == {"above_maximum": 1}


@MODES
def test_a_recount_settles_the_rejects_that_it_has_counted(simulate, ids):
    owner = owner_of(simulate, ids)
    owner.send(500)
    owner.send(5_000)
    owner.upgrade("max = 100", "max = 1000")
    owner.skip_to("2025-02-03")
    owner.skip_to("2025-02-04")
    owner.command("recount", *JANUARY, "--reason", "a test", "--yes")
    assert sorted(states(owner)) == [(500, "recounted"), (5_000, "open")]


@pytest.mark.parametrize("is_large", [False, True], ids=["by digests", "by range"])
def test_a_dismissal_covers_only_the_chosen_rejects_that_existed(simulate, monkeypatch, is_large):
    if is_large:
        monkeypatch.setattr(covered, "MAX_DIGESTS", 0)
    owner = owner_of(simulate, INLINE)
    owner.send(101, at="2024-12-31")
    owner.send(102)
    owner.send("many")
    assert "--yes" in owner.command(*DISMISS[:-1], expect=2)
    done = owner.ask(*DISMISS, "--reason", "above_maximum", *JANUARY)
    assert done == {"id": "dismiss-1", "total": 1, "by_reason": {"above_maximum": 1}}
    owner.send(103, ts=json.loads(owner.run.read("shop.in")[-1].value())["ts"] - 1)
    expected = {101: "open", 102: "dismissed", "many": "open", 103: "open"}
    assert dict(states(owner)) == expected

    found = of_january(owner)
    assert found.reasons == {"above_maximum": 1, "mistyped_field": 1}
    assert [(one.id, one.note, one.reasons) for one in found.dismissed] == [
        ("dismiss-1", "a test device", {"above_maximum": 1})
    ]
    assert "dismissed: 1 reject, above_maximum" in owner.command("journal")
    owner.command("audit")
    assert owner.follow() == []


@MODES
def test_a_dismissal_survives_a_rebuild(simulate, ids):
    owner = owner_of(simulate, ids)
    owner.send(500)
    owner.command(*DISMISS)
    owner.rebuild()
    owner.send(600)
    assert sorted(states(owner)) == [(500, "dismissed"), (600, "open")]
    owner.command("audit")


def test_a_reject_belongs_to_its_event_time_or_else_to_its_kafka_timestamp(simulate):
    meter = Meter(simulate)
    meter.send(1, at="2025-03-05")
    meter.send(2, ts="noon", customer="bob")
    assert states(meter, *JANUARY) == [(1, "open"), (2, "open")]  # the first may be of January, too
    assert states(meter, "--from", "2025-02-01", "--to", "2025-03-01") == []
    assert states(meter, "--from", "2025-03-01") == [(1, "open")]
    assert meter.ask("rejects count", "--by", "customer")["rejects"] == [
        {"reason": "event_time_ahead", "value": "ada", "count": 1},
        {"reason": "mistyped_field", "value": "bob", "count": 1},
    ]


def test_a_replay_does_not_send_what_is_dismissed(simulate):
    owner = owner_of(simulate, INLINE)
    owner.send(500)
    owner.command(*DISMISS)
    owner.send(600)
    owner.upgrade("max = 100", "max = 1000")
    assert [one["count"] for one in owner.ask("rejects replay")["replayed"]] == [1]
    owner.skip_to("2025-02-03")
    assert [row["sum"]["amount"] for row in owner.rows()] == [600]


@pytest.mark.parametrize("mode", ['deduplicate = "inline"', BEHIND_INGEST], ids=["inline", "ingest"])
def test_a_replay_withholds_for_good_what_it_cannot_check(simulate, mode):
    meter = Meter(simulate, "[state]\nbuckets = 1\n", source=f"{mode}\n{FORGETS}")
    meter.keep(400, "rejects")
    meter.send(1_000, id="twice")
    meter.live_until("2025-01-25")
    meter.send(1_000, id="twice", ts=ms_of("2025-01-01T00:01:00Z"))
    assert states(meter) == [(1_000, "open")]

    first = meter.ask(*TOO_OLD, expect=1)
    assert (first["replayed"], first["withheld"]) == ([], 1)
    assert [entry["id"] for entry in meter.ask("journal")] == ["withhold-1"]
    # Its offsets expire, and Kafka forgets that it has ever deleted anything.
    meter.live_until("2025-02-10")
    with mock.patch("surecount.fates.rejects.event_search.deleted_until_ms", return_value=NEVER):
        assert "surecount rejects dismiss" in meter.refusal(*TOO_OLD)
    assert (meter.run.read("shop.replay"), states(meter)) == ([], [(1_000, "open")])

    meter.command(*DISMISS)
    assert meter.ask(*TOO_OLD)["replayed"] == []


def test_a_replay_sends_what_the_job_remembers_although_kafka_has_deleted_records(simulate):
    meter = Meter(simulate, source=f'deduplicate = "inline"\nremember = "60 d"\n{CHECK}')
    meter.keep(400, "rejects")
    meter.send(500)
    meter.live_until("2025-01-20")
    meter.upgrade("max = 100", "max = 1000")
    assert meter.ask("rejects replay")["replayed"][0]["count"] == 1
    assert states(meter) == [(500, "replayed")]


def test_status_and_the_monitor_show_what_is_open(simulate):
    owner = owner_of(simulate, INLINE)
    for amount in (101, 102):
        owner.send(amount, id=f"of {amount}")
    owner.send(1, id="of 101")
    found = open_rejects.of_cluster(owner.run.flink, owner.kafka)
    assert found == {"shop": tally.Tally({"above_maximum": 1})}
    assert 'surecount_open_rejects{pipeline="shop"} 1.0' in owner.command("monitor", "--once")
    owner.command(*DISMISS)
    assert 'surecount_open_rejects{pipeline="shop"} 0.0' in owner.command("monitor", "--once")


def test_a_tally_reads_only_so_much_and_says_what_it_has_left(simulate, monkeypatch):
    owner = owner_of(simulate, INLINE)
    for amount in range(101, 111):
        owner.send(amount, id=f"of {amount}")
    owner.send(1, id="of 110")
    pipeline = config.load(owner.run.file)
    journal = read_journal(pipeline)
    monkeypatch.setattr(tally, "MAX_SEARCHED", 5)
    assert str(tally.Tallies(pipeline, stays=False).now(journal)) == "at most 10 open rejects"

    # A service searches in the background.
    with mock.patch.object(tally.threading, "Thread") as thread:
        tallies = tally.Tallies(pipeline)
        tallies.now(journal)
    thread.call_args.kwargs["target"](*thread.call_args.kwargs["args"])
    owner.world.advance(60_000)
    with mock.patch.object(tally.threading, "Thread"):
        assert str(tallies.now(journal)) == "9 open rejects"
        with mock.patch.object(tally.Tallies, "_items", side_effect=AssertionError("nothing has changed")):
            assert tallies.now(journal).total == 9

    monkeypatch.setattr(tally, "MAX_REJECTS", 6)
    found = tally.Tallies(pipeline, stays=False).now(journal)
    assert found.has_older and 0 < found.total <= 6


def test_a_dismissal_shows_at_once_even_after_a_slow_look(simulate):
    owner = owner_of(simulate, INLINE)
    owner.send(101)
    pipeline = config.load(owner.run.file)
    tallies, look = tally.Tallies(pipeline), tally.Tallies._look

    def slow_look(*arguments):
        owner.world.advance(60_000)
        return look(*arguments)

    with mock.patch.object(tally.Tallies, "_look", slow_look):
        assert tallies.now(read_journal(pipeline)).total == 1
    owner.command(*DISMISS)
    assert tallies.now(read_journal(pipeline)).total == 0


def test_after_a_rebuild_the_books_have_only_the_duplicates_that_were_sent(simulate):
    owner = owner_of(simulate, INLINE)
    for amount in range(101, 105):
        owner.send(amount)
    for _ in range(2):
        owner.send(1, id="twice")
    owner.upgrade("max = 100", "max = 1000")
    owner.command("rejects replay")
    assert owner.cluster.settle()
    owner.rebuild()
    report = owner.ask("audit")
    assert [(books["records_in"], books["duplicates"]) for books in report["books"]] == [(6, 1)] * 2
    assert (report["ingest"]["raw_in"], report["ingest"]["duplicates"]) == (6, 1)


def test_a_replay_withholds_an_event_if_the_list_of_its_copies_is_lost_and_a_recount_settles_it(simulate):
    owner = Owner(simulate, f"{INLINE}\n{FORGETS}", has_past=False, more="[state]\nbuckets = 1\n")
    owner.send("junk")
    owner.send(7, id="twice")
    for date in ("2025-02-03", "2025-02-04"):
        owner.skip_to(date)
    for topic in ("shop.dropped", "shop.rejects"):
        for (_, partition), (_, end) in topics.offsets(owner.kafka, [topic]).items():
            owner.world.kafka.log(topic, partition).delete_before(end)
    owner.send(7, id="twice", at="2025-01-01")

    advised = re.findall(r"`surecount (recount) PIPELINE ([^`]+)`", owner.refusal(*TOO_OLD))
    assert len(advised) == 2
    owner.command("recount", *JANUARY, "--reason", "a test", "--yes")
    assert owner.ask(*TOO_OLD)["withheld"] == 0
