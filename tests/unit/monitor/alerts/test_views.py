"""Each alert on views fires when it should."""

from __future__ import annotations

from pathlib import Path

import pytest

from surecount.monitor.alerts.alert import Alert
from surecount.monitor.alerts.views import alerts
from tests.support.alerts import ENDS, STANDS, assert_fires_in_time_and_alone
from tests.support.examples import full_suite_only
from tests.support.healthy_pipeline import RELAYED
from tests.support.installed import needs_prometheus
from tests.support.promtool import STORE_COMPLETE, STORE_UP

FAULTS: dict[str, dict[str, str]] = {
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
