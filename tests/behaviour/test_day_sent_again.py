"""With ``source.remember``, a day that is sent again counts its missed events once, also after a kill."""

from __future__ import annotations

import json

from surecount._util.waiting import wait_until
from surecount.cluster.kafka import clients
from surecount.operate.lifecycle.submit import submit
from tests.simulation.world import START_MS

PIPELINE = """
[source]
topics = ["NAME.in"]
event_time = { field = "ts", unit = "ms" }
event_id = "id"
deduplicate = "ingest"
horizon = "1 h"
remember = "10 d"

[[aggregate]]
name = "a"
key = []
window = "1 d"

[state]
buckets = 1

[checkpoint]
interval = "1 s"
"""
DAY, NOW = 86_400_000, START_MS
EVENTS = 40_000
"""Enough to fill sheets, which then move to the archive."""


def test_a_day_that_is_sent_again_adds_only_its_missed_events(simulate):
    run = simulate(PIPELINE, partitions=1)
    outputs, producer = run.pipeline.topics, clients.producer(clients.properties(run.pipeline.kafka))
    day = [(f"e{number}", NOW - 5 * DAY + number * DAY // EVENTS) for number in range(EVENTS)]
    missed, beats = day[::100], []

    def send(events):
        for name, ts in events:
            producer.produce(f"{run.pipeline.name}.in", json.dumps({"id": name, "ts": ts}), timestamp=ts)
        producer.flush()

    def clean():
        return [tuple(json.loads(message.value()).values()) for message in run.read(outputs.clean)]

    def watermark_is_present():
        beats.append((f"beat {len(beats)}", NOW))
        send(beats[-1:])
        last = run.read(outputs.clean)[-1:]
        return any(int(dict(message.headers()).get("surecount.watermark", 0)) > NOW - DAY for message in last)

    def send_and_wait(events, last):
        send([*events, last])
        wait_until(lambda: last in clean(), 120, f"the clean record {last}", poll_s=1)

    send([event for number, event in enumerate(day) if number % 100])
    submit(run.pipeline, run.file, run.flink, run.stack.flink_env(), job=run.pipeline.ingest_job)
    wait_until(watermark_is_present, 120, "a watermark days later", poll_s=1)
    other_time, too_old = ("e1", day[1][1] + 1), ("too old", NOW - 11 * DAY)
    send_and_wait([*day, other_time, too_old], first_end := ("first end", NOW))
    [reject] = wait_until(lambda: run.read(outputs.rejects), 60, "the reject", poll_s=1)
    assert (json.loads(reject.value())["id"], dict(reject.headers())["surecount.reason"]) == (
        "too old", b"beyond_horizon",
    )  # fmt: skip
    assert {*missed} < {*clean()}

    # The restored job has no watermark when the day comes a third time.
    run.cluster.kill()
    send_and_wait([*day, other_time], second_end := ("second end", NOW))
    assert sorted(clean()) == sorted([*day, *beats, first_end, second_end])
    assert len(run.read(outputs.rejects)) == 1
