"""The audit of relays and ingest after Kafka has deleted old records: no false alarms, and real losses are found."""

from __future__ import annotations

import random
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

import numpy as np
import pytest
from confluent_kafka import Message
from hypothesis import assume, given, settings
from hypothesis import strategies as st

from surecount.audit.books.differences import Differences
from surecount.audit.books.report import Report
from surecount.audit.outputs.offsets.beginnings import Beginnings, Deleted
from surecount.audit.outputs.offsets.origins import PathwayPartitions
from surecount.audit.proofs.upstream import Upstream
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.ranges import Ranges
from surecount.history.cuts.consistent_cut import Cut, Unread
from surecount.history.deletions.retention import Evidence, ReadTime
from surecount.model.config import Kafka, Pipeline
from tests.support.examples import examples
from tests.support.ingest_judge import IngestJudge, RawRecords
from tests.support.topics_in_memory import MINUTE, T0, MemoryReader, Topics
from tests.support.two_clusters import (
    BY_ID,
    BY_ORIGIN,
    EU,
    INPUTS,
    OUTPUTS,
    RELAY,
    REPLAY,
    SENT,
    Clusters,
    Sent,
    run_jobs,
    write_copy,
)

KEPT_INPUTS = [topic_partition for topic_partition in INPUTS if topic_partition[0] != REPLAY]
"""All inputs except the replay topic, whose records are never deleted."""

NOW = T0 + 10 * MINUTE
"""The time of the audit, when the jobs have read and written everything. It is later than all event times."""


class Trimmed:
    """Clusters whose topics begin at the offsets in ``begin``: Kafka deleted earlier records."""

    def __init__(
        self, clusters: Clusters, begin: Mapping[TopicPartition, int], far_begin: int = 0, seed: int = 0
    ) -> None:
        self.clusters, self.begin, self.far_begin, self.seed = clusters, begin, far_begin, seed
        for offset in range(len(clusters.main.messages["shop.rejects", 0])):
            clusters.main.change(("shop.rejects", 0), offset, timestamp=(2, NOW))

    def upstream(self) -> Upstream:
        by_address: dict[str, Topics] = {"localhost:9092": self.clusters.main, "eu:9092": self.clusters.far}

        def open_reader(kafka: Kafka, ranges: Ranges) -> MemoryReader:
            return MemoryReader(by_address[kafka.bootstrap_servers], ranges, self.seed)

        return Upstream(self.clusters.pipeline, (), Evidence(lambda: 0), timeout_s=1, open_reader=open_reader)

    def ranges(self, topic_partitions: list[TopicPartition]) -> dict[TopicPartition, tuple[int, int]]:
        whole = self.clusters.ranges(self.clusters.main, topic_partitions)
        return {
            topic_partition: (min(self.begin.get(topic_partition, 0), end), end)
            for topic_partition, (_, end) in whole.items()
        }

    def ingest(self, clean_read: Mapping[TopicPartition, ReadTime] | None = None) -> Report:
        outputs = [
            topic_partition
            for topic_partition in OUTPUTS
            if topic_partition[0] != "twice" or self.clusters.pipeline.topics.duplicates
        ]
        cut = Cut(self.ranges(INPUTS), self.ranges(outputs), quiet=True, notes=(), at_ms=NOW)
        return self.upstream().ingest(cut, clean_read or {})

    def relay(self) -> Report:
        _, end = self.clusters.ranges(self.clusters.far, [("a", 0)])["a", 0]
        sources = {("a", 0): (min(self.far_begin, end), end)}
        return self.upstream().relay(EU, Cut(sources, self.ranges(INPUTS[4:]), quiet=True, notes=(), at_ms=NOW))


def trims(clusters: Clusters, draw: random.Random, topic_partitions: list[TopicPartition]) -> dict[TopicPartition, int]:
    return {p: draw.randint(0, len(clusters.main.messages[p])) for p in topic_partitions if draw.random() < 0.6}


@settings(max_examples=examples(150))
@given(st.lists(SENT, min_size=1, max_size=30), st.sampled_from([BY_ID, BY_ORIGIN]), st.integers(0, 10**6))
def test_deleted_records_cause_no_false_alarms(sent: list[Sent], pipeline: Pipeline, seed: int) -> None:
    draw = random.Random(seed)
    clusters = run_jobs(sent, pipeline, seed)
    found = Trimmed(clusters, trims(clusters, draw, [*KEPT_INPUTS, *OUTPUTS]), draw.randint(0, 9), seed)
    for report in (found.ingest(), found.relay()):
        assert report.balanced, report.differences
        assert report.ingest is None or report.ingest.balanced, report.summary()


@settings(max_examples=examples(150))
@given(st.lists(SENT, min_size=2, max_size=20), st.integers(0, 10**6), st.booleans())
def test_lost_and_doubled_outputs_are_found_after_raw_records_are_deleted(
    sent: list[Sent], seed: int, doubles: bool
) -> None:
    """A lost or doubled output of a remaining raw record is found, however many other raw records are deleted."""
    draw = random.Random(seed)
    clusters = run_jobs([replace(one, far=False, replayed=None) for one in sent], seed=seed)
    begin = trims(clusters, draw, INPUTS[:3])
    outputs = [
        (topic_partition, at)
        for topic_partition in OUTPUTS
        for at, message in enumerate(clusters.main.messages[topic_partition])
        if origin_offset(message) >= begin.get(origin_partition(message), 0)
    ]
    assume(outputs)
    topic_partition, at = draw.choice(outputs)
    if doubles:
        write_copy(clusters.main, clusters.main.messages[topic_partition][at], *topic_partition)
    else:
        clusters.main.remove(topic_partition, at)
        for offset in range(at, len(clusters.main.messages[topic_partition])):
            clusters.main.change(topic_partition, offset)
    report = Trimmed(clusters, begin, 0, seed).ingest()
    assert report.difference_count == 1 and "@" in report.differences[0].where


def origin_partition(message: Message) -> TopicPartition:
    headers: dict[str, Any] = dict(message.headers() or [])
    return headers["surecount.topic"].decode(), int(headers["surecount.partition"])


def origin_offset(message: Message) -> int:
    headers: dict[str, Any] = dict(message.headers() or [])
    return int(headers["surecount.offset"])


def test_a_duplicate_is_recognised_after_the_raw_record_of_its_first_copy_is_deleted() -> None:
    """The raw record of the first copy is deleted, but its clean record shows that the second copy is a duplicate."""
    runs = [run_jobs([Sent(1), Sent(1), Sent(2)], seed=seed) for seed in range(8)]
    first_came_first = [
        any(
            origin_offset(message) == 0
            for topic_partition in OUTPUTS[:2]
            for message in clusters.main.messages[topic_partition]
        )
        for clusters in runs
    ]
    assert any(first_came_first)
    for clusters in (clusters for clusters, is_first in zip(runs, first_came_first, strict=True) if is_first):
        report = Trimmed(clusters, {("a", 0): 1}).ingest()
        assert report.balanced
        assert "2 raw in + 1 before the cut = 2 clean + 0 rejected + 1 duplicate" in report.summary()


def judged(deleted: Deleted, verdict: str | None, time: int) -> Differences:
    raw, differences = RawRecords(PathwayPartitions()), Differences()
    origin = raw.pathway_partitions.first("web", "a", 0)
    raw.add([origin], [1], [7], [verdict or (time, "x")], [time])
    judge = IngestJudge(raw, differences, horizon_ms=1, has_duplicates_topic=False, deleted=deleted)
    assert judge.close(["web"]).balanced == (differences.count == 0)
    return differences


@pytest.mark.parametrize(
    ("deleted", "verdict", "missing"),
    [
        (Deleted(clean=99), None, True),
        (Deleted(clean=100), None, False),
        (Deleted(rejects=100), None, False),  # it may be rejected as beyond the horizon
        (Deleted(rejects=99), "empty", True),
        (Deleted(rejects=100), "empty", False),
        (Deleted(clean=100), "empty", True),
    ],
)
def test_an_output_is_missing_only_if_it_cannot_have_been_deleted(
    deleted: Deleted, verdict: str | None, missing: bool
) -> None:
    assert judged(deleted, verdict, 100).count == missing


def test_read_times_of_the_aggregate_job_limit_which_clean_records_may_be_deleted() -> None:
    """Raw records that are newer than the deleted clean records must still have their clean records."""
    sent = [Sent(n, minute=n, topic_partition=("a", 0)) for n in range(3)]
    clusters = run_jobs(sent, seed=1)
    logs = {topic_partition: len(clusters.main.messages[topic_partition]) for topic_partition in OUTPUTS[:2]}
    topic_partition = next(topic_partition for topic_partition, length in logs.items() if length)
    clusters.main.remove(topic_partition, logs[topic_partition] - 1)
    found = Trimmed(clusters, {topic_partition: 1})
    assert found.ingest().balanced
    early = {topic_partition: ReadTime(1, T0 - 10 * MINUTE)}
    assert [d.kind for d in found.ingest(early).differences] == ["clean_missing"] * (1 + (logs[topic_partition] > 1))
    # This read time says nothing about the deleted record, as the job had not read it then.
    assert found.ingest({topic_partition: ReadTime(0, T0 - 10 * MINUTE)}).balanced


def test_records_deleted_before_the_relay_read_them_are_a_difference() -> None:
    clusters = run_jobs([Sent(n, far=True) for n in range(3)])
    found = Trimmed(clusters, {})
    cut = Cut({("a", 0): (3, 3)}, found.ranges(INPUTS[3:]), quiet=True, notes=(), unread={("a", 0): Unread(1, 3, 5)})
    report = found.upstream().relay(EU, cut)
    assert [(d.kind, d.where) for d in report.differences] == [("deleted_unread", "a-0@1")]
    assert report.notes == ("relay of pathway eu: 3 copies are not compared, as their original records are deleted",)


def test_copies_of_one_source_partition_in_several_relay_partitions() -> None:
    """A relay partition that lost its beginning may have held any record before its first remaining one."""
    pathway_partitions = PathwayPartitions()
    first, other = pathway_partitions.first("eu", "a", 0), pathway_partitions.first("eu", "a", 1)
    beginnings = Beginnings(pathway_partitions, {"eu": {0, 1}})
    for partition, origins in ((0, [first + 3, first + 5]), (1, [first + 4]), (2, [first + 9, other + 9])):
        beginnings.add_copies("eu", partition, np.array(origins, np.uint64))
    asked = np.array([first + 3, first + 4, other + 9, pathway_partitions.first("web", "a", 0)], np.uint64)
    assert beginnings.deleted(asked).tolist() == [True, False, True, False]


def test_a_missing_copy_is_found_after_earlier_copies_are_deleted() -> None:
    clusters = run_jobs([Sent(n, far=True) for n in range(8)], seed=2)
    topic_partition = next(
        topic_partition for topic_partition in INPUTS[3:] if len(clusters.main.messages[topic_partition]) > 3
    )
    assert topic_partition[0] == RELAY
    found = Trimmed(clusters, {topic_partition: 1})
    assert found.relay().balanced
    clusters.main.remove(topic_partition, 2)
    assert [d.kind for d in found.relay().differences] == ["relay_missing"]


def test_the_reject_of_a_replayed_record_is_accepted_after_its_raw_record_is_deleted() -> None:
    """The raw record is deleted. Its reject and the clean record of its replay have the same origin."""
    clusters = run_jobs([Sent(1, replayed=0)])
    [clean] = clusters.main.messages["shop.clean", 0] + clusters.main.messages["shop.clean", 1]
    headers = {"surecount.reason": b"beyond_horizon", "surecount.timestamp": b"%d" % clean.timestamp()[1]}
    rejected = {**dict(clean.headers() or []), **headers, "surecount.job": b"shop.ingest"}
    write_copy(clusters.main, clean, "shop.rejects", headers=[*rejected.items()])
    there = Trimmed(clusters, {})
    assert [difference.kind for difference in there.ingest().differences] == ["reject_unexpected"]
    for _ in range(101):
        clusters.main.put("a", b"deleted")
    report = Trimmed(clusters, {("a", 0): 101}).ingest()
    assert report.balanced, report.summary()
