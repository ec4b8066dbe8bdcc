"""The health of a cluster's jobs and views for ``surecount status``, by the doctor's rules."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass

from surecount._util import clock
from surecount._util.wording import plural
from surecount.answers.view.reports import read_all
from surecount.cluster.flink import metrics
from surecount.cluster.flink.lost_channels import fix_of
from surecount.cluster.flink.rest import RUNNING_STATES, Flink, FlinkJob
from surecount.cluster.flink.run_ledger import Ledger, Run, run_of
from surecount.cluster.flink.snapshots import Folders, kept_reader
from surecount.cluster.kafka.refusals import mend_of
from surecount.cluster.kafka.topics import ids_of
from surecount.cluster.local.own_client import environment_for
from surecount.errors import SurecountError
from surecount.history.cuts.checkpointed_output import left_unwritten
from surecount.model.config import Job, Kafka, Pipeline
from surecount.model.refusals import UNCHECKED, check_codes
from surecount.operate.doctor import flow_rules, replicas, topic_ids
from surecount.operate.doctor.ask_flink import job_facts
from surecount.operate.doctor.ask_kafka import or_unknown
from surecount.operate.doctor.facts import NOT_ASKED, Hidden, JobFacts, Unknown
from surecount.operate.doctor.findings import Finding, alarming, is_blind, of_check, unchecked
from surecount.operate.doctor.hiccups import confirmed
from surecount.operate.doctor.job_rules import check_job, check_lost_commits
from surecount.operate.doctor.view_rules import check_stores

CHECKS = ("committed_output", "failed_commits", "in_sync", "journal", "run_ledger", "same_topics", "view", "watermarks")
"""The checks of ``status`` that may lack a right. They have the names of the doctor's, if it has them, too."""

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
    checked = confirmed(lambda: _check_all(flink, names), lambda jobs: any(is_blind(findings) for _, findings in jobs))
    return [_health(job, alarming(findings, accept)) for job, findings in checked]


def of_cluster(flink: Flink, *, accept: Collection[str] = (UNCHECKED,)) -> tuple[list[str], list[JobHealth]]:
    """Check a cluster on other hosts. Returns the problems of its JobManagers, and its jobs if they can be checked."""
    problems = [f"the JobManager at {url} is not in service: {why}" for url, why in flink.out_of_service().items()]
    jobs = or_unknown(lambda: of_jobs(flink, accept=accept))
    return ([*problems, jobs.why], []) if isinstance(jobs, Unknown) else (problems, jobs)


def _check_all(flink: Flink, names: Collection[str] | None) -> list[tuple[FlinkJob, list[Finding]]]:
    jobs = [job for job in flink.jobs() if names is None or job.name in names]
    newest = {job.name: job for job in reversed(jobs)}
    doubled = runs_twice(jobs)
    cluster = _Cluster(flink, or_unknown(lambda: Folders.of(flink)), or_unknown(lambda: metrics.refresh(flink)))
    with ExitStack() as stack:
        if any(job.state == "CANCELED" for job in newest.values()):
            with suppress(SurecountError):  # each check that needs a snapshot reports it
                stack.enter_context(kept_reader(environment_for(flink)))
        return [(job, _check(cluster, job, doubled.get(job.id), replaced=newest[job.name] != job)) for job in jobs]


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


@dataclass(frozen=True)
class _Cluster:
    """Flink, its snapshot folders, and the reason if its metrics are out of date."""

    flink: Flink
    folders: Folders | Unknown
    stale: Unknown | None

    def ledger(self, job: FlinkJob) -> Ledger | Unknown:
        return self.folders if isinstance(self.folders, Unknown) else Ledger(self.folders.savepoints, job.name)

    def facts(self, job: FlinkJob, topics: Collection[str] = ()) -> JobFacts:
        return job_facts(self.flink, job, topics, self.stale)


def _check(cluster: _Cluster, job: FlinkJob, doubled: str | None, *, replaced: bool) -> list[Finding]:
    if _RECOUNT.search(job.name):
        return [*_check_recount(cluster, job, replaced=replaced)]
    findings = [Finding("fail", doubled)] if doubled else []
    if job.state not in _FINE and not replaced:
        cause = cluster.flink.cause(job.id)
        findings.append(Finding("fail", f"{job.name} is {job.state}{f': {cause}' if cause else ''}"))
    if not _OURS.search(job.name):  # it has no ledger, and its name may be no valid folder
        return findings + (check_job(cluster.facts(job), clock.now_ms()) if job.state in _CHECKED else [])
    ledger = cluster.ledger(job)
    if job.state in _CHECKED:
        findings += _check_running(cluster, job, ledger)
    if not replaced and not isinstance(ledger, Unknown):
        findings += of_check(
            "committed_output", _check_cancelled(cluster, job, ledger) if job.state == "CANCELED" else []
        )
        lost = or_unknown(ledger.lost)
        of_commits = unchecked(lost, job.name) if isinstance(lost, Unknown) else check_lost_commits(job.name, lost)
        findings += of_check("failed_commits", [of_commits])
    return findings


def _check_cancelled(cluster: _Cluster, job: FlinkJob, ledger: Ledger) -> list[Finding]:
    """A job that is cancelled between a checkpoint and its commit leaves output that only a start writes."""

    def look() -> list[Finding]:
        if (run := run_of(ledger.runs(), job.id)) is None:
            return []
        pipeline = run.pipeline()
        ours = _job_of(pipeline, job)
        ids_of(pipeline.kafka, ours.outputs)  # fails sooner than the JVM that asks for transactions
        error = left_unwritten(pipeline, ours, cluster.flink)
        return [] if error is None else [Finding("fail", f"{error.message}; `surecount start` writes it")]

    findings = or_unknown(look)
    if isinstance(findings, Unknown):
        return [unchecked(findings, f"{job.name}: whether it has committed all output is unknown")]
    return findings


def _job_of(pipeline: Pipeline, job: FlinkJob) -> Job:
    return pipeline.job(job.name.removeprefix(pipeline.aggregate_job.name.removesuffix("aggregate")))


def _check_recount(cluster: _Cluster, job: FlinkJob, *, replaced: bool) -> Iterator[Finding]:
    """A recount's job changes no number, and its command reports a failure. So that is only a note here."""
    if job.state in ("FAILED", "RESTARTING") and not replaced:
        cause = cluster.flink.cause(job.id)
        yield Finding("warn", f"{job.name} is {job.state}, and has changed nothing{f': {cause}' if cause else ''}")


def _check_running(cluster: _Cluster, job: FlinkJob, ledger: Ledger | Unknown) -> list[Finding]:
    """Check a running job. A fact that is unknown is a finding.

    A job that the ledger does not know is another program's, so only the general rules apply.
    """
    now_ms = clock.now_ms()
    run = ledger if isinstance(ledger, Unknown) else or_unknown(lambda: run_of(ledger.runs(), job.id))
    pipeline = or_unknown(run.pipeline) if isinstance(run, Run) else run
    if pipeline is None:
        return check_job(cluster.facts(job), now_ms)
    if isinstance(pipeline, Unknown) or not isinstance(run, Run):
        cause = pipeline if isinstance(pipeline, Unknown) else NOT_ASKED
        return [
            *check_job(cluster.facts(job), now_ms),
            *of_check("run_ledger", [unchecked(cause, f"{job.name}: {flow_rules.NOT_CHECKED}")]),
            Finding("unknown", f"{job.name}: its topics are unknown: {cause.why}"),
        ]
    ours = _job_of(pipeline, job)
    facts = cluster.facts(job, ours.inputs)
    findings = [
        *check_job(facts, now_ms),
        *of_check("watermarks", flow_rules.check_job(facts, pipeline, ours, run, now_ms)),
    ]
    if isinstance(ids := topic_ids.current_ids(pipeline, ours), Unknown):
        ids = Hidden(ids.why)  # the brokers may require client properties, which the ledger does not hold
    else:
        findings += of_check("in_sync", replicas.check_job(job.name, pipeline.kafka, {*ours.inputs, *ours.outputs}))
    return [*findings, *of_check("same_topics", topic_ids.check_job(job.name, run, ids))]
