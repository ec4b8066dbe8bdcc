"""The command that starts Python workers, and how they are recognised."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import psutil
import pytest

from surecount.cluster.local import fork_server, python_workers
from surecount.cluster.local.layout import Layout
from tests.support.wheels import install

BOOT = "pyflink.fn_execution.beam.beam_boot"


def test_the_command_is_plain_python_if_no_fork_server_answers(tmp_path: Path) -> None:
    layout = Layout(tmp_path)
    layout.conf.mkdir()
    python_workers.write_command(layout)
    done = subprocess.run(
        [layout.python, "-c", "import sys; print(sys.prefix, sys.argv[1:])", "a b"],
        capture_output=True,
        text=True,
        check=True,
    )
    assert done.stdout == f"{sys.prefix} ['a b']\n"


@pytest.mark.parametrize(("pinned", "needs_pip"), [("1.0", False), ("0.9", True)])
def test_pip_runs_only_for_a_version_that_is_not_installed(tmp_path, pinned, needs_pip):
    layout, site, file = Layout(tmp_path), tmp_path / "site", tmp_path / "requirements.txt"
    layout.conf.mkdir()
    python_workers.write_command(layout)
    install(site, "rate_card", "1.0")
    install(site, "pip", "1.0", "raise SystemExit('the index is down')")
    install(site, "surecount", "1.0")  # as the part of it that travels with a job
    file.write_text(f"rate_card=={pinned}\n")
    done = subprocess.run(
        [layout.python, "-m", "pip", "install", "--ignore-installed", "-r", file, "--prefix", tmp_path / "packages"],
        env=os.environ | {"PYTHONPATH": str(site)}, capture_output=True, text=True, check=False,
    )  # fmt: skip
    assert (done.returncode, done.stderr) == ((1, "the index is down\n") if needs_pip else (0, ""))


@pytest.mark.parametrize(
    ("arguments", "expected"), [([BOOT], True), ([str(Path(fork_server.__file__).resolve()), BOOT], False), ([], False)]
)
def test_a_client_that_waits_for_its_fork_is_no_worker(arguments: list[str], *, expected: bool) -> None:
    command = ["sh", "-c", "echo; read line", *arguments]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert process.stdout is not None and process.stdout.readline()
        assert python_workers.is_worker(psutil.Process(process.pid)) == expected
