"""Samples of metrics for a healthy pipeline, and for pipelines with missing facts."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

import pytest

from surecount.audit.count.state import Status
from surecount.fates.rejects.tally import Tally
from surecount.operate.doctor.checks import CHECKS
from surecount.operate.doctor.facts import Away, Broken, Flow, Offsets, PartitionState, Unknown
from surecount.operate.monitor import catalog
from surecount.operate.monitor.catalog import METRICS, Metric
from surecount.operate.monitor.collect import Collected, away, collect, newest_snapshots
from tests.support.healthy_pipeline import (
    FACTS,
    JOB,
    KAFKA,
    LOST,
    NOT_RUNNING,
    NOW,
    RELAYED,
    RUN,
    SINK_ID,
    STORE,
    blocked_by,
    job,
    kafka,
    transaction,
    with_pipeline,
)

AWAY = Away("nobody answers")
FLINK_AWAY: dict[str, Any] = dict.fromkeys(("settings", "slots", "runs", "jobs", "versions", "lost"), AWAY)


def samples(changes: Mapping[str, Any] = {}, **found: Any) -> dict[str, dict[tuple[str, ...], float]]:
    """Samples by the metric's name, without the label ``pipeline``."""
    facts = replace(FACTS, **changes)
    collected = collect(Collected(facts, **{"costly": facts, **found}))
    for metric, values in collected.items():
        assert all(len(labels) == len(metric.labels) and labels[0] == "shop" for labels in values)
    return {
        metric.name: {labels[1:]: value for labels, value in values.items()} for metric, values in collected.items()
    }


def value(metric: Metric, *labels: str, **changes: Any) -> float | None:
    return samples(changes).get(metric.name, {}).get(labels)


def test_the_samples_of_a_healthy_pipeline() -> None:
    found = samples(
        headrooms={("aggregate", "in"): 90_000},
        snapshots={"aggregate": NOW - 5_000},
        backup_ms=NOW - 60_000,
        audit=Status(windows=9, differences=1, unjudged=5, behind=2, verdict_ms=NOW - 7_000, filtered=3),
        seconds=1.5,
        rejects=Tally({"empty": 2, "not_json": 1}),
    )
    now, names = NOW / 1000, KAFKA.topics
    # Spools serve their own.
    assert set(found) == {metric.name for metric in METRICS if not metric.name.startswith("surecount_spool_")}
    assert found == {
        "surecount_check_state": {(check.id,): 0 for check in CHECKS},
        "surecount_check_broken": {(check.id,): 0 for check in CHECKS},
        "surecount_journal_entries": {
            (kind,): 0 for kind in ("recount", "void", "close", "rebuild", "dismiss", "withhold")
        },
        "surecount_open_rejects": {(): 3},
        "surecount_adjustments": {("recount",): 0, ("void",): 0},
        **{f"surecount_{name}": {(): 0} for name in ("journal_timestamp_seconds", "voided_records", "closed_periods")},
        **{f"surecount_{name}": {("a",): 0} for name in ("adjusted_records", "unsettled_windows", "left_open_windows")},
        "surecount_cluster_up": {("flink",): 1, ("kafka",): 1},
        "surecount_collected_timestamp_seconds": {(): now},
        "surecount_collection_seconds": {(): 1.5},
        "surecount_audit_windows_judged": {(): 9},
        "surecount_audit_differences": {(): 1},
        "surecount_audit_records_filtered": {(): 3},
        "surecount_audit_records_behind": {(): 2},
        "surecount_audit_verdict_timestamp_seconds": {(): now - 7},
        "surecount_job_running": {("aggregate",): 1},
        "surecount_job_expected": {("aggregate",): 1},
        "surecount_job_restarts": {("aggregate",): 0},
        "surecount_checkpoint_timestamp_seconds": {("aggregate",): now - 5},
        "surecount_failed_checkpoints_in_a_row": {("aggregate",): 0},
        "surecount_watermark_timestamp_seconds": {("aggregate",): now - 6},
        "surecount_pending_records": {("aggregate",): 0},
        "surecount_recent_records": {
            ("aggregate", kind): number
            for kind, number in {"records": 6_000, "rejected": 60, "duplicates": 0, "differing": 0, "late": 0}.items()
        },
        "surecount_snapshot_timestamp_seconds": {("aggregate",): now - 5},
        "surecount_under_replicated_partitions": {("kafka", name): 0 for name in names},
        "surecount_partitions_without_leader": {("kafka", name): 0 for name in names},
        "surecount_last_stable_offset_lag": {("kafka", "in"): 0},
        "surecount_oldest_transaction_seconds": {("kafka",): 0},
        "surecount_retention_headroom_seconds": {("aggregate", "in"): 90},
        "surecount_backup_timestamp_seconds": {(): now - 60},
        "surecount_view_store_up": {("primary",): 1},
        "surecount_view_complete_timestamp_seconds": {("primary",): now - 5},
        "surecount_view_pending_records": {("primary",): 0},
    }


def test_each_state_of_a_check_has_a_number() -> None:
    states = samples(kafka(settings=Unknown("no right")))["surecount_check_state"]
    assert states[("transaction_max_timeout",)] == 3
    assert value(catalog.CHECK_STATE, "tolerable_failures", settings={}) == 1
    assert value(catalog.CHECK_STATE, "checkpoint_retention", settings={}) == 2


def test_a_broken_check_has_its_own_metric_and_raises_no_alert_of_its_hazard() -> None:
    found = samples(job(flow=Broken("404")))
    assert {id for (id,), is_broken in found["surecount_check_broken"].items() if is_broken} == {"watermarks", "shares"}
    assert found["surecount_check_state"][("watermarks",)] == 3


def test_checks_that_need_costly_facts_are_unknown_without_them() -> None:
    """`surecount doctor` would warn about transactions that it cannot list. The exporter must not."""
    lagging = kafka(offsets={("in", 0): Offsets(0, 100, 88)}, transactions=Unknown("it was not checked"))
    found = samples(lagging, costly=None)
    assert {id for (id,), state in found["surecount_check_state"].items() if state} == {
        check.id for check in CHECKS if check.costly
    }
    assert "surecount_oldest_transaction_seconds" not in found
    # Costly facts of an earlier collection are judged by the time of that collection.
    earlier = replace(FACTS, now_ms=NOW - 300_000, **blocked_by(transaction("till-4", 304_000)))
    found = samples(lagging, costly=earlier)
    assert not any(found["surecount_check_state"].values())
    assert found["surecount_oldest_transaction_seconds"] == {("kafka",): 4}


def test_samples_while_flink_does_not_answer() -> None:
    found = samples(FLINK_AWAY, snapshots={"aggregate": NOW})
    assert found["surecount_cluster_up"] == {("flink",): 0, ("kafka",): 1}
    assert not [name for name in found if "_job_" in name or "checkpoint" in name or "snapshot" in name]
    assert found["surecount_check_state"][("running",)] == 3
    assert found["surecount_check_state"][("in_sync",)] == 0
    assert away(replace(FACTS, **FLINK_AWAY)) == {"flink": "nobody answers"}


def test_samples_while_no_cluster_answers() -> None:
    found = samples(
        FLINK_AWAY
        | dict.fromkeys(("kafka", "views", "journal"), AWAY)
        | {"committed": {"aggregate": AWAY}, "topic_ids": {"aggregate": AWAY}}
    )
    assert not any(found.pop("surecount_check_broken").values())
    assert found.keys() == {
        metric.name
        for metric in (catalog.CHECK_STATE, catalog.CLUSTER_UP, catalog.COLLECTED, catalog.COLLECTION_SECONDS)
    }
    assert set(found["surecount_cluster_up"].values()) == {0}


def test_a_cluster_that_answers_but_refuses_details_is_up() -> None:
    assert value(catalog.CLUSTER_UP, "kafka", kafka=Unknown("not authorized")) == 1


def test_samples_of_a_view() -> None:
    """A view that was stopped as planned has none, and neither has a pipeline without a view."""
    offsets = {**KAFKA.offsets, ("shop.results", 0): Offsets(0, 30, 27)}  # type: ignore[dict-item]
    down = replace(STORE, state="down", complete_ms=None)
    found = samples(kafka(offsets=offsets) | {"views": {"primary": down}})
    assert {name: values for name, values in found.items() if "_view_" in name} == {
        "surecount_view_store_up": {("primary",): 0},
        "surecount_view_pending_records": {("primary",): 20},
    }
    for views in ({}, {"primary": replace(STORE, state="stopped")}, AWAY):
        assert not [name for name in samples({"views": views}) if "_view_" in name]


def test_clusters_of_pathways_have_their_own_labels() -> None:
    facts = replace(FACTS, pipeline=RELAYED, remote={"west": AWAY}, jobs=dict.fromkeys(map(str, RELAYED.jobs)))
    found = collect(Collected(facts))
    assert found[catalog.CLUSTER_UP] == {("shop", "flink"): 1, ("shop", "kafka"): 1, ("shop", "pathway.west"): 0}


@pytest.mark.parametrize(
    ("runs", "expected"),
    [
        ((), 0),
        ((RUN,), 1),
        ((RUN, replace(RUN, number=2, refused="no slots")), 1),
        ((replace(RUN, stopped_with="file:///s/savepoint-1", stopped_ms=NOW),), 0),
        ((replace(RUN, stopped_with="file:///s/savepoint-1", stopped_ms=NOW), replace(RUN, number=2)), 1),
        ((replace(RUN, bounded=True),), 0),
    ],
)
def test_a_job_is_expected_until_it_is_stopped(runs: tuple[Any, ...], expected: int) -> None:
    assert value(catalog.JOB_EXPECTED, "aggregate", runs={"aggregate": runs}) == expected


def test_a_job_that_restarts_does_not_run() -> None:
    assert value(catalog.JOB_RUNNING, "aggregate", **job(state="RESTARTING", restarts=7)) == 0
    assert value(catalog.JOB_RESTARTS, "aggregate", **job(state="RESTARTING", restarts=7)) == 7


def test_the_backlog_of_a_job_that_does_not_run_is_counted_from_its_committed_offsets() -> None:
    assert value(catalog.PENDING, "aggregate", **NOT_RUNNING) == 40
    assert value(catalog.PENDING, "aggregate", **NOT_RUNNING, committed={"aggregate": Unknown("no right")}) is None
    assert value(catalog.PENDING, "aggregate", **job(flow=Unknown("outdated metrics"))) is None
    assert value(catalog.PENDING, "aggregate", **job(flow=Flow(pending=12))) == 12


def test_the_backlog_of_a_slow_job_is_counted_from_what_it_has_processed() -> None:
    """Its source does not ask Kafka for new records, and Flink reports the backlog of its last request."""
    slow = Flow(pending=12, rate=1, positions={("in", 0): 30})
    assert value(catalog.PENDING, "aggregate", **job(flow=slow)) == 70 - 15
    # Kafka's offsets are newer than Flink's metrics.
    assert value(catalog.PENDING, "aggregate", **job(flow=replace(slow, rate=100))) == 12


def test_kinds_of_records_are_summed_over_reasons_and_aggregates() -> None:
    recent = {"records": 90, "rejected_empty": 1, "rejected_not_json": 2, "late_a": 4, "late_b": 8, "duplicates": 16}
    recent["differing"] = 5
    found = samples(job(flow=Flow(recent=recent)))["surecount_recent_records"]
    assert {kind: number for (_, kind), number in found.items()} == {
        "records": 90, "rejected": 3, "duplicates": 16, "differing": 5, "late": 12,
    }  # fmt: skip
    # Workers report after their first records. Until then nothing is known, which is not 0.
    assert "surecount_recent_records" not in samples(job(flow=Flow()))


def test_commits_that_an_earlier_release_has_lost_fail_a_check() -> None:
    assert value(catalog.CHECK_STATE, "failed_commits", lost={"aggregate": (LOST,)}) == 2


def test_partitions_in_trouble_are_counted_by_topic() -> None:
    partitions = {**KAFKA.partitions, ("in", 0): PartitionState(False, 3, 0), ("in", 1): PartitionState(True, 3, 2)}
    found = samples(kafka(partitions=partitions))
    assert found["surecount_under_replicated_partitions"][("kafka", "in")] == 2
    assert found["surecount_partitions_without_leader"][("kafka", "in")] == 1
    assert samples(blocked_by(transaction(SINK_ID, 5_000)))["surecount_last_stable_offset_lag"] == {("kafka", "in"): 12}


def test_the_newest_snapshot_is_the_last_checkpoint_or_the_savepoint_of_a_stop() -> None:
    stopped = replace(RUN, stopped_with="file:///s/savepoint-1", stopped_ms=NOW - 90_000)
    runs = {"runs": {"aggregate": (stopped, replace(RUN, number=2))}}
    for changes, at_ms in (
        ({}, NOW - 5_000),
        (NOT_RUNNING, NOW - 90_000),
        ({"jobs": {"aggregate": replace(JOB, completed_ms=None)}}, NOW - 90_000),
    ):
        assert newest_snapshots(replace(FACTS, **{**runs, **changes})) == {"aggregate": at_ms}
    assert newest_snapshots(replace(FACTS, **FLINK_AWAY)) == {}


def test_no_sample_contains_an_address_or_a_secret() -> None:
    secret = {"bootstrap_servers": "kafka.internal:9092", "properties": {"client.id": "hunter2"}}
    facts = replace(FACTS, **with_pipeline(kafka=secret))
    text = str({metric.name: values for metric, values in collect(Collected(facts, costly=facts)).items()})
    assert "hunter2" not in text
    assert ":9092" not in text
