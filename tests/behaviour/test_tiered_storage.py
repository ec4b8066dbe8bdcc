"""Kafka answers fetches of remote records with nothing, unless they wait long enough. That is no deletion."""

import json
import math
import threading
from contextlib import closing

import pytest

from surecount.answers.view.database import Database
from surecount.answers.view.fill import fill
from surecount.cluster.breaker import Breaker
from surecount.cluster.kafka.reader import NoAnswerError
from surecount.history.evidence.input.witnesses import Witnesses
from surecount.history.ledger import history
from surecount.history.log import KafkaLog, first_records, newest_records
from surecount.model import config
from surecount.operate.lifecycle.failing import _Backlog
from tests.simulation.meter import JANUARY, PIPELINE
from tests.simulation.owner import NO_IDS, Owner

SLOW_MS, DOWN = 2_000, math.inf
RAW = ("shop.in", 0)
LIMITS = {"most_bytes": 1 << 20, "patience_s": 30}
READERS = {
    "scan": lambda log, _: [*log.messages(log.bounds([RAW]))],
    "read": lambda log, _: [message for run in log.read(log.bounds([RAW])) for message in run.messages],
    "sample": lambda log, _: log.sample(log.bounds([RAW]))[RAW],
    "first": lambda _, kafka: [*first_records(kafka, ["shop.in"], **LIMITS)],
    "newest": lambda _, kafka: newest_records(kafka, ["shop.in"], most=10, **LIMITS),
}


def with_remote_record(simulate, read_ms, ts=1_735_732_800_000):
    run = simulate(PIPELINE)
    run.produce("shop.in", json.dumps({"id": "first", "ts": ts, "customer": "ada", "env": "live", "amount": 1}))
    run.world.kafka.move_to_remote(read_ms)
    return run


@pytest.mark.parametrize("reader", READERS)
def test_a_reader_fails_while_the_store_is_down_and_waits_for_a_slow_one(simulate, reader):
    run = with_remote_record(simulate, DOWN)
    kafka = run.pipeline.kafka
    with closing(KafkaLog(kafka, timeout_s=15)) as log, pytest.raises(NoAnswerError, match=r"shop\.in-0 at 0 of 1"):
        READERS[reader](log, kafka)

    run.world.kafka.remote_read_ms = 8_000
    with closing(KafkaLog(kafka)) as log:
        assert [message.offset() for message in READERS[reader](log, kafka)] == [0]


def test_a_first_start_tries_the_remote_records(simulate):
    run = with_remote_record(simulate, SLOW_MS, ts=1_735_732_800)  # in seconds, and the file says ms
    assert "looks like s, not ms" in run.command("submit")


def test_a_start_says_that_it_could_not_try_the_records(simulate):
    run = with_remote_record(simulate, DOWN)
    assert "the first records were not tried: no records arrived" in " ".join(run.command("submit").split())


def test_records_that_do_not_arrive_still_wait_for_a_new_job(simulate):
    assert not _Backlog(with_remote_record(simulate, DOWN).job).is_begun()


def test_a_month_is_recounted_closed_and_viewed_from_remote_records(simulate):
    owner = Owner(simulate, has_past=False)
    owner.send(1)
    owner.send(20, env="eu")
    owner.skip_to("2025-02-03")
    owner.upgrade('["live"]', '["live", "eu"]')
    owner.world.kafka.move_to_remote(SLOW_MS)

    owner.command("recount", *JANUARY, "--reason", "eu is billed", "--yes")
    owner.world.kafka.move_to_remote(SLOW_MS)
    assert owner.close()["audit"]["unproven"] == []
    assert [row["sum"]["amount"] for row in owner.rows()] == [21]


def test_a_view_fails_while_the_store_is_down_and_notes_no_gap(simulate):
    owner = Owner(simulate, has_past=False)
    owner.send(1)
    owner.skip_to("2025-02-03")
    owner.world.kafka.move_to_remote(DOWN, "shop.results")
    assert "no records arrived" in owner.command("view", "--once", expect=2)

    owner.world.kafka.remote_read_ms = SLOW_MS
    assert [row["sum"]["amount"] for row in owner.rows()] == [1]


def test_a_running_view_outlasts_a_store_that_is_down(simulate):
    owner = Owner(simulate, has_past=False)
    owner.send(1)
    owner.skip_to("2025-02-03")
    owner.world.kafka.move_to_remote(DOWN, "shop.results")
    store = config.Store(store=f"sqlite:///{owner.world.folder}/shop.db")
    pipeline, told, ended = owner.run.pipeline, [], threading.Event()

    def repair(line):
        told.append(line)
        owner.world.kafka.remote_read_ms = 0

    def end_after_results(positions):
        if positions["shop.results", 0].next_offset:
            ended.set()

    with closing(Database(pipeline.name, store)) as database:
        fill(pipeline, database, Breaker(1, 1), ended, repair, end_after_results)
    assert [line.partition(";")[0] for line in told] == ["no records arrived for 60 s"]
    assert [row["sum"]["amount"] for row in owner.rows()] == [1]


def test_a_copy_that_sends_nothing_is_not_taken_for_whole(simulate):
    owner = Owner(simulate, NO_IDS, has_past=False)
    owner.send(1)
    owner.send(2, id="last")
    assert owner.follow() == []
    owner.command("stop")
    witnesses = Witnesses(owner.run.pipeline, history(owner.run.pipeline, owner.run.flink))
    broker = owner.world.kafka
    first, _ = broker.records("shop.in")
    broker.delete_topic("shop.in")
    broker.create_topic("shop.in")
    owner.run.produce("shop.in", first.value(), timestamp=first.timestamp()[1])

    broker.move_to_remote(DOWN)
    with pytest.raises(NoAnswerError):
        witnesses.lacking_in_copies(["shop.in"])
    broker.remote_read_ms = SLOW_MS
    assert [gap.kind for gap in witnesses.lacking_in_copies(["shop.in"])] == ["written_again"]
