"""Find what the jobs need in order to run a pipeline file, and which generation a rebuild takes."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path

from surecount.cluster.flink.code import users_code
from surecount.cluster.flink.launchers import IN_DEPLOYMENT, is_application
from surecount.cluster.flink.rest import Flink
from surecount.cluster.flink.run_ledger import Run, begun
from surecount.cluster.flink.snapshots import uid_prefix_of
from surecount.errors import SurecountError
from surecount.history.journal.log import Journal
from surecount.history.runs import read_runs
from surecount.model.config import Job, Pipeline
from surecount.model.config.generations import job_name
from surecount.operate.lifecycle import upgrade_plan
from surecount.operate.lifecycle.control import Control
from surecount.operate.rebuild.same_rules import has_same_rules


class Action(StrEnum):
    """What a job needs. All but the last are commands."""

    SUBMIT = "submit"
    START = "start"
    UPGRADE = "upgrade"
    NOTHING = "nothing"


@dataclass(frozen=True)
class JobStep:
    """What one job needs, with the plan of its change."""

    action: Action
    plan: upgrade_plan.Plan

    @property
    def job(self) -> Job:
        """The job."""
        return self.plan.job


@dataclass(frozen=True)
class JobPlanner:
    """Compares a pipeline with the run ledger and with Flink. The methods raise SurecountError."""

    pipeline: Pipeline
    file: Path
    flink: Flink
    control: Control
    parallelism: int | None

    def steps(self) -> list[JobStep]:
        """What each job needs, upstream first. A job that its own launcher starts never needs a command."""
        runs = {job: begun(self.control.ledger(job).runs()) for job in self.pipeline.jobs}
        is_first = not any(runs.values())
        running = self.control.running(self.pipeline.jobs)
        steps = []
        for job in self.pipeline.jobs:
            if self._has_launcher(runs[job]):
                steps.append(JobStep(Action.NOTHING, self._plan_by_ledger(job, runs[job])))
            elif job in running:
                [plan] = self.control.plans([job], self.parallelism)
                steps.append(JobStep(Action.UPGRADE if plan.changes else Action.NOTHING, plan))
            else:
                action = Action.SUBMIT if is_first else Action.START
                steps.append(JobStep(action, self._plan_by_ledger(job, runs[job])))
        return steps

    def check_launched(self) -> None:
        """Refuse to continue while a launcher still runs other rules than the file has."""
        if not self._has_launcher(begun(self.control.ledger(self.pipeline.aggregate_job).runs())):
            return
        if changes := read_runs(self.pipeline, self.file, self.flink)[1]:
            first = IN_DEPLOYMENT["upgrade"]
            if not is_application(self.flink.settings()):
                first = "`surecount stop PIPELINE`, and start your job from that savepoint"
            raise SurecountError(
                f"no command can upgrade these jobs, and they count differently from {self.file.name} "
                f"({'; '.join(changes)})",
                f"{first}; then run the same command again",
                exit_code=1,
            )

    def _has_launcher(self, runs: Sequence[Run]) -> bool:
        """Whether the job is an application, or a user's own job."""
        return is_application(self.flink.settings()) or bool(runs and uid_prefix_of(runs[-1]))

    def _plan_by_ledger(self, job: Job, runs: Sequence[Run]) -> upgrade_plan.Plan:
        """Compare the settings and the user's code with the last run. A start takes the present jars in any case."""
        if not runs:
            return upgrade_plan.Plan(job, None, ())
        last = runs[-1]
        code = users_code(self.file, self.pipeline)
        return upgrade_plan.plan(
            self.pipeline, job, last, last.code_hash, last.versions, self.parallelism, runs=runs, code=code
        )


def next_generation(pipeline: Pipeline, file: Path, flink: Flink, journal: Journal, after: int = 1) -> Pipeline:
    """The generation to rebuild: one that an earlier attempt has begun by the same rules, or else an unused one.

    Those up to ``after`` are not taken.
    """
    candidate = pipeline.with_generation(max(journal.current, after) + 1)
    while not has_same_rules(candidate, file, flink, journal.of_generation(candidate.generation)):
        candidate = pipeline.with_generation(candidate.generation + 1)
    return candidate


def later_jobs(pipeline: Pipeline, flink: Flink) -> list[str]:
    """The names of the running jobs of later generations. A rebuild has begun them, and has not switched."""
    later = []
    for job in flink.jobs():
        name = job_name(job.name)
        if name and name.pipeline == pipeline.name and name.generation > pipeline.generation and job.state == "RUNNING":
            later.append(job.name)
    return later
