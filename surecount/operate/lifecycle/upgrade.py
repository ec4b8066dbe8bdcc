"""Upgrade a pipeline's jobs to the current file, code and jars, and roll back if the new version fails."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

from surecount._util.clock import now_ms
from surecount._util.waiting import wait_until
from surecount.cluster.flink import job_jars
from surecount.cluster.flink.bounded import wait_for_cause
from surecount.cluster.flink.client import versions
from surecount.cluster.flink.code import check_decode, hash_of_code, package_for, users_code
from surecount.cluster.flink.launch import UnsettledError
from surecount.cluster.flink.launchers import refuse_on_application, refuse_own_jobs
from surecount.cluster.flink.rest import RUNNING_STATES, Flink, FlinkJob
from surecount.cluster.flink.run_ledger import Run, TakenError, run_of
from surecount.cluster.flink.steps import OnStep, Step, ignore_step, noted
from surecount.errors import SurecountError
from surecount.model.config import Job, Pipeline
from surecount.operate.lifecycle.life import Life
from surecount.operate.lifecycle.upgrade_plan import Downtime, Plan, plan

_CHECKPOINTS = 2
_LONGEST_SUBMISSION_MS = 120_000
"""A job that began so long after its run was taken over by another JobManager, or submitted by a later command."""


@dataclass(frozen=True)
class Upgrade:
    """Upgrade a pipeline's jobs on a cluster. ``on_step`` is called before each step."""

    pipeline: Pipeline
    file: Path
    flink: Flink
    environment: dict[str, str]
    on_step: OnStep = ignore_step

    def plans(self, jobs: Sequence[Job], parallelism: int | None = None) -> list[Plan]:
        """Plan the upgrade of each job. Raises SurecountError if a job has runs, but does not run now."""
        refuse_on_application(self.flink)
        refuse_own_jobs([job.name for job in jobs], self.flink)
        life = self._life()
        running = life.running(jobs)
        with TemporaryDirectory(prefix="surecount-upgrade-") as folder:
            check_decode(self.file, self.pipeline)
            package_for(Path(folder), self.file, self.pipeline)
            code_hash = hash_of_code(Path(folder))
        now = versions(self.environment) | job_jars.choose(self.flink, self.environment).versions()
        code = users_code(self.file, self.pipeline)
        found = []
        for job in jobs:
            runs = life.ledger(job).runs()
            if runs and job not in running:
                raise SurecountError(
                    f"{job.name} does not run",
                    "`surecount start` starts it with the current pipeline file and code",
                    exit_code=1,
                )
            run = run_of(runs, running[job].id) if job in running else None
            if run is None and job in running:
                raise SurecountError(
                    f"the ledger does not know job {running[job].id}", "surecount did not start it on this cluster"
                )
            downtime = self._downtime(running[job], run) if run else None
            found.append(plan(self.pipeline, job, run, code_hash, now, parallelism, downtime, runs, now_ms(), code))
        return found

    def run(
        self,
        plans: Sequence[Plan],
        *,
        within_s: float,
        parallelism: int | None = None,
        accepted: Collection[str] = (),
    ) -> dict[Job, str]:
        """Upgrade each job that changes. Returns job ids by job.

        Once it runs, a new version has ``within_s`` seconds to complete two checkpoints without a restart. The first
        one may complete before any record was read. If the new version fails, it is cancelled, and the old one
        continues from the newest snapshot. The SurecountError says what runs then, and also if the upgrade was refused.
        """
        ids: dict[Job, str] = {}
        for one in plans:
            if one.run is None:
                ids |= self._life().start([one.job], parallelism=parallelism)
            elif one.failure is not None and self._life().failing([one.job]):  # it may have recovered since the plan
                ids[one.job] = self._replace_failing(one.job, one.run, within_s, parallelism, accepted)
            elif one.changes:
                ids[one.job] = self._upgrade(one.job, one.run, within_s, parallelism, accepted)
        return ids

    def _upgrade(self, job: Job, old: Run, within_s: float, parallelism: int | None, accepted: Collection[str]) -> str:
        life = self._life()
        with ExitStack() as prepared:
            waiting = prepared.enter_context(life.successor(job, parallelism))
            path = life.stop([job])[job]
            try:
                # An interrupt also ends the prepared processes, so a rollback must not use them.
                with prepared, noted(f"{job.name} was stopped with savepoint {path}"):
                    ids = life.start([job], snapshot=path, parallelism=parallelism, accepted=accepted, waiting=waiting)
                if job not in ids:
                    raise TakenError(f"another command has started {job.name}")
                new = ids[job]
                self._await_checkpoints(job, new, within_s)
            except (TakenError, UnsettledError):
                raise  # another command's job, or the new version, may run: leave it
            except (SurecountError, KeyboardInterrupt) as error:
                why = error.message if isinstance(error, SurecountError) else "interrupted"
                raise SurecountError(f"{why}\n{self._roll_back(job, old)}", exit_code=1) from error
        return new

    def _replace_failing(
        self, job: Job, old: Run, within_s: float, parallelism: int | None, accepted: Collection[str]
    ) -> str:
        """Start the new version from the last checkpoint. There is no version that works to roll back to."""
        life = self._life()
        life.prove_restart([job])
        life.cancel(job, old.job_id)
        try:
            ids = life.start([job], parallelism=parallelism, accepted=accepted)
            if job not in ids:
                raise TakenError(f"another command has started {job.name}")
            self._await_checkpoints(job, ids[job], within_s)
        except (TakenError, UnsettledError):
            raise  # another command's job, or the new version, may run: leave it
        except SurecountError as error:
            if new_id := self._new_version(job, old):
                life.cancel(job, new_id)
            raise SurecountError(
                f"{error.message}\n{job.name} does not run, since the old version kept failing, too",
                "remove the cause; then `surecount start` continues from the last checkpoint",
                exit_code=1,
            ) from error
        return ids[job]

    def _new_version(self, job: Job, old: Run) -> str | None:
        """The id of the job that this upgrade has started, if it runs. Another command may have started another."""
        life = self._life()
        running = life.running([job]).get(job)
        new_id = life.ledger(job).job_id(old.number + 1)
        return new_id if running is not None and running.id == new_id else None

    def _await_checkpoints(self, job: Job, job_id: str, within_s: float) -> None:
        self.on_step(Step.WATCHING.of(job.name))

        def completed() -> bool:
            counts = self.flink.checkpoints(job_id)["counts"]
            if (state := self.flink.state(job_id)) in ("CANCELED", "FINISHED"):
                raise TakenError(f"another command has stopped the new version of {job.name}, which is {state}")
            if state not in RUNNING_STATES or counts["restored"] > 1:
                raise SurecountError(f"the new version of {job.name} fails: {wait_for_cause(self.flink, job_id)}")
            return int(counts["completed"]) >= _CHECKPOINTS

        wait_until(completed, within_s, f"{_CHECKPOINTS} checkpoints of the new {job.name}", poll_s=0.3)

    def _roll_back(self, job: Job, old: Run) -> str:
        """Start the old version again. Returns a sentence that says what runs now."""
        self.on_step(Step.GOING_BACK.of(job.name))
        life = self._life()
        if new_id := self._new_version(job, old):
            life.cancel(job, new_id)
        old_pipeline = old.pipeline(self.pipeline)
        old_job, old_code = old_pipeline.job(job.short_name), job_jars.archive(life.ledger(job), old)
        before = Life(old_pipeline, self.file, self.flink, self.environment, self.on_step, code=old_code)
        # If the new version completed a checkpoint, continue from there: its output up to it is committed.
        try:
            again = before.start([old_job], parallelism=old.parallelism)
        except SurecountError as error:
            return f"{job.name} does not run, since the old version cannot be started either: {error.message}"
        if old_job not in again:
            return f"another command has started {job.name} meanwhile"
        return f"{job.name} runs again as it did in run {old.number}, as job {again[old_job]}"

    def _downtime(self, running: FlinkJob, run: Run) -> Downtime | None:
        """Estimate the downtime. None if Flink no longer knows how long the run took to start."""
        if running.started_ms - run.started_ms > _LONGEST_SUBMISSION_MS:
            return None
        details = self.flink.get(f"/jobs/{running.id}")
        # A restart replaces the start times of the vertices, but not that of the job.
        has_restarted = details["timestamps"].get("RESTARTING")
        began = running.started_ms if has_restarted else max(vertex["start-time"] for vertex in details["vertices"])
        latest = self.flink.checkpoints(running.id)["latest"]["completed"]
        checkpoint_ms = latest["end_to_end_duration"] if latest else 0
        return Downtime(checkpoint_ms / 1000, max(0, began - run.started_ms) / 1000)

    def _life(self) -> Life:
        return Life(self.pipeline, self.file, self.flink, self.environment, self.on_step)


def default_within_s(pipeline: Pipeline) -> float:
    """The time in which a new job has to complete its checkpoints, unless the user sets another."""
    return float(120 + _CHECKPOINTS * pipeline.checkpoint.interval / 1000)


def refused(plans: Sequence[Plan]) -> None:
    """Raise SurecountError with every change that a job's state does not allow."""
    lines = [f"{one.job.name}: {refusal}" for one in plans for refusal in one.refusals]
    if lines:
        raise SurecountError("\n".join(lines), exit_code=1)


def as_json(plans: Sequence[Plan], ids: Mapping[Job, str]) -> list[dict[str, object]]:
    """Plans as JSON, with the ids of the started jobs."""
    return [{**one.to_dict(), "started": ids.get(one.job)} for one in plans]
