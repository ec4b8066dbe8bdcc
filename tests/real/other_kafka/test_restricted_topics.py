"""Topics on brokers that restrict them, and `surecount topics`. No job runs here."""

from __future__ import annotations

import json
import os
import random
import signal
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from surecount._util.waiting import wait_until
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.grants import grant
from surecount.cluster.kafka.record_limits import limits_of
from surecount.cluster.kafka.rights import Operation, Right, principal
from surecount.cluster.kafka.settings import Topic
from surecount.cluster.kafka.topic_rules import output_names
from surecount.cluster.local.spec import SUPERVISOR
from surecount.cluster.local.stack import Stack
from surecount.errors import SurecountError
from surecount.feed.generator.generate import Options, generate
from surecount.model import config
from surecount.model.config import Pipeline
from tests.support.brokers import KAFKA_DEFAULT_BYTES, restricted
from tests.support.commands import run_command
from tests.support.faults import frozen
from tests.support.pipelines import read_committed, running_stack
from tests.support.terminal import invoke, refusal

pytestmark = pytest.mark.release

CAP = 8 << 20
LONGEST_MS = "9223372036854"
PIPELINE = """
name = "{name}"
[kafka]
bootstrap_servers = "{servers}"
[source]
topics = ["{name}.in"]
event_time = {{ field = "ts" }}
event_id = "id"
deduplicate = "ingest"
[[aggregate]]
name = "a"
key = ["k"]
window = "1 min"
"""


@pytest.fixture(scope="module")
def stack(tmp_path_factory: pytest.TempPathFactory, request: pytest.FixtureRequest) -> Iterator[Stack]:
    """A broker that is capped at 8 MiB, elects unclean leaders by default, and refuses two settings."""
    broker = Stack(tmp_path_factory.mktemp("restricted"), is_owned=True)
    with restricted(tmp_path_factory.mktemp("policy"), CAP) as settings:
        settings |= {"unclean.leader.election.enable": "true", "policy.refused": "min.insync.replicas,flush.ms"}
        with running_stack(broker, request, settings, flink=False):
            yield broker


def written(stack: Stack, folder: Path, name: str, more: str = "") -> tuple[Pipeline, Path]:
    file = folder / f"{name}.toml"
    file.write_text(PIPELINE.format(name=name, servers=stack.bootstrap_servers) + more)
    return config.load(file), file


def listed(file: Path, *options: str) -> dict[str, Any]:
    return {topic["name"]: topic for topic in json.loads(invoke("topics", file, "--json", *options))}


def test_new_topics_get_what_the_broker_allows(stack: Stack, tmp_path: Path) -> None:
    pipeline, _ = written(stack, tmp_path, "new")
    topics.ensure_source(pipeline, 1)
    assert topics.ensure_outputs(pipeline) == output_names(pipeline)

    own = Admin(pipeline.kafka).configs(output_names(pipeline), only_own=True)
    assert own["new.clean"] == {
        "cleanup.policy": "delete",
        "max.message.bytes": str(CAP),
        "message.timestamp.after.max.ms": LONGEST_MS,
        "message.timestamp.before.max.ms": LONGEST_MS,
        "message.timestamp.type": "CreateTime",
        "retention.bytes": "-1",
        "retention.ms": str(pipeline.memory),
        "unclean.leader.election.enable": "false",
    }
    assert limits_of(pipeline, pipeline.ingest_job) == {"new.clean": CAP, "new.rejects": CAP}
    assert limits_of(pipeline, pipeline.aggregate_job) == {"new.rejects": CAP}


def test_a_setting_that_the_broker_does_not_allow_is_refused(stack: Stack, tmp_path: Path) -> None:
    pipeline, file = written(stack, tmp_path, "greedy", '[sink]\nmax_record = "9 MiB"')
    with pytest.raises(SurecountError, match=f"max.message.bytes={CAP}, but sink.max_record asks for {9 << 20}"):
        topics.ensure_outputs(pipeline)
    assert "lower or remove that setting" in refusal("topics", file, "--apply")
    with pytest.raises(SurecountError, match="the platform does not allow this") as refused:
        Admin(pipeline.kafka).create([Topic("t", 1, 1, {"flush.ms": "3600000"})])
    assert "`surecount topics PIPELINE` prints" in refused.value.hint


def test_topics_are_printed_then_created_and_altered(stack: Stack, tmp_path: Path) -> None:
    pipeline, file = written(stack, tmp_path, "plan", '[sink]\nmax_record = "1 MiB"')
    admin = Admin(pipeline.kafka)
    small = {"max.message.bytes": str(KAFKA_DEFAULT_BYTES)}
    admin.create([Topic("plan.in", 2, 1, {"cleanup.policy": "compact"}), Topic("plan.clean", 2, 1, small)])

    before = listed(file)
    assert {name: (topic["role"], topic["state"]) for name, topic in before.items()} == {
        "plan.in": ("source", "differs"),
        "plan.clean": ("clean", "differs"),
        **{f"plan.{role}": (role, "missing") for role in ("replay", "results", "corrections", "rejects")},
        **{f"plan.{role}": (role, "missing") for role in ("journal", "periods", "recounts", "sent-files", "outboxes")},
    }
    assert before["plan.results"]["partitions"] == 2
    assert before["plan.results"]["config"]["max.message.bytes"] == str(1 << 20)
    assert {change["setting"]: change["required"] for change in before["plan.clean"]["changes"]} == {
        "unclean.leader.election.enable": True,
        "message.timestamp.after.max.ms": False,
    }
    assert "message.timestamp.type=LogAppendTime" in invoke("topics", file)
    assert "plan.results" not in admin.metadata().topics

    after = listed(file, "--apply")
    assert [name for name, topic in after.items() if topic["state"] != "ok"] == ["plan.in"]
    assert after["plan.clean"]["config"]["message.timestamp.after.max.ms"] == LONGEST_MS
    assert topics.ensure_outputs(pipeline) == []
    assert listed(file, "--apply", "--alter-sources")["plan.in"]["config"]["cleanup.policy"] == "delete"


def test_send_and_generate_fill_a_topic_with_kafkas_default_limit(stack: Stack, tmp_path: Path) -> None:
    pipeline, file = written(stack, tmp_path, "fill")
    Admin(pipeline.kafka).create([Topic("fill.in", 1, 1, {"max.message.bytes": str(KAFKA_DEFAULT_BYTES)})])
    # Random text, which lz4 cannot compress.
    sizes = [*[300_000] * 8, KAFKA_DEFAULT_BYTES - 200, KAFKA_DEFAULT_BYTES]
    lines = [json.dumps({"k": random.Random(size).randbytes(size // 2).hex()}) for size in sizes]
    (tmp_path / "lines.jsonl").write_text("\n".join(lines) + "\n")

    assert "too large for fill.in" in run_command(tmp_path, "send", file.name, "lines.jsonl", expect=1)

    assert [message.value().decode() for message in read_committed(pipeline, "fill.in", 60)] == lines[:-1]
    generate(pipeline, Options(events=2_000, bad=0.1, huge=True))
    assert max(len(message.value() or b"") for message in read_committed(pipeline, "fill.in")) > KAFKA_DEFAULT_BYTES


def test_topics_get_three_replicas_while_a_broker_is_down(tmp_path: Path, request: pytest.FixtureRequest) -> None:
    brokers = Stack(tmp_path / "three", is_owned=True)
    with running_stack(brokers, request, {"default.replication.factor": "1"}, brokers=3, flink=False):
        pipeline, _ = written(brokers, tmp_path, "three")
        topics.ensure_source(pipeline, 1)
        found = brokers.processes()
        with frozen(found[SUPERVISOR]):
            os.kill(found["kafka-3"], signal.SIGKILL)
            wait_until(lambda: len(Admin(pipeline.kafka).metadata().brokers) == 2, 120, "the broker to be missed")
            topics.ensure_outputs(pipeline)
            created = topics.describe(Admin(pipeline.kafka), output_names(pipeline)).topics.values()
        assert {(topic.replicas, topic.min_in_sync) for topic in created} == {(3, 2)}


def test_a_user_without_rights_prints_the_topics_for_an_admin(tmp_path: Path, request: pytest.FixtureRequest) -> None:
    broker = Stack(tmp_path / "secure", is_owned=True)
    with running_stack(broker, request, secure=True, flink=False):
        pipeline, _ = written(broker, tmp_path, "ours")
        files = {}
        for who, kafka in (("user", broker.kafka), ("admin", broker.kafka_as_admin)):
            files[who] = tmp_path / f"{who}.json"
            files[who].write_text(pipeline.model_copy(update={"kafka": kafka}).model_dump_json(exclude_defaults=True))

        def states() -> set[str]:
            return {topic["state"] for topic in listed(files["user"]).values()}

        def allow(operation: Operation) -> None:
            grant(
                broker.kafka_as_admin, [Right("topic", "ours.", (operation,), prefixed=True)], principal(broker.kafka)
            )

        assert states() == {"unknown"}
        allow("Describe")
        allow("DescribeConfigs")
        wait_until(lambda: states() == {"missing"}, 120, "the right to describe topics")
        refused = refusal("topics", files["user"], "--apply")
        assert "lacks Create on topic ours.in" in refused
        assert "prints the topics for an admin" in refused
        invoke("topics", files["admin"], "--apply")
        wait_until(lambda: states() == {"ok"}, 120, "the user to see the topics")

        # This user may not read the broker's default number of replicas, and leaves the choice to it.
        allow("Create")
        more = pipeline.model_copy(
            update={"kafka": broker.kafka, "topics": pipeline.topics.model_copy(update={"results": "ours.more"})}
        )
        wait_until(
            lambda: "Create" in (Admin(broker.kafka).topic_operations(["ours.in"])["ours.in"] or ()),
            120,
            "the right to create",
        )
        assert topics.ensure_outputs(more) == ["ours.more"]
