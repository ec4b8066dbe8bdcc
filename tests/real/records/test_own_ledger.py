"""A user's own job with ``ledger=True`` checks its start, and its period closes as proven."""

from __future__ import annotations

import json
from collections.abc import Callable
from pathlib import Path

import pytest

from surecount._util.waiting import wait_until
from surecount.cluster.kafka import topics
from tests.support.commands import run_for
from tests.support.own_jobs import flink_run, produce
from tests.support.pipelines import Running, keep_forever, life_of

pytestmark = [pytest.mark.release, pytest.mark.usefixtures("no_jobs_left")]
WAIT_S = 240
JANUARY_MS, DAY_MS = 1_767_225_600_000, 86_400_000

PIPELINE = """
[source]
topics = ["NAME.in"]
event_time = { field = "ts", unit = "ms" }
idle_after = "1 h"

[[aggregate]]
name = "usage"
key = ["customer"]
sum = ["amount"]
window = "1 d"
"""

JOB = """
import sys

from pyflink.common import SimpleStringSchema, WatermarkStrategy
from pyflink.datastream import StreamExecutionEnvironment
from pyflink.datastream.connectors.kafka import KafkaSource

from surecount import datastream

file, servers, other_topic, interval_ms = sys.argv[1:]
environment = StreamExecutionEnvironment.get_execution_environment()
environment.enable_checkpointing(int(interval_ms))
environment.get_checkpoint_config().set_min_pause_between_checkpoints(int(interval_ms))  # also before the first
datastream.write(datastream.aggregate(datastream.read(environment, file, uid="ours", ledger=True)))

source = KafkaSource.builder().set_bootstrap_servers(servers).set_topics(other_topic)
source = source.set_value_only_deserializer(SimpleStringSchema()).build()
environment.from_source(source, WatermarkStrategy.no_watermarks(), "other").uid("ours.other").print()
environment.execute()
"""


def test_an_own_job_keeps_a_ledger_beside_its_other_source(make: Callable[..., Running], tmp_path: Path) -> None:
    run = make(PIPELINE, partitions=1)
    pipeline, topic = run.pipeline, run.pipeline.first_topic
    keep_forever(pipeline)
    topics.ensure_outputs(pipeline)
    (tmp_path / "job.py").write_text(JOB)

    def start(interval_ms: int, *options: str) -> str:
        arguments = run.file, run.stack.bootstrap_servers, pipeline.topics.rejects, str(interval_ms)
        return flink_run(run.stack, tmp_path, *options, "-py", "job.py", *arguments)

    def send(*days: int) -> None:
        events = ({"ts": JANUARY_MS + day * DAY_MS, "customer": "ada", "amount": 1} for day in days)
        produce(run.stack, topic, map(json.dumps, events))

    def has_written() -> bool:
        assert run.failures(job) == []
        return any(end for _, end in topics.offsets(pipeline.kafka, [pipeline.topics.results]).values())

    # Without a checkpoint before it, the savepoint has the transaction of the first result.
    send(0, 0, 2)
    job = start(600_000)
    wait_until(has_written, WAIT_S, "a result")
    run_for(run, "stop")
    savepoint = life_of(run).snapshots(run.job).newest
    assert (savepoint.run.job_id, savepoint.offsets, savepoint.is_even) == (job, {(topic, 0): 3}, True)
    assert len(savepoint.committables) == 1

    with pytest.raises(AssertionError, match="is started without state"):
        start(1_000)
    job = start(1_000, "--fromSavepoint", savepoint.path)
    send(2, 4)
    wait_until(lambda: len(run.read(pipeline.topics.results)) == 2 or run.failures(job), WAIT_S, "the second result")
    output = run_for(run, "close", "--from", "2026-01-01", "--to", "2026-01-04", "--name", "days", "--json")
    closed, _ = json.JSONDecoder().raw_decode(output)  # stderr follows the JSON
    assert (closed["totals"]["usage"]["count"], closed["accepted"], closed["audit"]["unproven"]) == (4, [], [])
    run_for(run, "doctor")
