"""Records beyond the horizon count once after a replay, also if they are copies."""

from __future__ import annotations

import json
from collections import Counter
from dataclasses import replace

from confluent_kafka import TopicPartition

from surecount._util.waiting import wait_until
from surecount.audit.run import audit
from surecount.cluster.kafka import clients
from surecount.fates.rejects.event_search import IN_CLEAN
from surecount.fates.rejects.replay import replay
from surecount.fates.rejects.replay_plan import REPEATED
from surecount.model import config
from surecount.operate.doctor import health
from surecount.operate.lifecycle.life import Life
from surecount.operate.lifecycle.submit import submit
from tests.simulation.world import START_MS

LIMITS = 'horizon = "10 s"\nremember = "10 s"'
PIPELINE = """
[source]
topics = ["NAME.in"]
event_time = { field = "ts", unit = "ms" }
event_id = "id"
deduplicate = "ingest"
horizon = "10 s"
remember = "10 s"
idle_after = "5 min"

[[aggregate]]
name = "a"
key = []
sum = ["amount"]
window = "10 s"

[state]
buckets = 1

[topics]
duplicates = "NAME.duplicates"

[checkpoint]
interval = "1 s"
"""
OLD, NEW = START_MS - 600_000, START_MS - 540_000


def event(name, ts, amount=1):
    return json.dumps({"id": name, "ts": ts, "amount": amount}).encode()


def test_old_copies_are_left_out_and_other_old_records_count_once(simulate):
    run = simulate(PIPELINE)
    outputs, producer = run.pipeline.topics, clients.producer(clients.properties(run.pipeline.kafka))

    def send(*names, ts, amount=1):
        for name in names:
            producer.produce(f"{run.pipeline.name}.in", event(name, ts, amount), timestamp=ts)
        producer.flush()

    def wait_for(topic, number):
        wait_until(lambda: len(run.read(topic)) >= number, 90, f"{number} records in {topic}", poll_s=0.5)
        return run.read(topic)

    def horizon_has_passed():
        send(f"beat {len(run.read(f'{run.pipeline.name}.in'))}", ts=NEW)
        return any(int(dict(m.headers()).get("surecount.watermark", 0)) > OLD + 30_000 for m in run.read(outputs.clean))

    def warnings():
        return [note for job in health.of_jobs(run.flink) for note in job.notes if "another value" in note]

    send("counted", "counted", ts=OLD)
    send("counted", ts=OLD, amount=2)
    for job in run.pipeline.jobs:
        submit(run.pipeline, run.file, run.flink, run.stack.flink_env(), job=job)
    marks = {m.value(): dict(m.headers()).get("surecount.differs") for m in wait_for(outputs.duplicates, 2)}
    assert marks == {event("counted", OLD): None, event("counted", OLD, 2): b"true"}
    wait_until(horizon_has_passed, 90, "a watermark beyond the horizon", poll_s=0.5)
    assert ": 1 of the duplicates" in wait_until(warnings, 90, "the warning of status", poll_s=1)[0]
    send("counted", "late", "late", ts=OLD)
    wait_for(outputs.rejects, 3)

    # A longer horizon does not bring the forgotten ids back.
    Life(run.pipeline, run.file, run.flink, run.stack.flink_env()).stop([run.pipeline.ingest_job])
    run.file.write_text(run.file.read_text().replace(LIMITS, LIMITS.replace("10 s", "1 d")))
    run = replace(run, pipeline=config.load(run.file))
    send("counted", "late", ts=OLD)
    Life(run.pipeline, run.file, run.flink, run.stack.flink_env()).start([run.pipeline.ingest_job])
    for message in wait_for(outputs.rejects, 5)[3:]:
        assert b", ingest has forgotten the ids before " in dict(message.headers())["surecount.detail"]

    summary = replay(run.pipeline, ["beyond_horizon"])
    assert summary.replayed == {("beyond_horizon", outputs.replay): 1}
    assert summary.left_out == {("beyond_horizon", IN_CLEAN): 2, ("beyond_horizon", REPEATED): 2}
    assert summary.warnings == []
    wait_until(lambda: event("late", OLD) in [m.value() for m in run.read(outputs.clean)], 90, "the replayed record")
    assert set(Counter(m.value() for m in run.read(outputs.clean)).values()) == {1}
    report = audit(run.pipeline)
    assert report.balanced, report.summary()
    assert "count again" not in report.summary()


def test_the_command_names_duplicates_and_withholds_rejects_if_clean_records_are_deleted(simulate):
    run = simulate(PIPELINE)
    outputs, properties = run.pipeline.topics, clients.properties(run.pipeline.kafka)
    producer = clients.producer(properties)

    def reject(*names):
        stated = {"job": run.pipeline.ingest_job.name, "reason": "beyond_horizon", "pathway": "main", "topic": "raw"}
        stated |= {"partition": "0", "offset": "0", "timestamp": str(OLD)}
        for name in names:
            headers = {f"surecount.{header}": text for header, text in stated.items()}
            producer.produce(outputs.rejects, event(name, OLD), partition=0, headers=headers)
        producer.flush()

    def command(*more, code=0):
        done = run.attempt("rejects replay", "--reason", "beyond_horizon", *more)
        assert done.code == code, done.err
        return done

    for name in ("deleted", "kept"):
        producer.produce(outputs.clean, event(name, OLD), partition=0)
    reject("kept")
    assert command().out.splitlines() == [
        "nothing to replay",
        "1 left out, 1 of them as duplicates",
        f"  1 beyond_horizon: {IN_CLEAN}",
    ]
    admin = clients.admin(properties)
    for done in admin.delete_records([TopicPartition(outputs.clean, 0, 2)]).values():
        done.result(30)
    # The duplicate stays left out, although its clean record is gone.
    assert json.loads(command("--json").out)["replayed"] == []

    reject("new")
    why = f"Kafka has deleted records of {outputs.clean} that may have counted its event"
    assert json.loads(command("--dry-run", "--json", code=1).out)["warnings"] == [why]
    assert "surecount rejects dismiss" in " ".join(command(code=1).err.split())
    assert run.read(outputs.replay) == []
