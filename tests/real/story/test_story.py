"""The story of `make test`: a meter counts each event once through a kill, a savepoint and a restore."""

import json
import os
import signal
import time
from collections import Counter

from surecount._util.waiting import wait_until
from tests.support.commands import run_command, run_for
from tests.support.pipelines import results, wait_for_checkpoint
from tests.support.sockets import LOOPBACK, listening_addresses

PIPELINE = """
[source]
topics = ["NAME.in"]
event_time = { field = "ts", unit = "ms" }
event_id = "id"
idle_after = "1 h"

[checkpoint]
interval = "2 s"

[[aggregate]]
name = "hourly"
key = ["customer"]
sum = ["tokens"]
window = "1 h"
"""
HOUR = 3_600_000
BEGAN = (time.time_ns() // 1_000_000 // HOUR - 3) * HOUR
EVENTS = [{"id": f"e{n}", "ts": BEGAN + n, "customer": f"c{n % 7}", "tokens": 10**17 + n} for n in range(900)]
NEXT_HOUR = {"id": "next", "ts": BEGAN + 2 * HOUR, "customer": "c0", "tokens": 1}


def test_each_event_counts_once_through_a_kill_a_savepoint_and_a_restore(make):
    run = make(PIPELINE, partitions=1)
    sent = []

    def send(events):
        file = run.file.with_name(f"{len(sent)}.jsonl")
        file.write_text("".join(json.dumps(event) + "\n" for event in events))
        run_command(run.file.parent, "send", run.file.name, file.name)
        sent.extend(events)

    # Each part repeats the end of the one before, so only restored ids can tell the copies.
    send(EVENTS[:300])
    run_for(run, "submit")
    wait_for_checkpoint(run, len(sent))
    # Only now has a Python worker made the TaskManager open its gRPC ports.
    assert listening_addresses(run.stack) <= LOOPBACK

    send(EVENTS[200:600])
    os.kill(run.stack.taskmanagers()["taskmanager-1"], signal.SIGKILL)
    (job,) = [job for job in run.flink.jobs() if job.name == run.job.name]

    def has_recovered():
        states = {vertex["status"] for vertex in run.flink.vertices(job.id)}
        return run.flink.cause(job.id) and states == {"RUNNING"}

    wait_until(has_recovered, 240, "the job to recover")
    assert "savepoint-" in run_for(run, "stop")

    send([*EVENTS[500:], {"id": "broken", "ts": BEGAN, "customer": "c0", "tokens": "many"}, NEXT_HOUR])
    run_for(run, "start")
    wait_until(lambda: len(results(run)) >= 7, 240, "the hour to close")

    expected = Counter()
    for event in EVENTS:
        expected[event["customer"]] += event["tokens"]
    assert sorted((row["key"]["customer"], row["sum"]["tokens"]) for row in results(run)) == sorted(expected.items())

    report, _ = json.JSONDecoder().raw_decode(run_for(run, "audit", "--json"))
    (books,) = report["books"]
    assert report["balanced"]
    accounts = {name: books[name] for name in ("records_in", "results", "duplicates", "rejected", "open")}
    assert accounts == {"records_in": len(sent), "results": 900, "duplicates": 200, "rejected": 1, "open": 1}
