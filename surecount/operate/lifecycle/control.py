"""The start policy: what commands and programs check before they start a job."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import replace

from surecount._util import clock
from surecount._util.waiting import WaitTimeoutError
from surecount.answers.view import places
from surecount.answers.view.memory import memories_of
from surecount.cluster.flink.launch import WaitingClient
from surecount.cluster.flink.launchers import refuse_on_application, refuse_own_jobs
from surecount.cluster.flink.rest import Flink, FlinkJob
from surecount.cluster.flink.snapshots import Folders
from surecount.cluster.flink.steps import Step
from surecount.cluster.flink.subtasks import Subtasks
from surecount.cluster.kafka import topics
from surecount.errors import SurecountError
from surecount.history.defaults import note_of_defaults
from surecount.history.evidence import doubts
from surecount.history.evidence.input.witnesses import Witnesses
from surecount.history.journal.generations import check_not_outdated
from surecount.history.journal.log import Journal
from surecount.history.journal.reading import DamagedError, read_journal
from surecount.history.ledger import history
from surecount.model.config import Job, Pipeline
from surecount.model.refusals import FAILS_TRIAL, OF_COMMANDS, Spelling, check_codes
from surecount.operate.doctor import Row, check_start, refuse_failed
from surecount.operate.lifecycle import placing
from surecount.operate.lifecycle.failing import FailingError, await_checkpoint
from surecount.operate.lifecycle.life import Life, OnNote, log_note
from surecount.operate.lifecycle.namesakes import refuse_namesakes
from surecount.operate.lifecycle.restore import newest_snapshot
from surecount.operate.lifecycle.submit import confirm
from surecount.operate.lifecycle.upgrade import Upgrade, refused
from surecount.operate.lifecycle.upgrade_plan import Plan

_START_S = 120.0


def chosen_jobs(pipeline: Pipeline, name: str | None, snapshot: str | None = None) -> tuple[Job, ...]:
    """Return the job of ``--job``, or all jobs; the path of a ``snapshot`` needs a single job."""
    known = [job.short_name for job in pipeline.jobs]
    if name is not None and name not in known:
        raise SurecountError(f"--job {name}: the pipeline has no such job", f"its jobs: {', '.join(known)}")
    jobs = pipeline.jobs if name is None else (pipeline.job(name),)
    if snapshot is not None and len(jobs) > 1:
        raise SurecountError(
            "--from PATH is the snapshot of one job, and the pipeline has several",
            f"add --job {' or '.join(known)}",
        )
    return jobs


def prepare(
    pipeline: Pipeline,
    flink: Flink,
    environment: Mapping[str, str],
    jobs: Sequence[Job],
    parallelism: int | None,
    accepted: Collection[str] = (),
    on_note: OnNote = log_note,
) -> None:
    """Check that ``jobs`` can start, and create the pipeline's missing output topics.

    Raises SurecountError if a source topic is missing, if one of the doctor's checks fails, if a job of the same
    name runs that is not in the run ledger, or if state has another placement. ``accepted`` has the codes of refusals
    to ignore. Without a ``parallelism``, each job takes that of its last run. One that a job cannot use gets a note.
    """
    check_codes("start", accepted)
    refuse_on_application(flink)
    check_pipeline(pipeline, on_note)
    refuse_lost_input(pipeline, flink, accepted, on_note)
    with ThreadPoolExecutor(1) as pool:
        namesakes = pool.submit(refuse_namesakes, pipeline, flink, environment, jobs, accepted)  # takes seconds
        rows = check_start(pipeline, flink, environment, jobs, parallelism, accepted)
        refuse_failed(rows)
        for row in rows:
            on_note(note_of(row))
        namesakes.result()
    refuse_own_jobs([job.name for job in jobs], flink)
    folders = Folders.of(flink)
    placing.refuse_other_placement(pipeline, folders, jobs)
    topics.ensure_outputs(pipeline)
    if parallelism is not None and parallelism > 1:
        for job, subtasks in placing.subtasks(pipeline, folders, jobs, parallelism).items():
            if subtasks.is_too_many:
                on_note(f"{subtasks.describe(job.name)}\n  → {subtasks.fix}")


def check_pipeline(pipeline: Pipeline, on_note: OnNote = log_note) -> None:
    """Raise SurecountError if a source topic is missing, or if a rebuild has replaced the file's generation."""
    refuse_outdated(pipeline)
    for note in topics.check_sources(pipeline):
        on_note(f"{note}\n  → the relay starts to read when it exists")


def refuse_outdated(pipeline: Pipeline) -> None:
    """Raise SurecountError if a rebuild has replaced the file's generation. A damaged journal keeps no job down."""
    with suppress(DamagedError):
        check_not_outdated(pipeline, read_journal(pipeline, if_allowed=True))


def refuse_lost_input(
    pipeline: Pipeline,
    flink: Flink,
    accepted: Collection[str],
    on_note: OnNote = log_note,
    spelling: Spelling = OF_COMMANDS,
) -> None:
    """Raise SurecountError if the journal or the subtotals remember more than Kafka has. A view gets only a note."""
    try:
        known = history(pipeline, flink)
    except SurecountError:  # the doctor's checks say what Flink lacks
        return
    journal = Journal()
    with suppress(DamagedError):
        journal = read_journal(pipeline, if_allowed=True)
    views = [] if known else memories_of(pipeline)
    witnesses = Witnesses(pipeline, known, journal, views, Folders.of(flink).savepoints)
    doubts.check_accepted(witnesses.of_start(), accepted, anyway="start", spelling=spelling)
    for gap in witnesses.of_views():
        on_note(f"{gap.why}\n  → {gap.hint}")


def note_of(row: Row) -> str:
    """The findings of a check that is not ok, and their fixes."""
    lines = [f"{row.check.id}: {finding.seen}" for finding in row.notable]
    return "\n".join([*lines, *(f"  → {fix}" for fix in row.mends)])


def _of_failing(plan: Plan, cause: str) -> Plan:
    change = f"it keeps failing, so it is cancelled, and continues from its last checkpoint: {cause}"
    return replace(plan, changes=(change, *plan.changes), downtime=None, failure=cause)


class Control(Life):
    """Control a pipeline's jobs as the commands do: :func:`prepare` runs before any job is started or replaced.

    A submit from nothing also warns if most of the first records are rejected. A start has succeeded once the job
    has completed a checkpoint. :meth:`stop` and :meth:`upgrade` cancel a job that keeps failing.
    """

    def plans(self, jobs: Sequence[Job], parallelism: int | None = None) -> list[Plan]:
        """Plan the upgrade of each job, like :meth:`Upgrade.plans`. One that keeps failing is always replaced."""
        plans = self._upgrade().plans(jobs, parallelism)
        causes = self.failing(jobs)
        return [_of_failing(plan, causes[plan.job]) if plan.job in causes else plan for plan in plans]

    def try_rules(self, jobs: Sequence[Job], accepted: Collection[str] = ()) -> None:
        """Try new rules on the newest records, as each start and upgrade does. It changes nothing.

        Raises SurecountError with examples if the shipped code rejects what the old rules count.
        """
        if jobs and FAILS_TRIAL not in accepted:
            from surecount.operate.lifecycle.new_rules import try_new_rules  # it loads the decoder

            self._on_step(f"trying the rules of {self._pipeline.name} on the newest records")
            try_new_rules(self._pipeline, self._file, self._folders(), jobs, self._on_note)

    def subtasks(self, jobs: Sequence[Job], parallelism: int) -> dict[Job, Subtasks]:
        """Say how many subtasks each job can use, and how a parallelism divides its buckets. Relays have none."""
        return placing.subtasks(self._pipeline, self._folders(), jobs, parallelism)

    def upgrade(
        self, plans: Sequence[Plan], *, within_s: float, parallelism: int | None = None, accepted: Collection[str] = ()
    ) -> dict[Job, str]:
        """Check the jobs that change, then upgrade them like :meth:`Upgrade.run`."""
        refused(plans)
        changing = [plan for plan in plans if plan.changes]
        if not changing:
            return {}
        self._prepare([plan.job for plan in changing], parallelism, accepted)
        self.try_rules([plan.job for plan in changing], accepted)
        return self._upgrade().run(changing, within_s=within_s, parallelism=parallelism, accepted=accepted)

    def _start(
        self, job: Job, snapshot: str, parallelism: int | None, accepted: Collection[str], waiting: WaitingClient | None
    ) -> str:
        if not job.is_relay and (note := note_of_defaults(self._pipeline, job.name, self.ledger(job).runs())):
            self._on_note(note)
        return super()._start(job, snapshot, parallelism, accepted, waiting)

    def _await_start(self, job: Job, job_id: str) -> float:
        """Also wait for a checkpoint. A job that keeps failing is cancelled, so that the command can be repeated."""
        if job.is_relay:  # it may start while its cluster is down
            return super()._await_start(job, job_id)
        began = clock.monotonic()
        self._on_step(Step.AWAITING.of(job.name))
        confirm(job, self._flink, job_id)  # at once: a second job must not reach a checkpoint
        try:
            await_checkpoint(self._flink, job, job_id, _START_S + self._pipeline.checkpoint.timeout / 1000)
        except FailingError as error:
            self.cancel(job, job_id)
            raise error.saying(f"{error.message}\n{job.name} does not run") from error
        except WaitTimeoutError as error:
            raise SurecountError(
                f"{error.message}\n{job.name} still runs, as job {job_id}, but has committed nothing",
                "`surecount status` says what it waits for",
                exit_code=1,
            ) from error
        confirm(job, self._flink, job_id, self._on_step)
        return clock.monotonic() - began

    def _check_running(self, job: Job, running: FlinkJob) -> None:
        super()._check_running(job, running)
        if cause := self.failing([job]).get(job):
            raise SurecountError(
                f"{job.name} keeps failing: {cause}",
                "it continues once the cause is gone; `surecount deploy` restarts it with the present file and code",
                exit_code=1,
            )

    def stop_for_good(self, jobs: Sequence[Job]) -> dict[Job, str]:
        """As :meth:`stop`, for a person: `serve --with-job` does not start these jobs again."""
        stopped = self.stop(jobs)
        for job in stopped:
            self.ledger(job).hold()
        return stopped

    def _end(self, job: Job, running: FlinkJob) -> str:
        """The snapshot of a job that keeps failing is its last checkpoint, and empty if it has none."""
        cause = self.failing([job]).get(job)
        if cause is None:
            return super()._end(job, running)
        self.cancel(job, running.id)
        self._on_note(
            f"{job.name} kept failing, and was cancelled without a savepoint: {cause}\n"
            "  → `surecount start` continues from its last snapshot, and commits the output up to there"
        )
        last = newest_snapshot(self._folders(), self.ledger(job).runs(), self._environment)
        return last.path if last else ""

    def _upgrade(self) -> Upgrade:
        return Upgrade(self._pipeline, self._file, self._flink, self._environment, self._on_step)

    def _prepare(
        self, jobs: Sequence[Job], parallelism: int | None, accepted: Collection[str], *, from_nothing: bool = False
    ) -> None:
        pipeline = places.located(self._pipeline, self._file)
        prepare(pipeline, self._flink, self._environment, jobs, parallelism, accepted, self._on_note)
        if from_nothing:
            from surecount.operate.lifecycle import rejected  # it loads the decoder, which only a first start needs

            if warning := rejected.warning_of_topics(self._pipeline, self._file, accepted):
                self._on_note(warning)
