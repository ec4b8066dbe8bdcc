"""Alter the source topics, as ``surecount topics --alter-sources`` does, without losing the evidence on input."""

from __future__ import annotations

from collections.abc import Collection

from surecount.cluster.flink.rest import Flink
from surecount.cluster.flink.snapshots import Folders
from surecount.cluster.kafka import topic_plan, topics
from surecount.cluster.kafka.patterns import resolved
from surecount.cluster.kafka.topic_plan import OnNote, Planned
from surecount.errors import SurecountError
from surecount.history.evidence.input import compaction
from surecount.history.generations import runs_of
from surecount.model.config import Pipeline
from surecount.model.refusals import COMPACTED_SOURCE


def alter(pipeline: Pipeline, partitions: int, flink: Flink | None, on_note: OnNote) -> list[Planned]:
    """Create and alter all topics, and return the plan afterwards. Raises SurecountError.

    Compaction stays if a start has accepted it, or if the pipeline has run and its ledger cannot tell. Otherwise the
    ledger notes until when a topic was compacted, so nothing is changed if that note cannot be written.
    """
    try:
        savepoints = Folders.of(flink).savepoints if flink else None
        runs = runs_of(pipeline.name, pipeline.generation, flink, pipeline.reading_job.short_name) if flink else []
    except SurecountError:
        savepoints, runs = None, []
    is_accepted = any(COMPACTED_SOURCE in run.accepted for run in runs)

    def look() -> set[str]:
        return {gap.where for gap in compaction.look(resolved(pipeline), savepoints, runs)}

    compacted = look()
    if savepoints is None and (filled := _with_records(pipeline, compacted)):
        raise SurecountError(
            f"compaction may have deleted records of {', '.join(filled)}, and no run ledger is reached to note that",
            "name the cluster with --flink or --dir",
        )
    is_unknown = bool(compacted) and not runs and _has_outputs(pipeline)
    keeps = is_accepted or is_unknown
    planned = topic_plan.apply(pipeline, partitions, on_note, alter_sources=True, keeps_compaction=keeps)
    if not compacted:
        return planned
    look()  # notes when compaction has ended
    if is_accepted:
        on_note("cleanup.policy stays as it is, since a start has accepted compaction")
    elif is_unknown:
        on_note(
            "cleanup.policy stays as it is: the pipeline has run, and no run ledger tells whether a start has accepted "
            "compaction; --flink or --dir names the cluster"
        )
    return planned


def _has_outputs(pipeline: Pipeline) -> bool:
    outputs = topics.existing(pipeline.kafka, [topic for job in pipeline.jobs for topic in job.outputs])
    return bool(_with_records(pipeline, outputs))


def _with_records(pipeline: Pipeline, names: Collection[str]) -> list[str]:
    offsets = topics.offsets(pipeline.kafka, names) if names else {}
    return sorted({topic for (topic, _), (_, end) in offsets.items() if end})
