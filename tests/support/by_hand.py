"""Submit a job with Flink's command line, without the checks and the knowledge of `surecount start`."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory
from uuid import uuid4

from surecount._util.waiting import wait_until
from surecount.cluster.flink.code import package_for
from surecount.cluster.flink.launch import launch
from tests.support.pipelines import Running, life_of


def flink_run(run: Running, snapshot: str | None, variables: dict[str, str], **of_run: object) -> str:
    """Submit the job like its last run, but with the fields ``of_run``. Returns its id."""
    last = life_of(run).ledger(run.job).runs()[-1]
    unrecorded = replace(last, job_id=uuid4().hex, snapshot=snapshot, **of_run)
    with TemporaryDirectory() as folder:
        package_for(Path(folder, "code"), run.file, run.pipeline)
        environment = run.stack.flink_env() | variables
        launch(run.pipeline, run.flink, environment, run.job, unrecorded, Path(folder), moved=False)
    return unrecorded.job_id


def refusal(run: Running, job: str) -> str:
    """Wait until the job has failed, at its first attempt, and return the cause."""
    wait_until(lambda: run.flink.state(job) == "FAILED", 120, "the refusal", seen=lambda: run.flink.cause(job))
    assert run.flink.get(f"/jobs/{job}")["timestamps"]["RESTARTING"] == 0, run.flink.failures(job, 10)
    return run.flink.cause(job)
