"""What the past of a pipeline means for the settings that its file leaves out."""

from __future__ import annotations

from collections.abc import Sequence

from surecount.cluster.flink.rest import Flink
from surecount.cluster.flink.run_ledger import Run, begun
from surecount.history.generations import runs_of
from surecount.model.config import Pipeline
from surecount.model.config.defaults import changed_defaults, keeping_ids


def continuing(pipeline: Pipeline, runs: Sequence[Run]) -> Pipeline:
    """The pipeline as it continues the ``runs`` of one of its jobs: it keeps ids for as long as the last one did."""
    earlier = begun(runs)
    return keeping_ids(pipeline, earlier[-1].pipeline()) if earlier else pipeline


def with_ids_of_job(pipeline: Pipeline, flink: Flink) -> Pipeline:
    """The pipeline as it continues the job that deduplicates. Raises SurecountError if the ledger cannot be read."""
    if pipeline.source.remember is None or pipeline.source.is_stated("remember"):
        return pipeline
    return continuing(pipeline, runs_of(pipeline.name, pipeline.generation, flink, pipeline.reading_job.short_name))


def note_of_defaults(pipeline: Pipeline, name: str, runs: Sequence[Run]) -> str | None:
    """Say which defaults the job ``name`` takes at its start, if its last run had other values."""
    earlier = begun(runs)
    changes = [*changed_defaults(earlier[-1].pipeline(), continuing(pipeline, runs))] if earlier else []
    return f"{name} takes other defaults than its last run had: {'; '.join(changes)}" if changes else None


def has_ingest_runs(pipeline: Pipeline, flink: Flink) -> bool:
    """Whether the newest generation in the run ledger, up to the file's, has an ingest job. Raises SurecountError."""
    for generation in range(pipeline.generation, 0, -1):
        if runs_of(pipeline.name, generation, flink, "ingest"):
            return True
        if runs := runs_of(pipeline.name, generation, flink):
            return runs[-1].pipeline().has_ingest
    return False
