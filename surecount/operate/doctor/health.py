"""The health of a cluster's jobs and views for ``surecount status``, by the doctor's rules."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property, partial
from typing import NamedTuple

from surecount._util import clock
from surecount._util.wording import plural
from surecount.answers.view.reports import read_all
from surecount.cluster.flink import metrics
from surecount.cluster.flink.lost_channels import fix_of
from surecount.cluster.flink.rest import RUNNING_STATES, Flink, FlinkJob
from surecount.cluster.flink.run_ledger import Ledger, Run, run_of
from surecount.cluster.flink.snapshots import Folders
from surecount.cluster.kafka.refusals import mend_of
from surecount.cluster.kafka.topics import ids_of
from surecount.errors import SurecountError
from surecount.history.cuts.checkpointed_output import left_unwritten
from surecount.model.config import Job, Kafka, Pipeline
from surecount.model.refusals import UNCHECKED, check_codes
from surecount.operate.doctor import flow_rules, lost_state, replicas, topic_ids
from surecount.operate.doctor.ask_flink import job_facts
from surecount.operate.doctor.ask_kafka import or_unknown
from surecount.operate.doctor.facts import Hidden, JobFacts, Unknown
from surecount.operate.doctor.findings import Finding, Rule, apply_rule, is_blind, run_checks, unchecked
from surecount.operate.doctor.job_rules import check_job, check_lost_commits
from surecount.operate.doctor.view_rules import check_stores

_FINE = ("RUNNING", "FINISHED", "CANCELED")
# Flink has few facts about jobs in other states, which begin or end.
_CHECKED = ("RUNNING", "RESTARTING", "FAILING")

_OURS = re.compile(r"\.(aggregate|ingest|relay\.[^.]+)$")
_RECOUNT = re.compile(r"^[^.]+\.recount$")


@dataclass(frozen=True)
class JobHealth:
    """A job in Flink's list, with its ``problems`` and, for warnings and unknown facts, ``notes``."""

    id: str
    name: str
    state: str
    started_ms: int
    problems: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()


def of_jobs(
    flink: Flink, names: Collection[str] | None = None, *, accept: Collection[str] = (UNCHECKED,)
) -> list[JobHealth]:
    """Check all jobs, or those with some names, the newest first. A failed job is no problem if a newer has its name.

    A check that an error keeps from looking is tried again, and is then a problem, unless the job has another one.
    So is a check that may not look, unless ``accept`` has its code.
    """
    check_codes("status", accept, CHECKS)
    checked = run_checks(lambda: _listed_jobs(flink, names), _findings_of_job, accept)
    return [_health(listed.job, findings) for listed, findings in checked]


def of_cluster(flink: Flink, *, accept: Collection[str] = (UNCHECKED,)) -> tuple[list[str], list[JobHealth]]:
    """Check a cluster on other hosts. Returns the problems of its JobManagers, and its jobs if they can be checked."""
    problems = [f"the JobManager at {url} is not in service: {why}" for url, why in flink.out_of_service().items()]
    jobs = or_unknown(lambda: of_jobs(flink, accept=accept))
    return ([*problems, jobs.why], []) if isinstance(jobs, Unknown) else (problems, jobs)


def of_books(flink: Flink, kafka: Kafka | None, accept: Collection[str]) -> list[Finding]:
    """Find outputs without a run ledger, and markers and adjustments without a journal."""

    def findings_of(found: list[Finding] | Unknown) -> list[Finding]:
        if isinstance(found, Unknown):
            return apply_rule("run_ledger", partial(_not_checked, "run ledgers and journals"), found)
        return apply_rule("journal", list, found)

    [(_, findings)] = run_checks(lambda: [or_unknown(lambda: lost_state.of_cluster(flink, kafka))], findings_of, accept)
    return findings


def of_all_views(kafka: Kafka, accept: Collection[str]) -> tuple[list[ViewHealth], list[Finding]]:
    """As :func:`of_views`, or else a finding that says why they were not checked."""
    [(views, findings)] = run_checks(
        lambda: [or_unknown(lambda: of_views(kafka))],
        partial(apply_rule, "view", partial(_not_checked, "views")),
        accept,
    )
    return [] if isinstance(views, Unknown) else views, findings


def _not_checked(subjects: str, fact: object) -> Iterator[Finding]:
    if isinstance(fact, Unknown):
        yield unchecked(fact, f"{subjects} were not checked")


def _health(job: FlinkJob, findings: Sequence[Finding]) -> JobHealth:
    alarm = "broken" if is_blind(findings) else "fail"
    problems = [finding.seen for finding in findings if finding.state == alarm]
    notes = [finding.seen for finding in findings if finding.state not in ("ok", alarm)]
    notes += {fix: None for problem in problems if (fix := fix_of(problem) or mend_of(problem))}
    notes += {finding.mend: None for finding in findings if finding.is_hidden and finding.state == alarm}
    return JobHealth(job.id, job.name, job.state, job.started_ms, tuple(problems), tuple(notes))


@dataclass(frozen=True)
class ViewHealth:
    """A database of a view, with its ``problems`` and, for warnings, ``notes``. Times are in ms since 1970."""

    pipeline: str
    store: str
    database: str
    state: str
    since_ms: int
    complete_ms: int | None
    problems: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()


def of_views(kafka: Kafka) -> list[ViewHealth]:
    """Check the databases of all views that fill them from a cluster. Raises SurecountError."""
    now_ms = clock.now_ms()
    found = []
    for pipeline, reports in sorted(read_all(kafka).items()):
        for report, finding in zip(reports.values(), check_stores(reports, pipeline, now_ms), strict=True):
            seen = f"{pipeline}: {finding.seen}"
            about = (report.store, report.database, report.state, report.since_ms, report.complete_ms)
            problems, notes = ((seen,) if finding.state == state else () for state in ("fail", "warn"))
            found.append(ViewHealth(pipeline, *about, problems, notes))
    return found


def runs_twice(jobs: Sequence[FlinkJob]) -> dict[str, str]:
    """Find pipeline jobs that run more than once. Returns a message by job id. Other programs' jobs may do so."""
    running: dict[str, list[str]] = {}
    for job in jobs:
        if job.state in RUNNING_STATES and job.state != "CANCELLING" and _OURS.search(job.name):
            running.setdefault(job.name, []).append(job.id)
    return {
        job_id: f"{name} runs {plural(len(ids), 'times')}, as jobs {', '.join(ids)}: each writes everything"
        for name, ids in running.items()
        if len(ids) > 1
        for job_id in ids
    }


class _LedgerJob(NamedTuple):
    """A job as the run ledger knows it."""

    run: Run
    pipeline: Pipeline
    job: Job


@dataclass(frozen=True)
class _ListedJob:
    """A job in Flink's list. Its facts are read when a rule needs them.

    ``stale`` is the reason if Flink's metrics are out of date. It ``is_replaced`` if a newer job has its name.
    """

    flink: Flink
    folders: Folders | Unknown
    stale: Unknown | None
    job: FlinkJob
    doubled: str | None
    is_replaced: bool

    @cached_property
    def ledger(self) -> Ledger | Unknown | None:
        """None for another program's job, whose name may be no valid folder."""
        if not _OURS.search(self.job.name):
            return None
        return self.folders if isinstance(self.folders, Unknown) else Ledger(self.folders.savepoints, self.job.name)

    @cached_property
    def known(self) -> _LedgerJob | Unknown | None:
        """None if the ledger does not know the job. It is another program's then, so only the general rules apply."""
        ledger = self.ledger

        def look() -> _LedgerJob | None:
            if not isinstance(ledger, Ledger) or (run := run_of(ledger.runs(), self.job.id)) is None:
                return None
            pipeline = run.pipeline()
            prefix = pipeline.aggregate_job.name.removesuffix("aggregate")
            return _LedgerJob(run, pipeline, pipeline.job(self.job.name.removeprefix(prefix)))

        return ledger if isinstance(ledger, Unknown) else or_unknown(look)

    @property
    def running(self) -> _LedgerJob | Unknown | None:
        """:attr:`known`, while the job runs."""
        return self.known if self.job.state in _CHECKED else None

    @cached_property
    def facts(self) -> JobFacts:
        topics = self.known.job.inputs if isinstance(self.known, _LedgerJob) else ()
        return job_facts(self.flink, self.job, topics, self.stale)

    @cached_property
    def topic_ids(self) -> Mapping[str, str] | Unknown:
        assert isinstance(self.known, _LedgerJob)
        ids = topic_ids.current_ids(self.known.pipeline, self.known.job)
        # The brokers may require client properties, which the ledger does not hold.
        return Hidden(ids.why) if isinstance(ids, Unknown) else ids


def _listed_jobs(flink: Flink, names: Collection[str] | None) -> Iterator[_ListedJob]:
    jobs = [job for job in flink.jobs() if names is None or job.name in names]
    newest = {job.name: job for job in reversed(jobs)}
    doubled = runs_twice(jobs)
    folders, stale = or_unknown(lambda: Folders.of(flink)), or_unknown(lambda: metrics.refresh(flink))
    for job in jobs:
        yield _ListedJob(flink, folders, stale, job, doubled.get(job.id), is_replaced=newest[job.name] != job)


def _findings_of_job(listed: _ListedJob) -> Iterator[Finding]:
    if _RECOUNT.search(listed.job.name):
        # It changes no number, and its command reports a failure. So that is only a note here.
        if listed.job.state in ("FAILED", "RESTARTING") and not listed.is_replaced:
            yield Finding("warn", f"{listed.job.name} is {listed.job.state}, and has changed nothing{_cause(listed)}")
        return
    yield from _state(listed)
    for check, rule in _JOB_RULES.items():
        yield from apply_rule(check, rule, listed)


def _state(listed: _ListedJob) -> Iterator[Finding]:
    """The rules that ask only Flink. They apply to the jobs of other programs, too."""
    job = listed.job
    if listed.doubled:
        yield Finding("fail", listed.doubled)
    if job.state not in _FINE and not listed.is_replaced:
        yield Finding("fail", f"{job.name} is {job.state}{_cause(listed)}")
    if job.state in _CHECKED:
        yield from check_job(listed.facts, clock.now_ms())


def _cause(listed: _ListedJob) -> str:
    cause = listed.flink.cause(listed.job.id)
    return f": {cause}" if cause else ""


def _run_ledger(listed: _ListedJob) -> Iterator[Finding]:
    if isinstance(known := listed.running, Unknown):
        yield unchecked(known, f"{listed.job.name}: {flow_rules.NOT_CHECKED}")
        yield Finding("unknown", f"{listed.job.name}: its topics are unknown: {known.why}")


def _watermarks(listed: _ListedJob) -> Iterator[Finding]:
    if isinstance(known := listed.running, _LedgerJob):
        yield from flow_rules.check_job(listed.facts, known.pipeline, known.job, known.run, clock.now_ms())


def _in_sync(listed: _ListedJob) -> Iterator[Finding]:
    if isinstance(known := listed.running, _LedgerJob) and not isinstance(listed.topic_ids, Unknown):
        yield from replicas.check_job(listed.job.name, known.pipeline.kafka, {*known.job.inputs, *known.job.outputs})


def _same_topics(listed: _ListedJob) -> Iterator[Finding]:
    if isinstance(known := listed.running, _LedgerJob):
        yield from topic_ids.check_job(listed.job.name, known.run, listed.topic_ids)


def _committed_output(listed: _ListedJob) -> Iterator[Finding]:
    """A job that is cancelled between a checkpoint and its commit leaves output that only a start writes."""
    if listed.job.state != "CANCELED" or listed.is_replaced or not isinstance(listed.ledger, Ledger):
        return

    def look(known: _LedgerJob) -> SurecountError | None:
        ids_of(known.pipeline.kafka, known.job.outputs)  # fails sooner than the JVM that asks for transactions
        return left_unwritten(known.pipeline, known.job, listed.flink)

    known = listed.known
    left = or_unknown(partial(look, known)) if isinstance(known, _LedgerJob) else known
    if isinstance(left, Unknown):
        yield unchecked(left, f"{listed.job.name}: whether it has committed all output is unknown")
    elif left is not None:
        yield Finding("fail", f"{left.message}; `surecount start` writes it")


def _failed_commits(listed: _ListedJob) -> Iterator[Finding]:
    if isinstance(listed.ledger, Ledger) and not listed.is_replaced:
        name, lost = listed.job.name, or_unknown(listed.ledger.lost)
        yield unchecked(lost, name) if isinstance(lost, Unknown) else check_lost_commits(name, lost)


_JOB_RULES: dict[str, Rule[_ListedJob]] = {
    "run_ledger": _run_ledger,
    "watermarks": _watermarks,
    "in_sync": _in_sync,
    "same_topics": _same_topics,
    "committed_output": _committed_output,
    "failed_commits": _failed_commits,
}

CHECKS = tuple(sorted([*_JOB_RULES, "journal", "view"]))
"""The checks of ``status`` that may lack a right. They have the names of the doctor's, if it has them, too."""
