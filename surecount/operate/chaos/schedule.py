"""The kinds of faults, and the schedule that a seed makes of them. Pure.

The same seed and faults give the same schedule: fault, pause, target and duration. The absolute times differ, since
each fault waits until the jobs have recovered from the last one.
"""

from __future__ import annotations

import random
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Literal

from surecount.errors import SurecountError

Action = Literal["kill", "term", "freeze"]
Target = Literal[
    "taskmanager", "worker", "jobmanager", "broker", "zookeeper", "ingest", "aggregate", "spool", "two", "all"
]
Moment = Literal["commit", "savepoint", "rescale", "recovery"]

FREEZE_S = (12.0, 18.0)
"""Longer than ``heartbeat.timeout``, 10 s: Flink replaces the process, which then wakes as a zombie."""
OUTAGE_S = (4.0, 9.0)
PAUSE_S = (1.0, 6.0)
TRANSACTION_TIMEOUT_S = 30.0
"""The shortest ``sink.transaction_timeout`` of a run with a long fault. A transaction lasts for up to two checkpoints,
which a backlog slows down."""
_CHECKPOINTS_PER_TIMEOUT = 4


@dataclass(frozen=True)
class Fault:
    """One kind of fault; ``what`` describes it.

    ``action`` is done to a process of kind ``target``: at once, or at a ``moment``, such as a commit. A fault without
    an action concerns the checkpoint folder, the disk or the load. ``hold_s`` is the shortest and longest duration, in
    seconds. A fault that ``loses`` is a *long* one: it lasts for the transaction timeout, and then for ``hold_s``. So
    Kafka aborts output, which the job has to write again.
    """

    name: str
    what: str
    action: Action | None = None
    target: Target = "taskmanager"
    moment: Moment | None = None
    hold_s: tuple[float, float] = (0.0, 0.0)
    loses: bool = False


_KILLED: tuple[Target, ...] = ("taskmanager", "worker", "jobmanager", "broker", "zookeeper", "spool")
_TERMINATED: tuple[Target, ...] = ("taskmanager", "jobmanager", "broker", "zookeeper")
_FROZEN: tuple[Target, ...] = ("taskmanager", "worker", "jobmanager", "broker", "spool")


def _signals() -> Iterator[Fault]:
    for target in _KILLED:
        yield Fault(f"kill-{target}", f"kill -9 of a {target}", "kill", target)
    yield Fault("kill-ingest", "kill -9 of a TaskManager that ingests", "kill", "ingest")
    yield Fault("kill-aggregate", "kill -9 of a TaskManager that aggregates", "kill", "aggregate")
    for target in _TERMINATED:
        yield Fault(f"term-{target}", f"SIGTERM to a {target}", "term", target)
    for target in _FROZEN:
        what = f"SIGSTOP to a {target} for longer than the heartbeat timeout, then SIGCONT"
        yield Fault(f"freeze-{target}", what, "freeze", target, hold_s=FREEZE_S)
    yield Fault("kill-two", "kill -9 of two processes at once", "kill", "two")
    yield Fault("kill-all", "kill -9 of every process at once", "kill", "all")


def _moments() -> Iterator[Fault]:
    yield Fault("kill-in-commit", "kill -9 between pre-commit and commit", "kill", moment="commit")
    yield Fault("kill-in-savepoint", "kill -9 during a savepoint", "kill", moment="savepoint")
    yield Fault("kill-in-rescale", "kill -9 during a rescale", "kill", moment="rescale")
    yield Fault("kill-in-recovery", "kill -9 during the recovery from another one", "kill", moment="recovery")


def _long() -> Iterator[Fault]:
    what = "the TaskManagers die between a complete checkpoint and its commit, and return after the transaction timeout"
    yield Fault("long-outage", what, loses=True)
    yield Fault("long-stall", "the Python workers stop for longer than the transaction timeout", loses=True)
    what = (
        "kill -9 of a job and all brokers between pre-commit and commit; brokers return after the transaction timeout"
    )
    yield Fault("outlast-transactions", what, "kill", moment="commit", hold_s=(2.0, 5.0), loses=True)


FAULTS = {
    fault.name: fault
    for fault in (
        *_signals(),
        *_moments(),
        Fault("no-checkpoints", "the checkpoint folder is missing", hold_s=OUTAGE_S),
        Fault("full-disk", "Flink's processes cannot write files, as on a full disk", hold_s=OUTAGE_S),
        Fault("burst", "the load pauses, then sends its backlog at once", hold_s=(9.0, 10.0)),
        Fault("quiet", "the load pauses until all partitions are idle, then sends its backlog", hold_s=(3.0, 6.0)),
        *_long(),
    )
}
"""All faults by name."""


@dataclass(frozen=True)
class Step:
    """One fault of a schedule, after a pause.

    ``pick``, modulo the number of candidates, selects the target; ``pick_2`` selects a second one. ``hold_s`` is the
    fault's duration in seconds.
    """

    fault: Fault
    pause_s: float
    pick: int
    pick_2: int
    hold_s: float


def short_timeout_ms(timeout_ms: int, checkpoint_ms: int) -> int:
    """Return the transaction timeout for a run with long faults. It still lets a healthy job commit."""
    return min(timeout_ms, max(round(TRANSACTION_TIMEOUT_S * 1000), _CHECKPOINTS_PER_TIMEOUT * checkpoint_ms))


def chosen(names: Sequence[str]) -> list[Fault]:
    """Return the faults with these names; raise SurecountError for an unknown name."""
    if unknown := next((name for name in names if name not in FAULTS), None):
        raise SurecountError(f"--faults {unknown}: no such fault", f"the faults are {', '.join(FAULTS)}")
    return [FAULTS[name] for name in names]


def schedule(seed: int, faults: Sequence[Fault]) -> Iterator[Step]:
    """Yield steps forever, in rounds: each round has every fault once, in a random order."""
    choice = random.Random(seed)
    while True:
        for fault in choice.sample(faults, len(faults)):
            yield Step(
                fault,
                pause_s=round(choice.uniform(*PAUSE_S), 2),
                pick=choice.randrange(1 << 30),
                pick_2=choice.randrange(1 << 30),
                hold_s=round(choice.uniform(*fault.hold_s), 2),
            )
