"""`surecount recount` beside running jobs: a backfill, a kill, two at once, history after an upgrade, deleted input."""

from __future__ import annotations

import json
from typing import Any

import pytest

from surecount import Client
from surecount._util.waiting import wait_until
from surecount.cluster.flink.run_ledger import Run
from surecount.engine.fields.times import to_rfc3339
from surecount.errors import SurecountError
from surecount.fates.rejects.reading import no_progress
from surecount.fates.rejects.replay import replay
from surecount.history.journal.entries import Cut
from surecount.history.journal.log import Journal
from surecount.history.journal.reading import read_journal
from surecount.history.runs import Runs
from surecount.model.config.stored import config_of
from surecount.operate.amend import recount_plan
from surecount.operate.amend.recount import Observer
from surecount.operate.amend.recount_range import ranges
from surecount.operate.amend.recount_rejects import replayed_originals
from tests.simulation.pipelines import Simulated
from tests.support.past_days import DAY, HOUR, WAIT_S, added, bounds, day, outputs, wait_for
from tests.support.pipelines import changed, life_of

PIPELINE = """
[checkpoint]
interval = "1 s"

[source]
topics = ["NAME.in"]
event_time = { field = "ts", unit = "ms" }
idle_after = "5 s"
SOURCE

[[aggregate]]
name = "usage"
key = ["customer"]
window = "1 h"
sum = ["amount"]
"""


def send(run: Simulated, *events: tuple[str, int, int], **more: Any) -> None:
    """Send events of id, event time and amount. Their Kafka timestamp is their event time."""
    for name, at, amount in events:
        value = json.dumps({"id": name, "ts": at, "customer": "ada", "amount": amount}).encode()
        run.produce(run.pipeline.first_topic, value, **{"timestamp": at, **more})


def test_what_the_rejects_tell(simulate):
    run = simulate(PIPELINE.replace("SOURCE", ""))
    pipeline, topic = run.pipeline, run.pipeline.first_topic
    for offset, reason in enumerate(("not_json", "not_json", "decode_failed")):
        value = b"%d" % offset
        run.produce(topic, value, timestamp=day(1))
        origin = {"topic": topic, "partition": 0, "offset": offset, "timestamp": day(1)}
        headers = {**origin, "reason": reason, "job": pipeline.aggregate_job.name}
        run.produce(pipeline.topics.rejects, value, headers={f"surecount.{n}": str(v) for n, v in headers.items()})
    assert replayed_originals(pipeline, {(topic, 0): (0, 3)}, no_progress) == ()
    assert replay(pipeline, ["not_json"]).replayed.total() == 2
    run.produce(topic, b"another value", headers={"surecount.replayed": "0@2"})
    raw = {(topic, 0): (0, run.read(topic)[-1].offset() + 1)}
    assert [origin.offset for origin in replayed_originals(pipeline, raw, no_progress)] == [0, 1]

    run.delete_before(pipeline.topics.rejects, 3)
    assert [origin.offset for origin in replayed_originals(pipeline, raw, no_progress)] == [0, 1]


def test_the_time_of_earlier_windows_is_refused(simulate):
    old, then = simulate(PIPELINE.replace("SOURCE", "").replace('"1 h"', '"1 day"')), day(3)
    new = changed(old, old.file.read_text().replace('"1 day"', '"1 h"'))
    window = {
        "aggregate": "usage",
        "key": {"customer": "ada"},
        "start": to_rfc3339(then),
        "end": to_rfc3339(then + DAY),
    }
    new.produce(new.pipeline.topics.results, json.dumps(window | {"count": 1, "sum": {"amount": 1}}).encode())
    runs = [Run(1, "a" * 32, then, None, 1, False, config_of(one.pipeline), "", "", {}, "") for one in (old, new)]
    cut = Cut({new.pipeline.first_topic: [0]}, {new.pipeline.topics.results: [1]}, then + 2 * DAY)

    def plan(since: int) -> recount_plan.Plan:
        asked = ranges(new.pipeline, to_rfc3339(since), to_rfc3339(then + 2 * DAY), (), None)
        return recount_plan.plan(new.pipeline, asked, cut, Runs(runs, runs), Journal(), {})

    with pytest.raises(SurecountError, match=f"(?s)would count twice.*--from {to_rfc3339(then + DAY)}"):
        plan(then + 23 * HOUR)
    assert plan(then + DAY).spans == (("usage", then + DAY, then + 2 * DAY),)


def test_a_backfill_counts_once_after_a_kill_and_with_two_commands(simulate):
    forgetful = 'event_id = "id"\ndeduplicate = "ingest"\nhorizon = "1 h"\nremember = "1 h"'
    run, then = simulate(PIPELINE.replace("SOURCE", forgetful)), day(3)
    that_day = then, then + DAY
    send(run, ("e1", then + HOUR, 10), ("later", then + 2 * DAY, 1))
    life_of(run).start(run.pipeline.jobs)
    wait_for(run, *that_day, usage=10)
    send(run, ("e1", then + HOUR, 10), ("e2", then + HOUR + 1, 5))
    wait_until(lambda: len(run.read(run.pipeline.topics.rejects)) == 2, WAIT_S, "two records beyond the horizon")

    def die(_observer: Observer) -> None:
        run.world.current.kill()
        run.world.check_alive()

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Observer, "produced", die)
        killed = run.attempt("recount", *bounds(*that_day), "--yes")
    assert killed.killed
    assert "usage: 1 of 1 row differs; count +1, amount +5" in killed.out
    assert read_journal(run.pipeline).entries == ()

    said = []

    def recount() -> None:
        said.append(run.command("recount", *bounds(*that_day), "--yes"))

    def overtake(_observer: Observer) -> None:
        patch.undo()
        recount()

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Observer, "produced", overtake)
        recount()
    # One of them has compared after the other's commit: that is the second recount.
    assert sorted("recount-1: wrote 1 adjustment" in text for text in said) == [False, True]
    assert any("usage: 0 of 1 row differ" in text for text in said)
    wait_for(run, *that_day, usage=15)
    [adjustment] = outputs(run, run.pipeline.topics.corrections)
    assert (adjustment["count"], adjustment["sum"]) == (1, {"amount": 5})
    assert adjustment["adjustment"]["reason"] == "it was wrong"
    assert adjustment["adjustment"]["total"] == {"count": 2, "sum": {"amount": 15}}

    run.delete_before(run.pipeline.first_topic, 1)
    refusal = run.command("recount", *bounds(*that_day), "--yes", expect=1)
    assert "may be incomplete: Kafka has deleted the records of" in refusal
    assert added(run, *that_day) == {"usage": 15}


def test_history_after_an_upgrade(simulate):
    wrong = 'where = [{ field = "amount", max = 100 }]\ncheck = [{ field = "amount", min = 2 }]'
    run, then = simulate(PIPELINE.replace("SOURCE", wrong)), day(3)
    that_day, now = (then, then + DAY), then + 2 * DAY
    # The time index begins after the record whose Kafka timestamp is invalid.
    send(run, ("deleted", then - 2 * DAY, 3), ("first", then - DAY, 3))
    send(run, ("invalid", then + 1, 20), timestamp=1)
    send(run, ("kept", then + 2, 10), ("rejected", then + 3, 1), ("filtered", then + 4, 500))
    send(run, ("unwanted", then + HOUR, 7), ("open", now, 30))
    life_of(run).start(run.pipeline.jobs)
    wait_for(run, *that_day, usage=37)
    said = run.command("recount", *bounds(*that_day), "--dry-run")
    assert "counting again from the first offsets" in said
    assert "usage: 0 of 2 rows differ" in said

    text = run.file.read_text().replace(wrong, 'where = [{ field = "amount", not_one_of = [7] }]')
    more = 'max = ["amount"]\n[[aggregate]]\nname = "all"\nkey = []\nsum = ["amount"]\nwindow = "1 h"\n'
    run = changed(run, text + more)
    assert "run `surecount deploy` first" in run.command("recount", *bounds(*that_day), "--yes", expect=1)
    assert f"surecount recount {run.file.name} --from TIME" in run.command("upgrade", "--yes")
    assert replay(run.pipeline).replayed.total() == 1
    send(run, ("partial", now + 1, 40), ("open", now + 2 * HOUR + 60_000, 2))
    wait_for(run, then, now + HOUR, usage=108, all=41)
    assert any(output.get("partial") for output in outputs(run))

    # Old records are deleted. Later windows can be recounted, and lose records only on the user's word.
    run.delete_before(run.pipeline.first_topic, 1)
    client = Client(run.file, directory=run.stack.directory)
    refusal = run.command("recount", *bounds(then, now + DAY), "--yes", "--accept", "takes_out", expect=1)
    assert "--trust-timestamps" in refusal
    found = client.recount(
        since=to_rfc3339(then), until=to_rfc3339(now + DAY), reason="why", trust_timestamps=True, accept=["takes_out"]
    )
    print(json.dumps(found.to_dict()))
    assert {span.begin for span in found.plan.open} == {now + 2 * HOUR}
    wait_for(run, then, now + HOUR, usage=601, all=601)
    adjustments = [one for one in outputs(run, run.pipeline.topics.corrections) if "adjustment" in one]
    assert {(one["aggregate"], one["start"]): one["adjustment"]["total"] for one in adjustments} == {
        ("usage", to_rfc3339(then)): {"count": 4, "sum": {"amount": 531}, "max": {"amount": 500}},
        ("usage", to_rfc3339(then + HOUR)): {"count": 0, "sum": {"amount": 0}, "max": {"amount": None}},
        ("usage", to_rfc3339(now)): {"count": 2, "sum": {"amount": 70}, "max": {"amount": 40}},
        ("all", to_rfc3339(then)): {"count": 4, "sum": {"amount": 531}},
        ("all", to_rfc3339(now)): {"count": 2, "sum": {"amount": 70}},
    }
    assert [origin.offset for origin in read_journal(run.pipeline).recounts[0].replayed] == [4]

    run.delete_before(run.pipeline.topics.results, 1)
    assert "a recount would add it again" in run.command("recount", *bounds(*that_day), "--yes", expect=1)
