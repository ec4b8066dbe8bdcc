"""Let a command that only reads follow the job, also to another generation."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

from surecount.cli.notes import print_note
from surecount.model.config import Pipeline
from surecount.operate.lifecycle.clusters import current_pipeline, with_past
from surecount.operate.lifecycle.what_runs import WhatRuns


def followed(pipeline: Pipeline, directory: Path | None = None, flink: str | None = None) -> Pipeline:
    """The current generation, with a note if the file describes another one. Raises SurecountError."""
    return current_pipeline(pipeline, directory, flink, print_note)


def each_version(what_runs: WhatRuns, directory: Path, flink: str | None) -> Iterator[Pipeline]:
    """The pipeline for a service, at its start and after each change of the job. Raises SurecountError."""
    while True:
        yield with_past(what_runs.present(), directory, flink, print_note)
        # Only now: a file that is being edited must not delete windows by its `keep`.
        if problem := what_runs.read_file():
            print_note(problem)
