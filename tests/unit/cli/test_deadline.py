"""A view ends after a signal, whatever its libraries do."""

from __future__ import annotations

import signal
import socket
import subprocess
import sys

import pytest

from tests.support.examples import full_suite_only

_PIPELINE = """
name = "shop"
kafka.bootstrap_servers = "127.0.0.1:{port}"
source.topics = ["orders"]
[[aggregate]]
name = "totals"
key = ["customer"]
window = "1 min"
"""
_PROGRAM = """
import atexit, contextlib, signal, threading, time
import surecount.cli.view, surecount.answers.view.stores
from surecount.cli.main import main

class Blocks:
    def __del__(self, sleep=time.sleep):
        sleep(3_600)

def drops_the_interrupt(filling, until):
    with contextlib.suppress(KeyboardInterrupt):
        signal.raise_signal(signal.SIGTERM)
    threading.Event().wait()

def blocks_at_exit(filling, until):
    signal.client = Blocks()
    atexit.register(print, "cleaned up", flush=True)
    signal.raise_signal(signal.SIGTERM)

surecount.cli.view._END_S, surecount.answers.view.stores._END_S = {limit_s}, 0
surecount.answers.view.stores.Filling.wait = {fault}
main()
"""


@pytest.fixture
def view(tmp_path):
    def run(fault, limit_s):
        command = [sys.executable, "-c", _PROGRAM.format(fault=fault, limit_s=limit_s), "view", "shop.toml"]
        return subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False, timeout=50)

    with socket.create_server(("127.0.0.1", 0)) as silent:
        (tmp_path / "shop.toml").write_text(_PIPELINE.format(port=silent.getsockname()[1]))
        yield run


@full_suite_only
def test_a_view_that_goes_on_is_ended_by_force_and_shows_where_it_was(view):
    done = view("drops_the_interrupt", 0.1)
    assert done.returncode == 128 + signal.SIGTERM
    assert "in drops_the_interrupt" in done.stderr and done.stderr.endswith("ended by force after 0.1 s\n")


@full_suite_only
def test_a_view_cleans_up_and_does_not_wait_for_clients_to_be_freed(view):
    done = view("blocks_at_exit", 40)
    assert (done.returncode, done.stderr) == (128 + signal.SIGTERM, "interrupted\n")
    assert done.stdout.endswith("cleaned up\n")
