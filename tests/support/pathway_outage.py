"""Send the same events on two pathways, and kill the Kafka cluster of one of them meanwhile."""

from __future__ import annotations

import json
import os
import signal
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from datetime import datetime

from surecount._util.waiting import WaitTimeoutError, wait_until
from surecount.cluster.local.spec import SUPERVISOR
from surecount.cluster.local.stack import Stack
from surecount.feed.generator.generate import generate
from surecount.feed.generator.options import Options
from tests.support.pipelines import Running, read_committed

PIPELINE = """
[source]
event_time = { field = "ts", unit = "ms" }
event_id = "id"
deduplicate = "ingest"
out_of_orderness = "2 s"
idle_after = "10 s"

[[source.pathway]]
name = "east"
topics = ["NAME.east"]

[[source.pathway]]
name = "west"
topics = ["NAME.west"]
bootstrap_servers = "WEST"

[[aggregate]]
name = "totals"
key = ["key"]
sum = ["amount"]
window = "2 s"

[checkpoint]
interval = "2 s"
"""
"""A pipeline file for the fixture ``make``. WEST stands for the address of the other cluster."""
_WINDOW_MS = 2_000
_RATE = 100
_BEFORE_S, _SHORTEST_OUTAGE_S, _AFTER_S = 10, 15, 15
_LONGEST_OUTAGE_S = 85
"""How long the cluster stays down to wait for results. The generator gives up after 120 s."""
EVENTS = _RATE * (_BEFORE_S + _SHORTEST_OUTAGE_S + _AFTER_S)
"""The number of events on each pathway."""


def send_through_outage(run: Running, west: Stack) -> bool:
    """Send all events, while ``west`` is killed and restarted.

    Returns whether a window that began after the kill had its results while the cluster was down.
    """
    start_ms = time.time_ns() // 1_000_000 // _WINDOW_MS * _WINDOW_MS
    with ThreadPoolExecutor() as pool:
        senders = []
        for pathway in run.pipeline.pathways:
            options = Options(
                events=EVENTS, keys=100, rate=_RATE, start_ms=start_ms, partitions=2, pathway=pathway.name
            )
            senders.append(pool.submit(generate, run.pipeline, options))
        time.sleep(_BEFORE_S)
        with _killed(west):
            killed_s = time.time()
            time.sleep(_SHORTEST_OUTAGE_S)
            continued = _wait_for_window_after(run, killed_s, _LONGEST_OUTAGE_S - _SHORTEST_OUTAGE_S)
        for sender in senders:
            sender.result()
    return continued


@contextmanager
def _killed(cluster: Stack) -> Iterator[None]:
    """Kill a cluster, and restart it on the same port at the end."""
    port = int(cluster.bootstrap_servers.rpartition(":")[2])
    pids = cluster.processes()
    # The supervisor dies first, or it would restart the broker.
    for name in sorted(pids, key=lambda name: name != SUPERVISOR):
        os.kill(pids[name], signal.SIGKILL)
    try:
        yield
    finally:
        cluster.up(flink=False, kafka_port=port)


def _wait_for_window_after(run: Running, after_s: float, timeout_s: float) -> bool:
    """Return whether a window that begins after a time, in seconds since 1970, gets a committed result in time."""

    def has_result() -> bool:
        messages = read_committed(run.pipeline, run.pipeline.topics.results, settle_s=0)
        starts = (datetime.fromisoformat(json.loads(message.value())["start"]) for message in messages)
        return any(start.timestamp() > after_s for start in starts)

    try:
        return wait_until(has_result, timeout_s, "results of a later window", poll_s=1)
    except WaitTimeoutError:
        return False
