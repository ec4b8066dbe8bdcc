"""A retry with another event time counts once after the cure that `close` names, also where Kafka has deleted it."""

import json
import re
import shlex
import shutil

import pytest

from surecount.audit.follow.retries import RetrySearch
from surecount.audit.proofs.copies import earlier
from surecount.audit.subtotals.store import Subtotals
from surecount.history.stores import SUBTOTALS
from tests.simulation.histories.rules import ms_of
from tests.simulation.meter import JANUARY, Meter
from tests.simulation.owner import FEBRUARY
from tests.support.examples import cases_in_ci, few_cases

PIPELINE = """
[source]
topics = ["NAME.in"]
event_id = "id"
{settings}

[view]
store = "sqlite:///shop.db"

[[aggregate]]
name = "monthly"
key = ["customer"]
sum = ["amount"]
window = "1 month"
"""
INLINE, INGEST = 'deduplicate = "inline"', 'deduplicate = "ingest"'
OWN_TIME = '\nevent_time = { field = "ts", unit = "ms" }'
MODES = pytest.mark.parametrize("mode", [INLINE, INGEST], ids=["inline", "ingest"])
CLOSE_JANUARY = ("close", *JANUARY, "--name", "jan", "--audit", "follow")
CLOSE_FEBRUARY = ("close", *FEBRUARY, "--name", "feb", "--audit", "follow")
VOID_COPIES = ("void", "--accept", "copies", "--reason", "retries", "--yes")


class Team(Meter):
    """Its raw topic keeps ``raw_days``, and its other topics ``own_days``. It may run `serve`."""

    def __init__(self, simulate, settings, *, raw_days=7, own_days=69, serves=True):
        super().__init__(lambda _: simulate(PIPELINE.format(settings=settings)))
        self.keep(own_days, *self.kept_days().keys() & {"clean", "dropped", "results", "corrections", "rejects"})
        self.keep(raw_days, "in")
        self.world, self._serves, self._needs_view = self.run.world, serves, own_days == 7
        (self.world.folder / "follow").mkdir()

    def on(self, day, *events, after_silence=False):
        """Send pairs of an id and an amount at noon of a day. Each start of the audit is also a restart."""
        self.world.advance(ms_of(f"2025-{day}T12:00:00Z") - self.world.now_ms)
        self.world.kafka.apply_retention()
        if not after_silence:
            self.send(0, customer="clock")  # the job drops any copy until event time has passed the horizon
        for event_id, amount in events:
            self.send(amount, id=event_id)
        if self._needs_view:
            self.command("view", "--once")
        if self._serves:
            assert self.follow() == []

    def cure(self, *close):
        """Run the first command of the refusal."""
        refusal = self.refusal(*close)
        verb, _, *arguments = shlex.split(re.search(r"`surecount (.*?)`", refusal)[1])
        self.command(verb, *arguments, "--yes")
        if self._needs_view:
            self.command("view", "--once")
        return refusal

    def billed(self, *close):
        """Close a period, which must be proven."""
        closed = self.ask(*close)
        assert (closed["accepted"], closed["audit"]["unproven"]) == ([], [])
        return closed["totals"]["monthly"]["sum"]["amount"]

    def lose_subtotals(self):
        shutil.rmtree(self.run.cluster.installation.stack.savepoints_dir / SUBTOTALS)


@cases_in_ci(2)
@few_cases(1)
@pytest.mark.parametrize(
    ("settings", "own_days"),
    [(INLINE, 69), (INGEST + OWN_TIME, 7), (INLINE + OWN_TIME, 7), (INGEST, 69)],
    ids=["inline", "ingest, all topics short", "inline, all topics short", "ingest"],
)
def test_retries_that_kafka_has_deleted_are_taken_out(simulate, settings, own_days):
    team = Team(simulate, settings, own_days=own_days)
    team.on("01-02", ("a", 900), ("b", 50), ("a", 900))
    team.on("01-04", ("a", 900), ("a", 900), ("c", 3))
    team.on("01-20", ("a", 900), ("b", 50))
    team.on("02-02")

    refusal = team.cure(*CLOSE_JANUARY)
    assert "2 ids count twice" in refusal and 'id "a"' in refusal
    assert team.billed(*CLOSE_JANUARY) == 953
    assert "3 events were void already" in team.command(*VOID_COPIES)
    assert team.follow() == []


@cases_in_ci(2)
@few_cases(1)
@pytest.mark.parametrize(
    ("mode", "day"),
    [(INGEST, "02-27"), (INLINE, "02-10"), (INLINE, "02-27"), (INGEST, "02-10")],
    ids=["ingest, in Kafka", "inline, deleted", "inline, in Kafka", "ingest, deleted"],
)
def test_a_retry_of_a_closed_period_is_taken_out_of_the_next(simulate, mode, day):
    team = Team(simulate, mode)
    team.on("01-15", ("a", 900), ("a", 900))
    team.on("02-02", ("b", 50))
    assert team.billed(*CLOSE_JANUARY) == 900

    team.on(day, ("a", 900))
    team.on("03-02")
    assert 'id "a"' in team.cure(*CLOSE_FEBRUARY)
    assert team.billed(*CLOSE_FEBRUARY) == 50
    assert team.ask("query", "monthly", "--period", "jan", "--adjustments")["rows"] == []


@cases_in_ci(1)
@few_cases(1)
@MODES
def test_the_first_record_stays_if_kafka_has_both_but_no_recount_can_run(simulate, mode):
    team = Team(simulate, mode)
    team.on("01-02", ("b", 50))
    team.on("01-28", ("a", 900))
    team.on("01-31", ("a", 900))
    team.on("02-02")

    assert "surecount recount" not in team.cure(*CLOSE_JANUARY)
    assert team.billed(*CLOSE_JANUARY) == 950


@cases_in_ci(1)
@few_cases(1)
@pytest.mark.parametrize("mode", [INGEST, INLINE], ids=["ingest", "inline"])
def test_without_serve_the_last_close_has_stored_the_ids_for_a_late_one(simulate, mode):
    team = Team(simulate, mode, raw_days=69, serves=False)
    team.on("01-03", ("a", 900))
    team.on("02-02", ("a", 900), ("b", 50))
    assert team.billed(*CLOSE_JANUARY) == 900

    team.on("04-05")
    team.command("audit")  # it removes the files that have expired
    team.cure(*CLOSE_FEBRUARY)
    assert team.billed(*CLOSE_FEBRUARY) == 50


@cases_in_ci(1)
@few_cases(1)
@MODES
def test_a_retry_that_the_job_has_dropped_is_no_reason_to_refuse(simulate, mode):
    team = Team(simulate, mode, own_days=7)
    team.on("01-02", ("a", 900))
    team.on("01-06", ("a", 900), after_silence=True)
    team.on("02-02")
    assert team.billed(*CLOSE_JANUARY) == 900


def test_without_serve_the_clean_topic_shows_the_retries_of_a_short_raw_topic(simulate):
    team = Team(simulate, INGEST, serves=False)
    team.on("01-05", ("a", 900), ("b", 50))
    team.on("01-10", ("b", 50))
    team.on("02-02", ("c", 3))
    team.cure(*CLOSE_JANUARY)
    assert team.billed(*CLOSE_JANUARY) == 950

    team.on("02-10", ("a", 900))
    team.on("03-02")
    team.cure(*CLOSE_FEBRUARY)
    assert team.billed(*CLOSE_FEBRUARY) == 3


@cases_in_ci(1)
@few_cases(1)
@MODES
def test_deleted_ids_that_nobody_has_compared_are_a_doubt(simulate, mode):
    team = Team(simulate, mode, own_days=7)
    team.on("01-02", ("a", 900))
    team.lose_subtotals()
    team.on("01-20", ("a", 900))
    team.on("02-02")

    assert "may count again unseen" in team.refusal(*CLOSE_JANUARY)
    assert re.search(r"(?m)^evidence.*missing: .*once", team.command(*CLOSE_JANUARY, "--accept", "unaudited"))


def test_the_search_catches_up_after_an_outage_of_the_store(simulate, monkeypatch):
    team = Team(simulate, INLINE)
    with monkeypatch.context() as outage:
        outage.setattr(Subtotals, "write", lambda *_, **__: False)
        team.on("01-02", ("a", 900))
    team.on("01-05", ("a", 900))
    team.on("02-02")
    team.cure(*CLOSE_JANUARY)
    assert team.billed(*CLOSE_JANUARY) == 900


def test_after_an_upgrade_the_first_search_finds_retries_by_their_stored_ids(simulate, monkeypatch):
    team = Team(simulate, INLINE)
    with monkeypatch.context() as earlier_release:
        earlier_release.setattr(RetrySearch, "run_if_due", lambda *_: None)
        team.on("01-02", ("a", 900))
        team.on("01-10", ("a", 900))
    team.on("02-02")

    refusal = team.refusal(*CLOSE_JANUARY)
    assert "1 id counts twice" in refusal and "only your billing system can credit" in refusal
    assert "surecount void" not in refusal and "unseen" not in refusal


def test_lost_ids_of_a_closed_period_are_a_doubt_for_the_next(simulate):
    team = Team(simulate, INLINE, raw_days=45, serves=False)
    team.on("01-05", ("a", 900))
    team.on("01-25")
    team.on("02-02", ("a", 900))
    team.billed(*CLOSE_JANUARY)
    team.lose_subtotals()
    team.on("03-02")
    assert "an event of jan may count again unseen" in team.refusal(*CLOSE_FEBRUARY)


def test_a_quiet_period_searches_the_whole_month_before_and_a_recount_outdates_its_refusal(simulate, monkeypatch):
    monkeypatch.setattr(earlier, "LEAST_RECORDS", 0)
    team = Team(simulate, INLINE, raw_days=69, serves=False)
    assert "names no copies" in team.refusal(*VOID_COPIES)
    team.on("01-05", ("a", 900))
    for number in range(20):
        team.run.produce("shop.in", json.dumps({"id": f"busy{number}", "customer": "ada", "amount": 0}))
    team.on("02-02", ("a", 900))
    team.on("03-02")

    assert "surecount recount" in team.cure(*CLOSE_FEBRUARY)
    assert "has come after `close`" in team.refusal(*VOID_COPIES)


def test_a_rebuild_keeps_the_first_record_of_a_voided_retry(simulate):
    team = Team(simulate, INLINE, raw_days=400, own_days=400, serves=False)
    team.on("01-20", ("first", 900))
    team.on("01-23", ("first", 900))
    team.on("02-02")
    team.refusal(*CLOSE_JANUARY)
    team.command(*VOID_COPIES)
    team.run.file.write_text(team.run.file.read_text().replace('name = "shop"\n', 'name = "shop"\ngeneration = 2\n'))
    team.command("rebuild", "--reason", "a test", "--yes")
    assert team.ask(*CLOSE_JANUARY)["totals"]["monthly"]["sum"] == {"amount": 900}
