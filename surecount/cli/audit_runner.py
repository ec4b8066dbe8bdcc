"""The option ``--parallelism`` of the commands that audit."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from surecount.cli.notes import print_note

if TYPE_CHECKING:
    from surecount.audit.tasks.work import Runner

Parallelism = Annotated[
    int | None,
    typer.Option(min=1, metavar="N", help="Run the audit's tasks as a Flink job in N free slots; default: here."),
]


def runner_for(pipeline_file: Path, directory: Path, flink: str | None, parallelism: int | None) -> Runner | None:
    """The runner that the option asks for; None stands for local processes. Raises SurecountError."""
    if parallelism is None:
        return None
    # `serve` only passes the option on, and should not load the audit.
    from surecount.operate.amend.audit_job import AuditJob
    from surecount.operate.lifecycle.clusters import find_cluster

    cluster, environment = find_cluster(directory, flink)
    return AuditJob(pipeline_file, cluster, environment, parallelism, print_note)
