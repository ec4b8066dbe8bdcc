"""A job that dies at each record is replaced by an upgrade, from its last checkpoint, and counts each record once."""

from __future__ import annotations

import pytest

from surecount._util import clock
from surecount._util.waiting import wait_until
from tests.support.commands import run_for
from tests.support.pipelines import PIPELINE, life_of, results, send, wait_for_checkpoint

pytestmark = pytest.mark.release

DECODE = """
import json, os

def decode(value):
    record = json.loads(value)
    if record["customer"] == "c1":
        os._exit(3)
    return record
"""


def test_a_job_that_keeps_failing_is_upgraded_from_its_last_checkpoint(make):
    text = PIPELINE.replace("[source]", '[source]\ndecode = "NAME_dying:decode"')
    run = make(text.replace('idle_after = "5 s"', 'idle_after = "1 h"'), partitions=1)
    module, at_ms = run.file.with_name(f"{run.pipeline.name}_dying.py"), clock.now_ms() - 600_000
    module.write_text(DECODE)
    life = life_of(run)
    job_id = life.start([run.job])[run.job]
    send(run, 10, at_ms)
    wait_for_checkpoint(run, 10)
    send(run, 10, at_ms, keys=2)
    wait_until(lambda: run.flink.cause(job_id), 120, "the first failure")

    module.write_text(DECODE.replace("os._exit(3)", "pass"))
    assert "it keeps failing" in run_for(run, "upgrade", "--yes")

    assert run.flink.state(job_id) == "CANCELED"
    assert f"{job_id}/chk-" in life.ledger(run.job).runs()[-1].snapshot
    send(run, 1, at_ms + 60_000)
    wait_until(lambda: len(results(run)) == 2, 120, "the results")
    assert {result["key"]["customer"]: result["count"] for result in results(run)} == {"c0": 15, "c1": 5}
