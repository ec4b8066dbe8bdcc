"""The Flink client that submits a job, and the arguments that the job gets."""

from __future__ import annotations

from pathlib import Path

import pytest

from surecount.cluster.flink.client import client_environment
from surecount.cluster.flink.job_jars import SURECOUNT_JAR
from surecount.cluster.flink.rest import Flink
from surecount.cluster.local.own_client import environment_for
from surecount.errors import SurecountError
from surecount.operate.lifecycle.submit import resets


def test_the_jars_of_flink_home_are_used_unless_others_are_set(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    home, jars = tmp_path / "flink", tmp_path / "jars"
    monkeypatch.setenv("FLINK_HOME", str(home))
    monkeypatch.delenv("FLINK_LIB_DIR", raising=False)
    for lib in (home / "lib", jars):
        lib.mkdir(parents=True)
        (lib / "flink-python-2.3.0.jar").touch()
    found = client_environment()
    assert (found["FLINK_BIN_DIR"], found["FLINK_LIB_DIR"]) == (str(home / "bin"), str(home / "lib"))
    monkeypatch.setenv("FLINK_LIB_DIR", str(jars))
    assert client_environment()["FLINK_LIB_DIR"] == str(jars)


def test_a_client_without_flinks_jar_for_python_is_refused(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv("FLINK_HOME", "/flink")
    monkeypatch.setenv("FLINK_LIB_DIR", str(tmp_path))
    (tmp_path / "flink-dist-2.3.0.jar").touch()
    with pytest.raises(SurecountError, match=f"{tmp_path}.* has no flink-python"):
        client_environment()


def test_without_flink_home_the_error_names_the_variable(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("FLINK_HOME", raising=False)
    with pytest.raises(SurecountError, match="FLINK_HOME"):
        client_environment()


def test_offsets_that_no_longer_exist_are_reset() -> None:
    held = {("in", 0): (5, 50), ("in", 1): (0, 50), ("in", 2): (50, 50)}
    offsets = [("in", 0, 4), ("in", 0, 5), ("in", 1, 0), ("in", 1, 50), ("in", 1, 51), ("gone", 0, 9)]
    assert resets(offsets, held) == ["in:0:4:5", "in:1:51:0"]
    # Nothing was read from these partitions yet.
    assert resets([("in", 1, -2), ("in", 2, -2), ("in", 2, -3)], held) == ["in:2:-2:50"]


def test_the_client_of_flink_home_does_not_log_the_environment(monkeypatch, tmp_path):
    (tmp_path / "lib").mkdir()
    for jar in ("flink-python-2.3.0.jar", SURECOUNT_JAR):
        (tmp_path / "lib" / jar).touch()
    monkeypatch.setenv("FLINK_HOME", str(tmp_path))
    monkeypatch.setenv("JVM_ARGS", "-Xmx1g")
    monkeypatch.delenv("FLINK_LIB_DIR", raising=False)

    own, logging = environment_for(Flink("http://127.0.0.1:1"))["JVM_ARGS"].split()

    assert own == "-Xmx1g"
    settings = Path(logging.removeprefix("-Dlog4j2.configurationFile=file://")).read_text()
    assert "PythonEnvUtils\nlogger.environment.level = WARN" in settings
