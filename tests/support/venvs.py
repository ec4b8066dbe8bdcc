"""Install surecount as users do: with pip, into a new venv, from a git repository of this checkout."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Iterator
from importlib import metadata
from pathlib import Path

from packaging.requirements import Requirement

from surecount._util.places import PROJECT
from surecount.cli.step_log import LINE
from tests.support.environment import LESS_CPU

_COMMAND_S = 300


def run(*command: str | Path, cwd: Path) -> str:
    """Run a tool without this checkout on Python's path, and return its output."""
    environment = {name: value for name, value in os.environ.items() if name != "PYTHONPATH"}
    done = subprocess.run(
        command, cwd=cwd, env=environment, text=True, check=False, stdout=subprocess.PIPE, stderr=subprocess.STDOUT
    )
    assert done.returncode == 0, f"{command}: exit {done.returncode}\n{done.stdout[-10_000:]}"
    return done.stdout


def commit_checkout(repository: Path) -> None:
    """Make a bare repository whose only commit has the present files of the checkout, except the ignored ones."""
    run("git", "init", "--bare", repository, cwd=repository.parent)
    settings = ("user.name=test", "user.email=test@example.com", "commit.gpgsign=false")
    git = ("git", *(word for setting in settings for word in ("-c", setting)), f"--git-dir={repository}")
    run(*git, f"--work-tree={PROJECT}", "add", "--all", cwd=PROJECT)
    run(*git, f"--work-tree={PROJECT}", "commit", "--no-verify", "--message=checkout", cwd=PROJECT)


def _dependencies(distribution: metadata.Distribution) -> Iterator[metadata.Distribution]:
    """Yield the packages of this Python that a distribution requires, directly or not. Their versions have to fit."""
    waiting, seen = [(distribution, "")], set()
    while waiting:
        parent, extra = waiting.pop()
        for requirement in map(Requirement, parent.requires or ()):
            if requirement.marker and not requirement.marker.evaluate({"extra": extra}):
                continue
            package = metadata.distribution(requirement.name)
            assert requirement.specifier.contains(package.version, prereleases=True), (requirement, package.version)
            for wanted in {"", *requirement.extras}:
                if (package.name, wanted) not in seen:
                    seen.add((package.name, wanted))
                    waiting.append((package, wanted))
                    yield package


def _link(link: Path, target: Path) -> None:
    """Packages share namespaces, and surecount brings a part of ``pyflink``."""
    if link.is_dir() and not link.is_symlink():
        for inner in target.iterdir():
            _link(link / inner.name, inner)
    elif not link.exists():
        link.symlink_to(target)


class Venv:
    """A new venv in ``root``. Its commands run in the empty ``folder``."""

    def __init__(self, root: Path) -> None:
        self._venv, self.folder = root / "venv", root / "empty"
        self.cache = root / "cache"
        self.folder.mkdir()
        run(sys.executable, "-m", "venv", "--without-pip", self._venv, cwd=root)
        [self.packages] = self._venv.glob("lib/python*/site-packages")

    def install(self, *arguments: str | Path) -> None:
        """Run ``pip install``, without dependencies."""
        pip = (sys.executable, "-m", "pip", "--disable-pip-version-check", "--python", self._venv / "bin" / "python")
        run(*pip, "install", "--quiet", "--no-compile", "--no-deps", *arguments, cwd=self.folder)

    def install_plainly(self, what: str | Path) -> None:
        """Run ``pip install`` without options, as the manual says."""
        run(sys.executable, "-m", "venv", self._venv, cwd=self.folder)
        run(self._venv / "bin" / "pip", "install", what, cwd=self.folder)

    def link_dependencies(self) -> None:
        """Link what the installed surecount declares, from the locked packages. Installing them takes a minute."""
        [ours] = metadata.distributions(name="surecount", path=[str(self.packages)])
        for package in _dependencies(ours):
            for name in {file.parts[0] for file in package.files} - {"..", "__pycache__"}:
                _link(self.packages / name, Path(package.locate_file(name)))

    def files(self) -> dict[str, str]:
        """The digests of the files that pip has installed for surecount, by name, without its metadata."""
        [record] = self.packages.glob("surecount-*.dist-info/RECORD")
        rows = (line.split(",") for line in record.read_text().splitlines())
        return {name: digest for name, digest, _ in rows if "dist-info" not in name and not name.endswith(".pyc")}

    def surecount(self, *arguments: str, expect: int = 0) -> str:
        """Run a command, check its exit code, and return its output."""
        environment = {name: os.environ[name] for name in ("PATH", "JAVA_HOME", "HOME", "TMPDIR") if name in os.environ}
        environment["XDG_CACHE_HOME"] = str(self.cache)
        done = subprocess.run(
            [self._venv / "bin" / "surecount", *arguments], cwd=self.folder, text=True, timeout=_COMMAND_S, check=False,
            env={**environment, **LESS_CPU, "COLUMNS": "200"}, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
        )  # fmt: skip
        assert done.returncode == expect, f"{arguments}: exit {done.returncode}\n{done.stdout}"
        return LINE.sub("", done.stdout)
