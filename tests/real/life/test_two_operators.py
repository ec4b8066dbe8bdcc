"""No window is lost or doubled if two operators run commands at the same time, or if commands are killed."""

from __future__ import annotations

import re
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from surecount._util.waiting import wait_until
from surecount.cluster.flink.code import unzip_code
from surecount.cluster.flink.launch import launch
from surecount.cluster.flink.run_ledger import TakenError
from surecount.cluster.flink.steps import Step
from surecount.errors import SurecountError
from surecount.operate.lifecycle.life import Life
from tests.support.commands import COMMAND, kill_command, run_for
from tests.support.interleavings import (
    KILLED_COMMANDS,
    PIPELINE,
    UPGRADE,
    WINDOW_MS,
    check_each_result_once,
    interleave,
)
from tests.support.pipelines import Running, life_of, send, wait_for_checkpoint

pytestmark = pytest.mark.release


def arguments(run: Running, command: str, *more: str) -> list[str]:
    return [command, run.file.name, "--dir", str(run.stack.directory), *more]


def begin(run: Running, command: str, *more: str) -> subprocess.Popen[str]:
    """Start a command, and do not wait for it."""
    return subprocess.Popen(
        [*COMMAND, *arguments(run, command, *more)], cwd=run.file.parent, text=True,
        stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
    )  # fmt: skip


def run_together(run: Running, *commands: tuple[str, ...]) -> list[tuple[int, str]]:
    """Run commands at the same time, and return their exit codes and outputs."""
    running = [begin(run, *command) for command in commands]
    outputs = [one.communicate(timeout=300)[0] for one in running]
    return [(one.returncode, output) for one, output in zip(running, outputs, strict=True)]


def submit_again(run: Running, state: str) -> None:
    """Submit the newest run again, as a slow command would. Flink refuses it, because its job exists in this state."""
    ledger = life_of(run).ledger(run.job)
    last = ledger.runs()[-1]
    with TemporaryDirectory() as folder:
        unzip_code(ledger.code(last.code_hash), Path(folder) / "code")
        with pytest.raises(TakenError, match=f"another command has submitted run {last.number} of .* is {state}"):
            launch(run.pipeline, run.flink, run.stack.flink_env(), run.job, last, Path(folder), moved=False)


def test_each_run_is_submitted_once_after_simultaneous_and_killed_commands(make: Callable[..., Running]) -> None:
    run = make(PIPELINE, partitions=1)
    at_ms = int(time.time() * 1000) // WINDOW_MS * WINDOW_MS - 20 * WINDOW_MS
    send(run, 100, at_ms, keys=10)
    first = run_together(run, ("start",), ("start",))
    print(first)
    assert sorted(code for code, _ in first) == [0, 1]
    assert "another command" in next(text for code, text in first if code)
    wait_for_checkpoint(run, 100)
    submit_again(run, "RUNNING")

    job = run.flink.running(run.job.name).id
    check_failed_successors(run)
    assert run.flink.state(job) == "RUNNING"

    # After the job is cancelled, no start may write its results a second time.
    run.flink.cancel(job)
    wait_until(lambda: run.flink.state(job) == "CANCELED", 60, "the job to end")
    submit_again(run, "CANCELED")
    kill_command(run, "client:1", "start")
    assert "runs as" in run_for(run, "start")
    assert [one.number for one in life_of(run).ledger(run.job).runs()] == [1, 2]
    check_each_result_once(run, 100, at_ms)


def check_failed_successors(run: Running) -> None:
    """The job is stopped only when the next one is built, and a waiting client submits nothing by itself."""
    without_java = Life(run.pipeline, run.file, run.flink, run.stack.flink_env() | {"JAVA_HOME": "/nowhere"})
    with pytest.raises(SurecountError, match=r"cannot be built(?s:.*)/nowhere(?s:.*)aggregate was not stopped"):
        without_java.rescale([run.job], 2)
    kill_command(run, Step.STOPPING, "rescale", "--parallelism", "2")  # while the built job waits


@pytest.mark.soak
def test_a_killed_command_can_be_repeated_or_names_the_next_command(make: Callable[..., Running]) -> None:
    run = make(PIPELINE, partitions=1)
    at_ms = int(time.time() * 1000) // WINDOW_MS * WINDOW_MS - 20 * WINDOW_MS
    for number, killed in enumerate(KILLED_COMMANDS, 1):
        if killed.command == UPGRADE:
            text = re.sub(r'idle_after = "\d+ s"', f'idle_after = "{600 + number} s"', run.file.read_text())
            run.file.write_text(text)
        kill_command(run, killed.step, *killed.command)
        send(run, 10, at_ms, keys=10)
        output = run_for(run, *killed.command, expect=killed.code)
        print(number, killed.command, output)
        assert killed.output in output, f"{killed.command}, killed at {killed.step!r}"
    runs = life_of(run).ledger(run.job).runs()
    assert [one.parallelism for one in runs] == [1, 1, 2, 2, 2, 1, 2]
    assert life_of(run).running([run.job])[run.job].id == runs[-1].job_id
    check_each_result_once(run, 10 * len(KILLED_COMMANDS), at_ms)


@pytest.mark.soak
@pytest.mark.parametrize("seed", [3, 9])
def test_no_window_is_lost_or_doubled_by_random_commands_and_kills(make: Callable[..., Running], seed: int) -> None:
    print(interleave(make(PIPELINE, partitions=1), seed))
