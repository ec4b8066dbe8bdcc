"""Savepoint, stop, start, rescale and crash of a job under load, and the pruning of its snapshots."""

from __future__ import annotations

import json
from collections.abc import Callable

from surecount._util.waiting import wait_until
from surecount.audit.run import audit
from tests.support.commands import run_command, run_for, run_json
from tests.support.pipelines import (
    PIPELINE,
    Load,
    Running,
    life_of,
)


def checkpoints(run: Running, job_id: str) -> int:
    return int(run.flink.checkpoints(job_id)["counts"]["completed"])


def test_books_balance_after_a_rescale_and_a_crash_under_load(
    make: Callable[..., Running], load: Callable[..., Load]
) -> None:
    run = make(PIPELINE)
    life_of(run).start([run.job])
    feeding = load(run.pipeline, rate=200, keys=50, disorder_ms=500, bad=0.01, seed=3)
    saved = run_json(run, "savepoint")[0]["savepoint"]
    crashed = run_json(run, "rescale", "--parallelism", "2")[0]["job"]
    wait_until(lambda: checkpoints(run, crashed) >= 2, 60, "checkpoints of the rescaled job")
    assert max(vertex["parallelism"] for vertex in run.flink.vertices(crashed)) == 2
    restored = run.flink.checkpoints(crashed)["latest"]["restored"]["external_path"]
    run.flink.cancel(crashed)  # like a crash, it leaves retained checkpoints
    wait_until(lambda: run.flink.state(crashed) == "CANCELED", 60, "the job to end")
    restarted = run_for(run, "start")
    assert "runs as" in restarted
    assert crashed in run_command(run.file.parent, "jobs", "--dir", str(run.stack.directory))
    sent = feeding.end()
    report = audit(run.pipeline)
    assert report.balanced, report.summary()
    assert report.books[0].records_in == sent.records
    stopped = run_json(run, "stop")[0]["savepoint"]

    # A running job would remove the checkpoints that are listed here.
    listed = life_of(run).snapshots(run.job)
    first, second, third = listed.runs
    assert [run.parallelism for run in listed.runs] == [1, 2, 2]
    assert first.snapshot is None
    assert second.snapshot == first.stopped_with is not None
    assert restored.endswith(first.stopped_with.rpartition("/")[2])
    assert f"/{second.job_id}/chk-" in (third.snapshot or "")
    assert (second.job_id, second.stopped_with) == (crashed, None)
    assert third.job_id in restarted
    paths = [snapshot.path for snapshot in listed.snapshots]
    assert paths.index(saved) < paths.index(second.snapshot)
    assert listed.newest is not None
    assert (listed.newest.run.job_id, listed.newest.path) == (third.job_id, stopped)
    assert run_json(run, "snapshots")[0]["newest"] == stopped

    prune = ("snapshots", "prune", run.file.name, "--dir", str(run.stack.directory), "--keep", "1")
    removed = {row["path"] for row in json.loads(run_command(run.file.parent, *prune, "--json"))}
    assert {saved, second.snapshot} < removed
    assert any(path.endswith(crashed) for path in removed)
    assert [snapshot.path for snapshot in life_of(run).snapshots(run.job).snapshots if snapshot.savepoint] == [stopped]
    life_of(run).start([run.job])
