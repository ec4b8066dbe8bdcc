"""A company's platform, of which nothing was prepared for surecount.

Flink is a stock cluster with its checkpoints on S3. Kafka takes records of 1 MB at most, and logs clients in with
OAuth. The pipeline's user may not create topics.
"""

from __future__ import annotations

import json
import os
import random
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from confluent_kafka import Producer

from surecount._util.waiting import wait_until
from surecount.cluster.flink.rest import Flink
from surecount.cluster.kafka import clients, consumer_groups, topics
from surecount.cluster.local.stack import Stack
from surecount.model import config
from surecount.model.config import Pipeline
from tests.support import oauth
from tests.support.commands import run_command
from tests.support.pipelines import Load, read_committed, running_stack
from tests.support.s3 import OPERATOR, S3Server, needs_s3, plugin_jar, s3_server
from tests.support.stock_flink import JOBMANAGER, TASKMANAGER, StockFlink, stock_flink

pytestmark = [needs_s3, pytest.mark.timeout(1_800)]

WAIT_S = 300
LIMIT = 1_048_588
PIPELINE = """
name = "shop"

[source]
topics = ["shop.orders"]
event_id = "id"
deduplicate = "ingest"
event_time = { field = "ts", unit = "ms" }
out_of_orderness = "1 s"
idle_after = "2 s"

[[aggregate]]
name = "per_customer"
key = ["customer"]
sum = ["amount"]
window = "2 s"

[checkpoint]
interval = "3 s"

"""
TOTAL = """
[[aggregate]]
name = "total"
key = []
sum = ["amount"]
window = "2 s"

"""


@pytest.fixture
def tokens(tmp_path: Path) -> Iterator[oauth.TokenServer]:
    with oauth.token_server(tmp_path) as server:
        yield server


@pytest.fixture
def stack(tmp_path: Path, tokens: oauth.TokenServer, request: pytest.FixtureRequest) -> Iterator[Stack]:
    """Kafka alone."""
    kafka = Stack(tmp_path / "kafka", is_owned=True)
    with (
        oauth.brokers(tokens, {"message.max.bytes": str(LIMIT), "auto.create.topics.enable": "false"}) as settings,
        running_stack(kafka, request, settings, flink=False, secure=True),
    ):
        yield kafka


@pytest.fixture
def s3(tmp_path: Path) -> Iterator[S3Server]:
    with s3_server(tmp_path / "s3") as server, server.exported():
        yield server


@pytest.fixture
def cluster(tmp_path: Path, s3: S3Server, monkeypatch: pytest.MonkeyPatch) -> Iterator[StockFlink]:
    for name in [name for name in os.environ if name.startswith("FLINK_")]:
        monkeypatch.delenv(name)
    with stock_flink(tmp_path / "flink", settings=s3.flink_settings(), plugins=[plugin_jar("native")]) as running:
        yield running


def send_compressed(pipeline: Pipeline) -> None:
    """Send an event and a bad record that fit Kafka's limit only because they are compressed."""
    producer = Producer(
        {**clients.properties(pipeline.kafka), "compression.type": "zstd", "message.max.bytes": 1 << 24}
    )
    padding, errors = random.Random(39).randbytes(100_000).hex() * 20, []
    event = {"id": "large", "ts": time.time_ns() // 1_000_000, "customer": "ada", "amount": 1, "note": padding}
    for value in (json.dumps(event), padding):
        producer.produce("shop.orders", value, on_delivery=lambda error, _: errors.append(error))
        producer.flush(WAIT_S)
    assert errors == [None, None]


def await_checkpoints(pipeline: Pipeline) -> None:
    """Wait until a checkpoint of each job has all records that are in its input now."""
    for job, topic in ((pipeline.ingest_job, "shop.orders"), (pipeline.job("aggregate"), pipeline.topics.clean)):
        marker = topic == pipeline.topics.clean  # of the last transaction
        ends = {partition: end - marker for partition, (_, end) in topics.offsets(pipeline.kafka, [topic]).items()}

        def behind(group: str = job.group_id, ends: dict[tuple[str, int], int] = ends) -> list[tuple[str, int]]:
            committed = consumer_groups.committed(pipeline.kafka, group, [*ends])
            return [partition for partition, end in ends.items() if committed.get(partition, 0) < end]

        wait_until(lambda behind=behind: not behind(), WAIT_S, f"a checkpoint of {job.name}", poll_s=1, seen=behind)


def test_submit_kill_rescale_upgrade_and_audit(
    tmp_path: Path,
    tokens: oauth.TokenServer,
    stack: Stack,
    s3: S3Server,
    cluster: StockFlink,
    load: Callable[..., Load],
) -> None:
    def surecount(command: str, *arguments: str, expect: int = 0) -> str:
        return run_command(tmp_path, command, "shop.toml", "--flink", cluster.url, *arguments, expect=expect)

    file, login = tmp_path / "shop.toml", oauth.toml(tokens.client(stack, oauth.USER))
    file.write_text(PIPELINE + login)
    (tmp_path / "platform.toml").write_text(PIPELINE + oauth.toml(tokens.client(stack, oauth.ADMIN)))
    pipeline, flink = config.load(file), Flink(cluster.url)
    oauth.grant(stack, pipeline)

    refusal = surecount("submit", expect=2)
    run_command(tmp_path, "topics", "platform.toml", "--apply", "--partitions", "2")
    surecount("submit")
    sending = load(pipeline, 100, keys=10, late=0.02, bad=0.01, duplicates=0.02, seed=39)
    send_compressed(pipeline)
    await_checkpoints(pipeline)

    cluster.kill_taskmanager()
    cluster.start_taskmanager()
    await_checkpoints(pipeline)
    assert [flink.checkpoints(job.id)["counts"]["restored"] > 0 for job in flink.jobs()] == [True, True]

    surecount("rescale", "--job", "aggregate", "--parallelism", "2")
    file.write_text(PIPELINE + TOTAL + login)
    surecount("upgrade", "--yes")
    await_checkpoints(pipeline)
    sent = sending.end()
    await_checkpoints(pipeline)

    report = json.JSONDecoder().raw_decode(surecount("audit", "--json"))[0]
    assert report["balanced"], report
    assert report["ingest"]["raw_in"] == sum(sent.sent.values()) + 2
    results = [json.loads(message.value()) for message in read_committed(pipeline, pipeline.topics.results)]
    assert {result["aggregate"] for result in results} == {"per_customer", "total"}
    assert [key for key in s3.objects("savepoints") if key.endswith("_metadata")]
    logs = cluster.output(JOBMANAGER) + cluster.output(TASKMANAGER)
    assert not [
        secret for secret in (OPERATOR["AWS_SECRET_ACCESS_KEY"], tokens.secret, *tokens.issued) if secret in logs
    ]
    assert "surecount topics" in refusal
