"""Wait until a submitted job runs, or until a bounded job ends."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

from surecount._util import clock
from surecount._util.waiting import WaitTimeoutError, wait_until
from surecount.cluster.flink.lost_channels import fix_of
from surecount.cluster.flink.rest import RUNNING_STATES, Failure, Flink
from surecount.cluster.flink.run_ledger import TakenError
from surecount.cluster.flink.steps import noted
from surecount.cluster.kafka import consumer_groups, patterns, topics
from surecount.cluster.kafka.refusals import mend_of
from surecount.errors import SurecountError
from surecount.model.config import Job

MAX_RESTARTS = 5
"""After so many restarts without progress, the wait for a bounded job ends. Flink itself never gives up."""

_START_TIMEOUT_S = 120.0
_CAUSE_TIMEOUT_S = 10.0
_POLL_S = 0.5


def wait_for_cause(flink: Flink, job_id: str) -> str:
    """Return why a job fails, which Flink lists only after it has cancelled the other tasks. Empty if it does not."""
    try:
        return wait_until(partial(flink.cause, job_id), _CAUSE_TIMEOUT_S, "the cause")
    except WaitTimeoutError:
        return ""


def wait_until_running(flink: Flink, job_id: str) -> float:
    """Wait until every operator of the job runs, and return the seconds that it took.

    Raises SurecountError with the Java cause if the job fails, TakenError if it is cancelled.
    """
    began = clock.monotonic()

    def running() -> bool:
        state = flink.state(job_id)
        if state in ("FAILED", "RESTARTING", "FAILING"):
            cause = wait_for_cause(flink, job_id)
            raise SurecountError(f"the job fails: {cause}", mend_of(cause), exit_code=1)
        if state in ("CANCELED", "CANCELLING"):
            raise TakenError(f"job {job_id} is {state}: another command has cancelled it")
        vertices = flink.vertices(job_id)
        return bool(vertices) and all(vertex["status"] in ("RUNNING", "FINISHED") for vertex in vertices)

    wait_until(running, _START_TIMEOUT_S, "all operators of the job to run")
    return clock.monotonic() - began


def wait_for_end(
    flink: Flink,
    job_id: str,
    on_progress: Callable[[int], None],
    *,
    job: Job | None = None,
    on_note: Callable[[str], None] = lambda _: None,
) -> float:
    """Wait until a bounded job has finished, without a time limit, and return the seconds that it took.

    ``on_progress`` receives the number of records read since the last restart, and ``on_note`` a sentence with the
    cause of each restart. Progress means that the committed offsets of ``job`` have advanced; without ``job``, that a
    checkpoint has completed.

    Raises SurecountError if the job fails, is cancelled, or restarts ``MAX_RESTARTS`` times without progress. The error
    has the cause, and says whether the job still runs. The job is never cancelled here: it may have transactions
    to commit, and it continues by itself once the cause is gone.
    """
    began = clock.monotonic()
    name = job.name if job else "the job"
    restarts = _Restarts(partial(_committed, job) if job else partial(_completed_checkpoints, flink, job_id))
    try:
        while True:
            with noted(f"it is unknown whether {name} still runs, as job {job_id}"):
                # Failures first: the one that ends a job is no restart.
                failures, state = flink.failures(job_id, MAX_RESTARTS), flink.state(job_id)
                read = flink.records_read(job_id) if state in RUNNING_STATES else 0
            if state in ("FAILED", "CANCELED"):
                cause = flink.cause(job_id) if state == "FAILED" else "another command has cancelled it"
                raise SurecountError(f"{name} is {state}, and no longer runs: {cause}", _hint(cause), exit_code=1)
            for failure in restarts.add(failures):
                on_note(f"{name} restarts: {failure.cause}")
            if state == "FINISHED":
                return clock.monotonic() - began
            if restarts.without_progress >= MAX_RESTARTS:
                raise _stuck(name, job_id, failures[-1].cause, job)
            on_progress(read)
            clock.sleep(_POLL_S)
    except KeyboardInterrupt:
        on_note(f"{name} was not cancelled; `surecount jobs` shows the state of job {job_id}")
        raise


class _Restarts:
    """Count a job's restarts since its ``position`` last advanced. The position is None while it is unknown."""

    def __init__(self, position: Callable[[], int | None]) -> None:
        self.without_progress = 0
        self._position = position
        self._reached = -1
        self._seen: set[Failure] = set()
        self._is_first = True

    def add(self, failures: Sequence[Failure]) -> list[Failure]:
        """Count the failures that are new, and return them."""
        new = [failure for failure in failures if failure not in self._seen]
        if new:
            self._seen.update(new)
            position = self._position()
            if position is not None and position > self._reached:
                self._reached, self.without_progress = position, 0
            # Whether the job made progress between failures before the wait is unknown.
            self.without_progress += 1 if self._is_first else len(new)
        self._is_first = False
        return new


def _committed(job: Job) -> int | None:
    """The sum of the job's committed offsets, which its source commits at checkpoints."""
    try:
        partitions = topics.offsets(*patterns.reads(job))
        return sum(consumer_groups.committed(job.source, job.group_id, partitions).values())
    except SurecountError:
        return None  # Kafka may be the cause of the restart


def _completed_checkpoints(flink: Flink, job_id: str) -> int | None:
    try:
        return int(flink.checkpoints(job_id)["counts"]["completed"])
    except SurecountError:
        return None


def _stuck(name: str, job_id: str, cause: str, job: Job | None) -> SurecountError:
    hints = (
        _hint(cause),
        "it continues once the cause is gone; `surecount jobs` shows its state",
        f"to change the file or the code, run `surecount stop PIPELINE`, then `surecount "
        f"submit PIPELINE --job {job.short_name if job else 'JOB'} --bounded --from latest`",
    )
    return SurecountError(
        f"{name} has restarted {MAX_RESTARTS} times without progress: {cause}\n"
        f"it still runs, as job {job_id}, and Flink keeps restarting it",
        "\n  → ".join(filter(None, hints)),
        exit_code=1,
    )


def _hint(cause: str) -> str:
    return fix_of(cause) or mend_of(cause)
