"""The steps of a deploy, from its plan to the last recount."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from surecount.cluster.flink.code import check_decode, users_code
from surecount.cluster.flink.launchers import is_application
from surecount.cluster.flink.rest import Flink
from surecount.cluster.flink.run_ledger import TakenError
from surecount.cluster.kafka import topic_plan
from surecount.errors import SurecountError
from surecount.fates.rejects.replay import replay
from surecount.fates.rejects.targets import NOT_CHOSEN
from surecount.feed.send import topic_plan as send_plan
from surecount.history.cuts.aligned_cut import take_cut
from surecount.history.defaults import with_ids_of_job
from surecount.history.evidence.rules import WINDOW
from surecount.history.generations import runs_of
from surecount.history.journal import removals
from surecount.history.journal import topic_plan as journal_plan
from surecount.history.journal.generations import check_not_outdated
from surecount.history.journal.log import Journal
from surecount.history.journal.reading import read_decided, read_journal
from surecount.history.journal.writing import end_books
from surecount.history.ledger import history
from surecount.history.periods.bounds import parse_time, shown, zone_of
from surecount.history.retired import with_retired
from surecount.history.versions import NO_PAST
from surecount.history.zones import with_rules_of_job
from surecount.model.config import Job, Pipeline
from surecount.model.refusals import FAILS_TRIAL, TAKES_OUT, check_codes
from surecount.model.spec import MAX_EVENT_TIME_MS
from surecount.operate.amend import recount
from surecount.operate.amend.moves import consent
from surecount.operate.amend.void_request import check_reason
from surecount.operate.amend.weights import Weights
from surecount.operate.deploy.accepted_rejects import AcceptedRejects, accepted_rejects
from surecount.operate.deploy.jobs import Action, JobPlanner, JobStep, later_jobs, next_generation
from surecount.operate.deploy.numbers import REJECTS, Numbers
from surecount.operate.deploy.observer import DeployObserver
from surecount.operate.deploy.plan import Deployed, DeployPlan
from surecount.operate.deploy.restating import NOW, Restating
from surecount.operate.lifecycle.control import Control
from surecount.operate.lifecycle.new_rules import RejectingError
from surecount.operate.lifecycle.upgrade import default_within_s
from surecount.operate.rebuild import switching
from surecount.operate.rebuild.jobs import Jobs
from surecount.operate.rebuild.observer import Observer
from surecount.operate.rebuild.outcome import Rebuilt

_REASON = "a deploy has changed the rules"
_SOURCE_PARTITIONS = 4


@dataclass(frozen=True)
class DeployOptions:
    """The options of ``surecount deploy``. ``since`` is a time or ``now``; by default it restates the unbilled time.

    ``accept`` has codes of a recount, a rebuild or a start.
    """

    reason: str | None = None
    since: str | None = None
    parallelism: int | None = None
    dry_run: bool = False
    accept: Collection[str] = ()

    def check(self, pipeline: Pipeline) -> None:
        """Raise SurecountError for wrong usage."""
        self.since_ms(pipeline)
        check_codes("deploy", self.accept)
        if self.reason is not None:
            check_reason(self.reason, "say why the pipeline changes")
        most = pipeline.state.max_parallelism
        if (self.parallelism or 1) > most:
            raise SurecountError(f"--parallelism {self.parallelism} is more than state.max_parallelism, {most}")

    def since_ms(self, pipeline: Pipeline) -> int | None:
        """The event time from which to restate, if one is given. For ``now`` it is after all events."""
        if self.since is None:
            return None
        if self.since == NOW:
            return MAX_EVENT_TIME_MS
        return max(0, parse_time("--from", self.since, zone_of(pipeline), pipeline.spec().aggregates))


def deploy(
    pipeline: Pipeline,
    file: Path,
    flink: Flink,
    environment: Mapping[str, str],
    options: DeployOptions,
    observer: DeployObserver | None = None,
) -> Deployed:
    """Make the jobs and the numbers follow the pipeline. Raises SurecountError; a refusal has exit code 1."""
    options.check(pipeline)
    check_decode(file, pipeline)
    return _Deploy(pipeline, file, flink, dict(environment), options, observer or DeployObserver()).run()


class _TriedControl(Control):
    """The deploy has tried the rules before it has changed anything."""

    def try_rules(self, jobs: Sequence[Job], accepted: Collection[str] = ()) -> None:
        pass


@dataclass(frozen=True)
class _Deploy:
    pipeline: Pipeline
    file: Path
    flink: Flink
    environment: dict[str, str]
    options: DeployOptions
    observer: DeployObserver

    def run(self) -> Deployed:
        with self.observer.working("planning"):
            journal, runs = self._journal(), self._numbers_of_runs()
            # The run ledger is asked first: to find a removal, the whole topic of periods is read.
            has_run = not journal.entries or runs_of(self.pipeline.name, journal.current, self.flink)
            removal = None if has_run else removals.of_generation(self.pipeline, journal, journal.current)
            if removal is None:
                deploying, plan = self, self._plan(journal)
            elif removal.is_continued_by(self.pipeline):
                deploying, plan = self, self._continuing_plan(journal, removal)
            else:
                deploying = self._as_first_generation()
                plan = DeployPlan(1, deploying._planner().steps(), ends_books=journal)
        return deploying._carry_out(plan, runs)

    def _continuing_plan(self, journal: Journal, removal: removals.Removal) -> DeployPlan:
        """Only a rebuild keeps out what is void, and compares itself with the statements."""
        reasons = [
            "a removed pipeline of this name has counted these raw records, so its voids, dismissals and closed "
            "periods still hold"
        ]
        if self.pipeline.generation > removal.generation:
            return DeployPlan(self.pipeline.generation, rebuild=reasons)
        return self._rebuild_plan((), reasons, journal, after=removal.generation)

    def _as_first_generation(self) -> _Deploy:
        if self.pipeline.generation > 1 and self.pipeline.is_stated("generation"):
            problem = f"{self.file.name} has generation {self.pipeline.generation}, but new books begin with the first"
            raise SurecountError(problem, "remove the line `generation`; then run the same command again", exit_code=1)
        return replace(self, pipeline=self.pipeline.with_generation(1))

    def _numbers_of_runs(self) -> Counter[str]:
        """How many runs each job has had so far, by its short name."""
        jobs = [job.short_name for job in self.pipeline.jobs]
        return Counter(
            {job: len(runs_of(self.pipeline.name, self.pipeline.generation, self.flink, job)) for job in jobs}
        )

    def _carry_out(self, plan: DeployPlan, runs: Counter[str]) -> Deployed:
        """``runs`` are the numbers of runs that the plan has seen."""
        self.observer.planned(plan)
        done = Deployed(plan, self.options.dry_run)
        if plan.rebuild:
            if not self.options.dry_run:
                self.observer.confirm()
            done.rebuilt = self._rebuild(plan)
            return done
        # 1. Whatever can refuse does so while the old jobs still run.
        can_count = not self._is_between_jobs(plan)
        done.rehearsals = self._rehearse(plan if can_count else replace(plan, restatements=()))
        if plan.restatements and not can_count:
            self.observer.note(f"the past can be counted only when {self.pipeline.aggregate_job.name} runs again")
        if self.options.dry_run:
            return done
        if plan.steps:
            self.observer.confirm()
            if self._numbers_of_runs() - runs:  # a rehearsal takes minutes, and a person may take hours
                raise TakenError(
                    f"another command has started a job of {self.pipeline.name} since this plan; nothing was changed",
                    "run the same command again",
                )
        # 2. The jobs.
        if plan.ends_books is not None:
            end_books(self.pipeline, plan.ends_books)
        if plan.old_jobs:
            self._generation_jobs().stop_earlier()
        self._run_jobs(plan.job_steps, done)
        # 3. The numbers. The ledger then knows that all other rules which are left are meant to stay.
        ledger = self._control().ledger(self.pipeline.aggregate_job)
        numbers = self._numbers(self._journal())
        if numbers.since_ms is not None and (numbers.left_by_from() or self._lifts_earlier_from(numbers)):
            ledger.restate_from(numbers.since_ms)
        if plan.steps:
            # A further run is another deploy's, or a killed one's. The rehearsal has not seen what that has counted.
            is_rehearsed = bool(done.rehearsals) and (self._numbers_of_runs() - runs).total() <= len(plan.job_steps)
            self._follow_with_numbers(numbers, done, is_rehearsed=is_rehearsed)
            numbers = self._numbers(self._journal())
        if numbers.has_undecided and not numbers.restatements():
            ledger.end_deploy()
        return done

    def _plan(self, journal: Journal) -> DeployPlan:
        pipeline = self.pipeline
        if pipeline.generation > journal.current:
            return DeployPlan(pipeline.generation, rebuild=[f"the file has generation {pipeline.generation}"])
        planner = self._planner()
        jobs = planner.steps()
        if misfits := [refusal.message for step in jobs for refusal in step.plan.refusals]:
            return self._rebuild_plan(jobs, misfits, journal)
        numbers = self._numbers(journal)
        restatements = numbers.restatements()
        if names := [span.aggregate for span, parts in restatements if WINDOW in parts]:
            reasons = [f"aggregate {name!r} had other windows, which a recount cannot restate" for name in names]
            return self._rebuild_plan(jobs, reasons, journal)
        planner.check_launched()
        for name in later_jobs(pipeline, self.flink):
            self.observer.note(f"{name} runs for a rebuild that this file does not need; cancel it in Flink's UI")
        is_changing = any(step.action != Action.NOTHING and step.plan.changes for step in jobs)
        rejects = accepted_rejects(numbers.pipeline, numbers.history, journal, is_changing=is_changing)
        needs_recount = self._would_withhold(numbers, rejects)
        return DeployPlan(
            pipeline.generation,
            jobs,
            old_jobs=[job.name for job in self._generation_jobs().to_stop()],
            rejects=rejects,
            restatements=numbers.restatements(with_rejects=True) if needs_recount else restatements,
            left=numbers.left_by_from(),
            before_all_ms=numbers.before_all_ms if restatements or needs_recount else 0,
        )

    def _would_withhold(self, numbers: Numbers, rejects: AcceptedRejects) -> bool:
        """Whether a replay cannot tell of some accepted rejects that their events do not count yet."""
        if not rejects.reasons:
            return False
        return bool(replay(numbers.pipeline, [*rejects.reasons], dry_run=True, history=numbers.history).withheld)

    def _rebuild_plan(
        self, jobs: Sequence[JobStep], reasons: Sequence[str], journal: Journal, after: int = 1
    ) -> DeployPlan:
        generation = next_generation(self.pipeline, self.file, self.flink, journal, after).generation
        has_launcher = is_application(self.flink.settings())
        if self.pipeline.is_stated("generation") or has_launcher:
            hint = f"write `generation = {generation}` below `name` in {self.file.name}"
            if not has_launcher:
                hint = f"remove the line `generation` from {self.file.name}, or raise it to {generation}"
            problem = f"the change needs a new generation: {'; '.join(reasons)}"
            raise SurecountError(problem, f"{hint}; then run the same command again", exit_code=1)
        return DeployPlan(generation, jobs, rebuild=[*dict.fromkeys(reasons)])

    def _is_between_jobs(self, plan: DeployPlan) -> bool:
        """Whether ingest runs, and a killed deploy has left the aggregate job stopped. No count fits both then."""
        actions = {step.job.kind: step.action for step in plan.jobs}
        if (actions.get("ingest"), actions.get("aggregate")) != (Action.NOTHING, Action.START):
            return False
        return not self._control().ledger(self.pipeline.aggregate_job).is_held()

    def _rehearse(self, plan: DeployPlan) -> list[recount.Recounted]:
        """Try the new rules on the newest records, and count the past by them. Raises each refusal."""
        rejecting = None
        try:
            # First, since it runs a new function in a process of its own.
            self._try_rules(plan.job_steps)
        except RejectingError as error:
            rejecting = error
        # If it refuses, it says more than the trial: how many records of which times, and the ways out.
        failing = [step.job.name for step in plan.job_steps if step.plan.failure is not None]
        rehearsals = replace(self._restating(), flink=self.flink.without_jobs(failing)).rehearse(plan.restatements)
        if rejecting is not None and TAKES_OUT not in self.options.accept:
            raise rejecting
        return rehearsals

    def _try_rules(self, steps: Sequence[JobStep]) -> None:
        def refuse(problem: str) -> None:
            hint = f"remove the cause; or deploy with --accept {FAILS_TRIAL}"
            raise SurecountError(f"nothing was changed, since {problem}", hint, exit_code=1)

        # A first job has no numbers to spoil, and its first checkpoint decides.
        is_first = any(step.action == Action.SUBMIT for step in steps)
        with self.observer.working("trying the rules") as on_step:
            on_note = self.observer.note if is_first else refuse
            control = Control(self.pipeline, self.file, self.flink, self.environment, on_step, on_note=on_note)
            control.try_rules([step.job for step in steps], self.options.accept)

    def _lifts_earlier_from(self, numbers: Numbers) -> bool:
        """Whether this ``--from`` restates windows that an earlier one has left."""
        earlier = numbers.history.get("aggregate", NO_PAST).restated_from
        return earlier is not None and numbers.since_ms is not None and numbers.since_ms < earlier.since_ms

    def _rebuild(self, plan: DeployPlan) -> Rebuilt:
        pipeline, dry_run = self.pipeline.with_generation(plan.generation), self.options.dry_run
        options = switching.Options(
            self.options.reason or _REASON,
            dry_run,
            self.options.parallelism,
            self.options.accept,
            since_ms=self.options.since_ms(self.pipeline),
        )
        # Whoever raises the generation asks for all of the past, and whoever is asked has seen the differences.
        if not (self.pipeline.generation == plan.generation or self.observer.asks):
            options = replace(options, check=self._check_closed_periods)
        with self.observer.rebuilding() as observer:
            rebuilt = switching.rebuild(pipeline, self.file, self.flink, self.environment, options, observer)
        if dry_run and rebuilt.plan is not None:
            rebuilt.plan.check(options.accept)
            consent.check(rebuilt.needs_consent, options.accept)
        return rebuilt

    def _check_closed_periods(self, found: Rebuilt) -> None:
        """Refuse a switch that would give adjustments to a closed period before ``--from``."""
        since_ms = self.options.since_ms(self.pipeline)
        closes = self._journal().periods
        unasked = []
        for period in found.periods:
            is_asked = since_ms is not None and since_ms <= closes[period.name].begin
            if not is_asked and any(totals["rows"] for totals in period.totals.values()):
                unasked.append(closes[period.name])
        if unasked:
            first = shown(min(close.begin for close in unasked), zone_of(self.pipeline))
            raise SurecountError(
                f"generation {found.generation} counts the closed period {', '.join(close.name for close in unasked)} "
                f"differently; its jobs keep running, and generation {self.pipeline.generation} still answers",
                f"to bill the differences as adjustments, run `surecount deploy PIPELINE --from {first} --yes`",
                exit_code=1,
            )

    def _run_jobs(self, steps: Sequence[JobStep], done: Deployed) -> None:
        if any(step.action == Action.SUBMIT for step in steps):
            self._submit(done)
            return
        for step in steps:
            self._run_job(step, done)
        # A start submits a run that a killed command has recorded, as it was recorded. That may be an earlier file.
        if any(step.action == Action.START for step in steps):
            for step in self._planner().steps():
                if step.action == Action.UPGRADE:
                    self._run_job(step, done)

    def _submit(self, done: Deployed) -> None:
        with self.observer.working("creating topics") as on_step:
            topic_plan.apply(self.pipeline, _SOURCE_PARTITIONS, self.observer.note)
            journal_plan.apply(self.pipeline, self.observer.note)
            send_plan.apply(self.pipeline, self.observer.note)
            if self._numbers_of_runs().total():  # a submit would take its outputs for those of lost state
                raise TakenError(f"another command has submitted {self.pipeline.name} meanwhile")
            parallelism, accepted = self.options.parallelism or 1, switching.codes_of_start(self.options.accept)
            submitted = self._control(on_step).submit(self.pipeline.jobs, parallelism=parallelism, accepted=accepted)
        for job in submitted:
            self._note_started(job.job.name, job.id, done)

    def _run_job(self, step: JobStep, done: Deployed) -> None:
        parallelism, accepted = self.options.parallelism, switching.codes_of_start(self.options.accept)
        with self.observer.working("checking topics") as on_step:
            control = self._control(on_step)
            if step.action == Action.START:
                ids = control.start([step.job], parallelism=parallelism, accepted=accepted)
            else:
                within_s = default_within_s(self.pipeline)
                ids = control.upgrade([step.plan], within_s=within_s, parallelism=parallelism, accepted=accepted)
        for job, job_id in ids.items():
            self._note_started(job.name, job_id, done)

    def _note_started(self, name: str, job_id: str, done: Deployed) -> None:
        done.started[name] = job_id
        self.observer.started(name, job_id)

    def _follow_with_numbers(self, numbers: Numbers, done: Deployed, *, is_rehearsed: bool) -> None:
        """Plan again, since the old rules have counted and rejected more records until their savepoint."""
        rejects = accepted_rejects(numbers.pipeline, numbers.history, numbers.journal, is_changing=False)
        if rejects.reasons:
            with self.observer.working("replaying rejects"):
                done.replayed = replay(numbers.pipeline, [*rejects.reasons], history=numbers.history)
            # The user has chosen no reasons, and the rejects of the others may have been replayed long ago.
            for unchosen in [cause for cause in done.replayed.left_out if cause[1] == NOT_CHOSEN]:
                del done.replayed.left_out[unchosen]
            self.observer.replayed(done.replayed)
        due = numbers.restatements(with_rejects=any(REJECTS in parts for _, parts in done.plan.restatements))
        if due and not is_rehearsed:
            done.rehearsals = self._restating().rehearse(due)
        done.recounts = self._restating().restate(due)
        if done.replayed is not None and not due:  # a recount has waited already
            self._wait_for_replay(numbers)
        if done.replayed is not None and done.replayed.withheld:  # the recounts may have settled them
            try:
                replay(numbers.pipeline, [*rejects.reasons], dry_run=True, history=numbers.history).check_whole()
            except SurecountError as error:  # they hold up their periods, so nothing is lost in silence
                self.observer.note(str(error))

    def _wait_for_replay(self, numbers: Numbers) -> None:
        """Until the job has read them, replayed records are in no number and in no list."""
        with self.observer.working("waiting for the replayed records"):
            try:
                take_cut(numbers.pipeline, Weights, flink=self.flink, history=numbers.history)
            except SurecountError as error:
                self.observer.note(f"the replayed records count once the job has caught up: {error.message}")

    def _journal(self) -> Journal:
        journal = read_decided(self.pipeline)
        if journal.is_hidden:
            journal = read_journal(self.pipeline)  # raises the error that names the right
        check_not_outdated(self.pipeline, journal)
        return journal

    def _numbers(self, journal: Journal) -> Numbers:
        pipeline, flink = self.pipeline, self.flink
        as_run = with_retired(with_ids_of_job(with_rules_of_job(pipeline, flink), flink), flink, precedes_upgrade=True)
        code = users_code(self.file, pipeline).digest
        return Numbers(as_run, code, history(as_run, flink), journal, self.options.since_ms(pipeline))

    def _planner(self) -> JobPlanner:
        return JobPlanner(self.pipeline, self.file, self.flink, self._control(), self.options.parallelism)

    def _control(self, on_step: Callable[[str], None] = lambda _: None) -> Control:
        environment = self.environment | {"SURECOUNT_DEPLOYED": "true"}
        return _TriedControl(self.pipeline, self.file, self.flink, environment, on_step, on_note=self.observer.note)

    def _restating(self) -> Restating:
        reason, since_ms = self.options.reason or _REASON, self.options.since_ms(self.pipeline)
        return Restating(
            self.pipeline, self.file, self.flink, self.environment, reason, since_ms, self.options.accept, self.observer
        )

    def _generation_jobs(self) -> Jobs:
        return Jobs(self.pipeline, self.file, self.flink, self.environment, Observer(self.observer.note))
