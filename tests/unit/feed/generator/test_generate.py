"""Checks before a generator run, and the summary after it."""

from __future__ import annotations

import time

import pytest

from surecount.cluster.kafka.settings import Topic
from surecount.errors import SurecountError
from surecount.feed.generator.generate import Options, Summary, _check_times, _chosen, _paced, generate
from surecount.feed.generator.plan import plan
from tests.support.generated import MINUTE, NOW, PATHWAYS, pipeline


def test_clocks_that_would_change_the_answers_are_refused() -> None:
    with pytest.raises(SurecountError, match="--skew changes Kafka timestamps, which are the event times"):
        plan(pipeline(event_time="kafka"), Options(10, skew_ms=1), NOW)
    with pytest.raises(SurecountError, match=r"--skew 1 min is not below source\.max_ahead = 1 min"):
        plan(pipeline(max_ahead="1 min"), Options(10, skew_ms=MINUTE), NOW)


def test_one_or_all_pathways_get_the_records() -> None:
    shop = pipeline(pathway=PATHWAYS)
    assert [pathway.name for pathway in _chosen(shop, None)] == ["east", "west"]
    assert [pathway.name for pathway in _chosen(shop, "west")] == ["west"]
    with pytest.raises(SurecountError, match="--pathway north: shop has no such pathway\n  → its pathways: east, west"):
        generate(shop, Options(10, pathway="north"))


def test_with_a_rate_records_come_in_groups_and_never_early() -> None:
    options = Options(events=2_000, keys=10, rate=10_000, pace_ms=50)
    run, began = plan(pipeline(), options, NOW), time.monotonic()
    groups = []
    for records in filter(len, _paced(run, options, time.sleep)):
        assert records.send_ms.max() - run.start_ms <= (time.monotonic() - began) * 1_000
        groups.append(len(records))
        time.sleep(0.002)  # a sender that takes so long that further records are due afterwards
    assert sum(groups) == 2_000
    assert len(groups) <= 6


def source(**settings: str) -> Topic:
    return Topic("one", 1, 1, {name.replace("_", "."): value for name, value in settings.items()})


def test_topics_that_would_spoil_event_times_are_refused() -> None:
    by_kafka = pipeline(event_time="kafka")
    with pytest.raises(SurecountError, match="the broker would replace the event times"):
        _check_times(by_kafka, source(message_timestamp_type="LogAppendTime"), NOW, NOW)
    with pytest.raises(SurecountError, match=r"'one' keeps records for 1 h .* is 2 h ago"):
        _check_times(by_kafka, source(retention_ms="3600000"), NOW - 7_200_000, NOW)
    _check_times(by_kafka, source(retention_ms="-1"), 0, NOW)
    _check_times(pipeline(), source(message_timestamp_type="LogAppendTime", retention_ms="1"), 0, NOW)


def test_the_text_of_a_summary() -> None:
    summary = Summary(
        events=1_000,
        late=20,
        late_at_end=3,
        duplicates=10,
        bad={"empty": 2, "white space": 3},
        sent={"main": 1_015},
        rejected={"empty": 5},
        elapsed_s=0.5,
        expected=None,
        notes=("mind the gap",),
    )
    assert str(summary).splitlines() == [
        "1,015 records in 0.5 s (2,030/s): 1,000 events, 20 of them late (3 of these at the end); 10 duplicates; 5 bad",
        "  note: mind the gap",
        "  expected rejects: 5 empty",
        "interrupted",
    ]


def test_the_summary_of_several_pathways_has_the_records_of_each() -> None:
    summary = Summary(
        events=10, late=0, late_at_end=0, duplicates=0, bad={"empty": 1}, sent={"east": 11, "west": 11},
        rejected={"empty": 2}, elapsed_s=0.5, expected=None,
    )  # fmt: skip
    assert summary.records == 22
    assert str(summary).splitlines()[:3] == [
        "22 records in 0.5 s (44/s): on each of 2 pathways 10 events; 1 bad",
        "  sent: 11 on east, 11 on west",
        "  expected rejects: 2 empty",
    ]
