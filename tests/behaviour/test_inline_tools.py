"""The commands, for a pipeline with `deduplicate = "inline"`."""

import json
import shutil

import pytest

from surecount.cluster.kafka import clients, topics
from surecount.fates.rejects.event_search import COUNTED
from surecount.fates.rejects.replay_plan import REPEATED
from surecount.history.cuts.progress import Sample
from surecount.history.journal.reading import read_journal
from surecount.history.ledger import history
from surecount.history.partitions import Partitions
from surecount.operate.amend.void import Voiding
from surecount.operate.amend.void_request import request
from surecount.operate.amend.weights import Weights
from tests.behaviour import test_bills, test_dead_ends, test_remember
from tests.behaviour.test_bills import KEPT
from tests.simulation import commands
from tests.simulation.histories.rules import ms_of
from tests.simulation.meter import BEHIND_INGEST, FORGETS, JANUARY, PIPELINE, Meter
from tests.support.examples import cases_in_ci

FIRST = "2025-01-01"
NOON = ms_of(f"{FIRST}T12:00:00Z")
OF_ADA = ("daily", "--key", "customer=ada", *JANUARY)
RECOUNT = ("recount", *JANUARY, "--reason", "a test", "--yes")
TOO_OLD = ("rejects replay", "--reason", "beyond_horizon")


@pytest.fixture
def meter(simulate):
    meter = Meter(simulate, KEPT, source=FORGETS)
    meter.live_until("2025-01-02")
    return meter


def send(run, name, amount, *, topic="shop.in", env="live", **options):
    run.produce(topic, json.dumps({"id": name, "ts": NOON, "customer": "ada", "env": env, "amount": amount}), **options)
    assert run.cluster.settle()


def accounts(run):
    """The account of each record of ada, by its amount. They have to add up to what was written."""
    assert run.cluster.settle()
    answer = run.attempt("explain", *OF_ADA, "--json").json()
    assert answer["verdict"] == "adds_up", json.dumps(answer)
    return {record["value"]["amount"]: record["account"] for record in answer["records"]}


def lose_the_list(meter):
    meter.run.delete_before("shop.dropped", Partitions(meter.kafka, ["shop.dropped"]).ends()["shop.dropped", 0])


@cases_in_ci(3)
@pytest.mark.parametrize(
    "story",
    [
        test_bills.test_events_that_were_too_old_are_refused_until_a_recount_has_them,
        test_bills.test_a_copy_of_an_event_that_a_recount_took_in_counts_once,
        test_bills.test_what_is_not_in_the_numbers_is_told_with_its_causes,
        test_bills.test_an_aggregate_that_is_recounted_into_a_closed_period_is_among_its_adjustments,
        test_bills.test_the_continuous_audit_proves_a_bill_from_the_view_and_finds_a_changed_row,
        test_dead_ends.test_a_range_changes_nothing_of_a_void_and_leaves_older_records_out_of_an_audit,
        test_dead_ends.test_a_bounded_run_is_voided_and_closed_after_flink_has_forgotten_it,
        test_remember.test_a_day_that_is_sent_again_counts_its_missed_events_once,
    ],
)
def test_behind_ingest_as_inline(simulate, story):
    story(lambda toml: simulate(toml.replace("[source]", f"[source]\n{BEHIND_INGEST}")))


def test_the_copy_that_has_counted_wins_a_recount_although_others_are_older(meter):
    run = meter.run
    send(run, "a", 1, timestamp=NOON + 9)
    send(run, "a", 2, timestamp=NOON)
    send(run, "b", 10, env="eu", timestamp=NOON)
    send(run, "b", 20, timestamp=NOON + 9)
    meter.live_until("2025-01-10")
    send(run, "c", 100, timestamp=NOON + 9)
    send(run, "c", 200, timestamp=NOON)
    send(run, "a", 3, timestamp=NOON - 9)
    replay = meter.ask(*TOO_OLD)
    assert ({one["why"]: one["count"] for one in replay["left_out"]}, replay["warnings"]) == (
        {COUNTED: 1, REPEATED: 1},
        [],
    )
    send(run, "d", 1_000, timestamp=NOON + 9)
    send(run, "d", 2_000, timestamp=NOON)
    meter.upgrade('["live"]', '["live", "eu"]')

    assert [one["sum"] for one in meter.ask(*RECOUNT, "--aggregate", "daily")["differences"]] == [{"amount": 2_000}]
    assert {amount for amount, account in accounts(run).items() if account == "correction"} == {1, 20, 100, 2_000}
    replay = meter.ask(*TOO_OLD, expect=1)  # the recount has put d only into its day
    assert (replay["replayed"], replay["withheld"]) == ([], 2)
    assert meter.ask("audit")["balanced"]

    lose_the_list(meter)
    assert "shop.dropped no longer has" in meter.ask(*RECOUNT, "--dry-run")["notes"][-1]


def test_a_replay_judges_copies_by_the_rules_of_their_time(meter):
    run = meter.run
    for number in range(40):  # ids are read in parts, of which one needs the decoder
        run.produce("shop.in", "no JSON" if number == 20 else json.dumps({"id": f"n{number}", "env": "test"}))
    send(run, "counted", 1)
    send(run, "filtered", 2, env="eu")
    meter.live_until("2025-01-10")
    meter.upgrade('["live"]', '["eu"]')
    meter.send(0, customer="clock", env="eu")  # a restored job has no watermark yet
    send(run, "counted", 10, env="eu")
    send(run, "filtered", 20, env="eu")

    replay = meter.ask(*TOO_OLD)
    assert (replay["duplicates"], replay["warnings"]) == (1, [])
    assert accounts(run) == {1: "correction", 2: "filtered", 10: "rejected", 20: "correction"}


def test_a_void_takes_out_the_counted_copy_and_one_that_slips_through(meter):
    run, pipeline = meter.run, meter.run.pipeline
    for name, amount in (("a", 1), ("a", 2), ("b", 3), ("b", 4)):
        send(run, name, amount)

    def slip(plan):
        if plan.entry.ids:
            send(run, "slips", 5)

    voiding = Voiding(pipeline, run.flink, history(pipeline, run.flink), on_plan=slip)
    done = voiding.void(request(pipeline, ["slips"], ["shop.in:0:2"], "a test", ["not_found"]), 0)
    send(run, "slips", 6)

    assert [[taken.origin.offset for taken in entry.taken] for entry in done.entries] == [[1], [5]]
    assert accounts(run) == dict.fromkeys((1, 2, 5, 6), "voided") | {3: "correction", 4: "duplicate"}
    assert meter.ask(*RECOUNT)["adjustments"] == 0
    assert meter.ask("audit")["balanced"]


@pytest.mark.parametrize("has_later_records", [False, True])
def test_answers_say_that_the_list_is_deleted(meter, has_later_records):
    send(meter.run, "a", 1)
    send(meter.run, "a", 2)
    meter.live_until("2025-02-03")
    send(meter.run, "a", 3)
    lose_the_list(meter)
    if has_later_records:
        meter.send(1)

    assert "Kafka has deleted the records of shop.dropped" in meter.refusal("explain", *OF_ADA)
    void = ("void", "--id", "a", "--reason", "a test", "--dry-run", "--json")
    assert "a would stay in the numbers" in meter.refusal(*void)
    voided = meter.run.attempt(*void, "--accept", "records_gone")
    assert (voided.json()["entries"][0]["taken"], "shop.dropped" in voided.err) == ([], True)
    assert meter.ask(*TOO_OLD, "--dry-run")["duplicates"] == 1  # a valid record of it has no reject
    assert meter.close("--accept", "beyond_horizon", "--accept", "unaudited")["audit"]["unproven"]


def test_copies_of_a_relay_and_their_replays_keep_origin_and_time(simulate):
    pathways = '[[source.pathway]]\nname = "near"\ntopics = ["NAME.in"]\n[[source.pathway]]\nname = "far"\n'
    pathways += 'topics = ["far.in"]\nbootstrap_servers = "localhost:1"\n'
    toml = PIPELINE.replace('topics = ["NAME.in"]', 'check = [{ field = "amount", max = 9 }]') + KEPT + pathways
    run = simulate(toml.replace('{ field = "ts", unit = "ms" }', '"kafka"'))
    run.command("submit", "--job", "aggregate")
    run.world.advance(2 * 86_400_000)

    def relay(name, amount, offset):
        headers = [("surecount.relayed", b"0 %d 0 far.in" % offset)]
        send(run, name, amount, topic="shop.pathway.far", timestamp=NOON, headers=headers)

    relay("a", 1, 70)
    relay("a", 1, 70)
    send(run, "a", 2, timestamp=NOON - 1)
    relay("b", 10, 71)
    run.file.write_text(run.file.read_text().replace("max = 9", "max = 99"))
    run.command("upgrade", "--job", "aggregate", "--yes")
    run.command("rejects replay")
    assert run.cluster.settle()  # the next records close its window
    for topic in run.pipeline.ingested_topics:
        run.produce(topic, json.dumps({"id": topic, "customer": "clock", "env": "live", "amount": 0}))
    run.world.sleep(120)
    assert accounts(run) == {1: "result", 2: "duplicate", 10: "result"}

    # A cut of a busy job rests on this.
    pipeline = run.pipeline
    inputs, outputs = (
        Partitions(pipeline.kafka, names) for names in (pipeline.aggregated_topics, pipeline.topics.all[:2])
    )
    versions, first = (
        history(pipeline, run.flink)["aggregate"].versions,
        Sample(inputs.begins(), outputs.begins(), {}, {}),
    )
    weights = Weights(pipeline.kafka, versions, (), ms_of("2025-01-02T00:00:00Z"), first)
    assert weights.of_records(inputs.stable()) == weights.of_outputs(outputs.stable()) != 0

    run.command(*RECOUNT)
    written = [json.loads(one.value()) for one in run.read(pipeline.topics.corrections)]
    assert [(one["count"], one["sum"]["amount"]) for one in written if "adjustment" in one] == []
    run.command("void", "--origin", "far.in:0:70", "--origin", "far.in:0:71", "--reason", "a test", "--yes")
    taken = {one.origin.offset: one.position for one in read_journal(pipeline).voids[0].taken}
    assert taken == {70: ("shop.pathway.far", 0, 0), 71: ("shop.replay", 0, 0)}
    assert accounts(run) == dict.fromkeys((1, 2, 10), "voided")


def test_running_totals_are_no_part_of_a_recount_or_a_backup(meter):
    file = meter.run.file
    file.write_text(file.read_text().replace('window = "1 month"', 'window = "1 month"\nrunning = "10 s"'))
    meter.command(*RECOUNT)
    meter.command("upgrade", "--yes")
    meter.send(1)

    written = meter.ask("backup", "backup")["jobs"]["aggregate"]["writes"]

    assert {one["topic"] for one in written} == {*meter.run.pipeline.topics.all, "shop.dropped"}
    assert "shop.running" not in history(meter.run.pipeline, meter.run.flink)["aggregate"].output_ids


def test_a_replay_with_a_new_timestamp_keeps_counting_in_a_recount(simulate):
    meter = Meter(lambda toml: simulate(toml.replace('{ field = "ts", unit = "ms" }', '"kafka"')), KEPT)
    send(meter.run, "a", 1, timestamp=5)
    meter.command("rejects replay", "--reason", "kafka_timestamp")
    meter.live_until("2025-01-03")

    assert meter.ask(*RECOUNT)["adjustments"] == 0
    assert accounts(meter.run) == {1: "result"}
    assert meter.ask("audit")["balanced"]


def lose_the_snapshots(run):
    for folder in (run.stack.savepoints_dir, run.stack.checkpoints_dir):
        shutil.rmtree(folder)
        folder.mkdir()


def test_a_recovery_takes_a_list_that_continues_after_the_backup(meter):
    run, early = meter.run, meter.send(1)
    meter.command("backup", "backup")
    meter.send(2, id=early)
    late = meter.send(10)
    meter.command("stop")
    lose_the_snapshots(run)
    run.world.advance(8 * 86_400_000)  # Kafka forgets the group, which a mirror would not have

    done = commands.run(run.world, run.cluster, "recover", "backup", run.file.name)

    assert done.code == 0, done.err
    meter.send(20, id=late, at="2025-01-02")
    meter.live_until("2025-02-03")
    assert accounts(run) == {1: "result", 2: "duplicate", 10: "result", 20: "duplicate"}
    assert meter.close("--accept", "copies")["audit"]["unproven"] == []


def test_a_recovery_with_moved_offsets_does_not_believe_the_old_list(meter):
    run, admin = meter.run, clients.admin(clients.properties(meter.kafka))
    for name, amount in (("a", 1), ("a", 2), ("b", 10)):
        send(run, name, amount)
    meter.command("stop")
    meter.command("backup", "backup")
    lose_the_snapshots(run)
    records = run.read("shop.in")
    admin.delete_topics(["shop.in"])["shop.in"].result()
    topics.ensure_source(run.pipeline, 1)
    for message in (records[0], *records):
        run.produce("shop.in", message.value(), timestamp=message.timestamp()[1])

    def recover():
        return commands.run(run.world, run.cluster, "recover", "backup", run.file.name)

    assert "shop.dropped lists offsets of shop.in, which have moved" in recover().err
    admin.delete_topics(["shop.dropped"])["shop.dropped"].result()
    assert (done := recover()).code == 0, done.err
    assert meter.ask("audit")["balanced"]
    meter.live_until("2025-01-03")
    send(run, "b", 20)
    send(run, "c", 100)

    assert "shop.dropped" in meter.refusal("explain", *OF_ADA)
    assert meter.ask(*RECOUNT)["adjustments"] == 0
    assert {amount for amount, account in accounts(run).items() if account == "duplicate"} == {2, 20}
    void = ("void", "--id", "b", "--reason", "a test", "--yes")
    assert "b would stay in the numbers" in meter.refusal(*void)  # of the month
    assert "stays in the numbers" in meter.command(*void, "--accept", "records_gone")
    assert meter.ask("audit")["balanced"]
