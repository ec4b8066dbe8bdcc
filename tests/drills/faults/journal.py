"""A journal that Kafka may delete, and a recount that could not finish."""

from __future__ import annotations

import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager

from surecount.engine.fields.times import to_rfc3339
from surecount.history.journal.entries import Cut, Void
from surecount.history.journal.log import Journal
from surecount.history.journal.writing import append
from surecount.model import config
from surecount.operate.amend.recount import Options, recount
from surecount.operate.lifecycle.clusters import find_cluster
from tests.drills.faults.kafka import alter
from tests.drills.scene import Scene

_WINDOW_MS = 10_000


@contextmanager
def retention_set(scene: Scene) -> Iterator[None]:
    """Someone gives the journal the retention of other topics."""
    pipeline, empty = scene.pipeline("journaled"), Journal()
    append(pipeline, empty, Void(**empty.next_head(), cut=Cut({}, {}, 0), reason="a drill"))
    alter(pipeline.kafka, pipeline.journal_topics.journal, "retention.ms", "604800000")
    yield
    alter(pipeline.kafka, pipeline.journal_topics.journal, "retention.ms", "-1")


@contextmanager
def recounted_early(scene: Scene) -> Iterator[None]:
    """A recount leaves open windows out, as that of a rebuild does, and nobody recounts them."""
    now_ms = time.time_ns() // 1_000_000 // _WINDOW_MS * _WINDOW_MS
    begin, end = to_rfc3339(now_ms - 60 * _WINDOW_MS), to_rfc3339(now_ms + 6 * _WINDOW_MS)
    command = [sys.executable, "-m", "surecount.cli.main", "recount", str(scene.file("amended")), "--from", begin]
    command += ["--to", end, "--reason", "a drill", "--yes", "--dir", str(scene.stack.directory)]
    flink, environment = find_cluster(scene.stack.directory, None)
    file = scene.file("amended")
    recount(config.load(file), file, flink, environment, Options(begin, end, "a drill", is_rebuilding=True))
    yield
    subprocess.run(command, check=True, capture_output=True)
