"""Prometheus and Alertmanager in a local stack: their configuration and processes, and Flink's reporters."""

from __future__ import annotations

import json
import stat
import subprocess
from pathlib import Path

import pytest
import yaml

from surecount.cluster.local import flink, monitoring, ports
from surecount.cluster.local.layout import Layout
from surecount.cluster.local.prepare import Request, prepare
from surecount.cluster.local.prerequisites import find_monitoring
from surecount.cluster.local.spec import ProcessSpec, StackSpec, load_stack, role_of, save_stack
from surecount.cluster.local.stack import Stack
from surecount.errors import SurecountError
from tests.support.installed import needs_prometheus

STACK = StackSpec("id", 2, (9092,), (8081,), prometheus_port=9090, alertmanager_port=9091)
FACTORY = "metrics.reporter.prom.factory.class"


def install(folder: Path, *names: str) -> str:
    """Create programs that do nothing. Returns a PATH with them only."""
    folder.mkdir()
    for name in names:
        (folder / name).write_text("#!/bin/sh\n")
        (folder / name).chmod(0o755)
    return str(folder)


@pytest.fixture
def prepared(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> tuple[Layout, StackSpec]:
    """A stack with --monitoring, two JobManagers and two TaskManagers, but without brokers."""
    monkeypatch.setenv("PATH", install(tmp_path / "bin", "prometheus", "alertmanager"))
    return prepare_without_java(tmp_path, monkeypatch, monitoring_port=0)


def prepare_without_java(
    folder: Path, monkeypatch: pytest.MonkeyPatch, monitoring_port: int | None, **settings: str
) -> tuple[Layout, StackSpec]:
    monkeypatch.setattr(flink, "derive_resources", lambda *_: flink.Resources((), ()))
    layout = Layout(folder / "stack")
    layout.root.mkdir()
    wanted = Request(0, 2, 2, 1, 0, 0, settings, {}, monitoring_port=monitoring_port)
    return layout, prepare(Path("java"), layout, wanted)


def options(process: ProcessSpec) -> dict[str, str]:
    return dict(argument.removeprefix("--").split("=", 1) for argument in process.argv[1:])


def reporter_ports(stack: StackSpec) -> dict[str, str]:
    """The port of each Flink process for Prometheus, from its arguments."""
    key = "metrics.reporter.prom.port="
    return {
        process.name: argument.removeprefix(key)
        for process in stack.processes
        for argument in process.argv
        if argument.startswith(key)
    }


def test_prometheus_reads_each_flink_process_at_its_own_port(prepared: tuple[Layout, StackSpec]) -> None:
    layout, stack = prepared
    own_ports = reporter_ports(stack)
    assert [*own_ports] == ["jobmanager-1", "jobmanager-2", "taskmanager-1", "taskmanager-2"]
    assert len({*own_ports.values(), *map(str, stack.monitoring.values())}) == 6
    assert flink.conf_value((layout.conf / "config.yaml").read_text(), FACTORY).endswith(".PrometheusReporterFactory")
    config = yaml.safe_load((layout.monitoring / "prometheus.yml").read_text())
    reporters, exporter = config["scrape_configs"]
    assert {one["labels"]["process"]: one["targets"] for one in reporters["static_configs"]} == {
        name: [f"127.0.0.1:{port}"] for name, port in own_ports.items()
    }
    assert exporter["static_configs"] == [{"targets": ["127.0.0.1:9464"]}]
    assert exporter["honor_labels"]  # the exporter's metrics have a label `job`
    (alertmanagers,) = config["alerting"]["alertmanagers"]
    assert alertmanagers["static_configs"] == [{"targets": [f"127.0.0.1:{stack.alertmanager_port}"]}]


def test_without_monitoring_flink_opens_no_port_for_prometheus(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    layout, stack = prepare_without_java(tmp_path, monkeypatch, None, **{"metrics.reporter.jmx.port": "1"})
    text = (layout.conf / "config.yaml").read_text()
    assert [line for line in text.splitlines() if line.startswith("metrics.reporter")] == [
        "metrics.reporter.jmx.port: 1"
    ]
    assert not reporter_ports(stack)
    assert not stack.monitoring
    assert all(role_of(process.name) != "monitoring" for process in stack.processes)
    assert not layout.monitoring.exists()


def test_a_port_that_the_stack_chooses_cannot_be_set(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(SurecountError, match=r"--set metrics\.reporter\.prom\.port"):
        prepare_without_java(tmp_path, monkeypatch, 0, **{"metrics.reporter.prom.port": "9249"})


def test_prometheus_and_alertmanager_listen_on_the_loopback_interface_only(prepared: tuple[Layout, StackSpec]) -> None:
    _, stack = prepared
    processes = [process for process in stack.processes if role_of(process.name) == "monitoring"]
    assert [process.name for process in processes] == ["prometheus", "alertmanager"]
    prometheus, alertmanager = map(options, processes)
    assert prometheus["web.listen-address"] == f"127.0.0.1:{stack.prometheus_port}"
    assert alertmanager["web.listen-address"] == f"127.0.0.1:{stack.alertmanager_port}"
    assert alertmanager["cluster.listen-address"] == ""
    assert prometheus["web.cors.origin"] == "none"


def test_alertmanager_gets_the_port_after_that_of_prometheus(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", install(tmp_path / "bin", "prometheus", "alertmanager"))
    first = next(port for port in range(20_000, 32_000) if ports.is_free(port) and ports.is_free(port + 1))
    _, stack = prepare_without_java(tmp_path, monkeypatch, first)
    assert stack.monitoring == {"prometheus": first, "alertmanager": first + 1}


def test_receivers_of_alerts_are_not_overwritten_and_only_the_owner_can_read_them(tmp_path: Path) -> None:
    layout = Layout(tmp_path)
    monitoring.write_config(layout, STACK, {"jobmanager": 1})
    receivers, config = layout.monitoring / "alertmanager.yml", layout.monitoring / "prometheus.yml"
    assert stat.S_IMODE(receivers.stat().st_mode) == 0o600
    receivers.write_text("mine")
    monitoring.write_config(layout, STACK, {"jobmanager": 2})
    assert receivers.read_text() == "mine"
    assert "127.0.0.1:2" in config.read_text()


@needs_prometheus
def test_prometheus_and_alertmanager_accept_their_configuration(tmp_path: Path) -> None:
    layout = Layout(tmp_path / "[a] stack")
    monitoring.write_config(layout, STACK, {})
    for file in (layout.rules / "mine.yml", layout.monitoring / "surecount-rules.yml"):
        file.write_text('{"groups": [{"name": "g", "rules": [{"record": "one", "expr": "1"}]}]}')
    checked = [
        subprocess.run([*command, file], cwd=layout.monitoring, capture_output=True, text=True, check=False)
        for command, file in (
            (["promtool", "check", "config"], "prometheus.yml"),
            (["amtool", "check-config"], "alertmanager.yml"),
        )
    ]
    assert [one.returncode for one in checked] == [0, 0], checked
    assert checked[0].stdout.count("1 rules found") == 2


@pytest.mark.parametrize(
    ("installed", "missing"),
    [
        ((), "Prometheus and Alertmanager"),
        (("prometheus",), "Alertmanager"),
        (("prometheus-alertmanager",), "Prometheus"),
    ],
)
def test_a_missing_program_is_named_with_its_package(
    installed: tuple[str, ...], missing: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PATH", install(tmp_path / "bin", *installed))
    with pytest.raises(SurecountError, match=f"needs {missing}, not found") as caught:
        find_monitoring()
    assert "apt install prometheus prometheus-alertmanager" in caught.value.hint


@pytest.mark.parametrize("name", ["alertmanager", "prometheus-alertmanager"])
def test_alertmanager_is_found_by_its_name_in_debian_too(
    name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PATH", install(tmp_path / "bin", "prometheus", name))
    assert [path.name for path in find_monitoring().values()] == ["prometheus", name]


def test_a_stack_of_an_earlier_version_has_no_monitoring(tmp_path: Path) -> None:
    file = tmp_path / "stack.json"
    save_stack(file, StackSpec("id", 2, (9092,), (8081,)))
    content = json.loads(file.read_text())
    del content["prometheus_port"], content["alertmanager_port"]
    file.write_text(json.dumps(content))
    found = load_stack(file)
    assert found is not None
    assert found.monitoring == {}


def test_the_status_has_the_addresses(tmp_path: Path) -> None:
    save_stack(tmp_path / "stack.json", STACK)
    expected = {"prometheus": "http://127.0.0.1:9090", "alertmanager": "http://127.0.0.1:9091"}
    stack = Stack(tmp_path)
    assert stack.monitoring == stack.status().monitoring == expected
    assert not monitoring.in_service(1)
