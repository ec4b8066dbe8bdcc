"""Each alert on spools fires when it should."""

from __future__ import annotations

from pathlib import Path

import pytest

from surecount.monitor.alerts.alert import Alert
from surecount.monitor.alerts.spools import alerts
from tests.support.alerts import ENDS, FAILS, assert_fires_in_time_and_alone
from tests.support.examples import full_suite_only
from tests.support.healthy_pipeline import RELAYED
from tests.support.installed import needs_prometheus
from tests.support.promtool import SPOOL_ASIDE, SPOOL_BYTES, SPOOL_LOST, SPOOL_OLDEST, SPOOL_PATHWAY

FAULTS: dict[str, dict[str, str]] = {
    "SurecountSpoolWaits": {SPOOL_OLDEST: "0x29 0+60x90"},
    "SurecountSpoolFull": {SPOOL_BYTES: "100x29 800x90"},
    "SurecountSpoolDamaged": {SPOOL_LOST: FAILS},
    "SurecountSpoolPutAside": {SPOOL_ASIDE: FAILS},
    "SurecountSpoolPathwayDown": {SPOOL_PATHWAY: ENDS},
}
"""Metrics that change after half an hour, by the alert that has to fire."""


def test_each_alert_has_a_fault() -> None:
    assert FAULTS.keys() == {alert.name for alert in alerts(RELAYED)}


@needs_prometheus
@full_suite_only
@pytest.mark.parametrize("alert", alerts(RELAYED), ids=lambda alert: alert.name)
def test_an_alert_fires_in_time_and_alone(alert: Alert, tmp_path: Path) -> None:
    assert_fires_in_time_and_alone(alert, FAULTS[alert.name], tmp_path)
