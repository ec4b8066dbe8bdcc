"""Let a command that only reads follow the switch to another generation."""

from __future__ import annotations

from pathlib import Path

from surecount.cli.console import err
from surecount.config import Pipeline
from surecount.kafka.refusals import NoBrokerError
from surecount.ops.clusters import current_pipeline


def followed(pipeline: Pipeline, directory: Path | None = None, flink: str | None = None) -> Pipeline:
    """The current generation, with a note if the file describes another one. Raises SurecountError."""
    return current_pipeline(
        pipeline, directory, flink, lambda note: err.print(f"note: {note}", style="yellow", soft_wrap=True)
    )


def followed_if_up(pipeline: Pipeline, directory: Path, flink: str | None) -> Pipeline:
    """The same for a service, which has to start while Kafka is down. It learns of a switch when Kafka is back."""
    try:
        return followed(pipeline, directory, flink)
    except NoBrokerError:
        return pipeline
