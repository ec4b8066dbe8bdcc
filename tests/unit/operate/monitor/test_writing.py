"""The written files are accepted by the programs that read them."""

from __future__ import annotations

import json
import subprocess
from pathlib import Path
from typing import Any

import pytest
import yaml

from surecount.errors import SurecountError
from surecount.operate.monitor.writing import write
from tests.support.examples import full_suite_only
from tests.support.healthy_pipeline import RELAYED, SHOP, pipeline
from tests.support.installed import needs_prometheus

PIPELINES = [SHOP, pipeline(name="y"), RELAYED.model_copy(update={"name": "relayed"})]
NAMES = {
    *("surecount-rules.yml", "prometheus-rule.yaml", "alertmanager.yml", "prometheus.yml"),
    *("dashboards/overview.json", "dashboards/pipeline.json", "dashboards/operators.json"),
}


def names(files: list[Path], folder: Path) -> set[str]:
    return {str(file.relative_to(folder)) for file in files}


def load(file: Path) -> Any:
    return yaml.safe_load(file.read_text(encoding="utf-8"))


def check(*command: str | Path) -> None:
    done = subprocess.run(command, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr


@full_suite_only
def test_all_files_are_written(tmp_path: Path) -> None:
    folder = tmp_path / "new" / "folder"
    assert names(write(PIPELINES, folder, "https://docs.example.com/runbooks/"), folder) == NAMES
    rules = load(folder / "surecount-rules.yml")
    assert load(folder / "prometheus-rule.yaml")["spec"] == rules
    assert [group["name"] for group in rules["groups"]] == [
        *("surecount", "surecount-shop", "surecount-y", "surecount-relayed")
    ]
    assert "https://docs.example.com/runbooks/#surecountjobdown" in (folder / "surecount-rules.yml").read_text()
    assert json.loads((folder / "dashboards" / "pipeline.json").read_text())["uid"] == "surecount-pipeline"


def test_kubernetes_reads_labels_as_text(tmp_path: Path) -> None:
    """Its parser takes a plain ``y`` for a boolean."""
    write(PIPELINES, tmp_path)
    assert 'pipeline: "y"' in (tmp_path / "prometheus-rule.yaml").read_text()


def test_examples_that_users_change_are_kept(tmp_path: Path) -> None:
    write([SHOP], tmp_path)
    for name in ("alertmanager.yml", "prometheus.yml", "surecount-rules.yml"):
        (tmp_path / name).write_text("mine")
    assert names(write([SHOP], tmp_path), tmp_path) == NAMES - {"alertmanager.yml", "prometheus.yml"}
    assert (tmp_path / "alertmanager.yml").read_text() == (tmp_path / "prometheus.yml").read_text() == "mine"
    assert "SurecountJobDown" in (tmp_path / "surecount-rules.yml").read_text()


def test_a_folder_that_cannot_be_written_is_an_error(tmp_path: Path) -> None:
    (tmp_path / "file").write_text("")
    with pytest.raises(SurecountError, match=r"file.*: .+"):
        write([SHOP], tmp_path / "file")


@needs_prometheus
def test_prometheus_accepts_rules_and_configuration(tmp_path: Path) -> None:
    write(PIPELINES, tmp_path)
    # This loads the rules, too.
    check("promtool", "check", "config", tmp_path / "prometheus.yml")
    check("promtool", "check", "rules", tmp_path / "surecount-rules.yml")


@needs_prometheus
def test_alertmanager_accepts_its_configuration(tmp_path: Path) -> None:
    write(PIPELINES, tmp_path)
    config = tmp_path / "alertmanager.yml"
    check("amtool", "check-config", config)
    for severity in ("page", "ticket"):
        route = ("amtool", "config", "routes", "test", "--config.file", config, "--verify.receivers", severity)
        check(*route, f"severity={severity}", "pipeline=shop")
