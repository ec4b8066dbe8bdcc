"""The build backend, where it needs no Maven. ``tests/real/rotating/install/test_wheel.py`` installs what it builds."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest
from wheel.wheelfile import WheelFile

from surecount.cluster.local.layout import PROJECT
from tests.released import retired
from tests.released.checkout import RELEASES
from tests.support.examples import full_suite_only
from tests.unit.released.test_old_paths import MOVED


def _hook(project: Path, call: str, *options: str, **environment: str) -> subprocess.CompletedProcess[str]:
    """Call a hook as installers do: in its own process, in the project's folder."""
    code = f"import sys; sys.path.insert(0, 'deploy/wheel'); import surecount_backend; surecount_backend.{call}"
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
        does = "echo 'openjdk version \"17.0.1\"' >&2" if name == "java" else "echo '[ERROR] no repository'; exit 1"
        (folder / name).write_text(f"#!/bin/sh\n{does}\n")
        (folder / name).chmod(0o755)
    return str(folder)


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


def _python_with(installed: Path, folder: Path, *arguments: str) -> subprocess.CompletedProcess[str]:
    """Run Python in a user's folder. It finds the wheel before the checkout."""
    command, environment = [sys.executable, *arguments], {"PYTHONPATH": str(installed)}
    return subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True, check=False)


@full_suite_only
def test_a_wheel_takes_no_name_but_surecount(installed: Path) -> None:
    assert {path.name.partition("-")[0] for path in installed.iterdir()} == {"surecount", "surecount.pth"}
    for name in ("jobs/aggregate.py", "udfs/decode.py", "py.typed"):
        assert (installed / "surecount" / name).is_file()


@full_suite_only
def test_a_wheel_has_a_stub_for_each_moved_module(installed):
    places = {name: installed.joinpath(*name.split(".")) for name in MOVED}
    stubs = {name: (place.with_suffix(".pyi"), place / "__init__.pyi") for name, place in places.items()}
    assert [name for name, files in stubs.items() if sum(file.is_file() for file in files) != 1] == []


@full_suite_only
def test_neither_stubs_nor_leftovers_of_an_earlier_version_hide_a_moved_module(installed, tmp_path):
    (installed / "surecount" / "kafka" / "__pycache__").mkdir()
    (installed / "surecount" / "kafka" / "security.py").write_text("raise SystemExit('a leftover')")
    program = "import surecount.kafka.security, surecount.audit.offsets as offsets\n"
    program += "print(surecount.kafka.__file__, surecount.kafka.security.__file__, offsets.__file__)"
    done = _python_with(installed, tmp_path, "-c", program)
    files = ("cluster/kafka/__init__.py", "cluster/kafka/security.py", "audit/outputs/offsets/__init__.py")
    assert done.stdout.split() == [str(installed / "surecount" / file) for file in files], done.stderr


OLD_PATHS = """
from pathlib import Path

import surecount.engine.spec
from surecount import config
from surecount.audit import Report, audit
from surecount.audit.recount import Recount
from surecount.config import Pipeline, load
from surecount.engine import times
from surecount.flink.rest import Flink
from surecount.kafka import topics
from surecount.ops.history import history

pipeline: Pipeline = config.load(Path("shop.toml"))
spec: surecount.engine.spec.Spec = pipeline.spec()
report: Report = audit(pipeline, history=history(pipeline, Flink("http://localhost:8081")))
print(Recount(pipeline, timeout_s=1), topics.offsets(pipeline.kafka, ["in"]), times.to_rfc3339(0))
load(7)  # wrong
Recount(pipeline, timeout_s="1")  # wrong
times.absent()  # wrong
"""


@full_suite_only
def test_mypy_checks_code_with_old_paths_against_a_wheel(installed, tmp_path):
    imports = "".join(f"import {name}\n" for name in MOVED)
    for module, names in RELEASES[1].kept("interface.json")["python"].items():  # all names of 0.2.0 are public
        if module in MOVED:
            kept = [name for name in names if name not in retired.PYTHON.get(module, ())]
            imports += "".join(f"{module}.{name}\n" for name in kept if "." not in name)
    (tmp_path / "program.py").write_text(OLD_PATHS + imports)
    done = _python_with(installed, tmp_path, "-m", "mypy", "--strict", "--cache-dir=/dev/null", "program.py")
    wrong = [f"program.py:{n}" for n, line in enumerate(OLD_PATHS.splitlines(), 1) if line.endswith("# wrong")]
    errors = [line.partition(": error")[0] for line in done.stdout.splitlines() if ": error" in line]
    assert errors == wrong, done.stdout + done.stderr


@pytest.mark.parametrize("call", ["get_requires_for_build_wheel()", "build_wheel('out')", "build_editable('out')"])
@pytest.mark.parametrize(
    ("tools", "said"),
    [
        (("mvn",), "Java is not installed: install a JDK 17"),
        (("java", "javac"), "Maven is not installed: install it"),
        (("java", "mvn"), "java has no compiler: install a JDK 17"),
    ],
)
def test_a_missing_tool_is_named_in_one_sentence(
    call: str, tools: tuple[str, ...], said: str, sdist: Path, tmp_path: Path
) -> None:
    done = _hook(sdist, call, PATH=_tools(tmp_path, *tools))
    [sentence] = done.stderr.splitlines()
    assert done.returncode == 1 and said in sentence


def test_no_wheel_is_built_if_maven_fails(sdist: Path, tmp_path: Path) -> None:
    done = _hook(sdist, f"build_wheel({str(tmp_path)!r})", PATH=_tools(tmp_path, "java", "javac", "mvn"))
    assert done.returncode == 1
    assert "no repository" in done.stdout and "Maven failed" in done.stderr
    assert not list(tmp_path.glob("*.whl"))


def test_make_setup_installs_without_building_the_jars(sdist: Path, tmp_path: Path) -> None:
    assert "--config-settings jars=skip" in (PROJECT / "Makefile").read_text(encoding="utf-8")
    done = _hook(sdist, f"build_editable({str(tmp_path)!r}, {{'jars': 'skip'}})", PATH="")
    assert done.returncode == 0, done.stderr
    assert list(tmp_path.glob("*.whl")) and not (sdist / "java" / "target").exists()


def test_the_check_for_tools_needs_no_package(sdist: Path, tmp_path: Path) -> None:
    environment = {"PATH": _tools(tmp_path, "java", "javac", "mvn")}
    subprocess.run([sys.executable, "-S", sdist / "deploy" / "wheel" / "jars.py"], env=environment, check=True)
