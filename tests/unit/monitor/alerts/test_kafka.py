"""Each alert on clusters, topics and pathways fires when it should."""

from __future__ import annotations

from pathlib import Path

import pytest

from surecount.monitor.alerts.alert import Alert
from surecount.monitor.alerts.kafka import alerts
from tests.support.alerts import ENDS, FAILS, STARTS, assert_fires_in_time_and_alone, exprs
from tests.support.examples import full_suite_only
from tests.support.healthy_pipeline import RELAYED, SHOP
from tests.support.installed import needs_prometheus
from tests.support.promtool import FLINK, HEADROOM, LEADERLESS, UNDER_REPLICATED, WEST, check, recent

FAULTS: dict[str, dict[str, str]] = {
    "SurecountClusterDown": {FLINK: ENDS},
    "SurecountPathwayDown": {WEST: ENDS},
    "SurecountPathwaySilent": {recent("duplicates"): "500x29 0x90"},
    "SurecountNoLeader": {LEADERLESS: STARTS},
    "SurecountWritesRefused": {check("in_sync"): FAILS},
    "SurecountUnderReplicated": {UNDER_REPLICATED: STARTS},
    "SurecountRetentionNear": {HEADROOM: "90000-60x120", check("unread_records"): STARTS},
    "SurecountRecordsDeleted": {check("unread_records"): FAILS},
    "SurecountTopicReplaced": {check("same_topics"): FAILS},
}
"""Metrics that change after half an hour, by the alert that has to fire."""


def test_each_alert_has_a_fault() -> None:
    assert FAULTS.keys() == {alert.name for alert in alerts(RELAYED)}


@needs_prometheus
@full_suite_only
@pytest.mark.parametrize("alert", alerts(RELAYED), ids=lambda alert: alert.name)
def test_an_alert_fires_in_time_and_alone(alert: Alert, tmp_path: Path) -> None:
    assert_fires_in_time_and_alone(alert, FAULTS[alert.name], tmp_path)


def test_pathways_have_their_own_alerts() -> None:
    assert exprs(RELAYED).keys() - exprs(SHOP).keys() == {"SurecountPathwayDown", "SurecountPathwaySilent"}
