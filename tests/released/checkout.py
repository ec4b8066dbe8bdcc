"""Run the commands and scripts of one version of surecount: this checkout, or a commit of its history."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from surecount.cluster.local.layout import flink_home
from surecount.cluster.local.prerequisites import find_java
from tests.released.tools import java_17, released_venv

HERE = Path(__file__).parent
ROOT = HERE.parents[1]
FIRST_FORMATS = "67d9b9f"
"""The commit that first wrote the run ledger 1, backup 1 and stack.json 2."""

_COMMAND_S = 400


@dataclass(frozen=True)
class Release:
    """A released version, with the samples that its commit wrote."""

    version: str
    commit: str

    def __str__(self) -> str:
        return self.version

    @property
    def folder(self) -> Path:
        return HERE / self.version

    def kept(self, name: str) -> Any:
        """The content of a kept JSON file."""
        return json.loads((self.folder / name).read_text())


RELEASES = (
    Release("0.1.0", "3c7054a"),
    Release("0.2.0", "f40a30e9"),
    Release("0.3.0", "dbc5c7a5"),
    Release("0.4.0", "3928fc48"),
    Release("0.5.0", "1eef47c4"),
    Release("0.6.0", "184cc26b"),
)
FIRST = RELEASES[0]


@dataclass(frozen=True)
class Checkout:
    """The folder with the packages of a version. It runs in ``venv``, and with the JDK in ``java``."""

    root: Path
    venv: Path = Path(sys.prefix)
    java: Path | None = None

    @property
    def python(self) -> Path:
        return self.venv / "bin" / "python"

    @property
    def tools(self) -> dict[str, str]:
        """The environment variables by which a process finds this version's Python and Java."""
        java = self.java or find_java().resolve().parents[1]
        path = os.pathsep.join([str(self.python.parent), str(java / "bin"), os.environ["PATH"]])
        return {"JAVA_HOME": str(java), "PATH": path}

    def run(self, folder: Path, *arguments: object, codes: Collection[int] = (0,)) -> str:
        """Run a command in a folder, check its exit code, and return its standard output."""
        return self._python(folder, "-m", "surecount.cli.main", *arguments, codes=codes)

    def json(self, folder: Path, *arguments: object, codes: Collection[int] = (0,)) -> Any:
        """Run a command with ``--json``, and return what it prints."""
        return json.loads(self.run(folder, *arguments, "--json", codes=codes))

    def script(self, name: str, *arguments: object) -> str:
        """Run a file of ``scripts/``, and return its standard output."""
        return self._python(self.root, HERE / "scripts" / f"{name}.py", *arguments, codes=(0,))

    @contextmanager
    def serving(self, folder: Path, log: Path, *arguments: object) -> Iterator[subprocess.Popen[bytes]]:
        """Run a command until the end of the block, and end it with SIGTERM."""
        command = [self.python, "-P", "-m", "surecount.cli.main", *map(str, arguments)]
        with (
            log.open("wb") as output,
            subprocess.Popen(command, cwd=folder, env=self._environment, stdout=output, stderr=output) as process,
        ):
            try:
                yield process
                process.terminate()
                process.wait(_COMMAND_S)
            finally:
                process.kill()

    def build_jars(self) -> None:
        """Fetch and build the jars of this version, unless they are there."""
        done = self.root / "java" / "target" / ".fetched"
        if not done.exists():
            command = ["mvn", "--batch-mode", "--quiet", "-f", "java/pom.xml", "package", "-Dmaven.test.skip=true"]
            if self.java is None:  # from 0.6.0 on, the jar is compiled against the Flink of the venv
                command.append(f"-Dflink.home={flink_home()}")
            subprocess.run(command, cwd=self.root, env=os.environ | self.tools, check=True)
            done.touch()

    def _python(self, folder: Path, *arguments: object, codes: Collection[int]) -> str:
        done = subprocess.run(
            [self.python, "-P", *map(str, arguments)], cwd=folder, env=self._environment,
            capture_output=True, text=True, check=False, timeout=_COMMAND_S,
        )  # fmt: skip
        assert done.returncode in codes, f"{arguments}: exit {done.returncode}\n{done.stdout}\n{done.stderr}"
        return done.stdout

    @property
    def _environment(self) -> dict[str, str]:
        inherited = {name: value for name, value in os.environ.items() if name != "SURECOUNT_DIR"}
        return {**inherited, **self.tools, "PYTHONPATH": str(self.root), "PYTHONUNBUFFERED": "1", "COLUMNS": "200"}


PRESENT = Checkout(ROOT)


def has_commit(commit: str) -> bool:
    """Whether the clone has a commit. A shallow clone and an sdist lack it."""
    try:
        asked = subprocess.run(["git", "cat-file", "-e", commit], cwd=ROOT, capture_output=True, check=False)
    except FileNotFoundError:
        return False
    return asked.returncode == 0


def extracted(commit: str, folder: Path) -> Checkout:
    """Extract a commit below ``folder``, or below ``$SURECOUNT_CHECKOUTS``, where it stays for the next run."""
    root = Path(os.environ.get("SURECOUNT_CHECKOUTS", folder)) / commit
    if not root.exists():
        archive = subprocess.run(["git", "archive", commit], cwd=ROOT, capture_output=True, check=True).stdout
        root.mkdir(parents=True)
        subprocess.run(["tar", "-x", "-C", root], input=archive, check=True)
    if commit in {FIRST_FORMATS, *(release.commit for release in RELEASES[:5])}:
        return Checkout(root, released_venv(), java_17())
    return Checkout(root)
