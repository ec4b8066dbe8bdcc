"""The processes that ``surecount serve --with-job`` starts for each attempt to run the jobs, and to stop them."""

from __future__ import annotations

from functools import partial
from pathlib import Path

import typer

from surecount.cli.console import Directory, PipelineFile, out, run
from surecount.cli.deploy import deploy
from surecount.cli.step_log import steps
from surecount.cluster.local.stack import DEFAULT_DIRECTORY
from surecount.operate.keeper.attempt import Attempt
from surecount.operate.lifecycle.clusters import find_cluster
from surecount.operate.lifecycle.what_runs import WhatRuns, notes_in

app = typer.Typer(pretty_exceptions_enable=False, add_completion=False)


@app.command()
def attempt(pipeline: PipelineFile, directory: Directory = DEFAULT_DIRECTORY) -> None:
    """Resume the jobs, and deploy the file."""
    _attempt(pipeline, directory).run(partial(deploy, pipeline, yes=True, directory=directory))


@app.command()
def stop(pipeline: PipelineFile, directory: Directory = DEFAULT_DIRECTORY) -> None:
    """Stop the jobs with savepoints, until the next attempt."""
    _attempt(pipeline, directory).stop()


def _attempt(file: Path, directory: Path) -> Attempt:
    flink, environment = find_cluster(directory, None)
    return Attempt(
        WhatRuns(file, flink, notes_in(directory)), file, flink, environment, partial(out.print, soft_wrap=True)
    )


if __name__ == "__main__":
    with steps.running():
        run(app)
