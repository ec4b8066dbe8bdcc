"""Whatever Kafka and Flink forget, a command says in time what to do, and its hint works."""

import json

import pytest

from surecount.history.journal import writing
from tests.simulation.histories.rules import DAY
from tests.simulation.meter import BEHIND_INGEST, JANUARY, PIPELINE, Meter
from tests.support.examples import cases_in_ci

KEPT = '\n[topics]\nretention = "400 d"\n'
OUTPUTS = ("results", "corrections", "rejects", "clean")


def test_outputs_are_raised_to_the_retention_and_never_shortened(simulate):
    meter = Meter(simulate, source=BEHIND_INGEST)
    meter.keep(500, "rejects")
    meter.run.file.write_text(meter.run.file.read_text() + KEPT)
    assert 'topics.retention is "400 d"' in " ".join(meter.run.attempt("topics").out.split())
    meter.run.attempt("topics", "--apply")
    assert [meter.kept_days()[name] for name in ("in", *OUTPUTS)] == [7, 400, 400, 500, 400]
    meter.command("topics", "--apply", "--alter-sources")
    meter.run.file.write_text(meter.run.file.read_text().replace("400 d", "40 d"))
    meter.command("topics", "--apply", "--alter-sources")
    assert [meter.kept_days()[name] for name in ("in", *OUTPUTS)] == [400, 400, 400, 500, 400]


def test_without_the_setting_outputs_follow_the_raw_topic(simulate):
    meter = Meter(simulate, source=BEHIND_INGEST)
    meter.keep(400, "in")
    meter.command("topics", "--apply")
    assert [meter.kept_days()[name] for name in OUTPUTS] == [400] * 4


def test_without_the_setting_only_an_output_that_a_window_outlives_is_raised(simulate):
    meter = Meter(simulate, source=BEHIND_INGEST)
    meter.keep(40, "results")
    meter.command("topics", "--apply")
    assert [meter.kept_days()[name] for name in ("in", *OUTPUTS)] == [7, 40, 69, 69, 69]


def test_the_topics_of_the_shortest_file_keep_a_month_until_it_is_billed(simulate):
    run = simulate(PIPELINE)
    run.command("topics", "--apply")
    run.command("submit")
    topics = run.world.kafka.topics
    assert {topics[f"shop.{name}"].setting("retention.ms") for name in ("in", "rejects", "results")} == {str(69 * DAY)}
    assert topics["shop.journal"].setting("retention.ms") == "-1"
    states = {row["id"]: row["state"] for row in json.loads(run.attempt("doctor", "--json").out)}
    assert (states["outputs"], states["window_retention"]) == ("ok", "ok")


@cases_in_ci(1)
@pytest.mark.parametrize("is_advice_taken", [True, False])
def test_a_void_says_what_would_let_it_be_settled(simulate, is_advice_taken):
    meter = Meter(simulate, is_followed=not is_advice_taken)
    meter.send(19)
    large = meter.send(5_000)
    meter.live_until("2025-01-02")
    said = " ".join(meter.command("void", "--id", large, "--reason", "a test", "--yes").split())
    assert "cannot be settled as it is" in said
    assert 'Before 2025-01-08T00:00:00Z, set topics.retention = "36 d" or more' in said
    if is_advice_taken:
        meter.run.file.write_text(meter.run.file.read_text() + KEPT.replace("400", "36"))
        meter.command("topics", "--apply", "--alter-sources")
    meter.live_until("2025-02-03")
    if is_advice_taken:
        assert meter.close()["accepted"] == []
        [row] = meter.ask("query", "monthly", "--period", "jan", "--key", "customer=ada")["rows"]
        assert row["max"] == {"amount": 19}
    else:
        refusal = meter.refusal("close", *JANUARY, "--name", "jan")
        assert "no recount can help" in refusal and "surecount recount" not in refusal


def test_a_range_changes_nothing_of_a_void_and_leaves_older_records_out_of_an_audit(simulate):
    meter = Meter(simulate, KEPT)
    old = meter.send(5)
    meter.live_until("2025-02-20")
    asked = ("--id", old, "--reason", "a test", "--dry-run")
    assert meter.ask("void", *asked, *JANUARY) == meter.ask("void", *asked)
    whole, late = (meter.ask("audit", *since)["ingest"]["raw_in"] for since in ((), ("--from", "2025-02-15")))
    assert 0 < 3 * late < whole


def test_a_bounded_run_is_voided_and_closed_after_flink_has_forgotten_it(simulate):
    run = simulate(PIPELINE + KEPT)
    run.world.advance(40 * DAY)
    for name, amount in (("a", 3), ("b", 4)):
        event = f'{{"id":"{name}","ts":1735732800000,"customer":"ada","env":"live","amount":{amount}}}'
        run.produce(run.pipeline.first_topic, event)
    run.command("submit", "--bounded")
    run.cluster.restart()
    run.command("void", "--id", "b", "--reason", "a test", "--yes")
    assert "count 1, amount 3" in run.command("close", *JANUARY, "--name", "jan")
    run.command("audit")


def test_adjustments_that_take_minutes_to_write_are_committed(simulate, monkeypatch):
    meter = Meter(simulate, KEPT)
    event = meter.send(5)
    meter.live_until("2025-01-02")
    begin = writing.Transaction.__init__

    def slowly(transaction, pipeline, _, timeout_ms):
        begin(transaction, pipeline, lambda: meter.run.world.advance(seconds * 1_000), timeout_ms)

    monkeypatch.setattr(writing.Transaction, "__init__", slowly)
    seconds = 2 * meter.run.pipeline.sink.transaction_timeout // 1_000
    assert "that a transaction may last" in meter.refusal("void", "--id", event, "--reason", "a test", "--yes")
    seconds = 100
    meter.command("void", "--id", event, "--reason", "a test", "--yes")
    assert [entry["id"] for entry in meter.ask("journal")] == ["void-1"]
    assert meter.ask("audit")["balanced"]


def test_a_start_is_refused_while_the_unit_of_times_can_still_be_corrected(simulate):
    run = simulate(PIPELINE)
    days = run.world.now_ms // 86_400_000
    run.produce(run.pipeline.first_topic, f'{{"id":"a","ts":{days},"customer":"ada","env":"live","amount":1}}')
    assert 'set unit = "d"' in run.command("submit", expect=1)
    assert not run.cluster.running
    run.command("submit", "--accept", "times_in_1970")


def test_a_position_in_the_clean_topic_names_its_raw_record(simulate):
    meter = Meter(simulate, KEPT, source=BEHIND_INGEST)
    event = meter.send(5)
    [clean] = meter.run.read("shop.clean")
    origin = f"shop.clean:{clean.partition()}:{clean.offset()}"
    assert meter.ask("void", "--origin", origin, "--reason", "a test", "--yes")["entries"][0]["ids"] == [event]
