"""Whoever remembers more records than Kafka has stops a proof, and a loss of long ago spoils nothing new."""

import json

import pytest
from confluent_kafka import KafkaError

from surecount.history.journal import receipts
from tests.simulation.flink.sources import Source
from tests.simulation.histories.rules import DAY, ms_of
from tests.simulation.kafka.errors import failure
from tests.simulation.kafka.producer import SimulatedProducer
from tests.simulation.losses import lose_state, mirror
from tests.simulation.meter import JANUARY, PIPELINE
from tests.simulation.owner import FEBRUARY, INLINE, MODES, NO_IDS, REBUILD, Owner
from tests.support.examples import cases_in_ci


def write_again(owner, amounts):
    """A broker loses as many records as there are amounts. Others get their offsets before the job looks."""
    log = owner.world.kafka.log("shop.in", 0)
    log.truncate(log.end - len(amounts))
    for amount in amounts:
        event = {"id": f"new{amount}", "ts": owner.world.now_ms, "customer": "ada", "env": "live"}
        owner.run.produce("shop.in", json.dumps(event | {"amount": amount}))


@pytest.mark.parametrize("ids", [INLINE, NO_IDS], ids=["inline", "no ids"])
def test_offsets_that_are_written_again_stop_every_proof(simulate, monkeypatch, ids):
    monkeypatch.setattr(Source, "_check_last_record", lambda *_: None)  # like a job of 0.5.0
    owner = Owner(simulate, ids, has_past=False)
    for amount in (1, 2, 4):
        owner.send(amount)
    owner.command("audit")
    write_again(owner, [1_000, 2_000])
    owner.skip_to("2025-02-03")

    assert owner.ask("audit", expect=1)["differences"][0]["kind"] == "written_again"
    assert "same_topics" in owner.failed_checks()
    for command in (("close", *JANUARY, "--name", "jan"), ("recount", *JANUARY, "--reason", "x", "--yes")):
        assert "shop.in-0 has lost its end" in owner.refusal(*command), command
    owner.command("stop")
    assert "--accept topic_made_anew" in owner.refusal("start")
    owner.set_generation(2)
    assert "shop.in-0 has lost its end" in owner.refusal(*REBUILD)

    owner.rebuild(2, "--accept", "records_gone")
    assert owner.close("--accept", "partial")["totals"]["monthly"]["sum"] == {"amount": 3_001}
    owner.rebuild(3, "--accept", "records_gone")
    assert owner.ask("journal")[-1]["lacks_until"] >= ms_of("2025-02-03T12:00:00Z")


@cases_in_ci(2)
@pytest.mark.parametrize("is_moved", [False, True], ids=["Kafka stays", "Kafka moves"])
@MODES
def test_a_loss_that_only_the_job_has_seen_leaves_the_month_unproven(simulate, ids, is_moved):
    owner = Owner(simulate, ids, has_past=False)
    owner.skip_to("2025-02-03")
    for amount in (1, 2, 4):
        owner.send(amount, at="2025-02-02")
    write_again(owner, [2, 4])
    owner.send(8)

    assert "FAILED" in {job.state for job in owner.cluster.listed.values()}
    assert "shop.in-0 has lost its end" in owner.refusal("close", *JANUARY, "--name", "jan")
    if is_moved:
        assert "shop.in-0 has lost its end" in owner.command("view", "--once")
        owner.mirror()
    else:
        assert owner.ask("audit", expect=1)["differences"][0]["kind"] == "written_again"
    owner.set_generation(2)
    assert "shop.in-0 has lost its end" in owner.refusal(*REBUILD)
    owner.rebuild(2, "--accept", "records_gone")
    owner.skip_to("2025-03-03")
    assert "--accept partial" in owner.refusal("close", *FEBRUARY, "--name", "feb")


def test_a_start_that_accepts_replaced_records_leaves_the_month_unproven(simulate):
    owner = Owner(simulate, has_past=False)
    owner.send(1)
    write_again(owner, [2])
    owner.send(4)
    owner.command("start", "--accept", "records_replaced")
    owner.send(8)
    owner.cluster.kill()
    owner.skip_to("2025-02-03")

    assert owner.cluster.running
    closed = owner.run.attempt("close", *JANUARY, "--name", "jan", "--json")
    assert closed.code == 1 or closed.json()["audit"]["unproven"]


def test_the_continuous_audit_notices_offsets_that_are_written_again(simulate):
    owner = Owner(simulate, has_past=False)
    owner.send(1)
    assert owner.follow() == []
    write_again(owner, [1_000])
    owner.send(2)
    assert [found["kind"] for found in owner.follow()] == ["written_again"]
    owner.run.delete_before("shop.in", 1)
    assert "has lost its end" in owner.refusal("audit")


@pytest.mark.parametrize("is_continuous", [False, True], ids=["once", "continuous"])
def test_an_audit_says_that_it_may_not_note_a_loss(simulate, monkeypatch, is_continuous):
    owner = Owner(simulate, has_past=False)
    owner.send(1)
    assert owner.follow() == []
    write_again(owner, [1_000])
    owner.send(2)
    append = SimulatedProducer._append

    def without_the_right(producer, topic, *arguments):
        if topic == "shop.periods":
            raise failure(KafkaError.TOPIC_AUTHORIZATION_FAILED)
        return append(producer, topic, *arguments)

    def about_noting(*reports):
        return [note for report in reports for note in report["notes"] if "not noted" in note]

    with monkeypatch.context() as denied:
        denied.setattr(SimulatedProducer, "_append", without_the_right)
        reports = owner.run.follow() if is_continuous else [owner.ask("audit", expect=1)]
    [note] = about_noting(*reports)
    assert "User:ANONYMOUS lacks Write on topic shop.periods" in note
    assert "may close as proven" in note
    assert not receipts.noted_losses(owner.run.pipeline)

    assert not about_noting(owner.ask("audit", expect=1))
    assert len(receipts.noted_losses(owner.run.pipeline)) == 1


def test_a_rebuild_asks_the_consumer_group_for_a_lost_end(simulate):
    owner = Owner(simulate, has_past=False)
    owner.send(1)
    owner.send(2)
    owner.cluster.restart()
    owner.world.kafka.log("shop.in", 0).truncate(1)
    owner.set_generation(2)
    assert "the group surecount.shop" in owner.refusal(*REBUILD, "--dry-run")


@cases_in_ci(1)
@pytest.mark.parametrize("how", ["deleted", "cut at its end", "of 0.4.0"])
def test_the_topic_of_periods_remembers_a_lost_close(simulate, how, monkeypatch):
    owner = Owner(simulate, has_past=False)
    if how == "cut at its end":
        owner.void(owner.send(9_000))
    owner.send(1)
    owner.skip_to("2025-02-03")
    journal = owner.world.kafka.log("shop.journal", 0)
    end = journal.end if journal else 0
    with monkeypatch.context() as patch:
        if how == "of 0.4.0":
            patch.setattr(receipts, "headers", lambda _: [])
            patch.setattr(receipts, "write", lambda *_: None)
        owner.close()
    if how == "cut at its end":
        journal.truncate(end)
    else:
        owner.world.kafka.delete_topic("shop.journal")
    assert "journal" in owner.failed_checks()
    assert "a period was closed" in owner.refusal("audit")
    assert "--restore BACKUP" in owner.refusal("close", *JANUARY, "--name", "jan")

    owner.rebuild(2, "--accept", "records_gone")
    assert owner.failed_checks() == set()
    assert "--accept partial" in owner.refusal("close", *JANUARY, "--name", "jan")


def test_a_killed_close_is_no_lost_journal(simulate):
    owner = Owner(simulate, has_past=False)
    owner.send(1)
    owner.skip_to("2025-02-03")
    for write in range(1, 100):
        done = owner.run.attempt("close", *JANUARY, "--name", "jan", kill_at=write)
        if not done.killed:
            break
    assert done.code == 0, done.err
    assert receipts.remembered(owner.run.pipeline).entries == 1


def test_a_void_that_the_journal_has_lost_is_an_alarm(simulate):
    owner = Owner(simulate, NO_IDS, has_past=False)
    owner.void(owner.send(1))
    end = owner.world.kafka.log("shop.journal", 0).end
    owner.void(owner.send(2))
    assert owner.failed_checks() == set()
    owner.world.kafka.log("shop.journal", 0).truncate(end)
    assert "journal" in owner.failed_checks()
    assert "is of void-2, but shop.journal ends with void-1" in owner.refusal("void", "--settle")


def test_a_job_does_not_begin_again_beside_its_journal(simulate):
    owner = Owner(simulate)
    owner.mirror()
    assert "a new job would count void events" in owner.refusal("submit")


def test_the_view_remembers_when_nothing_else_does(simulate):
    owner = Owner(simulate, has_past=False)
    owner.send(1)
    owner.send(2)
    owner.skip_to("2025-02-03")
    owner.command("view", "--once")
    mirror(owner.world, owner.cluster, owner.kafka, ["shop.in"], skip=lambda record: record.offset() == 0)
    said = " ".join(owner.command("submit", "--accept", "namesake").split())
    assert "primary store has read outputs that Kafka no longer has" in said
    owner.send(0, customer="clock")
    assert "same_topics" in owner.failed_checks()
    assert "--accept records_gone" in owner.refusal("close", *JANUARY, "--name", "jan")


def test_records_that_a_start_has_given_up_leave_their_month_unproven(simulate):
    owner = Owner(simulate, NO_IDS, has_past=False)
    owner.send(1)
    owner.command("audit")
    owner.command("stop")
    owner.send(2)
    owner.send(4)
    owner.run.delete_before("shop.in", 2)
    owner.command("start", "--accept", "records_gone")
    owner.skip_to("2025-02-03")
    owner.send(10)
    assert "deleted unread" in owner.refusal("close", *JANUARY, "--name", "jan")
    assert any("deleted unread" in line for line in owner.close("--accept", "records_gone")["audit"]["unproven"])


def test_an_emptied_partition_and_a_retired_topic_do_not_spoil_the_present(simulate):
    both = 'topics = ["NAME.in", "NAME.old"]'
    owner = Owner(lambda toml: simulate(toml.replace('topics = ["NAME.in"]', both), partitions=2), has_past=False)
    event = {"ts": owner.world.now_ms, "customer": "gone", "env": "live", "amount": 1}
    owner.run.produce("shop.old", json.dumps(event | {"id": "old"}))
    owner.run.produce("shop.in", json.dumps(event | {"id": "quiet"}), partition=1)
    owner.send(1)
    owner.upgrade(', "shop.old"', "")
    owner.rebuild(2, "--accept", "records_gone")
    for date in ("2025-03-10", "2026-03-10"):
        owner.skip_to(date)
    owner.world.kafka.apply_retention()
    owner.rebuild(3, "--accept", "records_gone")
    assert owner.ask("journal")[-1]["lacks_until"] < ms_of("2025-03-15T12:00:00Z")


def test_a_first_timestamp_says_nothing_of_deleted_records(simulate):
    owner = Owner(simulate, has_past=False)
    owner.skip_to("2025-01-20")
    backfill = {"id": "old", "ts": owner.world.now_ms - 19 * DAY, "customer": "ada", "env": "eu", "amount": 1}
    owner.run.produce("shop.in", json.dumps(backfill), timestamp=backfill["ts"])
    owner.run.delete_before("shop.in", 1)
    owner.set_generation(2)
    plan = owner.ask(*REBUILD, "--dry-run", "--accept", "records_gone")["plan"]
    assert plan["incomplete_until"] > "2025-01-20"


def compacted(simulate):
    """An owner whose raw topic is compacted and has a record, and who has not submitted the pipeline."""

    def unsubmitted(toml):
        run = simulate(toml)
        run.world.kafka.topics["shop.in"].own["cleanup.policy"] = "compact"
        event = {"id": "first", "ts": run.world.now_ms, "customer": "ada", "env": "live", "amount": 1}
        run.produce("shop.in", json.dumps(event), key=b"first")
        return run

    return unsubmitted


@pytest.mark.parametrize("how", ["by surecount", "by hand, after a refusal"])
def test_a_topic_that_was_compacted_stays_a_doubt_for_that_time(simulate, how):
    def altered(toml):
        run = compacted(simulate)(toml)
        if how == "by surecount":
            run.command("topics", "--apply", "--alter-sources")
        else:
            run.command("submit", expect=1)
            run.world.kafka.topics["shop.in"].own["cleanup.policy"] = "delete"
        return run

    owner = Owner(altered, has_past=False)
    owner.skip_to("2025-02-03")
    owner.send(10)
    assert owner.close("--accept", "records_gone")["audit"]["unproven"] == [
        "shop.in was compacted, so any of the records that it had then may be deleted"
    ]
    assert "was compacted" in owner.refusal("recount", *JANUARY, "--reason", "x", "--yes")
    assert owner.close_february()[0] == 10
    owner.command("recount", *FEBRUARY, "--reason", "x", "--yes")
    owner.set_generation(2)
    assert "was compacted" in owner.refusal(*REBUILD, "--dry-run")


def test_compaction_is_not_turned_off_where_nobody_would_remember_it(simulate, tmp_path):
    run = compacted(simulate)(PIPELINE)
    refusal = run.command("topics", "--apply", "--alter-sources", "--dir", str(tmp_path / "no-stack"), expect=2)
    assert "no run ledger is reached" in " ".join(refusal.split())
    assert run.world.kafka.topics["shop.in"].setting("cleanup.policy") == "compact"


def test_alter_sources_leaves_an_accepted_policy_alone(simulate):
    run = compacted(simulate)(PIPELINE)
    run.command("submit", "--accept", "compacted_source")
    assert "cleanup.policy stays" in run.command("topics", "--apply", "--alter-sources")
    assert run.world.kafka.topics["shop.in"].setting("cleanup.policy") == "compact"
    assert run.cluster.settle()
    lose_state(run.cluster)
    assert "no run ledger tells" in " ".join(run.command("topics", "--apply", "--alter-sources").split())
    assert run.world.kafka.topics["shop.in"].setting("cleanup.policy") == "compact"
