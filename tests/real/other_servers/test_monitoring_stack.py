"""A stack with --monitoring: Prometheus scrapes Flink, Python workers and monitors, and sends alerts on."""

from __future__ import annotations

import json
import os
import signal
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

import psutil
import pytest
import requests

from surecount._util.waiting import wait_until
from surecount.cluster.local import processes
from surecount.cluster.local.stack import Stack
from surecount.engine.decoding import flows
from surecount.feed.generator.generate import Options, generate
from surecount.operate.monitor.catalog import COLLECTED
from surecount.operate.monitor.flink_metrics import FILTERED
from surecount.operate.monitor.writing import write
from tests.support.commands import COMMAND
from tests.support.flink_metrics import FLINK_METRICS, OCCASIONAL_METRICS
from tests.support.installed import needs_prometheus
from tests.support.marked import marked_environment, processes_of
from tests.support.pipelines import PIPELINE, Load, Running, running_stack
from tests.support.sockets import LOOPBACK, listening_addresses

pytestmark = needs_prometheus

# Workers report when a bundle ends, Flink updates meters every 5 s, and Prometheus scrapes every 10 s. On a busy
# machine this takes up to three times as long.
REPORTED_S = 60.0
FLOWS = "flink_taskmanager_job_task_operator_surecount_flows_recent"


@pytest.fixture(scope="module")
def stack(tmp_path_factory: pytest.TempPathFactory, request: pytest.FixtureRequest) -> Iterator[Stack]:
    """A stack for this file only, with --monitoring. No process and no file is left after `down`."""
    stack = Stack(tmp_path_factory.mktemp("monitoring"), is_owned=True)
    with running_stack(stack, request, monitoring=True, monitoring_port=0):
        yield stack
    assert processes.find(stack.directory) == []
    assert not stack.directory.exists()


def ask(stack: Stack, name: str, path: str, **parameters: str) -> Any:
    """Query the HTTP API of Prometheus or Alertmanager."""
    answer = requests.get(f"{stack.monitoring[name]}/api/{path}", params=parameters, timeout=10)
    answer.raise_for_status()
    return answer.json()


def query(stack: Stack, expression: str, label: str) -> dict[str, float]:
    """Return the current values of a PromQL expression, by a label."""
    found = ask(stack, "prometheus", "v1/query", query=expression)["data"]["result"]
    return {one["metric"].get(label, ""): float(one["value"][1]) for one in found}


def test_prometheus_has_the_metrics_of_flink_and_of_workers(make: Callable[..., Running], stack: Stack) -> None:
    run = make(PIPELINE)
    run.submit()
    sent = generate(run.pipeline, Options(events=2_000, keys=10, bad=0.1))
    assert sent.rejected
    job = f'{{job_name="{run.pipeline.name}.aggregate"}}'

    def counted() -> dict[str, int]:
        """Return the numbers of rejected records by reason, and of all records, from the metrics' rates."""
        rates = query(stack, f"sum by (reason) ({FLOWS}_records{job} or {FLOWS}_reason_rejected{job})", "reason")
        return {reason: round(rate * flows.SPANS_S["recent"]) for reason, rate in rates.items()}

    expected = {"": sent.records, **sent.rejected}
    wait_until(lambda: counted() == expected, REPORTED_S, f"{expected} in Prometheus", seen=counted)
    assert query(stack, 'up{job="flink"}', "process") == {"jobmanager": 1, "taskmanager-1": 1}
    checkpoints = "flink_jobmanager_job_numberOfCompletedCheckpoints"
    wait_until(
        lambda: any(query(stack, f"{checkpoints}{job}", "job_name").values()), REPORTED_S, "a checkpoint in Prometheus"
    )


@contextmanager
def monitored(run: Running) -> Iterator[None]:
    """Run `surecount monitor` at its default address, which the stack's Prometheus scrapes."""
    environment = marked_environment()
    command = [*COMMAND, "monitor", str(run.file), "--dir", str(run.stack.directory)]
    with subprocess.Popen(command, env=environment) as monitor:
        try:
            yield
        finally:
            monitor.terminate()
            monitor.wait(30)
            for process in processes_of(environment):
                process.kill()


def test_all_metrics_of_dashboards_exist_and_all_rules_can_be_evaluated(
    make: Callable[..., Running], load: Callable[..., Load], stack: Stack
) -> None:
    run = make(PIPELINE)
    run.submit()
    load(run.pipeline, rate=500, keys=20, late=0.02, bad=0.02, disorder_ms=500)
    write([run.pipeline], stack.rules_dir.parent)
    os.kill(stack.processes()["prometheus"], signal.SIGHUP)

    def missing() -> set[str]:
        found = query(stack, 'count by (__name__) ({__name__=~"flink_.+|surecount_.+"})', "__name__")
        return {COLLECTED.name, *FLINK_METRICS, *OCCASIONAL_METRICS} - {FILTERED} - found.keys()  # it has no where

    def unhealthy() -> list[dict[str, Any]]:
        rules = [rule for group in ask(stack, "prometheus", "v1/rules")["data"]["groups"] for rule in group["rules"]]
        return [rule for rule in rules if rule["health"] != "ok"] or [{"rules": len(rules)}] * (len(rules) < 20)

    with monitored(run):
        wait_until(lambda: not missing(), 2 * REPORTED_S, "all metrics in Prometheus", seen=missing)
        wait_until(lambda: not unhealthy(), REPORTED_S, "all rules to be evaluated", seen=unhealthy)


def test_a_new_rule_raises_an_alert_in_alertmanager(stack: Stack) -> None:
    # After a reload, Prometheus knows no Alertmanager for 5 s. It would send an earlier alert again after 1 min.
    rule = {"alert": "TaskManagerUp", "expr": 'up{process="taskmanager-1"} == 1', "for": "5s"}
    text = json.dumps({"groups": [{"name": "test", "rules": [rule]}]})
    (stack.rules_dir / "test.yml").write_text(text)
    os.kill(stack.processes()["prometheus"], signal.SIGHUP)

    def alerts() -> set[str]:
        return {alert["labels"]["alertname"] for alert in ask(stack, "alertmanager", "v2/alerts")}

    wait_until(lambda: "TaskManagerUp" in alerts(), 120, "the alert in Alertmanager", seen=alerts)


def test_prometheus_and_alertmanager_are_restarted_and_listen_on_loopback_only(stack: Stack) -> None:
    found = stack.processes()
    for name in ("prometheus", "alertmanager"):
        listening = [
            one.laddr.ip
            for one in psutil.Process(found[name]).net_connections(kind="inet")
            if one.status == psutil.CONN_LISTEN or not one.raddr
        ]
        assert listening == ["127.0.0.1"], name
    assert listening_addresses(stack) <= LOOPBACK  # with Flink's reporters
    os.kill(found["prometheus"], signal.SIGKILL)
    wait_until(lambda: stack.processes().get("prometheus", found["prometheus"]) != found["prometheus"], 30, "a restart")
    wait_until(lambda: stack.status().ok, 60, "a healthy stack", seen=lambda: stack.status().problems)
    names = {process.name: process.restarts for process in stack.status().processes}
    assert (names["prometheus"], names["alertmanager"]) == (1, 0)
