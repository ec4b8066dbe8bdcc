"""Let a user's own job check its start and record its run, as ``jobs/aggregate.py`` does under any launcher."""

from __future__ import annotations

import sys
from argparse import ArgumentParser, Namespace
from pathlib import Path
from typing import Any

from pyflink.common import Configuration

from surecount._util.private_parts import java_of
from surecount.datastream import own_start
from surecount.datastream.submission import parse_arguments, pipeline_to_run
from surecount.errors import SurecountError
from surecount.model.config import Pipeline

_JOB_NAME = "pipeline.name"
_KEPT_FOR = "surecount.ledger"
"""Marks the configuration of a job that keeps a ledger. It has the name of the pipeline."""


def admit(j_environment: Any, file: Path, uid_prefix: str, *, bounded: bool) -> tuple[Pipeline, Namespace]:
    """Return the pipeline and the arguments with which to build the job. A refusal ends the process.

    The job gets the id of its run, and the name by which commands find it. Raises SurecountError if it has the ledger
    of another pipeline already.
    """
    settings = Configuration(j_configuration=j_environment.getConfiguration())
    if settings.contains_key(_KEPT_FOR):
        raise SurecountError(
            f"the job keeps the run ledger of {settings.get_string(_KEPT_FOR, '')} already, and can keep only one",
            "run each pipeline with ledger=True in a job of its own",
        )
    words = ["--pipeline", str(file), *(f"--accept={code}" for code in accepted())]
    if bounded:
        words.append("--bounded")
    with own_start.prepared("aggregate", parse_arguments(words), j_environment, uid_prefix) as start:
        arguments = parse_arguments([*words, *start.arguments])
        pipeline = pipeline_to_run(arguments)
    added = Configuration()
    for name, value in {**start.settings, _JOB_NAME: pipeline.aggregate_job.name, _KEPT_FOR: pipeline.name}.items():
        added.set_string(name, value)
    j_environment.configure(java_of(added))
    return pipeline, arguments


def accepted() -> list[str]:
    """The values of ``--accept`` among the arguments of the user's program."""
    parser = ArgumentParser(add_help=False, allow_abbrev=False)
    parser.add_argument("--accept", action="append", default=[])
    codes: list[str] = parser.parse_known_args(sys.argv[1:])[0].accept
    return codes
