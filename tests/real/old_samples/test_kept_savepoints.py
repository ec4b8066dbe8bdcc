"""Jobs continue from savepoints that earlier releases wrote."""

from __future__ import annotations

import json
import shutil
from collections import Counter, defaultdict
from decimal import Decimal
from fractions import Fraction
from pathlib import Path
from typing import Any

import pytest

from surecount._util.waiting import wait_until
from surecount.cluster.kafka import topics
from surecount.cluster.local.stack import Stack
from surecount.operate.lifecycle.life import Life
from tests.savepoints import records
from tests.savepoints.make import HERE, count, produce, running
from tests.support import measures_model
from tests.support.pipelines import Running

pytestmark = pytest.mark.release

MINUTE = 60_000
VERSIONS = sorted(folder.name for folder in HERE.iterdir() if folder.name.isdigit())


def totals(events: list[dict[str, Any]]) -> dict[str, Any]:
    """Return count and exact sums of events, as in results."""
    return {
        "count": len(events),
        "sum": {
            "amount": sum(event["amount"] for event in events),
            "tax": f"{sum((Decimal(event['tax']) for event in events), Decimal()):.2f}",
            "weight": float(sum((Fraction(event["weight"]) for event in events), Fraction())),
        },
    }


def added(one: dict[str, Any] | None, other: dict[str, Any]) -> dict[str, Any]:
    """Add up two outputs of one window."""
    if one is None:
        return other
    sums, more = one["sum"], other["sum"]
    return {
        "count": one["count"] + other["count"],
        "sum": {
            "amount": sums["amount"] + more["amount"],
            "tax": str(Decimal(sums["tax"]) + Decimal(more["tax"])),
            "weight": sums["weight"] + more["weight"],
        },
    }


def by_window(events: list[dict[str, Any]]) -> dict[tuple[int, str, int], list[dict[str, Any]]]:
    """Group events by minute and key."""
    found = defaultdict(list)
    for event in events:
        found[(event["ts"] - records.T0) // MINUTE, event["who"], event["shard"]].append(event)
    return found


@pytest.mark.usefixtures("no_jobs_left")
@pytest.mark.parametrize("version", VERSIONS)
def test_jobs_continue_from_a_savepoint_of_an_earlier_release(version: str, stack: Stack, tmp_path: Path) -> None:
    shutil.copytree(HERE / version, stack.savepoints_dir, dirs_exist_ok=True)
    run = running(stack, tmp_path, version)
    name = run.pipeline.name
    topics.ensure_source(run.pipeline, 1)
    topics.ensure_outputs(run.pipeline)
    life = Life(run.pipeline, run.file, run.flink, stack.flink_env())
    for job in run.pipeline.jobs:
        newest = life.snapshots(job).newest
        assert newest is not None
        for (topic, partition), offset in newest.offsets.items():
            produce(run, [b"read before"] * offset, topic, partition)
    # This is another Kafka, and ledgers since version 2 have the ids of topics.
    life.start(run.pipeline.jobs, accepted=[] if version == "1" else ["topic_made_anew"])
    new = [record for record in records.after() if int(record["id"].split()[1]) >= records.READ]
    # Two more batches close all earlier windows: clean records carry the watermark that ingest had before their batch.
    expected, clean = offset_of_clean(life, run), count(run, f"{name}.clean")
    for events in (records.after(), *([event] for event in records.closing())):
        produce(run, [records.encode(event) for event in events])
        expected += len(new) if len(events) > 1 else 1
        wait_until(lambda end=expected: clean() == end, 120, f"{expected} clean records", 1, seen=clean)
    events = records.before() + new
    late = [event for event in new if event["ts"] < records.T0 + MINUTE]
    open_windows = {window: totals(group) for window, group in by_window(events).items() if window[0] > 0}
    people = Counter(event["who"] for event in events)
    results = count(run, f"{name}.results")
    measures = [aggregate for aggregate in run.pipeline.spec().aggregates if aggregate.others]
    whole = measures_model.expected(events, measures)
    later = {window: row for window, row in whole.items() if window[2] > records.T0}
    wait_until(lambda: results() == len(open_windows) + len(people) + len(later), 120, "all results", 1, seen=results)
    assert len(run.read(f"{name}.duplicates")) == records.READ - records.KNOWN
    assert run.read(f"{name}.rejects") == []

    found: dict[str, dict[Any, Any]] = {"results": {}, "corrections": {}, "counts": {}}
    measured = []
    for topic in ("results", "corrections"):
        for message in run.read(f"{name}.{topic}"):
            value = json.loads(message.value())
            key, content = value["key"], {"count": value["count"], "sum": value["sum"]}
            if value["aggregate"] == "counts":
                found["counts"][key["who"]] = value["count"]
            elif value["aggregate"] == "measures":
                measured.append(value)
            else:
                minute = (int(value["start"][14:16]) - 15) % 60
                window = (minute, key["who"], key["shard"])
                assert topic == "corrections" or window not in found[topic]
                found[topic][window] = added(found[topic].get(window), content)
    # The late events have new ids, and shards that the kept sets of their window have already.
    of_late = measures_model.expected(late, measures)
    of_late = {window: row | {("distinct", "shard"): 0} for window, row in of_late.items()}
    assert measures_model.merged(measured, measures) == later | of_late
    assert found["counts"] == people
    assert found["results"] == open_windows
    # A window can have several corrections. Each rounds its float, so their sum is only approximate.
    corrected = {window: totals(group) for window, group in by_window(late).items()}
    weights = {window: content["sum"].pop("weight") for window, content in found["corrections"].items()}
    assert weights == pytest.approx({window: content["sum"].pop("weight") for window, content in corrected.items()})
    assert found["corrections"] == corrected


def offset_of_clean(life: Life, run: Running) -> int:
    """Return the offset in the clean topic from which the aggregate job continued. Earlier records are filler."""
    offsets = life.ledger(run.job).runs()[-1].offsets
    return offsets[0][2]
