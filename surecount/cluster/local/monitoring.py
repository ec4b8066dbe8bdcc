"""Prometheus and Alertmanager in a local stack with ``--monitoring``, on the loopback interface.

Prometheus reads the metrics of Flink's processes and of ``surecount monitor``. It evaluates the rules in
``DIR/monitoring``, and sends alerts to Alertmanager.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import requests

from surecount.cluster.local.layout import Layout
from surecount.cluster.local.ports import HOST
from surecount.cluster.local.prerequisites import find_monitoring
from surecount.cluster.local.spec import ALERTMANAGER, PROMETHEUS, ProcessSpec, StackSpec, write_private

EXPORTER = f"{HOST}:9464"
"""The address at which ``surecount monitor`` serves its metrics."""
GENERATED_RULES = "*-rules.yml"
"""The rules that ``surecount monitor`` writes."""

INTERVAL_S = 10
"""Prometheus scrapes and evaluates this often."""
# The oldest samples are removed first.
_MOST_SAMPLES = "1GB"
ALERTMANAGER_CONFIG: dict[str, Any] = {"route": {"receiver": "none"}, "receivers": [{"name": "none"}]}
"""Alerts are shown, and sent to nobody."""


def url(port: int) -> str:
    """The address of the web UI and the HTTP API at ``port``."""
    return f"http://{HOST}:{port}"


def prometheus_config(rules: str, reporters: Mapping[str, str], exporter: str, alertmanager: str) -> dict[str, Any]:
    """The configuration of Prometheus, with addresses as ``host:port``.

    It reads the files ``rules``, a pattern, and those in the folder ``rules``, both beside its own file. ``reporters``
    are the addresses of Flink's reporters by process.
    """
    flink = [{"targets": [address], "labels": {"process": name}} for name, address in reporters.items()]
    return {
        "global": {"scrape_interval": f"{INTERVAL_S}s", "evaluation_interval": f"{INTERVAL_S}s"},
        "rule_files": [rules, "rules/*.yml"],
        "alerting": {"alertmanagers": [{"static_configs": [{"targets": [alertmanager]}]}]},
        "scrape_configs": [
            {"job_name": "flink", "static_configs": flink},
            # Its metrics have a label `job`, which Prometheus would otherwise rename.
            {"job_name": "surecount", "honor_labels": True, "static_configs": [{"targets": [exporter]}]},
        ],
    }


def write_config(layout: Layout, stack: StackSpec, reporters: Mapping[str, int]) -> None:
    """Write the configuration of both. Alertmanager's is only written once, since users add their receivers.

    ``reporters`` are the ports of Flink's reporters by process.
    """
    layout.rules.mkdir(parents=True, exist_ok=True)
    config = prometheus_config(
        GENERATED_RULES,
        {name: f"{HOST}:{port}" for name, port in reporters.items()},
        EXPORTER,
        f"{HOST}:{stack.monitoring[ALERTMANAGER]}",
    )
    _prometheus_file(layout).write_text(_yaml(config), encoding="utf-8")
    if not _alertmanager_file(layout).exists():
        write_private(_alertmanager_file(layout), _yaml(ALERTMANAGER_CONFIG))  # receivers have passwords


def _yaml(config: object) -> str:
    # JSON is YAML, too.
    return json.dumps(config, indent=2, ensure_ascii=False) + "\n"


def _prometheus_file(layout: Layout) -> Path:
    return layout.monitoring / "prometheus.yml"


def _alertmanager_file(layout: Layout) -> Path:
    return layout.monitoring / "alertmanager.yml"


def processes(layout: Layout, stack: StackSpec) -> list[ProcessSpec]:
    """The processes of Prometheus and Alertmanager. Raises SurecountError if they are not installed."""
    programs = find_monitoring()
    own = {
        PROMETHEUS: [
            # Relative to the stack's folder, in which it starts: brackets in that path would be a pattern for rules.
            f"--config.file={_prometheus_file(layout).relative_to(layout.root)}",
            f"--storage.tsdb.path={layout.monitoring / PROMETHEUS}",
            f"--storage.tsdb.retention.size={_MOST_SAMPLES}",
            "--web.cors.origin=none",  # by default, every web page can read the answers
        ],
        ALERTMANAGER: [
            f"--config.file={_alertmanager_file(layout)}",
            f"--storage.path={layout.monitoring / ALERTMANAGER}",
            "--cluster.listen-address=",  # by default, it listens for others on all interfaces
        ],
    }
    return [_process(layout, name, programs[name], port, own[name]) for name, port in stack.monitoring.items()]


def _process(layout: Layout, name: str, program: Path, port: int, arguments: Sequence[str]) -> ProcessSpec:
    argv = [str(program), *arguments, f"--web.listen-address={HOST}:{port}", f"--web.external-url={url(port)}"]
    return layout.process(name, argv)


def in_service(port: int, timeout_s: float = 2.0) -> bool:
    """Whether Prometheus or Alertmanager serves requests at ``port``."""
    with requests.Session() as session:
        session.trust_env = False  # no proxy for local addresses
        try:
            return session.get(f"{url(port)}/-/ready", timeout=timeout_s).ok
        except requests.RequestException:
            return False
