"""Healthy pipelines and planned restarts raise no alert; each alert has its metrics and a runbook."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

import pytest

from surecount._util.places import PROJECT
from surecount.cli.main import load
from surecount.operate.doctor.checks import CHECKS
from surecount.operate.monitor.alerts.alert import SHARES
from surecount.operate.monitor.catalog import METRICS
from surecount.operate.monitor.collect import KINDS
from surecount.operate.monitor.rules import groups, prometheus_duration
from tests.support.alerts import ENDS, GONE, STANDS, STARTS, exprs
from tests.support.examples import full_suite_only
from tests.support.healthy_pipeline import RELAYED, SHOP
from tests.support.installed import needs_prometheus
from tests.support.promtool import (
    CHECKPOINT,
    COLLECTED,
    EXPECTED,
    HEALTHY,
    LEADERLESS,
    PENDING,
    RESTARTS,
    RUNS,
    STORE_COMPLETE,
    STORE_UP,
    UNDER_REPLICATED,
    VERDICT,
    WATERMARK,
    check,
    recent,
    run_promtool,
)

KNOWN = {metric.name: {*metric.labels, "instance"} for metric in (*METRICS, SHARES)}
RUNBOOKS = (PROJECT / "docs/guides/alerts.md").read_text(encoding="utf-8")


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
        assert re.findall(r"^- \*\*(\w+):\*\*", text, re.MULTILINE) == ["Means", "Check", "Fix"], name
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


@pytest.mark.parametrize(("ms", "text"), [(0, "0m"), (100, "1s"), (90_000, "90s"), (300_000, "5m")])
def test_durations_are_written_for_prometheus(ms: int, text: str) -> None:
    assert prometheus_duration(ms) == text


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


@needs_prometheus
@full_suite_only
@pytest.mark.parametrize("harmless", HARMLESS)
def test_planned_restarts_and_short_faults_raise_no_alert(harmless: str, tmp_path: Path) -> None:
    ever = 'group by (alertname) (last_over_time(ALERTS{alertstate="firing"}[2h]))'
    run_promtool(tmp_path, {**HEALTHY, **HARMLESS[harmless]}, {(ever, 120): []})
