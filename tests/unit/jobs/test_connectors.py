"""The properties of the Kafka consumers and producers of jobs."""

from __future__ import annotations

from argparse import Namespace

import pytest

from surecount.datastream import connectors
from surecount.datastream.sinks import producer_properties
from surecount.model import config

SHOP = {
    "name": "shop",
    "source": {
        "topics": ["in"],
        "event_time": "kafka",
        "event_id": "id",
        "deduplicate": "ingest",
        "discover_partitions_every": "7 s",
    },
    "aggregate": [{"name": "a", "key": ["k"], "window": "1 min"}],
}
PIPELINE = config.parse(SHOP, "shop.toml")


def read(topics: list[str], *, bounded: bool = False) -> dict[str, str]:
    arguments = Namespace(bounded=bounded, accepted=[], recovery_number=0, moved=[], topic_ids={})
    return connectors.record_batch_properties(
        PIPELINE, PIPELINE.ingest_job, topics, arguments, uid="1_kafka", projected=False
    )


def test_a_bounded_source_does_not_discover_partitions() -> None:
    assert "partition.discovery.interval.ms" not in read(["in"], bounded=True)
    assert read(["in"])["partition.discovery.interval.ms"] == "7000"


@pytest.mark.parametrize(
    ("topics", "foreign"),
    [
        (["in"], "in"),
        ([PIPELINE.topics.clean], None),
        ([PIPELINE.topics.replay], None),
        (["a", "shop.clean", "b"], "a;b"),
    ],
)
def test_surecount_headers_are_renamed_only_in_topics_that_others_write(topics: list[str], foreign: str | None) -> None:
    assert read(topics).get("surecount.record.batch.foreign") == foreign


@pytest.mark.parametrize("codec", ["none", "gzip", "snappy", "lz4", "zstd"])
def test_sinks_use_the_configured_compression(codec: str) -> None:
    pipeline = config.parse({**SHOP, "sink": {"compression": codec}}, "shop.toml")
    assert producer_properties(pipeline)["compression.type"] == codec
