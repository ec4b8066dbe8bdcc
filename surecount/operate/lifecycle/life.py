"""Submit, savepoint, stop, start and rescale the jobs of a pipeline."""

from __future__ import annotations

import logging
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import ExitStack, contextmanager, nullcontext
from dataclasses import dataclass
from pathlib import Path

from surecount._util.waiting import wait_until
from surecount._util.wording import plural
from surecount.cluster.flink import placement_rules
from surecount.cluster.flink.access import prove_ledgers, prove_restart
from surecount.cluster.flink.bounded import wait_for_end, wait_until_running
from surecount.cluster.flink.launch import WaitingClient
from surecount.cluster.flink.launchers import refuse_on_application
from surecount.cluster.flink.rest import Flink, FlinkJob
from surecount.cluster.flink.run_ledger import Ledger, Run, hash_of, newest, run_of
from surecount.cluster.flink.snapshots import Folders, Snapshot, latest, read
from surecount.cluster.flink.steps import OnStep, Step, ignore_step, noted
from surecount.errors import SurecountError
from surecount.history.defaults import continuing
from surecount.history.ledger import finished_run
from surecount.model.config import Job, Pipeline
from surecount.model.config.stored import config_of
from surecount.model.refusals import UNCHECKED, refuse
from surecount.operate.lifecycle import failing
from surecount.operate.lifecycle.restore import LATEST
from surecount.operate.lifecycle.start_plan import of_earlier_output
from surecount.operate.lifecycle.submit import build_successor, confirm, submit

OnNote = Callable[[str], None]
"""A callback that receives a warning that does not prevent a start. Further lines, after ``→``, say what to do."""

log_note: OnNote = logging.getLogger(__name__).warning

_END_TIMEOUT_S = 120.0


@dataclass(frozen=True)
class Submitted:
    """A job that runs or, if bounded, has finished. ``seconds`` is the time from its submission until then."""

    job: Job
    id: str
    state: str
    seconds: float


@dataclass(frozen=True)
class Listed:
    """A job's runs and snapshots, oldest first. ``newest`` is the snapshot that a start restores."""

    job: Job
    runs: list[Run]
    snapshots: list[Snapshot]
    newest: Snapshot | None


class Life:
    """The steps of a job's lifecycle. Programs use :class:`.Control`, which adds the start policy.

    This class is for a rollback, a backup or a fault, which must restart the job that it stopped whatever checks say.

    ``environment`` is that of Flink's command line. ``on_step`` is called before each step, and ``on_note`` with each
    warning. ``code`` is that of an earlier run, to start instead of the current code. If a command fails half way, its
    SurecountError says which jobs are stopped. The methods take jobs of ``pipeline``.
    """

    def __init__(
        self,
        pipeline: Pipeline,
        file: Path,
        flink: Flink,
        environment: dict[str, str],
        on_step: OnStep = ignore_step,
        code: bytes | None = None,
        *,
        on_note: OnNote = log_note,
    ) -> None:
        self._pipeline, self._file, self._flink, self._environment = pipeline, file, flink, environment
        self._on_step, self._on_note = on_step, on_note
        self._code = code

    def _prepare(
        self, jobs: Sequence[Job], parallelism: int | None, accepted: Collection[str], *, from_nothing: bool = False
    ) -> None:
        """Apply the start policy, before any job is started or stopped. This class has none."""

    def try_rules(self, jobs: Sequence[Job], accepted: Collection[str] = ()) -> None:
        """Try the rules that ``jobs`` are about to take. This class starts them untried."""

    def running(self, jobs: Sequence[Job]) -> dict[Job, FlinkJob]:
        """Find the ``jobs`` that run. Raises SurecountError if one of them runs twice."""
        found = {}
        for job in jobs:
            running = self._flink.all_running(job.name)
            if len(running) > 1:
                ids = ", ".join(one.id for one in running)
                raise SurecountError(
                    f"{job.name} runs {plural(len(running), 'times')}, as jobs {ids}: each writes everything",
                    "cancel all but the newest run in `surecount snapshots PIPELINE` (Flink's UI, or "
                    "`flink cancel ID`); `surecount audit` finds the duplicates",
                    exit_code=1,
                )
            if running:
                found[job] = running[0]
        return found

    def failing(self, jobs: Sequence[Job]) -> dict[Job, str]:
        """Find the running ``jobs`` that keep failing. Returns the cause by job.

        A job that has failed lately is watched until that is clear, for two minutes at most.
        """
        running = self.running(jobs)
        causes = {job: failing.cause_of_failing(self._flink, job, running[job].id) for job in running}
        return {job: cause for job, cause in causes.items() if cause is not None}

    def cancel(self, job: Job, job_id: str) -> None:
        """End a job that cannot take a savepoint. A start continues from its last checkpoint."""
        run = self._run(job, job_id)
        self._on_step(Step.CANCELLING.of(job.name))
        failing.cancel(self._flink, job_id)
        if run.snapshot is None and not self._folders().paths([run]):
            # It has committed nothing, so its rules apply to no record, and the next run is a first one again.
            self.ledger(job).refused(run, "it was cancelled before its first checkpoint")

    def savepoint(self, jobs: Sequence[Job]) -> dict[Job, str]:
        """Take a savepoint of each job while it runs on. Returns paths by job."""
        return {job: self._savepoint(job, running, stop=False) for job, running in self._all_running(jobs).items()}

    def stop(self, jobs: Sequence[Job]) -> dict[Job, str]:
        """Stop each running job with a savepoint, without draining it. Returns paths by job.

        Jobs that were stopped with a savepoint before are included. When this returns, everything that the jobs have
        written is committed. No job is stopped unless all their ledgers can be written.
        """
        refuse_on_application(self._flink)
        running = self.running(jobs)
        with noted(not_stopped(running)) if running else nullcontext():
            prove_ledgers(self._folders(), [job.name for job in running])
        stopped = {
            job: self._end(job, running[job]) if job in running else self._savepoint_of_stopped(job) for job in jobs
        }
        found = {job: path for job, path in stopped.items() if path is not None}
        if not found:
            self._all_running(jobs)
        return found

    def submit(
        self,
        jobs: Sequence[Job],
        *,
        parallelism: int = 1,
        bounded: bool = False,
        snapshot: str | None = None,
        accepted: Collection[str] = (),
        wait: Callable[[Job, str], float] | None = None,
        on_submitted: Callable[[Submitted], None] = lambda _: None,
    ) -> list[Submitted]:
        """Submit ``jobs`` in their order, by default from nothing. Wait until each runs or, if ``bounded``, has ended.

        ``wait`` replaces the wait for a bounded job, for example to show progress: it receives the job and its id, and
        returns seconds. Errors of unbounded relays are raised after the other jobs were started.
        """
        # Bounded jobs run one after the other, so they need the slots of one.
        self._prepare(jobs[:1] if bounded else jobs, parallelism, accepted, from_nothing=snapshot is None)
        if snapshot is None:
            for job in jobs:
                refuse(of_earlier_output(self._pipeline, job))
        self.try_rules(jobs, accepted)
        done: list[Submitted] = []
        troubles = Troubles()
        for job in jobs:
            # A relay may fail while other jobs continue, but a bounded run without its records would be incomplete.
            with nullcontext() if bounded else troubles.of(job):
                job_id = self._submit(job, snapshot, parallelism, accepted, bounded=bounded)
                if bounded:
                    confirm(job, self._flink, job_id, self._on_step)
                    later = ", ".join(other.name for other in jobs[len(done) + 1 :])
                    with noted(f"not submitted: {later}") if later else nullcontext():
                        seconds = (wait or self._wait_for_end)(job, job_id)
                    finished_run(job, self._flink)  # records it
                else:
                    seconds = self._await_start(job, job_id)
                done.append(Submitted(job, job_id, self._flink.state(job_id), seconds))
                on_submitted(done[-1])
        troubles.check([submitted.job for submitted in done])
        return done

    def start(
        self,
        jobs: Sequence[Job],
        *,
        snapshot: str = LATEST,
        parallelism: int | None = None,
        accepted: Collection[str] = (),
        waiting: WaitingClient | None = None,
    ) -> dict[Job, str]:
        """Start each job that does not run, from ``snapshot``, by default its newest. Returns job ids by job.

        ``parallelism`` defaults to that of the job's last run. Errors of relays are raised after the other jobs were
        started. ``waiting`` is the client of :meth:`successor`.
        """
        self._prepare(jobs, parallelism, accepted)
        running = self.running(jobs)
        for job, one in running.items():
            self._check_running(job, one)
        self.try_rules([job for job in jobs if job not in running], accepted)
        ids = {}
        troubles = Troubles()
        for job in jobs:
            if job not in running:
                with troubles.of(job):
                    ids[job] = self._start(job, snapshot, parallelism, accepted, waiting)
                    self._note_other_version(job)
        troubles.check(ids)
        return ids

    def rescale(self, jobs: Sequence[Job], parallelism: int, accepted: Collection[str] = ()) -> dict[Job, str]:
        """Stop each job that has another parallelism, and restart it from its savepoint. Returns job ids by job."""
        self._prepare(jobs, parallelism, accepted)
        running = self._all_running(jobs, f"`surecount start --parallelism {parallelism}` starts what is stopped")
        running = {job: found for job, found in running.items() if self._parallelism(job) != parallelism}
        most = self._pipeline.state.max_parallelism
        if parallelism > most:
            raise SurecountError(f"--parallelism {parallelism} is more than state.max_parallelism, {most}")
        needed = sum(parallelism - self._parallelism(job) for job in running)
        if needed > (free := self._flink.free_slots()):
            raise SurecountError(
                f"{needed} more slots are needed, but {free} are free", "add TaskManagers or slots first", exit_code=1
            )
        self.try_rules([*running], accepted)
        ids = {}
        for job, old in running.items():
            self._run(job, old.id)  # refuses a job that the ledger does not know
            # The old relay ran without knowing whether its next records still exist, so the new one may start without.
            known = [UNCHECKED] if job.is_relay else []
            self._on_note(f"{job.name} will restart from a savepoint; it counts nothing meanwhile, and then catches up")
            with self.successor(job, parallelism) as waiting:
                path = self._stop(job, old)
                with noted(
                    f"{old.name} is stopped, with savepoint {path}; `surecount start --parallelism {parallelism}` "
                    "starts it, unless another command has"
                ):
                    ids[job] = self._start(job, path, parallelism, [*accepted, *known], waiting)
        return ids

    @contextmanager
    def successor(self, job: Job, parallelism: int | None) -> Iterator[WaitingClient]:
        """Build the next job while the present one runs, and prove that the storage lets it start.

        Errors show before the stop, and the pause is shorter.
        """
        self._on_step(Step.BUILDING.of(job.name))
        building = build_successor(
            self._pipeline, self._file, self._flink, self._environment, job, parallelism or self._parallelism(job)
        )
        with ExitStack() as stack:
            with noted(not_stopped([job])):
                prove_ledgers(self._folders(), [job.name])  # at once, since the build takes seconds
                waiting = stack.enter_context(building)
                self.prove_restart([job])
            yield waiting

    def prove_restart(self, jobs: Sequence[Job]) -> None:
        """Prove that the storage lets running ``jobs`` be stopped and started again. Raises SurecountError."""
        self._on_step(f"testing the storage of {self._pipeline.name}")
        prove_restart(self._flink, self._environment, {job.name: self.ledger(job).runs() for job in jobs})

    def snapshots(self, job: Job) -> Listed:
        """List the snapshots of a job."""
        runs = self.ledger(job).runs()
        folders = self._folders()
        snapshots = read(lambda: folders.paths(runs), self._environment)
        return Listed(job, runs, snapshots, latest(folders.begun(runs), snapshots))

    def _all_running(self, jobs: Sequence[Job], hint: str = "see `surecount jobs`") -> dict[Job, FlinkJob]:
        running = self.running(jobs)
        if missing := [job.name for job in jobs if job not in running]:
            raise SurecountError(f"{', '.join(missing)} does not run", hint, exit_code=1)
        return running

    def _check_running(self, job: Job, running: FlinkJob) -> None:
        """Raise SurecountError if a start must not leave this job as it is."""
        last = newest(self.ledger(job).runs())
        if last is None or last.job_id != running.id:
            known = (
                f"the ledger's newest run is {last.number}, job {last.job_id}" if last else "the ledger knows no run"
            )
            raise SurecountError(
                f"{job.name} runs as job {running.id}, but {known}",
                "cancel that job (Flink's UI, or `flink cancel ID`), then `surecount start` again",
                exit_code=1,
            )

    def _savepoint(self, job: Job, running: FlinkJob, *, stop: bool) -> str:
        self._on_step((Step.STOPPING if stop else Step.SAVEPOINT).of(job.name))
        wait_until_running(self._flink, running.id)  # during a failover Flink refuses savepoints
        timeout_s = self._pipeline.checkpoint.timeout / 1000 + 10
        state = "may have stopped, see `surecount jobs`" if stop else "continues as before"
        with noted(f"{job.name} {state}"):
            return self._flink.savepoint(running.id, timeout_s, stop=stop)

    def _end(self, job: Job, running: FlinkJob) -> str:
        """End a job for :meth:`stop`, and return the snapshot to continue from."""
        return self._stop(job, running)

    def _stop(self, job: Job, running: FlinkJob) -> str:
        run = self._run(job, running.id)
        path = self._savepoint(job, running, stop=True)
        # The job ends after its sinks have committed.
        ended = ("FINISHED", "FAILED", "CANCELED")
        wait_until(lambda: self._flink.state(running.id) in ended, _END_TIMEOUT_S, f"{running.name} to end")
        if (state := self._flink.state(running.id)) != "FINISHED":
            raise SurecountError(f"{running.name} is {state}: {self._flink.cause(running.id)}", exit_code=1)
        self._on_step(Step.STOPPED.of(running.name))
        with noted(f"{running.name} is stopped, with savepoint {path}; `surecount start` starts it"):
            self.ledger(job).stopped(run, path)
        return path

    def _savepoint_of_stopped(self, job: Job) -> str | None:
        """The savepoint with which a job was stopped. None if it ended in another way.

        If the command that stopped the job was killed before it noted the savepoint, note it now.
        """
        last = newest(self._folders().begun(self.ledger(job).runs()))
        if last is None or last.stopped_with or last.bounded or self._flink.remembered(last.job_id) != "FINISHED":
            return last.stopped_with if last else None
        found = self.snapshots(job).newest
        if found is None or found.run.job_id != last.job_id or not found.savepoint:
            return None
        self._on_step(Step.STOPPED.of(job.name))
        self.ledger(job).stopped(last, found.path)
        return found.path

    def _start(
        self, job: Job, snapshot: str, parallelism: int | None, accepted: Collection[str], waiting: WaitingClient | None
    ) -> str:
        job_id = self._submit(job, snapshot, parallelism or self._parallelism(job), accepted, waiting=waiting)
        self._await_start(job, job_id)
        return job_id

    def _submit(
        self,
        job: Job,
        snapshot: str | None,
        parallelism: int,
        accepted: Collection[str],
        *,
        bounded: bool = False,
        waiting: WaitingClient | None = None,
    ) -> str:
        if snapshot is not None and snapshot != LATEST:
            snapshot = self._folders().uri_of(snapshot)
        return submit(
            self._pipeline, self._file, self._flink, self._environment,
            job=job, parallelism=parallelism, bounded=bounded, snapshot=snapshot, accepted=accepted, code=self._code,
            waiting=waiting, on_step=self._on_step,
        )  # fmt: skip

    def _note_other_version(self, job: Job) -> None:
        """Warn if the run that was submitted is one that another command had recorded with other settings."""
        last = newest(self.ledger(job).runs())
        if last is None or self._code is not None:
            return
        has_other_settings = last.config_hash != hash_of(config_of(continuing(self._pipeline, [last])))
        if has_other_settings or placement_rules.conflict(self._pipeline, job, last):
            self._on_note(
                f"another command started run {last.number} of {job.name} with another version of the pipeline "
                "file\n  → `surecount deploy` applies the present version"
            )

    def _wait_for_end(self, job: Job, job_id: str) -> float:
        return wait_for_end(self._flink, job_id, lambda _: None, job=job, on_note=self._on_note)

    def _await_start(self, job: Job, job_id: str) -> float:
        """Wait until a submitted job runs, and confirm that it is the only one. Returns the seconds of the wait."""
        self._on_step(Step.AWAITING.of(job.name))
        seconds = wait_until_running(self._flink, job_id)
        confirm(job, self._flink, job_id, self._on_step)
        return seconds

    def _parallelism(self, job: Job) -> int:
        last = newest(self.ledger(job).runs())
        return last.parallelism if last else 1

    def _run(self, job: Job, job_id: str) -> Run:
        found = run_of(self.ledger(job).runs(), job_id)
        if found is None:
            raise SurecountError(
                f"the ledger does not know job {job_id}, which runs as {job.name}",
                "surecount did not start it; stop it in Flink's UI, or with `flink cancel ID`",
            )
        return found

    def ledger(self, job: Job) -> Ledger:
        """The run ledger of a job."""
        return Ledger(self._folders().savepoints, job.name)

    def _folders(self) -> Folders:
        return Folders.of(self._flink)


class Troubles:
    """Errors of relays, to be raised after the pipeline's other jobs have been started."""

    def __init__(self) -> None:
        self._found: list[SurecountError] = []

    @contextmanager
    def of(self, job: Job) -> Iterator[None]:
        """Keep an error of a relay for later. Let an error of another job pass."""
        try:
            yield
        except SurecountError as error:
            if not job.is_relay:
                raise
            self._found.append(error)

    def check(self, started: Collection[Job]) -> None:
        """Raise the errors that were kept, with the names of the ``started`` jobs."""
        if not self._found:
            return
        names = ", ".join(job.name for job in started) or "nothing"
        messages = "\n".join(error.message for error in self._found)
        first = self._found[0]
        first.exit_code = 1
        raise first.saying(f"{messages}\n{names} was started") from first


def not_stopped(jobs: Collection[Job]) -> str:
    """The state of jobs after an error that came before their stop, for :func:`noted`."""
    return f"{', '.join(job.name for job in jobs)} {'was' if len(jobs) == 1 else 'were'} not stopped"
