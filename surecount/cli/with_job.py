"""The process that ``surecount serve --with-job`` starts for each attempt to run the jobs."""

from __future__ import annotations

from functools import partial

import typer

from surecount.cli.console import Directory, PipelineFile, out, run
from surecount.cli.deploy import deploy
from surecount.cli.step_log import steps
from surecount.cluster.local.stack import DEFAULT_DIRECTORY
from surecount.model import config
from surecount.operate.keeper.attempt import Attempt
from surecount.operate.lifecycle.clusters import find_cluster

app = typer.Typer(pretty_exceptions_enable=False, add_completion=False)


@app.command()
def attempt(pipeline: PipelineFile, directory: Directory = DEFAULT_DIRECTORY) -> None:
    """Resume the jobs, and deploy the file."""
    flink, environment = find_cluster(directory, None)
    tell = partial(out.print, soft_wrap=True)
    Attempt(config.load(pipeline), pipeline, flink, environment, tell).run(
        partial(deploy, pipeline, yes=True, directory=directory)
    )


if __name__ == "__main__":
    with steps.running():
        run(app)
