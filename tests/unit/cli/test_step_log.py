"""Without a terminal, a long command logs its steps."""

import subprocess
import sys

import pytest

from surecount._util import clock
from surecount.cli import console
from surecount.cli.step_log import LINE, QUIET_S, REPEAT_S, StepLog


class Command:
    """A log of steps, with a clock that the test moves."""

    def __init__(self):
        self.lines, self.now_s = [], 0.0
        self.steps = StepLog(self.lines.append)

    def wait(self, seconds):
        self.now_s += seconds
        self.steps.look()


@pytest.fixture
def command(monkeypatch):
    made = Command()
    monkeypatch.setattr(clock, "monotonic", lambda: made.now_s)
    monkeypatch.setattr(console, "steps", made.steps)
    monkeypatch.setattr(console, "err", console.SafeConsole(stderr=True, force_terminal=False))
    with made.steps.running():
        yield made


def test_a_short_command_logs_nothing(command):
    command.steps.start("close")
    with console.err.status("reading the journal"):
        command.wait(QUIET_S - 0.1)
    command.wait(60)
    assert command.lines == []


def test_a_sign_of_life_comes_within_two_seconds_and_then_each_step(command):
    command.steps.start("close")
    command.wait(1.6)
    with console.err.status("reading the journal") as status:
        console.err.print("note: a note ends no step")
        status.update("auditing \x1b[2J")
    assert command.lines[:2] == ["[2 s] starting close\n", "[2 s] reading the journal\n"]
    assert "\x1b" not in command.lines[2]
    assert all(map(LINE.fullmatch, command.lines))


def test_output_of_its_own_is_a_sign_of_life(command):
    command.steps.start("run")
    console.err.print("starting Kafka and Flink")
    command.wait(60)
    assert command.lines == []


def test_progress_is_logged_now_and_then(command):
    command.wait(2)
    with console.progress("records", None) as bar:
        for done in range(1, 7):
            bar(1_000 * done, 6_000)
            command.wait(REPEAT_S / 3)
    assert command.lines == [
        "[2 s] records: 0\n",
        "[32 s] records: 3,000 of 6,000\n",
        "[62 s] records: 6,000 of 6,000\n",
    ]


def test_a_command_that_is_slow_to_load_says_so_on_standard_error():
    program = """
import sys
from surecount.cli import main
def load(name):
    sys.stdin.readline()
    sys.exit(0)
main.load, sys.argv = load, ["surecount", "close"]
main.main()
"""
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    with subprocess.Popen([sys.executable, "-c", program], text=True, **pipes) as running:
        assert running.stderr.readline().endswith(" s] starting close\n")
        assert running.communicate("\n") == ("", "")
