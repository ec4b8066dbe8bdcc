"""The least rights that a pipeline needs, and the command `surecount acls`."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest
from typer.testing import CliRunner

from surecount.cli.main import app
from surecount.cluster.kafka.rights import ROLES, Needed, Right, needed
from surecount.model import config
from surecount.model.config import Pipeline


def pipeline(**more: Any) -> Pipeline:
    data = {
        "name": "shop",
        "kafka": {"bootstrap_servers": "own:1"},
        "source": {"topics": ["orders"]},
        "aggregate": [{"name": "a", "key": ["customer"], "window": "1 min"}],
        **more,
    }
    return config.parse(data, "test")


TWO_CLUSTERS = {
    "source": {
        "event_id": "id",
        "deduplicate": "ingest",
        "pathway": [
            {"name": "east", "topics": ["orders"]},
            {"name": "west", "topics": ["orders"], "bootstrap_servers": "west:1"},
        ],
    },
    "topics": {"duplicates": "shop.copies"},
}


def allowed(found: list[Needed], kind: str, at: str = "own:1") -> dict[str, set[str]]:
    return {
        one.right.name + ("*" if one.right.prefixed else ""): set(one.right.operations)
        for one in found
        if one.right.kind == kind and one.kafka.bootstrap_servers == at
    }


def test_a_job_has_only_the_rights_to_read_write_and_commit() -> None:
    found = needed(pipeline(), ["jobs"])
    output = {"Write", "Read"}
    assert allowed(found, "topic") == {
        "orders": {"Read"}, "shop.results": output, "shop.corrections": output, "shop.rejects": output,
        "shop.recounts": {"Write"},
    }  # fmt: skip
    assert allowed(found, "group") == {"surecount.shop.aggregate": {"Read"}}
    sinks = ("rejects", "results", "corrections")
    assert allowed(found, "transactional-id") == {f"surecount.shop.aggregate.{kind}*": {"Write"} for kind in sinks}
    assert allowed(found, "cluster") == {}


def test_the_rights_of_jobs_on_two_clusters() -> None:
    found = needed(pipeline(**TWO_CLUSTERS), ["jobs"])
    assert allowed(found, "topic", "west:1") == {"orders": {"Read"}}
    assert allowed(found, "group", "west:1") == {"surecount.shop.relay.west": {"Read"}}
    assert allowed(found, "transactional-id", "west:1") == {}
    both = {"Read", "Write"}
    assert allowed(found, "topic") == {
        "orders": {"Read"}, "shop.pathway.west": both, "shop.clean": both, "shop.copies": both,
        "shop.rejects": both, "shop.results": both, "shop.corrections": both, "shop.replay": {"Read"},
        "shop.recounts": {"Write"},
    }  # fmt: skip
    assert set(allowed(found, "transactional-id")) == {
        "surecount.shop.relay.west.copy*",
        *(f"surecount.shop.ingest.{kind}*" for kind in ("rejects", "clean", "duplicate")),
        *(f"surecount.shop.aggregate.{kind}*" for kind in ("rejects", "results", "corrections")),
    }


def test_only_the_operator_writes_the_replay_topic() -> None:
    # Ingest trusts the headers of the replay topic. With this topic, a replay needs no right to write raw topics.
    found = {role: allowed(needed(pipeline(**TWO_CLUSTERS), [role]), "topic") for role in ROLES}
    writers = [role for role, topics in found.items() if "Write" in topics.get("shop.replay", ())]
    assert writers == ["operator"]
    assert not [topic for topic, operations in found["operator"].items() if "Write" in operations and topic == "orders"]


def test_only_the_operator_writes_the_journal_and_the_periods() -> None:
    found = {role: allowed(needed(pipeline(**TWO_CLUSTERS), [role]), "topic") for role in ROLES}
    for topic in ("shop.journal", "shop.periods"):
        assert [role for role, topics in found.items() if "Write" in topics.get(topic, ())] == ["operator"]
        assert found["reader"][topic] == {"Read"}
    assert "Write" in found["operator"]["shop.corrections"]


def test_no_right_for_the_journal_is_needed_without_it_or_given_on_a_source_of_its_name() -> None:
    without = allowed(needed(pipeline(), ["jobs", "operator"], journal=False), "topic")
    assert not without.keys() & {*pipeline().journal_topics}
    assert "shop.journal" not in allowed(needed(pipeline(source={"topics": ["shop.journal"]}), ["reader"]), "topic")


@pytest.mark.parametrize("more", [{}, TWO_CLUSTERS])
def test_prefixed_rights_do_not_include_other_pipelines(more: dict[str, Any]) -> None:
    for one in needed(pipeline(**more)):
        if one.right.prefixed:
            assert not one.right.name.startswith("surecount.") or one.right.name.startswith("surecount.shop.")
            assert not "surecount.shop2.aggregate.results-0".startswith(one.right.name)


def test_readers_can_only_read_and_no_role_can_delete_or_alter() -> None:
    found = needed(pipeline(**TWO_CLUSTERS))
    reading = {name for one in found if one.role in ("reader", "explain") for name in one.right.operations}
    assert reading == {"Read", "Describe", "DescribeConfigs"}
    every = {operation for one in found for operation in one.right.operations}
    assert every == {"Read", "Write", "Create", "Describe", "DescribeConfigs"}
    assert not [one for one in found if one.right.kind == "cluster" and one.right.operations != ("DescribeConfigs",)]


def test_each_resource_is_named_once_for_a_role() -> None:
    found = needed(pipeline(**TWO_CLUSTERS))
    keys = [
        (one.role, one.kafka.bootstrap_servers, one.right.kind, one.right.name, one.right.prefixed) for one in found
    ]
    assert len(set(keys)) == len(keys)


@pytest.mark.parametrize(
    ("right", "line"),
    [
        (Right("topic", "orders", ("Read",)), "--operation Read --topic orders"),
        (
            Right("transactional-id", "surecount.shop.", ("Write", "Describe"), prefixed=True),
            "--operation Write --operation Describe --transactional-id surecount.shop. "
            "--resource-pattern-type prefixed",
        ),
        (Right("cluster", "kafka-cluster", ("DescribeConfigs",)), "--operation DescribeConfigs --cluster"),
    ],
)
def test_a_right_is_written_as_options_of_kafka_acls(right: Right, line: str) -> None:
    assert right.acl(pipeline().kafka, "User:it's me") == (
        "kafka-acls.sh --bootstrap-server own:1 --command-config admin.properties --add "
        f"""--allow-principal 'User:it'"'"'s me' {line}"""
    )


def run(file: Path, *arguments: str) -> str:
    done = CliRunner().invoke(app, ["acls", str(file), *arguments], catch_exceptions=False)
    assert done.exit_code == 0
    return done.stdout


@pytest.fixture
def file(tmp_path: Path) -> Path:
    made = tmp_path / "shop.json"
    made.write_text(json.dumps(pipeline().model_dump(mode="json")))
    return made


def test_the_command_prints_each_role_and_the_purpose_of_each_line(file: Path) -> None:
    printed = run(file).splitlines()
    assert [line for line in printed if line.startswith("#")] == [f"# {role}: {what}" for role, what in ROLES.items()]
    assert len([line for line in printed if line.startswith("kafka-acls.sh ")]) == len(needed(pipeline()))
    assert all("--allow-principal User:shop " in line and "  # " in line for line in printed if line[0] != "#")


def test_the_command_prints_one_role_for_one_principal_as_json(file: Path) -> None:
    rows = json.loads(run(file, "--role", "reader", "--principal", "User:bob", "--json"))
    assert {row["role"] for row in rows} == {"reader"}
    assert {row["principal"] for row in rows} == {"User:bob"}
    assert rows[0] == {
        "role": "reader", "bootstrap_servers": "own:1", "principal": "User:bob", "resource": "topic",
        "name": "shop.results", "pattern": "literal", "operations": ["Read"], "why": "is read",
    }  # fmt: skip
