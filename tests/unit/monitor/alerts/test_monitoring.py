"""Each alert on the monitor, backups and the doctor's checks fires when it should."""

from __future__ import annotations

from pathlib import Path

import pytest

from surecount.monitor.alerts.alert import Alert
from surecount.monitor.alerts.monitoring import alerts
from tests.support.alerts import FAILS, GONE, STANDS, assert_fires_in_time_and_alone
from tests.support.examples import full_suite_only
from tests.support.healthy_pipeline import RELAYED
from tests.support.installed import needs_prometheus
from tests.support.promtool import COLLECTED, VERDICT, check, series

FAULTS: dict[str, dict[str, str]] = {
    "SurecountMonitorSilent": GONE,
    "SurecountMonitorStale": {**GONE, COLLECTED: STANDS},
    "SurecountAuditStale": {VERDICT: STANDS},
    "SurecountBackupOld": {series("backup_timestamp_seconds"): "0x29 -700000x90"},
    "SurecountCheckFails": {check("outputs"): FAILS},
    "SurecountCheckUnknown": {check("in_sync"): "0x29 3x90"},
}
"""Metrics that change after half an hour, by the alert that has to fire."""


def test_each_alert_has_a_fault() -> None:
    assert FAULTS.keys() == {alert.name for alert in alerts(RELAYED)}


@needs_prometheus
@full_suite_only
@pytest.mark.parametrize("alert", alerts(RELAYED), ids=lambda alert: alert.name)
def test_an_alert_fires_in_time_and_alone(alert: Alert, tmp_path: Path) -> None:
    assert_fires_in_time_and_alone(alert, FAULTS[alert.name], tmp_path)
