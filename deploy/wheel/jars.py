"""Build surecount's jar and fetch the others, with Maven. As a script: check that this machine can.

It runs before anything is installed, so it imports only those modules of surecount that need no other package.
"""

from __future__ import annotations

import importlib.metadata
import shutil
import subprocess
import sys
import tempfile
import tomllib
from pathlib import Path

PROJECT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(PROJECT))

from surecount.cluster.local.prerequisites import check_path, check_prerequisites, check_system  # noqa: E402
from surecount.errors import SurecountError  # noqa: E402

FOLDERS = ("broker", "flink")
"""The folders of ``java/target`` that surecount needs to run."""
_FLINK_JARS = "apache-flink-libraries"
_JAVA = PROJECT / "java"
_PRIVATE_PARTS = PROJECT / "surecount" / "_util" / "private_parts.txt"
"""The jar has a copy of this list."""


def check_tools(*, in_place: bool = False) -> None:
    """Exit with one sentence if the system, Java or Maven does not fit, or the path of a checkout that is to run."""
    try:
        if warning := check_system():
            print(f"warning: {warning}", file=sys.stderr)
        if in_place:
            check_path(PROJECT, "move this folder")
        check_prerequisites(fetching=True)
    except SurecountError as error:
        sys.exit(f"surecount cannot build its jars, because {error.message}: {error.hint}.")


def flink_requirement() -> str:
    """The package with Flink's jars, which ours is compiled against."""
    dependencies = tomllib.loads((PROJECT / "pyproject.toml").read_text(encoding="utf-8"))["project"]["dependencies"]
    return next(one for one in dependencies if one.startswith(f"{_FLINK_JARS}=="))


def build(target: Path) -> None:
    """Write the :data:`FOLDERS` into ``target``. Maven works on a copy of the sources, and runs no tests."""
    check_tools()
    print("fetching the jars, and building surecount's own …", flush=True)
    with tempfile.TemporaryDirectory(prefix="surecount-jars-") as folder:
        java = shutil.copytree(_JAVA, Path(folder) / "java", ignore=shutil.ignore_patterns("target"))
        Path(folder, "surecount", "_util").mkdir(parents=True)
        shutil.copy(_PRIVATE_PARTS, Path(folder, "surecount", "_util"))
        command = ["mvn", "--batch-mode", "--quiet", "--strict-checksums", "-Dmaven.test.skip=true", "package"]
        command.append(f"-Dflink.home={importlib.metadata.distribution(_FLINK_JARS).locate_file('pyflink')}")
        if subprocess.run(command, cwd=java, check=False).returncode != 0:
            sys.exit(
                "surecount cannot build its jars, because Maven failed with the errors above: if it reaches no "
                "repository, name your proxy or mirror in ~/.m2/settings.xml."
            )
        for name in FOLDERS:
            shutil.copytree(java / "target" / name, target / name)


def build_in_place() -> None:
    """Build the jars in ``java/target``, where a checkout looks for them, unless they are newer than their sources."""
    target = _JAVA / "target"
    changed = max(
        source.stat().st_mtime for source in (_JAVA / "pom.xml", _PRIVATE_PARTS, *_JAVA.glob("src/main/**/*"))
    )
    is_current = any(jar.stat().st_mtime >= changed for jar in target.glob("flink/surecount-flink-*.jar"))
    if is_current and all((target / name).is_dir() for name in FOLDERS):
        return
    with tempfile.TemporaryDirectory(prefix="surecount-jars-") as folder:
        built = Path(folder) / "target"
        build(built)
        if target.exists():
            shutil.rmtree(target)  # with its links and caches, which belong to the old jars
        shutil.move(built, target)


if __name__ == "__main__":
    check_tools(in_place=True)
