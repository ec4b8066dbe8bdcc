"""One attempt to run a pipeline's jobs: resume the old version, so that it counts whatever becomes of the deploy."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from surecount.cluster.flink import job_jars
from surecount.cluster.flink.launchers import refuse_own_jobs
from surecount.cluster.flink.rest import Flink
from surecount.cluster.flink.run_ledger import Ledger, Run
from surecount.cluster.flink.snapshots import Folders
from surecount.errors import SurecountError
from surecount.history.generations import runs_of
from surecount.history.journal.reading import read_decided
from surecount.model.config import Job, Pipeline
from surecount.operate.lifecycle import prune
from surecount.operate.lifecycle.control import Control
from surecount.operate.lifecycle.file_changes import file_facts
from surecount.operate.lifecycle.life import Life
from surecount.operate.lifecycle.predecessor import refuse_beside_predecessor
from surecount.operate.lifecycle.restore import newest_snapshot
from surecount.operate.lifecycle.what_runs import WhatRuns

_KEPT_SNAPSHOTS = 5


@dataclass(frozen=True)
class Attempt:
    """The steps around a deploy of ``file``. The methods raise SurecountError."""

    what_runs: WhatRuns
    file: Path
    flink: Flink
    environment: dict[str, str]
    tell: Callable[[str], None]

    def run(self, deploy: Callable[[], None]) -> None:
        """Resume the jobs, deploy the file, and remove the snapshots that restarts have left behind."""
        self._resume()
        if held := [job.name for job in self._jobs() if self._is_held(job)]:
            self.tell(f"{' and '.join(held)} was stopped, and stays so until `surecount start` or `surecount deploy`")
            return
        try:
            deploy()
        except SurecountError as error:
            with suppress(SurecountError):
                self._resume()  # the deploy may have cancelled a job
            raise error.saying(f"{error.message}\n{self._what_runs()}") from error
        self.what_runs.pipeline(read_decided(self.pipeline))  # notes what runs, for a start with a broken file
        with suppress(SurecountError):  # the next attempt removes them
            self._prune()

    def stop(self) -> None:
        """Stop the jobs as they run, whatever the file says. Unlike a person's stop, this one ends with an attempt."""
        pipeline = self.what_runs.pipeline(read_decided(self.pipeline))
        control = Control(pipeline, self.file, self.flink, self.environment, on_note=self.tell)
        for job, path in control.stop(pipeline.jobs).items():
            self.tell(f"{job.name} stopped with {path}")

    @property
    def pipeline(self) -> Pipeline:
        """The last version of the file that could be read."""
        return self.what_runs.written

    def _is_held(self, job: Job) -> bool:
        return Ledger(Folders.of(self.flink).savepoints, job.name).is_held()

    def _resume(self) -> None:
        """Start each job that does not run as the run that has made its newest snapshot, with that run's code."""
        folders = Folders.of(self.flink)
        for job in self._jobs():
            if self.flink.running(job.name) is not None or self._is_held(job):
                continue
            ledger = Ledger(folders.savepoints, job.name)
            runs = folders.begun(ledger.runs())
            refuse_own_jobs([job.name], self.flink)
            refuse_beside_predecessor(job.name, runs, self.flink, folders, self.environment)
            if (snapshot := newest_snapshot(folders, runs, self.environment)) is None:
                continue
            if runs[-1].number != snapshot.run.number and self.flink.remembered(runs[-1].job_id) is None:
                ledger.refused(runs[-1], "its Flink has ended before its first checkpoint")
            try:
                job_id = self._start_as(snapshot.run, job, ledger)
            except SurecountError as error:  # the file may have the cure
                self.tell(f"{job.name} cannot resume as it was in run {snapshot.run.number}: {error.message}")
            else:
                self.tell(f"{job.name} resumes from {snapshot.path}, as job {job_id}")

    def _start_as(self, run: Run, job: Job, ledger: Ledger) -> str:
        pipeline, code = run.pipeline(self.pipeline), job_jars.archive(ledger, run)
        life = Life(pipeline, self.file, self.flink, self.environment, code=code, on_note=self.tell)
        started = life.start([pipeline.job(job.short_name)], parallelism=run.parallelism)
        return ", ".join(started.values())

    def _jobs(self) -> tuple[Job, ...]:
        """The jobs of the generation that answers, as its last run had them. The file may have others."""
        runs = runs_of(self.pipeline.name, read_decided(self.pipeline).current, self.flink)
        return runs[-1].pipeline(self.pipeline).jobs if runs else ()

    def _what_runs(self) -> str:
        with suppress(SurecountError):
            if (jobs := self._jobs()) and all(self.flink.running(job.name) for job in jobs):
                savepoints = Folders.of(self.flink).savepoints
                if file_facts(self.file, {job.short_name: Ledger(savepoints, job.name).runs() for job in jobs}).changes:
                    return f"{self.file.name} is not deployed, and the old version keeps running"
                return f"the jobs run, but the deploy of {self.file.name} is not complete"
        return f"{self.file.name} is not deployed, and its jobs do not all run"

    def _prune(self) -> None:
        """A savepoint that somebody has taken of a running job stays."""
        life = Life(self.pipeline, self.file, self.flink, self.environment)
        for job in self._jobs():
            runs = life.ledger(job).runs()
            of_stops = {run.stopped_with for run in runs}
            for old in prune.find(life, self.flink, job, _KEPT_SNAPSHOTS) if len(runs) > 1 else ():
                if old.what != "savepoint" or old.folder.uri in of_stops:
                    old.folder.remove()
