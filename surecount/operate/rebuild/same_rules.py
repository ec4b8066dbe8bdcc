"""Refuse a rebuild whose generation has already counted something else than the pipeline file asks for."""

from __future__ import annotations

from pathlib import Path

from surecount.cluster.flink.code import users_code
from surecount.cluster.flink.rest import Flink
from surecount.errors import SurecountError
from surecount.history.evidence.rules import Rules, compare, other_rules
from surecount.history.generations import runs_of
from surecount.history.journal.entries import Span
from surecount.history.journal.log import Journal
from surecount.history.ledger import history
from surecount.history.runs import reads_other_topics
from surecount.model.config import Pipeline
from surecount.model.spec import MAX_EVENT_TIME_MS


def check_same_rules(pipeline: Pipeline, file: Path, flink: Flink, journal: Journal) -> None:
    """Raise SurecountError with exit code 1 if the file's generation has counted by other rules than it has now."""
    if changes := _changes(pipeline, file, flink, journal):
        raise SurecountError(
            f"generation {pipeline.generation} has counted by other rules than {file.name} has now "
            f"({', '.join(dict.fromkeys(changes))})",
            f"set `generation = {pipeline.generation + 1}`, and run the command again",
            exit_code=1,
        )


def has_same_rules(pipeline: Pipeline, file: Path, flink: Flink, journal: Journal) -> bool:
    """Whether the file's generation has counted by its present rules only, or has counted nothing."""
    return not _changes(pipeline, file, flink, journal)


def _changes(pipeline: Pipeline, file: Path, flink: Flink, journal: Journal) -> list[str]:
    code = users_code(file, pipeline)
    present = Rules.of(pipeline, code.digest)
    changes: list[str] = []
    # What an upgrade applies to later records only, a rebuild is asked to apply to all. So the first run decides.
    for job in {"aggregate", pipeline.reading_job.short_name}:
        for run in runs_of(pipeline.name, pipeline.generation, flink, job)[:1]:
            was = run.pipeline(pipeline)
            if [*map(str, was.jobs)] != [*map(str, pipeline.jobs)]:
                return ["its jobs"]
            if reads_other_topics(pipeline, pipeline.reading_job, was):
                changes.append("its topics")
            first = Rules.of(was, run.code.digest)
            for name, parts in present.parts.items():
                changes += compare(first.parts.get(name), parts).names
    spans = [Span(name, 0, MAX_EVENT_TIME_MS) for name in present.parts]
    for other in other_rules(pipeline, history(pipeline, flink), journal, spans, code=code.digest):
        changes += other.difference.names
    return changes
