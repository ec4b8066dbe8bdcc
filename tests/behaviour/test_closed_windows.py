"""A window stays closed through a restore, also in the buckets that have had no row in it."""

from __future__ import annotations

import json

import pytest

from tests.support.pipelines import results

PIPELINE = """
[source]
topics = ["NAME.in"]
event_time = { field = "ts", unit = "ms" }
idle_after = "1 h"

[[aggregate]]
name = "usage"
key = ["customer"]
window = "1 d"
"""
DAY_MS, CUSTOMERS = 86_400_000, 30


@pytest.mark.parametrize("restore", [("start",), ("start", "--parallelism", "3")])
def test_late_events_of_new_keys_are_corrections(simulate, restore):
    run = simulate(PIPELINE)
    long_ago = run.world.now_ms - 5 * DAY_MS
    run.command("submit")
    for ms in (long_ago, long_ago + 2 * DAY_MS):
        run.produce("shop.in", json.dumps({"ts": ms, "customer": "ada"}))
    assert run.cluster.settle()
    run.command("stop")

    for number in range(CUSTOMERS):
        run.produce("shop.in", json.dumps({"ts": long_ago, "customer": f"c{number}"}))
    run.command(*restore)
    assert run.cluster.settle()
    assert (len(results(run)), len(run.read("shop.corrections"))) == (1, CUSTOMERS)
