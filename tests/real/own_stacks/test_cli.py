"""A demo that is terminated leaves nothing behind."""

from __future__ import annotations

import os
import signal
import subprocess
import threading
from pathlib import Path

import pytest

from surecount.cluster.local import processes
from tests.support.commands import COMMAND

pytestmark = pytest.mark.release


def test_a_terminated_demo_leaves_no_process_and_no_file(tmp_path: Path) -> None:
    scratch = tmp_path / "scratch"
    scratch.mkdir()
    demo = subprocess.Popen(
        [*COMMAND, "demo"], cwd=tmp_path, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
        env={**os.environ, "TMPDIR": str(scratch), "COLUMNS": "200"}, start_new_session=True,
    )  # fmt: skip
    assert demo.stdout is not None
    watchdog = threading.Timer(120, demo.kill)
    watchdog.start()
    try:
        output = ""
        while "taskmanager-1 ready" not in output and (line := demo.stdout.readline()):
            output += line
        folder = next(scratch.glob("surecount-demo-*"))
        # The demo now submits its job, and has more processes than at any other time.
        # Unlike Ctrl-C in a terminal, this signal reaches one process only, which must stop all others.
        os.kill(demo.pid, signal.SIGTERM)
        output += demo.stdout.read()
    finally:
        watchdog.cancel()
    assert demo.wait() == 128 + signal.SIGTERM, output
    assert "stopped all, nothing left behind" in output
    assert processes.find(folder / "stack") == []
    assert list(scratch.iterdir()) == []
