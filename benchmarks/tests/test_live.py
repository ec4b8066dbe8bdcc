"""The benchmark `live`: what it sends, how it checks results, and its tables."""

from __future__ import annotations

import json
import tomllib
from collections import Counter, defaultdict
from dataclasses import replace
from datetime import UTC, datetime

import pytest

from benchmarks import pages
from benchmarks.fairness import BestSettings
from benchmarks.live import beside_sql, reference, report
from benchmarks.live.feed import Feed, supply
from benchmarks.live.jobs import month_of
from benchmarks.live.report import LiveRun, Phase
from benchmarks.live.runs import Schedule
from benchmarks.session import Session
from surecount.errors import SurecountError
from surecount.model import config
from tests.support import reference_meter

pytestmark = pytest.mark.release

FEBRUARY_MS = 1_769_904_000_000


class Topic:
    def __init__(self):
        self.partitions = defaultdict(list)

    def __call__(self, partition, times, values):
        self.partitions[partition] += zip(times, values, strict=True)
        return len(values)

    @property
    def values(self):
        return [value for records in self.partitions.values() for _, value in records]


def fed(seconds=4):
    """1,000 events a second, of 5,000. February begins after two seconds."""
    topic = Topic()
    feed = Feed(supply(5_000), topic)
    feed.rate = 1_000
    for tick in range(seconds * 10):
        feed.tick(0.1, FEBRUARY_MS - 2_000 + 100 * tick)
    return feed, topic


def counted(values):
    """The results, from the text of the records."""
    cells = defaultdict(list)
    for event in map(json.loads, set(values)):
        name = event["type"].replace("request.", "tokens_")
        start = event["time"][:8] + "01T00" if name in reference_meter.MONTHLY else event["time"][:13]
        cells[name, event["subject"], f"{start}:00:00Z"].append(event["data"])
    results = []
    for (name, subject, start), data in sorted(cells.items()):
        tokens = [fields["tokens"] for fields in data]
        result = {"aggregate": name, "key": {"subject": subject}, "start": start, "count": len(data)}
        result["sum"] = {"tokens": sum(tokens)}
        if name in reference_meter.MONTHLY:
            result |= {"max": {"tokens": max(tokens)}, "distinct": {"users": len({fields["user"] for fields in data})}}
        results.append(result)
    return results


def lines(results):
    return "\n".join(map(json.dumps, results)).encode()


def phase(rate, total, **more):
    return Phase(rate, 20.0, {"JobManager": 0.0, "TaskManager": 0.75 * total, "Python": 0.25 * total}, **more)


def test_a_feed_keeps_its_rate_and_a_copy_equals_its_first_record():
    feed, topic = fed(seconds=6)
    assert feed.is_used_up
    assert Counter(Counter(topic.values).values()) == {1: 4_750, 2: 250}
    assert len({json.loads(value)["id"] for value in topic.values}) == 5_000
    feed, topic = fed(seconds=4)
    assert not feed.is_used_up
    assert [len(records) for records in topic.partitions.values()] == [525] * 8


def test_an_event_has_the_time_at_which_it_was_first_sent():
    _, topic = fed()
    first_ms = {}
    for ms, value in sorted(record for records in topic.partitions.values() for record in records):
        first_ms.setdefault(value, ms)
    for value, ms in first_ms.items():
        assert round(datetime.fromisoformat(json.loads(value)["time"]).timestamp() * 1000) == ms


def test_the_slowest_partition_tells_how_far_a_job_is_behind():
    feed, topic = fed()
    assert feed.waiting_since([525] * 8) is None
    assert feed.waiting_since([525, 400, 100, *[525] * 5]) == topic.partitions[2][100][0] / 1000


def test_the_truth_is_that_of_the_records_that_were_sent_and_each_kind_of_error_is_found():
    feed, topic = fed()
    right = reference.truth(supply(5_000).drawn, feed.times)
    first, *rest = results = counted(topic.values)
    assert len({result["start"] for result in results}) == 3
    assert reference.wrong(right, lines(results)) == ""
    assert reference.wrong(right, b"") == f"{len(results):,} missing"
    assert reference.wrong(right, lines(rest)) == "1 missing"
    assert reference.wrong(right, lines([first, *results])) == "1 wrong"
    assert (
        reference.wrong(right, lines([{**first, "start": "2025-01-01T00:00:00Z"}, *rest])) == "1 missing, 1 unexpected"
    )
    for change in [{"count": 0}, {"sum": {"tokens": -5}}, {"max": {"tokens": None}}, {"distinct": {"users": 101}}]:
        assert reference.wrong(right, lines([first | change, *rest])) == "1 wrong"


def test_the_pipeline_is_the_reference_meter():
    pipeline = config.parse({"name": "m", **tomllib.loads(reference_meter.toml("in"))}, "m.toml")
    assert pipeline.is_inline
    assert len(pipeline.aggregate) == 12
    assert [aggregate.name for aggregate in pipeline.aggregate if aggregate.distinct] == reference_meter.MONTHLY


def test_flink_sql_gets_the_present_month():
    assert month_of(datetime(2026, 1, 31, 23, 59, tzinfo=UTC)) == (FEBRUARY_MS - 31 * 86_400_000, FEBRUARY_MS)
    assert month_of(datetime(2026, 2, 1, tzinfo=UTC)) == (FEBRUARY_MS, FEBRUARY_MS + 28 * 86_400_000)


def test_a_table_has_medians_and_no_ratio_for_a_job_that_lags_or_is_wrong():
    ours = [
        LiveRun("surecount", 4, (phase(5_000, cores),), busiest_bytes=2.0, busiest_buckets=1.5)
        for cores in (0.4, 0.9, 0.2)
    ]
    sql = LiveRun("flink-sql", 4, (phase(5_000, 1.0),))
    assert "| 5,000 | 4 | 0.40 | 0.10 | 1.00 | 0.40 | 0.40 0.90 0.20 | 1.00 |" in report.tables([*ours, sql])
    assert "| 4 | 2.00 × | 1.50 × | exact | exact |" in report.tables([*ours, sql])
    lagging = replace(sql, phases=(phase(5_000, 1.0, lags=True),))
    assert "| 1.00, **1 of 2 lag** | – |" in report.tables([*ours, sql, lagging])
    failed = report.tables([*ours, sql, replace(sql, wrong="3 missing")])
    assert "| 0.40 | 0.10 | – | – |" in failed
    assert "| exact | 3 missing |" in failed


def test_memory_has_a_table_only_if_it_was_measured_and_flink_sql_does_not_pay_for_python():
    sizes = {"JobManager": 400_000_000, "TaskManager": 1_600_000_000, "Python": 200_000_000}
    runs = [LiveRun(program, 1, (phase(1_000, 0.3, memory=sizes),)) for program in ("surecount", "flink-sql")]
    assert "| 1,000 | 1 | 2,200 | 200 | 2,000 | 1.10 |" in report.tables(runs)
    assert "MB" not in report.tables([replace(run, phases=(phase(1_000, 0.3),)) for run in runs])


def test_settings_with_which_a_job_lags_are_not_its_best():
    runs = {
        "defaults": LiveRun("flink-sql", 1, (phase(1_000, 0.5), phase(0, 0.1))),
        "surecount's": LiveRun("flink-sql", 1, (phase(1_000, 0.2, lags=True),)),
    }
    best = BestSettings().run("flink-sql", runs, lambda run: run)
    assert (best.settings, best.cost) == ("defaults", 0.5)


def test_the_busiest_share_counts_subtasks_that_get_nothing():
    assert report.busiest([5, 5]) == 1
    assert report.busiest([6, 2, 0, 0]) == 3


def test_runs_that_were_made_apart_give_one_table_for_the_page(tmp_path):
    runs = [LiveRun("surecount", 1, (phase(0, 0.1), phase(1_000, 0.3))), LiveRun("flink-sql", 1, (phase(0, 0.2),))]
    tables = beside_sql.run(Session(), beside_sql.Plan(rounds=0), tmp_path, runs)
    (file,) = tmp_path.glob("*.json")
    assert report.load(file) == runs
    row = "| silence | 1 | 0.10 | 0.03 | 0.20 | 0.50 | 0.10 | 0.20 |"
    assert row in pages.with_tables(pages.PAGE.read_text(encoding="utf-8"), "live", tables, "here")


def test_a_measurement_takes_whole_checkpoint_intervals(tmp_path):
    with pytest.raises(SurecountError, match="whole checkpoint intervals"):
        beside_sql.run(Session(), beside_sql.Plan(schedule=Schedule(seconds=15)), tmp_path)


def test_a_backlog_has_the_same_values_as_a_feed():
    feed, topic = fed(seconds=6)
    drawn = supply(5_000).drawn
    assert sorted(reference.values(drawn, drawn.event, feed.times)) == sorted(topic.values)
