"""The example project's own tests pass."""

from __future__ import annotations

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from surecount._util.places import PROJECT
from surecount.cluster.local import processes

pytestmark = pytest.mark.release


def test_its_tests_pass_and_leave_no_process(tmp_path: Path) -> None:
    project = tmp_path / "orders"
    shutil.copytree(PROJECT / "examples" / "orders", project)
    done = subprocess.run(
        [sys.executable, "-m", "pytest", "tests", "-q", "-p", "no:cacheprovider", "--basetemp", tmp_path / "own"],
        cwd=project, capture_output=True, text=True, check=False, timeout=300,
    )  # fmt: skip
    assert "4 passed" in done.stdout, done.stdout + done.stderr
    assert processes.find(tmp_path / "own") == []
