"""A signal ends a command, wherever it arrives."""

from __future__ import annotations

import signal
import subprocess
import sys

from tests.support.examples import full_suite_only


def test_an_interrupt_that_an_import_drops_ends_the_process() -> None:
    program = """
import os, signal
from surecount.cli.console import ending_at_once
with ending_at_once():
    try:
        os.kill(os.getpid(), signal.SIGTERM)
    except KeyboardInterrupt:
        pass
print("the command goes on")
"""
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout, done.stderr) == (128 + signal.SIGTERM, "", "interrupted\n")


@full_suite_only
def test_a_signal_during_a_finalizer_ends_the_command_after_its_clean_up() -> None:
    program = """
import signal, threading, typer, weakref
from surecount.cli.console import run
app = typer.Typer()
@app.command()
def follow():
    try:
        weakref.finalize(set(), lambda: signal.raise_signal(signal.SIGTERM))
        threading.Event().wait(20)
        print("the command goes on")
    finally:
        print("cleaned up")
run(app)
"""
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout, done.stderr) == (128 + signal.SIGTERM, "cleaned up\n", "interrupted\n")
