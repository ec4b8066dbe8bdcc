"""The wheel, installed into a new venv, runs the README's commands in an empty folder without a checkout."""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
import sysconfig
from pathlib import Path

import pytest

from surecount.local import processes
from surecount.local.layout import PROJECT
from tests.support.environment import LESS_CPU

_LONG_S = 300
_PORTS = ("--kafka-port", "0", "--flink-port", "0")


class Installed:
    """A venv with the wheel and its dependencies. Commands run in ``folder``."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder / "empty"
        self.folder.mkdir()
        self._venv = folder / "venv"
        wheels = folder / "wheels"
        subprocess.run([sys.executable, PROJECT / "deploy" / "wheel.py", wheels], check=True, capture_output=True)
        subprocess.run([sys.executable, "-m", "venv", "--without-pip", self._venv], check=True)
        [wheel] = wheels.glob("*.whl")
        python = self._venv / "bin" / "python"
        pip = [sys.executable, "-m", "pip", "--disable-pip-version-check", "--python", python, "install", "--quiet"]
        subprocess.run([*pip, "--no-deps", wheel], check=True)
        [self.packages] = self._venv.glob("lib/python*/site-packages")
        # Use the dependencies of this environment, to save downloads. Its editable surecount is not visible this way.
        (self.packages / "needed.pth").write_text(sysconfig.get_path("purelib"))

    def surecount(self, *arguments: str, expect: int = 0) -> str:
        """Run a command, check its exit code, and return its output."""
        environment = {name: os.environ[name] for name in ("PATH", "JAVA_HOME", "HOME", "TMPDIR") if name in os.environ}
        done = subprocess.run(
            [self._venv / "bin" / "surecount", *arguments], cwd=self.folder, text=True, timeout=_LONG_S, check=False,
            env={**environment, **LESS_CPU, "COLUMNS": "200"}, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
        )  # fmt: skip
        assert done.returncode == expect, f"{arguments}: exit {done.returncode}\n{done.stdout}"
        return done.stdout


@pytest.fixture(scope="module")
def installed(tmp_path_factory: pytest.TempPathFactory) -> Installed:
    return Installed(tmp_path_factory.mktemp("wheel"))


def test_the_notice_lists_all_bundled_jars(installed: Installed) -> None:
    [notice] = installed.packages.glob("surecount-*.dist-info/**/NOTICE")
    bundle = installed.packages / "surecount" / "bundle"
    jars = {jar.name for jar in bundle.glob("*/*.jar")}
    assert set(re.findall(r"^(\S+\.jar): .+$", notice.read_text(), re.MULTILINE)) == jars


def test_the_page_of_a_view_is_complete(installed: Installed) -> None:
    page = Path("surecount", "view", "page")
    assert {file.name for file in (installed.packages / page).iterdir()} == {
        one.name for one in (PROJECT / page).iterdir()
    }


def test_the_demo_runs(installed: Installed) -> None:
    output = installed.surecount("demo", "--seconds", "20")
    assert "kill -9" in output
    assert "books balance: " in output
    assert list(installed.folder.iterdir()) == []


def test_the_readmes_commands_and_an_upgrade_to_another_version(installed: Installed) -> None:
    stack, surecount = installed.folder / ".surecount", installed.surecount
    assert "nothing was running" in surecount("down")
    assert "surecount up" in surecount("jobs", expect=2)
    try:
        up = surecount("up", *_PORTS)
        assert "✓ kafka-1" in up
        status = json.loads(surecount("status", "--json"))
        assert status["ok"]
        assert f"Kafka {status['bootstrap_servers']}" in up
        for name in ("shop", "running"):
            surecount("new", name)
            file = installed.folder / f"{name}.toml"
            file.write_text(file.read_text().replace("localhost:9092", status["bootstrap_servers"]))
        assert "shop.events" in surecount("check", "shop.toml")
        assert "shop.events" in surecount("submit", "shop.toml", expect=2)  # no such topic yet
        sent = surecount("generate", "shop.toml", "--events", "20000", "--keys", "100", "--bad", "0.01")
        assert "count 10, sum of amount 55" in sent
        assert "FINISHED" in surecount("submit", "shop.toml", "--bounded")
        assert "earlier run" in surecount("submit", "shop.toml", "--bounded", expect=1)
        books = surecount("audit", "shop.toml", "--bounded")
        assert "books balance: 20,202 records in = 20,000 in results + 0 in corrections + 202 rejected" in books
        report = json.loads(surecount("audit", "shop.toml", "--bounded", "--json"))
        assert report["balanced"] is True
        assert "shop.aggregate" in surecount("jobs")
        surecount("view", "shop.toml", "--once")
        answer = surecount("query", "shop.toml", "per_customer", "--group-by", "customer", "--csv")
        assert sum(map(int, re.findall(r"^customer-\d+,(\d+),", answer, re.MULTILINE))) == 20_000

        surecount("generate", "running.toml", "--events", "5000", "--rate", "2000")
        assert "RUNNING" in surecount("submit", "running.toml")
        # A changed version number stands for a later wheel.
        version = installed.packages / "surecount" / "__init__.py"
        version.write_text(version.read_text().replace('"0.1.0"', '"0.1.1"'))
        assert "0.1.1" in surecount("--version")
        surecount("upgrade", "running.toml", "--yes")
        surecount("generate", "running.toml", "--events", "5000", "--rate", "2000", "--seed", "1")
        assert "books balance: " in surecount("audit", "running.toml")
    finally:
        assert "kafka-1" in surecount("down", "--purge")
    assert processes.find(stack) == []
    assert not stack.exists()
