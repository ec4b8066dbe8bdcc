"""The steps of commands that start, stop or restore jobs, for their status line.

``docs/guides/lifecycle.md`` describes the state in which a command leaves a job if it is killed in a step.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from enum import StrEnum

from surecount.errors import SurecountError

OnStep = Callable[[str], None]
"""A callback that receives the text of each step before it begins."""


class Step(StrEnum):
    """A step, with its text for the status line."""

    SAVEPOINT = "taking a savepoint of"
    BUILDING = "building the next job of"
    STOPPING = "stopping"
    CANCELLING = "cancelling"
    STOPPED = "recording the savepoint of"
    CHECKING = "checking"
    RECORDING = "recording the run of"
    SUBMITTING = "submitting"
    AWAITING = "waiting for the start of"
    CONFIRMING = "checking that no other job runs as"
    WATCHING = "waiting for two checkpoints of"
    GOING_BACK = "rolling back"
    TOPICS = "creating topics of"
    TRANSLATING = "translating offsets of"
    GROUPS = "setting group offsets of"
    COPYING = "copying savepoints of"
    LEDGER = "copying the run ledger of"

    def of(self, name: str) -> str:
        """The text of the step for a job or pipeline."""
        return f"{self} {name}"


def ignore_step(_: str) -> None:
    """Ignore a step."""


@contextmanager
def noted(state: str) -> Iterator[None]:
    """Add the job's ``state`` to every error."""
    try:
        yield
    except SurecountError as error:
        raise error.saying(f"{error.message}\n{state}") from error
