"""When the jobs of ``serve --with-job`` need an attempt to run them. Pure; times are of the monotonic clock."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field

from surecount.cluster.flink.rest import RUNNING_STATES, FlinkJob

REFUSED = 1
"""The exit code of an attempt that the next one is unlikely to change."""
CANCELLED_S = 60.0
"""A command that has cancelled a job may start its successor within this time."""
_WAITS_S = {"FAILED": 0.0, "CANCELED": CANCELLED_S}
_PAUSES_S = (2.0, 60.0)
_PAUSES_AFTER_REFUSAL_S = (60.0, 3600.0)
_LONGEST_WITHOUT_JOB_S = 120.0
"""A start may be refused for a cause that passes, such as a full disk, and nothing counts meanwhile."""


@dataclass
class Schedule:
    """An attempt is due on a new JobManager, after an attempt that has failed, and when a job has ended.

    A job that was stopped with a savepoint stays stopped: a command is working on it, or a person wants that.
    """

    due_s: float | None = None
    _jobmanager: int | None = None
    _pause_s: float = 0.0
    _ended: dict[str, float] = field(default_factory=dict)
    """When each job that has ended needs an attempt, by id. It is infinite once there was one."""

    def is_due(self, now_s: float, jobmanager: int, jobs: Sequence[FlinkJob]) -> bool:
        """Take note of the JobManager's pid, and of the pipeline's jobs that it lists."""
        if jobmanager != self._jobmanager:
            self._jobmanager, self.due_s, self._pause_s = jobmanager, now_s, 0.0

        newest = {job.name: job for job in sorted(jobs, key=lambda job: job.started_ms)}
        ended = (job for job in newest.values() if job.state in _WAITS_S)
        self._ended = {job.id: self._ended.get(job.id, now_s + _WAITS_S[job.state]) for job in ended}
        for job_id, at_s in self._ended.items():
            if at_s <= now_s:
                self._ended[job_id], self.due_s = float("inf"), now_s
        return self.due_s is not None and self.due_s <= now_s

    def attempted(self, now_s: float, exit_code: int, jobs: Sequence[FlinkJob]) -> float | None:
        """Take note of an attempt, and of the jobs after it. Returns the pause until the next one, if it has failed."""
        if exit_code == 0:
            self.due_s, self._pause_s = None, 0.0
            return None
        # Otherwise each attempt whose job fails would cause the next at once.
        self._ended = {job.id: float("inf") for job in jobs if job.state in _WAITS_S}
        first_s, longest_s = _PAUSES_AFTER_REFUSAL_S if exit_code == REFUSED else _PAUSES_S
        if not any(job.state in RUNNING_STATES for job in jobs):
            longest_s = min(longest_s, _LONGEST_WITHOUT_JOB_S)
        self._pause_s = min(max(2 * self._pause_s, first_s), longest_s)
        self.due_s = now_s + self._pause_s
        return self._pause_s
