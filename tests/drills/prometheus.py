"""Set up Prometheus and Alertmanager for drills: rules with short times, and a receiver."""

from __future__ import annotations

import json
import os
import signal
from collections.abc import Collection, Mapping
from typing import Any

import requests

from surecount.cluster.local.monitoring import INTERVAL_S
from surecount.cluster.local.spec import PROMETHEUS
from surecount.model.config import Pipeline
from surecount.operate.monitor.catalog import COLLECTION_SECONDS
from surecount.operate.monitor.rules import alerts, groups, prometheus_duration
from surecount.operate.monitor.writing import write
from tests.drills.pipelines import PIPELINES, PLANNED, QUIET
from tests.drills.scene import Scene

HOLD_MS = 60_000
"""The longest `for` in a drill."""
_DAY, _SHORT_DAY = "1d", "2m"
"""Some rules compare with the day before."""


def shortened(pipeline: Pipeline, names: Collection[str]) -> dict[str, Any]:
    """The group of a pipeline's rules, in which the alerts ``names`` fire and end sooner."""
    _, group = groups([pipeline])["groups"]
    holds = {alert.name: alert.hold_ms for alert in alerts(pipeline)}
    for rule in group["rules"]:
        if (name := rule["alert"]) in names:
            rule["for"] = prometheus_duration(min(holds[name], HOLD_MS))
            rule["expr"] = rule["expr"].replace(_DAY, _SHORT_DAY)
    return dict(group)


def connect(scene: Scene, receiver: str) -> None:
    """Let Prometheus read all monitors and spools, and Alertmanager send alerts to the address ``receiver``."""
    folder = scene.stack.rules_dir.parent
    config = json.loads((folder / "prometheus.yml").read_text(encoding="utf-8"))
    monitors = sorted({PIPELINES[name].monitor for name in scene.pipelines})
    spools = [address for user, address in scene.addresses.items() if user.startswith("spool-")]
    flink, surecount = config["scrape_configs"]
    surecount["static_configs"] = [{"targets": [scene.addresses[monitor] for monitor in monitors]}]
    config["scrape_configs"] = [
        flink, surecount, {"job_name": "spool", "honor_labels": True, "static_configs": [{"targets": spools}]},
    ]  # fmt: skip
    # Each alert by itself, and at once.
    route = {"receiver": "drills", "group_by": ["..."], "group_wait": "0s", "group_interval": "1s"}
    receivers = [{"name": "drills", "webhook_configs": [{"url": receiver}]}]
    for name, content in {"prometheus": config, "alertmanager": {"route": route, "receivers": receivers}}.items():
        (folder / f"{name}.yml").write_text(json.dumps(content), encoding="utf-8")
        _reload(scene, name)


def load_rules(scene: Scene, drilled: Mapping[str, Collection[str]]) -> None:
    """Load the rules of all pipelines. ``drilled`` has the alerts whose times are shortened, by pipeline."""
    folder = scene.stack.rules_dir.parent
    # As they are for users, and with the recording rule.
    write([scene.pipeline(name) for name in (QUIET, PLANNED) if name in scene.pipelines], folder)
    short = [shortened(scene.pipeline(name), names) for name, names in drilled.items()]
    (folder / "drills-rules.yml").write_text(json.dumps({"groups": short}), encoding="utf-8")
    _reload(scene, PROMETHEUS)


def _reload(scene: Scene, process: str) -> None:
    os.kill(scene.stack.processes()[process], signal.SIGHUP)


def ask(scene: Scene, query: str) -> list[dict[str, Any]]:
    """The result of a query."""
    url = f"{scene.stack.monitoring[PROMETHEUS]}/api/v1/query"
    answer = requests.get(url, params={"query": query}, timeout=10)
    answer.raise_for_status()
    found: list[dict[str, Any]] = answer.json()["data"]["result"]
    return found


def held_s(scene: Scene, pipeline: str) -> dict[str, float]:
    """For how long the condition of each alert has held without firing, in total."""
    found = ask(scene, f'count_over_time(ALERTS{{alertstate="pending",pipeline="{pipeline}"}}[1h])')
    return {one["metric"]["alertname"]: float(one["value"][1]) * INTERVAL_S for one in found}


def longest_collection_s(scene: Scene, pipeline: str) -> float:
    """How long the slowest collection of a pipeline took."""
    found = ask(scene, f'max_over_time({COLLECTION_SECONDS.name}{{pipeline="{pipeline}"}}[1h])')
    return max((float(one["value"][1]) for one in found), default=0.0)
