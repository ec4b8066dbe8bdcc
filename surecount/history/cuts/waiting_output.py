"""Take a cut only while no output of a complete checkpoint waits to be written.

After an outage, Kafka may have aborted some transactions of a checkpoint and committed the others. The job writes the
aborted records again when it is restored. Until then the topics look settled, but are in no state that the job has had.
An adjustment for what they lack would count twice.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Sequence
from functools import partial
from typing import NamedTuple, Protocol, TypeVar

from surecount._util import clock
from surecount.errors import SurecountError
from surecount.history.cuts.aborted_results import WaitingOutputError, aborted_results
from surecount.history.cuts.consistent_cut import Cut, find_cut
from surecount.history.cuts.stages import Stage
from surecount.model.config import Job, Pipeline

T = TypeVar("T")

_LOOK_S = 0.5
_RESTORE_S = 10.0


class OutputState(NamedTuple):
    """A job's ``waiting`` transactions, for people. It has not been restored while its ``attempt`` stays the same."""

    attempt: Hashable = None
    waiting: str = ""
    may_run: bool = False


class AskFlink(Protocol):
    """What a cluster knows of a job's output."""

    def __call__(self, job: Job, *, is_patient: bool) -> OutputState | None:
        """None if it does not know the job. If the caller ``is_patient``, slow questions are put off."""


class WaitingOutput:
    """Asks whether the jobs of a pipeline have output to write again. Without Flink, only results can tell.

    With ``on_doubt``, a question that fails is passed to it, and counts as a no. Otherwise it raises SurecountError.
    """

    def __init__(
        self, pipeline: Pipeline, ask_flink: AskFlink | None, on_doubt: Callable[[str], object] | None = None
    ) -> None:
        self._pipeline, self._ask_flink, self._on_doubt = pipeline, ask_flink, on_doubt

    def when_written(self, jobs: Sequence[Job], take: Callable[[], T], timeout_s: float) -> T:
        """Return what ``take`` finds while these jobs have written all their checkpoints, and are not restored.

        It waits for jobs that may run. Raises WaitingOutputError.
        """
        before = [self._written(job, timeout_s) for job in jobs]
        deadline = clock.monotonic() + timeout_s
        while True:
            taken = take()
            after = [self._written(job, timeout_s) for job in jobs]
            if after == before:
                return taken
            if clock.monotonic() > deadline:
                raise WaitingOutputError("a job is restored again and again", may_run=True)
            before = after

    def wait(self, jobs: Sequence[Job], timeout_s: float) -> None:
        """Wait until some jobs have written all their checkpoints. Raises WaitingOutputError."""
        for job in jobs:
            self._written(job, timeout_s)

    def find_cut(self, stage: Stage, *, bounded: bool, timeout_s: float) -> Cut:
        """:func:`find_cut` of one of the pipeline's jobs, when that has written all."""
        jobs = [job for job in self._pipeline.jobs if job.group_id == stage.group]
        return self.when_written(jobs, partial(find_cut, stage, bounded=bounded, timeout_s=timeout_s), timeout_s)

    def _written(self, job: Job, timeout_s: float) -> Hashable:
        """Wait until a job has no output waiting, and return its attempt."""
        began = clock.monotonic()
        # A job that restarts soon has a new checkpoint, which spares the JVMs.
        patience_s = min(timeout_s / 2, _RESTORE_S + 2 * self._pipeline.checkpoint.interval / 1000)
        while True:
            waited_s = clock.monotonic() - began
            try:
                state = self._state(job, is_patient=waited_s < patience_s)
            except SurecountError as error:
                if self._on_doubt is None:
                    raise
                self._on_doubt(f"it is unknown whether {job.name} has output to write again: {error.message}")
                return None
            if not state.waiting:
                return state.attempt
            if not state.may_run or waited_s >= timeout_s:
                problem = f"output of {job.name} is waiting to be written again: {state.waiting}"
                raise WaitingOutputError(problem, may_run=state.may_run)
            clock.sleep(_LOOK_S)

    def _state(self, job: Job, *, is_patient: bool) -> OutputState:
        if self._ask_flink is not None and (state := self._ask_flink(job, is_patient=is_patient)) is not None:
            return state
        # Other outputs than results come only with new input. The job's group then shows that it is behind.
        return OutputState(waiting=aborted_results(self._pipeline) if job.kind == "aggregate" else "", may_run=True)
