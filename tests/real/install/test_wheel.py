"""Every way to install gives a surecount that runs in a new venv and an empty folder, without a checkout."""

from __future__ import annotations

import json
import re
import shutil
import sys
from pathlib import Path

import pytest

from surecount import __version__
from surecount._util.places import PROJECT
from surecount._util.waiting import wait_until
from surecount.cluster.flink.job_jars import SURECOUNT_JAR
from surecount.cluster.local import processes
from tests.support.venvs import Venv, commit_checkout, run

pytestmark = pytest.mark.release

_PORTS = ("--kafka-port", "0", "--flink-port", "0")


@pytest.fixture(scope="module")
def repository(tmp_path_factory: pytest.TempPathFactory) -> Path:
    bare = tmp_path_factory.mktemp("repository") / "surecount.git"
    commit_checkout(bare)
    return bare


@pytest.fixture(scope="module")
def from_git(repository: Path, tmp_path_factory: pytest.TempPathFactory) -> Venv:
    """Has only the dependencies that surecount declares."""
    venv = Venv(tmp_path_factory.mktemp("git"))
    venv.install_plainly(f"git+file://{repository}")
    return venv


@pytest.fixture(scope="module")
def installed(repository: Path, tmp_path_factory: pytest.TempPathFactory) -> Venv:
    """Has the wheel of `make dist`, which is built from the sdist."""
    root = tmp_path_factory.mktemp("wheel")
    run("git", "clone", repository, "clone", cwd=root)
    run(sys.executable, "-m", "build", "--no-isolation", "--outdir", "dist", "clone", cwd=root)
    shutil.rmtree(root / "clone")
    venv = Venv(root)
    venv.install(*root.glob("dist/*.whl"))
    venv.link_dependencies()
    return venv


def test_a_git_url_and_the_sdist_give_the_same_files(from_git: Venv, installed: Venv) -> None:
    """So what runs in one of them runs in the other."""
    ours, theirs = from_git.files(), installed.files()
    assert ours.keys() == theirs.keys()
    # The script names its venv, and the jar has the time of its build.
    differing = {Path(name).name for name in ours if ours[name] != theirs[name]}
    assert differing <= {"surecount", SURECOUNT_JAR}


def test_an_editable_install_of_a_clone_has_the_jars(repository: Path, from_git: Venv, tmp_path: Path) -> None:
    run("git", "clone", repository, "clone", cwd=tmp_path)
    venv, clone = Venv(tmp_path), tmp_path / "clone"
    venv.install("--editable", clone)
    check = "from surecount.cluster.local import prerequisites as p; p.check_prerequisites(); print(p.FLINK_JARS)"
    assert run(tmp_path / "venv" / "bin" / "python", "-c", check, cwd=venv.folder) == f"{clone}/java/target/flink\n"
    built = {f"surecount/bundle/{jar.parent.name}/{jar.name}" for jar in clone.glob("java/target/*/*.jar")}
    assert built == {name for name in from_git.files() if name.endswith(".jar")}
    assert run("git", "status", "--short", cwd=clone) == ""


def test_the_notice_lists_all_bundled_jars(installed: Venv) -> None:
    [notice] = installed.packages.glob("surecount-*.dist-info/**/NOTICE")
    bundle = installed.packages / "surecount" / "bundle"
    jars = {jar.name for jar in bundle.glob("*/*.jar")}
    assert set(re.findall(r"^(\S+\.jar): .+$", notice.read_text(), re.MULTILINE)) == jars


def test_the_page_of_a_view_is_complete(installed: Venv) -> None:
    page = Path("surecount", "answers", "view", "page")
    assert {file.name for file in (installed.packages / page).iterdir()} == {
        one.name for one in (PROJECT / page).iterdir()
    }


def test_the_demo_balances(from_git: Venv) -> None:
    output = from_git.surecount("demo", "--seconds", "20")
    assert "kill -9" in output
    assert "books balance: " in output
    assert list(from_git.folder.iterdir()) == []
    wait_until(lambda: sum(file.stat().st_size > 0 for file in from_git.cache.glob("*/*/*.aot")) == 2, 300, "caches")
    assert [path.name for path in from_git.packages.iterdir() if path.name.startswith(("pandas", "pemja"))] == []


def test_the_readmes_commands_and_an_upgrade_to_another_version(installed: Venv) -> None:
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
        version.write_text(version.read_text().replace(f'"{__version__}"', f'"{__version__}+later"'))
        assert "+later" in surecount("--version")
        surecount("upgrade", "running.toml", "--yes")
        surecount("generate", "running.toml", "--events", "5000", "--rate", "2000", "--seed", "1")
        assert "books balance: " in surecount("audit", "running.toml")
    finally:
        assert "kafka-1" in surecount("down", "--purge")
    assert processes.find(stack) == []
    assert not stack.exists()
