"""The jobs of a pipeline form a chain, and keep the names that Kafka has stored."""

from __future__ import annotations

from surecount import config

PATHWAYS = [{"name": "east", "topics": ["e"]}, {"name": "west", "topics": ["w"], "bootstrap_servers": "far:9092"}]
AGGREGATE = {"name": "a", "key": ["k"], "window": "1 min"}
SHOP = config.parse({"name": "shop", "source": {"event_id": "id", "pathway": PATHWAYS}, "aggregate": [AGGREGATE]}, "x")


def test_each_job_reads_what_the_one_before_writes() -> None:
    relay, ingest, aggregate = map(SHOP.job, SHOP.jobs)
    assert (relay.is_relay, relay.source.bootstrap_servers, relay.inputs) == (True, "far:9092", ["w"])
    assert ingest.reads == (SHOP.kafka, ["e", *relay.outputs, "shop.replay"])
    assert ingest.outputs == [*aggregate.inputs, "shop.rejects"]
    assert aggregate.outputs == ["shop.results", "shop.corrections"]


def test_names_in_flink_and_kafka() -> None:
    relay = SHOP.job("relay.west")
    assert relay.name == "shop.relay.west"
    assert relay.group_id == "surecount.shop.relay.west"
    assert [*map(relay.transactional_id_prefix, relay.sinks)] == ["surecount.shop.relay.west.copy"]
