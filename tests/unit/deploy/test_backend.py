"""The build backend, where it needs no Maven. ``tests/real/install/test_wheel.py`` installs what it builds."""

from __future__ import annotations

import os
import runpy
import subprocess
import sys
from pathlib import Path

import pytest
from wheel.wheelfile import WheelFile

from surecount._util.places import PROJECT
from tests.support.examples import full_suite_only

_WITHOUT_INDEX = "import pyflink_files as p; p._files = lambda: [(p._entry('pyflink/a.py'), b'')]"


def _hook(project: Path, call: str, *options: str, **environment: str) -> subprocess.CompletedProcess[str]:
    """Call a hook as installers do: in its own process, in the project's folder."""
    code = f"import sys; sys.path.insert(0, 'deploy/wheel'); {_WITHOUT_INDEX}; import surecount_backend"
    code += f"; surecount_backend.{call}"
    return subprocess.run(
        [sys.executable, *options, "-c", code],
        cwd=project,
        env=environment,
        capture_output=True,
        text=True,
        check=False,
    )


@pytest.fixture(scope="module")
def sdist(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The unpacked sdist, built without Java and Maven."""
    folder = tmp_path_factory.mktemp("sdist")
    done = _hook(PROJECT, f"build_sdist({str(folder)!r})", PATH="")
    assert done.returncode == 0, done.stderr
    subprocess.run(["tar", "-xf", next(folder.glob("*.tar.gz"))], cwd=folder, check=True)
    [unpacked] = folder.glob("surecount-*/")
    return unpacked


def _tools(folder: Path, *names: str) -> str:
    """A PATH with stand-ins for some tools. ``java`` tells its version, the others fail."""
    for name in names:
        does = "echo 'openjdk version \"25.0.1\"' >&2" if name == "java" else "echo '[ERROR] no repository'; exit 1"
        (folder / name).write_text(f"#!/bin/sh\n{does}\n")
        (folder / name).chmod(0o755)
    return str(folder)


@full_suite_only
def test_the_sdist_has_all_sources_and_nothing_built(sdist: Path) -> None:
    for folder in ("java/src", "flink-conf", "examples", "deploy/wheel", "surecount", "jobs", "udfs"):
        for file in (PROJECT / folder).rglob("*"):
            name = file.relative_to(PROJECT)
            if file.is_file() and not any(part.startswith((".", "__pycache__")) for part in name.parts):
                assert os.access(sdist / name, os.X_OK if os.access(file, os.X_OK) else os.R_OK), name
    assert (sdist / "java" / "pom.xml").is_file()
    assert not [file for file in sdist.rglob("*") if file.suffix in (".jar", ".class", ".pyc")]


@pytest.fixture(scope="module")
def installed(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The unpacked wheel, without its jars, which need Maven."""
    folder = tmp_path_factory.mktemp("wheel")
    call = "jars.build = surecount_backend.jar_licenses.declare = lambda *_: None; surecount_backend.build_wheel"
    done = _hook(PROJECT, f"{call}({str(folder)!r})", PATH="")
    assert done.returncode == 0, done.stderr
    with WheelFile(next(folder.glob("*.whl"))) as wheel:
        wheel.extractall(folder / "site")  # reading checks the hashes
    return folder / "site"


@full_suite_only
def test_a_wheel_takes_no_name_but_surecount_and_pyflink(installed: Path) -> None:
    assert {path.name.partition("-")[0] for path in installed.iterdir()} == {"surecount", "pyflink"}
    assert next(installed.parent.glob("*.whl")).name.endswith(f"-cp3{sys.version_info.minor}-none-any.whl")
    for name in ("jobs/aggregate.py", "udfs/decode.py", "py.typed"):
        assert (installed / "surecount" / name).is_file()


@full_suite_only
@pytest.mark.parametrize("call", ["get_requires_for_build_wheel()", "build_wheel('out')", "build_editable('out')"])
@pytest.mark.parametrize(
    ("tools", "said"),
    [
        (("mvn",), "Java is not installed: install a JDK 25"),
        (("java", "javac"), "Maven is not installed: install it"),
        (("java", "mvn"), "java has no compiler: install a JDK 25"),
    ],
)
def test_a_missing_tool_is_named_in_one_sentence(
    call: str, tools: tuple[str, ...], said: str, sdist: Path, tmp_path: Path
) -> None:
    done = _hook(sdist, call, PATH=_tools(tmp_path, *tools))
    [sentence] = done.stderr.splitlines()
    assert done.returncode == 1 and said in sentence


@full_suite_only
def test_no_wheel_is_built_if_maven_fails(sdist: Path, tmp_path: Path) -> None:
    done = _hook(sdist, f"build_wheel({str(tmp_path)!r})", PATH=_tools(tmp_path, "java", "javac", "mvn"))
    assert done.returncode == 1
    assert "no repository" in done.stdout and "Maven failed" in done.stderr
    assert not list(tmp_path.glob("*.whl"))


@full_suite_only
def test_make_setup_installs_without_building_the_jars(sdist: Path, tmp_path: Path) -> None:
    assert "--config-settings jars=skip" in (PROJECT / "Makefile").read_text(encoding="utf-8")
    done = _hook(sdist, f"build_editable({str(tmp_path)!r}, {{'jars': 'skip'}})", PATH="")
    assert done.returncode == 0, done.stderr
    assert list(tmp_path.glob("*.whl")) and not (sdist / "java" / "target").exists()


def test_the_check_for_tools_needs_no_package(sdist: Path, tmp_path: Path) -> None:
    environment = {"PATH": _tools(tmp_path, "java", "javac", "mvn")}
    subprocess.run([sys.executable, "-S", sdist / "deploy" / "wheel" / "jars.py"], env=environment, check=True)


def test_the_pyflink_that_the_build_brings_fits_the_locked_jars() -> None:
    brought = runpy.run_path(str(PROJECT / "deploy/wheel/pyflink_files.py"))
    lock = (PROJECT / "requirements.lock").read_text(encoding="utf-8")
    assert f"apache-flink-libraries=={brought['VERSION']} " in lock
