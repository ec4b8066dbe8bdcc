"""What the run ledger says about a recount: whether the file counts as the jobs do, and what has fed the windows."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import pairwise, zip_longest
from pathlib import Path

from surecount.cluster.flink.code import users_code
from surecount.cluster.flink.rest import Flink
from surecount.cluster.flink.run_ledger import Ledger, Run
from surecount.cluster.flink.snapshots import Folders, lineage
from surecount.errors import SurecountError
from surecount.history.evidence.input import remembered
from surecount.history.evidence.input.gaps import Gap
from surecount.history.evidence.rules import Rules, latest_event_ms
from surecount.history.journal.entries import Span
from surecount.model.config import Job, Pipeline
from surecount.model.config.source import Source
from surecount.model.config.topic_patterns import matches
from surecount.model.spec import Window


@dataclass(frozen=True)
class Earlier:
    """Other windows that an aggregate has had. They have no records with an event time after ``until``."""

    aggregate: str
    window: Window
    until: int


@dataclass(frozen=True)
class Runs:
    """The runs that the present jobs descend from, the oldest first. ``reading`` are those that read the raw topics."""

    reading: Sequence[Run]
    aggregate: Sequence[Run]

    def sources(self, pipeline: Pipeline) -> list[Source]:
        """The rules for raw records of a pipeline, and of each run that has read them."""
        return [pipeline.source, *(run.pipeline().source for run in self.reading)]

    def earlier_windows(self) -> list[Earlier]:
        """The windows that an upgrade has replaced."""
        found = []
        for run, later in pairwise(self.aggregate):
            now = later.pipeline().spec().by_name
            for name, was in run.pipeline().spec().by_name.items():
                if name in now and now[name].window != was.window:
                    found.append(Earlier(name, was.window, _newest(run, later)))
        return found

    def had_other_rules(self, pipeline: Pipeline, spans: Sequence[Span]) -> bool:
        """Whether a run that counted differently from ``pipeline`` may have read records of these windows."""
        since = min(span.begin for span in spans)
        return any(
            since <= _newest(run, later) and (run.code != runs[-1].code or _counts_otherwise(pipeline, job, run))
            for job, runs in ((pipeline.reading_job, self.reading), (pipeline.aggregate_job, self.aggregate))
            for run, later in zip_longest(runs, runs[1:])
        )

    def keep_closed_since(self, at_ms: int) -> bool:
        """Whether the windows that were closed at a time still are. From 0.6.0 on, snapshots keep the watermark."""
        earlier = [run for run in self.aggregate if run.started_ms <= at_ms]
        if not earlier:
            return False
        since = self.aggregate[len(earlier) - 1 :]
        has_gone_back = any("not_newest" in run.accepted for run in since[1:])
        is_recovered = any(run.moved or run.recovery_number != since[0].recovery_number for run in since)
        return not (has_gone_back or is_recovered or any(run.kept_sets_for_horizon for run in since))

    def gaps(self, pipeline: Pipeline, ids: Mapping[str, str]) -> Iterator[Gap]:
        """The topics that were recreated, and those that ``pipeline`` no longer reads. ``ids`` are the present ones."""
        in_books = {topic: topic_id for topic, topic_id in ids.items() if topic not in _outside_the_books(pipeline)}
        return remembered.of_lineages(pipeline, self.reading, self.aggregate, in_books)


def _counts_otherwise(pipeline: Pipeline, job: Job, run: Run) -> bool:
    """Also if the run has only rejected more records as too far ahead, which ``pipeline`` would take in."""
    return run.pipeline().source.max_ahead != pipeline.source.max_ahead or any(differences(pipeline, job, run))


def _newest(run: Run, later: Run | None) -> int:
    """The latest event time that a run may have read."""
    return latest_event_ms(run.pipeline(), later.started_ms if later else None)


def runs_of(pipeline: Pipeline, flink: Flink) -> Runs:
    """Read the runs. Raises SurecountError if there are none."""
    folders, found = Folders.of(flink), []
    for job in (job for job in pipeline.jobs if not job.is_relay):
        if not (runs := lineage(folders.begun(Ledger(folders.savepoints, job.name).runs()))):
            raise SurecountError(
                f"the run ledger has no run of {job.name}, so there is nothing to recount",
                "start the pipeline with `surecount deploy`, or name its cluster with --dir or --flink",
                exit_code=1,
            )
        found.append(runs)
    return Runs(found[0], found[-1])


def read_runs(pipeline: Pipeline, file: Path, flink: Flink) -> tuple[Runs, list[str]]:
    """The runs, and how the file counts differently from the newest ones. Raises SurecountError if there are none."""
    runs, changes = runs_of(pipeline, flink), list[str]()
    code = users_code(file, pipeline)
    for job in (job for job in pipeline.jobs if not job.is_relay):
        last = (runs.aggregate if job.kind == "aggregate" else runs.reading)[-1]
        changes += differences(pipeline, job, last)
        if code.files:
            changes += (f"{job.name}: {name}" for name in code.files_unlike(last.code))
    return runs, changes


def differences(pipeline: Pipeline, job: Job, run: Run) -> Iterator[str]:
    """Say how a pipeline's settings count differently from a run of one of its jobs."""
    was = run.pipeline(pipeline)
    theirs, ours = (Rules.of(side, behind_ingest=job.kind == "aggregate") for side in (was, pipeline))
    for name in {**theirs.parts, **ours.parts}:
        if not ours.defines_alike(theirs, name):
            yield f"{job.name}: aggregate {name!r}"
    if ours.source_unlike(theirs) or ours.spec.format.kind != theirs.spec.format.kind:
        yield f"{job.name}: the rules of [source]"
    if _topics(was, job) != _topics(pipeline, job):
        yield f"{job.name}: its topics"


def reads_other_topics(pipeline: Pipeline, job: Job, was: Pipeline) -> bool:
    """Whether a job's input differs from that of an earlier configuration."""
    return _topics(was, job)[:2] != _topics(pipeline, job)[:2]


def _topics(pipeline: Pipeline, job: Job) -> tuple[object, ...]:
    own = pipeline.ingest_job if job.kind == "ingest" else pipeline.aggregate_job
    listed = {topic for topic in own.inputs if not matches(own.pattern, topic)} - {*own.retired}
    return listed, own.pattern, {*own.outputs} - _outside_the_books(pipeline)


def _outside_the_books(pipeline: Pipeline) -> set[str | None]:
    return {pipeline.topics.duplicates, pipeline.topics.running}
