"""What the run ledger says about a recount: whether the file counts as the jobs do, and what has fed the windows."""

from __future__ import annotations

import io
import zipfile
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import pairwise, zip_longest
from pathlib import Path

from surecount.config import Job, Pipeline
from surecount.config.source import Source
from surecount.config.topic_patterns import matches
from surecount.engine.spec import MAX_EVENT_TIME_MS, Window
from surecount.errors import SurecountError
from surecount.flink.code import users_files
from surecount.flink.rest import Flink
from surecount.flink.run_ledger import Ledger, Run
from surecount.flink.snapshots import Folders, lineage
from surecount.history.deletions.retention import MAX_CLOCK_SKEW_MS
from surecount.journal.entries import Span
from surecount.kafka.topic_rules import AHEAD_MS


@dataclass(frozen=True)
class Earlier:
    """Other windows that an aggregate has had. They have no records with an event time after ``until``."""

    aggregate: str
    window: Window
    until: int


@dataclass(frozen=True)
class Gap:
    """Windows that start at or before ``until`` cannot be recounted."""

    until: int
    why: str
    hint: str = ""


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
            since <= _newest(run, later) and any(differences(pipeline, job, run))
            for job, runs in ((pipeline.reading_job, self.reading), (pipeline.aggregate_job, self.aggregate))
            for run, later in zip_longest(runs, runs[1:])
        )

    def gaps(self, pipeline: Pipeline, ids: Mapping[str, str]) -> Iterator[Gap]:
        """The topics that were recreated, and those that ``pipeline`` no longer reads. ``ids`` are the present ones."""
        for runs in (self.reading, self.aggregate):
            last = runs[-1]
            for run, later in zip_longest(runs, runs[1:]):
                # A recovery from a backup has copied the topics.
                if run.recovery_number == last.recovery_number and last.moved is None:
                    for topic, was in sorted({**run.topic_ids, **run.output_ids}.items()):
                        if ids.get(topic, was) != was and topic not in _outside_the_books(pipeline):
                            why = f"{topic} was deleted and created again, so the records that it had are gone"
                            yield Gap(_newest(run, later), why)
        for run, later in zip_longest(self.reading, self.reading[1:]):
            was = run.pipeline()
            fed = {*was.ingested_topics, *run.topic_ids, *(topic for topic, _, _ in run.offsets)} - {was.topics.replay}
            for topic in sorted(fed - pipeline.ingested_topics.keys()):
                if matches(pipeline.source.topic_pattern, topic):
                    yield Gap(_newest(run, later), f"run {run.number} has read {topic}, which is deleted or hidden")
                else:
                    why = f"run {run.number} has read {topic}, which the pipeline file no longer lists"
                    yield Gap(_newest(run, later), why, "list it again, and run `surecount upgrade`")


def _newest(run: Run, later: Run | None) -> int:
    """The latest event time that a run may have read."""
    if later is None:
        return MAX_EVENT_TIME_MS
    newest: int = later.started_ms + run.pipeline().source.max_ahead + AHEAD_MS + MAX_CLOCK_SKEW_MS
    return newest


def runs_of(pipeline: Pipeline, flink: Flink) -> Runs:
    """Read the runs. Raises SurecountError if there are none."""
    folders, found = Folders.of(flink), []
    for job in (job for job in pipeline.jobs if not job.is_relay):
        if not (runs := lineage(folders.begun(Ledger(folders.savepoints, job.name).runs()))):
            raise SurecountError(
                f"the run ledger has no run of {job.name}, so there is nothing to recount",
                "start the pipeline with `surecount submit`, or name its cluster with --dir or --flink",
                exit_code=1,
            )
        found.append(runs)
    return Runs(found[0], found[-1])


def read_runs(pipeline: Pipeline, file: Path, flink: Flink) -> tuple[Runs, list[str]]:
    """The runs, and how the file counts differently from the newest ones. Raises SurecountError if there are none."""
    runs, changes = runs_of(pipeline, flink), list[str]()
    for job in (job for job in pipeline.jobs if not job.is_relay):
        last = (runs.aggregate if job.kind == "aggregate" else runs.reading)[-1]
        changes += differences(pipeline, job, last)
        if own := users_files(file, pipeline):
            changes += _changed_files(job, own, Ledger(Folders.of(flink).savepoints, job.name).code(last.code_hash))
    return runs, changes


def differences(pipeline: Pipeline, job: Job, run: Run) -> Iterator[str]:
    """Say how a pipeline counts differently from a run of one of its jobs."""
    was = run.pipeline(pipeline)
    theirs, ours = (one.aggregate_spec() if job.kind == "aggregate" else one.spec() for one in (was, pipeline))
    for name in {**theirs.by_name, **ours.by_name}:
        if theirs.by_name.get(name) != ours.by_name.get(name):
            yield f"{job.name}: aggregate {name!r}"
    if replace(theirs, aggregates=ours.aggregates, horizon_ms=ours.horizon_ms) != ours:
        yield f"{job.name}: the rules of [source]"
    if _topics(was, job) != _topics(pipeline, job):
        yield f"{job.name}: its topics"


def _topics(pipeline: Pipeline, job: Job) -> object:
    own = pipeline.ingest_job if job.kind == "ingest" else pipeline.aggregate_job
    listed = {topic for topic in own.inputs if not matches(own.pattern, topic)}
    return listed, own.pattern, {*own.outputs} - _outside_the_books(pipeline)


def _outside_the_books(pipeline: Pipeline) -> set[str | None]:
    return {pipeline.topics.duplicates, pipeline.topics.running}


def _changed_files(job: Job, files: Mapping[str, Path], archive: bytes) -> Iterator[str]:
    with zipfile.ZipFile(io.BytesIO(archive)) as kept:
        names = set(kept.namelist())
        for name, path in sorted(files.items()):
            if name not in names or kept.read(name) != path.read_bytes():
                yield f"{job.name}: {name}"
