"""A user's own job, with its own source and without a run ledger, restores a savepoint with another pipeline."""

from __future__ import annotations

import json

import pytest

from surecount._util.waiting import wait_until
from surecount.cluster.flink.transactions import transactions
from tests.support.aborted_output import WAIT_S, abort, cancel, wait_for_records
from tests.support.by_hand import refusal
from tests.support.own_jobs import flink_run, produce
from tests.support.pipelines import changed, results, take_checkpoint

pytestmark = pytest.mark.release

NOON_MS, DAY_MS = 1_767_268_800_000, 86_400_000

PIPELINE = """
[source]
topics = ["NAME.in"]
event_time = { field = "ts", unit = "ms" }
idle_after = "1 h"

[[aggregate]]
name = "usage"
key = ["model"]
window = "1 d"
"""
ADDED = '[[aggregate]]\nname = "added"\nkey = ["region"]\nwindow = "1 d"\n'

# Checkpoints are only triggered by the test.
JOB = """
import sys

from pyflink.common import SimpleStringSchema, WatermarkStrategy
from pyflink.datastream import StreamExecutionEnvironment
from pyflink.datastream.connectors.kafka import KafkaOffsetsInitializer, KafkaSource

from surecount import datastream

file, servers, topic = sys.argv[1:]
environment = StreamExecutionEnvironment.get_execution_environment()
environment.enable_checkpointing(600_000)
environment.get_checkpoint_config().set_min_pause_between_checkpoints(600_000)
source = KafkaSource.builder().set_bootstrap_servers(servers).set_topics(topic)
source = source.set_starting_offsets(KafkaOffsetsInitializer.earliest())
source = source.set_value_only_deserializer(SimpleStringSchema()).build()
texts = environment.from_source(source, WatermarkStrategy.no_watermarks(), "in").uid("in")
datastream.write(datastream.aggregate(texts, file))
environment.execute()
"""


def test_other_keys_are_refused_a_new_aggregate_is_marked_and_aborted_output_is_written_again(make, tmp_path):
    run = make(PIPELINE, partitions=1)
    topic, text = run.pipeline.topics.results, run.file.read_text()
    (tmp_path / "job.py").write_text(JOB)

    def start(*options):
        arguments = run.file, run.stack.bootstrap_servers, run.pipeline.first_topic
        return flink_run(run.stack, tmp_path, *options, "-py", "job.py", *arguments)

    def send(*days):
        events = ({"ts": NOON_MS + day * DAY_MS, "model": "small", "region": "eu"} for day in days)
        produce(run.stack, run.pipeline.first_topic, map(json.dumps, events))

    send(0, 0, 1)
    job_id = start()
    wait_for_records(run, topic, 1)
    savepoint = run.flink.savepoint(job_id, WAIT_S, stop=False)
    cancel(run.flink, job_id)
    known = transactions(run.pipeline.kafka, run.stack.flink_env())
    prefix = run.job.transactional_id_prefix()
    abort(run, [(found.id, found.producer_id, found.epoch) for found in known if found.id.startswith(prefix)])

    changed(run, text.replace('"model"', '"region"'))
    cause = refusal(run, start("--fromSavepoint", savepoint))
    assert "aggregate 'usage' had key = [model (string)], but now has [region (string)]" in cause

    changed(run, text + ADDED)
    send(1, 2, 3)
    job_id = start("--fromSavepoint", savepoint)

    def has_committed():
        if all(vertex["status"] == "RUNNING" for vertex in run.flink.vertices(job_id)):
            take_checkpoint(run, job_id)
        return len(results(run)) >= 5

    wait_until(has_committed, WAIT_S, "the results", poll_s=1, seen=lambda: (results(run), run.failures(job_id)))
    found = sorted((row["aggregate"], row["start"][8:10], row["count"], "partial" in row) for row in results(run))
    assert found == [
        ("added", "02", 1, True),
        ("added", "03", 1, False),
        ("usage", "01", 2, False),
        ("usage", "02", 2, False),
        ("usage", "03", 1, False),
    ]
