"""Rules about topic ids: a running job reads and writes the same topics as at its start."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from surecount._util.wording import plural
from surecount.cluster.flink.run_ledger import Run, run_of
from surecount.cluster.kafka import patterns, topics
from surecount.history.deletions.topic_identity import recreated_or_deleted
from surecount.model.config import Job, Pipeline
from surecount.operate.doctor.ask_kafka import or_unknown
from surecount.operate.doctor.facts import Facts, Unknown, require
from surecount.operate.doctor.findings import Finding, unchecked


def current_ids(pipeline: Pipeline, job: Job) -> Mapping[str, str] | Unknown:
    """Read the brokers' ids of the topics that a job reads and writes. Missing topics are left out."""
    return or_unknown(lambda: {**topics.ids_of(pipeline.kafka, job.outputs), **topics.ids_of(*patterns.reads(job))})


def check_job(name: str, run: Run, found: Mapping[str, str] | Unknown) -> list[Finding]:
    """Check the topics of a running job. ``found`` are their current ids."""
    if isinstance(found, Unknown):
        return [unchecked(found, f"{name}: whether its topics are the same as at its start is unknown")]
    was = {**run.output_ids, **run.topic_ids}
    wrong = [Finding("fail", f"{name}: {message}") for _, message in recreated_or_deleted(was, found, run.topic_ids)]
    return wrong or [Finding("ok", f"{name} has the same {plural(len(was), 'topics')} as at its start")]


def same_topics(facts: Facts) -> Iterator[Finding]:
    """Check the topics of running jobs, and whether Kafka has the records that others remember."""
    runs = require(facts.runs)
    found: list[Finding] = []
    for job, running in facts.running_jobs():
        if run := run_of(runs.get(job.short_name, ()), running.id):
            found += check_job(running.name, run, facts.topic_ids.get(job.short_name, Unknown("it was not checked")))
    told = " ".join(finding.seen for finding in found)
    found += [Finding("fail", gap.why, gap.hint) for gap in facts.gaps if gap.why not in told]
    yield from found or [Finding("ok", "no job in the ledger runs")]
