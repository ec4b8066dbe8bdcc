"""Check that no result is lost or doubled when two operators run commands at the same time and some are killed.

``python -m tests.support.interleavings --seed 1 --runs 100`` starts a stack, and for each seed:

1. Two operators run two random commands each on the same pipeline, while records arrive. Some commands are killed (see
   ``tests.support.killed``).
2. ``surecount start`` must then start the job.
3. The results must contain each window of each key once, with all its records, and the audit must balance.
"""

from __future__ import annotations

import argparse
import json
import os
import random
import re
import subprocess
import sys
import threading
import time
import tomllib
from collections import Counter
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

from surecount._util.waiting import wait_until
from surecount.audit.run import audit
from surecount.cluster.flink.steps import Step
from surecount.cluster.kafka import topics
from surecount.cluster.local.flink import quickly_compiled
from surecount.cluster.local.stack import Stack
from surecount.engine.fields.times import to_rfc3339
from surecount.history.ledger import history
from surecount.model import config
from tests.support.pipelines import PIPELINE as SHORT_WINDOWS
from tests.support.pipelines import Running, read_committed, send

PIPELINE = SHORT_WINDOWS.replace('idle_after = "5 s"', 'idle_after = "600 s"')
"""Partitions become idle late, so that no window closes by the clock and no record becomes a correction."""
WINDOW_MS = 5_000
MAX_STARTS = 4
"""How often to try `surecount start` at the end. Each try may fail on what one killed command has left behind."""
_START = (Step.CHECKING, Step.RECORDING, Step.SUBMITTING, Step.AWAITING, Step.CONFIRMING)
_STOP = (Step.STOPPING, Step.STOPPED)
COMMANDS: dict[tuple[str, ...], tuple[Step, ...]] = {
    ("submit",): _START,
    ("start",): _START,
    ("start", "--parallelism", "2"): _START,
    ("stop",): _STOP,
    ("rescale", "--parallelism", "2"): (*_STOP, *_START),
    ("rescale", "--parallelism", "1"): (*_STOP, *_START),
    ("upgrade", "--yes"): (*_STOP, *_START, Step.WATCHING),
}
"""The commands of operators, and the steps at which each may be killed."""


@dataclass(frozen=True)
class Killed:
    """A command to kill at a step, and the exit code and output when the same command is run again."""

    command: tuple[str, ...]
    step: str
    output: str
    code: int = 0


UPGRADE = ("upgrade", "--yes")
KILLED_COMMANDS = [
    Killed(("submit",), Step.RECORDING, "aggregate RUNNING after"),
    Killed(("stop",), Step.STOPPED, "stopped with file:///"),
    Killed(("start",), "client:1", "runs as"),
    Killed(("rescale", "--parallelism", "2"), Step.STOPPED, "`surecount start --parallelism 2` starts what", 1),
    Killed(("start", "--parallelism", "2"), Step.SUBMITTING, "runs as"),
    Killed(UPGRADE, Step.SUBMITTING, "`surecount start` starts it with the current pipeline file and code", 1),
    Killed(("start", "--parallelism", "2"), Step.CONFIRMING, "runs already"),
    Killed(UPGRADE, Step.WATCHING, "stays as it is"),
    Killed(("rescale", "--parallelism", "1"), "client:1", "runs as"),  # while it builds the next job
    Killed(("rescale", "--parallelism", "2"), Step.STOPPING, "runs as"),  # while the built job waits
]
"""Run in this order on one pipeline. Its file changes before each upgrade."""


@dataclass(frozen=True)
class Move:
    """A command of an operator, when to kill it (see ``tests.support.killed``), and the delay before it."""

    command: tuple[str, ...]
    killed: str | None
    after_s: float


@dataclass(frozen=True)
class Interleaving:
    """The moves of two operators. ``runs`` is true if the job runs before their first command."""

    runs: bool
    operators: tuple[list[Move], list[Move]]


def interleaving(seed: int) -> Interleaving:
    """Return the interleaving of a seed. If no job runs, the first operator's first command starts it."""
    chance = random.Random(seed)
    starts = [command for command in COMMANDS if command[0] in ("start", "submit")]
    runs = chance.random() < 0.6

    def move(commands: Sequence[tuple[str, ...]]) -> Move:
        command = chance.choice(commands)
        kills = (
            None,
            None,
            str(chance.choice(COMMANDS[command])),
            f"after:{chance.uniform(0.5, 10):.1f}",
            f"client:{chance.uniform(0, 3):.1f}",
        )
        # Commands that need a running job wait longer if none runs at first.
        waits = 4 if runs or command in starts else 12
        return Move(command, chance.choice(kills), round(chance.choice((0, chance.uniform(0, waits))), 1))

    every = [*COMMANDS]
    return Interleaving(runs, ([move(every if runs else starts), move(every)], [move(every), move(every)]))


def interleave(run: Running, seed: int) -> str:
    """Run the interleaving of a seed on a new pipeline, and describe it in one line.

    Raises AssertionError if a window is missing or doubled, no start succeeds, or a command prints a traceback.
    """
    began, plan = time.monotonic(), interleaving(seed)
    first_ms = int(time.time() * 1000) // WINDOW_MS * WINDOW_MS - 1000 * WINDOW_MS
    done = threading.Event()

    def feed() -> int:
        number = 0
        while not done.is_set():
            send(run, 10, first_ms + number * 1_000, keys=5)
            number += 1
            done.wait(0.5)
        return number

    with ThreadPoolExecutor(3) as pool:
        feeding = pool.submit(feed)
        try:
            if plan.runs:
                assert _surecount(run, "a", ("start",), None)[0] == 0
            both = zip("ab", plan.operators, strict=True)
            operators = [pool.submit(_operate, run, name, moves) for name, moves in both]
            outcomes = [operator.result() for operator in operators]
        finally:
            done.set()
        batches = feeding.result()
    sent = 10 * batches
    lines = [f"{name}: {', '.join(line)}" for name, line in zip("ab", outcomes, strict=True)]
    story = "; ".join(["a job runs", *lines] if plan.runs else lines)
    print(f"seed {seed}: {story}", flush=True)
    starts = []
    for _ in range(MAX_STARTS):
        starts.append(_surecount(run, "a", ("start",), None))
        if starts[-1][0] == 0:
            break
    assert starts[-1][0] == 0, f"seed {seed}: no start succeeds: {starts}"
    check_each_result_once(run, sent, first_ms + batches * 1_000)
    return f"{story}; starts {len(starts)}; {sent} records; {time.monotonic() - began:.0f} s"


def check_each_result_once(run: Running, sent: int, at_ms: int) -> None:
    """Close all windows. Check that each has one result, that the results count all records, and that books balance."""
    send(run, 1, at_ms + 10 * WINDOW_MS)
    # The window of this last record stays open.
    last = to_rfc3339((at_ms // WINDOW_MS + 10) * WINDOW_MS)
    windows: Counter[tuple[str, int]] = Counter()

    def counted() -> int:
        windows.clear()
        found = [
            json.loads(message.value()) for message in read_committed(run.pipeline, run.pipeline.topics.results, 0)
        ]
        found = [result for result in found if result["start"] < last]
        windows.update((result["key"]["customer"], result["start"]) for result in found)
        return sum(result["count"] for result in found)

    def seen() -> str:
        corrections = read_committed(run.pipeline, run.pipeline.topics.corrections, 0)
        return f"{counted()}, and {len(corrections)} corrections"

    wait_until(lambda: counted() >= sent, 60, f"results of {sent} records", poll_s=0.5, seen=seen)
    report = audit(run.pipeline, history=history(run.pipeline, run.flink))
    assert report.balanced, report.summary()
    assert report.books[0].records_in == sent + 1
    assert counted() == sent
    assert max(windows.values()) == 1, [window for window, times in windows.items() if times > 1]


def _operate(run: Running, name: str, moves: list[Move]) -> list[str]:
    """Run the commands of an operator, and describe the outcome of each."""
    text = run.file.read_text()
    done = []
    for number, move in enumerate(moves):
        time.sleep(move.after_s)  # a random delay between the commands of the two operators
        if move.command[0] == "upgrade":
            text = re.sub(r'idle_after = "\d+ s"', f'idle_after = "{600 + 10 * (number + 1) + ord(name) % 7} s"', text)
        code, output = _surecount(run, name, move.command, move.killed, text)
        assert "Traceback" not in output, output
        killed = f" killed {move.killed}" if move.killed else ""
        why = f" ({output.strip().splitlines()[0]})" if code > 0 else ""
        done.append(f"{' '.join(move.command)}{killed} → {code}{why}")
    return done


def _surecount(
    run: Running, name: str, command: tuple[str, ...], killed: str | None, text: str | None = None
) -> tuple[int, str]:
    """Run a command of an operator, and return exit code and output. ``text`` replaces the operator's pipeline file."""
    folder = run.file.parent / name
    kept = folder / "tmp"  # removed together with the pipeline's folder, also after a kill
    kept.mkdir(exist_ok=True, parents=True)
    if text is not None or not (folder / run.file.name).exists():
        (folder / run.file.name).write_text(text or run.file.read_text())
    program = ["-m", "tests.support.killed", killed] if killed else ["-m", "surecount.cli.main"]
    done = subprocess.run(
        [sys.executable, *program, command[0], run.file.name, "--dir", str(run.stack.directory), *command[1:]],
        cwd=folder, env={**os.environ, "PYTHONPATH": str(Path.cwd()), "TMPDIR": str(kept)},
        capture_output=True, text=True, check=False,
    )  # fmt: skip
    return done.returncode, done.stdout + done.stderr


def pipelines(stack: Stack, folder: Path) -> Callable[[int], Running]:
    """Return a function that creates a pipeline and its topics for a seed."""

    def build(seed: int) -> Running:
        name = f"i{seed}"
        text = f'name = "{name}"\n[kafka]\nbootstrap_servers = "{stack.bootstrap_servers}"\n'
        text += PIPELINE.replace("NAME", name)
        file = folder / name / f"{name}.toml"
        file.parent.mkdir()
        file.write_text(text)
        pipeline = config.parse(tomllib.loads(text), str(file))
        topics.ensure_source(pipeline, 1)
        topics.ensure_outputs(pipeline)
        return Running(pipeline, file, stack)

    return build


def cancel_all(run: Running) -> None:
    """Cancel the pipeline's jobs, to free their slots."""
    name = f"{run.pipeline.name}.aggregate"
    for job in run.flink.all_running(name):
        run.flink.cancel(job.id)
    wait_until(lambda: not run.flink.all_running(name), 60, f"{name} to end")


def main() -> int:
    """Run the interleavings of a range of seeds. Returns exit code 1 if one fails."""
    options = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    options.add_argument("--seed", type=int, default=1, help="First seed.")
    options.add_argument("--runs", type=int, default=10, help="Number of seeds.")
    options.add_argument("--at-once", type=int, default=2, help="Number of pipelines at the same time.")
    asked = options.parse_args()
    seeds = range(asked.seed, asked.seed + asked.runs)
    began = time.monotonic()
    with TemporaryDirectory(prefix="surecount-interleavings-") as folder:
        stack = Stack(Path(folder) / "stack", is_owned=True)
        stack.up(kafka_port=0, flink_port=0, slots=6 * asked.at_once, flink_settings=quickly_compiled())
        make = pipelines(stack, Path(folder))

        def passes(seed: int) -> bool:
            run = make(seed)
            try:
                print(f"seed {seed}: passed; {interleave(run, seed)}", flush=True)
            except Exception as error:  # noqa: BLE001  # the other seeds still run
                print(f"seed {seed}: FAILED {type(error).__name__}: {error}", flush=True)
                return False
            finally:
                cancel_all(run)
            return True

        pool = ThreadPoolExecutor(asked.at_once)
        try:
            failed = [seed for seed, passed in zip(seeds, pool.map(passes, seeds), strict=True) if not passed]
        finally:
            pool.shutdown(cancel_futures=True)  # after an interrupt, running ones end normally
            stack.down(purge=True)
    took = f"in {time.monotonic() - began:.0f} s"
    print(f"{len(seeds) - len(failed)} of {len(seeds)} passed {took}" + (f"; failed: {failed}" if failed else ""))
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
