"""Runs that cannot be judged, and the command that repeats a run."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from surecount.errors import SurecountError
from surecount.model import config
from surecount.model.config import Pipeline
from surecount.operate.chaos.request import Request, check, load_options
from surecount.operate.chaos.schedule import chosen

REQUEST = Request(1, 5, chosen(["kill-broker"]), 100, None)


def pipeline(window: str = "5 s", **source: Any) -> Pipeline:
    aggregate = [{"name": "a", "key": ["k"], "window": window}]
    source = {"event_time": {"field": "ts", "unit": "ms"}, "topics": ["in"], **source}
    return config.parse({"name": "shop", "aggregate": aggregate, "source": source}, "shop.toml")


def test_a_run_in_which_no_window_would_be_judged_is_refused() -> None:
    check(pipeline(), replace(REQUEST, minutes=1))
    with pytest.raises(SurecountError, match=r"the shortest is 20 min(?s:.*)give --minutes 8\d or more"):
        check(pipeline("20 min"), replace(REQUEST, minutes=30))
    with pytest.raises(SurecountError, match="format of its records is not known"):
        check(pipeline(decode="mine:decode"), REQUEST)


def test_event_times_that_the_spool_would_set_are_refused() -> None:
    check(pipeline(), replace(REQUEST, spool=True))
    with pytest.raises(SurecountError, match="--spool: the event times of this pipeline are Kafka's timestamps"):
        check(pipeline(event_time="kafka"), replace(REQUEST, spool=True))


def test_the_clocks_of_producers_are_off_by_seconds_even_if_the_pipeline_allows_an_hour() -> None:
    assert 0 < load_options(pipeline(max_ahead="1 h"), REQUEST, 0).skew_ms < 30_000
    assert 0 < load_options(pipeline(max_ahead="10 s"), REQUEST, 0).skew_ms < 5_000


def test_a_spool_gets_each_event_once() -> None:
    pathways = [{"name": "east", "topics": ["east"]}, {"name": "west", "topics": ["west"]}]
    shop = pipeline(event_id="id", pathway=pathways, topics=[])
    assert load_options(shop, REQUEST, 0).pathway is None
    assert load_options(shop, replace(REQUEST, spool=True), 0).pathway == "east"


def test_the_command_in_the_report_repeats_the_run() -> None:
    command = replace(REQUEST, spool=True, partitions=24).command(Path("my shop.toml"))
    assert "surecount chaos 'my shop.toml' --seed 1 --minutes 5 --rate 100 --brokers 3" in command
    assert command.endswith("--spool --partitions 24 --faults kill-broker")
