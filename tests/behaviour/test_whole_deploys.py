"""A deploy does all or nothing, says what moves, and leaves nothing for `close` to ask."""

import json

import pytest

from surecount.operate.amend.bounded_job import JobFailedError
from surecount.operate.lifecycle import new_rules
from surecount.operate.lifecycle.trial import TrialError
from tests.behaviour.test_moves import LENIENT, WITH_EU, deploy, january, refused_deploy, team
from tests.simulation.flink.job import Job
from tests.simulation.flink.operators import JobFailureError
from tests.simulation.meter import JANUARY, Meter
from tests.simulation.owner import INLINE, MODES
from tests.simulation.pipelines import forget_modules

PRICES = """
import json

PRICES = {"ada": 2, "clock": 0}

def read(value):
    event = json.loads(value)
    return event | {"amount": event["amount"] * PRICES[event["customer"]], "user": event["id"]}
"""
USERS = '\n[[aggregate]]\nname = "users"\nkey = ["customer"]\ndistinct = ["user"]\nwindow = "1 month"\n'


@pytest.fixture
def priced(simulate, tmp_path):
    """A team whose function has a table of prices. `reprice` edits that."""
    module = tmp_path / "prices.py"
    module.write_text(PRICES)
    owner = team(simulate, f'{INLINE}\ndecode = "prices:read"', more=USERS)

    def reprice(old, new):
        module.write_text(module.read_text().replace(old, new))
        forget_modules(tmp_path)

    owner.reprice = reprice
    owner.send(100)
    return owner


def with_a_week_of_records(simulate):
    meter = Meter(simulate, '[topics]\nretention = "400 d"\n', is_followed=True)
    meter.keep(7, "in")
    meter.send(1)
    meter.live_until("2025-01-15")
    meter.edit = lambda old, new: meter.run.file.write_text(meter.run.file.read_text().replace(old, new))
    meter.kinds = lambda: [entry["kind"] for entry in meter.ask("journal")]
    meter.cluster = meter.run.cluster
    return meter


def test_without_the_raw_records_only_a_change_that_accepts_more_needs_no_from(simulate):
    meter = with_a_week_of_records(simulate)
    meter.send("20")
    meter.edit(*LENIENT)
    said = meter.command("deploy", "--yes")
    assert "monthly: up to count +1, amount +20" in said and "restate" not in said
    meter.edit(*WITH_EU)
    assert "--from now" in refused_deploy(meter)
    deploy(meter, "--from", "now")
    meter.send(300, env="eu")
    meter.live_until("2025-02-03")
    closed = meter.close("--audit", "follow")
    assert (closed["accepted"], closed["totals"]["monthly"]["sum"]) == ([], {"amount": 321})


def test_a_trial_that_does_not_finish_is_a_refusal(simulate, monkeypatch):
    def hang(*_):
        raise TrialError("the function takes more than 30 s")

    owner = team(simulate)
    monkeypatch.setattr(new_rules, "verdicts_of", hang)
    owner.edit(*LENIENT)
    assert "takes more than 30 s" in refused_deploy(owner)
    assert deploy(owner, "--accept", "fails_trial")["changed"]


def test_a_dry_count_that_does_not_finish_is_a_refusal(simulate, monkeypatch):
    def fail(*_):
        raise JobFailedError("a worker has ended")

    owner = team(simulate)
    monkeypatch.setattr("surecount.operate.amend.counting.proven", fail)
    owner.edit(*WITH_EU)
    assert "the past cannot be restated" in refused_deploy(owner)


def test_a_change_that_moves_nothing_writes_no_adjustment_and_leaves_no_mark(priced):
    priced.reprice('"clock"', '"bob": 3, "clock"')
    said = priced.command("deploy", "--yes")
    assert "users: 0 of 2 rows differ\n" in said and "adjustment" not in said
    assert january(priced) == 200
    assert not priced.world.kafka.records("shop.corrections")
    assert not any(b"partial" in result.value() for result in priced.world.kafka.records("shop.results"))


def test_a_new_price_says_how_far_the_sums_move_and_marks_only_the_changed_keys(priced):
    priced.reprice('"ada": 2', '"ada": 3')
    said = priced.command("deploy", "--yes")
    assert "counted with another key, amount or time: 1 record" in said
    assert "monthly: 1 of 2 rows differs; count +0, amount +100" in said
    assert "users: 0 of 2 rows differ\n" in said
    assert january(priced) == 300


def test_a_price_from_now_stays_out_of_the_past_until_another_from_asks_for_it(priced):
    priced.reprice('"ada": 2', '"ada": 30')
    deploy(priced, "--from", "now")
    priced.send(100)
    priced.skip_to("2025-01-12")
    priced.reprice('"clock"', '"bob": 3, "clock"')
    assert "leave monthly before 2025-02-01" in priced.command("deploy", "--yes")
    priced.set_generation(2)
    assert "--accept restates" in priced.refusal("rebuild", "--reason", "a test", "--yes")
    priced.set_generation(1)
    assert january(priced) == 3_200
    deploy(priced, "--from", "2025-01-01")
    priced.command("view", "--once")
    [row] = priced.ask("query", "monthly", "--period", "jan", "--adjustments", "--key", "customer=ada")["rows"]
    assert row["sum"]["amount"] == 2_800


def test_a_from_within_a_window_does_not_reach_the_records_before_it(priced):
    priced.skip_to("2025-01-20")
    priced.reprice('"ada": 2', '"ada": 30')
    assert "cuts a window of" in refused_deploy(priced, "--from", "2025-01-15")


def test_the_month_before_the_first_close_is_restated_and_an_older_one_is_left(simulate):
    owner = team(simulate)
    owner.send(1)
    owner.send(20, env="eu")
    owner.skip_to("2025-02-10")
    owner.send(300, env="eu")
    owner.skip_to("2025-03-02")
    owner.edit(*WITH_EU)
    deploy(owner)
    closed = owner.ask("close", *JANUARY, "--name", "jan")
    assert (closed["accepted"], closed["totals"]["monthly"]["sum"]) == ([], {"amount": 1})
    assert owner.close_february() == (300, 300)


def test_another_event_time_needs_the_closed_periods_only_if_an_event_moves(simulate):
    owner = team(simulate)
    owner.skip_to("2025-02-03")
    owner.close()
    now_ms = owner.world.now_ms
    owner.send(1, at_ms=now_ms, billed_ms=now_ms - 10 * 86_400_000)
    owner.edit('field = "ts"', 'field = "billed_ms", aliases = ["ts"]')
    assert "--from 2025-01-24" in refused_deploy(owner)
    owner.edit("billed_ms", "at_ms")
    deploy(owner)
    assert owner.close_february() == (1, 1)


def test_a_maximum_is_settled_although_a_later_from_forbids_a_recount(priced):
    priced.reprice('"ada": 2', '"ada": 3')
    deploy(priced)
    priced.skip_to("2025-01-12")
    priced.reprice('"ada": 3', '"ada": 1')
    deploy(priced, "--from", "now")
    priced.send(250)
    assert january(priced) == 550
    [row] = priced.ask("query", "monthly", "--period", "jan", "--key", "customer=ada")["rows"]
    assert row["max"] == {"amount": 300}


def test_no_maximum_is_left_unsettled_if_kafka_deletes_its_records_before_the_close(priced):
    priced.keep(20, "in")
    priced.reprice('"ada": 2', '"ada": 3')
    assert "keeps them for only 20 days" in refused_deploy(priced)


def test_without_ids_an_old_reject_is_replayed_once_although_kafka_forgets_the_replay(simulate):
    meter = with_a_week_of_records(lambda toml: simulate(toml.replace('event_id = "id"', "")))
    meter.send("20")
    meter.live_until("2025-01-24")
    meter.edit(*LENIENT)
    deploy(meter)
    meter.live_until("2025-02-03")
    assert not deploy(meter)["changed"]
    assert "nothing to replay" in meter.command("rejects replay")
    assert meter.close("--audit", "follow")["totals"]["monthly"]["sum"] == {"amount": 21}


def produce(owner, topic, amount, env="eu"):
    """Like `send`, which would wait until the job has read the event."""
    event = {"id": f"of {amount}", "ts": owner.world.now_ms, "customer": "ada", "env": env, "amount": amount}
    owner.run.produce(topic, json.dumps(event))


@MODES
def test_a_deploy_does_not_wait_for_the_old_job_to_read_a_new_topic(simulate, ids):
    owner = team(simulate, ids)
    owner.send(400, env="eu")
    owner.world.kafka.create_topic("shop.more", 1, {"retention.ms": str(90 * 86_400_000)})
    produce(owner, "shop.more", 5)
    owner.edit(*WITH_EU)
    owner.edit('["shop.in"]', '["shop.in", "shop.more"]')
    assert "restate monthly from its first window" in owner.command("deploy", "--yes")
    owner.world.advance(25 * 86_400_000)
    produce(owner, "shop.more", 0)
    assert january(owner) == 405


def test_a_deploy_cures_a_job_that_keeps_failing(simulate, monkeypatch):
    def fail_by_old_rules(job, *, everything):
        if "eu" not in str(job.graph.pipeline.source.where):
            raise JobFailureError("it cannot read")
        return read(job, everything=everything)

    owner, read = team(simulate), Job._read
    owner.send(400, env="eu")
    owner.world.sleep(20)
    monkeypatch.setattr(Job, "_read", fail_by_old_rules)
    produce(owner, "shop.in", 5)
    owner.world.sleep(1)
    owner.edit(*WITH_EU)
    deploy(owner)
    assert january(owner) == 405


@MODES
def test_a_topic_that_a_deploy_retires_stays_in_the_restated_bill(simulate, ids):
    owner = team(simulate, ids)
    owner.world.kafka.create_topic("shop.more", 1, {"retention.ms": str(90 * 86_400_000)})
    owner.edit('["shop.in"]', '["shop.in", "shop.more"]')
    deploy(owner)
    produce(owner, "shop.more", 5)
    produce(owner, "shop.more", 20, env="live")
    owner.world.sleep(90)
    owner.send(400, env="eu")
    owner.edit(*WITH_EU)
    owner.edit('["shop.in", "shop.more"]', '["shop.in"]')
    assert "monthly: 1 of 2 rows differs; count +2, amount +405" in owner.command("deploy", "--yes")
    assert january(owner) == 425


def test_a_change_that_is_taken_back_leaves_no_doubt(simulate):
    owner = team(simulate)
    owner.send(100)
    owner.skip_to("2025-02-02")
    for change in (WITH_EU, ('"eu"', '"us"'), ('"us"', '"eu"')):
        owner.edit(*change)
        deploy(owner)
    closed = owner.close()
    assert (closed["accepted"], closed["totals"]["monthly"]["sum"]) == ([], {"amount": 100})
