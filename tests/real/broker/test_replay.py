"""On a real broker, each reject is replayed once, even if the replay is repeated or killed."""

from __future__ import annotations

import json
import signal
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Callable
from pathlib import Path

import pytest
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewTopic
from typer.testing import CliRunner

from surecount._util.waiting import wait_until
from surecount.cli.main import app
from surecount.cluster.kafka import clients, topics
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.local.stack import Stack
from surecount.errors import SurecountError
from surecount.fates.rejects.replay import replay
from tests.support.pipelines import Running

pytestmark = pytest.mark.release

AGGREGATE = """
event_time = { field = "ts", unit = "ms" }
out_of_orderness = "1 s"

[[aggregate]]
name = "a"
key = ["customer"]
sum = ["amount"]
window = "1 s"

[checkpoint]
interval = "1 s"
"""
PLAIN = f"""
[source]
topics = ["NAME.in"]
{AGGREGATE}"""
COMMAND = [sys.executable, "-m", "surecount.cli.main", "rejects", "replay"]


@pytest.fixture(scope="module")
def stack(broker: Stack) -> Stack:
    return broker


@pytest.fixture
def no_jobs_left() -> None:
    """There is no Flink."""


def written(run: Running, topic: str) -> int:
    """Return the number of offsets in a topic, also of uncommitted records."""
    return sum(end for _, end in topics.offsets(run.pipeline.kafka, [topic]).values())


def fill(run: Running, number: int, job: str = "aggregate", at_ms: int = 0) -> list[bytes]:
    """Write rejects with three reasons in turn, as a job does. Return their values."""
    values = [b"%d" % i for i in range(number)]
    producer = Producer(clients.properties(run.pipeline.kafka))
    for i, value in enumerate(values):
        stated = {
            "topic": f"{run.pipeline.name}.in", "partition": i % 2, "offset": i, "timestamp": 1_000 + i,
            "reason": ("empty", "not_json", "tombstone")[i % 3], "detail": "\x1b[31m",
            "job": f"{run.pipeline.name}.{job}", "version": "1.0", "pathway": "web",
        }  # fmt: skip
        headers = [(f"surecount.{name}", str(what).encode()) for name, what in stated.items()]
        producer.produce(run.pipeline.topics.rejects, value, b"\xff", headers=headers, timestamp=at_ms)
    producer.flush()
    return values


def slowed(run: Running) -> Path:
    """Write a pipeline file with which a producer sends single records, so that a replay can be interrupted."""
    slow = run.file.with_name("slow.toml")
    properties = '[kafka.properties]\n"batch.num.messages" = "1"\n"max.in.flight" = "1"\n'
    slow.write_text(run.file.read_text() + properties)
    return slow


def test_a_second_replay_takes_over_from_the_first(make: Callable[..., Running]) -> None:
    run = make(PLAIN)
    raw = f"{run.pipeline.name}.in"
    values = fill(run, 9_000)
    command = [*COMMAND, str(slowed(run))]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as first:
        wait_until(lambda: written(run, raw) > 500, 60, "some replayed records", poll_s=0.01)
        # Pause the first replay. Otherwise it may finish before the second one begins.
        first.send_signal(signal.SIGSTOP)
        try:
            second = subprocess.run(command, capture_output=True, text=True, check=False)
        finally:
            first.send_signal(signal.SIGCONT)
        output = first.communicate(timeout=60)[1]
    assert second.returncode == 0, second.stderr
    assert first.returncode == 1
    assert "another replay has taken over" in output
    assert replay(run.pipeline).replayed == {}
    replay(run.pipeline, ["tombstone", "empty"])
    assert Counter(message.value() for message in run.read(raw)) == dict.fromkeys(values, 1)


def wait_for_more(run: Running, topic: str, before: int, number: int) -> None:
    """Wait in steps, so that a replay that stands still fails, and one on a slow machine does not."""
    for end in range(before + 500, before + number + 1, 500):
        wait_until(lambda end=end: written(run, topic) > end, 60, "some replayed records", poll_s=0.01)


def test_a_killed_replay_can_be_repeated(make: Callable[..., Running]) -> None:
    run = make(f'[source]\npathway = [{{ name = "web", topics = ["NAME.in"] }}]\n{AGGREGATE}')
    topic = run.pipeline.topics.replay
    values = fill(run, 20_000, "ingest")
    slow = slowed(run)
    for _ in range(2):
        before = written(run, topic)
        with subprocess.Popen([*COMMAND, str(slow)]) as process:
            try:
                wait_for_more(run, topic, before, 3_000)
            finally:
                process.kill()
    replayed = len(run.read(topic))
    assert 0 < replayed < 13_334
    assert replay(run.pipeline).replayed.total() == 13_334 - replayed
    assert replay(run.pipeline).replayed == {}
    assert replay(run.pipeline, ["tombstone", "empty"]).replayed == {("tombstone", topic): 6_666}
    assert Counter(message.value() for message in run.read(topic)) == dict.fromkeys(values, 1)


def delete_positions(run: Running) -> None:
    """Delete the consumer groups that store how far each reason is replayed."""
    admin = AdminClient(clients.properties(run.pipeline.kafka))
    prefix = run.pipeline.group_id("replay.")
    groups = [group for group in Admin(run.pipeline.kafka).groups() if group.startswith(prefix)]
    assert groups
    for done in admin.delete_consumer_groups(groups).values():
        done.result(30)


def test_lost_positions_are_restored_from_the_replay_topic(make: Callable[..., Running]) -> None:
    run = make(f'[source]\npathway = [{{ name = "web", topics = ["NAME.in"] }}]\n{AGGREGATE}')
    fill(run, 30, "ingest")
    assert replay(run.pipeline, ["empty"]).replayed.total() == 10
    delete_positions(run)
    second = replay(run.pipeline)
    assert second.replayed == {("not_json", run.pipeline.topics.replay): 10}
    assert second.left_out["empty", "was replayed or left out before"] == 10
    assert len(run.read(run.pipeline.topics.replay)) == 20


def test_rejects_older_than_kafkas_offset_retention_are_only_replayed_on_request(make: Callable[..., Running]) -> None:
    run = make(PLAIN)
    raw, rejects = f"{run.pipeline.name}.in", run.pipeline.topics.rejects
    admin = AdminClient(clients.properties(run.pipeline.kafka))
    # Recreate the topic instead of changing its settings: a broker applies changes with a delay.
    admin.delete_topics([rejects])[rejects].result(30)
    config = {"message.timestamp.type": "CreateTime", "retention.ms": "-1"}
    admin.create_topics([NewTopic(rejects, 2, 1, config=config)])[rejects].result(30)
    fill(run, 3, at_ms=int(time.time() * 1000) - 8 * 86_400_000)
    with pytest.raises(SurecountError, match=r"it is not known whether reject") as refused:
        replay(run.pipeline)
    assert "--forgotten skip" in refused.value.hint
    assert replay(run.pipeline, forgotten="skip").replayed == {}
    assert run.read(raw) == []
    assert replay(run.pipeline, forgotten="send").replayed.total() == 2
    # Now Kafka has positions.
    assert replay(run.pipeline).replayed == {}
    fill(run, 3)
    assert replay(run.pipeline).replayed.total() == 2


def test_rejects_are_listed_and_counted(make: Callable[..., Running]) -> None:
    run = make(PLAIN)
    job = f"{run.pipeline.name}.aggregate"

    def output(*arguments: str) -> str:
        line = ["rejects", arguments[0], str(run.file), *arguments[1:]]
        done = CliRunner().invoke(app, line, catch_exceptions=False)
        assert done.exit_code == 0
        return done.stdout

    assert (output("list"), output("count")) == ("no open rejects\n", "no rejects\n")
    assert output("replay") == "nothing to replay\n"
    fill(run, 30)
    found = [json.loads(line) for line in output("list", "--json", "--limit", "2", "--reason", "empty").splitlines()]
    assert [(reject["value"], reject["key"], reject["when"]) for reject in found] == [
        ("24", {"base64": "/w=="}, "1970-01-01T00:00:01.024Z"),
        ("27", {"base64": "/w=="}, "1970-01-01T00:00:01.027Z"),
    ]
    assert "\x1b" not in output("list")
    assert output("list").count("1970-01-01") == 20
    counts = json.loads(output("count", "--json"))
    assert (counts["total"], counts["by_reason"]) == (30, {"empty": 10, "not_json": 10, "tombstone": 10})
    assert counts["rejects"][0] == {"reason": "empty", "job": job, "pathway": "web", "count": 10}
    assert json.loads(output("replay", "--dry-run", "--json"))["replayed"][0]["count"] == 10
    assert "dismiss-1: dismissed 10 rejects" in output("dismiss", "--reason", "empty", "--note", "a test", "--yes")
    counts = json.loads(output("count", "--json"))
    assert (counts["open"], counts["settled"]) == (20, 10)
