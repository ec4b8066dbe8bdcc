"""Java, jars and disk space that a local stack needs."""

from __future__ import annotations

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from surecount.cluster.local import layout, prerequisites
from surecount.cluster.local.layout import NEEDED_JARS
from surecount.errors import SurecountError


@pytest.mark.parametrize(
    ("printed", "version"),
    [
        ('openjdk version "17.0.15" 2025-04-15', 17),
        ('openjdk version "17" 2021-09-14', 17),
        ('java version "1.8.0_392"', 8),
        ('openjdk version "21-ea" 2023-09-19', 21),
        ('NOTE: Picked up JDK_JAVA_OPTIONS: -Xmx1g\nopenjdk version "25.0.1" 2025-10-21', 25),
        ("command not found", None),
    ],
)
def test_the_major_version_of_java_is_read(printed: str, version: int | None) -> None:
    assert prerequisites.parse_java_version(printed) == version


def _fake_java(home: Path, version: str) -> Path:
    java = home / "bin" / "java"
    java.parent.mkdir(parents=True)
    java.write_text(f"#!/bin/sh\necho 'openjdk version \"{version}\"' >&2\n", encoding="utf-8")
    java.chmod(0o755)
    return java


def test_java_home_comes_before_path(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    java = _fake_java(tmp_path, "25.0.1")
    monkeypatch.setenv("JAVA_HOME", str(tmp_path))
    assert prerequisites.find_java() == java


def test_java_is_looked_up_on_path(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    java = _fake_java(tmp_path, "25.0.1")
    monkeypatch.delenv("JAVA_HOME", raising=False)
    monkeypatch.setenv("PATH", f"{java.parent}:/bin:/usr/bin")
    assert prerequisites.find_java() == java


def test_another_java_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    _fake_java(tmp_path, "21.0.1")
    monkeypatch.setenv("JAVA_HOME", str(tmp_path))
    with pytest.raises(SurecountError, match="is Java 21; Java 25 is needed"):
        prerequisites.find_java()


def test_a_java_that_does_not_start_is_quoted(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    _fake_java(tmp_path, "25.0.1").write_text("#!/bin/sh\necho \"Unrecognized VM option 'Typo'\" >&2\nexit 1\n")
    monkeypatch.setenv("JAVA_HOME", str(tmp_path))
    with pytest.raises(SurecountError, match="does not start:\nUnrecognized VM option 'Typo'"):
        prerequisites.find_java()


def test_a_java_home_without_java_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("JAVA_HOME", str(tmp_path))
    with pytest.raises(SurecountError, match="no bin/java"):
        prerequisites.find_java()


def test_a_missing_java_is_named(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("JAVA_HOME", raising=False)
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(SurecountError, match="Java is not installed"):
        prerequisites.find_java()


def test_missing_jars_point_to_setup_only_where_there_is_a_makefile(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(prerequisites, "BROKER_JARS", tmp_path)
    with pytest.raises(SurecountError, match="make setup"):
        prerequisites.check_jars()
    monkeypatch.setattr(layout, "PROJECT", tmp_path)
    with pytest.raises(SurecountError, match="→ install surecount again"):
        prerequisites.check_jars()


@pytest.mark.parametrize("missing", NEEDED_JARS)
def test_a_missing_jar_is_named(missing: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for jar in {*NEEDED_JARS} - {missing}:
        (tmp_path / f"{jar}-1.jar").touch()
    monkeypatch.setattr(prerequisites, "BROKER_JARS", tmp_path)
    (tmp_path / "kafka_1.jar").touch()
    monkeypatch.setattr(prerequisites, "FLINK_JARS", tmp_path)
    with pytest.raises(SurecountError, match=rf"{missing}-\*\.jar is not in"):
        prerequisites.check_jars()


def test_a_missing_maven_is_refused_when_fetching(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    _fake_java(tmp_path, "25.0.1")
    monkeypatch.setenv("JAVA_HOME", str(tmp_path))
    monkeypatch.setenv("PATH", "")
    with pytest.raises(SurecountError, match="Maven"):
        prerequisites.check_prerequisites(fetching=True)


def test_a_full_disk_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(prerequisites, "MIN_FREE_BYTES", 2**62)
    with pytest.raises(SurecountError, match="MiB are free"):
        prerequisites.check_disk(tmp_path)


def test_windows_is_refused_and_other_systems_get_a_warning(monkeypatch: pytest.MonkeyPatch) -> None:
    assert prerequisites.check_system() is None
    monkeypatch.setattr(sys, "platform", "darwin")
    assert "not tested on darwin" in prerequisites.check_system()
    monkeypatch.setattr(sys, "platform", "win32")
    with pytest.raises(SurecountError, match="WSL"):
        prerequisites.check_system()


def test_the_path_of_a_checkout_is_checked_without_any_package(tmp_path: Path) -> None:
    checkout = tmp_path / "my projects"
    folder = shutil.copytree(layout.PROJECT / "deploy" / "wheel", checkout / "deploy" / "wheel")
    (checkout / "surecount").symlink_to(layout.PROJECT / "surecount")
    done = subprocess.run([sys.executable, "-S", folder / "jars.py"], capture_output=True, text=True, check=False)
    assert done.returncode == 1 and f"{checkout} has a blank" in done.stderr
