"""The defaults that follow from a file, and those that a stored configuration keeps."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from surecount.cli import plan
from surecount.cluster.flink.launch import settings_for
from surecount.engine.decoding.flows import Waiting
from surecount.model import config
from surecount.model.config import Pipeline
from surecount.model.config.stored import config_of
from surecount.operate.lifecycle import batch
from surecount.testing import Record, run

MINUTE, HOUR, DAY = 60_000, 3_600_000, 86_400_000
PATHWAYS = {"topics": [], "pathway": [{"name": "one", "topics": ["in"]}]}


def content(source: dict[str, Any], window: str = "1 month", **topics: str) -> dict[str, Any]:
    aggregate = {"name": "a", "key": [], "window": window}
    return {"name": "shop", "source": {"topics": ["in"], **source}, "aggregate": [aggregate], "topics": topics}


def parsed(source: dict[str, Any], window: str = "1 month", **topics: str) -> Pipeline:
    return config.parse(content(source, window, **topics), "shop.toml")


@pytest.mark.parametrize(
    ("source", "topics", "jobs"),
    [
        ({}, {}, ["aggregate"]),
        ({"event_id": "id"}, {}, ["aggregate"]),
        ({"format": "cloudevents"}, {}, ["aggregate"]),
        ({"event_id": "id", **PATHWAYS}, {}, ["aggregate"]),
        (PATHWAYS, {}, ["ingest", "aggregate"]),
        ({"event_id": "id"}, {"clean": "shop.clean"}, ["ingest", "aggregate"]),
        ({"event_id": "id"}, {"duplicates": "twice"}, ["ingest", "aggregate"]),
        ({"event_id": "id", "deduplicate": "ingest"}, {}, ["ingest", "aggregate"]),
    ],
)
def test_only_a_file_that_needs_the_ingest_job_has_it(
    source: dict[str, Any], topics: dict[str, str], jobs: list[str]
) -> None:
    pipeline = parsed(source, **topics)
    assert [job.short_name for job in pipeline.jobs] == jobs
    assert pipeline.is_inline == (pipeline.topics.dropped == "shop.dropped")
    assert config.parse(config_of(pipeline), "a run", stored=True) == pipeline
    assert config.parse(json.loads(settings_for(pipeline)), "the job's copy") == pipeline


@pytest.mark.parametrize(
    ("source", "window", "horizon", "remember"),
    [
        ({}, "1 month", DAY, None),
        ({"event_id": "id"}, "1 month", DAY, 69 * DAY),
        ({"format": "cloudevents"}, "1 h", DAY, 7 * DAY + 2 * HOUR),
        ({"event_id": "id", "horizon": "100 d"}, "1 month", 100 * DAY, 100 * DAY),
        ({"event_id": "id", "remember": "2 h"}, "1 h", 2 * HOUR, 2 * HOUR),
    ],
)
def test_ids_are_remembered_for_the_memory_and_never_less_than_the_horizon(
    source: dict[str, Any], window: str, horizon: int, remember: int | None
) -> None:
    pipeline = parsed(source, window)
    assert (pipeline.source.horizon, pipeline.spec().horizon_ms) == (horizon, horizon)
    assert pipeline.source.remember == remember


def test_a_stored_configuration_has_the_defaults_of_earlier_releases() -> None:
    was = config.parse(content({"event_id": "id"}), "a run", stored=True)
    assert (was.has_ingest, was.source.horizon, was.source.remember, was.source.max_ahead) == (True, HOUR, None, MINUTE)


def test_the_code_of_an_earlier_run_is_told_the_values_that_it_has_other_defaults_for() -> None:
    source = json.loads(settings_for(parsed({"event_id": "id"})))["source"]
    told = [source[name] for name in ("deduplicate", "horizon", "remember", "max_ahead")]
    assert told == ["inline", "1 d", "69 d", "1 h"]


def test_the_plan_has_the_values_that_follow_and_no_warning() -> None:
    pipeline = parsed({"event_id": "id"})
    expected = {"deduplicate": "inline", "horizon": "1 d", "remember": "69 d", "max_ahead": "1 h", "retention": "69 d"}
    assert (plan.plan(pipeline)["settings"], plan.warnings(pipeline)) == (expected, [])


def test_a_stuck_watermark_is_noticed_within_minutes_but_a_fast_clock_is_none() -> None:
    now_ms = 1_000 * DAY
    waiting = Waiting(parsed({}).watermark_patience)
    waiting.note(now_ms + 50 * MINUTE, now_ms - 5_000, now_ms)
    assert waiting.since == 0
    waiting.note(now_ms, now_ms - 5_000, now_ms + 3 * MINUTE)
    assert waiting.since == now_ms + 3 * MINUTE


@pytest.mark.parametrize("stated", [{}, {"remember": "7 d"}])
def test_run_remembers_all_ids_of_a_file_with_the_newest_rows_first(stated: dict[str, str], tmp_path: Path) -> None:
    written = parsed({"event_id": "id", "event_time": {"field": "ts"}, **stated})
    events = [Record({"id": f"e{year}", "ts": year * 365 * DAY}) for year in range(50, 0, -7)]
    outcome = run(batch.moved(written, "localhost:9092", tmp_path), events * 2)
    assert (len(outcome.accepted), len(outcome.duplicates), outcome.rejects) == (len(events), len(events), [])
