"""Determine how the newest run in the ledger ended, or whether it was submitted at all. Pure."""

from __future__ import annotations

from enum import Enum

from surecount.cluster.flink.run_ledger import Run
from surecount.errors import SurecountError
from surecount.model.config.generations import REBUILD
from surecount.operate.lifecycle.restore import LATEST


class Outcome(Enum):
    """What happened to a run whose job does not run."""

    ENDED = 1
    """The run has ended, and the next one may start."""
    NOT_SUBMITTED = 2
    """The run left no trace in Flink. It has to be submitted before any other run."""
    FINISHED = 3
    """The run was bounded, and has reached the end of its input or may have."""


def outcome_of(run: Run, *, has_snapshots: bool, state: str | None) -> Outcome:
    """The outcome of a run. ``state`` is the state of its job in Flink; None if Flink does not list the job.

    If a run left no trace, the command that recorded it was killed, or is slow and may still submit it. A new run could
    then run beside it. So the same run is submitted again, with the same job id, which Flink accepts only once.
    """
    if run.has_finished or (run.bounded and state == "FINISHED"):
        return Outcome.FINISHED
    if run.refused or run.stopped_with or has_snapshots or state is not None:
        return Outcome.ENDED
    # A finished bounded run leaves no snapshot. If it started from nothing, the plan finds its output.
    return Outcome.FINISHED if run.bounded and run.snapshot else Outcome.NOT_SUBMITTED


def check_same(run: Run, name: str, snapshot: str | None, parallelism: int, *, bounded: bool) -> None:
    """Raise SurecountError if the requested settings differ from those of a run that was recorded but not submitted.

    ``snapshot`` is the requested one: a path normalized by ``uri_of``, LATEST, or None for a start from nothing.
    """
    differs = []
    if (snapshot is None and run.snapshot is not None) or snapshot not in (None, LATEST, run.snapshot):
        differs.append(f"starts from {run.snapshot or 'nothing'}")
    if parallelism != run.parallelism:
        differs.append(f"has parallelism {run.parallelism}")
    if bounded != run.bounded:
        differs.append("is bounded" if run.bounded else "is not bounded")
    if differs:
        command = "submit --bounded" if run.bounded else "start"
        raise SurecountError(
            f"run {run.number} of {name} is recorded but never reached Flink, and differs: it {', '.join(differs)}",
            f"submit that run with `surecount {command} PIPELINE --job {name.rpartition('.')[2]} --parallelism "
            f"{run.parallelism}`; then stop it, and start it with your settings",
            exit_code=1,
        )


def check_not_finished(run: Run, name: str, outcome: Outcome) -> None:
    """Raise SurecountError if a bounded run has reached the end of its input, or may have."""
    if outcome is Outcome.FINISHED:
        raise SurecountError(
            f"run {run.number} of {name} was bounded and has finished, or may have: a new run would write all results "
            f"since {run.snapshot or 'its start'} again",
            f"`surecount audit PIPELINE` checks whether all records are counted; to count again, {REBUILD}",
            exit_code=1,
        )
