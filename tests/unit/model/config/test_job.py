"""The jobs of a pipeline form a chain, and keep the names that Kafka has stored."""

from __future__ import annotations

import pytest

from surecount.errors import SurecountError
from surecount.model import config

PATHWAYS = [{"name": "east", "topics": ["e"]}, {"name": "west", "topics": ["w"], "bootstrap_servers": "far:9092"}]
AGGREGATE = {"name": "a", "key": ["k"], "window": "1 min"}
SOURCE = {"event_id": "id", "deduplicate": "ingest", "pathway": PATHWAYS}
SHOP = config.parse({"name": "shop", "source": SOURCE, "aggregate": [AGGREGATE]}, "x")


def test_each_job_reads_what_the_one_before_writes() -> None:
    relay, ingest, aggregate = SHOP.jobs
    assert (relay.is_relay, relay.source.bootstrap_servers, relay.inputs) == (True, "far:9092", ["w"])
    assert ingest.reads == (SHOP.kafka, ["e", *relay.outputs, "shop.replay"])
    assert ingest.outputs == [*aggregate.inputs, "shop.rejects"]
    assert aggregate.outputs == ["shop.results", "shop.corrections"]


def test_names_in_flink_and_kafka() -> None:
    relay = SHOP.job("relay.west")
    assert (relay.kind, relay.short_name, f"{relay}") == ("relay", "relay.west", "relay.west")
    assert relay.name == "shop.relay.west"
    assert relay.group_id == "surecount.shop.relay.west"
    assert [*map(relay.transactional_id_prefix, relay.sinks)] == ["surecount.shop.relay.west.copy"]


@pytest.mark.parametrize("name", ["relay", "relay.east", "shop.aggregate"])
def test_an_unknown_name_is_refused(name: str) -> None:
    with pytest.raises(SurecountError, match=f"pipeline shop has no job '{name}'"):
        SHOP.job(name)


def test_a_job_of_a_changed_file_is_another_key_only_if_the_job_has_changed() -> None:
    changed = config.parse(
        {"name": "shop", "source": SOURCE, "aggregate": [AGGREGATE], "topics": {"results": "r"}}, "x"
    )
    assert set(changed.jobs) - set(SHOP.jobs) == {changed.aggregate_job}
