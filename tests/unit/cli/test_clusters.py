"""Which Flink cluster a command uses."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest

from surecount.cluster.flink.client import client_settings
from surecount.cluster.flink.job_jars import SURECOUNT_JAR
from surecount.cluster.local.spec import StackSpec, save_stack
from surecount.operate.lifecycle.clusters import find_cluster, flink_url

URL = "http://127.0.0.1:1"


def test_the_option_comes_before_the_local_stack(tmp_path: Path) -> None:
    save_stack(tmp_path / "stack.json", StackSpec("id", 1, (1,), (2,)))
    assert flink_url(tmp_path, None) == "http://127.0.0.1:2"
    assert flink_url(tmp_path, "http://far:8081") == "http://far:8081"


@pytest.fixture
def no_flink(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("FLINK_HOME", "FLINK_CONF_DIR", "FLINK_LIB_DIR"):
        monkeypatch.delenv(name, raising=False)


def installation(home: Path, *jars: str) -> str:
    for folder in ("lib", "conf"):
        (home / folder).mkdir()
    for jar in jars:
        (home / "lib" / jar).touch()
    (home / "conf" / "config.yaml").write_text("python:\n  executable: /opt/python\n")
    return str(home)


@pytest.mark.usefixtures("no_flink")
def test_another_cluster_gets_a_private_client_with_the_jars_of_the_wheel(tmp_path: Path) -> None:
    save_stack(tmp_path / "stack.json", StackSpec("id", 1, (1,), (2,)))
    _, environment = find_cluster(tmp_path, URL)
    folder = Path(environment["FLINK_CONF_DIR"]).parent
    assert folder != tmp_path
    assert folder.stat().st_mode & 0o077 == 0
    assert Path(environment["FLINK_LIB_DIR"], SURECOUNT_JAR).exists()
    assert client_settings(environment) == {"python.client.executable": sys.executable}


@pytest.mark.usefixtures("no_flink")
def test_a_prepared_flink_home_is_used(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("FLINK_HOME", installation(tmp_path, "flink-python-2.3.0.jar", SURECOUNT_JAR))
    assert find_cluster(tmp_path, URL)[1]["FLINK_BIN_DIR"] == str(tmp_path / "bin")


@pytest.mark.usefixtures("no_flink")
@pytest.mark.parametrize("jars", [(), ("flink-python-2.3.0.jar", "surecount-flink-4.2.jar")])
def test_of_any_other_flink_home_only_the_settings_are_used(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, jars: tuple[str, ...]
) -> None:
    monkeypatch.setenv("FLINK_HOME", installation(tmp_path, *jars))
    _, environment = find_cluster(tmp_path, URL)
    assert Path(environment["FLINK_LIB_DIR"], SURECOUNT_JAR).exists()
    assert client_settings(environment)["python.executable"] == "/opt/python"
