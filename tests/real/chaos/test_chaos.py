"""`surecount chaos` on two pathways and all measures, with each kind of kill once, and faults beyond the timeout."""

from __future__ import annotations

import json
from functools import partial
from itertools import islice

import pytest

from surecount.cluster.local.layout import EXAMPLES
from surecount.operate.chaos import run
from surecount.operate.chaos.request import Request
from surecount.operate.chaos.schedule import schedule
from tests.support.pipelines import KEPT_LOGS
from tests.support.terminal import invoke

pytestmark = pytest.mark.release

KILLS = ("kill-taskmanager", "kill-worker", "kill-jobmanager", "kill-broker", "kill-two", "kill-in-commit")
QUICK = (*KILLS, "long-outage")
THOROUGH = (*QUICK, "long-stall", "outlast-transactions")
PATHWAYS = """event_id = "id"
deduplicate = "ingest"
remember = "1 h"
idle_after = "10 s"

[[source.pathway]]
name = "east"
topics = ["meters.east"]

[[source.pathway]]
name = "west"
topics = ["meters.west"]

[[aggregate]]"""


def with_pathways(meters: str) -> str:
    return meters.replace('topics = ["meters.events"]\n', "").replace("[[aggregate]]", PATHWAYS, 1)


def inline_and_running(meters: str) -> str:
    inline = with_pathways(meters).replace('"ingest"', '"inline"')
    return inline.replace("[[aggregate]]\n", '[[aggregate]]\nrunning = "1 s"\n')


def in_few_buckets(meters: str) -> str:
    """At this rate, Python's work follows the buckets. With the default, a slow machine may never catch up."""
    return f"{inline_and_running(meters)}\n[state]\nbuckets = 4\n"


SOAKED = [
    (with_pathways, 5, 200, 1),
    (with_pathways, 6, 100, 2),
    (inline_and_running, 5, 100, 2),
    *((inline_and_running, seed, 100, 1) for seed in (601, 602, 603)),
    *((inline_and_running, seed, 100, 4) for seed in (701, 702)),
]
RUNS = [
    (in_few_buckets, 5, 100, 2, QUICK),
    *(pytest.param(*run, THOROUGH, marks=pytest.mark.soak) for run in SOAKED),
]


@pytest.mark.timeout(1_800)
@pytest.mark.parametrize(("variant", "seed", "rate", "subtasks", "faults"), RUNS)
def test_each_record_counts_once_through_each_kind_of_kill(
    tmp_path, monkeypatch, variant, seed, rate, subtasks, faults
):
    file = tmp_path / "meters.toml"
    file.write_text(variant((EXAMPLES / "meters.toml").read_text()))
    # The run ends after one round of faults, so that a slow machine meets them all, too.
    monkeypatch.setattr(run, "schedule", lambda seed, faults: islice(schedule(seed, faults), len(faults)))
    monkeypatch.setattr("surecount.cli.chaos.Request", partial(Request, subtasks=subtasks))
    options = ("--minutes", 15, "--rate", rate, "--keys", 20, "--brokers", 1, "--faults", ",".join(faults))

    report = json.loads(invoke("chaos", file, "--seed", seed, *options, "--json", "--to", KEPT_LOGS / "chaos"))

    assert report["passed"]
    assert sorted(event["what"] for event in report["happened"] if event["kind"] == "recovered") == sorted(faults)
    assert report["books"]["ingest"]["duplicates"] > 0
    assert report["verdict"]["corrections"] >= report["verdict"]["lower_bounds"] > 0
