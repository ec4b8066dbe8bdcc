"""Jobs that fail, run twice, or lose what they need."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory
from uuid import uuid4

from surecount._util.waiting import wait_until
from surecount.cluster.flink import metrics
from surecount.cluster.flink.code import package_for
from surecount.cluster.flink.launch import launch
from surecount.operate.chaos.inject import missing
from tests.drills.scene import Scene

SINKS, STORAGE = "sinks", "storage"
_WITHIN_S = 240.0
_LOOP = 5


@contextmanager
def cancelled(scene: Scene) -> Iterator[None]:
    """Someone cancels a job in Flink."""
    scene.flink.cancel(scene.job(SINKS))
    yield
    scene.life(SINKS).start(scene.pipeline(SINKS).jobs)


def restart(scene: Scene, name: str, *accepted: str) -> None:
    """Restart a job that fails too often to be stopped."""
    flink, job = scene.flink, scene.job(name)
    flink.cancel(job)
    wait_until(lambda: flink.state(job) == "CANCELED", _WITHIN_S, "the job to end")
    scene.life(name).start(scene.pipeline(name).jobs, accepted=accepted)


@contextmanager
def worker_crashes(scene: Scene) -> Iterator[None]:
    """A job's Python worker is killed again and again."""
    flink, job, switch = scene.flink, scene.job(SINKS), scene.folder / "crash"
    before = metrics.restarts(flink, job)
    switch.touch()
    try:
        wait_until(lambda: metrics.restarts(flink, job) >= before + _LOOP, _WITHIN_S, "five restarts")
        yield
    finally:
        switch.unlink()
    restart(scene, SINKS)


@contextmanager
def submitted_twice(scene: Scene) -> Iterator[None]:
    """Someone submits a running job again, without surecount."""
    pipeline, file = scene.pipelines[SINKS]
    known = scene.life(SINKS).ledger(pipeline.aggregate_job).runs()[-1]
    second = replace(known, job_id=uuid4().hex, snapshot=None)
    with TemporaryDirectory(prefix="surecount-drill-") as folder:
        package_for(Path(folder) / "code", file, pipeline)
        launch(pipeline, scene.flink, scene.environment, pipeline.aggregate_job, second, Path(folder), moved=False)
    yield
    scene.flink.cancel(second.job_id)


@contextmanager
def no_storage(scene: Scene) -> Iterator[None]:
    """The folder for a job's checkpoints is taken away."""
    with missing(scene.stack.checkpoints_dir / scene.job(STORAGE)):
        yield


@contextmanager
def slow(scene: Scene) -> Iterator[None]:
    """Records come faster than a slow decode function takes them."""
    streams, switch = scene.traffic.of("slow.in"), scene.folder / "slow"
    usual = streams[0].rate
    switch.touch()
    for stream in streams:
        stream.rate = 10 * usual
    try:
        yield
    finally:
        switch.unlink()
        for stream in streams:
            stream.rate = usual
