"""The doctor's checks of Kafka clusters and topics."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from surecount.cluster.kafka.rights import needed
from surecount.cluster.kafka.settings import Topic
from surecount.operate.doctor import kafka_rules
from surecount.operate.doctor.facts import (
    Lacking,
    PartitionState,
    Unknown,
)
from tests.support.healthy_pipeline import (
    INTERNAL,
    KAFKA,
    RELAYED,
    RUN,
    SHOP,
    THREE,
    changed,
    checks_of,
    examined,
    expect_problem,
    kafka,
    topic,
    with_pipeline,
)

# fmt: off
PROBLEMS: list[tuple[str, str, dict[str, Any], str]] = [
    ("transaction_max_timeout", "fail", with_pipeline(sink={"transaction_timeout": "1 h"}), "broker 1 allows 15 min"),
    (
        *("rights", "fail", {"lacking": (Lacking(needed(SHOP, ["jobs"])[0], ("Read",)),)}),
        "User:ANONYMOUS lacks Read on topic in at localhost:9092: shop.aggregate reads it",
    ),
    (
        *("request_size", "warn", kafka(settings={1: {"socket.request.max.bytes": "1048576"}})),
        "requests of up to 1048576 bytes: one may need 67239936",
    ),
    ("transaction_max_timeout", "fail", with_pipeline(checkpoint={"interval": "15 min"}), "before their commit"),
    ("replication", "warn", kafka(THREE, topics=changed(THREE.topics, topic("in", 1))), "in has replication factor 1"),
    ("replication", "fail", kafka(THREE, topics=changed(THREE.topics, topic(INTERNAL[0], 1))), INTERNAL[0]),
    ("replication", "warn", kafka(THREE, topics=changed(THREE.topics, topic("in", 2, min_insync_replicas="2"))),
     "writing stops while one of them is down"),
    ("replication", "fail",
     kafka(THREE, topics={n: t for n, t in THREE.topics.items() if n != INTERNAL[0]}, settings={
         1: {"transaction.state.log.replication.factor": "1", "transaction.state.log.min.isr": "1"}}),
     "__transaction_state has replication factor 1"),
    ("replication", "fail", kafka(brokers=2, known_brokers=3), "shop.results has replication factor 1"),
    ("replication", "fail", kafka(settings={1: {"default.replication.factor": "3"}}), "has replication factor 1"),
    ("replication", "warn", kafka(settings={1: {"default.replication.factor": "2"}}), "the brokers' default is 2"),
    ("outputs", "fail", kafka(topics=changed(KAFKA.topics, topic("shop.rejects", max_message_bytes="1048588"))),
     "max.message.bytes=1048588, but shop.aggregate writes up to 67174400"),
    ("in_sync", "fail", kafka(partitions={("in", 1): PartitionState(False, 1, 1)}), "no leader for in 1"),
    ("in_sync", "fail", kafka(THREE, partitions={("in", 1): PartitionState(True, 3, 1)}), "too few replicas are"),
    ("in_sync", "warn", kafka(THREE, partitions={("in", 1): PartitionState(True, 3, 2)}), "not in sync for in 1"),
    ("outputs", "fail", kafka(topics=changed(KAFKA.topics, topic("shop.results", message_timestamp_type="CreateTime"))),
     "topic 'shop.results' has message.timestamp.type=CreateTime"),
    ("raw_topics", "fail", kafka(topics={}), "in at localhost:9092 does not exist"),
    ("raw_topics", "fail", kafka(topics=changed(KAFKA.topics, topic("in", cleanup_policy="compact"))), "compact"),
    ("raw_topics", "warn",
     {**kafka(topics=changed(KAFKA.topics, topic("in", cleanup_policy="delete,compact"))),
      "accepted": frozenset({"compacted_source"})}, "which was accepted"),
    ("raw_topics", "warn",
     {**kafka(topics=changed(KAFKA.topics, topic("in", cleanup_policy="compact"))),
      "runs": {"aggregate": (replace(RUN, accepted=("compacted_source",)), replace(RUN, number=2))}}, "was accepted"),
    ("timestamp_limit", "warn",
     kafka(topics=changed(KAFKA.topics, topic("in", message_timestamp_after_max_ms=str((1 << 63) - 1)))),
     "in accepts timestamps from any time in the future"),
    ("timestamp_limit", "warn", kafka(topics=changed(KAFKA.topics, Topic("in", 2, 1, {}))), "any time in the future"),
    ("timestamp_limit", "warn",
     kafka(topics=changed(KAFKA.topics, topic("in", message_timestamp_after_max_ms="172800000"))), "up to 2 d"),
    ("timestamp_limit", "warn",
     kafka(topics=changed(KAFKA.topics, topic("in", message_timestamp_after_max_ms="36000000"))), "up to 10 h"),
    ("raw_topics", "warn", kafka(topics=changed(KAFKA.topics, topic("in", message_timestamp_type="LogAppendTime"))),
     "when it arrived"),
]
# fmt: on


@pytest.mark.parametrize(("check", "state", "changes", "seen"), PROBLEMS, ids=[f"{c}-{s}" for c, s, _, _ in PROBLEMS])
def test_a_problem_is_found_with_its_fix(check: str, state: str, changes: dict[str, Any], seen: str) -> None:
    expect_problem(check, state, changes, seen)


def test_small_topics_are_fine_for_a_run_that_knows_their_limit() -> None:
    small = kafka(topics=changed(KAFKA.topics, topic("shop.rejects", max_message_bytes="1048588")))
    found = examined("outputs", {**small, "runs": {"aggregate": (replace(RUN, limits={"shop.rejects": 1_048_588}),)}})
    assert (found.state, found.findings[0].seen[-22:]) == ("ok", "of up to 1048588 bytes")


def test_each_check_is_tested_with_a_problem() -> None:
    assert {check for check, *_ in PROBLEMS} == checks_of(kafka_rules)


def test_other_clusters_are_checked_if_a_remote_one_does_not_answer() -> None:
    found = examined("in_sync", {"pipeline": RELAYED, "remote": {"west": Unknown("no broker answers")}})
    assert [finding.state for finding in found.findings] == ["ok", "unknown"]
    assert "pathway west: no broker answers" in found.notable[0].seen


def test_a_missing_right_is_reported_with_principal_topic_and_purpose() -> None:
    found = examined("rights", {"lacking": (Lacking(needed(SHOP, ["operator"])[0], ("DescribeConfigs",)),)})
    assert found.state == "warn"
    assert found.notable[0].seen == (
        "User:ANONYMOUS lacks DescribeConfigs on topic in at localhost:9092: audit counts it, doctor checks it; "
        "`rejects replay` sends to it"
    )
    assert found.mends == [
        "kafka-acls.sh --bootstrap-server localhost:9092 --command-config admin.properties --add "
        "--allow-principal User:ANONYMOUS --operation DescribeConfigs --topic in"
    ]
    assert examined("rights", {"lacking": ()}).state == examined("rights", {"lacking": None}).state == "ok"
