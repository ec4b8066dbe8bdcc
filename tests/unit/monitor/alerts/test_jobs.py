"""Each alert on jobs and their checkpoints fires when it should."""

from __future__ import annotations

from pathlib import Path

import pytest

from surecount.monitor.alerts.alert import Alert
from surecount.monitor.alerts.jobs import alerts
from tests.support.alerts import ENDS, FAILS, GONE, SLOW, STANDS, assert_fires_in_time_and_alone, exprs, holds
from tests.support.examples import full_suite_only
from tests.support.healthy_pipeline import RELAYED, SHOP
from tests.support.installed import needs_prometheus
from tests.support.promtool import CHECKPOINT, LSO_LAG, RESTARTS, RUNS, TRANSACTION, WATERMARK, check

FAULTS: dict[str, dict[str, str]] = {
    "SurecountJobDown": {
        **{name: GONE[name] for name in (WATERMARK, CHECKPOINT, RESTARTS)},
        RUNS: ENDS,
        check("running"): FAILS,
    },
    "SurecountJobRunsTwice": {check("running"): FAILS, RUNS: f"1x29 {'0 1 ' * 45}"},
    "SurecountRestartLoop": {RESTARTS: "0x29 0+1x90"},
    "SurecountNoCheckpoint": {CHECKPOINT: STANDS},
    "SurecountReadersBlocked": {TRANSACTION: "9x29 400x90"},
    "SurecountTransactionTimeoutNear": {TRANSACTION: "9x29 500x90", LSO_LAG: "0x120"},
}
"""Metrics that change after half an hour, by the alert that has to fire."""


def test_each_alert_has_a_fault() -> None:
    assert FAULTS.keys() == {alert.name for alert in alerts(RELAYED)}


@needs_prometheus
@full_suite_only
@pytest.mark.parametrize("alert", alerts(RELAYED), ids=lambda alert: alert.name)
def test_an_alert_fires_in_time_and_alone(alert: Alert, tmp_path: Path) -> None:
    assert_fires_in_time_and_alone(alert, FAULTS[alert.name], tmp_path)


def test_thresholds_follow_from_the_pipeline_file() -> None:
    assert (holds(SHOP)["SurecountNoCheckpoint"], holds(SLOW)["SurecountNoCheckpoint"]) == (310, 21 * 60)
    for name, default, changed in (
        ("SurecountReadersBlocked", "> 310", "> 1260"),
        ("SurecountTransactionTimeoutNear", "> 450", "> 1800"),
    ):
        assert default in exprs(SHOP)[name]
        assert changed in exprs(SLOW)[name]
