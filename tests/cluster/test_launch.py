"""The next job is built while the present one runs, and submitted only if it is the one that the ledger records."""

from __future__ import annotations

import time
from collections.abc import Callable

import pytest

from surecount.errors import SurecountError
from surecount.ops.life import Life
from tests.support.pipelines import PIPELINE, Running, changed, drain, life_of, results, send, wait_for_checkpoint


def test_a_job_is_stopped_only_when_its_successor_is_built(make: Callable[..., Running]) -> None:
    run = make(PIPELINE.replace('idle_after = "5 s"', 'idle_after = "10 min"'), partitions=1)
    life, now = life_of(run), time.time_ns() // 1_000_000
    send(run, 10, now)
    first = life.start([run.job])[run.job]
    wait_for_checkpoint(run, 10)

    other_key = changed(run, run.file.read_text().replace('["customer"]', '["country"]'))
    with pytest.raises(SurecountError, match=r"country(?s:.*)aggregate was not stopped"):
        life_of(other_key).rescale([other_key.job], 2)
    without_java = Life(run.pipeline, run.file, run.flink, run.stack.flink_env() | {"JAVA_HOME": "/nowhere"})
    with pytest.raises(SurecountError, match=r"cannot be built(?s:.*)/nowhere(?s:.*)aggregate was not stopped"):
        without_java.rescale([run.job], 2)
    assert run.flink.state(first) == "RUNNING"

    with life.successor(run.job, 2) as unfit:
        life.stop([run.job])
        second = life.start([run.job], parallelism=1, waiting=unfit)[run.job]
    assert unfit.process.returncode > 0
    assert {vertex["parallelism"] for vertex in run.flink.vertices(second)} == {1}

    with life.successor(run.job, 1) as waiting:
        path = life.stop([run.job])[run.job]
        third = life.start([run.job], waiting=waiting)[run.job]
    assert waiting.process.returncode == 0
    assert run.flink.checkpoints(third)["latest"]["restored"]["external_path"].endswith(path.rpartition("/")[2])
    send(run, 5, now)
    wait_for_checkpoint(run, 15)
    drain(run, third)
    assert [result["count"] for result in results(run)] == [15]
