"""Read from the run ledger what each job has run with, and when."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import pairwise

from surecount.cluster.flink.rest import Failure, Flink
from surecount.cluster.flink.run_ledger import Ledger, Run
from surecount.cluster.flink.snapshots import Folders, lineage
from surecount.cluster.kafka import consumer_groups
from surecount.cluster.kafka.markers import may_be_markers
from surecount.cluster.kafka.record_limits import limits_of
from surecount.errors import SurecountError
from surecount.history import earlier_ids
from surecount.history.earlier_filters import ParsingFirst
from surecount.history.evidence.rules import Rules
from surecount.history.stores import store_of
from surecount.history.versions import ConfigVersion, History, LostAtStart, Moment, Past
from surecount.model.config import Job, Pipeline
from surecount.model.config.generations import REBUILD
from surecount.model.config.retired import retired, with_topics
from surecount.model.spec import Spec


class LostRunError(SurecountError):
    """A run has started from a snapshot of one that the ledger no longer has."""


def whole_lineage(runs: Sequence[Run]) -> list[Run]:
    """The last run, and those that it descends from. Raises LostRunError."""
    try:
        return lineage(runs)
    except SurecountError as error:
        raise LostRunError(error.message, f"restore the run ledger; or {REBUILD}", exit_code=1) from error


def history(pipeline: Pipeline, flink: Flink) -> History:
    """Read the past of each job that has runs. Raises SurecountError if the ledger cannot be read."""
    folders = Folders.of(flink)
    ledgers = {job: Ledger(folders.savepoints, job.name) for job in pipeline.jobs}
    lineages = {job: whole_lineage(folders.begun(ledger.runs())) for job, ledger in ledgers.items()}
    found = {
        job.short_name: replace(
            past(pipeline, job, runs), runs=runs, savepoints=folders.savepoints, failure=_failure_of(runs[-1], flink)
        )
        for job, runs in lineages.items()
        if runs
    }
    if "aggregate" in found:
        ledger = ledgers[pipeline.aggregate_job]
        found["aggregate"] = replace(
            found["aggregate"],
            store=store_of(pipeline, folders.savepoints),
            deployed_ms=ledger.deployed_ms(),
            restated_from=ledger.restated_from(),
        )
    return found


def _failure_of(run: Run, flink: Flink) -> Failure | None:
    if run.stopped_with or flink.remembered(run.job_id) != "FAILED":
        return None
    return next(iter(flink.failures(run.job_id, 1)), None)


def assumed_history(pipeline: Pipeline) -> History:
    """A past for jobs whose ledger cannot be read: with the present file, and the present limits of topics."""
    try:
        limits = limits_of(pipeline)
    except SurecountError:  # if Kafka does not answer, the audit will say so
        return {}
    versions = [ConfigVersion(pipeline, limits=limits, is_recorded=False)]
    return {job.short_name: Past(versions) for job in pipeline.jobs} if limits else {}


def past(pipeline: Pipeline, job: Job, runs: Sequence[Run]) -> Past:
    """Summarise a lineage of one or more runs."""
    # A relay does not use the configuration.
    found = versions(job, runs) if not job.is_relay else []
    last = runs[-1]
    if found:  # `audit --follow` takes its topics from there
        known = retired([run.pipeline() for run in runs], last.pipeline())
        wanted = {topic: pathway for topic, pathway in known.items() if topic in pipeline.ingested_topics}
        found[-1] = replace(found[-1], pipeline=with_topics(found[-1].pipeline, wanted))
    if last.moved is not None:  # recovered from a backup: the copied topics have other ids
        return Past(found, moments(runs), unread=lost_at_start(pipeline, runs))
    running = last.pipeline().topics.running  # it is outside the books
    output_ids = {topic: was for topic, was in last.output_ids.items() if topic != running}
    return Past(found, moments(runs), last.topic_ids, output_ids, lost_at_start(pipeline, runs), last.has_finished)


def lost_at_start(pipeline: Pipeline, runs: Sequence[Run]) -> list[LostAtStart]:
    """Offsets that Kafka deleted between the snapshot and the start of a run."""
    found = []
    for run in runs:
        begins = {(topic, partition): low for topic, partition, low in run.begins}
        for topic, partition, offset in run.offsets:
            size = begins.get((topic, partition), 0) - max(0, offset)
            if size > 0 and not may_be_markers(size, 0, in_transactions=topic in pipeline.written):
                lost = (topic, partition, max(0, offset), max(0, offset) + size)
                found.append(LostAtStart(run.number, *lost, accepted="records_gone" in run.accepted))
    return found


def moments(runs: Sequence[Run]) -> list[Moment]:
    """The moments at which a job's input offsets are known: the start of each run.

    Runs before a recovery from a backup are left out, since the topics had other offsets then.
    """
    return [
        Moment(run.started_ms, {(topic, partition): offset for topic, partition, offset in run.offsets})
        for run in runs
        if run.offsets and run.recovery_number == runs[-1].recovery_number
    ]


def versions(job: Job, runs: Sequence[Run]) -> list[ConfigVersion]:
    """The configuration versions in a lineage. A new version begins with a run that reads records differently."""
    found: list[ConfigVersion] = []
    last: object = None
    for run in runs:
        pipeline = run.pipeline()
        spec = pipeline.aggregate_spec() if job.kind == "aggregate" else pipeline.spec()
        remember = pipeline.source.remember if job.kind == pipeline.reading_job.kind else None
        has_earlier_ids = bool(spec.event_id) and run.has_earlier_ids
        parses_first = bool(spec.envelope_filters) and run.parsed_first
        if has_earlier_ids:
            pipeline = earlier_ids.taking_empty_ids(pipeline)
        elif parses_first:
            pipeline = ParsingFirst.of(pipeline)
        is_recorded = run.adopted is None
        limits = run.limits, pipeline.sink.max_record
        has_short_sets = job.kind == "aggregate" and is_recorded and _has_short_sets(run, spec)
        of_release = has_earlier_ids, has_short_sets, parses_first
        rules = spec, limits, run.zones, remember, run.code.digest, is_recorded, of_release
        if rules != last:
            begin = {(topic, partition): max(0, offset) for topic, partition, offset in run.offsets}
            # A recovery from a backup appends the outputs of earlier runs again.
            is_copied = run.recovery_number != runs[-1].recovery_number or runs[-1].moved is not None
            started_ms = None if is_copied else run.started_ms
            version = ConfigVersion(pipeline, begin, run.limits, is_recorded, started_ms, began_ms=run.started_ms)
            version = replace(version, has_earlier_ids=has_earlier_ids, has_short_sets=has_short_sets)
            found.append(replace(version, code=run.code.digest, archive=run.archive))
        elif _sources(pipeline) != _sources(found[-1].pipeline):  # `audit --follow` takes its topics from there
            found[-1] = replace(found[-1], pipeline=pipeline)
        last = rules
    return (
        [*found[:-1], replace(found[-1], exact_from_ms=_exact_from(runs), has_mixed_rules=_is_mixed(runs))]
        if found
        else []
    )


def _has_short_sets(run: Run, spec: Spec) -> bool:
    """Whether a run has dropped distinct values sooner than this release would."""
    lengths_ms = [aggregate.window.length_ms for aggregate in spec.aggregates if aggregate.with_sets]
    return run.kept_sets_for_horizon and max(lengths_ms, default=0) > spec.horizon_ms


def _is_mixed(runs: Sequence[Run]) -> bool:
    """Whether the job may have marked open windows as partial for a change of rules."""
    if len({run.code.digest for run in runs}) > 1:
        return True
    pipelines = (run.pipeline() for run in runs)
    return any(Rules.of(now).chooses_other_records(Rules.of(was)) for was, now in pairwise(pipelines) if now is not was)


def _exact_from(runs: Sequence[Run]) -> int | None:
    """Since when only releases that write remainders have run. 0 if no other has written."""
    rounding = [at for at, run in enumerate(runs) if not run.writes_remainders]
    if not (later := runs[max(rounding, default=-1) + 1 :]):
        return None
    if not rounding and later[0].snapshot is None:
        return 0
    return None if runs[-1].recovery_number or runs[-1].moved else later[0].started_ms  # a recovery appends again


def _sources(pipeline: Pipeline) -> tuple[list[str], str | None]:
    return pipeline.source.topics, pipeline.source.topic_pattern


def finished_run(job: Job, flink: Flink) -> Run | None:
    """The job's last run, if it was bounded and has come to the end of its input, which closes all windows.

    Flink forgets a job after an hour, or at a restart. So whoever sees the end first records it.
    """
    if (run := last_run(job, flink)) is None or not run.bounded or run.stopped_with:
        return None
    if not run.has_finished:
        if flink.remembered(run.job_id) != "FINISHED":
            return None
        with suppress(SurecountError):  # this user may only read
            Ledger(Folders.of(flink).savepoints, job.name).finished(run)
            _commit_ends(job, run)
    return run


def _commit_ends(job: Job, run: Run) -> None:
    """A bounded job may end before it has committed its last offsets. Its group would show a lag forever."""
    ends = {(topic, partition): offset for topic, partition, offset in run.ends}
    known = consumer_groups.committed(job.source, job.group_id, ends) if ends else {}
    consumer_groups.commit(job.source, job.group_id, {at: end for at, end in ends.items() if known.get(at, 0) < end})


def last_run(job: Job, flink: Flink) -> Run | None:
    """The job's last run that Flink has accepted."""
    folders = Folders.of(flink)
    return next(reversed(folders.begun(Ledger(folders.savepoints, job.name).runs())), None)
