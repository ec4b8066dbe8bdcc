"""The records of a generator run, as they are sent to each pathway."""

from __future__ import annotations

import time
from collections import Counter
from dataclasses import replace

import numpy as np

from surecount.feed.generator import bad
from surecount.feed.generator.generate import Options
from surecount.feed.generator.layout import Layout
from surecount.feed.generator.plan import Plan, plan
from surecount.feed.generator.rows import Batches, PathwayTopics, Row
from surecount.feed.generator.stream import stream
from surecount.model import config
from tests.support.generated import MINUTE, NOW, PATHWAYS, pipeline


def rows(shop: config.Pipeline, options: Options, **partitions: int) -> tuple[Plan, list[Row]]:
    run = plan(shop, options, NOW)
    layout = Layout(run, options.seed)
    made = Batches(shop, layout, bad.kinds(layout, huge=False), options)
    of_pathway = PathwayTopics(partitions or {"one": 3, "two": 2})
    return run, [row for records in stream(run, options) for row in of_pathway.rows(made.of(records))]


def test_a_key_stays_in_one_partition_and_all_partitions_are_used() -> None:
    _, made = rows(pipeline(), Options(1_000, 100, bad=0.1, duplicates=0.1, disorder_ms=500))
    partition_of = {key: (topic, partition) for topic, _, key, partition, _ in made}
    assert all(partition_of[key] == (topic, partition) for topic, _, key, partition, _ in made)
    assert len(partition_of) == 100
    assert set(partition_of.values()) == {("one", 0), ("one", 1), ("one", 2), ("two", 0), ("two", 1)}


def test_the_same_arguments_give_the_same_rows() -> None:
    options = Options(2_000, 10, seed=7, late=0.1, bad=0.1, duplicates=0.1, disorder_ms=500)
    assert rows(pipeline(), options) == rows(pipeline(), options)


def test_skew_changes_the_timestamps_of_two_records_in_three() -> None:
    clocks = Options(300, 30, skew_ms=20_000, bad=0.1)
    before = time.time_ns() // 1_000_000
    run, made = rows(pipeline(), clocks)
    after = time.time_ns() // 1_000_000
    _, right = rows(pipeline(), replace(clocks, skew_ms=0))
    assert [row[:4] for row in made] == [row[:4] for row in right]
    off: Counter[int] = Counter()
    for (*_, timestamp), (*_, real) in zip(made, right, strict=True):
        if real:  # the timestamp of a bad record is part of its fault
            assert timestamp == real
        else:
            off[next(by for by in (-20_000, 0, 20_000) if before <= timestamp - by <= after)] += 1
    assert [off[by] for by in (-20_000, 0, 20_000)] == [run.events // 3] * 3


def test_every_pathway_gets_the_same_records() -> None:
    shop = pipeline(pathway=PATHWAYS, event_id="id")
    east, west = (Options(2_000, 10, seed=7, bad=0.1, duplicates=0.1, pathway=name) for name in ("east", "west"))
    _, there = rows(shop, east, **{"east.a": 3, "east.b": 2})
    _, here = rows(shop, west, raw=4)
    assert {topic for topic, *_ in there} == {"east.a", "east.b"}
    assert {(topic, partition) for topic, _, _, partition, _ in here} == {("raw", number) for number in range(4)}
    assert [row[1:3] + row[4:] for row in here] == [row[1:3] + row[4:] for row in there]


def test_kinds_of_bad_records_take_turns_and_the_seed_chooses_the_first() -> None:
    def values(seed: int) -> list[bytes | None]:
        _, made = rows(pipeline(), Options(100, 10, seed=seed, bad=1.0))
        return [value for _, value, _, _, timestamp in made if timestamp]

    assert values(0)[:3] == [None, b"", b" \n\t"]
    assert values(1)[:2] == [b"", b" \n\t"]
    assert len(values(0)) == 100


def test_kafka_timestamps_are_set_only_if_they_are_the_event_times() -> None:
    options = Options(100, 10)
    _, by_field = rows(pipeline(), options)
    assert {timestamp for *_, timestamp in by_field} == {0}
    run, by_kafka = rows(pipeline(event_time="kafka"), options)
    assert [timestamp for *_, timestamp in by_kafka] == run.times(np.arange(100)).tolist()


def test_a_bad_record_cannot_advance_the_watermark_over_good_ones() -> None:
    run, made = rows(pipeline(max_ahead="1 min"), Options(100, 10, bad=1.0))
    spoiled = [timestamp for *_, timestamp in made if timestamp]
    assert spoiled == (run.times(np.arange(100)) - MINUTE).tolist()
