"""Keep a job from committing until Kafka has aborted its output.

The job may be any that writes to Kafka in transactions, so the benchmarks give Flink SQL the same faults. A fault is
tried again if the commit was quicker.
"""

from __future__ import annotations

import os
import signal
from collections.abc import Callable
from contextlib import closing, suppress
from dataclasses import dataclass

from surecount._util import clock
from surecount._util.waiting import WaitTimeoutError, wait_until
from surecount.cluster.flink.rest import Flink
from surecount.cluster.kafka import topics
from surecount.cluster.local.stack import Stack
from surecount.errors import SurecountError
from surecount.history.log import KafkaLog, Offsets
from surecount.model.config import Kafka
from surecount.operate.chaos.freezing import Victim, frozen

KAFKA_SETTINGS = {"transaction.abort.timed.out.transaction.cleanup.interval.ms": "100"}
"""Brokers check every 10 s by default, and until then a transaction can be committed after its timeout."""

_POLL_S = 0.02
_ABORT_MARGIN_S = 60.0
# Flink gives a process up after heartbeat.timeout, 10 s. Until the checkpoint is complete, each pause must be shorter.
_ANSWER_S = 5.0
_SNAPSHOT_S = (1.0, 2.0, 2.0, 3.0, 3.0, 4.0, 4.0, 5.0, 5.0, 6.0)
"""For each attempt, the time in which the TaskManagers take their snapshots. A frozen JobManager cannot be asked."""
_TRIGGER_S = 0.3
"""The time that the JobManager needs to send the order for a checkpoint that it already lists."""
_STALL_ATTEMPTS = 10
_COMMIT_S = 3.0
"""The time in which a checkpoint that has passed the Python workers still commits."""


@dataclass(frozen=True)
class LongFaults:
    """Faults of the job ``job_id``, which writes to ``topic`` at least once in ``output_every_s`` seconds.

    ``timeout_s`` is its transaction timeout. :meth:`outage` raises SurecountError if Kafka aborts no output.
    """

    stack: Stack
    kafka: Kafka
    job_id: str
    topic: str
    timeout_s: float
    output_every_s: float

    def outage(self, on_begin: Callable[[str], object]) -> None:
        """Let all TaskManagers die between a complete checkpoint and its commit, and return after the timeout.

        They are frozen until the abort, and killed only then: the supervisor would replace them at once.
        ``on_begin`` gets a description when the outage begins.
        """
        with closing(KafkaLog(self.kafka)) as log:
            for snapshot_s in _SNAPSHOT_S:
                if self._try_outage(log, snapshot_s, on_begin):
                    return
        raise SurecountError(f"{self.topic}: each commit was quicker than the outage, or no checkpoint completed")

    def stall(self, on_begin: Callable[[str], object]) -> bool:
        """Freeze all Python workers beyond the timeout, and return whether Kafka has aborted output. No process ends.

        A job with little input may write only at checkpoints. Then its commits need no worker, and nothing is aborted.
        ``on_begin`` gets a description when the stall has outlasted a commit.
        """
        with closing(KafkaLog(self.kafka)) as log:
            for _ in range(_STALL_ATTEMPTS):
                self._wait_for_output(log)
                with frozen(self._workers()):
                    clock.sleep(_COMMIT_S)
                    if held := self._held(log):
                        on_begin("SIGSTOP until Kafka aborts the output: all Python workers")
                        if self._ends_in_abort(log, held):
                            return True
        with frozen(self._workers()):
            on_begin("SIGSTOP beyond the transaction timeout: all Python workers")
            clock.sleep(self.timeout_s + _COMMIT_S)
        return False

    def _try_outage(self, log: KafkaLog, snapshot_s: float, on_begin: Callable[[str], object]) -> bool:
        """Return whether the TaskManagers were killed. Otherwise all processes continue."""
        flink = Flink(self.stack.flink_url)
        taskmanagers, jobmanagers = self._processes("taskmanager"), self._processes("jobmanager")

        # 1. Stop the TaskManagers while a transaction has output, and let a checkpoint begin.
        written = self._wait_for_output(log)
        try:
            with frozen(taskmanagers):
                checkpoint = self._begin_checkpoint(flink)
                clock.sleep(_TRIGGER_S)
                _send(jobmanagers, signal.SIGSTOP)

            # 2. They take their snapshots. The JobManager cannot tell them that the checkpoint is complete.
            clock.sleep(snapshot_s)
            with frozen(taskmanagers):
                # 3. The JobManager completes the checkpoint. Its order to commit is never read.
                _send(jobmanagers, signal.SIGCONT)
                _soon(lambda: self._is_complete(flink, checkpoint), "the checkpoint to complete")
                held = dict(self._held(log).items() & written.items())
                if not held:
                    return False

                # 4. Kafka aborts the transaction, which the checkpoint lists.
                on_begin(f"SIGSTOP from checkpoint {checkpoint} until Kafka aborts its output: all TaskManagers")
                is_aborted = self._ends_in_abort(log, held)
                if is_aborted:
                    _send(taskmanagers, signal.SIGKILL)
                return is_aborted
        except _TooSlowError:
            return False
        finally:
            _send(jobmanagers, signal.SIGCONT)

    def _begin_checkpoint(self, flink: Flink) -> int:
        """Return the id of a checkpoint in progress, and trigger one if there is none."""

        def in_progress() -> list[int]:
            history = flink.checkpoints(self.job_id)["history"]
            return [checkpoint["id"] for checkpoint in history if checkpoint["status"] == "IN_PROGRESS"]

        if not in_progress():
            flink.trigger_checkpoint(self.job_id)
        return _soon(in_progress, "a checkpoint to begin")[0]

    def _is_complete(self, flink: Flink, checkpoint: int) -> bool:
        completed = flink.checkpoints(self.job_id)["latest"]["completed"]
        return bool(completed and completed["id"] >= checkpoint)

    def _wait_for_output(self, log: KafkaLog) -> Offsets:
        what = f"uncommitted records in {self.topic}"
        return wait_until(lambda: self._held(log), self.output_every_s + _ABORT_MARGIN_S, what, poll_s=_POLL_S)

    def _held(self, log: KafkaLog) -> Offsets:
        """Return the first offset of an open transaction in each partition that has one."""
        ends = {at: end for at, (_, end) in topics.offsets(self.kafka, [self.topic]).items()}
        return {at: offset for at, offset in log.stable(ends).items() if offset < ends[at]}

    def _ends_in_abort(self, log: KafkaLog, held: Offsets) -> bool:
        """Wait until the transactions at some offsets have ended. Return whether Kafka has aborted one of them."""

        def have_ended() -> bool:
            return all(stable > held[at] for at, stable in log.stable(held).items())

        wait_until(have_ended, self.timeout_s + _ABORT_MARGIN_S, f"Kafka to abort the records in {self.topic}")
        committed = log.sample({at: (offset, offset + 1) for at, offset in held.items()})
        return not all(committed.get(at) for at in held)

    def _processes(self, role: str) -> list[Victim]:
        return [(name, pid) for name, pid in self.stack.processes().items() if name.startswith(role)]

    def _workers(self) -> list[Victim]:
        return [(name, worker.pid) for name in self.stack.taskmanagers() for worker in self.stack.workers(name)]


class _TooSlowError(Exception):
    """Flink has not done a step while the TaskManagers could stay frozen."""


def _soon[T](condition: Callable[[], T], what: str) -> T:
    try:
        return wait_until(condition, _ANSWER_S, what, poll_s=_POLL_S)
    except WaitTimeoutError as error:
        raise _TooSlowError from error


def _send(victims: list[Victim], number: signal.Signals) -> None:
    for _, pid in victims:
        with suppress(ProcessLookupError):
            os.kill(pid, number)
