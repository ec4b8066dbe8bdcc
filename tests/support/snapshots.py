"""Runs of a pipeline, and their snapshots."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from surecount.cluster.flink.run_ledger import Run
from surecount.cluster.flink.snapshots import Snapshot
from surecount.model import config
from surecount.model.config import Pipeline
from surecount.model.config.stored import config_of
from surecount.operate.lifecycle.restore_rules import refusals_of_restore
from surecount.operate.lifecycle.start_plan import Start, StartPlan

CONTENT: dict[str, Any] = {
    "name": "shop",
    "kafka": {"bootstrap_servers": "localhost:9092"},
    "source": {"topics": ["in"], "event_time": "kafka", "event_id": "id", "deduplicate": "ingest"},
    "aggregate": [
        {"name": "a", "key": ["k"], "sum": ["x"], "window": "1 min"},
        {"name": "b", "key": ["k"], "window": "1 min"},
    ],
}
HELD = {("in", 0): (0, 100), ("in", 1): (5, 50)}
"""The offsets of the records that Kafka still has: first, and one after the last."""


def pipeline(**changes: Any) -> Pipeline:
    return config.parse({**CONTENT, **changes}, "shop.toml")


def run(number: int, snapshot: str | None = None) -> Run:
    job_id = f"{number:06}" + "0" * 26
    return Run(number, job_id, number, snapshot, 1, False, config_of(pipeline()), "", "", {}, "p")


def checkpoint(of: Run, number: int, **changes: Any) -> Snapshot:
    path = f"file:///checkpoints/{of.job_id}/chk-{number}"
    offsets = {("in", 0): 70, ("in", 1): 50}
    return replace(Snapshot(path, of, number, number, False, False, 128, offsets), **changes)


RUN = run(1)
NEWEST = checkpoint(RUN, 7)


def check_restore(pipeline, job, snapshot, newest, available, parallelism, accepted=(), *facts, **named):
    """Raise what a command's start from this snapshot would."""
    refusals = refusals_of_restore(pipeline, job, snapshot, newest, available, parallelism, *facts, **named)
    start = Start(pipeline, job, parallelism, False, snapshot.path, accepted)
    StartPlan(start, None, (), snapshot, refusals).check()
