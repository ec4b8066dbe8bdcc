"""What CI checks of its own run, and how the release suite is resumed."""

import os
import re
import signal
import subprocess
import sys

import pytest

from surecount._util.places import PROJECT
from tests.support import commands_run, job_starts, tally
from tests.support.commands import run_command
from tests.support.environment import FEW_EXAMPLES
from tests.support.examples import full_suite_only
from tests.support.terminal import invoke

pytestmark = full_suite_only


@pytest.fixture
def folder(tmp_path, monkeypatch):
    monkeypatch.setenv(tally.VARIABLE, str(tmp_path))
    return tmp_path


def run_pytest(folder, *arguments, **variables):
    """Run the files of a folder with the project's settings and hooks."""
    command = [sys.executable, "-m", "pytest", "-q", "-c", PROJECT / "pyproject.toml", "-p", "tests.conftest"]
    return subprocess.run(
        [*command, "-p", "no:cacheprovider", f"--rootdir={folder}", folder, *arguments],
        cwd=folder, env=os.environ | {"PYTHONPATH": str(PROJECT), "PYTEST_ADDOPTS": "", **variables},
        capture_output=True, text=True, check=False,
    )  # fmt: skip


def test_a_command_counts_only_if_it_has_done_its_work(folder):
    with commands_run.noting_processes():
        run_command(folder, "new", "shop")
        run_command(folder, "check", "missing.toml", expect=2)
    for line in (["size", "--help"], ["snapshots", "shop.toml"], ["spool", "drain"]):
        commands_run.note(line, 0)
    missing = {*commands_run.not_run(commands_run.noted(folder))}
    assert {"check", "size", "snapshots prune", "spool run"} <= missing
    assert not {"new", "snapshots list", "spool drain"} & missing


def test_ci_fails_for_a_skip_and_for_too_many_starts_and_leaves_out_the_markers(folder):
    (folder / "test_any.py").write_text(
        "import pytest\n"
        "def test_skips(): pytest.skip('no server')\n"
        "@pytest.mark.release\ndef test_of_a_release(): assert False\n"
        "@pytest.mark.soak\ndef test_of_the_soak(): assert False\n"
    )
    for number in range(job_starts.BUDGET + 1):
        (folder / f"jvm-{number}.log").write_text('ProcessBuilder.start(): pid: 1, cmd: "bin/python3" "-u" "job.py"')
    printed = run_pytest(folder).stdout
    assert "CI allows no skip" in printed
    assert "the tests have started 31 jobs" in printed
    assert "1 failed, 2 deselected" in printed


def test_ci_repeats_only_what_make_test_has_skipped_or_shortened(folder):
    marks = "from tests.support.examples import"
    (folder / "test_a.py").write_text(
        f"{marks} full_suite_only\ndef test_same(): 1\n@full_suite_only\ndef test_slow(): 1"
    )
    (folder / "test_b.py").write_text(f"{marks} examples\ndef test_drawn(): examples(100)")
    assert "2 passed, 1 skipped" in run_pytest(folder, **{FEW_EXAMPLES: "1"}).stdout
    assert re.findall(r"PASSED \S+::(\w+)", run_pytest(folder, "-rp").stdout) == ["test_slow", "test_drawn"]


def test_a_resumed_run_repeats_only_the_modules_that_have_not_passed(folder):
    (folder / "test_a.py").write_text("def test_passes(): pass\n")
    killed_once = "def test_killed():\n    if not os.path.exists('killed'):\n        os.mkdir('killed'), os._exit(9)\n"
    (folder / "test_b.py").write_text(f"import os\ndef test_passes(): pass\n{killed_once}")
    killed, resumed, again = (run_pytest(folder, "-p", "tests.support.resuming", "--resume=resumed") for _ in range(3))
    assert (killed.returncode, resumed.returncode, again.returncode) == (9, 0, 0)
    assert "2 passed, 1 deselected" in resumed.stdout
    assert "3 tests have passed before" in again.stdout


def test_an_interrupted_command_stops_the_tests_and_fails_none(monkeypatch, tmp_path):
    monkeypatch.setattr("surecount.model.config.load", lambda *_, **__: signal.default_int_handler(0, None))
    with pytest.raises(KeyboardInterrupt):
        invoke("check", tmp_path / "shop.toml")
