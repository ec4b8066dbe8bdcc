"""Each alert fires when it should, with thresholds from the pipeline file."""

from __future__ import annotations

from pathlib import Path

import pytest

from surecount.operate.monitor import catalog
from surecount.operate.monitor.alerts.alert import Alert, seconds, select
from surecount.operate.monitor.rules import alerts
from tests.support.alerts import ENDS, FAILS, GONE, SLOW, STANDS, STARTS, assert_fires_in_time_and_alone, exprs, holds
from tests.support.examples import full_suite_only
from tests.support.healthy_pipeline import RELAYED, SHOP
from tests.support.installed import needs_prometheus
from tests.support.promtool import (
    BROKEN,
    CHECKPOINT,
    COLLECTED,
    DIFFERENCES,
    ENTRIES,
    FLINK,
    HEADROOM,
    HEALTHY,
    LEADERLESS,
    OPEN_REJECTS,
    PENDING,
    RESTARTS,
    RUNS,
    SPOOL_ASIDE,
    SPOOL_BYTES,
    SPOOL_LOST,
    SPOOL_OLDEST,
    SPOOL_PATHWAY,
    STORE_COMPLETE,
    STORE_UP,
    TRANSACTION,
    UNDER_REPLICATED,
    VERDICT,
    WATERMARK,
    WEST,
    check,
    recent,
    run_promtool,
    series,
)

FAULTS: dict[str, dict[str, str]] = {
    # Jobs and checkpoints
    "SurecountJobDown": {
        **{name: GONE[name] for name in (WATERMARK, CHECKPOINT, RESTARTS)},
        RUNS: ENDS,
        check("running"): FAILS,
    },
    "SurecountJobRunsTwice": {check("running"): FAILS, RUNS: f"1x29 {'0 1 ' * 45}"},
    "SurecountRestartLoop": {RESTARTS: "0x29 0+1x90"},
    "SurecountNoCheckpoint": {CHECKPOINT: STANDS},
    "SurecountReadersBlocked": {TRANSACTION: "9x29 400x90"},
    # Clusters, topics and pathways
    "SurecountClusterDown": {FLINK: ENDS},
    "SurecountPathwayDown": {WEST: ENDS},
    "SurecountPathwaySilent": {recent("duplicates"): "500x29 0x90"},
    "SurecountNoLeader": {LEADERLESS: STARTS},
    "SurecountWritesRefused": {check("in_sync"): FAILS},
    "SurecountUnderReplicated": {UNDER_REPLICATED: STARTS},
    "SurecountRetentionNear": {HEADROOM: "90000-60x120", check("unread_records"): STARTS},
    "SurecountRecordsDeleted": {check("unread_records"): FAILS},
    "SurecountTopicReplaced": {check("same_topics"): FAILS},
    # Late and wrong results
    "SurecountResultsStale": {WATERMARK: STANDS},
    "SurecountWindowsWait": {check("watermarks"): FAILS},
    "SurecountWatermarkInFuture": {WATERMARK: "-5+60x29 9000+60x90", check("watermarks"): FAILS},
    "SurecountSharesJump": {recent("rejected"): "10x29 400x90", check("shares"): FAILS},
    "SurecountRejectsOpen": {OPEN_REJECTS: STARTS},
    "SurecountFallsBehind": {PENDING: "40x29 40+1000x90"},
    "SurecountBooksDoNotBalance": {DIFFERENCES: FAILS},
    # The monitor, backups and the doctor's checks
    "SurecountMonitorSilent": GONE,
    "SurecountMonitorStale": {**GONE, COLLECTED: STANDS},
    "SurecountAuditStale": {VERDICT: STANDS},
    "SurecountBackupOld": {series("backup_timestamp_seconds"): "0x29 -700000x90"},
    "SurecountCheckFails": {check("outputs"): FAILS},
    "SurecountCheckUnknown": {BROKEN: STARTS, check("watermarks"): "0x29 3x90"},
    # The journal
    "SurecountJournalAtRisk": {ENTRIES: "2x29 0x90"},
    "SurecountAdjustmentsDue": {check("adjusted_windows"): STARTS},
    # Spools
    "SurecountSpoolWaits": {SPOOL_OLDEST: "0x29 0+60x90"},
    "SurecountSpoolSilent": {check("spools"): FAILS},
    "SurecountSpoolFull": {SPOOL_BYTES: "100x29 800x90"},
    "SurecountSpoolDamaged": {SPOOL_LOST: FAILS},
    "SurecountSpoolPutAside": {SPOOL_ASIDE: FAILS},
    "SurecountSpoolPathwayDown": {SPOOL_PATHWAY: ENDS},
    # Views
    "SurecountViewStale": {STORE_COMPLETE: STANDS},
    "SurecountViewStoreDown": {STORE_UP: ENDS},
}
"""Metrics that change after half an hour, by the alert that has to fire."""


def test_each_alert_has_a_fault() -> None:
    assert FAULTS.keys() == {alert.name for alert in alerts(RELAYED)}


@needs_prometheus
@full_suite_only
@pytest.mark.parametrize("alert", alerts(RELAYED), ids=lambda alert: alert.name)
def test_an_alert_fires_in_time_and_alone(alert: Alert, tmp_path: Path) -> None:
    assert_fires_in_time_and_alone(alert, FAULTS[alert.name], tmp_path)


@needs_prometheus
@full_suite_only
def test_a_lacking_right_and_a_hiccup_raise_no_alert(tmp_path: Path) -> None:
    metrics = {**HEALTHY, check("running"): "3x120", BROKEN: "0x29 1x6 0x84"}
    run_promtool(tmp_path, metrics, {('count_over_time(ALERTS{alertstate="firing"}[2h])', 120): []})


def test_thresholds_of_jobs_follow_from_the_pipeline_file() -> None:
    assert (holds(SHOP)["SurecountNoCheckpoint"], holds(SLOW)["SurecountNoCheckpoint"]) == (310, 8 * 60)
    assert "> 310" in exprs(SHOP)["SurecountReadersBlocked"]
    assert "> 1260" in exprs(SLOW)["SurecountReadersBlocked"]


def test_pathways_have_their_own_alerts() -> None:
    assert exprs(RELAYED).keys() - exprs(SHOP).keys() == {"SurecountPathwayDown", "SurecountPathwaySilent"}


def test_thresholds_of_results_follow_from_the_pipeline_file() -> None:
    assert (holds(SHOP)["SurecountResultsStale"], holds(SLOW)["SurecountResultsStale"]) == (60, 630)
    assert "> 120" in exprs(SHOP)["SurecountWatermarkInFuture"]
    assert "> 120" in exprs(SLOW)["SurecountWatermarkInFuture"]  # no watermark follows a record that is an hour ahead


def test_duplicates_are_usual_with_several_pathways() -> None:
    assert "duplicates" in exprs(SHOP)["SurecountSharesJump"]
    assert "duplicates" not in exprs(RELAYED)["SurecountSharesJump"]


def test_a_selector_has_the_pipeline_and_the_operator_of_each_label() -> None:
    found = select(SHOP, catalog.CHECK_STATE, a="x", b="=~x|y", c="!~x")
    assert found == 'surecount_check_state{pipeline="shop",a="x",b=~"x|y",c!~"x"}'


@pytest.mark.parametrize(("ms", "text"), [(1_500, "1.5"), (60_000, "60"), (365 * 86_400_000 + 1_000, "31536001")])
def test_a_threshold_keeps_its_seconds_however_long_it_is(ms: int, text: str) -> None:
    assert seconds(ms) == text
