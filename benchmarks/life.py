"""Measure how long results stop after operations and kills under load, and audit the job."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

from benchmarks.gaps import PIPELINE, TIMEOUT_S, Gaps, print_tables, under_load
from benchmarks.stage import stage
from surecount.audit.run import audit
from surecount.cli.console import err, out
from surecount.errors import SurecountError
from surecount.history.ledger import history
from surecount.model import config
from surecount.operate.lifecycle.life import Life
from surecount.operate.lifecycle.upgrade import Upgrade

_JOBMANAGER = "the JobManager that leads"
_WARM_UP_S = 90
_ADDED = """
[[aggregate]]
name = "all"
key = ["key"]
sum = ["amount"]
window = "5 s"
"""


def run(rate: int, rounds: int) -> None:
    """Print how long results stopped after each operation and kill. Raises SurecountError if the audit fails."""
    with stage(slots=2, brokers=3, taskmanagers=2, ha=True) as on:
        pipeline, file = on.pipeline("life", PIPELINE)
        with under_load(on, pipeline, pipeline.aggregate_job.name, rate) as gaps:
            _operate(gaps, file)
            for number in range(rounds):
                for what, pid in _victims(gaps, number).items():
                    # A new JobManager does not know how the job was restarted.
                    gaps.kill(what, pid(), has_steps=what != _JOBMANAGER)
        with err.status("auditing"):
            last = config.load(file)
            report = audit(last, timeout_s=600, history=history(last, on.flink))
    report.print(out)
    print_tables(gaps.measured, rate)
    if not report.balanced:
        raise SurecountError("the books do not balance", exit_code=1)


def _operate(gaps: Gaps, file: Path) -> None:
    jobs, flink, environment = gaps.pipeline.jobs, gaps.on.flink, gaps.on.stack.flink_env()
    life = Life(gaps.pipeline, file, flink, environment)
    life.start(jobs)
    gaps.warm_up(_WARM_UP_S)
    with gaps.measure("stop, then start"):
        life.stop(jobs)
        life.start(jobs)
    for parallelism in (4, 2):
        with gaps.measure(f"rescale to {parallelism}"):
            life.rescale(jobs, parallelism)
    file.write_text(file.read_text() + _ADDED)
    upgrade = Upgrade(config.load(file), file, flink, environment)
    with gaps.measure("upgrade that adds an aggregate"):
        upgrade.run(upgrade.plans(upgrade.pipeline.jobs), within_s=TIMEOUT_S)


def _victims(gaps: Gaps, round_number: int) -> dict[str, Callable[[], int | None]]:
    stack = gaps.on.stack
    brokers = [name for name in stack.processes() if name.startswith("kafka-")]
    return {
        "nothing": lambda: None,
        "a TaskManager": lambda: stack.taskmanagers()[gaps.busy_taskmanager()],
        "a Python worker": lambda: stack.workers(gaps.busy_taskmanager())[0].pid,
        _JOBMANAGER: lambda: stack.processes()[stack.status().leader or ""],
        "a broker of three": lambda: stack.processes()[brokers[round_number % len(brokers)]],
        "ZooKeeper": lambda: stack.processes()["zookeeper"],
    }
