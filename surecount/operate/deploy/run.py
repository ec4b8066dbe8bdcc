"""The steps of a deploy, from its plan to the last recount."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from surecount.cluster.flink.code import check_decode, users_code
from surecount.cluster.flink.launchers import is_application
from surecount.cluster.flink.rest import Flink
from surecount.cluster.kafka import topic_plan
from surecount.engine.fields.times import to_rfc3339
from surecount.errors import SurecountError
from surecount.feed.rejects.replay import replay
from surecount.feed.send import topic_plan as send_plan
from surecount.history.defaults import with_ids_of_job
from surecount.history.evidence.rules import WINDOW
from surecount.history.journal import advice
from surecount.history.journal import topic_plan as journal_plan
from surecount.history.journal.generations import check_not_outdated
from surecount.history.journal.log import Journal
from surecount.history.journal.reading import read_decided, read_journal
from surecount.history.ledger import history
from surecount.history.periods.bounds import parse_time, shown, zone_of
from surecount.history.retired import with_retired
from surecount.history.zones import with_rules_of_job
from surecount.model.config import Pipeline
from surecount.model.spec import MAX_EVENT_TIME_MS
from surecount.operate.amend import recount
from surecount.operate.amend.void_request import check_reason
from surecount.operate.deploy.jobs import Action, JobPlanner, JobStep, later_jobs, next_generation
from surecount.operate.deploy.numbers import Numbers, Restatement
from surecount.operate.deploy.observer import DeployObserver
from surecount.operate.deploy.plan import Deployed, DeployPlan
from surecount.operate.lifecycle.control import Control
from surecount.operate.lifecycle.upgrade import default_within_s
from surecount.operate.rebuild import switching
from surecount.operate.rebuild.jobs import Jobs
from surecount.operate.rebuild.observer import Observer
from surecount.operate.rebuild.outcome import Rebuilt

NOW = "now"
_REASON = "a deploy has changed the rules"
_SOURCE_PARTITIONS = 4


@dataclass(frozen=True)
class DeployOptions:
    """The options of ``surecount deploy``. ``since`` is a time or ``now``; by default it restates the unbilled time."""

    reason: str | None = None
    since: str | None = None
    parallelism: int | None = None
    dry_run: bool = False

    def check(self, pipeline: Pipeline) -> None:
        """Raise SurecountError for wrong usage."""
        self.since_ms(pipeline)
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
    try:
        return _Deploy(pipeline, file, flink, dict(environment), options, observer or DeployObserver()).run()
    except SurecountError as error:
        if "--accept" not in str(error):
            raise
        hint = (
            "`deploy` takes no --accept: give it once to `upgrade`, or to `start`, `recount` or `rebuild` if that step "
            "was refused, and then deploy again"
        )
        raise SurecountError(str(error), hint, exit_code=error.exit_code) from error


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
            plan = self._plan()
        self.observer.planned(plan)
        done = Deployed(plan, self.options.dry_run)
        if plan.steps and (self.options.dry_run or self.observer.asks):
            self._preview(done)
        if self.options.dry_run:
            return done
        if plan.steps:
            self.observer.confirm()
        if plan.rebuild:
            done.rebuilt = self._rebuild(plan, dry_run=False)
            return done
        if plan.old_jobs:
            self._generation_jobs().stop_earlier()
        self._run_jobs(plan.job_steps, done)
        self._note_since()
        if plan.steps:
            self._follow_with_numbers(done)
        return done

    def _plan(self) -> DeployPlan:
        pipeline, journal = self.pipeline, self._journal()
        if pipeline.generation > journal.current:
            return DeployPlan(pipeline.generation, rebuild=[f"the file has generation {pipeline.generation}"])
        planner = self._planner()
        jobs = planner.steps()
        if misfits := [refusal.message for step in jobs for refusal in step.plan.refusals]:
            return self._rebuild_plan(jobs, misfits, journal)
        numbers = self._numbers(journal)
        restatements = numbers.restatements(self.options.since_ms(pipeline))
        if names := [span.aggregate for span, parts in restatements if WINDOW in parts]:
            reasons = [f"aggregate {name!r} had other windows, which a recount cannot restate" for name in names]
            return self._rebuild_plan(jobs, reasons, journal)
        planner.check_launched()
        for name in later_jobs(pipeline, self.flink):
            self.observer.note(f"{name} runs for a rebuild that this file does not need; cancel it in Flink's UI")
        is_changing = any(step.action != Action.NOTHING and step.plan.changes for step in jobs)
        return DeployPlan(
            pipeline.generation,
            jobs,
            old_jobs=[job.name for job in self._generation_jobs().to_stop()],
            rejects=numbers.accepted_rejects(is_changing=is_changing),
            restatements=restatements,
        )

    def _rebuild_plan(self, jobs: Sequence[JobStep], reasons: Sequence[str], journal: Journal) -> DeployPlan:
        generation = next_generation(self.pipeline, self.file, self.flink, journal).generation
        has_launcher = is_application(self.flink.settings())
        if self.pipeline.is_stated("generation") or has_launcher:
            hint = f"write `generation = {generation}` below `name` in {self.file.name}"
            if not has_launcher:
                hint = f"remove the line `generation` from {self.file.name}, or raise it to {generation}"
            problem = f"the change needs a new generation: {'; '.join(reasons)}"
            raise SurecountError(problem, f"{hint}; then run the same command again", exit_code=1)
        return DeployPlan(generation, jobs, rebuild=[*dict.fromkeys(reasons)])

    def _preview(self, done: Deployed) -> None:
        """Show how the numbers would move. A deploy may fix what keeps a dry recount from running."""
        if done.plan.rebuild:
            if self.options.dry_run:
                done.rebuilt = self._rebuild(done.plan, dry_run=True)
            return
        if self.options.dry_run:
            self._control().try_rules([step.job for step in done.plan.job_steps], ())
        try:
            previews = self._recount(done.plan.restatements, dry_run=True)
        except SurecountError as error:
            self.observer.note(f"the differences cannot be shown beforehand: {error}")
        else:
            done.recounts = previews if self.options.dry_run else []

    def _rebuild(self, plan: DeployPlan, *, dry_run: bool) -> Rebuilt:
        pipeline = self.pipeline.with_generation(plan.generation)
        options = switching.Options(self.options.reason or _REASON, dry_run, self.options.parallelism)
        # Whoever raises the generation asks for all of the past, and whoever is asked has seen the differences.
        if not (self.pipeline.generation == plan.generation or self.observer.asks):
            options = replace(options, check=self._check_closed_periods)
        with self.observer.rebuilding() as observer:
            rebuilt = switching.rebuild(pipeline, self.file, self.flink, self.environment, options, observer)
        if dry_run and rebuilt.plan is not None:
            rebuilt.plan.check(())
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
            submitted = self._control(on_step).submit(self.pipeline.jobs, parallelism=self.options.parallelism or 1)
        for job in submitted:
            self._note_started(job.job.name, job.id, done)

    def _run_job(self, step: JobStep, done: Deployed) -> None:
        parallelism = self.options.parallelism
        with self.observer.working("checking topics") as on_step:
            control = self._control(on_step)
            if step.action == Action.START:
                ids = control.start([step.job], parallelism=parallelism)
            else:
                ids = control.upgrade([step.plan], within_s=default_within_s(self.pipeline), parallelism=parallelism)
        for job, job_id in ids.items():
            self._note_started(job.name, job_id, done)

    def _note_started(self, name: str, job_id: str, done: Deployed) -> None:
        done.started[name] = job_id
        self.observer.started(name, job_id)

    def _note_since(self) -> None:
        """Record what ``--from`` leaves out, or the next deploy without it would restate that time."""
        if (since_ms := self.options.since_ms(self.pipeline)) is None:
            return
        numbers = self._numbers(self._journal())
        if any(span.begin < since_ms for span, _ in numbers.restatements(None)):
            numbers.ledger.restate_from(since_ms)

    def _follow_with_numbers(self, done: Deployed) -> None:
        """Plan again, since the old rules have counted and rejected more records until their savepoint."""
        numbers = self._numbers(self._journal())
        if reasons := [*numbers.accepted_rejects(is_changing=False)]:
            with self.observer.working("replaying rejects"):
                done.replayed = replay(numbers.pipeline, reasons, history=numbers.history)
            self.observer.replayed(done.replayed)
        try:
            done.recounts = self._recount(numbers.restatements(self.options.since_ms(self.pipeline)), dry_run=False)
        except SurecountError as error:
            problem = f"the jobs run the new rules, but the past is not restated: {error.message}"
            leave = f"`surecount deploy PIPELINE --from {NOW}` leaves the past as it is"
            hint = f"{error.hint}; or {leave}" if error.hint else leave
            raise SurecountError(problem, hint, exit_code=error.exit_code) from error
        if left_open := [span for recounted in done.recounts for span in recounted.plan.left_open]:
            raise SurecountError(
                f"the jobs run the new rules, but {advice.named(left_open[0], zone_of(self.pipeline))} is not restated",
                "run the same command again when these windows have closed",
                exit_code=1,
            )
        if done.replayed is not None and done.replayed.withheld:  # the recounts may have settled them
            replay(numbers.pipeline, reasons, dry_run=True, history=numbers.history).check_whole()

    def _recount(self, restatements: Sequence[Restatement], *, dry_run: bool) -> list[recount.Recounted]:
        """Aggregates with the same start share a recount, and so one pass over the raw topics."""
        by_begin = defaultdict(list)
        for span, _ in restatements:
            by_begin[span.begin].append(span)
        recounts = []
        for begin, spans in by_begin.items():
            options = recount.Options(
                since=to_rfc3339(begin),
                until=to_rfc3339(max(span.end for span in spans)),
                reason=self.options.reason or _REASON,
                aggregates=[span.aggregate for span in spans],
                dry_run=dry_run,
                precedes_upgrade=dry_run,
            )
            with self.observer.recounting() as observer:
                recounted = recount.recount(self.pipeline, self.file, self.flink, self.environment, options, observer)
            recounts.append(recounted)
        return recounts

    def _journal(self) -> Journal:
        journal = read_decided(self.pipeline)
        if journal.is_hidden:
            journal = read_journal(self.pipeline)  # raises the error that names the right
        check_not_outdated(self.pipeline, journal)
        return journal

    def _numbers(self, journal: Journal) -> Numbers:
        pipeline, flink = self.pipeline, self.flink
        as_run = with_retired(with_ids_of_job(with_rules_of_job(pipeline, flink), flink), flink, lambda _: None)
        code = users_code(self.file, pipeline).digest
        return Numbers(as_run, code, history(as_run, flink), journal, self._control().ledger(pipeline.aggregate_job))

    def _planner(self) -> JobPlanner:
        return JobPlanner(self.pipeline, self.file, self.flink, self._control(), self.options.parallelism)

    def _control(self, on_step: Callable[[str], None] = lambda _: None) -> Control:
        return Control(self.pipeline, self.file, self.flink, self.environment, on_step, on_note=self.observer.note)

    def _generation_jobs(self) -> Jobs:
        return Jobs(self.pipeline, self.file, self.flink, self.environment, Observer(self.observer.note))
