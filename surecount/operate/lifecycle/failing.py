"""Tell a job that works from one that keeps failing, and cancel the latter.

Flink restarts a job forever, and calls it RUNNING between two failures. Only a complete checkpoint shows that it works.
"""

from __future__ import annotations

from contextlib import closing, suppress

from surecount._util import clock
from surecount._util.waiting import WaitTimeoutError, wait_until
from surecount.cluster.flink.bounded import wait_for_cause
from surecount.cluster.flink.lost_channels import fix_of
from surecount.cluster.flink.rest import RUNNING_STATES, Flink
from surecount.cluster.flink.run_ledger import TakenError
from surecount.cluster.kafka import consumer_groups, patterns, topics
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.refusals import mend_of
from surecount.errors import SurecountError
from surecount.history.log import KafkaLog
from surecount.model.config import Job

MOST_FAILURES = 3
"""A job keeps failing after so many failures without a checkpoint. One lost TaskManager may cause two."""

_WATCH_S = 120.0
"""Enough for these restarts on a busy machine."""
_CANCEL_S = 60.0
_ASK_AGAIN_S = 1.0
_PATIENCE_S = 3.0
_LATELY_MS = 60_000
_STEADY_S = 30.0
"""A job that runs for so long after a checkpoint works, whatever the offsets of its group say."""


class FailingError(SurecountError):
    """A job keeps failing, or has failed for good, with this ``cause``."""

    def __init__(self, cause: str) -> None:
        super().__init__(f"the job fails: {cause}", fix_of(cause) or mend_of(cause), exit_code=1)
        self.cause = cause


def await_checkpoint(flink: Flink, job: Job, job_id: str, within_s: float) -> None:
    """Wait until a job has completed a checkpoint since its last failure, and ask Flink for one meanwhile.

    Raises FailingError, WaitTimeoutError, and TakenError if another command cancels the job.
    """
    watch = _Watch(flink, job, job_id)
    wait_until(watch.works, within_s, "a checkpoint", seen=lambda: flink.cause(job_id) or flink.state(job_id))


def cause_of_failing(flink: Flink, job: Job, job_id: str) -> str | None:
    """Why a running job keeps failing; None if it does not.

    If the job has failed lately, this waits for a checkpoint or for further failures.
    """
    if flink.state(job_id) == "INITIALIZING" or not (failures := flink.failures(job_id, 1)):
        return None
    if failures[-1].at_ms + _LATELY_MS < _last_checkpoint_ms(flink, job_id):
        return None
    try:
        await_checkpoint(flink, job, job_id, _WATCH_S)
    except FailingError as error:
        return error.cause or "Flink names no cause"
    except WaitTimeoutError:
        # A job that runs may only be slow, for example with a large state to restore.
        return flink.cause(job_id) if flink.state(job_id) != "RUNNING" else None
    return None


class _Watch:
    """Follows the failures and checkpoints of a job.

    A job that fails at its first record may complete a checkpoint before it reads that record. So if records wait, a
    checkpoint counts only once the job has committed some of them.
    """

    def __init__(self, flink: Flink, job: Job, job_id: str) -> None:
        self._flink, self._id = flink, job_id
        self._backlog = _Backlog(job)
        self._since_ms: int | None = None
        self._ask_at_s = self._troubled_at_s = clock.monotonic()

    def works(self) -> bool:
        """Whether the job has shown that it works. Raises like :func:`await_checkpoint`."""
        state = self._flink.state(self._id)
        if state == "FAILED":
            raise FailingError(wait_for_cause(self._flink, self._id))
        if state in ("CANCELED", "CANCELLING"):
            raise TakenError(f"job {self._id} is {state}: another command has cancelled it")
        if state == "FINISHED":  # another command has stopped it with a savepoint
            return True
        if state == "INITIALIZING":  # Flink has no statistics yet
            return False

        checkpoint_ms = _last_checkpoint_ms(self._flink, self._id)
        if self._since_ms is None:
            self._since_ms = checkpoint_ms
        newest = self._flink.failures(self._id, MOST_FAILURES)
        failures = [failure for failure in newest if failure.at_ms >= self._since_ms]
        last_failure_ms = failures[-1].at_ms if failures else 0
        if state != "RUNNING" or checkpoint_ms <= last_failure_ms:
            if len(failures) >= MOST_FAILURES and state != "RUNNING":  # one that runs may have recovered
                raise FailingError(failures[-1].cause)
            self._troubled_at_s = clock.monotonic()
        elif self._backlog.is_begun() or clock.monotonic() > self._troubled_at_s + _STEADY_S:
            return True
        self._ask_for_checkpoint()
        return False

    def _ask_for_checkpoint(self) -> None:
        """The job's own interval may be minutes."""
        if clock.monotonic() < self._ask_at_s or not _all_tasks_run(self._flink, self._id):
            return
        self._ask_at_s = clock.monotonic() + _ASK_AGAIN_S
        if not self._flink.checkpoints(self._id)["counts"].get("in_progress"):
            with suppress(SurecountError):  # it may have failed just now
                self._flink.trigger_checkpoint(self._id)


class _Backlog:
    """The records that wait for a job, by the offsets of its consumer group."""

    def __init__(self, job: Job) -> None:
        self._job = job
        self._next: dict[TopicPartition, int] = {}
        """The offset of the first record that waits, in each partition that has one."""
        if job.is_relay:  # its cluster may be down
            return
        with suppress(SurecountError), closing(KafkaLog(job.source, timeout_s=_PATIENCE_S)) as log:
            bounds = log.bounds(topics.offsets(*patterns.reads(job)))
            committed = log.committed(job.group_id, bounds)
            unread = {at: (max(low, committed.get(at, low)), high) for at, (low, high) in bounds.items()}
            self._next = {at: begin for at, (begin, end) in unread.items() if begin < end}
            # Offsets also count the markers of transactions. So they decide only if Kafka sends no records in time.
            self._next = {at: records[0].offset() or 0 for at, records in log.sample(unread).items() if records}

    def is_begun(self) -> bool:
        """Whether the job has committed one of the records, or none waits."""
        if not self._next:
            return True
        try:
            committed = consumer_groups.committed(self._job.source, self._job.group_id, self._next)
        except SurecountError:  # Kafka may be the cause of the failures
            return False
        return any(offset > self._next[at] for at, offset in committed.items())


def cancel(flink: Flink, job_id: str) -> None:
    """Cancel a job, and wait for its end. Raises SurecountError if Flink would delete its checkpoints."""

    def has_ended() -> bool:
        return flink.state(job_id) not in RUNNING_STATES

    if has_ended():
        return
    retention = (flink.checkpoint_config(job_id) or {}).get("externalization", {})
    is_deleted = retention.get("delete_on_cancellation") or retention.get("enabled") is False
    if is_deleted and _last_checkpoint_ms(flink, job_id):
        raise SurecountError(
            f"job {job_id} keeps failing, but Flink would delete its checkpoints if it were cancelled",
            f"remove the cause, so that the job can take a savepoint: {flink.cause(job_id)}",
            exit_code=1,
        )
    flink.cancel(job_id)
    wait_until(has_ended, _CANCEL_S, f"job {job_id} to be cancelled")


def _last_checkpoint_ms(flink: Flink, job_id: str) -> int:
    """When the job's last checkpoint was complete, by Flink's clock; 0 if it has none."""
    last = flink.checkpoints(job_id)["latest"]["completed"]
    return int(last["latest_ack_timestamp"]) if last else 0


def _all_tasks_run(flink: Flink, job_id: str) -> bool:
    vertices = flink.vertices(job_id)
    return bool(vertices) and all(vertex["status"] in ("RUNNING", "FINISHED") for vertex in vertices)
