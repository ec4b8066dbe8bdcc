"""A new tzdata moves no window that has records, and a run's rules travel in the ledger."""

from dataclasses import replace

import numpy as np
import pyarrow as pa
import pytest

from surecount.audit.records.text_times import TextTimes
from surecount.cluster.flink import zone_rules
from surecount.engine.fields import time_columns, time_texts
from surecount.engine.fields.times import to_rfc3339
from surecount.engine.windowing import window_bounds
from surecount.engine.windowing.aggregate_changes import AggregateChanges
from surecount.model import config
from surecount.model.config.kept_rules import kept
from surecount.model.config.stored import config_of
from surecount.model.config.zones import installed_rules, tzdata_version
from surecount.operate.lifecycle.upgrade_plan import plan
from tests.support.calendar_model import ms, tzif
from tests.support.healthy_pipeline import examined
from tests.support.other_tzdata import BERLIN, installed, write_tzdata
from tests.support.runs import a_run

NOW = ms("2026-01-20T12:00Z")


def berlin(window="1 month", zone=BERLIN, **more):
    source = {"topics": ["in"], "event_time": {"field": "ts", "unit": "iso8601", "zone": BERLIN}}
    aggregate = {"name": "a", "key": [], "window": window, "zone": zone, **more}
    return config.parse({"name": "shop", "source": source, "aggregate": [aggregate]}, "test")


def started(runs, pipeline, now_ms=NOW):
    """The runs after one more start."""
    zones, versions = kept(zone_rules.for_run(pipeline, runs, now_ms)), {"tzdata": tzdata_version()}
    return [*runs, replace(a_run(len(runs) + 1), config=config_of(pipeline), zones=zones, versions=versions)]


def starts(run, first="2025-12-01T00:00Z", last="2026-04-15T00:00Z"):
    window = run.pipeline().spec().aggregates[0].window
    return [to_rfc3339(start)[5:16] for start in window_bounds.between(window, ms(first), ms(last))]


def changes(runs, pipeline):
    versions = {"tzdata": tzdata_version()}
    return plan(pipeline, pipeline.aggregate_job, runs[-1], "c", versions, runs=runs, now_ms=NOW).changes


@pytest.mark.parametrize(
    ("rule", "later"), [("AAA-5:45", ["02-28T18:15", "03-31T18:15"]), ("AAA3", ["03-01T03:00", "04-01T03:00"])]
)
def test_new_rules_apply_after_the_open_window(tmp_path, rule, later):
    runs, version = started([], berlin()), tzdata_version()
    offset_s = 20_700 if rule == "AAA-5:45" else -10_800
    with installed(write_tzdata(tmp_path, "2999a", tzif(rule, offset_s))):
        assert starts(runs[0]) == ["12-31T23:00", "01-31T23:00", "02-28T23:00", "03-31T22:00"]
        assert changes(runs, berlin()) == (
            "aggregate 'a': tzdata 2999a has new rules for Europe/Berlin, which apply from 2026-01-31T23:00:00Z; open "
            "and earlier windows keep their bounds",
            f"tzdata: {version} → 2999a",
        )
        assert examined("time_zones", {"pipeline": berlin(), "runs": {"aggregate": runs}}).state == "warn"
        assert started(runs, berlin(), None)[-1].zones == runs[0].zones  # a rollback
        runs = started(runs, berlin())
        assert examined("time_zones", {"pipeline": berlin(), "runs": {"aggregate": runs}}).state == "ok"
        assert changes(runs, berlin()) == ()
        assert started(runs, berlin(), NOW + 10**10)[-1].zones == runs[-1].zones
    assert starts(runs[-1]) == ["12-31T23:00", "01-31T23:00", *later]
    assert not AggregateChanges.between([runs[0].pipeline().spec()], runs[1].pipeline().spec()).started

    # A machine with an older tzdata does not go back.
    assert started(runs, berlin())[-1].zones == runs[-1].zones
    assert f"aggregate 'a' keeps the rules of tzdata 2999a for Europe/Berlin: {version} is older" in changes(
        runs, berlin()
    )


def test_a_window_that_early_records_may_have_opened_keeps_its_bounds(tmp_path):
    runs = started([], berlin())
    with installed(write_tzdata(tmp_path, "2999a")):
        runs = started(runs, berlin(), ms("2026-01-31T22:30Z"))
    assert starts(runs[-1]) == ["12-31T23:00", "01-31T23:00", "02-28T23:00", "03-31T18:15"]


def test_rules_that_differ_only_in_the_past_are_not_taken(tmp_path):
    runs = started([], berlin())
    with installed(write_tzdata(tmp_path, "2999a", tzif("CET-1CEST,M3.5.0,M10.5.0/3", 3_600))):
        assert started(runs, berlin())[-1].zones == runs[0].zones
        assert changes(runs, berlin())[0].endswith("2999a moves no later window")


def test_rules_that_never_applied_are_replaced(tmp_path):
    runs, real = started([], berlin()), installed_rules(BERLIN).tzif
    for version, content in (("2999z", None), ("2999za", real)):
        with installed(write_tzdata(tmp_path, version, content)):
            runs = started(runs, berlin())
    assert [rules["tzdata"] for rules in runs[-1].zones["a"]] == [tzdata_version(), "2999za"]
    assert starts(runs[-1]) == starts(runs[0])


def test_windows_that_come_back_have_their_rules_again(tmp_path):
    runs = started([], berlin())
    with installed(write_tzdata(tmp_path, "2999a")):
        runs = started(started(runs, berlin("1 day")), berlin(), None)
    assert [run.zones["a"][0]["tzdata"] for run in runs] == [tzdata_version(), "2999a", tzdata_version()]


def test_a_run_is_read_where_tzdata_lacks_its_zone(tmp_path):
    runs = started([], berlin(zone="Asia/Tokyo"))
    with installed(write_tzdata(tmp_path, "1999a")):
        assert starts(runs[0])[0] == "12-31T15:00"


@pytest.mark.parametrize(
    ("other", "text"),
    [
        ({"zone": "Europe/Paris"}, "1 month in Europe/Paris"),
        ({"anchor": "2026-01-15"}, "1 month in Europe/Berlin from 2026-01-15T00:00"),
        ({"window": "31 days"}, "31 days in Europe/Berlin"),
    ],
)
def test_another_zone_or_anchor_is_a_changed_window(other, text):
    assert changes(started([], berlin()), berlin(**other)) == (
        f"aggregate 'a': window 1 month in Europe/Berlin → {text}; open windows keep their bounds",
    )
    assert AggregateChanges.between([berlin().spec()], berlin(**other).spec()).started == ("a",)


def test_local_event_times_follow_the_rules_of_windows_in_their_zone(tmp_path):
    runs = started([], berlin())
    with installed(write_tzdata(tmp_path, "2999a")):
        time = started(runs, berlin())[-1].pipeline().spec().event_time
    texts = ["2026-01-31T23:59:59", "2026-02-28T23:59:59"]
    expected = [ms("2026-01-31T22:59:59Z"), ms("2026-02-28T18:14:59Z")]
    assert [time_texts.to_ms(text, time) for text in texts] == expected
    assert time_columns.to_ms(pa.array(texts), np.ones(2, bool), time)[0].tolist() == expected
    assert TextTimes(time).read_all(texts).tolist() == [*map(TextTimes(time).read, texts)] == expected
    assert berlin(zone=None).spec().event_time.rules == ()
