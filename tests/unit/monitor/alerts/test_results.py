"""Each alert on lost, late and wrong results fires when it should."""

from __future__ import annotations

from pathlib import Path

import pytest

from surecount.monitor.alerts.alert import Alert
from surecount.monitor.alerts.results import alerts
from tests.support.alerts import FAILS, SLOW, STANDS, assert_fires_in_time_and_alone, exprs, holds
from tests.support.examples import full_suite_only
from tests.support.healthy_pipeline import RELAYED, SHOP
from tests.support.installed import needs_prometheus
from tests.support.promtool import DIFFERENCES, LOST, PENDING, WATERMARK, check, recent

FAULTS: dict[str, dict[str, str]] = {
    "SurecountLostCommit": {LOST: FAILS},
    "SurecountResultsStale": {WATERMARK: STANDS},
    "SurecountWindowsWait": {check("watermarks"): FAILS},
    "SurecountWatermarkInFuture": {WATERMARK: "-5+60x29 9000+60x90", check("watermarks"): FAILS},
    "SurecountSharesJump": {recent("rejected"): "10x29 400x90", check("shares"): FAILS},
    "SurecountFallsBehind": {PENDING: "40x29 40+1000x90"},
    "SurecountBooksDoNotBalance": {DIFFERENCES: FAILS},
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
    assert (holds(SHOP)["SurecountResultsStale"], holds(SLOW)["SurecountResultsStale"]) == (60, 630)
    assert "> 120" in exprs(SHOP)["SurecountWatermarkInFuture"]
    assert "> 3660" in exprs(SLOW)["SurecountWatermarkInFuture"]


def test_duplicates_are_usual_with_several_pathways() -> None:
    assert "duplicates" in exprs(SHOP)["SurecountSharesJump"]
    assert "duplicates" not in exprs(RELAYED)["SurecountSharesJump"]
