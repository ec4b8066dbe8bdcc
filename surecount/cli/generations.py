"""Let a command that only reads follow the switch to another generation."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

from surecount.cli.notes import print_note
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.refusals import NoBrokerError
from surecount.model.config import Pipeline
from surecount.operate.lifecycle.clusters import current_pipeline, with_zones


def followed(pipeline: Pipeline, directory: Path | None = None, flink: str | None = None) -> Pipeline:
    """The current generation, with a note if the file describes another one. Raises SurecountError."""
    return current_pipeline(pipeline, directory, flink, print_note)


def each_generation(pipeline: Pipeline, directory: Path, flink: str | None) -> Iterator[Pipeline]:
    """The current generation for a service, at its start and after each switch.

    It has to start while Kafka is down. Then the file decides, and it learns of a switch when Kafka is back.
    """
    if not Admin(pipeline.kafka).answers_soon():
        yield with_zones(pipeline, directory, flink)
    while True:
        try:
            present = followed(pipeline, directory, flink)
        except NoBrokerError:
            present = pipeline
        yield present
