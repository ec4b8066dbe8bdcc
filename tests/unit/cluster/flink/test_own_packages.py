"""A project with its own packages ``jobs`` and ``udfs``: ours neither hide them nor break beside them."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from surecount._util.places import PROJECT
from surecount._util.shared_names import PACKAGES
from surecount._util.user_modules import root_of
from surecount.cluster.flink.code import program
from tests.support.examples import full_suite_only
from tests.support.projects import DECODE, package, write_packages

PIPELINE = f"""
name = "own"
[source]
topics = ["in"]
decode = "{DECODE}"
[[aggregate]]
name = "n"
key = ["customer"]
window = "1 s"
"""
MINE = """
from udfs.field_names import NAMES

def decode(value):
    return dict(zip(NAMES, (1, value.decode())))
"""


def python(text: str, cwd: Path, *path: Path) -> str:
    """Run a program as an installed command runs: without the working directory on its path."""
    environment = os.environ | {"PYTHONPATH": os.pathsep.join(map(str, path))}
    command = [sys.executable, "-P", "-c", text]
    done = subprocess.run(command, cwd=cwd, env=environment, capture_output=True, text=True, check=False, timeout=300)
    assert done.returncode == 0, done.stderr
    return done.stdout


@full_suite_only
@pytest.mark.parametrize("place", ["beside", "cwd", "path"])
def test_commands_find_the_packages_and_ship_them(tmp_path: Path, place: str) -> None:
    for name in ("beside", "cwd", "path"):
        (tmp_path / name).mkdir()
    write_packages(tmp_path / place)
    file = tmp_path / "beside" / "own.toml"
    file.write_text(PIPELINE)
    text = f"""
from pathlib import Path
from surecount.model import config
from surecount.cluster.flink.code import check_decode, package_for
from surecount.engine.decoding.samples import Sample
from surecount.operate.lifecycle import trial
file = Path({str(file)!r})
pipeline = config.load(file)
check_decode(file, pipeline)
print([reason for reason, _ in trial.rejects_of(pipeline, [Sample(b"1,ada,7"), Sample(b"x")])])
package_for(Path({str(tmp_path / "code")!r}), file, pipeline)
"""
    assert python(text, tmp_path / "cwd", PROJECT, tmp_path / "path") == "['decode_failed']\n"
    theirs = [path.relative_to(tmp_path / place) for top in PACKAGES for path in (tmp_path / place / top).glob("*.py")]
    assert all((tmp_path / "code" / name).read_bytes() == (tmp_path / place / name).read_bytes() for name in theirs)


@full_suite_only
def test_jobs_and_workers_load_our_modules_beside_the_users_of_the_same_names(tmp_path: Path) -> None:
    write_packages(tmp_path)
    code = tmp_path / "code"
    package(code, tmp_path / "own.toml", DECODE)
    assert program(code, "aggregate").read_bytes() == (PROJECT / "jobs" / "aggregate.py").read_bytes()
    text = f"""
import sys
import surecount.jobs.aggregate, surecount.jobs.ingest, surecount.jobs.relay
assert not {{"jobs", "udfs"}} & set(sys.modules), "our code has imported a package of the user"
import udfs.decode, jobs.aggregate
print(udfs.decode.decode(b"1,ada,7")["customer"], jobs.aggregate.THEIRS)
files = [module.__file__ for name, module in sys.modules.items() if name.partition(".")[0] == "surecount"]
print([file for file in files if not file.startswith({str(code)!r})])
"""
    assert python(text, code, code) == "ada True\n[]\n"


@pytest.mark.parametrize("has_init", [True, False])
def test_a_checkout_gives_way_to_packages_later_on_the_path(tmp_path: Path, has_init: bool) -> None:
    write_packages(tmp_path)
    if not has_init:
        (tmp_path / "udfs" / "__init__.py").unlink()
    text = "import udfs.windows, jobs.aggregate; print(udfs.windows.THEIRS, jobs.NAME)"
    assert python(text, tmp_path, PROJECT, tmp_path) == "True theirs\n"


@full_suite_only
def test_a_function_in_our_own_udfs_is_found_and_is_in_no_digest(tmp_path: Path) -> None:
    """`surecount new` puts it there in a checkout, and the guide says so for an image."""
    checkout, empty = tmp_path / "checkout", tmp_path / "empty"
    empty.mkdir()
    package(checkout, tmp_path / "own.toml", None)
    ours = checkout / "surecount" / "udfs"
    (ours / "field_names.py").write_text("NAMES = ('ts', 'customer')\n")
    (ours / "mine.py").write_text(MINE)
    text = f"""
from pathlib import Path
from surecount._util import user_modules
from surecount.engine.decoding.own_decode import resolve
print(resolve("udfs.mine:decode")(b"ada"), user_modules.files_of(Path({str(tmp_path)!r}), ["udfs.mine"]))
"""
    assert python(text, empty, checkout) == "{'ts': 1, 'customer': 'ada'} {}\n"


def test_a_package_with_data_travels_only_from_beside_the_pipeline_file(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name in ("elsewhere/rates/__init__.py", "elsewhere/rates/rates.csv", "elsewhere/plain.py"):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).touch()
    (tmp_path / "mine.py").write_text("import json, pyarrow, plain\nfrom rates import RATES\n")
    monkeypatch.syspath_prepend(tmp_path / "elsewhere")
    package(tmp_path / "code", tmp_path / "own.toml", "mine:decode")
    assert sorted(path.name for path in (tmp_path / "code").iterdir()) == ["mine.py", "plain.py", "surecount"]


def test_an_installed_package_is_preferred_to_its_source_in_the_working_directory(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name in ("site/rates.py", "site/rates-1.dist-info", "checkout/rates.py"):
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).touch()
    monkeypatch.setattr(sys, "path", [str(tmp_path / "site")])
    monkeypatch.chdir(tmp_path / "checkout")
    assert root_of(tmp_path, "rates") is None
    sys.path.clear()
    assert root_of(tmp_path, "rates") == tmp_path / "checkout"


def test_our_code_never_imports_the_names_that_may_be_the_users() -> None:
    files = [file for top in ("surecount", *PACKAGES) for file in (PROJECT / top).rglob("*.py")]
    pattern = re.compile(r"^ *(from|import) (jobs|udfs)\b", re.MULTILINE)
    assert [file.name for file in files if pattern.search(file.read_text(encoding="utf-8"))] == []
