"""A pipeline on a test stack: start the stack, submit jobs, send records, read results."""

from __future__ import annotations

import json
import os
import shutil
import threading
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from pathlib import Path
from types import MappingProxyType
from typing import Any

import pytest
import requests
from confluent_kafka import Message, TopicPartition
from confluent_kafka.admin import AlterConfigOpType, ConfigEntry, ConfigResource, OffsetSpec

from surecount._util.waiting import WaitTimeoutError, wait_until
from surecount.cluster.flink.bounded import wait_for_end, wait_until_running
from surecount.cluster.flink.rest import Flink
from surecount.cluster.kafka import clients, consumer_groups, topics
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.reader import open_consumer
from surecount.cluster.local.stack import Stack
from surecount.feed.generator.generate import Options, Summary, generate
from surecount.model import config
from surecount.model.config import Job, Kafka, Pipeline
from surecount.operate.lifecycle.life import Life
from surecount.operate.lifecycle.restore import LATEST
from surecount.operate.lifecycle.submit import submit
from tests.support.environment import QUIET_BROKER, QUIET_FLINK

KEPT_LOGS = Path("test-logs")
PIPELINE = """
[source]
topics = ["NAME.in"]
event_time = { field = "ts", unit = "ms" }
out_of_orderness = "1 s"
idle_after = "5 s"

[[aggregate]]
name = "a"
key = ["customer"]
sum = ["amount"]
window = "5 s"

[checkpoint]
interval = "1 s"
"""
"""A pipeline file for the fixture ``make``: one aggregate, windows of 5 s, a checkpoint every second."""
FAILED = pytest.StashKey[bool]()
"""Set in the session's stash once a test has failed."""


@contextmanager
def running_stack(
    stack: Stack,
    request: pytest.FixtureRequest,
    kafka_settings: Mapping[str, str] = MappingProxyType({}),
    **options: Any,
) -> Iterator[None]:
    """Start a stack on free ports, and remove it at the end. Keep its logs if a test failed."""
    if options.get("flink", True):
        options["flink_settings"] = {**QUIET_FLINK, **options.get("flink_settings", {})}
    stack.up(**{"kafka_port": 0, "flink_port": 0, **options}, kafka_settings={**QUIET_BROKER, **kafka_settings})
    try:
        yield
    finally:
        if request.session.stash.get(FAILED, False):
            # Several pytest processes run at once, each with its own stacks.
            process = os.getpid()
            kept = KEPT_LOGS / f"{process}-{stack.directory.name}"
            shutil.copytree(stack.logs_dir, kept, dirs_exist_ok=True)
        stack.down(purge=True)


@dataclass(frozen=True)
class Running:
    """A pipeline with its own topics on a stack."""

    pipeline: Pipeline
    file: Path
    stack: Stack

    @property
    def flink(self) -> Flink:
        return Flink(self.stack.flink_url)

    @property
    def job(self) -> Job:
        """The aggregate job."""
        return self.pipeline.aggregate_job

    def submit(self, *, bounded: bool = False, parallelism: int = 1, snapshot: str | None = None) -> str:
        """Submit all jobs, and wait until they run or, if bounded, have ended. Returns the aggregate job's id."""
        ids = self.submit_all(bounded=bounded, parallelism=parallelism, snapshot=snapshot)
        return ids["aggregate"]

    def submit_all(self, *, bounded: bool = False, parallelism: int = 1, snapshot: str | None = None) -> dict[str, str]:
        """Like :meth:`submit`, but return the ids of all jobs by name."""
        ids = {}
        for job in self.pipeline.jobs:
            ids[job.short_name] = submit(
                self.pipeline, self.file, self.flink, self.stack.flink_env(),
                job=job, bounded=bounded, parallelism=parallelism, snapshot=snapshot,
            )  # fmt: skip
            if bounded:  # the next job reads what this one has written
                self._wait_for_end(ids[job.short_name])
        if not bounded:
            for job_id in ids.values():
                wait_until_running(self.flink, job_id)
        return ids

    def _wait_for_end(self, job_id: str) -> None:
        """Fail at the job's first failure. Flink would restart it for a quarter of an hour."""

        def check(_records: int) -> None:
            assert self.failures(job_id) == []

        wait_for_end(self.flink, job_id, check)

    def failures(self, *job_ids: str) -> list[str]:
        """Return the last cause of each job that has failed, also if that was before its first checkpoint."""
        return [cause for job_id in job_ids if (cause := self.flink.cause(job_id))]

    def read(self, topic: str) -> list[Message]:
        """Return all committed records of a topic."""
        return read_committed(self.pipeline, topic)


def _settle(pipeline: Pipeline, ends: dict[tuple[str, int], tuple[int, int]], timeout_s: float) -> None:
    """Wait until the transactions that had written before these ends are committed or aborted.

    A broker confirms a commit before it writes the commit marker.
    """
    admin = Admin(pipeline.kafka)
    partitions = [TopicPartition(*one) for one in ends]

    def ended() -> bool:
        stable = admin.offsets(partitions, OffsetSpec.latest(), committed=True)
        return all(stable[one] >= end for one, (_, end) in ends.items())

    with suppress(WaitTimeoutError):  # without checkpoints, a job keeps its transactions open
        wait_until(ended, timeout_s, "the transactions to end")


def read_committed(pipeline: Pipeline, topic: str, settle_s: float = 5) -> list[Message]:
    """Return all committed records of a topic. Wait up to ``settle_s`` seconds for transactions that are open now."""
    ends = topics.offsets(pipeline.kafka, [topic])
    if settle_s:
        _settle(pipeline, ends, settle_s)
    found: list[Message] = []
    at_end: set[int | None] = set()
    # A consumer that gets its partitions later than at once reads them a second later.
    consumer = open_consumer(pipeline.kafka)
    try:
        consumer.assign([TopicPartition(t, p, low) for (t, p), (low, _) in ends.items()])

        def drained() -> bool:
            for message in consumer.consume(10_000, 0.05):
                if message.error():
                    at_end.add(message.partition())
                else:
                    found.append(message)
            return len(at_end) == len(ends)

        wait_until(drained, 60, f"all of {topic}", poll_s=0)
    finally:
        consumer.close()
    return found


def alter(kafka: Kafka, topic: str, name: str, value: str) -> None:
    """Set a topic's configuration, and wait until a broker reports it: the controller answers before brokers know."""
    entry = ConfigEntry(name, value, incremental_operation=AlterConfigOpType.SET)
    resource = ConfigResource(ConfigResource.Type.TOPIC, topic, incremental_configs=[entry])
    admin = clients.admin(clients.properties(kafka))
    for altered in admin.incremental_alter_configs([resource]).values():
        altered.result(timeout=10)

    def reported() -> object:
        (described,) = admin.describe_configs([ConfigResource(ConfigResource.Type.TOPIC, topic)]).values()
        return described.exception(timeout=10) or described.result()[name].value

    wait_until(lambda: reported() == value, 60, f"{name}={value} of {topic}", seen=reported)


def keep_forever(pipeline: Pipeline) -> None:
    """Turn retention off for source topics: tests write records with old timestamps."""
    for pathway in pipeline.pathways:
        for topic in pathway.topics:
            alter(pipeline.kafka_of(pathway), topic, "retention.ms", "-1")


def recreate(run: Running, topic: str, partitions: int = 1) -> None:
    """Delete a topic, and create it again."""
    kafka = run.pipeline.kafka
    before = topics.ids_of(kafka, [topic])
    admin = clients.admin(clients.properties(kafka))
    for deleted in admin.delete_topics([topic]).values():
        deleted.result(timeout=10)

    def has_new_id() -> bool:
        topics.ensure_source(run.pipeline, partitions)
        topics.ensure_outputs(run.pipeline)
        return topics.ids_of(kafka, [topic]) not in ({}, before)

    wait_until(has_new_id, 30, f"{topic} to be recreated")


class Load:
    """Generated events at a steady rate, from now until :meth:`end`.

    They come in groups, two or three between checkpoints. An even trickle would keep more than a core busy.
    """

    def __init__(self, pipeline: Pipeline, options: Options) -> None:
        print(f"seed {options.seed}")
        self._stop = threading.Event()
        self._sending = ThreadPoolExecutor(1).submit(
            generate, pipeline, replace(options, pace_ms=400), None, self._stop
        )

    def stop(self) -> None:
        """Stop sending."""
        self._stop.set()

    def end(self) -> Summary:
        """Stop sending, and return a summary of what was sent."""
        self.stop()
        return self._sending.result(60)


@contextmanager
def repeated(send: Callable[[], None]) -> Iterator[None]:
    """Call ``send`` twice a second until the block ends."""
    ended = threading.Event()

    def work() -> None:
        while not ended.wait(0.5):
            send()

    with ThreadPoolExecutor(1) as pool:
        sending = pool.submit(work)
        try:
            yield
        finally:
            ended.set()
        sending.result()


def life_of(run: Running) -> Life:
    """Return the operations behind ``surecount start``, ``stop`` and so on, for a pipeline."""
    return Life(run.pipeline, run.file, run.flink, run.stack.flink_env())


def changed(run: Running, text: str) -> Running:
    """Overwrite the pipeline file, and load it."""
    run.file.write_text(text)
    return replace(run, pipeline=config.load(run.file))


def start_bounded(run: Running, job: str) -> str:
    """Start a job from its newest snapshot, as a bounded job that ends at the current end of its input."""
    found = run.pipeline.job(job)
    return submit(run.pipeline, run.file, run.flink, run.stack.flink_env(), job=found, bounded=True, snapshot=LATEST)


def send(
    run: Running, number: int, at_ms: int, *, keys: int = 1, topic: str = "in", kafka: Kafka | None = None
) -> None:
    """Produce ``number`` records with one event time to partition 0 of a source topic, spread over ``keys`` keys."""
    producer = clients.producer(clients.properties(kafka or run.pipeline.kafka))
    for i in range(number):
        value = b'{"ts":%d,"customer":"c%d","country":"x","amount":1}' % (at_ms, i % keys)
        producer.produce(f"{run.pipeline.name}.{topic}", value, partition=0)
    producer.flush()


def wait_for_checkpoint(
    run: Running, offset: int, *, job: str = "aggregate", topic: str = "in", kafka: Kafka | None = None
) -> None:
    """Wait until the source has committed ``offset`` in partition 0 of a source topic, which it does at checkpoints."""
    group, topic_partition = run.pipeline.job(job).group_id, (f"{run.pipeline.name}.{topic}", 0)

    def committed() -> int:
        return consumer_groups.committed(kafka or run.pipeline.kafka, group, [topic_partition]).get(topic_partition, 0)

    wait_until(lambda: committed() >= offset, 180, f"a checkpoint at offset {offset}", seen=committed)


def take_checkpoint(run: Running, job_id: str) -> None:
    """Take a checkpoint now, and wait for it. Those that Flink takes at a job's start are complete by then, too."""
    path = f"/jobs/{job_id}/checkpoints"
    request = requests.post(run.flink.url + path, json={"checkpointType": "FULL"}, timeout=10).json()["request-id"]
    outcome = wait_until(lambda: run.flink.get(f"{path}/{request}").get("operation"), 180, "the checkpoint")
    assert outcome.get("checkpointId"), outcome


def drain(run: Running, job_id: str) -> None:
    """Stop a job with Flink's drain option, which closes every open window."""
    body = {"drain": True, "formatType": "CANONICAL"}
    requests.post(f"{run.flink.url}/jobs/{job_id}/stop", json=body, timeout=10).raise_for_status()
    wait_until(lambda: run.flink.state(job_id) == "FINISHED", 60, "the drained job to end")


def results(run: Running) -> list[dict[str, Any]]:
    """Return the values of all records in the results topic. Each partition is in order."""
    return [json.loads(message.value()) for message in run.read(run.pipeline.topics.results)]
