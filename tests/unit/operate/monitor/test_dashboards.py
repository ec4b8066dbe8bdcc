"""Each panel names metrics that exist, and shows data."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from surecount.operate.monitor.catalog import METRICS
from surecount.operate.monitor.dashboards import dashboards
from tests.support.flink_metrics import FLINK_METRICS, OCCASIONAL_METRICS
from tests.support.installed import needs_prometheus
from tests.support.promtool import BROKEN, HEADROOM, HEALTHY, run_promtool

DASHBOARDS = dashboards()
PANELS = [(name, panel) for name, model in DASHBOARDS.items() for panel in model["panels"]]
VARIABLES = {"$pipeline": "shop", "$job": ".+", "$__rate_interval": "5m"}
LABELS = (
    'job_name="shop.aggregate",task_name="windows",operator_name="results: Writer",tm_id="taskmanager-1",'
    'reason="empty",aggregate="a"'
)
"""Labels of Flink's metrics. None has all of them."""


def queries() -> Iterator[tuple[str, str]]:
    """Each query with the title of its panel."""
    for name, panel in PANELS:
        for target in panel.get("targets", ()):
            expr = target["expr"]
            for variable, value in VARIABLES.items():
                expr = expr.replace(variable, value)
            assert "$" not in expr
            yield f"{name}: {panel['title']}", expr


def test_each_dashboard_has_its_main_panels() -> None:
    titles = {name: [panel["title"] for dashboard, panel in PANELS if dashboard == name] for name in DASHBOARDS}
    assert {"Firing alerts", "Pipelines"} <= set(titles["overview"])
    assert {"Books", "Rates", "Lag", "Windows", "Rejects and corrections"} <= set(titles["pipeline"])
    assert {"Checkpoints", "Commits", "Restarts", "Memory of TaskManagers"} <= set(titles["operators"])
    assert len({model["uid"] for model in DASHBOARDS.values()}) == len(DASHBOARDS)


def test_panels_do_not_overlap() -> None:
    for name, model in DASHBOARDS.items():
        cells: list[tuple[int, int]] = []
        for at in (panel["gridPos"] for panel in model["panels"]):
            cells += [(at["x"] + x, at["y"] + y) for x in range(at["w"]) for y in range(at["h"])]
        assert len(cells) == len(set(cells)), name
        assert max(x for x, _ in cells) == 23


def test_every_metric_exists() -> None:
    known = {"ALERTS", *(metric.name for metric in METRICS), *FLINK_METRICS, *OCCASIONAL_METRICS}
    named = {name for _, expr in queries() for name in re.findall(r"\b(?:surecount|flink)_\w+|ALERTS", expr)}
    assert named <= known
    # Every listed metric of Flink is on a panel.
    assert {*FLINK_METRICS, *OCCASIONAL_METRICS} <= named


def test_every_variable_is_defined() -> None:
    for model in DASHBOARDS.values():
        defined = {variable["name"] for variable in model["templating"]["list"]}
        used: set[Any] = set(re.findall(r"\$\{?([a-z]+)", str(model["panels"])))
        assert used == defined


@needs_prometheus
def test_every_panel_shows_data(tmp_path: Path) -> None:
    flink = {f"{metric}{{{LABELS}}}": "5+1x120" for metric in (*FLINK_METRICS, *OCCASIONAL_METRICS)}
    metrics = {
        **HEALTHY,
        HEADROOM: "90000x120",
        BROKEN: "1x120",
        'surecount_check_state{pipeline="shop",check="x"}': "2x120",
    }
    expected = {(f"count({expr}) > bool 0", 30): ["{}"] for _, expr in queries()}
    run_promtool(tmp_path, {**metrics, **flink}, expected)


def test_state_panels_ask_for_the_present_and_are_not_green_without_data() -> None:
    states = [panel for _, panel in PANELS if panel["type"] == "stat"]
    assert len(states) >= 7
    for panel in states:
        assert all(target["instant"] and not target["range"] for target in panel["targets"])
        steps = panel["fieldConfig"]["defaults"]["thresholds"]["steps"]
        assert [(step["value"], step["color"]) for step in steps] == [(None, "gray"), (0, "green"), (1, "red")]


@needs_prometheus
def test_no_failed_checks_are_reported_only_while_the_monitor_lives(tmp_path: Path) -> None:
    expr = dict(queries())["pipeline: Failed checks"] + " + 1"
    metrics = {'surecount_check_state{pipeline="shop",check="x"}': "0x10"}
    run_promtool(tmp_path, metrics, {(expr, 2): ['{check="none"}'], (expr, 30): []})
