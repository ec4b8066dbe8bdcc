"""When the batches of a live job end."""

from __future__ import annotations

import numpy as np
import pytest

from surecount.datastream import schedule
from surecount.engine.windowing import window_bounds
from surecount.model import config


def of_job(*aggregates, kind="aggregate", checkpoint_ms=0, **source):
    settings = {
        "name": "shop",
        "source": {"topics": ["in"], "event_time": "kafka", **source},
        "aggregate": [{"name": f"a{number}", "key": [], **more} for number, more in enumerate(aggregates)],
    }
    pipeline = config.parse(settings, "shop.toml")
    return pipeline, schedule.of_job(pipeline, pipeline.job(kind), pipeline.performance.batch_time, checkpoint_ms)


@pytest.mark.parametrize(("idle_after", "times"), [("1 s", (125, 250)), ("30 s", (400, 7_500)), ("1 h", (400, 10_000))])
def test_a_batch_ends_long_before_its_partition_would_be_idle(idle_after, times):
    _, found = of_job({"window": "1 h"}, idle_after=idle_after)
    assert (found.shortest_ms, found.beat_ms) == times


@pytest.mark.parametrize(
    "windows",
    [
        [{"window": "90 s"}, {"window": "1 min"}],
        [{"window": "1 month", "zone": "Asia/Kathmandu"}, {"window": "7 d"}],
        [{"window": "1 d", "zone": "Australia/Lord_Howe"}],
    ],
)
def test_every_window_ends_where_the_schedule_expects_one(windows):
    pipeline, found = of_job(*windows)
    times = np.random.default_rng(1).integers(1_700_000_000_000, 1_800_000_000_000, 200)
    for aggregate in pipeline.aggregate:
        ends = window_bounds.ends(aggregate.windows, window_bounds.starts(aggregate.windows, times))
        assert not (ends % found.closing_ms).any()
    assert found.closing_ms >= 30_000


@pytest.mark.parametrize(("intervals", "beat_ms"), [(["1 s"], 1_000), (["10 s"], 5_000), (["6 s", "9 s"], 3_000)])
def test_a_batch_ends_in_time_for_each_round_of_running_totals(intervals, beat_ms):
    aggregates = ({"window": "1 h", "running": interval} for interval in intervals)
    pipeline, found = of_job(*aggregates, {"window": "1 h"}, event_id="id", deduplicate="inline")
    assert found.beat_ms == beat_ms
    assert found.lead_ms > 2 * pipeline.performance.bundle_time


def test_ingest_waits_for_no_window():
    assert of_job({"window": "1 s"}, kind="ingest", event_id="id", deduplicate="ingest")[1].closing_ms == 0


@pytest.mark.parametrize(
    ("checkpoint_ms", "idle_after", "more", "awaited"),
    [
        (10_000, "30 s", {}, 10_000),
        (10_000, "20 s", {}, 0),
        (60_000, "1 h", {}, 0),
        (-1, "30 s", {}, 0),
        (10_000, "30 s", {"running": "1 s"}, 0),
    ],
)
def test_a_batch_waits_for_a_checkpoint_only_if_that_comes_soon(checkpoint_ms, idle_after, more, awaited):
    _, found = of_job({"window": "1 h", **more}, checkpoint_ms=checkpoint_ms, idle_after=idle_after)
    assert found.checkpoint_ms == awaited
