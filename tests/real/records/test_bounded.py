"""A bounded job that restarts: `submit` gives up waiting for it, and its finished subtasks have no state."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import pytest
from confluent_kafka import Producer

from surecount._util.waiting import wait_until
from surecount.cluster.flink.bounded import MAX_RESTARTS, wait_for_end
from surecount.cluster.kafka import clients
from surecount.operate.lifecycle.restore import LATEST
from surecount.operate.lifecycle.submit import submit
from tests.support.aborted_output import cancel
from tests.support.commands import run_for
from tests.support.pipelines import PIPELINE, Running, results, send, take_checkpoint

pytestmark = pytest.mark.release

DECODE = """
import json
import os

def decode(value):
    if os.path.exists({broken!r}):
        os._exit(1)
    return json.loads(value)
"""


def test_submit_gives_up_on_a_restarting_job_which_ends_after_a_fix(
    make: Callable[..., Running], tmp_path: Path
) -> None:
    run = make(PIPELINE.replace('topics = ["NAME.in"]', 'topics = ["NAME.in"]\ndecode = "NAME_exits:decode"'))
    broken = tmp_path / "broken"
    broken.touch()
    (tmp_path / f"{run.pipeline.name}_exits.py").write_text(DECODE.format(broken=str(broken)))
    send(run, 100, 1_700_000_000_000)

    output = run_for(run, "submit", "--bounded", expect=1)

    print(output)
    job, output = run.flink.running(run.job.name), " ".join(output.split())
    assert output.count(f"{run.job.name} restarts: ") == MAX_RESTARTS
    assert f"restarted {MAX_RESTARTS} times without progress" in output
    assert f"it still runs, as job {job.id}" in output
    assert "a Python worker has ended" in output
    broken.unlink()
    wait_for_end(run.flink, job.id, lambda _: None)
    assert [result["count"] for result in results(run)] == [100]


def partition_of_first_subtask(topic: str) -> int:
    """The connector deals out a topic's partitions from a subtask that follows from Java's hash of its name."""
    code = 0
    for character in topic:
        code = 31 * code + ord(character)
    return code * 31 % 2


def test_a_restored_job_ends_although_its_first_subtask_has_no_state(make: Callable[..., Running]) -> None:
    run = make(PIPELINE)
    topic, settings = run.pipeline.first_topic, clients.properties(run.pipeline.kafka)
    first = partition_of_first_subtask(topic)
    with Producer(settings) as producer:
        producer.produce(topic, b"no JSON", partition=first)
    # An open transaction keeps the other subtask from its end.
    holding = Producer(settings | {"transactional.id": run.pipeline.name, "transaction.timeout.ms": 300_000})
    holding.init_transactions(60)
    holding.begin_transaction()
    holding.produce(topic, b'{"ts":1700000000000,"customer":"c","country":"x","amount":1}', partition=1 - first)
    holding.flush()

    def start(snapshot: str | None) -> str:
        environment = run.stack.flink_env()
        return submit(run.pipeline, run.file, run.flink, environment, bounded=True, parallelism=2, snapshot=snapshot)

    job_id = start(None)
    source = wait_until(lambda: run.flink.vertices(job_id), 60, "the job's tasks")[0]["id"]

    def has_finished() -> bool:
        return run.flink.get(f"/jobs/{job_id}/vertices/{source}")["subtasks"][0]["status"] == "FINISHED"

    wait_until(has_finished, 180, "the first subtask to finish", seen=lambda: run.failures(job_id))
    take_checkpoint(run, job_id)
    cancel(run.flink, job_id)
    job_id = start(LATEST)
    holding.commit_transaction(60)
    wait_until(lambda: run.flink.state(job_id) == "FINISHED", 120, "the job to end", seen=lambda: run.failures(job_id))
    assert (len(results(run)), len(run.read(run.pipeline.topics.rejects))) == (1, 1)
