"""`source.topic_pattern`: what is accepted, and what follows from it without asking Kafka."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from surecount.cli import plan
from surecount.cluster.kafka.rights import needed
from surecount.errors import SurecountError
from surecount.feed.generator.generate import Options, generate
from surecount.feed.spool.pathways import chosen
from surecount.history.ledger import versions
from surecount.model.config import Pipeline
from surecount.model.config.stored import config_of
from surecount.model.config.topic_patterns import fixed_beginning
from surecount.operate.lifecycle import batch
from surecount.testing import Record, run
from tests.support import snapshots
from tests.support.snapshots import check_restore


def pipeline(pattern: Any = r"orders\..+", **source: Any) -> Pipeline:
    return snapshots.pipeline(source={"topic_pattern": pattern, **source})


@pytest.mark.parametrize(
    ("pattern", "message"),
    [
        ("", "must have 1 to 1,000 characters"),
        ("^orders", "'^orders' is not supported here"),
        ("*.orders", "'*.orders' is not supported here"),
        ("a[b&&c]", "'[b&&c]' is not supported here"),
        ("a{,2}", "'{,2}' is not supported here"),
        ("a++", "'+' is not supported here"),
        ("(?i)a", "'(?i)a' is not supported here"),
        (r"a\b", "is not supported here"),
        ("(a", "is not a regular expression"),
        ("[z-a]", "is not a regular expression"),
        (r"shop\..*", "matches shop.results, the pipeline's own topic"),
        (".*clean", "matches shop.clean, the pipeline's own topic"),
        ("_.*", "matches __consumer_offsets, Kafka's own topic"),
    ],
)
def test_a_pattern_is_refused(pattern: str, message: str) -> None:
    with pytest.raises(SurecountError) as caught:
        pipeline(pattern)
    assert "source.topic_pattern" in caught.value.message
    assert message in caught.value.message


def test_pathways_have_no_pattern() -> None:
    with pytest.raises(SurecountError, match="topic_pattern cannot be combined with pathways"):
        pipeline(pathway=[{"name": "west", "topics": ["in"]}])
    with pytest.raises(SurecountError, match="a pathway lists its topics"):
        pipeline(None, pathway=[{"name": "west", "topic_pattern": "in.*"}])


def test_found_topics_are_read_by_the_first_job_and_are_not_stored() -> None:
    there = ["orders.b", "in", "orders.a", "orders", "my.orders.a"]
    plain, ingested = (
        pipeline(topics=["orders.b"], **more).with_found(there)
        for more in ({}, {"event_id": "id", "deduplicate": "ingest"})
    )
    assert plain.aggregate_job.inputs == ["orders.b", "orders.a"]
    assert ingested.ingest_job.inputs == ["orders.b", "orders.a", "shop.replay"]
    assert [job.pattern for job in (*plain.jobs, *ingested.jobs)] == [r"orders\..+", r"orders\..+", None]
    assert config_of(plain) == config_of(pipeline(topics=["orders.b"]))
    assert "topic_pattern" not in config_of(snapshots.pipeline())["source"]


@pytest.mark.parametrize(
    ("pattern", "beginning"),
    [
        (r"orders\.(eu|us)", "orders."),
        ("orders?", "order"),
        ("ab+", "ab"),
        ("a|b", ""),
        ("a(b|(c))|d", ""),
        (".+a", ""),
    ],
)
def test_the_fixed_beginning(pattern: str, beginning: str) -> None:
    assert fixed_beginning(pattern) == beginning


def test_rights_are_by_prefix_or_on_all_topics() -> None:
    def rights(pattern: str) -> dict[str, str]:
        return {one.role: str(one.right) for one in needed(pipeline(pattern)) if one.right.is_for_pattern}

    assert rights(r"orders\..+") == {
        "jobs": "Read on topics that begin with orders.",
        "producer": "Write and DescribeConfigs and Read on topics that begin with orders.",
        "operator": "Read and DescribeConfigs and Write on topics that begin with orders.",
        "explain": "Read and DescribeConfigs on topics that begin with orders.",
    }
    assert rights(r".+\.orders")["jobs"] == "Read on topic *"


def test_commands_without_a_topic_to_write_to_refuse() -> None:
    with pytest.raises(SurecountError, match=r"`surecount generate` writes to source\.topics"):
        generate(pipeline(), Options(events=1))
    with pytest.raises(SurecountError, match=r"`surecount spool` writes to source\.topics"):
        chosen(pipeline())


def test_commands_without_the_cluster_work(tmp_path: Any) -> None:
    assert plan.plan(pipeline())["reads"]["topic_pattern"] == r"orders\..+"
    assert batch.moved(pipeline(), "127.0.0.1:1", tmp_path).aggregate_job.inputs == ["shop.in"]
    assert run(pipeline(), [Record('{"k": "a", "x": 1}')]).accepted == [0]


def test_a_start_names_a_topic_that_no_longer_matches_or_is_gone() -> None:
    def refusal(pattern: str) -> str:
        now = pipeline(pattern, event_id="id", deduplicate="ingest")
        with pytest.raises(SurecountError) as caught:
            check_restore(now, now.ingest_job, snapshots.NEWEST, snapshots.NEWEST, {}, 1)
        return caught.value.message

    assert "but that topic was deleted" in refusal("in.*")
    assert "no longer lists that topic" in refusal("out.*")


def test_the_continuous_audit_gets_the_pattern_of_the_newest_run() -> None:
    now = pipeline("in.*", event_id="id", deduplicate="ingest")
    runs = [snapshots.run(1), replace(snapshots.run(2), config=config_of(now))]
    [version] = versions(now.ingest_job, runs)
    assert version.pipeline.source.topic_pattern == "in.*"
