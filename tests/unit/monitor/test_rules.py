"""Alerts fire when they should, and not for healthy pipelines or planned restarts; each has a runbook."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

import pytest

from surecount.cli.main import load
from surecount.config import Pipeline
from surecount.doctor.checks import CHECKS
from surecount.local.layout import PROJECT
from surecount.monitor.alerts.alert import SHARES, Alert
from surecount.monitor.catalog import METRICS
from surecount.monitor.collect import KINDS
from surecount.monitor.rules import alerts, groups, prometheus_duration
from tests.support.examples import full_suite_only
from tests.support.healthy_pipeline import RELAYED, SHOP, pipeline
from tests.support.installed import needs_prometheus
from tests.support.promtool import (
    CHECKPOINT,
    COLLECTED,
    DIFFERENCES,
    EXPECTED,
    FLINK,
    HEADROOM,
    HEALTHY,
    LEADERLESS,
    LOST,
    LSO_LAG,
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

KNOWN = {metric.name: {*metric.labels, "instance"} for metric in (*METRICS, SHARES)}
RUNBOOKS = (PROJECT / "docs" / "runbooks.md").read_text(encoding="utf-8")


def exprs(configured: Pipeline) -> dict[str, str]:
    return {alert.name: alert.expr for alert in alerts(configured)}


def holds(configured: Pipeline) -> dict[str, int]:
    return {alert.name: alert.hold_ms // 1000 for alert in alerts(configured)}


def test_every_metric_and_label_is_in_the_catalog() -> None:
    for rule in (rule for group in groups([SHOP, RELAYED])["groups"] for rule in group["rules"]):
        for name, labels in re.findall(r"([\w:]*surecount_\w+(?::\w+)?)(?:\{(.*?)\})?", rule["expr"]):
            assert set(re.findall(r'(\w+)[=!]~?"', labels)) <= KNOWN[name]
        for label in re.findall(r"\$labels\.(\w+)", rule.get("annotations", {}).get("summary", "")):
            assert any(label in KNOWN[name] for name in KNOWN if name in rule["expr"])


def test_every_check_that_an_alert_names_exists() -> None:
    named = {
        check
        for expr in exprs(SHOP).values()
        for checks in re.findall(r'check=~?"(.+?)"', expr)
        for check in checks.split("|")
    }
    assert named
    assert named <= {check.id for check in CHECKS}


def test_every_alert_has_a_runbook() -> None:
    names = list(dict.fromkeys([*exprs(RELAYED), *exprs(SHOP)]))
    sections = dict(re.findall(r"^### (Surecount\w+)\n(.*?)(?=^##|\Z)", RUNBOOKS, re.MULTILINE | re.DOTALL))
    assert sorted(sections) == sorted(names)
    for name, text in sections.items():
        assert re.findall(r"^- \*\*(\w+):\*\*", text, re.MULTILINE) == ["Means", "Check", "Mend"], name
    [*_, rule] = groups([SHOP], "https://docs.example.com/runbooks/")["groups"][1]["rules"]
    assert rule["annotations"]["runbook_url"] == "https://docs.example.com/runbooks/#surecountcheckunknown"


def test_every_command_of_a_runbook_exists() -> None:
    for line in re.findall(r"`surecount (.+?)`", RUNBOOKS.partition("\n## ")[2]):
        words = [word for word in line.split() if not word.isupper()]
        command: Any = load(words[0])
        while words[1:] and hasattr(command, "commands") and words[1] in command.commands:
            command = command.commands[words.pop(1)]
        options = {option for parameter in command.params for option in parameter.opts}
        assert {word for word in words if word.startswith("--")} <= options, line


def test_thresholds_follow_from_the_pipeline_file() -> None:
    slow = pipeline(
        source={"topics": ["in"], "event_time": "kafka", "idle_after": "10 min", "max_ahead": "1 h"},
        checkpoint={"interval": "1 min", "timeout": "20 min"},
        sink={"transaction_timeout": "1 h"},
    )
    assert holds(SHOP)["SurecountNoCheckpoint"] == 310
    assert holds(slow)["SurecountNoCheckpoint"] == 21 * 60
    assert holds(SHOP)["SurecountResultsStale"] == 60
    assert holds(slow)["SurecountResultsStale"] == 630
    for name, default, changed in (
        ("SurecountReadersBlocked", "> 310", "> 1260"),
        ("SurecountTransactionTimeoutNear", "> 450", "> 1800"),
        ("SurecountWatermarkInFuture", "> 120", "> 3660"),
    ):
        assert default in exprs(SHOP)[name]
        assert changed in exprs(slow)[name]


def test_pathways_have_their_own_alerts() -> None:
    assert exprs(RELAYED).keys() - exprs(SHOP).keys() == {"SurecountPathwayDown", "SurecountPathwaySilent"}
    # An event that arrives on two pathways is a duplicate.
    assert "duplicates" in exprs(SHOP)["SurecountSharesJump"]
    assert "duplicates" not in exprs(RELAYED)["SurecountSharesJump"]


@pytest.mark.parametrize(("ms", "text"), [(0, "0m"), (100, "1s"), (90_000, "90s"), (300_000, "5m")])
def test_durations_are_written_for_prometheus(ms: int, text: str) -> None:
    assert prometheus_duration(ms) == text


GONE = {name: values.replace("x120", "x29 stale") for name, values in HEALTHY.items()}
FAILS, STARTS, ENDS = "0x29 2x90", "0x29 1x90", "1x29 0x90"
STANDS = "-5+60x29 1735x90"

FAULTS: dict[str, dict[str, str]] = {
    "SurecountLostCommit": {LOST: FAILS},
    "SurecountResultsStale": {WATERMARK: STANDS},
    "SurecountWindowsWait": {check("watermarks"): FAILS},
    "SurecountWatermarkInFuture": {WATERMARK: "-5+60x29 9000+60x90", check("watermarks"): FAILS},
    "SurecountSharesJump": {recent("rejected"): "10x29 400x90", check("shares"): FAILS},
    "SurecountFallsBehind": {PENDING: "40x29 40+1000x90"},
    "SurecountBooksDoNotBalance": {DIFFERENCES: FAILS},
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
    "SurecountClusterDown": {FLINK: ENDS},
    "SurecountPathwayDown": {WEST: ENDS},
    "SurecountPathwaySilent": {recent("duplicates"): "500x29 0x90"},
    "SurecountNoLeader": {LEADERLESS: STARTS},
    "SurecountWritesRefused": {check("in_sync"): FAILS},
    "SurecountUnderReplicated": {UNDER_REPLICATED: STARTS},
    "SurecountRetentionNear": {HEADROOM: "90000-60x120", check("unread_records"): STARTS},
    "SurecountRecordsDeleted": {check("unread_records"): FAILS},
    "SurecountTopicReplaced": {check("same_topics"): FAILS},
    "SurecountViewStale": {STORE_COMPLETE: STANDS},
    "SurecountViewStoreDown": {STORE_UP: ENDS},
    "SurecountSpoolWaits": {SPOOL_OLDEST: "0x29 0+60x90"},
    "SurecountSpoolFull": {SPOOL_BYTES: "100x29 800x90"},
    "SurecountSpoolDamaged": {SPOOL_LOST: FAILS},
    "SurecountSpoolPutAside": {SPOOL_ASIDE: FAILS},
    "SurecountSpoolPathwayDown": {SPOOL_PATHWAY: ENDS},
    "SurecountMonitorSilent": GONE,
    "SurecountMonitorStale": {**GONE, COLLECTED: STANDS},
    "SurecountAuditStale": {VERDICT: STANDS},
    "SurecountBackupOld": {series("backup_timestamp_seconds"): "0x29 -700000x90"},
    "SurecountCheckFails": {check("outputs"): FAILS},
    "SurecountCheckUnknown": {check("in_sync"): "0x29 3x90"},
}
"""Metrics that change after half an hour, by the alert that has to fire."""

RESTARTED = {
    RUNS: "1x29 0x3 1x86",
    WATERMARK: "-5+60x29 _x5 2095+60x85",
    CHECKPOINT: "-5+60x29 _x8 2275+60x82",
    PENDING: "40x29 40+9000x4 36040-3000x11 40x74",
}
HARMLESS: dict[str, dict[str, str]] = {
    "healthy": {},
    "no input": {
        recent("records"): "1000x29 0x90",
        recent("duplicates"): "500x29 0x90",
        recent("rejected"): "10x29 0x90",
    },
    "stop": {
        **{name: GONE[name] for name in (WATERMARK, CHECKPOINT, RESTARTS, *map(recent, KINDS))},
        RUNS: ENDS,
        EXPECTED: "1x31 0x88",
        VERDICT: STANDS,
        PENDING: "40x29 40+9000x90",
    },
    "start after half an hour": {
        RUNS: "0x32 1x87",
        EXPECTED: "0x29 1x90",
        WATERMARK: "_x35 2095+60x85",
        CHECKPOINT: "_x38 2275+60x82",
        PENDING: "540000x32 540000-30000x17 40x69",
    },
    "rescale or upgrade": {**RESTARTED, EXPECTED: "1x30 0x0 1x88"},
    "a failed checkpoint": {CHECKPOINT: "-5+60x29 1735x4 2095+60x85", check("checkpoints"): "0x29 2x4 0x85"},
    "a restart after a failure": {**RESTARTED, RESTARTS: STARTS, check("restarts"): "0x29 2x10 0x79"},
    "a restarted broker": {
        UNDER_REPLICATED: "0x29 4x10 0x79",
        LEADERLESS: "0x29 1x0 0x89",
        check("in_sync"): "0x29 2x0 0x89",
    },
    "a restarted view": {STORE_COMPLETE: "-5+60x29 1735x3 2035+60x86"},
    "a view that was stopped as planned": {STORE_UP: GONE[STORE_UP], STORE_COMPLETE: GONE[STORE_COMPLETE]},
    "one of two databases is behind": {
        STORE_UP.replace("primary", "alternate"): "1x120",
        STORE_COMPLETE.replace("primary", "alternate"): STANDS,
    },
    "a new audit": {VERDICT: "0x20 1195+60x99"},
    "a restarted monitor": {
        **{name: f"{values.removesuffix('120')}29 _x2 {values}" for name, values in HEALTHY.items()},
        **dict.fromkeys((COLLECTED, CHECKPOINT, WATERMARK, VERDICT, STORE_COMPLETE), "-5+60x29 _x2 1915+60x88"),
    },
}
"""Metrics of events that must not raise an alert."""


def test_each_alert_has_a_fault() -> None:
    assert FAULTS.keys() == exprs(RELAYED).keys()


@needs_prometheus
@full_suite_only
@pytest.mark.parametrize("alert", alerts(RELAYED), ids=lambda alert: alert.name)
def test_an_alert_fires_in_time_and_alone(alert: Alert, tmp_path: Path) -> None:
    """A page comes within 15 minutes, when brokers abort the transactions of a job that is down."""
    firing = f'group by (alertname) (ALERTS{{alertstate="firing",severity="{alert.severity}"}})'
    minute = 45 if alert.severity == "page" else 120
    expected = {(firing, 29): [], (firing, minute): [f'{{alertname="{alert.name}"}}']}
    run_promtool(tmp_path, {**HEALTHY, **FAULTS[alert.name]}, expected)


@needs_prometheus
@full_suite_only
@pytest.mark.parametrize("harmless", HARMLESS)
def test_planned_restarts_and_short_faults_raise_no_alert(harmless: str, tmp_path: Path) -> None:
    ever = 'group by (alertname) (last_over_time(ALERTS{alertstate="firing"}[2h]))'
    run_promtool(tmp_path, {**HEALTHY, **HARMLESS[harmless]}, {(ever, 120): []})
