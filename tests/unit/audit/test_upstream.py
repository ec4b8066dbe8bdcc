"""The audit of relay and ingest: correct outputs balance, and each changed, lost or doubled one is found."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from surecount.audit.books.report import Flow
from surecount.history.cuts.consistent_cut import Cut
from surecount.model.config import Pipeline
from tests.support.examples import examples, few_cases
from tests.support.topics_in_memory import T0
from tests.support.two_clusters import (
    BY_ID,
    BY_ORIGIN,
    INPUTS,
    OUTPUTS,
    RELAY,
    REPLAY,
    SENT,
    SOME_SENT,
    Clusters,
    Sent,
    change,
    origin,
    run_jobs,
    with_surecount_headers,
    without_header,
    write_copy,
)


@settings(max_examples=examples(150))
@given(st.lists(SENT, max_size=30), st.sampled_from([BY_ID, BY_ORIGIN]), st.integers(0, 99))
def test_correct_runs_balance(sent: list[Sent], pipeline: Pipeline, seed: int) -> None:
    clusters = run_jobs(sent, pipeline, seed)
    report = clusters.ingest(seed)
    assert report.balanced, report.differences
    assert report.ingest is not None
    far = sum(one.far and one.replayed is None for one in sent)
    assert [flow.raw_in for flow in report.ingest.pathways.values()] == [len(sent) - far, far]
    logs = {topic_partition: len(clusters.main.messages[topic_partition]) for topic_partition in OUTPUTS}
    total = report.ingest.total
    assert total.clean == logs["shop.clean", 0] + logs["shop.clean", 1]
    assert total.rejected == logs["shop.rejects", 0] == sum(report.rejected_by_reason.values())
    if pipeline is BY_ID:
        assert total.duplicates == logs["twice", 0]
    assert clusters.relay(seed).balanced


@settings(max_examples=examples(100))
@given(st.lists(SENT, min_size=1, max_size=12), st.integers(0, 99), st.data())
def test_each_lost_or_doubled_output_is_found(sent: list[Sent], seed: int, data: st.DataObject) -> None:
    clusters = run_jobs([replace(one, replayed=None) for one in sent], seed=seed)
    topic_partition = data.draw(
        st.sampled_from(
            [topic_partition for topic_partition in (*OUTPUTS, *INPUTS[4:]) if clusters.main.messages[topic_partition]]
        )
    )
    offset = data.draw(st.integers(0, len(clusters.main.messages[topic_partition]) - 1))
    if data.draw(st.booleans()):
        clusters.main.remove(topic_partition, offset)
    else:
        write_copy(clusters.main, clusters.main.messages[topic_partition][offset], *topic_partition)
    report = clusters.relay(seed) if topic_partition[0] == RELAY else clusters.ingest(seed)
    assert report.difference_count == 1 and "@" in report.differences[0].where


MUTATIONS: dict[str, tuple[str, Callable[[Clusters], None]]] = {
    "another value": ("clean_changed", change("shop.clean", value=b"{}")),
    "another key": ("clean_changed", change("shop.clean", key=None)),
    "another timestamp": ("clean_changed", change("shop.clean", timestamp=(1, 1))),
    "a missing header": ("clean_changed", change("shop.clean", **without_header("x"))),
    "another header": ("clean_changed", change("shop.clean", headers=lambda given: {**given, "x": b"2"})),
    "an additional header": ("clean_changed", change("shop.clean", headers=lambda given: {**given, "y": b"1"})),
    "another offset": ("clean_unexpected", change("shop.clean", **with_surecount_headers(offset="99"))),
    "another pathway": ("clean_unexpected", change("shop.clean", **with_surecount_headers(pathway="other"))),
    "no origin": ("malformed", change("shop.clean", **without_header("surecount.topic"))),
    "a strange offset": ("malformed", change("shop.clean", **with_surecount_headers(offset="-1"))),
    "an offset that is too large": ("malformed", change("shop.clean", **with_surecount_headers(offset="9" * 25))),
    "a strange watermark": ("malformed", change("shop.clean", **with_surecount_headers(watermark="soon"))),
    "a duplicate's value": ("duplicate_changed", change("twice", value=b"{}")),
    "a duplicate's offset": ("duplicate_missing", change("twice", **with_surecount_headers(offset="99"))),
    "a reject's value": ("reject_changed", change("shop.rejects", value=b"")),
    "a reject's key": ("reject_changed", change("shop.rejects", key=b"")),
    "a reject's timestamp": ("reject_changed", change("shop.rejects", **with_surecount_headers(timestamp="7"))),
    "a reject's reason": ("reject_changed", change("shop.rejects", **with_surecount_headers(reason="empty"))),
    "a reject's job": ("reject_missing", change("shop.rejects", **with_surecount_headers(job="shop.aggregate"))),
    "a reject's topic": ("reject_unexpected", change("shop.rejects", **with_surecount_headers(topic="b2"))),
    "a copy without origin": ("malformed", change(RELAY, **without_header("surecount.relayed"))),
    "a copy with half an origin": ("malformed", change(RELAY, **with_surecount_headers(relayed="0 1"))),
    "a copy with an odd origin": ("malformed", change(RELAY, **with_surecount_headers(relayed="0 x 1 a"))),
}


@few_cases(7)
@pytest.mark.parametrize("name", MUTATIONS)
@pytest.mark.parametrize("seed", range(3))
def test_every_mutation_is_caught(name: str, seed: int) -> None:
    kind, mutate = MUTATIONS[name]
    clusters = run_jobs(SOME_SENT, seed=seed)
    assert clusters.ingest(seed).balanced
    mutate(clusters)
    report = clusters.ingest(seed)
    assert not report.balanced
    assert kind in {difference.kind for difference in report.differences}, report.differences


def omitting(names: str) -> dict[str, Any]:
    """What the jobs write instead of a record that is too large for Kafka even without its value."""
    return {"key": None, "value": None} | {
        "headers": lambda given: {**without_header("x")["headers"](given), "surecount.omitted": names.encode()}
    }


@pytest.mark.parametrize("topic", ["shop.rejects", RELAY])
def test_parts_that_an_output_lists_as_omitted_are_not_compared(topic: str) -> None:
    clusters = run_jobs(SOME_SENT)
    change(topic, **omitting("key, header x"))(clusters)
    reports = [clusters.ingest(), clusters.relay()]
    # Ingest read the copy with its value, so its clean record does not match the changed copy.
    assert [report.balanced for report in reports] == [topic == "shop.rejects", True]


def test_events_that_count_again_beyond_the_horizon_are_a_note() -> None:
    late = [Sent(0), Sent(1, minute=5), Sent(2, minute=5), Sent(0, minute=5, topic_partition=("b", 0))]
    reports = [run_jobs(late, seed=seed).ingest() for seed in range(20)]
    assert all(report.balanced for report in reports)
    assert any("1 event counts again" in note for report in reports for note in report.notes)


def test_a_replayed_record_without_an_event_id_is_identified_by_its_origin_headers() -> None:
    # The same record was replayed twice.
    report = run_jobs([Sent(bad=True), Sent(replayed=0), Sent(replayed=0)], BY_ORIGIN).ingest()
    assert report.balanced and report.ingest is not None
    assert report.ingest.pathways["web"] == Flow(3, 0, 3, 0)
    clusters = run_jobs([Sent(replayed=7)], BY_ORIGIN)
    write_copy(clusters.main, clusters.main.messages[REPLAY, 0][0], REPLAY)
    report = clusters.ingest()
    assert report.ingest is not None and report.ingest.pathways["web"] == Flow(2, 1, 0, 1)


ORIGIN = tuple(origin("web", "a", 0, 0).items())


@pytest.mark.parametrize("pipeline", [BY_ID, BY_ORIGIN])
def test_origin_headers_from_a_producer_do_not_make_a_record_a_duplicate(pipeline: Pipeline) -> None:
    forged = [Sent(n, topic_partition=("b", 0), headers=(*ORIGIN, ("surecount.replayed", b"0@0"))) for n in range(1, 4)]
    clusters = run_jobs([Sent(), *forged], pipeline)
    report = clusters.ingest()
    assert report.balanced and report.ingest is not None
    assert report.ingest.pathways["web"] == Flow(4, 4, 0, 0)
    # The output of a job that trusts these headers: one clean record, and the others as its duplicates.
    for partition in (0, 1):
        log = clusters.main.messages["shop.clean", partition]
        log[:] = [message for message in log if b'"n":1' in (message.value() or b"") or b'"n":0' in message.value()]
    assert {difference.kind for difference in clusters.ingest().differences} == {"clean_missing"}


@pytest.mark.parametrize(
    "changed",
    [
        without_header("surecount.offset"),
        with_surecount_headers(timestamp="soon"),
        with_surecount_headers(timestamp="1e3"),
    ],
)
def test_a_replayed_record_without_a_valid_offset_and_timestamp_is_malformed(changed: dict[str, Any]) -> None:
    clusters = run_jobs([Sent(replayed=7)])
    assert clusters.ingest().balanced
    change(REPLAY, **changed)(clusters)
    assert "malformed" in {difference.kind for difference in clusters.ingest().differences}


def test_a_replayed_record_without_a_timestamp_header_has_its_kafka_timestamp() -> None:
    clusters = run_jobs([Sent(replayed=7)])
    change(REPLAY, timestamp=(2, T0), **without_header("surecount.timestamp"))(clusters)
    assert clusters.ingest().balanced
    change(REPLAY, timestamp=(2, T0 + 1))(clusters)
    assert {difference.kind for difference in clusters.ingest().differences} == {"clean_changed"}


def test_progress_ends_at_its_total() -> None:
    clusters, seen = run_jobs(SOME_SENT), []
    upstream = clusters.upstream(0)
    upstream._on_progress = lambda done, total: seen.append((done, total))
    cut = Cut(clusters.ranges(clusters.main, INPUTS), clusters.ranges(clusters.main, OUTPUTS), quiet=True, notes=())
    upstream.ingest(cut)
    assert seen == sorted(seen) and seen[-1][0] == seen[-1][1] > 0
